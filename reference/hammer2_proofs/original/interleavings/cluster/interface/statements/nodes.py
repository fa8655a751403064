"""The options of a cluster, and nodes that fail, return and catch up."""

from collections.abc import Iterator
from functools import partial
from itertools import count
from typing import Final

from hammer2_cluster.reference import (
    FILE_NAME,
    MAX_DATA_BYTES,
    Lock,
    LockState,
    NodeState,
    NoQuorumError,
    NoSpaceError,
    Phase,
    UnknownOutcomeError,
)
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.cluster import MAX_MESSAGES
from hammer2_cluster.reference.inspection import StrictCluster, disks_of, engine_of
from hammer2_cluster.runners.node import QUEUE_LIMIT
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FREE_KEY,
    LARGEST_BLOCK,
    edit,
    fill,
    find,
    make_block,
    make_inode,
    writable,
)
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    A_SPARE_MASTER,
    WITH_LINKS,
    Form,
    Only,
    plain_disks,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    KINDS,
    NEW,
    OLD,
    ON_MASTERS,
    SIZES,
    read,
)
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    nodes_in,
    raising,
)
from hammer2_spec.vocabulary import MAXCLUSTER, SET_COUNT, PfsType

statement: Final = Statements()
_OWN_BLOCKS: Final = Only("space", ["plenty"], "it fills the disks itself")


@statement(
    *plain_disks("it shows the disks and the tids of a new cluster"),
    Only("masters", (1, 2, 3, 4), "it has each other type too"),
)
def a_new_cluster_has_its_nodes_in_order(form: Form) -> None:
    """It has the most nodes and clients, and takes the longest name and data."""
    slaves = MAXCLUSTER - form.masters - 3
    with StrictCluster(
        form.masters, slaves=slaves, soft_masters=1, soft_slaves=1, caches=1, links=form.links, clients=4
    ) as cluster:
        others = [PfsType.SLAVE] * slaves + [PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.CACHE]
        expect([node.type for node in cluster.nodes], [PfsType.MASTER] * form.masters + others)
        name, data = b"n" * 255, b"d" * MAX_DATA_BYTES
        with cluster.lock_directory(3) as directory:
            directory.create(name, data)
        heal(cluster)
        expect({(node.epoch, node.sequence) for node in cluster.nodes}, {(2, 1)})
        expect(cluster.entries(7), {FILE_NAME: b"", name: data})
        expect(cluster.lock_read_only(name=name).data, data)
        expect(f"{form.masters} of {form.masters} masters at tid 2.1" in repr(cluster), True)


@statement(semantics=["original", "repaired,-rechecked_write"])
def only_the_original_writes_to_a_slave(semantics: str, form: Form) -> None:
    """With the repairs, it waits for its resync."""
    with ClusterInForm(form, slaves=1, semantics=semantics) as cluster:
        cluster.write()
        expect([node.data for node in cluster.nodes], [NEW] * form.masters + [NEW if semantics == "original" else OLD])


@statement(A_SPARE_MASTER, WITH_LINKS, event=["nothing", "cancel", "restart", "crash"])
def a_planned_failure_waits_for_its_moment(event: str, form: Form) -> None:
    """It outlasts a restart, but not a crash of its node."""
    slave = form.masters
    with ClusterInForm(form, slaves=1) as cluster:
        cluster.cut(0, after=0)
        cluster.fail(slave, during=Phase.READ)
        if event == "cancel":
            cluster.cancel_planned_failures()
        elif event == "restart":
            cluster.restart()
        elif event == "crash":
            for node in (0, slave):
                cluster.cut(node)
                cluster.reconnect(node)
        is_planned = event in ("nothing", "restart")
        expect(
            (cluster.planned_cuts, cluster.planned_failures), ({0: 0}, {slave: Phase.READ}) if is_planned else ({}, {})
        )
        cluster.write()
        if slave in cluster.mounted_nodes:
            cluster.resync(slave)
        expect(cluster.mounted_nodes, list(range(1, slave) if is_planned else range(slave + 1)))
        heal(cluster)
        cluster.write(b"later")  # on a new link
        expect(cluster.nodes[0].data, b"later")


@statement(phase=["write", "blocks", "header", "confirmation", "reply"])
def a_crash_without_a_seed_loses_all_unsynced_writes(phase: str, form: Form) -> None:
    """All masters fail inside a commit. A restart then needs a node."""
    with ClusterInForm(form, crash_seed=None) as cluster:
        for node in range(form.masters):
            cluster.fail(node, during=phase)
        with raising(UnknownOutcomeError):
            cluster.write()
        with raising(NoQuorumError):
            cluster.restart()
        expect((cluster.nodes[0].data, "quorum: none" in repr(cluster)), (NEW if phase == "reply" else OLD, True))
        heal(cluster)
        expect(cluster.nodes[0].data, OLD, NEW if phase in ("confirmation", "reply") else OLD)


@statement(
    A_SPARE_MASTER,
    crash=[(0, "read"), (0, "write"), (1, "read"), (2, "read")],
    history=["", "a half copy", "a restart"],
)
def a_copy_outlasts_a_crash_of_any_node(crash: tuple[int, str], history: str, form: Form) -> None:
    """Node 0 has missed a snapshot and a write. It, or a source, crashes in the copy."""
    node, phase = crash
    with ClusterInForm(form, "large", clients=1) as cluster:
        cluster.fail(0)
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "kept")
            cluster.change(directory, b"first")
        cluster.reconnect(0)
        if history == "a half copy":
            expect((cluster.resync(0, halfway=True), cluster.nodes[0].data), (False, OLD))
        cluster.write()
        if history == "a restart":
            cluster.restart()
        cluster.fail(node, during=phase)
        is_in_sync = cluster.resync(0)
        expect(is_in_sync, cluster.nodes[0].state is NodeState.IN_SYNC)
        cluster.cancel_planned_failures()
        heal(cluster)
        expect((cluster.nodes[0].data, cluster.snapshots(0)), (NEW, {b"kept": SIZES["large"]}))


@statement(A_SPARE_MASTER, kind=["exclusive file", "exclusive directory"], crashes=[False, True])
def a_resync_goes_on_after_an_unlock(kind: str, crashes: bool, form: Form) -> None:
    """A crash ends its request."""
    with ClusterInForm(form) as cluster:
        cluster.fail(0)
        with KINDS[kind].take(cluster) as lock:
            cluster.change(lock)
            cluster.reconnect(0)
            expect((cluster.resync(0), cluster.nodes[0].state), (False, NodeState.RESYNCING))
            if crashes:
                cluster.fail(0)
                cluster.reconnect(0)
        node = cluster.nodes[0]
        expect((node.state, node.data), (NodeState.OUT_OF_SYNC, OLD) if crashes else (NodeState.IN_SYNC, NEW))
        heal(cluster)


@statement(A_SPARE_MASTER, is_long=True)
def a_late_node_takes_a_write_of_any_length(form: Form) -> None:
    """Its queue has no limit, unlike in the store. The reader that has delayed it keeps its data."""
    with ClusterInForm(form) as cluster:
        with cluster.lock_read_only(1) as reader, cluster.lock() as file:
            for _ in range(QUEUE_LIMIT):
                file.call(op.ref, file.cluster)
            file.modify(NEW)
            expect((reader.retained, reader.data), (0, OLD))
        expect_health(cluster)
        expect(cluster.nodes[0].data, NEW)


def _make_large_blocks(directory: Lock, numbers: range) -> None:
    for number in numbers:
        make_block(directory, directory.cluster, number * LARGEST_BLOCK, size=LARGEST_BLOCK)


@statement(_OWN_BLOCKS, by=["create", "modify", "snapshot"])
def a_write_that_does_not_fit_is_rolled_back(by: str, form: Form) -> None:
    """The cluster keeps its snapshot, and takes the next write."""
    with ClusterInForm(form) as cluster:
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "kept")
            _make_large_blocks(directory, range(4))
        with raising(NoSpaceError), cluster.lock_directory() as directory:
            cluster.change(directory)
            if by == "create":
                _make_large_blocks(directory, range(4, 8))
            elif by == "snapshot":
                fill(directory, directory.cluster, engine_of(cluster).roots()[0].volume.freemap, 2 * op.INODE_BYTES)
                for number in range(SET_COUNT):
                    directory.call(op.snapshot, directory.cluster, str(number))
            else:
                for number in range(4):
                    writable(directory, find(directory, directory.cluster, number * LARGEST_BLOCK)[1])
        expect_health(cluster)
        expect((cluster.nodes[0].data, cluster.text(0), list(cluster.snapshots(0))), (OLD, OLD, [b"kept"]))
        cluster.write()


@statement(_OWN_BLOCKS, change=["move", "replace"])
def a_node_gives_up_its_version_only_for_lack_of_space(change: str, form: Form) -> None:
    """Half a disk is moved, which needs no space, or replaced."""
    slave = form.masters
    with ClusterInForm(form, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            file = make_inode(directory, directory.cluster, op.KEY_MAX, type=REGULAR_FILE)
            for number in range(4):
                edit(directory, make_block(directory, file, number * LARGEST_BLOCK, size=LARGEST_BLOCK), 0, OLD)
        heal(cluster)
        with cluster.lock_directory() as directory:
            parent, file = find(directory, directory.cluster, op.KEY_MAX)
            directory.call(op.delete, parent, file, 0)
            if change == "move":
                directory.call(op.rename, parent, file, 0, (FREE_KEY, 0))
        if change == "replace":
            for _ in range(4):
                cluster.write()
            with cluster.lock_directory() as directory:
                _make_large_blocks(directory, range(4))
        expect(cluster.resync(slave, halfway=True), False)
        expect((cluster.nodes[slave].data, cluster.damaged_blocks(slave)), (OLD if change == "move" else None, []))
        heal(cluster)


@statement(A_SPARE_MASTER, _OWN_BLOCKS)
def a_master_without_space_for_the_last_version_makes_no_quorum(form: Form) -> None:
    """It keeps its own while too few others have a newer one. No lock shows that version instead."""
    with ClusterInForm(form, clients=1) as cluster:
        with cluster.lock_directory() as directory:
            _make_large_blocks(directory, range(4))
        cluster.leave_spare_masters(1)
        cluster.fail(0)
        for number in range(4):
            with cluster.lock_directory() as directory:
                edit(directory, find(directory, directory.cluster, number * LARGEST_BLOCK)[1], 0, NEW)
            cluster.write()
        cluster.fail(1)
        cluster.reconnect(0)
        with raising(NoSpaceError, "reconnect"):
            cluster.resync(0)
        expect(cluster.nodes[0].data, OLD)
        with raising(NoQuorumError):
            cluster.lock()
        cluster.reconnect(1)
        with cluster.lock() as file:
            expect(file.data, NEW)
        heal(cluster)


@statement(
    Only("restarts", [False], "the mounts of a restart would take the crashes"), phase=["read", "write"], is_long=True
)
def a_copy_takes_effect_as_a_whole(phase: str, form: Form) -> None:
    """Its target crashes at the first block, in the next attempt at the second, and so on."""
    slave = form.masters
    with ClusterInForm(form, "large", clients=1, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "kept")
            cluster.change(directory)
        disk = disks_of(cluster)[slave]

        def count_down(blocks: Iterator[int], reached: Phase) -> None:
            if reached == phase and next(blocks) == 0:
                disk.fails_during = reached

        for spared in count():
            disk.on_phase = partial(count_down, count(spared, -1))
            cluster.resync(slave)
            disk.on_phase = lambda _: None
            stored = (cluster.nodes[slave].data, cluster.text(slave), cluster.snapshots(slave))
            expect(stored, (OLD, OLD, {}), (NEW, NEW, {b"kept": SIZES["large"]}))
            if disk.has_power:
                break
            cluster.reconnect(slave)
        expect_health(cluster)


@statement(A_SPARE_MASTER, WITH_LINKS, Only("restarts", [False], "a cut is planned throughout"))
def a_link_carries_exactly_its_planned_messages(form: Form) -> None:
    """All masters get the same number in a write. One has just enough, and one lacks the last."""
    with ClusterInForm(form, clients=1) as cluster:
        cluster.cut(0, after=MAX_MESSAGES)
        cluster.write()
        messages = MAX_MESSAGES - cluster.planned_cuts[0]
    with ClusterInForm(form, clients=1) as cluster:
        cluster.cut(0, after=messages)
        cluster.cut(1, after=messages - 1)
        cluster.write()
        expect((cluster.planned_cuts, nodes_in(cluster, NodeState.FAILED)), ({0: 0}, [1]))


@statement(
    A_SPARE_MASTER,
    WITH_LINKS,
    Only("restarts", [False], "a restart replaces all links"),
    loss=["a crash", "a lost message"],
    meanwhile=["a read", "a write"],
    kind=ON_MASTERS,
)
def a_master_that_has_returned_completes_a_quorum(loss: str, meanwhile: str, kind: str, form: Form) -> None:
    """The client has had a link to it before, and now cannot do without a new one."""
    with ClusterInForm(form, clients=1) as cluster:
        cluster.leave_spare_masters(1)
        cluster.write()
        if loss == "a crash":
            cluster.fail(0)
        else:
            cluster.cut(0, after=0)
        cluster.lock(shared=meanwhile == "a read").unlock()
        cluster.reconnect(0)
        if meanwhile == "a write" or ON_MASTERS[kind].is_exclusive:  # it takes no write before its resync (C83)
            cluster.resync(0)
        cluster.fail(1)
        with ON_MASTERS[kind].take(cluster) as lock:
            expect((read(lock), cluster.late_nodes), (NEW, []))
        heal(cluster)


@statement(Only("space", ["full"], "the write must not fit"), by=["create", "resize"])
def a_full_disk_refuses_only_what_does_not_fit(by: str, form: Form) -> None:
    """The refusal has the effect of a rollback, so it takes no space either, however often it is repeated."""
    with ClusterInForm(form) as cluster:
        for _ in range(3):
            with raising(NoSpaceError), cluster.lock_directory() as directory:
                cluster.change(directory)
                if by == "create":
                    _make_large_blocks(directory, range(1))
                else:
                    directory.call(op.resize, None, *find(directory, directory.cluster, cluster.element.key), 16, 0)
            expect((directory.state, cluster.nodes[0].data, cluster.text(0)), (LockState.FAILED, OLD, OLD))
        expect_health(cluster)
        cluster.write()


@statement(Only("restarts", [False], "it has its own restart"), then=["an exclusive lock", "a resync"])
def a_restart_ends_each_resync_and_admits_no_node(then: str, form: Form) -> None:
    """A failed node stays down, and the next session admits the masters."""
    masters, slave, failed = list(range(form.masters)), form.masters, form.masters + 1
    with ClusterInForm(form, slaves=2) as cluster:
        cluster.write()
        cluster.fail(failed)
        expect(cluster.resync(slave, halfway=True), False)
        cluster.restart()
        expect(nodes_in(cluster, NodeState.OUT_OF_SYNC), [*masters, slave])
        if then == "a resync":
            expect(cluster.resync(0), True)
        else:
            cluster.lock().unlock()
        expect((nodes_in(cluster, NodeState.IN_SYNC), nodes_in(cluster, NodeState.FAILED)), (masters, [failed]))
        expect((cluster.nodes[0].data, cluster.nodes[slave].data, cluster.text(slave)), (NEW, OLD, OLD))
        heal(cluster)


@statement(A_SPARE_MASTER)
def a_resync_adopts_the_version_of_a_minority(form: Form) -> None:
    """One master alone has stored a write. No node is in sync until a majority has it."""
    last = form.masters - 1
    with ClusterInForm(form) as cluster:
        for node in range(last):
            cluster.fail(node, during=Phase.BLOCKS)
        with raising(UnknownOutcomeError):
            cluster.write()
        for node in range(last):
            cluster.reconnect(node)
        for node in range(last):
            holders = node + 2
            expect(cluster.resync(node), holders >= form.majority)
        expect_health(cluster)
        expect((cluster.nodes[0].data, cluster.text(0)), (NEW, NEW))
