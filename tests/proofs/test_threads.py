"""The search of threads is complete within its bounds, and can fail."""

import itertools
from functools import partial
from types import SimpleNamespace

import pytest

from examples.repaired import callers
from hammer2_plain import locking, lookups
from hammer2_proofs.threads import schedules
from hammer2_proofs.threads.interleave import Failure, Scenario, search


def reason_of(scenario, **replacements):
    """Return why a scenario fails if some callers are replaced."""
    with pytest.raises(Failure) as failure:
        search(scenario, SimpleNamespace(**vars(callers) | replacements))
    return failure.value.reason


@pytest.mark.parametrize("preemptions", [0, 1, 2])
def test_the_schedules_give_each_order_with_so_many_preemptions_once(preemptions):
    def act(schedule, order, thread):
        order.append(thread)
        for _ in range(2):
            schedule.pause("acts")
            order.append(thread)

    found = []
    for schedule in schedules.all_schedules():
        order = []
        schedule.run({thread: partial(act, schedule, order, thread) for thread in "AB"}, preemptions, faults=0)
        found.append(tuple(order))

    # Each thread's last turn ends by itself, and each other turn by a preemption.
    orders = set(itertools.permutations("AAABBB"))
    expected = [order for order in orders if len(list(itertools.groupby(order))) - 2 <= preemptions]
    assert sorted(found) == sorted(expected)


def test_a_leak_fails():
    scenario = Scenario(("write",), "single")
    leaks = {
        "a1@0 is left locked": lambda below, file: lookups.lookup_init(below, file, 0),
        "a1@0 is left with a reference": locking.copy,
        "a cluster is left allocated": lambda below, _file: below.kmalloc(),
    }
    for reason, write in leaks.items():
        assert reason_of(scenario, write=write) == reason


def test_an_endless_loop_with_locks_fails():
    def write(below, file):
        while True:
            lookups.lookup_init(below, file, 0)

    assert reason_of(Scenario(("write", "lookup"), "single"), write=write) == schedules.ENDLESS


@pytest.mark.slow
def test_an_endless_loop_without_locks_fails(monkeypatch):
    def write(_below, _file):
        while True:
            pass

    monkeypatch.setattr(schedules, "MAX_LOOKS", 2)
    assert reason_of(Scenario(("write", "lookup"), "single"), write=write) == schedules.ENDLESS


@pytest.mark.parametrize(
    ("names", "rule"),
    [(["a1", "a"], "rule 3"), (["b", "a"], "rule 3"), (["root", "a1"], "rule 2"), (["a0", "a1"], "rule 2")],
)
def test_a_wrong_order_of_locks_fails_in_one_thread(names, rule):
    def write(below, _file):
        for name in names:
            lookups.lookup_init(below, below.kept[name], 0)

    assert reason_of(Scenario(("write",), "flat"), write=write).startswith(rule)


@pytest.mark.parametrize(
    ("mode", "reason"), [("EXCLUSIVE", "root@0 is left locked"), ("SHARED", "rule 3: a chain is locked after one")]
)
def test_only_an_exclusive_directory_exempts_its_entries_from_the_order(mode, reason):
    def write(below, _file):
        for name in ("root", "b", "a"):
            lookups.lookup_init(below, below.kept[name], getattr(callers.Lookup, mode, 0))

    assert reason_of(Scenario(("write",), "flat"), write=write).startswith(reason)


def test_an_indirect_block_needs_its_inode():
    def write(below, file):
        below.chain_lock(file.member(0).parent, 0)

    assert reason_of(Scenario(("write",), "alike"), write=write).startswith("rule 1")


@pytest.mark.parametrize(("layout", "faults"), [("flat", 1), ("soft", 0), ("single", 0)])
def test_a_refusal_is_not_excused_without_a_fault_or_beside_a_healthy_majority(layout, faults):
    def write(below, file):
        callers.write(below, file)
        if len(below.faulted) == faults:
            raise callers.Refused

    scenario = Scenario(("write",), layout, faults=faults)
    assert reason_of(scenario, write=write).startswith("no serial order has these results")


def test_the_unmarked_nodes_must_agree_even_after_an_excused_refusal():
    def write(below, file):
        callers.write(below, file)
        if below.pfs.behind & below.faulted:
            below.pfs.behind.clear()
            raise callers.Refused

    scenario = Scenario(("write",), "soft", faults=1)
    assert reason_of(scenario, write=write) == "the unmarked nodes differ"


def test_a_call_that_takes_effect_in_two_steps_fails():
    def create(below, directory, key):
        with callers.Held(below) as held:
            cparent = callers.find_room(held, callers.take_guard(held, directory, 0), key)
            held.add(callers.topology.create(below, cparent, None, key, 0, callers.BrefType.DATA, 2, 0)[1])
        with callers.Held(below) as held:
            callers.increment(held, callers.copy_of(held, callers.take_guard(held, directory, 0), 0), 0)

    scenario = Scenario(("create", "scan-shared", "lookup-a"), "single", preemptions=1)
    assert reason_of(scenario, create=create).startswith("no serial order has these results")
