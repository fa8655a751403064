"""The rule for edits: every node that commits has each edited byte, or nothing is committed."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from icontract import ViolationError

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Iocb
from hammer2_cluster.reference import (
    FILE_NAME,
    Lock,
    LockedDirectory,
    NodeState,
    ReferenceCluster,
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_cluster.reference import operations as op
from hammer2_cluster.storage.tree.inode_data import OP_FLAGS_AT, TABLE_AT
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FILE,
    FREE_KEY,
    TEXT,
    TIME_AT,
    edit,
    file_in,
    make_block,
    make_inode,
    super_root,
    writable,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    KINDS,
    NEW,
    OLD,
    SIZES,
    cluster_of,
    modify,
    read,
    write,
)
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    raising,
)
from hammer2_spec.vocabulary import BrefFlag, OpFlag, PfsType

statement: Final = Statements()
_Calls = Callable[[LockedDirectory, op.Cluster], object]
"""Calls under a lock on the directory, which get the file."""
_ROOT_FIELDS: Final = {"flags": OP_FLAGS_AT, "pfs_nmasters": 0x86, "pfs_type": 0x87, "pfs_clid": 0x90, "name": 0x100}


def _without_modify(lock: Lock, file: op.Cluster) -> None:
    lock.call(op.rdata, file).data[TEXT] = NEW


def _without_modsync(lock: Lock, file: op.Cluster) -> None:
    writable(lock, file)[TEXT] = NEW


def _in_a_callback(lock: Lock, file: op.Cluster) -> None:
    def callback(load: Iocb) -> None:
        deref(deref(load.chain).data)[TEXT] = NEW

    writable(lock, file)
    lock.call(op.load_async, file, callback, None)


def _of_outdated_data(lock: Lock, file: op.Cluster) -> None:
    data = writable(lock, file)
    lock.call(op.resize, None, lock.call(op.parent, file), file, 11, 0)
    data[TEXT] = NEW
    lock.call(op.modsync, file)


def _before_a_snapshot(lock: Lock, _file: op.Cluster) -> None:
    writable(lock, lock.cluster)[TIME_AT] = 1
    lock.call(op.snapshot, lock.cluster, "flushed")


def _taken_back_after_a_copy(lock: LockedDirectory, file: op.Cluster) -> None:
    writable(lock, file)[TEXT] = NEW
    lock.rename(FILE_NAME, b"other")
    writable(lock, file)[TEXT] = OLD


def _of_every_blockref(field: str, value: int, lock: Lock, file: op.Cluster) -> None:
    edit(lock, file, TABLE_AT, NEW)
    for _, chain in file.members():
        setattr(chain.bref, field, value)


def _of_the_blockref_flags(lock: Lock, cluster: op.Cluster) -> None:
    writable(lock, cluster)
    for _, chain in cluster.members():
        chain.bref.flags ^= BrefFlag.PFSROOT


def _of_the_length_of_a_source(lock: Lock, _file: op.Cluster) -> None:
    writable(lock, lock.cluster).pop()
    lock.call(op.snapshot, lock.cluster, "flushed")


def _of_the_blockref(lock: Lock, file: op.Cluster) -> None:
    lock.call(op.rdata, file).bref.methods = 0


def _of_the_root(offset: int, lock: Lock, _file: op.Cluster) -> None:
    writable(lock, lock.cluster)[offset] ^= 1
    lock.call(op.modsync, lock.cluster)


def _over_a_changed_table(lock: Lock, _file: op.Cluster) -> op.Cluster:
    inode = make_inode(lock, lock.cluster, FREE_KEY)
    make_block(lock, inode, 0)
    edit(lock, inode, OP_FLAGS_AT, bytes([OpFlag.DIRECTDATA]))
    return inode


_MISTAKES: Final[Mapping[str, tuple[_Calls, str]]] = {
    "no modify": (_without_modify, "call modify"),
    "no modsync": (_without_modsync, "call modsync"),
    "in a callback": (_in_a_callback, "call modsync"),
    "outdated data": (_of_outdated_data, "call modsync"),
    "before a snapshot": (_before_a_snapshot, "call modsync"),
    "length": (lambda lock, file: writable(lock, file).pop(), "length"),
    "length of a source": (_of_the_length_of_a_source, "length"),
    "blockref": (_of_the_blockref, "blockref"),
    "every key": (partial(_of_every_blockref, "key", FREE_KEY), "blockref"),
    "too large a method": (partial(_of_every_blockref, "methods", 256), "blockref"),
    "blockref of the root": (lambda lock, _: _of_the_blockref_flags(lock, lock.cluster), "blockref"),
    "blockref of the super-root": (lambda lock, _: _of_the_blockref_flags(lock, super_root(lock)), "blockref"),
    "taken back": (_taken_back_after_a_copy, "call modsync"),
    "pfs_fsid": (partial(_of_the_root, 0xA0), "does not copy"),
    "table": (partial(_of_the_root, TABLE_AT), "block table"),
    "changed table": (_over_a_changed_table, "has changes"),
    "second table": (lambda lock, file: edit(lock, _over_a_changed_table(lock, file), OP_FLAGS_AT, b"\0"), "is held"),
    "super-root": (lambda lock, _: edit(lock, super_root(lock), TIME_AT, NEW), "super-root"),
    "identity": (
        lambda lock, _: make_inode(lock, lock.cluster, FREE_KEY, op_flags=OpFlag.PFSROOT, pfs_type=PfsType.MASTER),
        "does not copy",
    ),
    **{name: (partial(_of_the_root, offset), "root directory") for name, offset in _ROOT_FIELDS.items()},
}


@statement(mistake=_MISTAKES)
def a_wrong_edit_commits_nothing(mistake: str, links: bool) -> None:
    """The cluster then serves as before."""
    calls, cause = _MISTAKES[mistake]
    with cluster_of(links, clients=1, masters=2) as cluster:
        with raising(ViolationError, cause), cluster.lock_directory() as directory:
            calls(directory, file_in(directory))
        expect_health(cluster)
        expect((cluster.entries(0), cluster.snapshots(0), cluster.lock().data), (SIZES["small"], {}, OLD))


def _with_calls_between(lock: LockedDirectory, file: op.Cluster) -> None:
    _without_modify(lock, file)
    writable(lock, file)
    lock.call(op.unlock, file)
    lock.call(op.modsync, file_in(lock))


def _of_every_member(lock: Lock, file: op.Cluster) -> None:
    writable(lock, file)
    for _, chain in file.members():
        deref(chain.data)[TEXT] = NEW


def _overwritten_and_reverted(lock: LockedDirectory, file: op.Cluster) -> None:
    writable(lock, file)[TEXT] = b"one"
    modify(lock)
    for data in (b"two", NEW):
        writable(lock, file)[TEXT] = data


def _across_a_change_of_the_table(lock: LockedDirectory, _file: op.Cluster) -> None:
    data = writable(lock, lock.cluster)
    lock.delete(FILE_NAME)
    lock.create(FILE_NAME, NEW)
    data[TIME_AT] = 1
    lock.call(op.modsync, lock.cluster)


def _deleted(lock: LockedDirectory, file: op.Cluster) -> None:
    writable(lock, file)[TEXT] = b"one"
    lock.delete(FILE_NAME)
    lock.create(FILE_NAME, NEW)


def _truncated(lock: LockedDirectory, file: op.Cluster) -> None:
    modify(lock)
    lock.call(op.resize, None, lock.cluster, file, 11, 0)
    writable(lock, file)[-1] = 1
    for radix in (10, 11):
        lock.call(op.resize, None, lock.cluster, file, radix, 0)


def _assigned(lock: Lock, file: op.Cluster) -> None:
    for data_type in (bytes, bytearray):
        data = data_type(writable(lock, file).replace(OLD, NEW))
        lock.call(op.wdata, file).data = data
        lock.call(op.modsync, file)


def _between_resizes(lock: Lock, file: op.Cluster) -> None:
    for data, radix in ((b"one", 11), (NEW, 12)):
        writable(lock, file)[TEXT] = data
        lock.call(op.resize, None, lock.cluster, file, radix, 0)
    lock.call(op.modsync, file)


def _across_a_snapshot(lock: Lock, file: op.Cluster) -> None:
    _without_modsync(lock, file)
    expect(lock.call(op.snapshot, lock.cluster, "kept"), 0)
    lock.call(op.modsync, file)


def _with_scratch_space(lock: LockedDirectory, file: op.Cluster) -> None:
    data = lock.call(op.rdata, file).data
    lock.call(op.unlock, file)
    data[:] = NEW
    modify(lock, data)


def _after_a_permanent_deletion(lock: LockedDirectory, file: op.Cluster) -> None:
    lock.call(op.delete, lock.cluster, file, op.Delete.PERMANENT)
    edit(lock, file, TABLE_AT, b"one")
    lock.create(FILE_NAME, NEW)


def _of_every_key_in_a_move(lock: LockedDirectory, file: op.Cluster) -> None:
    lock.call(op.delete, lock.cluster, file, 0)
    for _, chain in file.members():
        chain.bref.key += 1
    lock.call(op.rename, lock.cluster, file, 0, None)
    modify(lock)


def _taken_back_at_once(lock: LockedDirectory, file: op.Cluster) -> None:
    block = make_block(lock, lock.cluster, 0)
    for element, offset in ((file, TIME_AT), (block, 0)):
        for byte in (1, 0):
            lock.call(op.rdata, element).data[offset] = byte
    for flags in (0, OpFlag.DIRECTDATA):
        writable(lock, file)[OP_FLAGS_AT] = flags
    edit(lock, file, TABLE_AT, NEW)


_OF_EACH_MEMBER: Final[Mapping[str, _Calls]] = {
    "every member": _of_every_member,
    "every key": _of_every_key_in_a_move,
    "every blockref": partial(_of_every_blockref, "methods", 0),
}
"""These cannot reach a late node."""
_ORDERS: Final[Mapping[str, _Calls]] = {
    "calls between": _with_calls_between,
    "between resizes": _between_resizes,
    "across a snapshot": _across_a_snapshot,
    "taken back at once": _taken_back_at_once,
    "scratch space": _with_scratch_space,
    "after a permanent deletion": _after_a_permanent_deletion,
    "overwritten and reverted": _overwritten_and_reverted,
    "across a change of the table": _across_a_change_of_the_table,
    "deleted": _deleted,
    "truncated": _truncated,
    "assigned": _assigned,
}


@statement(order=[*_ORDERS, *_OF_EACH_MEMBER], links=[False, True])
def the_order_of_the_calls_is_free(order: str, links: bool) -> None:
    """Only the result counts."""
    with cluster_of(links, clients=1, masters=2) as cluster:
        with cluster.lock_directory() as directory:
            {**_ORDERS, **_OF_EACH_MEMBER}[order](directory, file_in(directory))
        expect_health(cluster)
        expect(cluster.entries(0), {FILE_NAME: NEW})


@statement(order=_ORDERS)
def the_order_is_free_beside_a_late_node(order: str, links: bool) -> None:
    """It commits when its reader has left."""
    with cluster_of(links, masters=3) as cluster:
        with cluster.lock_read_only(1) as reader:
            with cluster.lock_directory() as directory:
                _ORDERS[order](directory, file_in(directory))
            expect((reader.data, cluster.late_nodes), (OLD, [0]))
        expect_health(cluster)
        expect(cluster.nodes[0].data, NEW)


@statement(order=[*_ORDERS, *_OF_EACH_MEMBER])
def a_reference_of_a_reader_does_not_affect_an_edit(order: str) -> None:
    """Without links, it shows the writer's memory. The reader unlocks before the commit."""
    with cluster_of(False, masters=3) as cluster:
        with cluster.lock_directory() as directory:
            directory.create(b"other")
        reader = cluster.lock_read_only(1, name=b"other")
        root = reader.call(op.parent, reader.cluster)
        reference, _ = reader.call(op.lookup, root, 0, FILE, FILE, op.Lookup.NOLOCK | op.Lookup.SHARED)
        reader.call(op.unlock, root)
        with cluster.lock_directory() as directory:
            file = file_in(directory)
            reader.call(op.ref, reference)
            {**_ORDERS, **_OF_EACH_MEMBER}[order](directory, file)
            reader.unlock()
        expect_health(cluster)
        expect(cluster.nodes[0].data, NEW)


@statement(last=[OLD, NEW])
def the_last_edit_counts_on_any_focus(last: bytes, links: bool) -> None:
    """Two clusters of the file have different foci, because a node was late for the first."""
    with cluster_of(links, masters=3) as cluster:
        reader = cluster.lock_read_only(1)
        with cluster.lock_directory() as directory:
            first = file_in(directory)
            writable(directory, first)[TEXT] = b"one"
            reader.unlock()
            edit(directory, file_in(directory), TABLE_AT, last)
        expect_health(cluster)
        expect(cluster.nodes[0].data, last)


@statement(then=["modsync", "a vote", "another write", "another crash"], is_edited_first=[False, True])
def an_edit_outlasts_its_focus_or_is_reported(then: str, is_edited_first: bool, links: bool) -> None:
    """The focus crashes between ``modify`` and ``modsync``."""
    error = {"a vote": ViolationError, "another crash": UnknownOutcomeError}.get(then)
    with cluster_of(links, clients=1, masters=3) as cluster:
        with raising(error), cluster.lock_directory() as directory:
            file = file_in(directory)
            writable(directory, file)[TEXT] = NEW if is_edited_first else OLD
            cluster.fail(0)
            if not is_edited_first:
                directory.call(op.wdata, file).data[TEXT] = NEW
            if then == "a vote":
                directory.call(op.resolve, file)
            elif then == "another write":
                modify(directory, b"later")
            elif then == "another crash":
                cluster.fail(1)
            directory.call(op.modsync, file)
        heal(cluster)
        expect(cluster.nodes[0].data, {"modsync": NEW, "another write": b"later"}.get(then, OLD))


@statement(is_a_writer=[False, True], reader=["shared file", "read-only master"])
def an_edit_does_not_stay_with_other_readers(is_a_writer: bool, reader: str, links: bool) -> None:
    """The edit of a reader is taken back, and a write through a shared lookup waits for them."""
    is_committed = is_a_writer and reader == "read-only master"
    error = WouldBlockError if is_a_writer else ViolationError
    with cluster_of(links, masters=3) as cluster:
        with KINDS[reader].take(cluster, 1) as other:
            with raising(None if is_committed else error), cluster.lock_directory(shared=not is_a_writer) as directory:
                file = file_in(directory, op.Lookup.ALWAYS | op.Lookup.SHARED)
                if is_a_writer:
                    edit(directory, file, TABLE_AT, NEW)
                else:
                    _without_modify(directory, file)
            expect(read(other), OLD)
        expect_health(cluster)
        expect(cluster.nodes[0].data, NEW if is_committed else OLD)


@statement(is_synced=[False, True])
def a_late_node_gets_an_edit_only_by_modsync(is_synced: bool, links: bool) -> None:
    """After an edit of each member that has answered, the commit leaves it out. A strict cluster would object."""
    with ReferenceCluster(links=links) as cluster:
        write(cluster, OLD)
        with cluster.lock_read_only(1), cluster.lock() as file:
            _of_every_member(file, file.cluster)
            if is_synced:
                file.call(op.modsync, file.cluster)
        late = cluster.nodes[0]
        expect((late.state, late.data), (NodeState.IN_SYNC, NEW) if is_synced else (NodeState.OUT_OF_SYNC, OLD))
        heal(cluster)
        expect(cluster.nodes[0].data, NEW)


@statement()
def a_reference_outlasts_its_focus_and_its_data(links: bool) -> None:
    """The other members unload their data, while the lost focus still has a copy."""
    with cluster_of(links, clients=1, masters=3) as cluster:
        with cluster.lock_directory() as directory:
            locked, referenced = file_in(directory), file_in(directory, op.Lookup.NOLOCK)
            cluster.fail(0)
            directory.call(op.unlock, locked)
            expect(directory.call(op.lock, referenced, op.Resolve.ALWAYS), 0)
            edit(directory, referenced, TABLE_AT, NEW)
        heal(cluster)
        expect(cluster.nodes[0].data, NEW)
