"""Faults inside one step of the reference cluster, and the bugs that they have shown."""

from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from hammer2_cluster.reference import NodeState, stepping
from hammer2_proofs.engines.mutation.injection import Edit, injected, read_bugs
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine
from hammer2_proofs.original.interleavings.cluster.interface.forms import Form
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import Mismatch
from hammer2_proofs.original.interleavings.cluster.interface.statements.edits import (
    a_late_node_gets_an_edit_only_by_modsync,
)
from hammer2_proofs.original.interleavings.cluster.step_faults import failing_disks
from tests.support.bug_kit import with_each_of_its_bugs

BUGS = read_bugs(Path(__file__).with_name("fault_bugs.toml"))


def run(program):
    machine = InterleavingMachine()
    try:
        for line in program.strip().splitlines():
            exec(f"machine.{line}", {"machine": machine, "Bounds": Bounds})  # noqa: S102 - the test's own text
        machine.check()
        machine.recover()
    finally:
        machine.cluster.close()


def started(**bounds):
    machine = InterleavingMachine()
    machine.start(Bounds(**bounds))
    return machine


@pytest.mark.parametrize("bug", BUGS.values(), ids=list(BUGS))
def test_a_fault_stays_fixed(bug):
    run(bug.check)


@pytest.mark.long
@pytest.mark.parametrize("bug", BUGS.values(), ids=list(BUGS))
def test_its_program_fails_without_the_fix(bug):
    with bug.injected(with_contracts=True), pytest.raises((AssertionError, ValueError, stepping.Stuck)) as raised:
        run(bug.check)
    assert bug.shows in repr(raised.value)


def test_a_fault_ends_with_the_next_step():
    machine = started()
    with closing(machine.cluster):
        machine.fault(0, "write", 0, "crashes")
        machine.lock(0, shared=True)
        machine.unlock(0)
        machine.lock(0)
        machine.unlock(0)
        assert {node.state for node in machine.cluster.nodes} == {NodeState.IN_SYNC}


@pytest.mark.parametrize(("at", "how"), [("write", "crashes"), ("write", "crashes afterwards"), ("message", "is cut")])
def test_an_outage_fails_its_node_alone(at, how):
    machine = started(extras=("links",))
    with closing(machine.cluster):
        machine.lock(0)
        machine.modify(0)
        machine.fault(1, at, 0, how)
        machine.unlock(0)
        assert [node.state is NodeState.FAILED for node in machine.cluster.nodes] == [False, True, False]
        machine.recover()


@pytest.mark.parametrize(("masters", "stays"), [(3, True), (2, False)])
def test_only_a_bad_sector_with_other_copies_outlasts_the_repair(masters, stays):
    machine = started(masters=masters)
    with closing(machine.cluster):
        machine.fault(0, "read", 1, "fails for good")
        machine.lock(0, shared=True)
        assert failing_disks(machine.cluster)[0].bad_sectors
        machine.repair_sectors()
        assert bool(failing_disks(machine.cluster)[0].bad_sectors) == stays
        machine.recover()


@pytest.mark.parametrize(
    "fault", [(3, "read", 0, "crashes"), (0, "read", -1, "crashes"), (0, "write", 0, "is flipped"), (0, "sync", 0, "")]
)
def test_an_impossible_fault_is_refused(fault):
    machine = started()
    with closing(machine.cluster), pytest.raises(ValueError, match="must be"):
        machine.fault(*fault)


@pytest.mark.parametrize(("rule", "arguments"), [("fault", (0, "read", 0, "crashes")), ("lock", (0,))])
def test_a_step_before_the_start_is_refused(rule, arguments):
    with pytest.raises(ValueError, match="call start"):
        getattr(InterleavingMachine(), rule)(*arguments)


def test_a_deletion_that_leaves_the_snapshot_is_found():
    program = """
start(Bounds(extras=("operations", "snapshot_deletions")))
lock_directory(0)
snapshot(0)
unlock(0)
lock_directory(0)
delete_snapshot(0)
unlock(0)
"""
    run(program)
    calls = "hammer2_proofs.original.interleavings.cluster.calls"
    bug = Edit(f"{calls}:delete_snapshot", "lock.call(operations.delete, above, found, Delete.PERMANENT)", "0")
    with injected(bug), pytest.raises(AssertionError, match="a_deleted_snapshot_stays_deleted"):
        run(program)


def test_a_save_that_builds_on_the_write_of_another_client_is_found():
    program = """
start(Bounds(soft_masters=1, extras=("soft_saves",)))
soft_save(0, 3)
soft_save(1, 3)
merge(0, 3)
"""
    run(program)
    bug = Edit(
        "hammer2_cluster.replication.outbox.writing:write",
        "base_of(name, seen, NO_FILE)",
        "view.digest_shown(name)",
    )
    with injected(bug, with_contracts=True), pytest.raises(AssertionError, match="a_soft_write_takes_effect_once"):
        run(program)


@with_each_of_its_bugs
def test_a_lost_edit_of_a_data_block_is_found(bug):
    check = partial(a_late_node_gets_an_edit_only_by_modsync, "data block", is_synced=False, form=Form(masters=3))
    check()
    with bug.injected(), pytest.raises(Mismatch, match=bug.shows):
        check()


LEGAL_RUNS = {
    "a scan needs a master at which a repair waits": """
start(Bounds(soft_masters=1, extras=("entries",)))
fault(1, "read", 2, "fails for good")
lock_directory(1, shared=True)
resync(1)
lock_directory(0, shared=True)
""",
    "a master gives up a version with which it was never mounted": """
start(Bounds(clients=1, extras=("restart",)))
lock(0)
fail(0, during="confirmation")
unlock(0)
restart()
fault(0, "read", 4, "fails for good")
reconnect(0)
resync(0)
""",
    "a read-only lock passes over a slave with an error": """
start(Bounds(slaves=1, clients=1, extras=("entries", "read_only")))
lock_directory(0)
create(0, entries=9)
unlock(0)
resync(3)
fault(3, "read", 2, "fails once")
lock_read_only(0)
""",
    "a master with a planned crash crashes earlier in a merge": """
start(Bounds(masters=1, soft_masters=1, clients=1))
fail(0, during="write")
fault(0, "write", 1, "crashes")
merge(0, 1)
""",
}


@pytest.mark.parametrize("program", LEGAL_RUNS.values(), ids=list(LEGAL_RUNS))
def test_a_legal_run_raises_no_alarm(program):
    run(program)
