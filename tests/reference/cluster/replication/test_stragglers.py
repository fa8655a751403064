"""A write that has its turn does not spend its timeout on nodes that it does not need."""

import pytest

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.retry import FAIL, WAIT, RetryPolicy, fail_after
from hammer2_cluster.original.locking import lock, unlock
from hammer2_cluster.replication.failure.failures import ROOT
from hammer2_cluster.replication.resynchronization.resync import is_out_of_sync
from hammer2_cluster.replication.session.sessions import LOST
from hammer2_cluster.replication.session.turn_taking import DOUBLINGS_OF_A_COPY
from hammer2_cluster.replication.state.writer_queue import Copying
from hammer2_cluster.runners.simulated import Stuck
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_spec.vocabulary import Resolve
from tests.support.cluster_kit import GRACE, Cluster, nothing

SHORT = 20
"""Less than half the grace period."""


def ticks_of_a_write(cluster: Cluster, policy: RetryPolicy, c: int = 0) -> int:
    began = cluster.sim.now
    cluster.sim.run(c, cluster.ons[c].perform(lambda: cluster.put(c, b"k", b"x"), LOST, policy))
    return cluster.sim.now - began


def in_sync(cluster: Cluster) -> Cluster:
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    return cluster


def test_single_node_never_queues_for_a_resync() -> None:
    cluster = Cluster(1, watched=True)
    for _ in range(3):
        assert ticks_of_a_write(cluster, WAIT) == 0
    cluster.sim.settle()
    assert cluster.watchers[0].is_idle
    assert not cluster.watchers[0].trouble


@pytest.mark.claims("C02", "C85")
@pytest.mark.parametrize("c", [0, 1], ids=["in the same session", "in a new one"])
@pytest.mark.parametrize("n", [2, 3], ids=["master", "slave"])
def test_hung_node_does_not_fail_a_write_with_a_short_timeout(n: int, c: int) -> None:
    cluster = in_sync(Cluster(slaves=1, clients=2, watched=True))
    cluster.devices[n].faults.append(Fault(Kind.HANG))
    for _ in range(3):
        assert ticks_of_a_write(cluster, fail_after(SHORT), c) < SHORT


@pytest.mark.parametrize("copies", [1, 3, 4])
def test_write_shares_its_timeout_equally_with_waiting_copies(copies: int) -> None:
    cluster = in_sync(Cluster())
    cluster.control.queue.turns.extend(map(Copying, range(copies)))
    assert ticks_of_a_write(cluster, fail_after(SHORT)) == SHORT * copies // (copies + 1)


def test_preempted_copy_gets_double_the_time_up_to_a_limit() -> None:
    cluster = in_sync(Cluster())
    for doublings in (*range(DOUBLINGS_OF_A_COPY + 1), DOUBLINGS_OF_A_COPY):
        cluster.control.queue.turns.append(Copying(2))
        assert ticks_of_a_write(cluster, WAIT) == GRACE << doublings


def test_copy_leaves_the_queue_when_the_session_ends() -> None:
    cluster = in_sync(Cluster(watched=True))
    sim = cluster.sim
    cluster.failures.disconnected(2)
    sim.start(0, cluster.sessions[0].write(lambda: cluster.ons[0].wait(bool, "ever")))
    sim.exhaust()
    cluster.failures.returned(2)
    sim.exhaust()
    assert cluster.control.queue.turns == [0, Copying(2)]
    sim.cancel(0)
    sim.exhaust()
    assert not cluster.control.queue.turns


@pytest.mark.claims("C05")
def test_fail_policy_reports_a_lost_majority_immediately() -> None:
    cluster = in_sync(Cluster(watched=True))
    for n in (0, 1):
        cluster.failures.disconnected(n)
    for _ in ("in its session", "without one"):
        with pytest.raises(UnavailableError, match="too few masters"):
            ticks_of_a_write(cluster, FAIL)
    assert cluster.sim.now == 0
    assert cluster.failures.is_mounted(2)


def test_unreadable_element_stays_queued_after_a_restamp() -> None:
    cluster = Cluster(tasks=3)
    cluster.failures.cannot_be_read(2, ROOT)
    cluster.sim.start("task 2", cluster.resync(2).run())
    assert not is_out_of_sync(in_sync(cluster).control, 2)
    assert cluster.failures.queue == {2: ROOT}


def test_waiting_for_a_held_lock_is_reported_as_stuck() -> None:
    cluster = in_sync(Cluster(clients=2))
    sim, ons, roots = cluster.sim, cluster.ons, cluster.roots
    sim.run(0, lock(ons[0], roots[0], Resolve.ALWAYS))
    sim.start(1, lock(ons[1], roots[1], Resolve.ALWAYS))
    with pytest.raises(Stuck, match="client 1 waits at node 0 for the lock"):
        sim.settle()
    sim.run(0, unlock(ons[0], roots[0]))
    sim.settle()
    assert sim.result(1) == 0
    assert not cluster.failures.queue


@pytest.mark.parametrize("masters", [2, 3])
def test_slow_node_with_a_bad_block_is_not_evicted_repeatedly_during_recovery(masters: int) -> None:
    cluster = in_sync(Cluster(masters, watched=True))
    cluster.sessions[0].end()
    cluster.failures.cannot_be_read(1, ROOT)
    cluster.sim.exhaust()
    cluster.devices[1].faults.append(Fault(Kind.SLOW, ticks=1))
    assert ticks_of_a_write(cluster, FAIL) < GRACE
    cluster.sim.settle()
    assert cluster.control.taken["Disconnect"] <= 2
    assert not cluster.failures.queue
