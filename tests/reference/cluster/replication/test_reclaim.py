"""A full node drops its oldest snapshots that a majority of the masters holds elsewhere (C94)."""

from collections.abc import Sequence
from contextlib import closing

import pytest

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.resynchronization.node_steps import NodeSteps
from hammer2_cluster.replication.resynchronization.reclaim import (
    dispensable,
    remove_snapshot,
    snapshots_on,
)
from hammer2_cluster.replication.resynchronization.resync import CHECKPOINT_EVERY
from hammer2_cluster.replication.resynchronization.resync_worker import ATTEMPTS
from hammer2_cluster.replication.resynchronization.whole_copies import durable_roots
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.runners.simulated import Event
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.device.queued import QueuedDevice
from hammer2_cluster.storage.files.pfs import make_root
from hammer2_cluster.storage.tree.chains import dirhash
from tests.support.cluster_kit import Cluster
from tests.support.sim_kit import by_seed
from tests.support.store_kit import (
    commit,
    make,
    memory,
    mounted,
    problems,
    read,
    reopen,
    snapshotting,
    storing,
    tree_of,
)

SMALL = 1 << 19
"""The size of the last node in bytes. The others are twice as large."""
OLD = {b"first": b"1" * 90_000, b"second": b"2" * 90_000}
NEW = b"3" * 280_000
"""Fits on the small node once one snapshot is removed."""


def labels_on(store: Store, n: int) -> list[bytes]:
    volume = store.volumes[n]
    assert volume is not None
    return [root.inode.name for root in at_once(snapshots_on(store.chains, volume))]


def with_snapshots(
    lost_on: dict[int, Sequence[bytes]] | None = None,
    contents: dict[bytes, bytes] = OLD,
    large: int = 2,
    small: int = 1,
) -> list[MemoryDevice]:
    """Return nodes with snapshots of deleted files. ``lost_on`` maps a node to the snapshots that it lacks."""
    devices = [*memory(large, 2 * SMALL), *memory(small, SMALL)]
    make(devices)
    for label, content in contents.items():
        commit(devices, storing({label: content}), snapshotting(label), storing({label: None}))
    store = reopen(devices)
    for n, labels in (lost_on or {}).items():
        volume = store.volumes[n]
        assert volume is not None
        for root in at_once(snapshots_on(store.chains, volume)):
            if root.inode.name in labels:
                at_once(remove_snapshot(store.chains, volume, root))
    return devices


def filled(
    devices: list[MemoryDevice],
    fault: Fault | None = None,
    new: bytes = NEW,
    little: int = 0,
    checkpoint_every: int = CHECKPOINT_EVERY,
) -> Cluster:
    """Let the small node miss a file that does not fit and some small ones, then reconnect it with this fault."""
    cluster = Cluster(watched=True, memories=devices, checkpoint_every=checkpoint_every)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"new", new))
    for n in range(little):
        cluster.sim.run(0, cluster.put(0, b"%d" % n, b"x"))
    cluster.sim.settle()
    cluster.devices[2].faults.extend([fault] if fault else [])
    cluster.failures.returned(2)
    cluster.sim.settle()
    return cluster


def is_in_sync(cluster: Cluster) -> bool:
    trees = {tree_of(volume) for volume in cluster.chains.volumes if volume is not None}
    return cluster.control.state.nodes[2].eligible and not cluster.failures.queue and len(trees) == 1


@pytest.mark.claims("C93", "C94")
def test_full_node_removes_its_oldest_snapshot_and_resynchronizes() -> None:
    devices = with_snapshots()
    cluster = filled(devices)
    assert is_in_sync(cluster)
    assert cluster.watchers[2].removed_snapshots == [b"first"]
    assert (cluster.control.taken["NoSpaceForCopy"], cluster.control.taken["FreeSpace"]) == (1, 1)
    cluster.media_agree_with_the_control_state()
    assert not problems(devices)
    store = reopen(devices)
    assert [labels_on(store, n) for n in range(3)] == [[b"first", b"second"]] * 2 + [[b"second"]]
    for label, content in OLD.items():
        assert read(store, mounted(store, label), label) == content, "the remaining copies are complete"


@pytest.mark.slow
@pytest.mark.claims("C94")
def test_full_node_removes_its_checkpoint_before_any_snapshot() -> None:
    rooms = []
    for checkpoint_every in (1, CHECKPOINT_EVERY):
        devices = with_snapshots()
        cluster = filled(devices, new=b"3" * 196_608, little=45, checkpoint_every=checkpoint_every)
        assert is_in_sync(cluster)
        assert cluster.watchers[2].removed_snapshots == []
        assert not problems(devices)
        rooms.append(cluster.control.taken["FreeSpace"])
    assert rooms == [1, 0], "only the checkpoint did not fit"


@pytest.mark.claims("C94")
def test_full_node_resumes_checkpoints_after_it_is_back_in_sync() -> None:
    cluster = filled(with_snapshots(), checkpoint_every=1)
    cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].remove(b"new")))
    cluster.sim.settle()
    cluster.failures.disconnected(2)
    for n in range(9):
        cluster.sim.run(0, cluster.put(0, b"%d" % n, b"x"))
    cluster.sim.settle()
    before = cluster.devices[2].count.syncs
    cluster.failures.returned(2)
    cluster.sim.settle()
    assert is_in_sync(cluster)
    assert cluster.devices[2].count.syncs - before > 9


@pytest.mark.claims("C94")
def test_full_node_removes_as_many_snapshots_as_needed() -> None:
    labels = [b"%d" % n for n in range(ATTEMPTS + 2)]
    cluster = filled(with_snapshots(contents={label: label * 30_000 for label in labels}), new=b"x" * 393_216)
    assert is_in_sync(cluster)
    assert cluster.watchers[2].removed_snapshots == labels, "the oldest first"


@pytest.mark.claims("C94")
def test_snapshot_with_too_few_other_copies_is_kept() -> None:
    cluster = filled(with_snapshots(lost_on={1: [b"first"]}))
    assert is_in_sync(cluster)
    assert cluster.watchers[2].removed_snapshots == [b"second"]


@pytest.mark.claims("C94")
@pytest.mark.parametrize("seed", [0, 6, 38, 47])
def test_two_full_nodes_do_not_both_remove_a_snapshot_with_one_spare_copy(seed: int) -> None:
    devices = with_snapshots(lost_on={0: [b"first"]}, large=3, small=2)
    cluster, pick = Cluster(5, watched=True, memories=devices), by_seed(seed)
    for n in (3, 4):
        cluster.failures.disconnected(n)
    cluster.sim.run(0, cluster.put(0, b"new", NEW))
    cluster.sim.settle()
    for n in (3, 4):
        cluster.failures.returned(n)
    cluster.sim.settle(pick)
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert sorted(label for watcher in cluster.watchers for label in watcher.removed_snapshots) == [b"first", b"second"]
    assert not cluster.failures.making_room


@pytest.mark.claims("C94")
def test_node_replaced_during_the_snapshot_query_counts_as_having_none() -> None:
    cluster = Cluster(watched=True, memories=with_snapshots())
    sim, failures, me = cluster.sim, cluster.failures, "synchronization of 2"

    def mount_1() -> None:
        while not failures.is_mounted(1):
            sim.happen(lambda events: next(event for event in events if event.client != me))

    failures.disconnected(2)
    sim.run(0, cluster.put(0, b"new", NEW))
    sim.settle()
    failures.returned(2)
    reply = Event("answer", 0, me)
    while failures.making_room != [2] or reply not in sim.events():
        sim.happen()
    failures.disconnected(1)
    failures.returned(1)
    mount_1()
    sim.take(reply)  # node 0's list of snapshots; node 1 is asked next
    cluster.replace_medium(1)
    mount_1()
    sim.settle()
    assert cluster.watchers[2].removed_snapshots == [], "node 0 has the only other copies"


@pytest.mark.claims("C94")
def test_copy_that_is_not_synced_does_not_count() -> None:
    first, *others = with_snapshots()
    below = FaultyDevice(first)
    with closing(QueuedDevice(below, "node 0")) as queue, closing(Engine(Inline(3), [queue, *others])) as engine:
        on = engine.runner.client("counter", engine.chains)
        steps = NodeSteps(on, 2, deref(engine.clients[0].root.pmp), engine.chains, engine.control, engine.failures)
        keys = [*map(dirhash, OLD)]
        assert len(engine.runner.run("counter", durable_roots(steps, 0, keys))) == len(OLD)
        below.faults.append(Fault(Kind.WRITE_ERROR))
        at_once(queue.sync())
        assert engine.runner.run("counter", durable_roots(steps, 0, keys)) == []


@pytest.mark.claims("C94")
def test_blank_master_is_not_filled_while_the_only_holder_of_a_snapshot_is_away() -> None:
    cluster = Cluster(memories=with_snapshots(lost_on={1: [b"first"]}, large=3, small=0))
    cluster.replace_medium(2)
    cluster.mount_again(2)
    cluster.sim.run(0, cluster.sessions[0].record_replacements())
    cluster.sim.settle()
    cluster.failures.disconnected(0)
    cluster.watch(2)
    cluster.sim.settle()
    assert cluster.control.state.nodes[2].blank
    cluster.failures.returned(0)
    cluster.mount_again(0)
    cluster.sim.settle()
    assert not cluster.control.state.nodes[2].blank
    assert labels_on(reopen([device.below for device in cluster.devices]), 2) == [b"first", b"second"]


@pytest.mark.claims("C93", "C94")
def test_full_node_without_removable_snapshots_waits_for_space() -> None:
    devices = with_snapshots(lost_on={1: [b"first"], 0: [b"second"]})
    cluster = filled(devices)
    assert not is_in_sync(cluster)
    assert cluster.failures.causes[2] is Cause.FULL
    assert cluster.watchers[2].has_given_up
    assert labels_on(reopen(devices), 2) == [b"first", b"second"]
    cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].remove(b"new")))
    cluster.sim.settle()
    assert is_in_sync(cluster)
    assert cluster.watchers[2].removed_snapshots == []


@pytest.mark.slow
@pytest.mark.parametrize(("size", "catches_up"), [(SMALL, True), (2 * SMALL, False)], ids=["same size", "smaller"])
def test_full_node_gives_up_its_version_if_the_new_one_fits_in_its_place(size: int, catches_up: bool) -> None:
    devices = [*memory(2, size), *memory(1, SMALL)]
    make(devices)
    old = {b"old": b"1" * 250_000}
    commit(devices, storing(old))
    cluster = Cluster(watched=True, memories=devices)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].remove(b"old")))
    cluster.sim.run(0, cluster.put(0, b"new", b"2" * (size // 2 - 12_000)))
    cluster.sim.settle()
    before = tree_of(deref(reopen(devices).volumes[2]))
    cluster.failures.returned(2)
    cluster.sim.settle()
    assert is_in_sync(cluster) == catches_up
    assert catches_up or tree_of(deref(reopen(devices).volumes[2])) == before
    assert not problems(devices)


@pytest.mark.claims("C94")
def test_snapshot_is_kept_if_its_removal_fails() -> None:
    devices = with_snapshots()
    cluster = filled(devices, Fault(Kind.FULL))
    assert not is_in_sync(cluster)
    assert cluster.failures.causes[2] is Cause.FULL
    assert "full" in cluster.watchers[2].trouble
    assert labels_on(reopen(devices), 2) == [b"first", b"second"]
    cluster.devices[2].faults.clear()
    cluster.failures.returned(2)
    cluster.sim.settle()
    assert is_in_sync(cluster)
    assert cluster.watchers[2].removed_snapshots == [b"first"]


@pytest.mark.claims("C82", "C94")
def test_node_that_fills_up_during_a_write_removes_a_snapshot() -> None:
    cluster = Cluster(watched=True, memories=with_snapshots())
    cluster.sim.run(0, cluster.put(0, b"c", b"little"))
    cluster.sim.settle()
    volume = cluster.chains.volumes[2]
    assert volume is not None
    volume.promised = volume.freemap.free_bytes
    cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].remove(b"c")))
    assert cluster.failures.causes == {2: Cause.FULL}
    assert cluster.control.taken["NoSpace"] == 1
    cluster.sim.settle()
    assert is_in_sync(cluster)
    assert cluster.watchers[2].removed_snapshots == [b"first"]


@pytest.mark.claims("C94")
def test_snapshots_with_the_same_tid_are_not_interchangeable() -> None:
    devices = memory(3, SMALL)
    make(devices)
    commit(devices, storing({b"file": b"x"}), snapshotting(b"first"), snapshotting(b"second"))
    store = reopen(devices)
    first, second = at_once(snapshots_on(store.chains, deref(store.volumes[0])))
    second = second._replace(mirror_tid=first.mirror_tid)  # as in stores written before the catalog existed
    assert dispensable([first, second], [[first], [second]]) == []
    assert dispensable([first, second], [[first, second], [second]]) == [second]


@pytest.mark.claims("C94")
def test_mounted_snapshot_is_not_removed() -> None:
    store = reopen(with_snapshots())
    assert labels_on(store, 2) == [b"first", b"second"], "the oldest first"
    mounted(store, b"first")
    assert labels_on(store, 2) == [b"second"]


@pytest.mark.claims("C57")
def test_empty_pfs_with_a_snapshots_name_is_not_in_sync() -> None:
    store = reopen(with_snapshots(lost_on={0: [b"first"]}))
    volume, other = store.volumes[0], store.volumes[1]
    assert volume is not None
    assert other is not None
    root = next(root for root in at_once(snapshots_on(store.chains, other)) if root.inode.name == b"first")
    store.run(make_root(store.on, store.chains, volume, root.inode))
    filesystem = mounted(store, b"first")
    assert filesystem.left_out == [f"at tid 0, not {root.mirror_tid}", "", ""]
    assert read(store, filesystem, b"first") == OLD[b"first"]
