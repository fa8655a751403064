"""Snapshots, the super-root, and the calls on trees that are refused."""

from collections.abc import Callable, Mapping
from itertools import product
from typing import Any, Final, cast

from hammer2_cluster.reference import (
    FILE_NAME,
    Lock,
    LockState,
    NodeState,
    NoSpaceError,
    Phase,
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_cluster.reference import operations as op
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FILE,
    FREE_KEY,
    edit,
    file_in,
    find,
    make_block,
    make_inode,
    super_root,
)
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    A_SPARE_MASTER,
    WITH_LINKS,
    Form,
    Only,
)
from hammer2_proofs.original.interleavings.cluster.interface.images import LABELS
from hammer2_proofs.original.interleavings.cluster.interface.kinds import NEW, OLD, SIZES, read
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    raising,
)
from hammer2_spec.vocabulary import SET_COUNT, OpFlag

statement: Final = Statements()
_Call = Callable[[Lock], tuple[Any, ...]]
"""Prepares a call under a lock on the directory, and returns the operation with its arguments."""
_MOST_SHARERS: Final = 254


def _directory(lock: Lock, **fields: object) -> op.Cluster:
    return make_inode(lock, lock.cluster, FREE_KEY, **fields)


def _filled_directory(lock: Lock) -> op.Cluster:
    directory = _directory(lock)
    make_inode(lock, directory, FREE_KEY)
    return directory


def _changed_super_root(lock: Lock) -> op.Cluster:
    lock.call(op.snapshot, lock.cluster, "first")
    return super_root(lock)


def _block_table(lock: Lock) -> op.Cluster:
    tables = (find(lock, lock.cluster, op.dirhash(name))[0] for name in SIZES["large"])
    return next(table for table in tables if lock.call(op.type, table) == op.BrefType.INDIRECT)


def _deleted(lock: Lock, element: op.Cluster, flags: int = 0) -> op.Cluster:
    expect(lock.call(op.delete, lock.call(op.parent, element), element, flags), 0)
    return element


def _destroyed(lock: Lock) -> op.Cluster:
    return _deleted(lock, _directory(lock), op.Delete.PERMANENT)


def _destroyed_unread(lock: Lock) -> op.Cluster:
    parent, file = find(lock, lock.cluster, FILE, op.Lookup.NODATA)
    expect(lock.call(op.delete, parent, file, op.Delete.PERMANENT), 0)
    return cast("op.Cluster", file)


def _kept(lock: Lock, key: int) -> tuple[op.Cluster, Any]:
    """Look up a key in the snapshot "kept"."""
    return find(lock, find(lock, super_root(lock), op.dirhash(b"kept"))[1], key)


def _creation(parent: op.Cluster, key: int, keybits: int = 0) -> tuple[Any, ...]:
    return op.create, parent.pmp, parent, None, key, keybits, op.BrefType.DATA, op.INODE_BYTES, 0


_WRONG_TARGETS: Final[Mapping[str, _Call]] = {
    "not a file": lambda lock: (op.snapshot, _directory(lock, type=REGULAR_FILE), "wrong"),
    "a directory, not": lambda lock: (op.snapshot, file_in(lock, op.Lookup.NODATA), "wrong"),
    "or its data": lambda lock: (op.snapshot, make_block(lock, lock.cluster, 0), "wrong"),
    "needs a directory": lambda lock: (op.snapshot, _directory(lock, op_flags=OpFlag.DIRECTDATA), "wrong"),
    "to a block table": lambda lock: (op.snapshot, _block_table(lock), "wrong"),
    "lacks this directory": lambda lock: (op.snapshot, _filled_directory(lock), "wrong"),
    "its own source": lambda lock: (op.snapshot, _changed_super_root(lock), "wrong"),
    "is not deleted": lambda lock: (op.snapshot, _deleted(lock, _directory(lock)), "wrong"),
    "root directory": lambda lock: (op.delete, super_root(lock), lock.cluster, 0),
    "already deleted": lambda lock: (op.delete, lock.cluster, _deleted(lock, file_in(lock)), 0),
    "before delete": lambda lock: (op.delete, _directory(lock), file_in(lock), 0),
    "before resize": lambda lock: (op.resize, None, _directory(lock), file_in(lock), 11, 0),
    "deleted permanently": lambda lock: (op.modify, _destroyed_unread(lock), 0),
    "table with entries": lambda lock: (op.resize, None, lock.cluster, _block_table(lock), 10, 0),
    "take the super-root": lambda lock: (op.setmethod_check, super_root(lock), 0),
}
"""By the cause in the message."""
_WRONG_PLACES: Final[Mapping[str, _Call]] = {
    "is taken": lambda lock: _creation(lock.cluster, FILE >> 16 << 16, 16),
    "before create": lambda lock: _creation(
        lock.cluster, lock.call(op.bref, make_block(lock, lock.cluster, 0)).key + 1
    ),
    "before rename": lambda lock: (op.rename, lock.cluster, _deleted(lock, _directory(lock)), 0, (FILE, 0)),
    "reserved": lambda lock: _creation(super_root(lock), 0, 63),
    "cparent is deleted": lambda lock: _creation(_destroyed(lock), 0),
    "cannot attach": lambda lock: (op.rename, lock.cluster, _destroyed(lock), 0, None),
    "other keys": lambda lock: (op.rename, lock.cluster, _deleted(lock, _block_table(lock)), 0, (0, 0)),
}


@statement(cause=[*_WRONG_TARGETS, *_WRONG_PLACES])
def a_call_that_would_damage_a_tree_is_refused(cause: str, form: Form) -> None:
    """A wrong target leaves the lock held, and a wrong place ends it."""
    with ClusterInForm(form, "large", clients=1) as cluster:
        directory = cluster.lock_directory()
        call = {**_WRONG_TARGETS, **_WRONG_PLACES}[cause](directory)
        with raising(ValueError, cause):
            directory.call(*call)
        if cause in _WRONG_TARGETS:
            directory.unlock()
        else:
            expect((directory.state, cluster.entries(0)), (LockState.FAILED, SIZES["large"]))
        expect(b"wrong" in cluster.snapshots(0), False)
        expect_health(cluster)


@statement()
def each_key_of_a_large_directory_is_taken(form: Form) -> None:
    """That does not depend on whether its block table is in memory."""
    with ClusterInForm(form, "large", clients=1) as cluster:
        for name, is_loaded in product(SIZES["large"], [False, True]):
            with raising(ValueError, "is taken"), cluster.lock_directory() as directory:
                key = op.dirhash(name)
                directory.call(
                    *_creation(find(directory, directory.cluster, key)[0] if is_loaded else directory.cluster, key)
                )


@statement(size=SIZES)
def a_resync_copies_the_whole_super_root(size: str, form: Form) -> None:
    """It has a snapshot of itself, a data block, and a label that is repeated until it needs an indirect block."""
    slave = form.masters
    with ClusterInForm(form, size, clients=1, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            expect(directory.call(op.snapshot, super_root(directory), "all"), 0)
            edit(directory, make_block(directory, super_root(directory), 1 << 63), 0, NEW)
            for _ in range(SET_COUNT):
                expect(directory.call(op.snapshot, directory.cluster, "same"), 0)
        expect(cluster.resync(slave), True)
        roots = [b"ROOT", *(LABELS if form.has_snapshots else ())]
        labels = [b"same", *(b"%#x" % (op.dirhash(b"same") + later) for later in range(1, SET_COUNT))]
        expect(
            [cluster.snapshots(node) for node in (0, slave)],
            [{b"all": dict.fromkeys(roots, b""), **dict.fromkeys(labels, SIZES[size])}] * 2,
        )
        with cluster.lock_directory() as directory:
            for label in (b"all", b"same"):
                directory.call(op.delete, *find(directory, super_root(directory), op.dirhash(label)), 0)
        heal(cluster)
        expect(len(cluster.snapshots(slave)), SET_COUNT - 1)


@statement(A_SPARE_MASTER, WITH_LINKS.when(fault=["a cut"]), node=[0, 2], fault=["write", "a cut", "no quorum"])
def a_snapshot_needs_only_a_quorum(node: int, fault: str, form: Form) -> None:
    """A node is lost inside the call, which follows a change of the directory."""
    has_quorum = fault != "no quorum"
    with ClusterInForm(form, clients=1) as cluster:
        cluster.leave_spare_masters(1)
        with raising(None if has_quorum else UnknownOutcomeError), cluster.lock_directory() as directory:
            directory.delete(FILE_NAME)
            if fault == "a cut":
                cluster.cut(node, after=4 * (node + 1))
            else:
                cluster.fail(node, during=Phase.WRITE)
            if not has_quorum:
                cluster.fail(1, during=Phase.WRITE)
            error = directory.call(op.snapshot, directory.cluster, "kept")
            expect((has_quorum and bool(error), cluster.nodes[node].state), (False, NodeState.FAILED))
        heal(cluster)
        as_a_whole: object = ({}, {b"kept": SIZES["small"]})
        expect(
            (cluster.entries(0), cluster.snapshots(0)), as_a_whole, as_a_whole if has_quorum else (SIZES["small"], {})
        )


@statement(A_SPARE_MASTER, shared=[False, True])
def a_stale_node_supplies_no_snapshot(shared: bool, form: Form) -> None:
    """Super-roots have no vote that would reject it."""
    with ClusterInForm(form, clients=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "kept")
        cluster.fail(0)
        with cluster.lock_directory() as directory:
            edit(directory, _kept(directory, cluster.element.key)[1], cluster.element.text.start, NEW)
        cluster.reconnect(0)
        with cluster.lock_directory(shared=shared) as directory:
            _, element = _kept(directory, cluster.element.key)
            expect(directory.call(op.rdata, element).data[cluster.element.text], NEW)
        heal(cluster)
        expect((cluster.text(0), cluster.text(0, b"kept"), list(cluster.snapshots(0))), (OLD, NEW, [b"kept"]))


@statement(A_SPARE_MASTER, obstacle=["a late node", "a resync"])
def a_search_of_the_super_root_needs_every_node(obstacle: str, form: Form) -> None:
    """The refusal leaves no deadlock."""
    with ClusterInForm(form, slaves=1) as cluster:
        cluster.write()
        with cluster.lock_read_only(1):
            directory = cluster.lock_directory(shared=obstacle == "a resync")
            read(directory)
            if obstacle == "a resync":
                cluster.locks[1].unlock()
                expect(cluster.resync(form.masters), False)
            with raising(WouldBlockError):
                root = directory.call(op.lookup_init, directory.cluster, op.Lookup.SHARED)
                find(directory, directory.call(op.parent, root), op.KEY_MAX)
        heal(cluster)


@statement(
    A_SPARE_MASTER,
    ending=["unlock", "rollback", "a failed commit"],
    waiting=["its resync", "the resync of a slave", "a writer"],
)
def a_late_snapshot_leaves_no_deadlock(ending: str, waiting: str, form: Form) -> None:
    """The late node has the root locked twice when it gets to the super-root, which others lock first."""
    with ClusterInForm(form, clients=3, slaves=1) as cluster:
        cluster.write()  # the reader then retains a master
        with cluster.lock_read_only(1):
            directory = cluster.lock_directory()
            file_in(directory)
            expect(directory.call(op.snapshot, directory.cluster, "late"), 0)
            if ending == "a failed commit":  # the late node then needs a copy
                for node in range(1, form.spare_masters + 1):
                    cluster.fail(node, during=Phase.BLOCKS)
                with raising(UnknownOutcomeError):
                    directory.unlock()
                for node in range(1, form.spare_masters + 1):
                    cluster.reconnect(node)
            else:
                getattr(directory, ending)()
            if waiting == "a writer":
                cluster.lock(2, queue=True)
            else:
                cluster.resync(0 if waiting == "its resync" else form.masters)
        for lock in cluster.locks:
            lock.unlock()
        heal(cluster)
        expect(
            list(cluster.snapshots(0)),
            [b"late"] if ending != "rollback" else [],
            [b"late"] if ending == "unlock" else [],
        )
        cluster.write()


@statement(into=["the root", "a snapshot"])
def a_moved_element_belongs_to_its_new_tree(into: str, form: Form) -> None:
    """``resize`` asserts that."""
    with ClusterInForm(form, clients=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "kept")
        with cluster.lock_directory() as directory:
            _, kept = find(directory, super_root(directory), op.dirhash(b"kept"))
            old, new = (kept, directory.cluster) if into == "the root" else (directory.cluster, kept)
            element = _deleted(directory, find(directory, old, cluster.element.key)[1])
            parent, _ = find(directory, new, 0)
            expect(directory.call(op.rename, parent, element, 0, (0, cluster.element.keybits)), 0)
            expect(directory.call(op.resize, None, parent, element, 11, 0), 0)
        expect_health(cluster)


@statement(Only("space", ["plenty"], "the snapshots need half a disk"), is_long=True)
def a_block_has_a_limit_of_sharers(form: Form) -> None:
    """The commit of one more snapshot is refused."""
    allowed = _MOST_SHARERS - 1 - (len(LABELS) if form.has_snapshots else 0)
    with ClusterInForm(form, clients=1) as cluster:
        with cluster.lock_directory() as directory:
            for number in range(allowed):
                directory.call(op.snapshot, directory.cluster, str(number))
        with raising(NoSpaceError), cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "last")
        expect(len(cluster.snapshots(0)), allowed)
        expect_health(cluster)


@statement(then=["nothing", "a deletion inside it", "its deletion"])
def a_snapshot_holds_the_last_commit(then: str, form: Form) -> None:
    """It lacks the changes of its own lock, and one under the next lock has them. No tree affects another."""
    with ClusterInForm(form, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            cluster.change(directory)
            expect(directory.call(op.snapshot, directory.cluster, "earlier"), 0)
        with cluster.lock_directory() as directory:
            expect(directory.call(op.snapshot, directory.cluster, "kept"), 0)
        expect([cluster.text(0, label) for label in (b"earlier", b"kept")], [OLD, NEW])
        with cluster.lock_directory() as directory:
            if then == "its deletion":
                expect(directory.call(op.delete, *find(directory, super_root(directory), op.dirhash(b"kept")), 0), 0)
            elif then == "a deletion inside it":
                expect(directory.call(op.delete, *_kept(directory, cluster.element.key), 0), 0)
        heal(cluster)
        expect((cluster.text(0), cluster.text(0, b"earlier")), (NEW, OLD))
        if then == "its deletion":
            expect(list(cluster.snapshots(0)), [b"earlier"])
        else:
            expect(cluster.text(0, b"kept"), NEW if then == "nothing" else None)


@statement()
def any_directory_can_have_a_snapshot(form: Form) -> None:
    """The snapshot keeps its entries when that directory is deleted."""
    with ClusterInForm(form, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            _filled_directory(directory)
        with cluster.lock_directory() as directory:
            expect(directory.call(op.snapshot, find(directory, directory.cluster, FREE_KEY)[1], "kept"), 0)
        with cluster.lock_directory() as directory:
            directory.delete(b"%#x" % FREE_KEY)
        heal(cluster)
        expect((cluster.entries(0), cluster.snapshots(0)), (SIZES["small"], {b"kept": {b"%#x" % FREE_KEY: b""}}))
