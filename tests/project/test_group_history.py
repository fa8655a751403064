"""The check of histories with renames and partial writes, and the workload that feeds it."""

from itertools import combinations, permutations
from random import Random

import pytest

import hammer2_cluster as h2
from bench import _workload as workload
from bench import partitions
from bench._group_history import CHANGES, Call, GroupHistory, Request, apply, first_unexplained
from hammer2_oracle.history.budget import Budget, LimitReached

PUT_A = Request("put", "a", (1, 1, 1))
PUT_B = Request("put", "b", (2,))
RENAME = Request("rename", "a", new_name="b")
WRITE = Request("write", "a", (3,), offset=1)
OTHER_WRITE = Request("write", "a", (4, 4), offset=2)
GET_A = Request("get", "a")
GET_B = Request("get", "b")
LIST = Request("list")


def call(request, start, end, result=None, outcome="ok"):
    return Call(request, outcome, result, start, end)


def missing(request, start, end):
    return call(request, start, end, outcome="missing")


def unknown(request, start, end):
    return call(request, start, end, outcome="info")


def rejected_call(calls):
    unexplained = first_unexplained(calls, Budget())
    return unexplained and unexplained.call


BOTH_FILES = [call(PUT_A, 1, 2), call(PUT_B, 3, 4)]
# Each case has the calls after BOTH_FILES, then a last call that is wrong, and one that would be right in its place.
CASES = {
    "a rename has removed the old name, and not yet replaced the new": (
        [call(RENAME, 10, 20), missing(GET_A, 11, 12)],
        call(GET_B, 13, 14, (2,)),
        call(GET_B, 13, 14, (1, 1, 1)),
    ),
    "a rename has replaced the new name, and not yet removed the old": (
        [call(RENAME, 10, 20), call(GET_B, 11, 12, (1, 1, 1))],
        call(GET_A, 13, 14, (1, 1, 1)),
        missing(GET_A, 13, 14),
    ),
    "a rename removes its target first": ([call(RENAME, 10, 20)], missing(GET_B, 11, 12), call(GET_B, 11, 12, (2,))),
    "a listing shows a file under both names": (
        [call(RENAME, 10, 20)],
        call(LIST, 11, 12, {"a": 3, "b": 3}),
        call(LIST, 11, 12, {"b": 3}),
    ),
    "a killed rename stays half done": (
        [unknown(RENAME, 10, 11), missing(GET_A, 12, 13)],
        call(GET_B, 14, 15, (2,)),
        call(GET_B, 14, 15, (1, 1, 1)),
    ),
    "two renames move the same file": ([call(RENAME, 10, 12)], call(RENAME, 11, 13), missing(RENAME, 11, 13)),
    "a rename misses a file that exists": ([], missing(RENAME, 10, 11), call(RENAME, 10, 11)),
    "a rename drops a partial write": (
        [call(WRITE, 10, 12), call(RENAME, 11, 13)],
        call(GET_B, 14, 15, (1, 1, 1)),
        call(GET_B, 14, 15, (1, 3, 1)),
    ),
    "a partial write is lost": ([call(WRITE, 10, 11)], call(GET_A, 12, 13, (1, 1, 1)), call(GET_A, 12, 13, (1, 3, 1))),
    "a partial write undoes a concurrent one": (
        [call(WRITE, 10, 12), call(OTHER_WRITE, 11, 13)],
        call(GET_A, 14, 15, (1, 1, 4, 4)),
        call(GET_A, 14, 15, (1, 3, 4, 4)),
    ),
    "a killed partial write is torn": (
        [unknown(OTHER_WRITE, 10, 11)],
        call(GET_A, 12, 13, (1, 1, 4)),
        call(GET_A, 12, 13, (1, 1, 4, 4)),
    ),
    "a gap is not zeros": (
        [call(OTHER_WRITE._replace(name="b"), 10, 11)],
        call(GET_B, 12, 13, (2, 1, 4, 4)),
        call(GET_B, 12, 13, (2, 0, 4, 4)),
    ),
    "a refused partial write takes effect": (
        [call(WRITE, 10, 11, outcome="fail")],
        call(GET_A, 12, 13, (1, 3, 1)),
        call(GET_A, 12, 13, (1, 1, 1)),
    ),
    "an unknown change appears late, and then vanishes": (
        [unknown(WRITE, 10, 11), call(GET_A, 12, 13, (1, 1, 1)), call(GET_A, 14, 15, (1, 3, 1))],
        call(GET_A, 16, 17, (1, 1, 1)),
        call(GET_A, 16, 17, (1, 3, 1)),
    ),
    "an unknown change appears after a later change has settled it": (
        [unknown(WRITE, 10, 11), call(PUT_B, 12, 13), call(GET_A, 14, 15, (1, 1, 1))],
        call(GET_A, 16, 17, (1, 3, 1)),
        call(GET_A, 16, 17, (1, 1, 1)),
    ),
    "an unknown rename happens twice": (
        [unknown(RENAME, 10, 30), missing(GET_A, 11, 12), call(PUT_A, 13, 14)],
        missing(GET_A, 15, 16),
        call(GET_A, 15, 16, (1, 1, 1)),
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_wrong_history_is_rejected_at_its_last_call(case):
    calls, wrong, right = CASES[case]
    assert rejected_call([*BOTH_FILES, *calls, wrong]) == wrong
    assert rejected_call([*BOTH_FILES, *calls, right]) is None


def test_concurrent_change_does_not_settle_an_unknown_one():
    calls = [unknown(WRITE, 10, 12), call(PUT_B, 11, 13), call(GET_A, 14, 15, (1, 1, 1))]
    assert rejected_call([*BOTH_FILES, *calls, call(GET_A, 16, 17, (1, 3, 1))]) is None


def test_search_ends_at_its_limit():
    with pytest.raises(LimitReached):
        first_unexplained(BOTH_FILES, Budget(seconds=-1))


def is_a_linearization(order):
    for earlier, later in combinations(order, 2):
        settles = earlier.outcome == "ok" and earlier.request.kind in CHANGES
        if later.end < earlier.start and (later.outcome != "info" or settles):
            return False
    files = frozenset()
    for placed in order:
        outcome, result, files = apply(placed.request, files)
        if placed.outcome != "info" and (outcome, result) != (placed.outcome, placed.result):
            return False
    return True


def has_linearization(calls):
    """Try every order of the certain calls and of every subset of the unknown ones."""
    certain = [candidate for candidate in calls if candidate.outcome != "info"]
    optional = [candidate for candidate in calls if candidate.outcome == "info"]
    subsets = [subset for size in range(len(optional) + 1) for subset in combinations(optional, size)]
    return any(is_a_linearization(order) for subset in subsets for order in permutations([*certain, *subset]))


def random_history(rng):
    """Return the results of a sequential run, with times that may contradict its order."""
    times = rng.sample(range(10, 20), 10)
    calls = []
    files = frozenset()
    for request in [PUT_A, *rng.choices([PUT_B, RENAME, WRITE, OTHER_WRITE, GET_A, GET_B, LIST], k=4)]:
        outcome, result, files = apply(request, files)
        start, end = sorted([times.pop(), times.pop()])
        calls.append(unknown(request, start, end) if rng.random() < 0.3 else Call(request, outcome, result, start, end))
    return calls


@pytest.mark.slow
def test_search_agrees_with_trying_every_order():
    verdicts = []
    for seed in range(400):
        calls = random_history(Random(seed))
        verdicts.append(has_linearization(calls))
        assert (rejected_call(calls) is None) == verdicts[-1], seed
    assert min(verdicts.count(True), verdicts.count(False)) >= 40


@pytest.mark.parametrize("offset", [0, 99, 100, 65_535, 65_536, 131_999])
def test_any_changed_byte_changes_the_cells(offset):
    cells = (7, 7, 0, 8, 8, 9, 0, 7, 7)
    data = bytearray(workload.as_bytes(cells))
    assert workload.as_cells(bytes(data)) == cells
    assert workload.as_cells(bytes(data[:-1])) == (workload.GARBLED,)
    data[offset] ^= 1
    assert workload.GARBLED in workload.as_cells(bytes(data))


def violation_in_memory():
    """Run the workload without faults, and return the report of its violation."""
    history = GroupHistory()
    rng = Random(0)
    with h2.create(masters=1, size=4 << 20) as cluster:
        for number in range(1, 81):
            request = workload.random_request(rng, number)
            history.record(request, lambda request: workload.perform(cluster, request))
    run = partitions.Run(history, [], 0)
    assert run.calls("ok").keys() == {*partitions.KINDS}
    return run.violation()


@pytest.mark.slow
def test_workload_agrees_with_the_store():
    assert not violation_in_memory()


def rename_by_copying(cluster, old, new):
    cluster.put(new, cluster.get(old))


def forget_to_write(cluster, name, _offset, _data):
    cluster.size(name)


@pytest.mark.slow
@pytest.mark.parametrize(("method", "bug"), [("rename", rename_by_copying), ("write", forget_to_write)])
def test_workload_finds_a_bug_in_the_store(monkeypatch, method, bug):
    monkeypatch.setattr(h2.Cluster, method, bug)
    assert "no order of the calls explains" in violation_in_memory()
