"""The search of short sequences, and the states in which the reference and its invariants must agree."""

from contextlib import closing

import pytest

from hammer2_cluster.reference import NodeState, NoQuorumError, ReferenceCluster, WouldBlockError
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine
from hammer2_proofs.original.interleavings.classes.sequences import SMALLEST, Reached, search_sequences
from hammer2_proofs.original.interleavings.trees.reading import trees_under


@pytest.fixture
def a_node_ahead_is_in_sync(monkeypatch):
    monkeypatch.delattr(SteppedEngine, "is_in_sync")


@pytest.mark.parametrize("shape", SMALLEST)
@pytest.mark.parametrize("depth", [0, pytest.param(2, marks=pytest.mark.long)])
def test_the_short_sequences_raise_no_alarm(shape, depth):
    assert isinstance(search_sequences(SMALLEST[shape], depth), Reached)


@pytest.mark.slow
@pytest.mark.usefixtures("a_node_ahead_is_in_sync")
def test_the_short_sequences_find_a_slave_that_counts_as_in_sync_after_a_failed_session():
    failure = search_sequences(SMALLEST["a master and a slave"], depth=2)
    assert len(failure.steps) <= 3
    with pytest.raises(AssertionError, match="a_node_in_sync_is_at_the_quorums_tid"):
        exec(failure.program, {})  # noqa: S102 - our own output


def test_no_node_that_a_failed_session_has_left_ahead_is_in_sync():
    with ReferenceCluster(3, slaves=1) as cluster:
        for node in (0, 1):
            cluster.fail(node, during="blocks")
        with pytest.raises(NoQuorumError):
            cluster.lock(client=1)
        for node in (0, 1):
            cluster.reconnect(node)
        assert cluster.resolve().quorum == (0, 1)
        assert [node.state for node in cluster.nodes[2:]] == [NodeState.OUT_OF_SYNC] * 2
        with pytest.raises(WouldBlockError, match=r"node 0 or 1 \("):
            cluster.lock()
        assert cluster.resync(0)
        assert [node.state for node in cluster.nodes[2:]] == [NodeState.IN_SYNC] * 2


@pytest.mark.slow
def test_two_masters_at_different_tids_are_no_majority_in_sync():
    machine = InterleavingMachine()
    machine.start(Bounds(extras=("rollback", "operations", "read_only", "cache")))
    with closing(machine.cluster):
        machine.lock_read_only(client=0)
        machine.lock_directory(client=1)
        machine.fail(node=1, during="confirmation")
        machine.rollback(client=1)
        machine.unlock(client=0)
        assert sum(node.state is NodeState.IN_SYNC for node in machine.cluster.nodes[:3]) == 1
        machine.resync(node=3)
        machine.recover()


@pytest.mark.slow
def test_a_scan_of_the_super_roots_survives_the_loss_of_their_focus_at_every_message():
    for messages in range(1000):
        with ReferenceCluster(3, links=True) as cluster, cluster.lock_directory() as lock:
            expected = trees_under(lock)
            cluster.cut(lock.focus, after=messages)
            assert trees_under(lock) == expected
            if cluster.planned_cuts:
                break
    assert 0 < messages < 999
