"""Node failures during a resync pass, a flush, or another session."""

import threading
from collections.abc import Callable, Container, Sequence
from contextlib import suppress
from functools import partial
from itertools import product
from typing import cast

import pytest

from hammer2_cluster.core.errors import NotFoundError, UnavailableError
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.objects import Blockref, Chain
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.failure.failures import ROOT, Cause, common, point_above
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.resynchronization.reclaim import snapshots_on
from hammer2_cluster.replication.resynchronization.resync import Interrupted, Progress
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.runners.node import Suspended, suspended
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.fsck import Kind as ProblemKind
from hammer2_cluster.storage.files.pfs import create_pfs
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, HEADER_COUNT, header_offset
from hammer2_cluster.storage.tree.making import format_volume
from hammer2_cluster.storage.tree.volume import content_of, entries_in
from hammer2_cluster.storage.tree.volume_header import SECOND_COPIES, BadVolumeError, generations
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, BrefFlag, BrefType, PfsType
from tests.support.cluster_kit import FAST, Cluster, equal_nodes, nothing
from tests.support.sim_kit import FILES, by_seed
from tests.support.store_kit import Ids, commit, make, memory, problems, snapshotting, tree_of

BIG = b"0123456789" * 9000


@pytest.mark.claims("C95")
def test_blocks_are_not_overwritten_while_a_pass_reads_them() -> None:
    cluster = Cluster(tasks=3)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.mount_again(2)
    cluster.sim.start("task 2", cluster.resync(2).run())
    while not cluster.control.taken["SyncBegin"]:
        cluster.sim.happen()
    cluster.sim.stalled.add(2)
    for size in (len(BIG), 10000, 5000):  # the later writes would reuse the blocks that the first frees
        cluster.sim.run(0, cluster.put(0, b"c" if size == len(BIG) else b"%d" % size, b"x" * size))
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.sim.result("task 2").passes > 1
    assert cluster.failures.unreadable == {}, "the pass read no reused block"
    assert cluster.control.state.nodes[2].eligible
    assert not problems(cluster.devices)


class Gate:
    """A device that pauses in the middle of a write until it is released."""

    def __init__(self, below: Device, places: Container[int] = range(1 << 20)) -> None:
        self.below, self.places = below, places
        self.entered, self.opened = threading.Event(), threading.Event()
        self.opened.set()

    @property
    def size(self) -> int:
        return self.below.size

    async def read(self, offset: int, length: int) -> bytes:
        return await self.below.read(offset, length)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        if not self.opened.is_set() and offset in self.places:
            self.entered.set()
            assert self.opened.wait(60)
        await self.below.write(offset, data)

    async def sync(self) -> None:
        await self.below.sync()

    def close(self) -> None:
        self.below.close()


def evict_during_write(
    places: Container[int], meanwhile: Callable[[Cluster], None] = lambda _: None
) -> tuple[Cluster, int]:
    """Evict node 1 during an uninterruptible write, and return its earlier tid too."""
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    volume = cluster.chains.volumes[1]
    assert volume is not None
    gate = Gate(cluster.devices[1].below, places)
    cluster.devices[1].below = gate
    cluster.sim.stalled.add(1)
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.exhaust()
    gate.opened.clear()

    def work() -> None:
        while cluster.sim.nodes[1].carry_on():
            pass

    worker = threading.Thread(target=work)
    worker.start()
    assert gate.entered.wait(60)
    cluster.failures.disconnected(1)
    meanwhile(cluster)
    gate.opened.set()
    worker.join(60)
    assert not worker.is_alive()
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    return cluster, cluster.control.now.tids[cluster.control.state.nodes[1].durable_tid]


def test_remount_waits_for_the_nodes_pending_work() -> None:
    def mount(cluster: Cluster) -> None:
        operation = cluster.failures.mount_again(1)
        waits = operation.send(None)
        assert isinstance(waits, Suspended)
        assert waits.why == "what it began before it was given up"
        operation.close()
        assert not cluster.failures.is_mounted(1)

    cluster, _ = evict_during_write(range(1 << 20), mount)
    cluster.mount_again(1)
    assert cluster.failures.is_mounted(1)


@pytest.mark.claims("C82", "C86")
def test_flush_in_progress_writes_no_header_after_its_node_is_disabled() -> None:
    """Writes that complete after a failure must not take effect (C86)."""
    cluster, tid = evict_during_write(range(HEADER_COUNT * HEADER_BYTES, 1 << 20))
    assert at_once(generations(cluster.devices[1])).newest.mirror_tid == tid


@pytest.mark.claims("C86")
@pytest.mark.parametrize("copies", [range(HEADER_COUNT), SECOND_COPIES])
def test_flush_completed_after_eviction_is_undone_on_remount(
    copies: Sequence[int],
) -> None:
    """The flush was not counted, so the remount must undo it."""
    cluster, tid = evict_during_write([header_offset(copy) for copy in copies])
    newest = at_once(generations(cluster.devices[1])).newest
    assert newest.mirror_tid > tid, "too late to be stopped"
    cluster.mount_again(1)
    cluster.media_agree_with_the_control_state()
    found = at_once(generations(cluster.devices[1]))
    assert (found.newest.mirror_tid, found.is_confirmed) == (tid, True)
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    cluster.watch(1)
    cluster.sim.settle()
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert len({tree_of(volume) for volume in cluster.chains.volumes if volume is not None}) == 1
    assert not problems(cluster.devices)


@pytest.mark.slow
@pytest.mark.claims("C86")
def test_partial_write_of_a_preempted_session_is_not_stamped() -> None:
    """A client is preempted during a write. Its dirty data must not become part of any version."""
    for moment in range(0, 200, 9):
        cluster, pick = Cluster(clients=2, watched=True), by_seed(moment)
        cluster.sim.run(0, cluster.put(0, b"c", b"first"), pick)
        cluster.sim.settle(pick)
        cluster.sim.start(0, cluster.ons[0].perform(partial(cluster.put, 0, b"c", BIG), UnavailableError, FAST))
        for _ in range(moment):
            if not cluster.sim.has_ended(0):
                cluster.sim.happen(pick)
        other = partial(cluster.put, 1, b"d", b"other")
        with suppress(UnavailableError, Unwritten):
            cluster.sim.run(1, cluster.ons[1].perform(other, UnavailableError, FAST), pick)
        cluster.sim.settle(pick)
        cluster.media_agree_with_the_control_state()
        cluster.sim.run(1, cluster.ons[1].perform(other, UnavailableError), pick)
        cluster.sim.settle(pick)
        assert cluster.sim.run(1, cluster.get(1, b"c"), pick) in (b"first", BIG)
        assert all(node.eligible for node in cluster.control.state.nodes)
        assert not problems(cluster.devices)


@pytest.mark.slow
@pytest.mark.parametrize("has_begun", [False, True])
def test_write_after_its_session_ended_is_fenced_without_evicting_nodes(has_begun: bool) -> None:
    cluster = Cluster(clients=2, watched=has_begun)
    may_go_on: list[bool] = []

    async def late() -> None:
        if has_begun:
            await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        await suspended(Suspended(lambda: bool(may_go_on), "the test"))
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))

    cluster.sim.start(0, cluster.sessions[0].write(late))
    cluster.sim.exhaust()
    cluster.sim.run(1, cluster.ons[1].perform(partial(cluster.put, 1, b"d", BIG), UnavailableError))
    cluster.sim.exhaust()
    lost = [node.times_lost for node in cluster.sim.nodes]
    may_go_on.append(True)
    cluster.sim.settle()
    with pytest.raises(UnavailableError, match="another session has begun"):
        cluster.sim.result(0)
    assert [node.times_lost for node in cluster.sim.nodes] == lost
    cluster.sim.run(1, cluster.put(1, b"e", BIG))
    cluster.sim.settle()
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert cluster.failures.queue == {}
    with pytest.raises(NotFoundError):
        cluster.sim.run(1, cluster.get(1, b"c"))


@pytest.mark.claims("C06", "C87")
def test_dirty_data_of_a_vanished_client_is_discarded_before_resync() -> None:
    cluster = Cluster(clients=2, watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()

    async def change_and_vanish() -> None:
        await cluster.filesystems[0].write(b"c", 0, b"x" * len(BIG))
        await suspended(Suspended(bool, "nothing"))

    cluster.sim.serve(0, cluster.sessions[0].write(change_and_vanish))
    cluster.sim.exhaust()
    cluster.sim.stalled.add(2)
    cluster.sim.run(1, cluster.ons[1].perform(partial(cluster.put, 1, b"d", BIG), UnavailableError))
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.sim.run(1, cluster.get(1, b"c")) == BIG
    cluster.sim.settle()
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert len({tree_of(volume) for volume in cluster.chains.volumes if volume is not None}) == 1


def corrupt(cluster: Cluster, n: int, kind: BrefType) -> None:
    """Flip a stored bit in each of a node's blocks of this kind that belongs or leads to a file."""
    volume = cluster.chains.volumes[n]
    assert volume is not None
    device = cluster.devices[n].below
    assert isinstance(device, MemoryDevice)

    def below(entry: Entry) -> list[Entry]:
        content = at_once(content_of(volume, entry))
        return at_once(tree_diff.entries_below(partial(content_of, volume), entry.type, content))

    def tables(entry: Entry) -> list[Entry]:
        content = at_once(content_of(volume, entry))
        return [below for below in entries_in(entry.type, content) if below.type == BrefType.INDIRECT]

    root = cluster.failures.root(n).entry()
    inodes = below(root)
    find = {BrefType.INODE: lambda inode: [inode], BrefType.INDIRECT: tables, BrefType.DATA: below}[kind]
    blocks = [block for inode in inodes for block in find(inode)] + (tables(root) if kind == BrefType.INDIRECT else [])
    assert blocks
    for block in blocks:
        device.content[block.offset] ^= 1


def remount(cluster: Cluster, n: int) -> None:
    """Remount a node, and bring it back in sync."""
    cluster.failures.disconnected(n)
    cluster.failures.returned(n)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()


def with_corrupt_files(*names: bytes) -> Cluster:
    """Return a cluster whose node 1 is in sync, and has undetected damage in its large files."""
    cluster = Cluster(tasks=3)
    for name in names:
        cluster.sim.run(0, cluster.put(0, name, BIG))
    cluster.sim.settle()
    cluster.failures.disconnected(1)
    cluster.mount_again(1)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    cluster.sim.run("task 1", cluster.resync(1).run())
    cluster.sim.settle()
    corrupt(cluster, 1, BrefType.DATA)
    return cluster


@pytest.mark.claims("C81", "C91")
def test_unreadable_element_is_queued_without_disabling_its_node() -> None:
    cluster = with_corrupt_files(b"c", b"d")
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG
    cluster.sim.settle()
    assert cluster.control.state.nodes[1].eligible, "the node stays"
    files = at_once(tree_diff.elements_at(cluster.failures.root(1), ())) or {}
    assert cluster.failures.queue[1] == cluster.failures.unreadable[1]
    assert cluster.failures.queue[1] in {(file,) for file in files}
    assert cluster.failures.causes == {1: Cause.READ}
    assert cluster.sim.run(0, cluster.get(0, b"d")) == BIG
    cluster.sim.settle()
    assert cluster.failures.queue == cluster.failures.unreadable == {1: ROOT}, "the point above both files"


@pytest.mark.claims("C91")
def test_resync_point_is_found_regardless_of_other_flags() -> None:
    above = Chain(0, Blockref(BrefType.INODE, key=1))  # the super-root, which is never resynchronized
    root = Chain(1, Blockref(BrefType.INODE, key=2, flags=BrefFlag.PFSROOT | BrefFlag.ZERO), parent=above)
    directory = Chain(2, Blockref(BrefType.INODE, key=3, flags=BrefFlag.ZERO), parent=root)
    table = Chain(3, Blockref(BrefType.INDIRECT, key=4, flags=BrefFlag.ZERO), parent=directory)
    inode = Chain(4, Blockref(BrefType.INODE, key=5, flags=BrefFlag.ZERO), parent=table)
    block = Chain(5, Blockref(BrefType.DATA, key=6, flags=BrefFlag.ZERO), parent=inode)
    points = [point_above(chain) for chain in (root, directory, table, inode, block)]
    assert points == [ROOT, ROOT, (3,), (3,), (3, 5)]
    assert common((3, 5, 6), (3, 7, 6)) == (3,)


@pytest.mark.claims("C91", "C92")
def test_resync_rechecks_only_the_unreadable_subtree() -> None:
    cluster = with_corrupt_files(b"c", b"d", b"e")  # only one of them is read
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG
    cluster.sim.settle()
    cluster.failures.disconnected(1)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    cluster.mount_again(1)
    task = cluster.resync(1)
    cluster.sim.start("task 1", task.run())
    while task.progress.copied + task.progress.skipped < 6:
        cluster.sim.happen()
    cluster.failures.cannot_be_read(1, ROOT)
    cluster.sim.settle()
    assert task.progress == Progress(passes=1, copied=2, removed=0, skipped=4), "two blocks of c, but not its inode"
    assert cluster.failures.queue == {1: ROOT}, "the failure reported during the pass stays queued"
    assert cluster.failures.causes == {1: Cause.READ}


@pytest.mark.claims("C81")
def test_read_error_during_a_write_disables_the_node() -> None:
    cluster = Cluster()

    async def change() -> None:
        await cluster.filesystems[0].put(b"c", [BIG], len(BIG))
        cluster.failures.chain_failed(0, cluster.failures.root(1))

    cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert [node.eligible for node in cluster.control.state.nodes] == [True, False, True]


@pytest.mark.claims("C84")
def test_disconnect_disables_a_node_as_a_failed_write_does() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.failures.disconnected(1)
    assert cluster.failures.root(1).volume.failed, "the node no longer flushes"
    assert (cluster.failures.queue, cluster.failures.causes) == ({1: ROOT}, {1: Cause.DISCONNECT})
    cluster.mount_again(1)
    assert not cluster.control.state.nodes[1].eligible, "it is disabled although it missed no write"


@pytest.mark.claims("C90")
def test_lagging_node_is_resynchronized_automatically() -> None:
    cluster = Cluster(slaves=1, watched=True)
    for name in (b"c", b"d"):
        cluster.sim.run(0, cluster.put(0, name, BIG))
        assert equal_nodes(cluster, (0, 1, 2, 3))


@pytest.mark.claims("C93")
def test_disconnected_node_is_not_remounted_until_it_returns() -> None:
    cluster = Cluster(watched=True)
    cluster.failures.disconnected(1)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    assert not cluster.failures.is_mounted(1)
    cluster.failures.returned(1)
    assert equal_nodes(cluster, (0, 1, 2))


@pytest.mark.claims("C97")
def test_write_is_on_the_media_when_it_is_acknowledged() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    after = Cluster(memories=[device.below for device in cluster.devices])
    assert after.sim.run(0, after.get(0, b"c")) == BIG


def test_latest_failure_cause_is_reported_unless_it_is_a_read_error() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    chain = cluster.failures.root(1)
    cluster.failures.chain_failed(0, chain)
    assert cluster.failures.causes == {1: Cause.READ}
    cluster.failures.disconnected(1, Cause.STALL)
    assert cluster.failures.away == set(), "it may be tried again at once"
    cluster.failures.chain_failed(0, chain)
    assert cluster.failures.causes == {1: Cause.STALL}
    cluster.mount_again(1)
    cluster.failures.disconnected(1)
    assert cluster.failures.causes == {1: Cause.DISCONNECT}
    assert cluster.failures.away == {1}


@pytest.mark.claims("C83")
def test_write_skips_a_disabled_node_that_is_mounted_and_current() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.failures.disconnected(1)
    cluster.mount_again(1)
    cluster.sim.settle()  # the client has received both notifications
    node = cluster.control.state.nodes[1]
    assert (node.eligible, node.volatile_tid) == (False, cluster.sessions[0].client.tid)
    writes = cluster.devices[1].count.writes
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.settle()
    assert not cluster.failures.root(1).flags & CHAIN_FLUSH_MASK, "nothing is modified on it"
    assert cluster.devices[1].count.writes == writes
    assert cluster.control.state.nodes[1] == node
    assert cluster.failures.is_mounted(1)


@pytest.mark.claims("C81", "C90")
@pytest.mark.parametrize(("masters", "slaves", "bad"), [(2, 0, [0]), (2, 0, [0, 1]), (2, 1, [0, 1]), (3, 0, [0, 1])])
def test_block_unreadable_on_most_masters_is_repaired_from_a_good_copy(
    masters: int, slaves: int, bad: list[int]
) -> None:
    cluster = Cluster(masters, slaves=slaves, watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    for n in bad:
        corrupt(cluster, n, BrefType.DATA)
        remount(cluster, n)
    for name in (b"b", b"c"):
        with pytest.raises(UnavailableError):
            cluster.sim.run(0, cluster.ons[0].perform(partial(cluster.get, 0, name), UnavailableError, FAST))
        cluster.sim.settle()
    if len(bad) < masters + slaves:
        assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG
        assert not problems(cluster.devices)
    else:
        assert {*cluster.failures.unreadable} == {*bad}
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    assert all(node.eligible for node in cluster.control.state.nodes)


@pytest.mark.claims("C87", "C90")
def test_node_needed_for_the_quorum_is_not_taken_offline_for_repair() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    remount(cluster, 1)
    corrupt(cluster, 1, BrefType.DATA)
    cluster.failures.disconnected(0)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.failures.chain_failed(0, cluster.failures.root(1))
    lost = cluster.sim.nodes[1].times_lost
    cluster.sim.settle()
    assert cluster.failures.is_mounted(1)
    assert cluster.sim.nodes[1].times_lost == lost
    assert cluster.failures.queue == {0: ROOT, 1: ROOT}
    assert cluster.failures.chances == 1, "the one earlier remount"
    cluster.failures.returned(0)
    assert cluster.failures.chances == 2
    cluster.sim.settle()
    assert cluster.sim.nodes[1].times_lost == lost + 1
    assert cluster.failures.queue == {}
    assert all(node.eligible for node in cluster.control.state.nodes)


@pytest.mark.claims("C87", "C90")
def test_one_of_two_masters_is_repaired_only_between_writes() -> None:
    cluster = Cluster(2, watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    lost = cluster.sim.nodes[1].times_lost

    async def change() -> None:
        cluster.failures.cannot_be_read(1, ROOT)
        await cluster.filesystems[0].put(b"d", [BIG], len(BIG))
        with cluster.ons[0].at_most(1):
            await cluster.ons[0].wait(bool, "all others to have nothing to do")
        assert cluster.sim.nodes[1].times_lost == lost

    cluster.sim.run(0, cluster.sessions[0].write(change))
    cluster.sim.settle()
    assert cluster.sim.nodes[1].times_lost == lost + 1
    assert cluster.failures.queue == {}
    assert equal_nodes(cluster, (0, 1))


def test_unknown_node_has_no_root() -> None:
    with pytest.raises(UnavailableError, match="node 7 is not there"):
        Cluster().failures.root(7)


@pytest.mark.slow
@pytest.mark.parametrize(
    "files",
    [{b"c": bytes(range(256)) * 2100}, {b"%d" % n: b"little" for n in range(20)}],
    ids=["a file of many blocks", "the root of many files"],
)
def test_subtree_with_an_unreadable_block_table_is_copied_again(files: dict[bytes, bytes]) -> None:
    devices = memory(3, 1 << 21)
    make(devices)
    cluster = Cluster(watched=True, memories=devices)
    for name, data in files.items():
        cluster.sim.run(0, cluster.put(0, name, data))
    cluster.sim.settle()
    corrupt(cluster, 1, BrefType.INDIRECT)
    remount(cluster, 1)
    for name, data in files.items():
        assert cluster.sim.run(0, cluster.get(0, name)) == data
    cluster.sim.settle()
    assert (cluster.watchers[1].progress.passes, cluster.control.taken["SyncInterrupt"]) == (1, 0)
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert len({tree_of(volume) for volume in cluster.chains.volumes if volume is not None}) == 1


def test_node_without_a_device_is_not_mounted() -> None:
    cluster = Cluster()
    cluster.failures.disconnected(1)
    cast("list[Device | None]", cluster.devices)[1] = None
    with pytest.raises(UnavailableError, match="node 1 is not there"):
        cluster.mount_again(1)


def test_node_taken_offline_for_repair_keeps_the_cause_read() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.failures.cannot_be_read(1, ROOT)
    while not cluster.control.taken["Disconnect"]:
        cluster.sim.happen()
    assert cluster.failures.causes == {1: Cause.READ}
    cluster.sim.settle()
    assert cluster.failures.causes == {}


@pytest.mark.slow
def test_read_error_during_a_mount_leaves_the_node_unmounted() -> None:
    outcomes = []
    for after in range(12):
        cluster = Cluster()
        cluster.failures.disconnected(1)
        fault = Fault(Kind.READ_ERROR, times=1, after=after)
        cluster.devices[1].faults.append(fault)
        with suppress(BadVolumeError, DeviceError, UnavailableError):
            cluster.mount_again(1)
        outcomes.append(cluster.failures.is_mounted(1))
        if not outcomes[-1]:
            cluster.mount_again(1)
        assert cluster.failures.is_mounted(1)
        assert cluster.locked() == []
    assert {*outcomes} == {True, False}


@pytest.mark.parametrize(("action", "changes"), [("Reconnect", 1), ("SyncFinish", 2)])
def test_node_evicted_concurrently_with_its_return_stays_out_until_remounted(action: str, changes: int) -> None:
    cluster = Cluster(watched=True)
    since = []

    def meanwhile() -> None:
        since.extend([action] * cluster.control.taken[action])
        if len(since) == changes:
            cluster.control.changed = lambda: None
            cluster.failures.disconnected(1)

    cluster.failures.disconnected(1)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.control.changed = meanwhile
    cluster.failures.returned(1)
    cluster.sim.settle()
    assert cluster.control.taken[action] == 1
    assert not cluster.failures.is_mounted(1)
    cluster.failures.returned(1)
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.settle()
    assert cluster.control.state.nodes[1].eligible
    assert equal_nodes(cluster, (0, 1, 2))


def test_listing_reports_no_quorum_when_all_nodes_disconnect() -> None:
    cluster = Cluster()

    async def names() -> None:
        async for _ in cluster.filesystems[0].names():
            for n in range(3):
                cluster.failures.disconnected(n)
            await cluster.ons[0].wait(lambda: cluster.roots[0].array[2].chain is None, "the news")

    with pytest.raises(UnavailableError, match="no quorum"):
        cluster.sim.run(0, cluster.ons[0].perform(names, UnavailableError, FAST))


def test_node_whose_root_cannot_be_read_is_not_resynchronized() -> None:
    cluster = Cluster(tasks=3)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.mount_again(2)
    where = cluster.failures.root(2).entry().offset
    cluster.devices[2].faults.append(Fault(Kind.READ_ERROR, range(where, where + 1)))
    with pytest.raises(Interrupted, match="node 2: its root cannot be read"):
        cluster.sim.run("task 2", cluster.resync(2).run())
    cluster.devices[2].faults.clear()
    cluster.sim.run("task 2", cluster.resync(2).run())
    assert cluster.control.state.nodes[2].eligible


def test_node_remounted_before_any_write_keeps_its_snapshots() -> None:
    devices = memory(3)
    make(devices)
    commit(devices, snapshotting(b"then"))
    cluster = Cluster(memories=devices)
    cluster.failures.disconnected(2)
    cluster.mount_again(2)
    snapshots = at_once(snapshots_on(cluster.chains, cluster.failures.root(2).volume))
    assert [root.inode.name for root in snapshots] == [b"then"]


@pytest.mark.slow
@pytest.mark.claims("C97")
@pytest.mark.parametrize("struck", [(1,), (1, 2)])
def test_transient_header_read_errors_lose_no_data(struck: Sequence[int]) -> None:
    for after, versions in product(range(2, 7), ([b"one", b"two"], [b"one", b"two", b"three"])):
        cluster = Cluster(watched=True)
        for data in versions:  # the newest headers are in either the first or the last slots
            cluster.sim.run(0, cluster.put(0, b"c", data))
            cluster.sim.settle()
        for n in struck:
            headers = range(HEADER_COUNT * HEADER_BYTES)
            cluster.devices[n].faults += [
                Fault(Kind.WRITE_ERROR, times=1, after=after),
                Fault(Kind.READ_ERROR, headers, times=3),
            ]
        with suppress(UnavailableError, Unwritten):
            cluster.sim.run(0, cluster.put(0, b"c", b"four"))
        cluster.sim.settle()
        for n in struck:
            cluster.devices[n].faults.clear()
            cluster.failures.returned(n)
        assert cluster.sim.run(0, cluster.get(0, b"c")) in (versions[-1], b"four")
        cluster.sim.run(0, cluster.put(0, b"d", BIG))
        cluster.sim.settle()
        assert all(node.eligible and not node.blank for node in cluster.control.state.nodes), after


@pytest.mark.claims("C97")
def test_rolled_back_medium_is_treated_as_blank_and_refilled() -> None:
    cluster = Cluster(watched=True)
    device = cluster.devices[1].below
    assert isinstance(device, MemoryDevice)
    before = b""
    for name in (b"c", b"d"):
        before = bytes(device.content)
        cluster.sim.run(0, cluster.put(0, name, BIG))
        cluster.sim.settle()
    for n in (1, 2):
        cluster.failures.disconnected(n)
    device.content[:] = before
    cluster.mount_again(1)
    assert cluster.control.state.nodes[1].blank, "it has no vote"
    cluster.mount_again(2)
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    cluster.sim.settle()
    assert cluster.control.taken["BeginReplacement"] == 1
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert equal_nodes(cluster, (0, 1, 2))


@pytest.mark.parametrize("is_replaced", [False, True])
def test_disconnect_or_replacement_during_a_mount_discards_the_old_state(is_replaced: bool) -> None:
    cluster = Cluster(watched=True)
    cluster.failures.disconnected(1)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    slow = Fault(Kind.SLOW, ticks=3, times=10)
    cluster.devices[1].faults.append(slow)
    cluster.failures.returned(1)
    while slow.times > 7:
        cluster.sim.happen()
    if is_replaced:
        cluster.replace_medium(1)
    else:
        cluster.failures.disconnected(1)
    cluster.sim.settle()
    assert cluster.failures.is_mounted(1) == is_replaced
    assert cluster.control.taken["LoseMedia"] == is_replaced


def test_node_without_the_pfs_is_not_mounted() -> None:
    cluster = Cluster()
    cluster.failures.disconnected(2)
    at_once(format_volume(cluster.devices[2], b"another volume..", b"of another store"))
    store = Store.open([cluster.devices[2]], Ids())
    store.run(create_pfs(store.on, store.chains, b"another", [PfsType.MASTER], bytes(16)))
    with pytest.raises(UnavailableError, match="node 2 has no 'ROOT'"):
        cluster.mount_again(2)
    assert not cluster.control.state.nodes[2].connected


@pytest.mark.claims("C81", "C90")
@pytest.mark.parametrize("kind", [BrefType.DATA, BrefType.INODE])
def test_unreadable_block_is_repaired_although_its_tid_is_current(kind: BrefType) -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    corrupt(cluster, 1, kind)
    assert problems(cluster.devices)
    cluster.failures.disconnected(1)  # discards the node's cache
    cluster.failures.returned(1)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    files = {**FILES, b"c": BIG}
    for name, data in files.items():
        assert cluster.sim.run(0, cluster.get(0, name)) == data
    cluster.sim.settle()
    assert cluster.control.taken["Disconnect"] > 1, "a second disconnect, for the repair"
    assert cluster.failures.queue == cluster.failures.unreadable == {}
    for name, data in files.items():
        assert cluster.sim.run(0, cluster.get(0, name)) == data
    cluster.sim.settle()
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert len({tree_of(volume) for volume in cluster.chains.volumes if volume is not None}) == 1
    left = {problem.kind for problem in problems(cluster.devices)}
    assert left == (set() if kind is BrefType.DATA else {ProblemKind.LEAK}), "blocks below a lost table are leaked"
