"""Resync of nodes that lag, fail or are full."""

import random
from collections.abc import Callable
from functools import partial
from itertools import count, cycle

import pytest

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.device.faults import Fault, Kind
from hammer2_cluster.device.memory import MemoryDevice
from hammer2_cluster.filesystem.directory import UnavailableError
from hammer2_cluster.replication import tree_diff
from hammer2_cluster.replication.failures import Cause
from hammer2_cluster.replication.resync import Interrupted, Progress, is_out_of_step, sessions_by_epoch
from hammer2_cluster.replication.resync_worker import ATTEMPTS, SynchronizationThread
from hammer2_cluster.replication.scrub import scrub
from hammer2_cluster.replication.sessions import RECOVERIES
from hammer2_cluster.replication.tree_diff import elements_at
from hammer2_cluster.store import flush
from hammer2_cluster.store.chain import StoredChain
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.inode_data import InodeData
from hammer2_cluster.store.lookup import first_entry
from hammer2_cluster.store.volume import Volume
from hammer2_spec.protocol.state import Sync, syncing
from hammer2_spec.vocabulary import KEY_MAX, ChainFlag, PfsType, Resolve
from tests.support.cluster_kit import FAST, GRACE, Cluster, equal_nodes, nothing
from tests.support.sim_kit import by_seed
from tests.support.store_kit import problems, tree_of

BIG = b"0123456789" * 9000


def fallen_behind(*, clients: int = 1, files: int = 3, target: int = 2) -> Cluster:
    """A cluster whose node 2, or another one, has missed some writes."""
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
def test_a_node_that_fell_behind_is_in_step_again(seed: int) -> None:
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


def test_of_many_elements_a_node_looks_at_a_few_in_each_step(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tree_diff, "MOST_AT_ONCE", 2)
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
def test_who_begins_to_write_while_a_pass_waits_for_a_session_and_never_pauses_keeps_no_node_out_of_sync() -> None:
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
def test_a_node_that_takes_longer_to_copy_than_a_write_may_is_in_sync_though_its_client_writes_on() -> None:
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
    assert not is_out_of_step(cluster.control, 2)
    assert not cluster.control.cut_off


@pytest.mark.claims("C92")
def test_what_did_not_change_is_not_copied_again() -> None:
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
def test_of_a_file_of_which_one_block_has_changed_that_block_and_its_inode_are_copied() -> None:
    cluster = fallen_behind(files=1)
    cluster.sim.run("task 2", cluster.resync(2).run())
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.sessions[0].write(lambda: cluster.filesystems[0].write(b"0", 70_000, b"changed")))
    cluster.sim.settle()
    cluster.mount_again(2)
    progress = cluster.sim.run("task 2", cluster.resync(2).run())
    assert progress == Progress(passes=1, copied=2, removed=0, skipped=3), "two files, and the file's other block"
    assert all_equal(cluster)


@pytest.mark.claims("C95")
def test_a_pass_copies_what_was_when_it_began_while_others_write_on() -> None:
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
def test_passes_that_overlap_for_ever_keep_no_more_than_what_they_read() -> None:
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
        while begun["SyncBegin"] == before:  # its last pass ends, and the next one begins
            sim.happen()
        sim.paused = {"task 3", "task 4"}
        sim.run(0, cluster.put(0, b"again", b"%d" % times + BIG))
        sim.exhaust()
        free += [(len(it.pins), it.freemap.free_bytes) for it in cluster.chains.volumes if it is not None and it.pins]
    assert free[2:] == [(2, free[2][1])] * 10


@pytest.mark.claims("C95")
def test_a_pass_keeps_from_its_source_only_the_room_of_what_it_reads() -> None:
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
    assert source.pins, "it is read all the time"
    sim.paused.clear()
    assert sim.run(0, cluster.get(0, b"again")) == b"%d" % (times - 1) + BIG
    assert all_equal(cluster)
    assert not problems(cluster.devices)


@pytest.mark.parametrize(("clients", "has_begun"), [(1, 0), (2, 0), (2, 1)])
def test_clients_that_write_without_a_pause_do_not_keep_a_node_out_of_sync(clients: int, has_begun: int) -> None:
    cluster, pick = fallen_behind(clients=clients), by_seed(0)
    cluster.sim.start("task 2", cluster.resync(2).run())
    while cluster.control.taken["SyncBegin"] < has_begun:
        cluster.sim.happen()
    for n in range(20):
        cluster.sim.run(n % clients, cluster.put(n % clients, b"%d" % n, b"little"), pick)
    assert cluster.sim.has_ended("task 2")
    assert cluster.control.writers == []


def test_a_file_that_shrinks_into_its_inode_during_a_pass_takes_its_blocks_along() -> None:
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
def test_nodes_that_nobody_tries_any_more_are_tried_again_when_a_session_misses_them() -> None:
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
def test_a_node_that_has_never_been_brought_into_sync_has_no_more_attempts_than_another() -> None:
    cluster = fallen_behind()
    cluster.devices[2].faults.append(Fault(Kind.WRITE_ERROR))
    watcher = cluster.watch(2)
    cluster.sim.settle()
    assert watcher.has_given_up
    assert cluster.control.taken["SyncBegin"] == ATTEMPTS


def test_a_thread_that_has_work_is_not_idle_before_it_has_begun_with_it() -> None:
    cluster = Cluster(tasks=3)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    thread = SynchronizationThread(cluster.resync(2))
    assert thread.is_idle
    cluster.failures.disconnected(2)
    assert thread.is_idle, "nobody tries to reach it"
    cluster.failures.returned(2)
    assert not thread.is_idle


@pytest.mark.claims("C93")
def test_after_so_many_failures_in_a_row_a_node_waits_until_something_happens_elsewhere() -> None:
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
        assert cluster.control.taken["SyncBegin"] == before + ATTEMPTS + 1, "one more, because others went on"
        assert cluster.watchers[2].has_given_up
        cluster.devices[2].faults.clear()
        cluster.sim.run(0, cluster.put(0, b"d", BIG))
        cluster.sim.settle()
        assert (cluster.watchers[2].has_given_up, cluster.watchers[2].trouble) == (False, "")
        assert cluster.failures.causes == {}
        assert all_equal(cluster)


def test_the_sessions_that_serve_or_recover_are_known_the_latest_first() -> None:
    cluster = Cluster(clients=3)
    assert sessions_by_epoch(cluster.control) == []
    for c in (1, 2, 0):
        cluster.sim.run(c, cluster.put(c, b"%d" % c, b"x"))
    cluster.sessions[2].end()
    assert sessions_by_epoch(cluster.control) == [0, 1]
    assert cluster.control.attempt("Elect", 2) or cluster.control.attempt("Preempt", 2)
    assert sessions_by_epoch(cluster.control) == [0, 1], "one that is not elected yet does not count"


def test_a_node_is_out_of_sync_that_takes_no_writes_or_has_missed_some_of_the_latest_session() -> None:
    cluster = Cluster(clients=2)
    assert is_out_of_step(cluster.control, 0), "before anybody has a session"
    cluster.sim.run(0, cluster.put(0, b"c", b"x"))
    cluster.sim.settle()
    assert not any(is_out_of_step(cluster.control, n) for n in range(3))
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.put(0, b"d", b"x"))
    cluster.sim.run(1, cluster.put(1, b"e", b"x"))
    assert cluster.control.state.nodes[2].eligible
    assert [is_out_of_step(cluster.control, n) for n in range(3)] == [False, False, True]
    for session in cluster.sessions:
        session.end()
    assert not is_out_of_step(cluster.control, 2), "there is no session that it has missed some of"


def test_a_pass_that_is_refused_does_not_sleep_through_the_loss_of_its_node() -> None:
    waited = 0
    for moment in range(12):
        cluster = fallen_behind(clients=2)
        cluster.control.take("Preempt", 1)
        cluster.control.take("Promise", 1, 2)  # so node 2 takes nothing of the other session
        cluster.sim.start("task 2", cluster.resync(2).run())
        for _ in range(moment):
            if cluster.sim.events():
                cluster.sim.happen()
        waited += "another session" in cluster.sim.who_waits()
        cluster.failures.disconnected(2)
        cluster.sim.exhaust()
        assert cluster.sim.has_ended("task 2"), moment
    assert 0 < waited < 12


def test_no_pass_begins_from_a_write_that_is_not_acknowledged() -> None:
    cluster = fallen_behind()
    cluster.control.take("Begin", 0)
    cluster.control.take("Deliver", 0, 0)
    cluster.control.take("Flush", 0)
    cluster.sim.start("task 2", cluster.resync(2).run())
    cluster.sim.exhaust()
    assert "waits for a node to copy from" in cluster.sim.who_waits()
    assert cluster.control.taken["SyncBegin"] == 0


@pytest.mark.parametrize("action", ["CrashClient", "Begin"])
def test_a_copy_that_is_flushed_when_its_session_has_ended_or_writes_on_counts_for_nobody(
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
    assert not cluster.failures.is_mounted(2), "what it has in memory is more than it answers for"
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
def test_a_pass_whose_source_or_target_is_lost_can_be_begun_again(lost: int) -> None:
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


@pytest.mark.parametrize(("source", "target"), [(0, 2), (1, 0)])
def test_a_source_that_does_not_answer_in_time_is_evicted_and_what_it_does_later_harms_nobody(
    source: int, target: int
) -> None:
    cluster = fallen_behind(target=target)
    cluster.sim.stalled.add(source)
    with pytest.raises(Interrupted, match=f"node {source} does not answer"):
        cluster.sim.run(f"task {target}", cluster.resync(target).run())
    assert cluster.sim.now == RECOVERIES * GRACE
    assert not cluster.failures.is_mounted(source), "as whenever a client has to wait for it"
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.control.taken["SyncBegin"] == 0, "the pass that it was for is over"
    assert not any(volume.pins for volume in cluster.chains.volumes if volume is not None)
    cluster.mount_again(source)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.run(f"task {target}", cluster.resync(target).run())
    assert all_equal(cluster)


def test_a_source_that_hangs_is_evicted_though_the_pass_waits_there_for_the_lock_of_another_client() -> None:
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
    sim.paused.clear()  # the client goes on without it, and what would unlock the root waits in its queue
    while not sim.has_ended(0):
        sim.happen()
    assert sim.result(0) == BIG
    while not sim.has_ended("task 3") and sim.now <= RECOVERIES * GRACE:
        sim.happen()
    with pytest.raises(Interrupted, match="node 0 does not answer"):
        sim.result("task 3")


def test_a_step_may_take_as_long_as_it_likes_while_its_device_is_at_work() -> None:
    cluster, beats = fallen_behind(), count()
    cluster.sim.shared.pulse = lambda _node: next(beats)
    cluster.sim.start("task 2", cluster.resync(2).run())
    cluster.sim.stalled.add(2)
    while cluster.sim.now < 3 * RECOVERIES * GRACE:
        cluster.sim.happen()
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert cluster.control.taken["Disconnect"] == 1, "that of the beginning"
    assert all_equal(cluster)


def test_a_source_that_falls_silent_in_the_middle_of_a_pass_is_not_taken_for_one_that_cannot_read() -> None:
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
def test_a_pass_that_outlives_its_session_changes_nothing_on_a_node_that_a_later_one_has_taken_into_sync() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"a", b"one"))
    cluster.sim.settle()
    cluster.failures.disconnected(1)
    cluster.failures.returned(1)

    def happens_until(is_so: Callable[[], bool]) -> None:
        """The pass does not go on meanwhile."""
        me = "synchronization of 1"
        while not is_so() and (events := [it for it in cluster.sim.events() if it.what == "step" or it.client != me]):
            cluster.sim.take(events[0])

    while cluster.control.state.nodes[1].sync is not Sync.PASS:
        cluster.sim.happen()
    cluster.sim.start(0, cluster.ons[0].perform(lambda: cluster.put(0, b"a", b"taken back"), UnavailableError, FAST))
    happens_until(lambda: cluster.control.taken["Begin"] == 2)
    cluster.ons[0].cancel()
    happens_until(lambda: False)
    with pytest.raises(Cancelled):
        cluster.sim.result(0)
    cluster.sim.start(0, cluster.put(0, b"a", b"two"))
    happens_until(lambda: False)
    cluster.sim.result(0)
    assert cluster.control.state.nodes[1].eligible
    cluster.sim.settle()
    assert equal_nodes(cluster, (0, 1, 2))


def test_a_source_that_never_answers_keeps_no_node_out_of_step() -> None:
    cluster = Cluster(watched=True)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.sim.stalled.add(0)
    cluster.failures.returned(2)
    cluster.sim.settle()
    assert cluster.control.state.nodes[2].eligible
    assert equal_nodes(cluster, (1, 2))


def test_a_target_that_does_not_answer_in_time_is_evicted_and_does_nothing_of_the_pass_later() -> None:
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


def test_a_target_that_cannot_be_written_interrupts_the_pass_and_keeps_its_version() -> None:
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


def test_the_identity_of_a_nodes_pfs_is_never_copied() -> None:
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
    """Flip a bit of the file ``2``: for each of these nodes in that one of its blocks."""
    for n, number in blocks:
        memory = cluster.devices[n].below
        assert isinstance(memory, MemoryDevice)
        memory.content[memory.content.index(BLOCKS[number])] ^= 1


BLOCKS = [bytes([n]) * 65536 for n in range(1, 5)]


@pytest.mark.claims("C81", "C97")
@pytest.mark.parametrize("bad", [[(0, 0)], [(0, 0), (1, 1), (0, 2), (1, 3)]])
def test_what_one_source_cannot_read_is_copied_from_another_one_and_then_to_it(bad: list[tuple[int, int]]) -> None:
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


def test_what_sources_can_read_only_together_is_copied_in_one_run() -> None:
    cluster = Cluster(tasks=3)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"2", b"".join(BLOCKS)))
    cluster.sim.settle()
    with_unreadable_data(cluster, (0, 0), (1, 1), (0, 2), (1, 3))
    cluster.mount_again(2)
    assert cluster.sim.run("task 2", cluster.resync(2).run()).passes == 2
    assert cluster.control.state.nodes[2].eligible


def test_a_block_that_no_source_can_read_is_copied_as_damaged() -> None:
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
    assert cluster.control.state.nodes[2].eligible, "one of them can read it again, and is asked again"


@pytest.mark.claims("C93")
def test_a_node_that_hangs_while_it_is_mounted_is_tried_again() -> None:
    cluster = Cluster(watched=True)
    cluster.failures.disconnected(2)
    cluster.devices[2].faults.append(Fault(Kind.HANG, times=1))
    cluster.failures.returned(2)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    assert all_equal(cluster)
    assert cluster.control.state.nodes[2].eligible


def behind_once_more() -> Cluster:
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
    assert is_out_of_step(cluster.control, 2)
    return cluster


def test_a_node_that_has_missed_some_writes_is_brought_into_sync_while_somebody_reads_there() -> None:
    cluster = behind_once_more()
    root = cluster.failures.root(2)
    at_once(root.volume.lock(root, Resolve.ALWAYS))
    read = deref(first_entry(root, 0, KEY_MAX))
    root.volume.ref(read)
    root.volume.unlock(root)
    cluster.sim.run("task 2", cluster.resync(2).run())
    root.volume.drop(read)
    assert cluster.control.taken["Disconnect"] == 1, "as it fell behind"
    assert all_equal(cluster)


def test_nothing_is_copied_over_what_a_write_that_is_over_has_left_in_memory() -> None:
    cluster = behind_once_more()
    cluster.failures.root(2).flags |= ChainFlag.MODIFIED
    with pytest.raises(Interrupted, match="node 2"):
        cluster.sim.run("task 2", cluster.resync(2).run())
    assert cluster.failures.causes == {2: Cause.STALL}


@pytest.mark.claims("C92", "C97")
def test_a_file_that_took_the_name_of_one_written_together_with_it_is_copied_with_its_data() -> None:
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
