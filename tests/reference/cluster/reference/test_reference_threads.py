"""The reference cluster does not reach the faults that the operations have with several threads.

Each test runs twice: as it is, and with its protection taken out, when it must fail.
"""

from contextlib import suppress

import pytest
from icontract import ViolationError

from hammer2_cluster.core.errors import NoQuorumError, NoSpaceError, NotFoundError
from hammer2_cluster.reference import ReferenceCluster, WouldBlockError, operations
from hammer2_cluster.reference.transaction import LockState
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_spec.vocabulary import KEY_MAX, BrefType, Lookup
from tests.support.bug_kit import A_REFUSED_RENAME_FAILS_NO_NODE, NO_ROOM_FOR_A_RENAME

pytestmark = pytest.mark.slow

NAMES = sorted((b"file %d" % number for number in range(10)), key=dirhash)
SHARED = Lookup.ALWAYS | Lookup.SHARED
REFERENCE = "hammer2_cluster.reference"
NO_LINE = Edit(
    f"{REFERENCE}.stepping:SteppedEngine._admit_a_client",
    "client == self.control.queue.first and not self._must_stay_in_line(client, shared=shared)",
    "True",
)
"""A client sends its requests although another one holds locks."""
NO_RULE_OF_ORDER = Edit(f"{REFERENCE}.deadlocks:check_order", "rival is not None", "False")


def with_indirect_blocks():
    cluster = ReferenceCluster(clients=3)
    with cluster.lock_directory() as directory:
        for name in NAMES:
            directory.create(name, name)
    return cluster


def find(directory, parent, name, flags=SHARED):
    return directory.call(operations.lookup, parent, 0, dirhash(name), dirhash(name), flags)[0]


def scan_beside(rival):
    """Scan without a guard, with a new rival before each step. Return the keys that are missed."""
    with with_indirect_blocks() as cluster:
        keys = {dirhash(name) for name in cluster.entries(0)}
        directory = cluster.lock_directory(shared=True)
        found, key = directory.call(operations.lookup, directory.cluster, 0, 0, KEY_MAX, SHARED)
        while found is not None:
            keys.discard(found.focus.bref.key)
            rival(cluster)
            found, key = directory.call(operations.next, directory.cluster, found, key, 0, KEY_MAX, SHARED)
        return keys


def test_a_scan_skips_no_entry_beside_a_rename():
    def move_the_last_entry_to_the_front(cluster):
        front = min((b"name %d" % number for number in range(100)), key=dirhash)
        with suppress(WouldBlockError, NotFoundError), cluster.lock_directory(1) as directory:
            directory.rename(NAMES[-1], front)

    assert scan_beside(move_the_last_entry_to_the_front) == set()
    with injected(NO_LINE, NO_RULE_OF_ORDER):
        assert scan_beside(move_the_last_entry_to_the_front) == {dirhash(NAMES[-1])}


def test_a_scan_does_not_deadlock_with_a_lookup():
    def look_up_the_file(cluster):
        if len(cluster.locks) == 1:
            cluster.lock(1, queue=True)

    assert scan_beside(look_up_the_file) == set()
    with injected(NO_LINE), pytest.raises(WouldBlockError):
        scan_beside(look_up_the_file)


def test_parent_does_not_deadlock_with_a_lookup():
    def climb_from_each_entry():
        with with_indirect_blocks() as cluster:
            for name in NAMES:
                with cluster.lock_directory(shared=True) as directory:
                    found = find(directory, directory.cluster, name)
                    rival = cluster.lock(1, queue=True)
                    above = directory.call(operations.parent, found)
                    while above.focus.bref.type == BrefType.INDIRECT:
                        above = directory.call(operations.parent, directory.cluster)
                    assert (above.error, rival.state) == (0, LockState.WAITING)
                rival.unlock()

    climb_from_each_entry()
    with injected(NO_LINE), pytest.raises(WouldBlockError):
        climb_from_each_entry()


def test_a_snapshot_does_not_deadlock_with_a_lookup_in_the_super_root():
    def look_up_beside_a_snapshot():
        with ReferenceCluster() as cluster:
            for number in range(12):
                with cluster.lock_directory() as writer:
                    writer.call(operations.snapshot, writer.cluster, f"snapshot {number}")
            with cluster.lock_directory(1, shared=True) as reader:
                writer = cluster.lock_directory(queue=True)
                table = reader.call(operations.parent, reader.cluster)
                assert table.focus.bref.type == BrefType.INDIRECT
                assert find(reader, table, b"snapshot 0") is not None
                assert writer.state is LockState.WAITING
            with writer:
                assert writer.call(operations.snapshot, writer.cluster, "last") == 0

    look_up_beside_a_snapshot()
    with injected(NO_LINE), pytest.raises(WouldBlockError):
        look_up_beside_a_snapshot()


def test_a_read_error_is_not_taken_for_an_absent_file():
    def read_beside_another_reader():
        with with_indirect_blocks() as cluster:
            cluster.restart()
            directory = cluster.lock_directory(shared=True)
            cluster.lock_directory(1, shared=True)
            cluster.fail(0, during="read")
            cluster.fail(1, during="read")
            directory.read(NAMES[4])

    with pytest.raises(NoQuorumError):
        read_beside_another_reader()
    unchecked = Edit(f"{REFERENCE}.directory:LockedDirectory._scan", "must_have_answered(parent)", "pass")
    with injected(unchecked), pytest.raises(NotFoundError):
        read_beside_another_reader()


def test_a_second_modify_keeps_the_first_edit():
    def edit_twice():
        with ReferenceCluster() as cluster:
            with cluster.lock() as file:
                file.modify(b"ab")
            with cluster.lock() as file:
                assert file.call(operations.modify, file.cluster, 0) == 0
                file.call(operations.wdata, file.cluster).data[512] = ord("A")
                cluster.fail(0)
                assert file.call(operations.modify, file.cluster, 0) == 0
                file.call(operations.wdata, file.cluster).data[513] = ord("B")
                assert file.call(operations.modsync, file.cluster) == 0
            return cluster.nodes[1].data

    assert edit_twice() == b"AB"
    with injected(Edit(f"{REFERENCE}.calling:run", "transaction.edits.show_in(result)", "pass")):
        with pytest.raises(ViolationError, match="lacks an edit of byte 512"):
            edit_twice()
        with injected(Edit(f"{REFERENCE}.edits:Edits.require_all_on_all_nodes", "buffer.open", "False")):
            assert edit_twice() == b"aB"


def test_a_load_delivers_no_node_that_has_failed():
    """There are no marks here. A node that may have lost writes is disconnected instead."""

    def node_of_a_load(flags, during):
        with with_indirect_blocks() as cluster:
            directory = cluster.lock_directory(shared=True)
            found = find(directory, directory.cluster, NAMES[0], flags)
            cluster.fail(0, during=during)
            delivered = []
            directory.call(operations.load_async, found, delivered.append, None)
            [iocb] = delivered
            return iocb.chain.hmp

    assert node_of_a_load(Lookup.NODATA | Lookup.SHARED, "read") == 1
    assert node_of_a_load(SHARED, None) == 1
    with injected(Edit("hammer2_cluster.runners.front_end:FrontEnd._forget_node", "item.chain = None", "pass")):
        assert node_of_a_load(SHARED, None) == 0


def test_a_refused_rename_leaves_the_file_at_its_old_name():
    def files_after_a_refused_rename():
        with ReferenceCluster() as cluster:
            [name] = cluster.entries(0)
            with injected(NO_ROOM_FOR_A_RENAME), suppress(NoSpaceError), cluster.lock_directory() as directory:
                parent = directory.call(operations.lookup_init, directory.cluster, 0)
                found = find(directory, parent, name, Lookup.ALWAYS)
                assert directory.call(operations.delete, parent, found, 0) == 0
                assert directory.call(operations.rename, parent, found, 0, (1 << 63, 0)) != 0
            with cluster.lock_directory() as directory:
                return len(directory.entries())

    assert files_after_a_refused_rename() == 1
    with injected(*A_REFUSED_RENAME_FAILS_NO_NODE):
        assert files_after_a_refused_rename() == 0
