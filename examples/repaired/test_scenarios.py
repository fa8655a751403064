"""Short runs that the machine's rules do not reach."""

from dataclasses import replace

import accessors
import failures
import loading
import locking
import pytest
import vote
import writes
from memory import Fault
from test_machine import Machine

from hammer2_spec.vocabulary import BrefType, Error, PfsType, Resolve

MASTER, SLAVE, SOFT_MASTER, SOFT_SLAVE = PfsType.MASTER, PfsType.SLAVE, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE


def write(machine):
    machine.lock()
    machine.modify(reconnecting=())
    machine.unlock()


def kept_cluster(machine):
    machine.lock()
    kept = locking.copy(machine.nodes, machine.file)
    machine.unlock()
    return kept


def decay(nodes, slot):
    nodes.disks[slot] = replace(nodes.disks[slot], has_bad_block=True)


def test_a_resync_passes_over_a_source_with_a_bad_block_and_can_then_repair_it():
    nodes = Machine().nodes
    decay(nodes, 0)
    failures.disconnect(nodes.pfs, 2)
    assert failures.resync(nodes, nodes.pfs, 2) == 0
    assert nodes.pfs.behind == set()
    assert failures.resync(nodes, nodes.pfs, 0) == 0
    assert not any(disk.has_bad_block for disk in nodes.disks)


@pytest.mark.parametrize("marked", [set(), {2}])
def test_a_resync_changes_nothing_if_every_source_has_a_bad_block(marked):
    nodes = Machine().nodes
    decay(nodes, 0)
    decay(nodes, 1)
    nodes.pfs.behind |= marked
    disks = list(nodes.disks)
    assert failures.resync(nodes, nodes.pfs, 2) == Error.INCOMPLETE
    assert (nodes.pfs.behind, nodes.disks) == (marked, disks)


def test_a_cluster_from_before_a_resync_marks_the_node_again_and_a_new_one_does_not():
    machine = Machine()
    kept = kept_cluster(machine)
    machine.resync(0)

    assert locking.lock(machine.nodes, kept, Resolve.ALWAYS) == 0
    assert writes.modify(machine.nodes, kept, flags=0) == 0
    locking.unlock(machine.nodes, kept)
    assert machine.nodes.pfs.behind == {0}

    machine.resync(0)
    write(machine)
    assert machine.nodes.pfs.behind == set()


def test_soft_members_are_written_copied_and_mounted_apart_from_the_others():
    machine = Machine([MASTER, MASTER, SLAVE, SOFT_MASTER, SOFT_SLAVE])
    nodes, pfs = machine.nodes, machine.nodes.pfs
    write(machine)
    assert pfs.behind == {4}
    for slot in machine.slots:
        assert failures.resync(nodes, pfs, slot) == 0
    assert [disk.content for disk in nodes.disks] == [b"aa", b"aa", b"aa", b"bb", b"bb"]

    assert failures.mount(nodes, pfs, is_soft=True) == 0
    assert pfs.behind == {4}
    assert failures.mount(nodes, pfs) == 0
    assert pfs.behind == {2, 4}
    assert pfs.tid >= nodes.disks[3].tid


def test_without_a_soft_master_a_soft_slave_is_copied_from_a_master():
    nodes = Machine([MASTER, SOFT_SLAVE]).nodes
    assert failures.mount(nodes, nodes.pfs) == 0
    assert nodes.pfs.behind == {1}
    assert failures.resync(nodes, nodes.pfs, 1) == 0


@pytest.mark.parametrize(("with_a_slot", "stored_count"), [(2, 1), (2, 3), (3, 4)])
def test_the_higher_count_of_masters_decides(with_a_slot, stored_count):
    nodes = Machine([MASTER] * with_a_slot).nodes
    nodes.pfs.nmasters = stored_count
    nodes.planned[0] = Fault.WRITE
    assert failures.flush(nodes, nodes.pfs) == Error.INCOMPLETE
    assert bool(failures.mount(nodes, nodes.pfs)) == (stored_count > with_a_slot)


@pytest.mark.parametrize("unable", [{1}, {1, 2}])
@pytest.mark.parametrize(("field", "value"), [("data", None), ("flags", 0), ("bytes", 1), ("type", BrefType.INODE)])
def test_a_member_that_cannot_take_the_edit_is_marked_and_removed(unable, field, value):
    machine = Machine()
    machine.lock()
    nodes, file = machine.nodes, machine.file
    assert writes.modify(nodes, file, flags=0) == 0
    accessors.wdata(file)[:] = b"bb"
    for slot in unable:
        chain = file.member(slot)
        setattr(chain.bref if field == "type" else chain, field, value)
    assert bool(writes.modsync(nodes, file)) == (len(unable) == 2)
    assert nodes.pfs.behind == unable
    assert set(file.members()) == {0, 1, 2} - unable


def test_the_masters_do_not_take_over_from_a_failed_soft_master():
    machine = Machine([MASTER, SOFT_MASTER])
    machine.lock()
    machine.fail(1, Fault.WRITE)
    assert writes.modify(machine.nodes, machine.file, flags=0) != 0
    assert machine.file.error
    assert machine.nodes.pfs.behind == {1}


def test_an_edit_that_reaches_only_the_focus_stands_and_marks_the_other_masters():
    machine = Machine([MASTER] * 4)
    machine.lock()
    machine.modify(reconnecting=[1, 2])
    assert machine.nodes.pfs.behind == {1, 2, 3}
    machine.unlock()
    machine.heal()
    assert {disk.content for disk in machine.nodes.disks} == {b"bb"}


def test_a_write_keeps_a_sound_focus():
    machine = Machine()
    machine.lock()
    vote.resolve(machine.file, preferred=2)
    machine.modify(reconnecting=())
    assert machine.file.focus == 2
    machine.every_unmarked_node_has_the_last_write()


def test_a_cluster_that_can_only_read_refuses_a_write():
    machine = Machine([MASTER, SOFT_SLAVE])
    machine.lock()
    assert writes.modify(machine.nodes, machine.file, flags=0) == Error.INCOMPLETE
    assert machine.nodes.pfs.behind == set()


def test_a_load_takes_no_data_from_chains_that_are_older_than_a_remount():
    machine = Machine()
    kept = kept_cluster(machine)
    machine.resync(0)
    machine.resync(1)
    assert loading.sources(kept) == []
    assert locking.lock(machine.nodes, kept, Resolve.ALWAYS) == Error.INCOMPLETE
    assert loading.sources(kept) == []
