"""A write that has its turn does not spend its timeout on nodes that it does not need."""

import pytest

from hammer2_cluster.core.retry import FAIL, WAIT, Patience, fail_after
from hammer2_cluster.device.faults import Fault, Kind
from hammer2_cluster.filesystem.directory import UnavailableError
from hammer2_cluster.operations.locking import lock, unlock
from hammer2_cluster.replication.control import Copying
from hammer2_cluster.replication.failures import ROOT
from hammer2_cluster.replication.resync import is_out_of_step
from hammer2_cluster.replication.sessions import DOUBLINGS_OF_A_COPY, LOST
from hammer2_cluster.runners.simulated import Stuck
from hammer2_spec.vocabulary import Resolve
from tests.support.cluster_kit import GRACE, Cluster, nothing

SHORT = 20
"""Less than half the grace period."""


def ticks_of_a_write(cluster: Cluster, patience: Patience, c: int = 0) -> int:
    began = cluster.sim.now
    cluster.sim.run(c, cluster.ons[c].perform(lambda: cluster.put(c, b"k", b"x"), LOST, patience))
    return cluster.sim.now - began


def in_step(cluster: Cluster) -> Cluster:
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    return cluster


def test_the_only_node_asks_for_no_turn_to_copy() -> None:
    cluster = Cluster(1, watched=True)
    for _ in range(3):
        assert ticks_of_a_write(cluster, WAIT) == 0
    cluster.sim.settle()
    assert cluster.watchers[0].is_idle
    assert not cluster.watchers[0].trouble


@pytest.mark.claims("C02", "C85")
@pytest.mark.parametrize("c", [0, 1], ids=["in the same session", "in a new one"])
@pytest.mark.parametrize("n", [2, 3], ids=["master", "slave"])
def test_a_node_that_hangs_fails_no_write_whose_timeout_is_shorter_than_a_grace(n: int, c: int) -> None:
    cluster = in_step(Cluster(slaves=1, clients=2, watched=True))
    cluster.devices[n].faults.append(Fault(Kind.HANG))
    for _ in range(3):
        assert ticks_of_a_write(cluster, fail_after(SHORT), c) < SHORT


@pytest.mark.parametrize("copies", [1, 3, 4])
def test_a_write_keeps_as_much_of_its_timeout_as_it_gives_to_each_copy(copies: int) -> None:
    cluster = in_step(Cluster())
    cluster.control.writers.extend(map(Copying, range(copies)))
    assert ticks_of_a_write(cluster, fail_after(SHORT)) == SHORT * copies // (copies + 1)


def test_a_copy_that_is_cut_off_has_twice_as_long_at_its_next_turn_up_to_a_limit() -> None:
    cluster = in_step(Cluster())
    for doublings in (*range(DOUBLINGS_OF_A_COPY + 1), DOUBLINGS_OF_A_COPY):
        cluster.control.writers.append(Copying(2))
        assert ticks_of_a_write(cluster, WAIT) == GRACE << doublings


def test_a_copy_keeps_no_turn_when_the_session_has_ended() -> None:
    cluster = in_step(Cluster(watched=True))
    sim = cluster.sim
    cluster.failures.disconnected(2)
    sim.start(0, cluster.sessions[0].write(lambda: cluster.ons[0].wait(bool, "ever")))
    sim.exhaust()
    cluster.failures.returned(2)
    sim.exhaust()
    assert cluster.control.writers == [0, Copying(2)]
    sim.cancel(0)
    sim.exhaust()
    assert not cluster.control.writers


@pytest.mark.claims("C05")
def test_who_does_not_wait_is_told_at_once_that_most_masters_are_away() -> None:
    cluster = in_step(Cluster(watched=True))
    for n in (0, 1):
        cluster.failures.disconnected(n)
    for _ in ("in its session", "without one"):
        with pytest.raises(UnavailableError, match="too few masters"):
            ticks_of_a_write(cluster, FAIL)
    assert cluster.sim.now == 0
    assert cluster.failures.is_mounted(2)


def test_what_cannot_be_read_stays_queued_if_a_session_stamps_the_node_before_any_pass() -> None:
    cluster = Cluster(tasks=3)
    cluster.failures.cannot_be_read(2, ROOT)
    cluster.sim.start("task 2", cluster.resync(2).run())
    assert not is_out_of_step(in_step(cluster).control, 2)
    assert cluster.failures.queue == {2: ROOT}


def test_who_waits_for_a_lock_that_is_kept_is_called_stuck_though_time_passes() -> None:
    cluster = in_step(Cluster(clients=2))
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
def test_a_slow_node_with_a_bad_block_is_not_taken_out_again_and_again_while_a_session_recovers(masters: int) -> None:
    cluster = in_step(Cluster(masters, watched=True))
    cluster.sessions[0].end()
    cluster.failures.cannot_be_read(1, ROOT)
    cluster.sim.exhaust()
    cluster.devices[1].faults.append(Fault(Kind.SLOW, ticks=1))
    assert ticks_of_a_write(cluster, FAIL) < GRACE
    cluster.sim.settle()
    assert cluster.control.taken["Disconnect"] <= 2
    assert not cluster.failures.queue
