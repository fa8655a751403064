"""Resync of nodes that lag, fail or are full."""

import random
from collections.abc import Callable
from functools import partial
from itertools import count, cycle

import pytest

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.disks.scrub import scrub
from hammer2_cluster.replication.disks.tree_diff import elements_at
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.resynchronization.resync import (
    Interrupted,
    Progress,
    is_out_of_sync,
    sessions_by_epoch,
)
from hammer2_cluster.replication.resynchronization.resync_worker import ATTEMPTS, SynchronizationThread
from hammer2_cluster.replication.session.session_context import RECOVERIES
from hammer2_cluster.storage.device.device import DisconnectedError
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.lookup import first_entry
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_models.replication.protocol.state import Sync, syncing
from hammer2_spec.vocabulary import KEY_MAX, ChainFlag, PfsType, Resolve
from tests.support.cluster_kit import FAST, GRACE, Cluster, equal_nodes, nothing, run_until_action
from tests.support.sim_kit import by_seed
from tests.support.store_kit import problems, tree_of

BIG = b"0123456789" * 9000


def fallen_behind(*, clients: int = 1, files: int = 3, target: int = 2) -> Cluster:
    """Return a cluster whose node ``target`` has missed some writes."""
    cluster = Cluster(clients=clients, tasks=3)
    cluster.sim.run(0, cluster.put(0, b"before", BIG))
    cluster.sim.settle()
    cluster.failures.disconnected(target)
    for n in range(files):
        cluster.sim.run(0, cluster.put(0, b"%d" % n, BIG))
    cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].remove(b"a")))
    cluster.sim.settle()
    cluster.mount_again(target)
    return cluster


def all_equal(cluster: Cluster) -> bool:
    cluster.sim.settle()
    assert cluster.locked() == []
    assert not any(volume.pins for volume in cluster.chains.volumes if volume is not None)
    return len({tree_of(volume) for volume in cluster.chains.volumes if volume is not None}) == 1


@pytest.mark.claims("C97")
@pytest.mark.parametrize("seed", range(6))
def test_resync_brings_a_lagging_node_back_in_sync(seed: int) -> None:
    cluster, pick = fallen_behind(), by_seed(seed)
    progress = cluster.sim.run("task 2", cluster.resync(2).run(), pick)
    assert progress == Progress(passes=1, copied=progress.copied, removed=1, skipped=2)
    node = cluster.control.state.nodes[2]
    assert node.eligible
    assert cluster.failures.queue == {}
    assert all_equal(cluster)
    cluster.media_agree_with_the_control_state()
    cluster.sim.run(0, cluster.put(0, b"after", BIG[:5000]), pick)
    assert all_equal(cluster)
    assert not problems(cluster.devices)


def test_resync_lists_elements_in_bounded_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tree_diff, "MAX_AT_ONCE", 2)
    seen, look = [], tree_diff.elements_at

    async def noted(root: StoredChain, path: tree_diff.Path, first: int) -> dict[int, tree_diff.Found] | None:
        seen.append(await look(root, path, first))
        return seen[-1]

    monkeypatch.setattr(tree_diff, "elements_at", noted)
    cluster = fallen_behind()
    progress = cluster.sim.run("task 2", cluster.resync(2).run())
    assert progress == Progress(passes=1, copied=progress.copied, removed=1, skipped=2)
    assert {len(some) for some in seen if some is not None} == {0, 1, 2}
    assert all_equal(cluster)


@pytest.mark.claims("C97")
def test_continuous_writer_does_not_starve_a_pass_that_waits_for_a_session() -> None:
    cluster, pick = Cluster(watched=True), by_seed(0)
    cluster.sim.run(0, cluster.put(0, b"c", b"before"))
    cluster.sim.settle()
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"c", b"after"))
    cluster.sim.settle()
    cluster.sessions[0].end()
    cluster.failures.returned(2)
    cluster.sim.exhaust()
    for n in range(20):
        cluster.sim.run(0, cluster.put(0, b"%d" % n, b"little"), pick)
    assert cluster.control.taken["SyncFinish"] == 1


@pytest.mark.claims("C97")
def test_slow_copy_finishes_despite_continuous_writes() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.settle()
    for device in cluster.devices:
        device.faults.append(Fault(Kind.SLOW, ticks=4))
    cluster.failures.returned(2)
    for n in range(10):
        cluster.sim.run(0, cluster.put(0, b"c", b"%d" % n + BIG))
    assert not is_out_of_sync(cluster.control, 2)
    assert not cluster.control.queue.preemptions


@pytest.mark.claims("C92")
def test_unchanged_files_are_not_copied_again() -> None:
    cluster = fallen_behind(files=1)
    first = cluster.sim.run("task 2", cluster.resync(2).run())
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"0", b"little"))
    cluster.sim.settle()
    cluster.mount_again(2)
    second = cluster.sim.run("task 2", cluster.resync(2).run())
    assert first.copied > second.copied == 1
    assert second.skipped == 2
    assert all_equal(cluster)


@pytest.mark.claims("C92")
def test_only_the_changed_block_and_its_inode_are_copied() -> None:
    cluster = fallen_behind(files=1)
    cluster.sim.run("task 2", cluster.resync(2).run())
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].write(b"0", 70_000, b"changed")))
    cluster.sim.settle()
    cluster.mount_again(2)
    progress = cluster.sim.run("task 2", cluster.resync(2).run())
    assert progress == Progress(passes=1, copied=2, removed=0, skipped=3), "two files, and the file's other block"
    assert all_equal(cluster)


@pytest.mark.slow
@pytest.mark.claims("C95")
def test_pass_copies_its_snapshot_during_concurrent_writes() -> None:
    for seed in range(10):
        cluster, pick = fallen_behind(), by_seed(seed)
        cluster.sim.start("task 2", cluster.resync(2).run())
        for n in range(4):
            cluster.sim.run(0, cluster.put(0, b"while %d" % n, BIG[:5000]), pick)
        cluster.sim.settle(pick)
        progress = cluster.sim.result("task 2")
        assert progress.passes > 1
        assert cluster.control.state.nodes[2].eligible
        cluster.sim.run(0, cluster.put(0, b"after", BIG[:5000]), pick)
        assert all_equal(cluster)
        cluster.media_agree_with_the_control_state()


@pytest.mark.claims("C95")
def test_overlapping_passes_pin_a_bounded_amount_of_space() -> None:
    cluster = Cluster(slaves=2, tasks=5, writes=0)
    sim, begun, free = cluster.sim, cluster.control.taken, []
    cluster.sim.run(0, cluster.put(0, b"again", BIG))
    for n in (3, 4):
        cluster.mount_again(n)
    tasks = {n: cluster.resync(n) for n in (3, 4)}
    for times, n in zip(range(12), cycle(tasks)):
        sim.paused = {f"task {7 - n}"}
        if sim.has_ended(f"task {n}"):
            sim.start(f"task {n}", tasks[n].run())
        before = begun["SyncBegin"]
        while begun["SyncBegin"] == before:  # its previous pass ends, and the next begins
            sim.happen()
        sim.paused = {"task 3", "task 4"}
        sim.run(0, cluster.put(0, b"again", b"%d" % times + BIG))
        sim.exhaust()
        free += [
            (len(volume.pins), volume.freemap.free_bytes)
            for volume in cluster.chains.volumes
            if volume is not None and volume.pins
        ]
    assert free[2:] == [(2, free[2][1])] * 10


@pytest.mark.claims("C95")
def test_pass_pins_only_the_space_of_its_snapshot() -> None:
    cluster = fallen_behind()
    sim, task = cluster.sim, cluster.resync(2)
    sim.start("task 2", task.run())
    while not task.progress.copied:
        sim.happen()
    sim.paused.add("task 2")
    source = next(volume for volume in cluster.chains.volumes if volume is not None and volume.pins)
    times = 3 * source.freemap.free_bytes // len(BIG)
    for n in range(times):
        sim.run(0, cluster.put(0, b"again", b"%d" % n + BIG))
    assert source.pins, "the snapshot stays pinned"
    sim.paused.clear()
    assert sim.run(0, cluster.get(0, b"again")) == b"%d" % (times - 1) + BIG
    assert all_equal(cluster)
    assert not problems(cluster.devices)


@pytest.mark.slow
@pytest.mark.parametrize(("clients", "has_begun"), [(1, 0), (2, 0), (2, 1)])
def test_continuous_writers_do_not_starve_a_resync(clients: int, has_begun: int) -> None:
    cluster, pick = fallen_behind(clients=clients), by_seed(0)
    cluster.sim.start("task 2", cluster.resync(2).run())
    while cluster.control.taken["SyncBegin"] < has_begun:
        cluster.sim.happen()
    for n in range(20):
        cluster.sim.run(n % clients, cluster.put(n % clients, b"%d" % n, b"little"), pick)
    assert cluster.sim.has_ended("task 2")
    assert cluster.control.queue.turns == []


def test_file_that_shrinks_into_its_inode_during_a_pass_frees_its_blocks() -> None:
    cluster = fallen_behind(files=1)
    task = cluster.resync(2)
    cluster.sim.start("task 2", task.run())
    while task.progress.copied < 3:
        cluster.sim.happen()
    cluster.sim.run(0, cluster.put(0, b"0", b"little"))
    cluster.sim.settle()
    assert cluster.sim.result("task 2").passes > 1
    assert all_equal(cluster)
    assert not problems(cluster.devices)


@pytest.mark.claims("C93")
def test_abandoned_nodes_are_retried_when_a_session_needs_them() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", b"1"))
    cluster.sim.settle()
    for n in (0, 1):
        cluster.devices[n].faults.append(Fault(Kind.READ_ERROR))
        cluster.failures.disconnected(n, Cause.STALL)
    cluster.sim.exhaust()
    for n in (0, 1):
        cluster.devices[n].faults.clear()
    cluster.sim.run(0, cluster.put(0, b"c", b"2"))
    cluster.sim.settle()
    assert cluster.sim.run(0, cluster.get(0, b"c")) == b"2"
    assert all_equal(cluster)


@pytest.mark.claims("C93")
def test_first_resync_has_the_usual_attempt_limit() -> None:
    cluster = fallen_behind()
    cluster.devices[2].faults.append(Fault(Kind.WRITE_ERROR))
    watcher = cluster.watch(2)
    cluster.sim.settle()
    assert watcher.has_given_up
    assert cluster.control.taken["SyncBegin"] == ATTEMPTS


def test_resync_thread_is_not_idle_while_work_is_pending() -> None:
    cluster = Cluster(tasks=3)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    thread = SynchronizationThread(cluster.resync(2))
    assert thread.is_idle
    cluster.failures.disconnected(2)
    assert thread.is_idle, "a disconnected node is not retried"
    cluster.failures.returned(2)
    assert not thread.is_idle


@pytest.mark.claims("C93")
def test_resync_pauses_after_repeated_failures_until_the_cluster_changes() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    for more in range(2):
        cluster.failures.disconnected(2)
        cluster.sim.run(0, cluster.put(0, b"%d" % more, BIG))
        cluster.sim.settle()
        before = cluster.control.taken["SyncBegin"]
        cluster.devices[2].faults.append(Fault(Kind.WRITE_ERROR))
        cluster.failures.returned(2)
        cluster.sim.settle()
        assert cluster.control.taken["SyncBegin"] == before + ATTEMPTS
        assert cluster.watchers[2].has_given_up
        assert "write error" in cluster.watchers[2].trouble
        cluster.sim.run(0, cluster.put(0, b"d", BIG))
        cluster.sim.settle()
        assert cluster.control.taken["SyncBegin"] == before + ATTEMPTS + 1, "one more attempt, after another write"
        assert cluster.watchers[2].has_given_up
        cluster.devices[2].faults.clear()
        cluster.sim.run(0, cluster.put(0, b"d", BIG))
        cluster.sim.settle()
        assert (cluster.watchers[2].has_given_up, cluster.watchers[2].trouble) == (False, "")
        assert cluster.failures.causes == {}
        assert all_equal(cluster)


def test_active_sessions_are_listed_newest_first() -> None:
    cluster = Cluster(clients=3)
    assert sessions_by_epoch(cluster.control) == []
    for c in (1, 2, 0):
        cluster.sim.run(c, cluster.put(c, b"%d" % c, b"x"))
    cluster.sessions[2].end()
    assert sessions_by_epoch(cluster.control) == [0, 1]
    assert cluster.control.attempt("Elect", 2) or cluster.control.attempt("Preempt", 2)
    assert sessions_by_epoch(cluster.control) == [0, 1], "one that is not elected yet does not count"


def test_node_is_out_of_sync_if_disabled_or_behind_the_latest_session() -> None:
    cluster = Cluster(clients=2)
    assert is_out_of_sync(cluster.control, 0), "before the first session"
    cluster.sim.run(0, cluster.put(0, b"c", b"x"))
    cluster.sim.settle()
    assert not any(is_out_of_sync(cluster.control, n) for n in range(3))
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.put(0, b"d", b"x"))
    cluster.sim.run(1, cluster.put(1, b"e", b"x"))
    assert cluster.control.state.nodes[2].eligible
    assert [is_out_of_sync(cluster.control, n) for n in range(3)] == [False, False, True]
    for session in cluster.sessions:
        session.end()
    assert not is_out_of_sync(cluster.control, 2), "without a session it cannot lag"


@pytest.mark.slow
def test_refused_pass_ends_when_its_node_is_lost() -> None:
    waited = 0
    for moment in range(12):
        cluster = fallen_behind(clients=2)
        cluster.control.take("Preempt", 1)
        cluster.control.take("Promise", 1, 2)  # node 2 now refuses the older session
        cluster.sim.start("task 2", cluster.resync(2).run())
        for _ in range(moment):
            if cluster.sim.events():
                cluster.sim.happen()
        waited += "another session" in cluster.sim.describe_waits()
        cluster.failures.disconnected(2)
        cluster.sim.exhaust()
        assert cluster.sim.has_ended("task 2"), moment
    assert 0 < waited < 12


def test_pass_is_refused_once_its_target_has_promised_a_later_epoch() -> None:
    cluster = fallen_behind(clients=2, files=0)
    cluster.sim.start("task 2", cluster.resync(2).run())
    run_until_action(cluster, "SyncBegin")
    cluster.control.take("Preempt", 1)
    cluster.control.take("Promise", 1, 2)
    cluster.sim.exhaust()
    assert (cluster.control.taken["SyncRefused"], cluster.control.taken["SyncFinish"]) == (1, 0)


def test_partial_copy_does_not_pass_for_the_old_version_after_a_rollback() -> None:
    cluster = Cluster(watched=True)
    sim = cluster.sim
    sim.run(0, cluster.put(0, b"c", b"old"))
    cluster.failures.disconnected(1)
    sim.run(0, cluster.sessions[0].write(nothing))  # so no restamp will discard node 1's memory
    sim.start(0, cluster.put(0, b"c", b"new"))
    while cluster.control.now.node(0).durable_tid <= cluster.control.now.node(2).durable_tid:
        sim.happen()
    cluster.failures.disconnected(2)
    sim.settle()
    cluster.failures.returned(1)
    sim.start(0, cluster.sessions[0].open())
    while not cluster.watchers[1].progress.copied:
        sim.happen()
    cluster.failures.disconnected(0)  # the only node with the new version
    cluster.failures.returned(2)
    sim.exhaust()
    sim.run(0, cluster.sessions[0].open())
    assert equal_nodes(cluster, (1, 2))


def test_pass_does_not_start_from_an_unacknowledged_write() -> None:
    cluster = fallen_behind()
    cluster.control.take("Begin", 0)
    cluster.control.take("Deliver", 0, 0)
    cluster.control.take("Flush", 0)
    cluster.sim.start("task 2", cluster.resync(2).run())
    cluster.sim.exhaust()
    assert "waits for a node to copy from" in cluster.sim.describe_waits()
    assert cluster.control.taken["SyncBegin"] == 0


@pytest.mark.slow
@pytest.mark.parametrize("action", ["CrashClient", "Begin"])
def test_copy_is_discarded_if_its_session_ends_or_writes_during_the_flush(
    action: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster, sync = fallen_behind(), flush.sync

    async def something_happens_meanwhile(volume: Volume, tid: int) -> None:
        await sync(volume, tid)
        cluster.control.take(action, 0)

    monkeypatch.setattr(flush, "sync", something_happens_meanwhile)
    cluster.sim.start("task 2", cluster.resync(2).run())
    cluster.sim.exhaust()
    assert cluster.control.taken["SyncFinish"] == 0
    assert not cluster.failures.is_mounted(2), "its memory holds an uncounted version"
    assert cluster.failures.causes[2] is Cause.STALL


@pytest.mark.claims("C96")
def test_two_nodes_are_resynchronized_at_once() -> None:
    cluster = Cluster(5, tasks=5)
    for n in (1, 3):
        cluster.failures.disconnected(n)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    for n in (1, 3):
        cluster.mount_again(n)
        cluster.sim.start(f"task {n}", cluster.resync(n).run())
    while not all(syncing(cluster.control.state.nodes[n]) for n in (1, 3)):
        cluster.sim.happen()
    cluster.sim.settle(by_seed(3))
    assert all(node.eligible for node in cluster.control.state.nodes)
    assert all_equal(cluster)


@pytest.mark.slow
@pytest.mark.parametrize("lost", [0, 2])
def test_pass_whose_source_or_target_is_lost_can_be_begun_again(lost: int) -> None:
    for moment in range(5, 60, 6):
        cluster, pick = fallen_behind(), by_seed(moment)
        cluster.sim.start("task 2", cluster.resync(2).run())
        for _ in range(moment):
            if not cluster.sim.has_ended("task 2"):
                cluster.sim.happen(pick)
        cluster.failures.disconnected(lost)
        cluster.sim.exhaust(pick)
        cluster.media_agree_with_the_control_state()
        cluster.mount_again(lost)
        cluster.sim.run(0, cluster.sessions[0].write(nothing), pick)
        for n, node in enumerate(cluster.control.state.nodes):
            if not node.eligible:
                cluster.sim.run(f"task {n}", cluster.resync(n).run(), pick)
        assert all_equal(cluster)


@pytest.mark.slow
@pytest.mark.parametrize(("source", "target"), [(0, 2), (1, 0)])
def test_unresponsive_source_is_evicted_and_its_late_reply_is_harmless(source: int, target: int) -> None:
    cluster = fallen_behind(target=target)
    cluster.sim.stalled.add(source)
    with pytest.raises(Interrupted, match=f"node {source} does not answer"):
        cluster.sim.run(f"task {target}", cluster.resync(target).run())
    assert cluster.sim.now == RECOVERIES * GRACE
    assert not cluster.failures.is_mounted(source), "it is evicted like any stalled node"
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.control.taken["SyncBegin"] == 0, "the late step belongs to a finished pass"
    assert not any(volume.pins for volume in cluster.chains.volumes if volume is not None)
    cluster.mount_again(source)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.run(f"task {target}", cluster.resync(target).run())
    assert all_equal(cluster)


def test_hung_source_is_evicted_while_the_pass_waits_for_a_lock_on_it() -> None:
    cluster = Cluster(slaves=1, tasks=4)
    sim = cluster.sim
    sim.run(0, cluster.put(0, b"c", BIG))
    sim.settle()
    cluster.mount_again(3)
    sim.start(0, cluster.ons[0].perform(partial(cluster.get, 0, b"c"), UnavailableError))
    while not cluster.failures.root(0).locks:
        sim.happen()
    sim.paused.add(0)
    sim.start("task 3", cluster.resync(3).run())
    while not any(waits.is_lock for _, waits in sim.nodes[0].waits()):
        sim.happen()
    sim.stalled.add(0)
    sim.paused.clear()  # the client continues without node 0, whose queue holds the unlock
    while not sim.has_ended(0):
        sim.happen()
    assert sim.result(0) == BIG
    while not sim.has_ended("task 3") and sim.now <= RECOVERIES * GRACE:
        sim.happen()
    with pytest.raises(Interrupted, match="node 0 does not answer"):
        sim.result("task 3")


def test_resync_step_does_not_time_out_while_its_device_makes_progress() -> None:
    cluster, beats = fallen_behind(), count()
    cluster.sim.shared.pulse = lambda _node: next(beats)
    cluster.sim.start("task 2", cluster.resync(2).run())
    cluster.sim.stalled.add(2)
    while cluster.sim.now < 3 * RECOVERIES * GRACE:
        cluster.sim.happen()
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.control.taken["Disconnect"] == 1, "only the initial disconnect"
    assert all_equal(cluster)


def test_source_that_stalls_during_a_pass_is_not_marked_unreadable() -> None:
    cluster = fallen_behind()
    task = cluster.resync(2)
    cluster.sim.start("task 2", task.run())
    while not task.progress.copied:
        cluster.sim.happen()
    cluster.sim.stalled.add(0)
    while not cluster.sim.has_ended("task 2"):
        cluster.sim.happen()
    with pytest.raises(Interrupted, match="node 0 does not answer"):
        cluster.sim.result("task 2")
    assert cluster.failures.unreadable == {}


@pytest.mark.claims("C93", "C97")
def test_orphaned_pass_does_not_change_a_node_synchronized_by_a_later_session() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"a", b"one"))
    cluster.sim.settle()
    cluster.failures.disconnected(1)
    cluster.failures.returned(1)

    def run_until(is_so: Callable[[], bool]) -> None:
        """Run until the condition holds, with the pass paused."""
        me = "synchronization of 1"
        while not is_so() and (
            events := [event for event in cluster.sim.events() if event.what == "step" or event.client != me]
        ):
            cluster.sim.take(events[0])

    while cluster.control.state.nodes[1].sync is not Sync.PASS:
        cluster.sim.happen()
    cluster.sim.start(0, cluster.ons[0].perform(lambda: cluster.put(0, b"a", b"taken back"), UnavailableError, FAST))
    run_until(lambda: cluster.control.taken["Begin"] == 2)
    cluster.ons[0].cancel()
    run_until(lambda: False)
    with pytest.raises(Cancelled):
        cluster.sim.result(0)
    cluster.sim.start(0, cluster.put(0, b"a", b"two"))
    run_until(lambda: False)
    cluster.sim.result(0)
    assert cluster.control.state.nodes[1].eligible
    cluster.sim.settle()
    assert equal_nodes(cluster, (0, 1, 2))


def test_unresponsive_source_does_not_block_a_resync() -> None:
    cluster = Cluster(watched=True)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.sim.stalled.add(0)
    cluster.failures.returned(2)
    cluster.sim.settle()
    assert cluster.control.state.nodes[2].eligible
    assert equal_nodes(cluster, (1, 2))


def test_unresponsive_target_is_evicted_and_drops_its_pending_steps() -> None:
    cluster = fallen_behind()
    task = cluster.resync(2)
    cluster.sim.start("task 2", task.run())
    while not task.progress.copied:
        cluster.sim.happen()
    cluster.sim.stalled.add(2)
    root = cluster.failures.root(2)
    while not cluster.sim.has_ended("task 2"):
        cluster.sim.happen()
    with pytest.raises(Interrupted, match="node 2 does not answer"):
        cluster.sim.result("task 2")
    assert cluster.failures.causes == {2: Cause.STALL}
    assert not cluster.failures.is_mounted(2)
    before, writes = at_once(elements_at(root, ())), cluster.devices[2].count.writes
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert (at_once(elements_at(root, ())), cluster.devices[2].count.writes) == (before, writes)
    cluster.mount_again(2)
    cluster.sim.run("task 2", cluster.resync(2).run())
    assert all_equal(cluster)


def test_target_that_cannot_be_written_interrupts_the_pass_and_keeps_its_version() -> None:
    cluster = fallen_behind()
    before = cluster.control.state.nodes[2].durable_tid
    cluster.devices[2].faults.append(Fault(Kind.WRITE_ERROR))
    with pytest.raises(Interrupted):
        cluster.sim.run("task 2", cluster.resync(2).run())
    assert cluster.control.state.nodes[2].durable_tid == before
    cluster.devices[2].faults.clear()
    cluster.mount_again(2)
    cluster.sim.settle()
    cluster.media_agree_with_the_control_state()
    cluster.sim.run("task 2", cluster.resync(2).run())
    assert all_equal(cluster)


def test_identity_of_a_nodes_pfs_is_never_copied() -> None:
    cluster = fallen_behind()
    root = cluster.failures.root(2)
    cluster.sim.run("task 2", cluster.resync(2).run())
    identities = []
    for n in range(3):
        chain = cluster.failures.root(n)
        data, _ = at_once(chain.volume.read(chain.entry()))
        identities.append(InodeData.read(data))
    assert root is cluster.failures.root(2)
    assert len({identity.pfs_fsid for identity in identities}) == 3
    assert {identity.pfs_type for identity in identities} == {PfsType.MASTER}


@pytest.mark.slow
@pytest.mark.claims("C97")
def test_random_writes_and_losses_end_with_equal_nodes() -> None:
    for seed in range(12):
        chance, pick = random.Random(seed), by_seed(seed)
        cluster = Cluster(tasks=3)
        cluster.sim.run(0, cluster.sessions[0].write(nothing), pick)
        cluster.sim.settle(pick)
        for turn in range(12):
            down = [n for n, node in enumerate(cluster.control.state.nodes) if not node.eligible]
            if turn and chance.random() < 0.5 and not down:
                cluster.failures.disconnected(chance.randrange(3))
            elif down and chance.random() < 0.5:
                cluster.mount_again(down[0])
                cluster.sim.run(f"task {down[0]}", cluster.resync(down[0]).run(), pick)
                cluster.media_agree_with_the_control_state()
            data = bytes([turn]) * chance.choice((3, 900, 100000))
            cluster.sim.run(0, cluster.put(0, b"%d" % chance.randrange(4), data), pick)
        cluster.sim.settle(pick)
        for n, node in enumerate(cluster.control.state.nodes):
            if not node.eligible:
                cluster.mount_again(n)
                cluster.sim.run(f"task {n}", cluster.resync(n).run(), pick)
        assert all_equal(cluster)
        assert not problems(cluster.devices)


def with_unreadable_data(cluster: Cluster, *blocks: tuple[int, int]) -> None:
    """Flip a bit in the file ``2`` for each pair of a node and a block number."""
    for n, number in blocks:
        memory = cluster.devices[n].below
        assert isinstance(memory, MemoryDevice)
        memory.content[memory.content.index(BLOCKS[number])] ^= 1


BLOCKS = [bytes([n]) * 65536 for n in range(1, 5)]


@pytest.mark.claims("C81", "C97")
@pytest.mark.parametrize("bad", [[(0, 0)], [(0, 0), (1, 1), (0, 2), (1, 3)]])
def test_block_unreadable_on_one_source_is_copied_from_another_and_repaired(bad: list[tuple[int, int]]) -> None:
    cluster = Cluster(watched=True)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"2", b"".join(BLOCKS)))
    cluster.sim.settle()
    with_unreadable_data(cluster, *bad)
    cluster.failures.returned(2)
    cluster.sim.settle()
    assert cluster.failures.queue == {}
    assert all_equal(cluster)
    assert not problems(cluster.devices)


def test_resync_combines_readable_blocks_from_several_sources() -> None:
    cluster = Cluster(tasks=3)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"2", b"".join(BLOCKS)))
    cluster.sim.settle()
    with_unreadable_data(cluster, (0, 0), (1, 1), (0, 2), (1, 3))
    cluster.mount_again(2)
    assert cluster.sim.run("task 2", cluster.resync(2).run()).passes == 2
    assert cluster.control.state.nodes[2].eligible


def test_node_that_fails_whenever_it_lends_a_block_does_not_end_the_resync(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(5, tasks=5)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"2", b"".join(BLOCKS)))
    cluster.sim.settle()
    with_unreadable_data(cluster, (0, 0))
    cluster.mount_again(2)
    read = Volume.read

    async def read_except_on_node_4(volume, entry):
        if volume.hmp == 4:
            raise DisconnectedError("it is gone again")
        return await read(volume, entry)

    monkeypatch.setattr(Volume, "read", read_except_on_node_4)
    assert cluster.sim.run("task 2", cluster.resync(2).run()).passes == 3
    assert cluster.control.state.nodes[2].eligible
    assert not problems(cluster.devices[2:3])


def test_block_that_no_source_can_read_is_copied_as_damaged() -> None:
    cluster = Cluster(tasks=3)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"2", b"".join(BLOCKS)))
    cluster.sim.settle()
    with_unreadable_data(cluster, (0, 1), (1, 1))
    cluster.mount_again(2)
    task = cluster.resync(2)
    cluster.sim.run("task 2", task.run())
    assert len(problems(cluster.devices[2:])) == 1
    memory = cluster.devices[1].below
    assert isinstance(memory, MemoryDevice)
    memory.content[memory.content.index(BLOCKS[1][1:]) - 1] ^= 1
    assert at_once(scrub(cluster.chains.volumes)) == 2
    assert not problems(cluster.devices)
    assert cluster.control.state.nodes[2].eligible, "the node stays in sync after the scrub"


@pytest.mark.claims("C93")
def test_node_that_hangs_while_it_is_mounted_is_tried_again() -> None:
    cluster = Cluster(watched=True)
    cluster.failures.disconnected(2)
    cluster.devices[2].faults.append(Fault(Kind.HANG, times=1))
    cluster.failures.returned(2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    assert all_equal(cluster)
    assert cluster.control.state.nodes[2].eligible


def lagging_after_resync() -> Cluster:
    """Return a cluster whose node 2 was resynchronized, took more writes, and lags again."""
    cluster = fallen_behind(clients=2)
    cluster.sim.run("task 2", cluster.resync(2).run())
    cluster.sim.run(0, cluster.put(0, b"c", b"x"))
    cluster.sim.settle()
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.put(0, b"d", b"x"))
    cluster.sim.run(1, cluster.put(1, b"e", b"x"))
    cluster.sim.stalled.clear()
    cluster.sim.exhaust()
    assert cluster.control.state.nodes[2].eligible
    assert is_out_of_sync(cluster.control, 2)
    return cluster


@pytest.mark.slow
def test_resync_completes_while_a_reader_holds_a_reference() -> None:
    cluster = lagging_after_resync()
    root = cluster.failures.root(2)
    at_once(root.volume.lock(root, Resolve.ALWAYS))
    read = deref(first_entry(root, 0, KEY_MAX))
    root.volume.ref(read)
    root.volume.unlock(root)
    cluster.sim.run("task 2", cluster.resync(2).run())
    root.volume.drop(read)
    assert cluster.control.taken["Disconnect"] == 1, "only the initial disconnect"
    assert all_equal(cluster)


@pytest.mark.slow
def test_resync_refuses_a_target_with_leftover_dirty_data() -> None:
    cluster = lagging_after_resync()
    cluster.failures.root(2).flags |= ChainFlag.MODIFIED
    with pytest.raises(Interrupted, match="node 2"):
        cluster.sim.run("task 2", cluster.resync(2).run())
    assert cluster.failures.causes == {2: Cause.STALL}


@pytest.mark.claims("C92", "C97")
def test_file_that_took_the_name_of_a_sibling_is_copied_with_its_data() -> None:
    cluster = Cluster(watched=True)
    files, session = cluster.filesystems[0], cluster.sessions[0]

    async def write_both() -> None:
        for name in (b"x", b"y"):
            await files.put(name, [name * 3000], 3000)

    async def replace_one() -> None:
        await files.remove(b"x")
        await files.rename(b"y", b"x")

    cluster.sim.run(0, session.write(write_both))
    cluster.sim.settle()
    cluster.failures.disconnected(0)
    cluster.sim.run(0, session.write(replace_one))
    cluster.failures.returned(0)
    assert equal_nodes(cluster, (0, 1, 2))
    assert cluster.sim.run(0, cluster.get(0, b"x")) == b"y" * 3000
