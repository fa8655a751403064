"""The search of threads in examples/repaired is complete within its bounds, can fail, and replays its failures."""

import importlib
import itertools
import shutil
import subprocess
import sys
from functools import partial
from types import SimpleNamespace

import pytest

from tests.support.paths import ROOT

EXAMPLE = ROOT / "examples" / "repaired"


@pytest.fixture
def example(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLE)
    names = ("callers", "filesystem", "interleave", "lock_order", "locking", "lookups", "schedules", "tree")
    return SimpleNamespace(**{name: importlib.import_module(name) for name in names})


def reason_of(example, scenario, **replacements):
    """Return why a scenario fails if some callers are replaced."""
    callers = SimpleNamespace(**vars(example.callers) | replacements)
    with pytest.raises(example.interleave.Failure) as failure:
        example.interleave.search(scenario, callers)
    return failure.value.reason


@pytest.mark.parametrize("preemptions", [0, 1, 2])
def test_the_schedules_give_each_order_with_so_many_preemptions_once(example, preemptions):
    def act(schedule, order, thread):
        order.append(thread)
        for _ in range(2):
            schedule.pause("acts")
            order.append(thread)

    found = []
    for schedule in example.schedules.all_schedules():
        order = []
        schedule.run({thread: partial(act, schedule, order, thread) for thread in "AB"}, preemptions, faults=0)
        found.append(tuple(order))

    # Each thread's last turn ends by itself, and each other turn by a preemption.
    orders = set(itertools.permutations("AAABBB"))
    expected = [order for order in orders if len(list(itertools.groupby(order))) - 2 <= preemptions]
    assert sorted(found) == sorted(expected)


def test_a_leak_fails(example):
    scenario = example.interleave.Scenario(("write",), "single")
    leaks = {
        "a1@0 is left locked": lambda below, file: example.lookups.lookup_init(below, file, 0),
        "a1@0 is left with a reference": example.locking.copy,
        "a cluster is left allocated": lambda below, _file: below.kmalloc(),
    }
    for reason, write in leaks.items():
        assert reason_of(example, scenario, write=write) == reason


@pytest.mark.slow
def test_an_endless_loop_fails_with_and_without_locks(example, monkeypatch):
    def spin(_below, _file):
        while True:
            pass

    def lock_again_and_again(below, file):
        while True:
            example.lookups.lookup_init(below, file, 0)

    scenario = example.interleave.Scenario(("write", "lookup"), "single")
    assert reason_of(example, scenario, write=lock_again_and_again) == "a call does not end"
    monkeypatch.setattr(example.schedules, "MAX_CPU_SECONDS", 0.1)
    assert reason_of(example, scenario, write=spin) == "a call does not end"


@pytest.mark.parametrize(
    ("names", "rule"),
    [(["a1", "a"], "rule 3"), (["b", "a"], "rule 3"), (["root", "a1"], "rule 2"), (["a0", "a1"], "rule 2")],
)
def test_a_wrong_order_of_locks_fails_in_one_thread(example, names, rule):
    def write(below, _file):
        for name in names:
            example.lookups.lookup_init(below, below.kept[name], 0)

    assert reason_of(example, example.interleave.Scenario(("write",), "flat"), write=write).startswith(rule)


@pytest.mark.parametrize(
    ("mode", "reason"), [("EXCLUSIVE", "root@0 is left locked"), ("SHARED", "rule 3: a chain is locked after one")]
)
def test_only_an_exclusive_directory_exempts_its_entries_from_the_order(example, mode, reason):
    def write(below, _file):
        for name in ("root", "b", "a"):
            example.lookups.lookup_init(below, below.kept[name], getattr(example.callers.Lookup, mode, 0))

    assert reason_of(example, example.interleave.Scenario(("write",), "flat"), write=write).startswith(reason)


def test_an_indirect_block_needs_its_inode(example):
    def write(below, file):
        below.chain_lock(file.member(0).parent, 0)

    assert reason_of(example, example.interleave.Scenario(("write",), "alike"), write=write).startswith("rule 1")


@pytest.mark.parametrize(("layout", "faults"), [("flat", 1), ("soft", 0), ("single", 0)])
def test_a_refusal_is_not_excused_without_a_fault_or_beside_a_healthy_majority(example, layout, faults):
    def write(below, file):
        example.callers.write(below, file)
        if len(below.faulted) == faults:
            raise example.filesystem.Refused

    scenario = example.interleave.Scenario(("write",), layout, faults=faults)
    assert reason_of(example, scenario, write=write).startswith("no serial order has these results")


def test_the_unmarked_nodes_must_agree_even_after_an_excused_refusal(example):
    def write(below, file):
        example.callers.write(below, file)
        if below.pfs.behind & below.faulted:
            below.pfs.behind.clear()
            raise example.filesystem.Refused

    scenario = example.interleave.Scenario(("write",), "soft", faults=1)
    assert reason_of(example, scenario, write=write) == "the unmarked nodes differ"


def test_a_call_that_takes_effect_in_two_steps_fails(example):
    def create(below, directory, key):
        callers = example.callers
        with callers.Held(below) as held:
            cparent = callers.find_room(held, callers.take_guard(held, directory, 0), key)
            held.add(callers.topology.create(below, cparent, None, key, 0, callers.BrefType.DATA, 2, 0)[1])
        with callers.Held(below) as held:
            callers.increment(held, callers.copy_of(held, callers.take_guard(held, directory, 0), 0), 0)

    scenario = example.interleave.Scenario(("create", "scan-shared", "lookup-a"), "single", preemptions=1)
    assert reason_of(example, scenario, create=create).startswith("no serial order has these results")


def pytest_output(folder, *arguments):
    command = [sys.executable, "-m", "pytest", "-x", "-rN", *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False).stdout


@pytest.fixture
def copy(tmp_path):
    return shutil.copytree(EXAMPLE, tmp_path / "copy", ignore=shutil.ignore_patterns("__pycache__"))


@pytest.mark.long
def test_a_failure_of_other_callers_is_replayed_by_its_last_line(copy, tmp_path):
    own = tmp_path / "own callers.py"
    own.write_text((copy / "callers.py").read_text().replace("if present_directory is directory:", "if True:"))
    output = pytest_output(tmp_path, "copy/test_threads.py", "-k", "unlink+move", f"--callers={own.name}")
    report, _, rest = output.partition("\nReproduce with: ")
    schedule = report[report.index("\nrule 2") :]
    assert "T1 unlink is preempted" in schedule
    assert len(schedule.splitlines()) < 15

    replay = partial(subprocess.run, ["/bin/sh", "-c", rest.splitlines()[0]], cwd=copy, capture_output=True, text=True)
    assert schedule in replay().stdout
    shutil.copy(copy / "callers.py", own)
    assert "Schedules of threads that passed: 1\n" in replay().stdout


@pytest.mark.long
@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("iocb.error = iocb.error or error_of(iocb.cluster, iocb.lbase)", "no serial order has these results"),
        ("iocb.untried = [slot for slot in iocb.untried if not error_of(iocb.cluster, slot)]", "whose node is marked"),
    ],
)
def test_the_sample_fails_if_a_load_ignores_a_new_mark(copy, line, reason):
    loading = copy / "loading.py"
    assert loading.read_text().count(line) == 1
    loading.write_text(loading.read_text().replace(line, ""))
    assert reason in pytest_output(copy, "test_threads.py", "-k", "load+disconnect")
