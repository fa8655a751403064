"""The stories of heal, hung nodes, blank disks and full disks. Each step of a ``Run`` checks the theorem too."""

from importlib import import_module

import pytest

from hammer2_plain import failures, healing, locking, lookups, topology, writes
from hammer2_plain.structures import EPOCH, ERROR_NO_ROOM, ERROR_WRITES_LOST, Blockref, Pfs
from hammer2_proofs.folders.proof import Case, Proof
from hammer2_proofs.plain.sequences.program import Run
from hammer2_proofs.smt.obligations import Status
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import ROOT
from hammer2_spec.vocabulary import Error
from tests.impl.test_scenarios import NEW, OLD, contents, first, locked, nodes_with, write


def lasting(fault, *nodes):
    return tuple((node, fault, chance) for node in nodes for chance in range(1, 30))


def unmarked_contents(nodes):
    return {slot: nodes.contents(slot)[0] for slot in nodes.slots if slot not in nodes.pfs.behind}


def blank_nodes(roles):
    nodes = nodes_with(roles)
    for slot in nodes.slots:
        nodes.replace_disk(slot)
    nodes.pfs.tid = 0
    return nodes


# heal


@pytest.mark.parametrize("fault", [Fault.COPY, Fault.RESTAMP])
@pytest.mark.parametrize(("roles", "broken"), [("MMM", {0}), ("MMMMM", {1, 3}), ("MMMMMMM", {0, 1, 6})])
def test_a_broken_minority_with_the_newest_flush_is_left_out(roles, broken, fault):
    run = Run(roles)
    others = {*run.nodes.slots} - broken
    write(run)
    run.take("flush", faults=first(Fault.FLUSH, *others))
    run.take("restart", faults=lasting(fault, *broken))
    run.take("heal", faults=lasting(fault, *broken))
    assert unmarked_contents(run.nodes).items() >= dict.fromkeys(others, OLD).items()


def test_the_last_unmarked_master_keeps_its_writes_while_the_others_are_away():
    run = Run()
    write(run)
    for step in (["stop", 1], ["stop", 2], ["heal"], ["heal"], ["revive", 1], ["heal"]):
        run.take(*step)
    assert unmarked_contents(run.nodes) == {0: NEW, 1: NEW}
    assert failures.flush(run.nodes, run.nodes.pfs) == 0


def test_nodes_that_return_just_after_their_failed_copies_cost_no_write():
    run = Run()
    write(run)
    for node in (1, 2):
        run.take("disconnect", node)
    run.take("heal", faults=first(Fault.REMOUNT, 1, 2) + first(Fault.COPY, 1, 2))
    assert unmarked_contents(run.nodes) == {0: NEW}


def test_heal_may_leave_only_a_slave_unmarked():
    run = Run("MSS")
    write(run)
    run.take("disconnect", 0)
    run.take("heal", faults=((0, Fault.FLUSH, 2),))
    assert unmarked_contents(run.nodes) == {1: OLD}


def test_at_the_end_of_an_epoch_a_flush_without_a_master_is_only_refused():
    nodes = nodes_with("M")
    nodes.pfs.tid, nodes.down = EPOCH - 1, {0}
    assert [healing.heal(nodes, nodes.pfs), failures.flush(nodes, nodes.pfs)] == [Error.INCOMPLETE] * 2


def test_heal_touches_no_disk_while_all_is_well():
    run = Run()
    write(run)
    assert healing.heal(None, run.nodes.pfs) == 0


def test_heal_mounts_the_masters_of_a_new_client():
    run = Run()
    run.take("disconnect", 0)
    write(run)
    run.take("flush")
    run.nodes.pfs.behind, run.nodes.pfs.tid = set(), 0
    assert healing.heal(run.nodes, run.nodes.pfs) == 0
    assert contents(run.nodes) == [NEW] * 3


@pytest.mark.parametrize(("left", "result"), [(EPOCH // 2 - 1, 0), (1, 0), (0, ERROR_WRITES_LOST)])
def test_heal_begins_a_new_epoch_and_keeps_the_writes_if_a_tid_is_left(left, result):
    run = Run("MMS")
    write(run)
    run.nodes.pfs.tid = EPOCH - 1 - left
    run.take("heal")
    assert run.nodes.pfs.tid // EPOCH == 1
    assert failures.flush(run.nodes, run.nodes.pfs) == result
    assert contents(run.nodes) == [OLD if result else NEW] * 3


@pytest.mark.parametrize("roles", ["mm", "MMmm"])
def test_soft_masters_pass_the_end_of_an_epoch_without_the_masters(roles):
    nodes = nodes_with(roles)
    for slot in nodes.slots[-2:]:
        nodes.store(slot, nodes.disks[slot]._replace(tids=(EPOCH - 1, 1)))
    nodes.pfs.tid, nodes.down = EPOCH - 1, {*nodes.slots[:-2]}
    assert failures.mount(nodes, nodes.pfs, is_soft=True) == 0
    root = lookups.lookup_init(nodes, nodes.inodes[ROOT], flags=0)
    assert writes.modify(nodes, root, flags=0) == 0
    lookups.lookup_done(nodes, root)
    assert failures.flush(nodes, nodes.pfs, is_soft=True) == 0
    assert ([disk.tid for disk in nodes.disks[-2:]], nodes.pfs.tid) == ([EPOCH + 1] * 2, EPOCH - 1)


# Reports


def test_after_a_mount_has_dropped_a_write_exactly_one_flush_says_so():
    run = Run()
    write(run)
    for step in (["disconnect", 0], ["disconnect", 1], ["disconnect", 2], ["heal"], ["resync", 0]):
        run.take(*step)
    assert [failures.flush(run.nodes, run.nodes.pfs) for _ in range(2)] == [ERROR_WRITES_LOST, 0]


def test_a_mount_of_one_group_drops_no_write_of_the_other():
    nodes, file = locked("Mm")
    assert writes.modify(nodes, file, flags=0) == 0
    locking.unlock(nodes, file)
    assert failures.mount(nodes, nodes.pfs) == 0
    assert nodes.pfs.dropped == set()
    assert failures.mount(nodes, nodes.pfs, is_soft=True) == 0
    assert [failures.flush(nodes, nodes.pfs, is_soft) for is_soft in (False, True)] == [0, ERROR_WRITES_LOST]


# Late writes


def lose_a_flush_to_a_late_write():
    run = Run()
    write(run)
    run.take("flush", faults=first(Fault.HANG, 0))
    run.take("resync", 0)
    run.take("disconnect", 2)
    write(run)
    for step in (["flush"], ["land", 0], ["stop", 1], ["restart"]):
        run.take(*step)


def test_only_the_fence_keeps_a_late_write_from_a_newer_flush(monkeypatch):
    lose_a_flush_to_a_late_write()
    monkeypatch.setattr(Run.nodes_class, "is_fenced", without_a_fence)
    with pytest.raises(AssertionError, match="must not undo"):
        lose_a_flush_to_a_late_write()


def without_a_fence(_nodes, _slot):
    return False


@pytest.mark.long
def test_the_proof_fails_without_the_fence(monkeypatch):
    induction_for = Proof._induction_for  # noqa: SLF001 - no option removes a duty

    def unfenced(proof, case):  # the proof imports the chain layer anew
        import_module("hammer2_proofs.theorem.nodes").Nodes.is_fenced = without_a_fence
        return induction_for(proof, case)

    monkeypatch.setattr(Proof, "_induction_for", unfenced)
    proof = Proof(PLAIN_PORT)
    proof.run_induction([Case(2, "hard", "resync", keys=1)], in_parallel=False)
    assert (proof.answers[-1].status, "hangs" in proof.answers[-1].detail) == (Status.REFUTED, True)


def test_a_hung_node_is_healed_once_its_write_has_landed_even_after_a_restart():
    run = Run()
    write(run)
    run.take("flush", faults=first(Fault.HANG, 0))
    for step in (["restart"], ["heal"]):
        run.take(*step)
    assert run.nodes.pfs.behind == {0}
    for step in (["land", 0], ["heal"]):
        run.take(*step)
    assert unmarked_contents(run.nodes) == dict.fromkeys(range(3), NEW)


# Blank disks


def test_a_blank_disk_and_a_stale_one_are_no_majority():
    run = Run()
    run.take("stop", 2)
    write(run)
    for step in (["flush"], ["replace_disk", 1], ["stop", 0], ["revive", 2], ["restart"], ["heal"]):
        run.take(*step)
    assert run.nodes.pfs.behind == {0, 1, 2}
    for step in (["revive", 0], ["heal"]):
        run.take(*step)
    assert contents(run.nodes) == [NEW] * 3


@pytest.mark.parametrize(
    ("roles", "stored_count", "lost"), [("MMM", 3, (0, 1)), ("MS", 1, (0,)), ("mm", 0, (0,)), ("MM", 3, (0, 1))]
)
def test_after_too_many_losses_a_mount_refuses_and_writes_nothing(roles, stored_count, lost):
    nodes = Run(roles, nmasters=stored_count).nodes
    for node in lost:
        nodes.replace_disk(node)
    is_soft = roles.islower()
    assert failures.mount(nodes, nodes.pfs, is_soft) == Error.INCOMPLETE
    assert healing.heal(nodes, nodes.pfs, is_soft) == Error.INCOMPLETE
    assert nodes.written == set()


def replace_a_disk_between_its_promise_and_its_restamp():
    run = Run()
    run.take("restart", faults=((0, Fault.BLANK, 3),))


def test_only_the_duty_of_a_replaced_disk_keeps_it_from_a_restamp(monkeypatch):
    replace_a_disk_between_its_promise_and_its_restamp()
    monkeypatch.setattr(Run.nodes_class, "is_replaced", lambda *_: False)
    with pytest.raises(AssertionError, match="must not undo"):
        replace_a_disk_between_its_promise_and_its_restamp()


def test_a_running_client_refills_two_blank_disks_of_three():
    run = Run()
    write(run)
    for step in (["replace_disk", 0], ["replace_disk", 2], ["heal"], ["restart"]):
        run.take(*step)
    assert contents(run.nodes) == [NEW] * 3


def test_a_running_client_never_heals_into_an_empty_filesystem():
    run = Run("M")
    for step in (["restart"], ["replace_disk", 0], ["heal"], ["mount"]):
        run.take(*step)
    assert run.nodes.pfs.behind == {0}


@pytest.mark.parametrize("roles", ["M", "MMM", "SMM", "m", "smm"])
def test_new_disks_can_be_mounted_and_then_need_only_a_majority(roles):
    nodes, is_soft = blank_nodes(roles), roles.islower()
    assert failures.mount(nodes, nodes.pfs, is_soft) == 0
    assert healing.heal(nodes, nodes.pfs, is_soft) == 0
    nodes.down = {0} if len(roles) > 1 else set()
    assert failures.mount(nodes, nodes.pfs, is_soft) == 0


def test_a_first_mount_waits_for_every_node():
    nodes = blank_nodes("MMM")
    nodes.down = {2}
    assert failures.mount(nodes, nodes.pfs) == Error.INCOMPLETE


@pytest.mark.parametrize("fault", [Fault.REMOUNT, Fault.PROMISE, Fault.RESTAMP])
def test_heal_completes_a_first_mount_that_has_failed(fault):
    nodes = blank_nodes("MMM")
    nodes.expect(first(fault, 0, 1, 2))
    assert [failures.mount(nodes, nodes.pfs), failures.flush(nodes, nodes.pfs)] == [Error.INCOMPLETE] * 2
    assert healing.heal(nodes, nodes.pfs) == 0


def test_a_blank_soft_master_is_mounted_only_beside_masters_that_were_blank_too():
    nodes = blank_nodes("MMMm")
    assert [failures.mount(nodes, nodes.pfs, is_soft) for is_soft in (False, True)] == [0, 0]
    nodes.replace_disk(3)
    restarted = Pfs(nodes.pfs.types, nodes.pfs.nmasters)
    assert [failures.mount(nodes, restarted, is_soft) for is_soft in (False, True)] == [0, Error.INCOMPLETE]


def test_a_soft_master_whose_disk_is_replaced_after_its_remount_stays_marked():
    nodes = nodes_with("mm")
    nodes.retire = lambda slot: slot == 1 and nodes.replace_disk(0)
    assert (failures.mount(nodes, nodes.pfs, is_soft=True), nodes.pfs.behind) == (0, {0})


# Full disks

WRITES = {
    "modify": lambda nodes, _, file: writes.modify(nodes, file, 0),
    "resize": lambda nodes, root, file: writes.resize(nodes, None, root, file, 11, 0),
    "create": lambda nodes, root, _: topology.create(nodes, root, None, 1, 0, *nodes.kind, 0)[0],
    "delete": lambda nodes, root, file: topology.delete(nodes, root, file, 0),
    "move": lambda nodes, root, file: topology.move(
        nodes, root, lookups.lookup_init(nodes, root, 0), file, 0, Blockref(key=1)
    ),
}


@pytest.mark.parametrize("name", WRITES)
def test_a_write_for_which_a_quorum_has_no_room_is_refused_and_changes_nothing(name):
    run = Run("MMMS")
    for step in (["lock_directory", ROOT], ["look_up", 0, 0]):
        run.take(*step)
    nodes, client = run.nodes, run.client
    nodes.expect(first(Fault.NO_ROOM, 0, 2))
    assert WRITES[name](nodes, client.directory, client.file) == ERROR_NO_ROOM
    assert (nodes.pfs.behind, client.file.error) == (set(), 0)
    assert not any(map(nodes.changed_directories, nodes.slots))


@pytest.mark.parametrize("name", ["modify", "delete"])
def test_only_a_delete_asks_for_the_reserve(name):
    run = Run()
    for step in (["lock_directory", ROOT], ["look_up", 0, 0]):
        run.take(*step)
    run.nodes.has_room = lambda _chain, is_delete: is_delete
    assert (WRITES[name](run.nodes, run.client.directory, run.client.file) == 0) == (name == "delete")
