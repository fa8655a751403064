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
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_cluster.reference import operations as op
from hammer2_cluster.storage.tree.inode_data import OP_FLAGS_AT, TABLE_AT
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    ELEMENTS,
    FREE_KEY,
    TEXT,
    TIME_AT,
    edit,
    element_of,
    file_in,
    find,
    make_block,
    make_inode,
    super_root,
    writable,
)
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    A_SPARE_MASTER,
    SPACE_FOR_ENTRIES,
    Form,
    Only,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    KINDS,
    NEW,
    OLD,
    SIZES,
    modify,
    read,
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
"""Calls under a lock on the directory, which get the element."""
_THE_FILE: Final = Only("element", ["file"], "these calls use the name or the embedded data of the file")
_ROOT_FIELDS: Final = {"flags": OP_FLAGS_AT, "pfs_nmasters": 0x86, "pfs_type": 0x87, "pfs_clid": 0x90, "name": 0x100}


def _without_modify(lock: Lock, element: op.Cluster) -> None:
    text = element_of(element).text
    lock.call(op.rdata, element).data[text] = NEW


def _without_modsync(lock: Lock, element: op.Cluster) -> None:
    text = element_of(element).text
    writable(lock, element)[text] = NEW


def _in_a_callback(lock: Lock, element: op.Cluster) -> None:
    text = element_of(element).text

    def callback(load: Iocb) -> None:
        deref(deref(load.chain).data)[text] = NEW

    writable(lock, element)
    lock.call(op.load_async, element, callback, None)


def _of_outdated_data(lock: Lock, element: op.Cluster) -> None:
    text = element_of(element).text
    data = writable(lock, element)
    lock.call(op.resize, None, lock.call(op.parent, element), element, 11, 0)
    data[text] = NEW
    lock.call(op.modsync, element)


def _before_a_snapshot(lock: Lock, _file: op.Cluster) -> None:
    writable(lock, lock.cluster)[TIME_AT] = 1
    lock.call(op.snapshot, lock.cluster, "flushed")


def _taken_back_after_a_copy(lock: LockedDirectory, file: op.Cluster) -> None:
    writable(lock, file)[TEXT] = NEW
    lock.rename(FILE_NAME, b"other")
    writable(lock, file)[TEXT] = OLD


def _of_every_blockref(field: str, value: int, lock: Lock, element: op.Cluster) -> None:
    text = element_of(element).text
    edit(lock, element, text.start, NEW)
    for _, chain in element.members():
        setattr(chain.bref, field, value)


def _of_the_blockref_flags(lock: Lock, cluster: op.Cluster) -> None:
    writable(lock, cluster)
    for _, chain in cluster.members():
        chain.bref.flags ^= BrefFlag.PFSROOT


def _of_the_length_of_a_source(lock: Lock, _file: op.Cluster) -> None:
    writable(lock, lock.cluster).pop()
    lock.call(op.snapshot, lock.cluster, "flushed")


def _of_the_blockref(lock: Lock, element: op.Cluster) -> None:
    lock.call(op.rdata, element).bref.methods = 0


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
    "length": (lambda lock, element: writable(lock, element).pop(), "length"),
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


@statement(
    SPACE_FOR_ENTRIES.when(mistake=["taken back"]),
    _THE_FILE.when(mistake=["taken back"]),
    Only("masters", (2, 3, 4, 5), "an edit of the only copy is on all nodes").when(
        mistake=["no modsync", "in a callback", "before a snapshot", "taken back", "pfs_fsid", "identity", "pfs_clid"]
    ),
    mistake=_MISTAKES,
)
def a_wrong_edit_commits_nothing(mistake: str, form: Form) -> None:
    """The cluster then serves as before."""
    calls, cause = _MISTAKES[mistake]
    with ClusterInForm(form, clients=1) as cluster:
        with raising(ViolationError, cause), cluster.lock_directory() as directory:
            calls(directory, cluster.element.found_in(directory))
        expect_health(cluster)
        expect(cluster.text(0), OLD)
        expect((cluster.entries(0), cluster.snapshots(0), cluster.lock().data), (SIZES["small"], {}, OLD))


def _with_calls_between(lock: LockedDirectory, element: op.Cluster) -> None:
    _without_modify(lock, element)
    writable(lock, element)
    key = element_of(element).key
    lock.call(op.unlock, element)
    lock.call(op.modsync, find(lock, lock.cluster, key)[1])


def _of_every_member(lock: Lock, element: op.Cluster) -> None:
    text = element_of(element).text
    writable(lock, element)
    for _, chain in element.members():
        deref(chain.data)[text] = NEW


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


def _assigned(lock: Lock, element: op.Cluster) -> None:
    for data_type in (bytes, bytearray):
        data = data_type(writable(lock, element).replace(OLD, NEW))
        lock.call(op.wdata, element).data = data
        lock.call(op.modsync, element)


def _between_resizes(lock: Lock, element: op.Cluster) -> None:
    text = element_of(element).text
    for data, radix in ((b"one", 11), (NEW, 12)):
        writable(lock, element)[text] = data
        lock.call(op.resize, None, lock.cluster, element, radix, 0)
    lock.call(op.modsync, element)


def _across_a_snapshot(lock: Lock, element: op.Cluster) -> None:
    _without_modsync(lock, element)
    expect(lock.call(op.snapshot, lock.cluster, "kept"), 0)
    lock.call(op.modsync, element)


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
_BY_NAME: Final = (
    "every key",
    "taken back at once",
    "scratch space",
    "after a permanent deletion",
    "overwritten and reverted",
    "across a change of the table",
    "deleted",
    "truncated",
)


def _expect_the_edit(cluster: ClusterInForm) -> None:
    """The file is found by its name, because one order gives it another key."""
    if cluster.form.element == "file":
        expect(cluster.entries(0)[FILE_NAME], NEW)
    else:
        expect((cluster.nodes[0].data, cluster.text(0)), (OLD, NEW))


@statement(SPACE_FOR_ENTRIES.when(order=_BY_NAME), _THE_FILE.when(order=_BY_NAME), order=[*_ORDERS, *_OF_EACH_MEMBER])
def the_order_of_the_calls_is_free(order: str, form: Form) -> None:
    """Only the result counts."""
    with ClusterInForm(form, clients=1) as cluster:
        with cluster.lock_directory() as directory:
            {**_ORDERS, **_OF_EACH_MEMBER}[order](directory, cluster.element.found_in(directory))
        expect_health(cluster)
        expect(list(cluster.entries(0)), [FILE_NAME])
        _expect_the_edit(cluster)


def _behind_the_file(cluster: ClusterInForm, directory: Lock) -> op.Cluster:
    """Return the element. A node at which another client has locked the file is late for it."""
    if cluster.form.element != "file":
        file_in(directory)
    return cluster.element.found_in(directory)


@statement(SPACE_FOR_ENTRIES.when(order=_BY_NAME), A_SPARE_MASTER, _THE_FILE.when(order=_BY_NAME), order=_ORDERS)
def the_order_is_free_beside_a_late_node(order: str, form: Form) -> None:
    """It commits when its reader has left."""
    with ClusterInForm(form) as cluster:
        with cluster.lock_read_only(1) as reader:
            with cluster.lock_directory() as directory:
                _ORDERS[order](directory, _behind_the_file(cluster, directory))
            expect((reader.data, cluster.late_nodes), (OLD, [0]))
        expect_health(cluster)
        _expect_the_edit(cluster)


@statement(SPACE_FOR_ENTRIES, A_SPARE_MASTER, _THE_FILE.when(order=_BY_NAME), order=[*_ORDERS, *_OF_EACH_MEMBER])
def a_reference_of_a_reader_does_not_affect_an_edit(order: str, form: Form) -> None:
    """Without links, it shows the writer's memory. The reader unlocks before the commit."""
    with ClusterInForm(form) as cluster:
        with cluster.lock_directory() as directory:
            directory.create(b"other")
        reader = cluster.lock_read_only(1, name=b"other")
        root = reader.call(op.parent, reader.cluster)
        key = cluster.element.key
        reference, _ = reader.call(op.lookup, root, 0, key, key, op.Lookup.NOLOCK | op.Lookup.SHARED)
        reader.call(op.unlock, root)
        with cluster.lock_directory() as directory:
            element = cluster.element.found_in(directory)
            reader.call(op.ref, reference)
            {**_ORDERS, **_OF_EACH_MEMBER}[order](directory, element)
            reader.unlock()
        expect_health(cluster)
        _expect_the_edit(cluster)


@statement(A_SPARE_MASTER, last=[OLD, NEW])
def the_last_edit_counts_on_any_focus(last: bytes, form: Form) -> None:
    """Two clusters of the element have different foci, because a node was late for the first."""
    with ClusterInForm(form) as cluster:
        text = cluster.element.text
        reader = cluster.lock_read_only(1)
        with cluster.lock_directory() as directory:
            first = _behind_the_file(cluster, directory)
            writable(directory, first)[text] = b"one"
            reader.unlock()
            edit(directory, cluster.element.found_in(directory), text.start, last)
        expect_health(cluster)
        expect(cluster.text(0), last)


@statement(A_SPARE_MASTER, then=["modsync", "a vote", "another write", "another crash"], is_edited_first=[False, True])
def an_edit_outlasts_its_focus_or_is_reported(then: str, is_edited_first: bool, form: Form) -> None:
    """The focus crashes between ``modify`` and ``modsync``."""
    error = {"a vote": ViolationError, "another crash": UnknownOutcomeError}.get(then)
    with ClusterInForm(form, clients=1) as cluster:
        text = cluster.element.text
        cluster.leave_spare_masters(1)
        with raising(error), cluster.lock_directory() as directory:
            element = cluster.element.found_in(directory)
            writable(directory, element)[text] = NEW if is_edited_first else OLD
            cluster.fail(0)
            if not is_edited_first:
                directory.call(op.wdata, element).data[text] = NEW
            if then == "a vote":
                directory.call(op.resolve, element)
            elif then == "another write":
                cluster.change(directory, b"two")
            elif then == "another crash":
                cluster.fail(1)
            directory.call(op.modsync, element)
        heal(cluster)
        expect(cluster.text(0), {"modsync": NEW, "another write": b"two"}.get(then, OLD))


@statement(
    Only("element", ["file"], "the other reader locks the file"),
    is_a_writer=[False, True],
    reader=["shared file", "read-only master"],
)
def an_edit_does_not_stay_with_other_readers(is_a_writer: bool, reader: str, form: Form) -> None:
    """The edit of a reader is taken back, and a write through a shared lookup waits for them."""
    is_committed = is_a_writer and reader == "read-only master" and form.spare_masters > 0
    error = WouldBlockError if is_a_writer else ViolationError
    with ClusterInForm(form) as cluster:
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


class _LenientCluster(ClusterInForm):
    allows_differences = True


@statement(A_SPARE_MASTER, element=ELEMENTS, is_synced=[False, True])
def a_late_node_gets_an_edit_only_by_modsync(element: str, is_synced: bool, form: Form) -> None:
    """After an edit of each member that has answered, the commit leaves it out. That holds for each kind of block."""
    with _LenientCluster(form._replace(element=element)) as cluster:
        with cluster.lock_read_only(1), cluster.lock_directory() as directory:
            edited = _behind_the_file(cluster, directory)
            _of_every_member(directory, edited)
            if is_synced:
                directory.call(op.modsync, edited)
        expect(cluster.nodes[0].state, NodeState.IN_SYNC if is_synced else NodeState.OUT_OF_SYNC)
        expect(cluster.text(0), NEW if is_synced else OLD)
        heal(cluster)
        _expect_the_edit(cluster)


@statement(A_SPARE_MASTER)
def a_reference_outlasts_its_focus_and_its_data(form: Form) -> None:
    """The other members unload their data, while the lost focus still has a copy."""
    with ClusterInForm(form, clients=1) as cluster:
        with cluster.lock_directory() as directory:
            locked, referenced = (
                cluster.element.found_in(directory),
                cluster.element.found_in(directory, op.Lookup.NOLOCK),
            )
            cluster.fail(0)
            directory.call(op.unlock, locked)
            expect(directory.call(op.lock, referenced, op.Resolve.ALWAYS), 0)
            edit(directory, referenced, cluster.element.text.start, NEW)
        heal(cluster)
        expect(cluster.text(0), NEW)
