"""The options of a cluster, and nodes that fail, return and catch up."""

from collections.abc import Iterator
from functools import partial
from itertools import count
from typing import Final

from hammer2_cluster.reference import (
    FILE_NAME,
    MAX_DATA_BYTES,
    Lock,
    NodeState,
    NoQuorumError,
    NoSpaceError,
    Phase,
    ReferenceCluster,
    UnknownOutcomeError,
)
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.cluster import MAX_MESSAGES
from hammer2_cluster.reference.inspection import StrictCluster, disks_of, engine_of
from hammer2_cluster.runners.node import QUEUE_LIMIT
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FREE_KEY,
    edit,
    find,
    make_block,
    make_inode,
    writable,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    KINDS,
    NEW,
    OLD,
    ON_MASTERS,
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
    nodes_in,
    raising,
)
from hammer2_spec.vocabulary import SET_COUNT, PfsType

statement: Final = Statements()
_LARGEST_BLOCK: Final = 1 << 16


@statement()
def a_new_cluster_has_its_nodes_in_order(links: bool) -> None:
    """It has the most nodes and clients, and takes the longest name and data."""
    with StrictCluster(4, slaves=1, soft_masters=1, soft_slaves=1, caches=1, links=links, clients=4) as cluster:
        others = [PfsType.SLAVE, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.CACHE]
        expect([node.type for node in cluster.nodes], [PfsType.MASTER] * 4 + others)
        name, data = b"n" * 255, b"d" * MAX_DATA_BYTES
        with cluster.lock_directory(3) as directory:
            directory.create(name, data)
        heal(cluster)
        expect({(node.epoch, node.sequence) for node in cluster.nodes}, {(2, 1)})
        expect(cluster.entries(7), {FILE_NAME: b"", name: data})
        expect(cluster.lock_read_only(name=name).data, data)
        expect("4 of 4 masters at tid 2.1" in repr(cluster), True)


@statement(semantics=["original", "repaired-2,-rechecked_write"])
def only_the_original_writes_to_a_slave(semantics: str, links: bool) -> None:
    """With the repairs, it waits for its resync."""
    with StrictCluster(1, slaves=1, links=links, semantics=semantics) as cluster:
        write(cluster)
        expect([node.data for node in cluster.nodes], [NEW, NEW if semantics == "original" else b""])


@statement(event=["nothing", "cancel", "restart", "crash"])
def a_planned_failure_waits_for_its_moment(event: str) -> None:
    """It outlasts a restart, but not a crash of its node."""
    with cluster_of(True, masters=3, slaves=1) as cluster:
        cluster.cut(0, after=0)
        cluster.fail(3, during=Phase.READ)
        if event == "cancel":
            cluster.cancel_planned_failures()
        elif event == "restart":
            cluster.restart()
        elif event == "crash":
            for node in (0, 3):
                cluster.cut(node)
                cluster.reconnect(node)
        is_planned = event in ("nothing", "restart")
        expect((cluster.planned_cuts, cluster.planned_failures), ({0: 0}, {3: Phase.READ}) if is_planned else ({}, {}))
        write(cluster)
        if 3 in cluster.mounted_nodes:
            cluster.resync(3)
        expect(cluster.mounted_nodes, [1, 2] if is_planned else [0, 1, 2, 3])
        heal(cluster)
        write(cluster, b"later")  # on a new link
        expect(cluster.nodes[0].data, b"later")


@statement(phase=["write", "blocks", "header", "confirmation", "reply"])
def a_crash_without_a_seed_loses_all_unsynced_writes(phase: str) -> None:
    """The only master fails inside a commit. A restart then needs a node."""
    with StrictCluster(1) as cluster:
        cluster.fail(0, during=phase)
        with raising(UnknownOutcomeError):
            write(cluster)
        with raising(NoQuorumError):
            cluster.restart()
        expect((cluster.nodes[0].data, "quorum: none" in repr(cluster)), (NEW if phase == "reply" else b"", True))
        heal(cluster)
        expect(cluster.nodes[0].data, b"", NEW if phase in ("confirmation", "reply") else b"")


@statement(crash=[(0, "read"), (0, "write"), (1, "read"), (2, "read")], history=["", "a half copy", "a restart"])
def a_copy_outlasts_a_crash_of_any_node(crash: tuple[int, str], history: str) -> None:
    """Node 0 has missed a snapshot and a write. It, or a source, crashes in the copy."""
    node, phase = crash
    with cluster_of(False, "large", clients=1, masters=3) as cluster:
        cluster.fail(0)
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "kept")
            modify(directory, b"first")
        cluster.reconnect(0)
        if history == "a half copy":
            expect((cluster.resync(0, halfway=True), cluster.nodes[0].data), (False, OLD))
        write(cluster)
        if history == "a restart":
            cluster.restart()
        cluster.fail(node, during=phase)
        is_in_sync = cluster.resync(0)
        expect(is_in_sync, cluster.nodes[0].state is NodeState.IN_SYNC)
        cluster.cancel_planned_failures()
        heal(cluster)
        expect((cluster.nodes[0].data, cluster.snapshots(0)), (NEW, {b"kept": SIZES["large"]}))


@statement(kind=["exclusive file", "exclusive directory"], crashes=[False, True])
def a_resync_goes_on_after_an_unlock(kind: str, crashes: bool, links: bool) -> None:
    """A crash ends its request."""
    with cluster_of(links, masters=3) as cluster:
        cluster.fail(0)
        with KINDS[kind].take(cluster) as lock:
            modify(lock)
            cluster.reconnect(0)
            expect((cluster.resync(0), cluster.nodes[0].state), (False, NodeState.RESYNCING))
            if crashes:
                cluster.fail(0)
                cluster.reconnect(0)
        node = cluster.nodes[0]
        expect((node.state, node.data), (NodeState.OUT_OF_SYNC, OLD) if crashes else (NodeState.IN_SYNC, NEW))
        heal(cluster)


@statement()
def a_node_that_is_too_late_is_remounted() -> None:
    """Its queue has a limit. The writer goes on, and the reader that has delayed the node loses it."""
    with cluster_of(False, masters=3) as cluster:
        with cluster.lock_read_only(1) as reader, cluster.lock() as file:
            for _ in range(QUEUE_LIMIT):
                file.call(op.ref, file.cluster)
            file.modify(NEW)
            expect(reader.retained, None)
        heal(cluster)
        expect(cluster.nodes[0].data, NEW)


def _make_large_blocks(directory: Lock, numbers: range) -> None:
    for number in numbers:
        make_block(directory, directory.cluster, number * _LARGEST_BLOCK, size=_LARGEST_BLOCK)


def _fill(cluster: ReferenceCluster, directory: Lock) -> None:
    """Create blocks of falling sizes, for as long as they fit."""
    volume = engine_of(cluster).roots()[0].volume
    numbers = count(SET_COUNT)
    for size in (_LARGEST_BLOCK >> 2, op.INODE_BYTES):
        while volume.freemap.free_bytes > 2 * size:
            make_block(directory, directory.cluster, next(numbers) * _LARGEST_BLOCK, size=size)


@statement(by=["create", "modify", "snapshot"])
def a_write_that_does_not_fit_is_rolled_back(by: str, links: bool) -> None:
    """The cluster keeps its snapshot, and takes the next write."""
    with cluster_of(links, masters=2) as cluster:
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "kept")
            _make_large_blocks(directory, range(4))
        with raising(NoSpaceError), cluster.lock_directory() as directory:
            modify(directory)
            if by == "create":
                _make_large_blocks(directory, range(4, 8))
            elif by == "snapshot":
                _fill(cluster, directory)
                for number in range(SET_COUNT):
                    directory.call(op.snapshot, directory.cluster, str(number))
            else:
                for number in range(4):
                    writable(directory, find(directory, directory.cluster, number * _LARGEST_BLOCK)[1])
        expect_health(cluster)
        expect((cluster.nodes[0].data, list(cluster.snapshots(0))), (OLD, [b"kept"]))
        write(cluster)


@statement(change=["move", "replace"])
def a_copy_needs_space_beside_the_old_version(change: str) -> None:
    """Half a disk is moved, which needs no space, or replaced. The node then keeps its version until the copy fits."""
    with cluster_of(False, masters=1, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            file = make_inode(directory, directory.cluster, op.KEY_MAX, type=REGULAR_FILE)
            for number in range(4):
                edit(directory, make_block(directory, file, number * _LARGEST_BLOCK, size=_LARGEST_BLOCK), 0, OLD)
        heal(cluster)
        with cluster.lock_directory() as directory:
            parent, file = find(directory, directory.cluster, op.KEY_MAX)
            directory.call(op.delete, parent, file, 0)
            if change == "move":
                directory.call(op.rename, parent, file, 0, (FREE_KEY, 0))
        if change == "replace":
            for _ in range(4):
                write(cluster)
            with cluster.lock_directory() as directory:
                _make_large_blocks(directory, range(4))
            expect((cluster.resync(1), cluster.nodes[1].data, cluster.damaged_blocks(1)), (False, OLD, []))
            with cluster.lock_directory() as directory:
                for number in range(3):
                    directory.call(op.delete, *find(directory, directory.cluster, number * _LARGEST_BLOCK), 0)
        heal(cluster)


@statement()
def a_master_without_space_for_the_last_version_makes_no_quorum() -> None:
    """No lock shows the older version instead."""
    with cluster_of(False, clients=1, masters=3) as cluster:
        with cluster.lock_directory() as directory:
            _make_large_blocks(directory, range(4))
        cluster.fail(0)
        for number in range(4):
            with cluster.lock_directory() as directory:
                edit(directory, find(directory, directory.cluster, number * _LARGEST_BLOCK)[1], 0, NEW)
            write(cluster)
        cluster.fail(1)
        cluster.reconnect(0)
        expect(cluster.resync(0), False)
        with raising(NoQuorumError):
            cluster.lock()
        cluster.reconnect(1)
        expect(cluster.lock().data, NEW)


@statement(phase=["read", "write"])
def a_copy_takes_effect_as_a_whole(phase: str) -> None:
    """Its target crashes at the first block, in the next attempt at the second, and so on."""
    with cluster_of(False, "large", clients=1, masters=1, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "kept")
            modify(directory)
        disk = disks_of(cluster)[1]

        def count_down(blocks: Iterator[int], reached: Phase) -> None:
            if reached == phase and next(blocks) == 0:
                disk.fails_during = reached

        for spared in count():
            disk.on_phase = partial(count_down, count(spared, -1))
            cluster.resync(1)
            disk.on_phase = lambda _: None
            expect((cluster.nodes[1].data, cluster.snapshots(1)), (OLD, {}), (NEW, {b"kept": SIZES["large"]}))
            if disk.has_power:
                break
            cluster.reconnect(1)
        expect_health(cluster)


@statement()
def a_link_carries_exactly_its_planned_messages() -> None:
    """All masters get the same number in a write. One has just enough, and one lacks the last."""
    with cluster_of(True, clients=1, masters=3) as cluster:
        cluster.cut(0, after=MAX_MESSAGES)
        write(cluster)
        messages = MAX_MESSAGES - cluster.planned_cuts[0]
    with cluster_of(True, clients=1, masters=3) as cluster:
        cluster.cut(0, after=messages)
        cluster.cut(1, after=messages - 1)
        write(cluster)
        expect((cluster.planned_cuts, nodes_in(cluster, NodeState.FAILED)), ({0: 0}, [1]))


@statement(loss=["a crash", "a lost message"], meanwhile=["a read", "a write"], kind=ON_MASTERS)
def a_master_that_has_returned_completes_a_quorum(loss: str, meanwhile: str, kind: str) -> None:
    """The client has had a link to it before, and now cannot do without a new one."""
    with cluster_of(True, clients=1, masters=3) as cluster:
        write(cluster)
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
