"""Thread races within one step, which the simulator cannot schedule, are forced here."""

from collections.abc import Callable

import pytest

from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.store.replication.resynchronization.resync import Interrupted, Resync
from hammer2_cluster.store.tree.volume import Volume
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
