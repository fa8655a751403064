"""Thread races within one step, which the simulator cannot schedule, are forced here."""

from collections.abc import Callable

import pytest

from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.replication.resynchronization.resync import Interrupted, Resync
from hammer2_cluster.storage.tree.volume import Volume
from tests.support.cluster_kit import Cluster

TASK = "task 2"


@pytest.fixture
def cluster() -> Cluster:
    """Return a cluster whose node 2 has missed a write and is remounted."""
    cluster = Cluster(tasks=3)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"c", b"new"))
    cluster.mount_again(2)
    cluster.sim.settle()
    return cluster


def just_before(patch: pytest.MonkeyPatch, owner: type, method: str, happens: Callable[[], object]) -> None:
    original = getattr(owner, method)

    def late(*arguments: object) -> object:
        happens()
        return original(*arguments)

    patch.setattr(owner, method, late)


def test_pass_cancelled_while_pinning_its_snapshot_leaves_no_pin(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    just_before(monkeypatch, Volume, "pin", lambda: cluster.sim.cancel(TASK))
    with pytest.raises(Cancelled):
        cluster.sim.run(TASK, cluster.resync(2).run())
    assert not any(cluster.failures.root(n).volume.pins for n in range(3))


def test_error_of_a_late_step_does_not_reach_the_next_pass(cluster: Cluster) -> None:
    cluster.sim.start(TASK, cluster.resync(2).run())
    cluster.sim.cancel(TASK)  # its first step is still queued, and will find that the pass is over
    cluster.sim.run(TASK, cluster.resync(2).run())
    assert cluster.control.state.nodes[2].eligible


def test_pass_is_interrupted_if_its_session_ends_after_choosing_a_source(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    at_each_look = [lambda: None, cluster.sessions[0].end]
    just_before(monkeypatch, Resync, "_candidates", lambda: at_each_look.pop(0)())  # noqa: PLW0108 - pops another one on each call
    with pytest.raises(Interrupted, match="there is no node to copy from"):
        cluster.sim.run(TASK, cluster.resync(2).run())


def test_write_failure_after_the_session_ended_still_disables_the_node(cluster: Cluster) -> None:
    cluster.sessions[0].end()
    cluster.failures.write_failed(0, 1)
    assert not cluster.failures.is_mounted(1)
    assert not cluster.control.state.nodes[1].eligible


@pytest.fixture
def two_clients() -> Cluster:
    """Return a cluster whose slave has missed a write of client 1, and is away."""
    cluster = Cluster(slaves=1, clients=2, tasks=4)
    cluster.sim.run(1, cluster.put(1, b"c", b"old"))
    cluster.failures.disconnected(3)
    cluster.sim.settle()
    return cluster


def test_pass_of_an_earlier_session_admits_no_node_after_the_restamp(two_clients: Cluster) -> None:
    cluster, sim = two_clients, two_clients.sim
    cluster.mount_again(3)
    sim.start("task 3", cluster.resync(3).run())
    while not cluster.control.taken["SyncBegin"]:
        sim.happen()
    sim.paused.add("task 3")
    sim.run(0, cluster.sessions[0].open())
    sim.paused.clear()
    sim.settle()
    assert cluster.control.now.node(3).durable_tid == cluster.control.now.client(0).tid


def test_write_does_not_wait_for_a_node_that_the_restamp_has_passed_over(two_clients: Cluster) -> None:
    def without_news_of_the_slave(events):
        return next(event for event in events if (event.what, event.node, event.client) != ("answer", 3, 0))

    cluster, sim = two_clients, two_clients.sim
    sim.start(0, cluster.sessions[0].open())
    sim.paused.add(0)
    cluster.mount_again(3)
    sim.run("task 3", cluster.resync(3).run())
    sim.paused.clear()
    while not sim.has_ended(0):
        sim.happen(without_news_of_the_slave)
    assert cluster.control.may("Deliver", 0, 3), "the slave takes writes, and lacks the restamp"
    sim.run(0, cluster.put(0, b"c", b"new"))
    assert sim.now == 0, "another client would have preempted this one after the grace period"
    assert sim.run(0, cluster.get(0, b"c")) == b"new"
