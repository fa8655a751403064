"""The interleavings call every operation and check its result, and their crashes keep parts of the unsynced writes."""

import inspect
import re
import sys
from contextlib import contextmanager
from pathlib import Path
from random import Random

import pytest
from click.testing import CliRunner

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.reference import ReferenceCluster, operations
from hammer2_cluster.reference.disk import Disk
from hammer2_oracle.selfcheck.fuzz.machines import Turn
from hammer2_oracle.selfcheck.fuzz.registry import RUNS
from hammer2_oracle.selfcheck.verify.steps import DEFAULT_SEED
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine, coverage, invariants, repairs
from hammer2_proofs.original.interleavings.__main__ import STANDARD, Explore, main
from hammer2_proofs.original.interleavings.cluster.followed import FOLLOWS
from hammer2_proofs.original.interleavings.cluster.linked_subject import EQUALS
from hammer2_proofs.original.interleavings.cluster.read_only import NO_ABSENCE, PREFERS, RETAINS
from hammer2_proofs.original.interleavings.cluster.sweeps.ledger import NOT_ABSENT
from hammer2_proofs.original.interleavings.cluster.trees.calls import EQUALS_THE_MODEL
from hammer2_proofs.original.interleavings.fixed_point import Counterexample, check_short_runs
from hammer2_proofs.original.interleavings.model.runner import OF_A_CLUSTER
from hammer2_proofs.original.interleavings.model.values import World
from tests.support.bug_kit import with_each_of_its_bugs
from tests.support.paths import ROOT

ALL_ROUTES = repairs.SMALL_WORLDS["all routes"]
CALLS = "hammer2_proofs.original.interleavings.cluster.calls"


@contextmanager
def checked_run():
    machine = InterleavingMachine()
    machine.start(Bounds(crash_seed=1))
    with machine.cluster:
        yield machine
        machine.check()
        machine.recover()


@pytest.fixture
def without_contracts(monkeypatch):
    monkeypatch.setattr("hammer2_cluster.original.contracts._met_by_runner", lambda *_: frozenset())


def test_the_recording_agrees_with_a_profiler():
    names = {inspect.unwrap(operation).__code__: operation.__name__ for operation in operations.OPERATIONS}
    called, profiled = set(), set()
    sys.setprofile(lambda frame, *_: profiled.add(frame.f_code))
    try:
        with coverage.recording(called):
            check_short_runs(World("M", clients=1, faults=0), depth=2)
    finally:
        sys.setprofile(None)
    assert called == {name for code, name in names.items() if code in profiled}
    assert "modified" in called, "only wdata calls it"


def test_the_output_names_the_operations_that_a_search_leaves_out():
    output = CliRunner().invoke(main, ["--part", "1"]).output
    missing = re.search(r"11 of 33 operations \(not (.*)\)", output)[1].split(", ")
    assert (len(missing), "snapshot" in missing, "lock" in missing) == (22, True, False)


@pytest.mark.long
def test_a_standard_search_calls_every_operation():
    part = STANDARD.index(Explore(ALL_ROUTES)) + 1
    assert "33 of 33 operations" in CliRunner().invoke(main, ["--part", str(part)]).output


@pytest.mark.long
def test_the_standard_random_runs_call_every_operation():
    turn = Turn("interleavings", DEFAULT_SEED)
    turn.generate_runs(RUNS["interleavings"])
    assert turn.failure is None
    assert [name for name in coverage.NAMES if not turn.counts[coverage.CALLERS + name]] == []


@pytest.mark.slow
@pytest.mark.usefixtures("without_contracts")
@with_each_of_its_bugs
def test_the_model_checks_the_result_of_an_operation(bug):
    with bug.injected(with_contracts=True), pytest.raises(Counterexample, match=bug.shows):
        check_short_runs(ALL_ROUTES, depth=1)


def touch_and_take_a_snapshot():
    with checked_run() as machine:
        for step in ("lock", "modify", "touch", "inspect", "unlock", "lock_directory", "snapshot", "unlock"):
            getattr(machine, step)(0)
            machine.check()


@pytest.mark.slow
@pytest.mark.usefixtures("without_contracts")
@with_each_of_its_bugs
def test_both_subjects_check_the_result_of_an_operation(bug):
    touch_and_take_a_snapshot()
    with bug.injected(with_contracts=True):
        with pytest.raises(Counterexample, match=bug.shows):
            check_short_runs(ALL_ROUTES._replace(faults=0), depth=2)
        with pytest.raises(AssertionError, match=bug.shows):
            touch_and_take_a_snapshot()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("function", "old", "new", "invariant"),
    [
        ("snapshot", "lock.call(operations.snapshot, lock.cluster, label.decode())", "0", "a_snapshot_holds"),
        ("snapshot", "lock.call(operations.snapshot, lock.cluster, label.decode())", "1", "a_sound_quorum"),
        ("_parent_of", "lock.call(operations.parent, child)", "child", "a_parent_is_above"),
        ("inspect", "reads.append", "id", "a_client_reads_its_own_write"),
    ],
)
def test_a_wrong_result_of_a_call_is_found(function, old, new, invariant):
    with injected(Edit(f"{CALLS}:{function}", old, new)), pytest.raises(AssertionError, match=invariant):
        touch_and_take_a_snapshot()


def test_a_rollback_must_discard_a_snapshot(monkeypatch):
    def roll_back():
        with checked_run() as machine:
            machine.lock_directory(0)
            machine.snapshot(0)
            machine.rollback(0)

    roll_back()
    monkeypatch.setattr("hammer2_cluster.reference.lock.Lock.rollback", lambda lock: lock.unlock())
    with pytest.raises(AssertionError, match="a_failed_snapshot_leaves_nothing"):
        roll_back()


@pytest.mark.slow
@pytest.mark.parametrize("phase", ["read", "write"])
@pytest.mark.parametrize(("crashing", "expected"), [([0], {b"snapshot 1": {b"file": b""}}), ([1, 2], {})])
def test_a_snapshot_survives_the_crash_of_a_minority_inside_it(phase, crashing, expected):
    with checked_run() as machine:
        machine.lock_directory(0)
        for node in crashing:
            machine.fail(node, phase)
        machine.snapshot(0)
        assert not machine.cluster.planned_failures
        machine.recover()
        assert [machine.cluster.snapshots(node) for node in range(3)] == [expected] * 3


@pytest.mark.slow
def test_a_snapshot_does_not_wait_for_another_lock_on_a_minority(monkeypatch):
    with checked_run() as machine:
        machine.lock(0, shared=True)
        for node in (1, 2):
            machine.fail(node)
            machine.reconnect(node)
        machine.lock_directory(1)
        directory = machine.cluster.locks[1]
        machine.snapshot(1)
        assert directory.error is None
        machine.unlock(1)
        assert [len(machine.cluster.snapshots(node)) for node in (1, 2)] == [1, 1]
    monkeypatch.setattr(f"{CALLS}.snapshot", lambda lock, _: lock._transaction.refuse_to_wait())  # noqa: SLF001 - no public call waits for nothing
    with pytest.raises(AssertionError, match="a_sound_quorum_serves_every_request"):
        touch_and_take_a_snapshot()


@pytest.mark.slow
@pytest.mark.parametrize("is_reader_done", [False, True])
def test_a_snapshot_is_refused_only_while_a_resync_waits_for_a_reader(is_reader_done):
    machine = InterleavingMachine()
    machine.start(Bounds(masters=1, slaves=1, extras=("entries", "operations", "read_only"), crash_seed=1))
    with machine.cluster:
        machine.lock_read_only(1)
        machine.lock(0, shared=False)
        machine.unlock(0)
        machine.resync(1, halfway=False)
        if is_reader_done:
            machine.unlock(1)
        machine.lock_directory(0, shared=False)
        directory = machine.cluster.locks[0]
        machine.snapshot(0)
        machine.check()
        assert ("could deadlock" in str(directory.error)) != is_reader_done
        machine.recover()


def test_a_crash_keeps_any_part_of_the_unsynced_writes_and_all_synced_ones():
    def sectors_after_crash(dice):
        disk = Disk()
        disk.crash_dice = dice
        at_once(disk.write(0, b"o" * 2048))
        at_once(disk.sync())
        for offset in (0, 1024):
            at_once(disk.write(offset, b"n" * 1024))
        disk.lose_power()
        return at_once(Disk(disk.durable).read(0, 2048))[::512]

    outcomes = {sectors_after_crash(Random(seed)) for seed in range(1000)}
    assert (len(outcomes), set(b"".join(outcomes))) == (16, set(b"on"))
    assert sectors_after_crash(None) == b"oooo"


@pytest.mark.parametrize("seed", [-1, "1", True])
def test_a_wrong_crash_seed_is_named(seed):
    with pytest.raises((TypeError, ValueError), match="crash_seed must be"):
        ReferenceCluster(crash_seed=seed)


@pytest.mark.long
@with_each_of_its_bugs
def test_a_bug_shows_only_if_a_crash_keeps_unsynced_writes(bug):
    turn = Turn("interleavings", seed=1)  # with some seeds, a torn freemap breaks another invariant first
    with bug.injected(with_contracts=True):
        turn.generate_runs(3 * RUNS["interleavings"])
        program = turn.failure.report[turn.failure.report.index("\n# ") :]
        with pytest.raises(AssertionError, match=bug.shows):
            exec(program, {})  # noqa: S102 - our own output
        exec(re.sub(r"crash_seed=\d+", "crash_seed=None", program), {})  # noqa: S102 - as above


def test_the_manual_lists_exactly_the_invariants_that_are_checked():
    groups = [OF_A_CLUSTER, *(group for name, group in vars(invariants).items() if name.startswith("OF_"))]
    checked = {invariants.HEALING, *(invariant.__name__ for group in groups for invariant in group)}
    for source in Path(invariants.__file__).parent.rglob("*.py"):
        checked.update(re.findall(r'violation\(\s*"(\w+)"', source.read_text()))
    checked |= {EQUALS, EQUALS_THE_MODEL, FOLLOWS, NO_ABSENCE, NOT_ABSENT, PREFERS, RETAINS}
    manual = ROOT / "docs/explanation/interleavings.md"
    assert set(re.findall(r"^\| `(\w+)` \|", manual.read_text(), re.MULTILINE)) == checked
