"""The states in which the reference and its invariants must agree."""

from contextlib import closing
from itertools import count, product

import pytest

from hammer2_cluster.original import votes
from hammer2_cluster.reference import (
    NodeState,
    NoQuorumError,
    ReferenceCluster,
    UnknownOutcomeError,
    WouldBlockError,
    operations,
)
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine
from hammer2_proofs.original.interleavings.cluster.trees.calls import Caller
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT
from hammer2_proofs.original.interleavings.cluster.trees.reading import trees_under
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.rules import MESSAGES_BEFORE_A_CUT
from hammer2_proofs.original.interleavings.subject import Step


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
@pytest.mark.parametrize("masters", [3, 4, 5])
@pytest.mark.parametrize("phase", ["blocks", "header", "confirmation", "reply"])
def test_a_bare_majority_heals_after_a_commit_that_missed_a_late_master(masters, phase):
    with ReferenceCluster(masters) as cluster:
        with cluster.lock_read_only(client=1):
            file = cluster.lock()
            file.modify(b"new")
            for node in range(1, (masters + 1) // 2):
                cluster.fail(node, during=phase)
            with pytest.raises(UnknownOutcomeError):
                file.unlock()
        assert cluster.nodes[0].state is NodeState.OUT_OF_SYNC
        assert cluster.resync(0)
        assert cluster.lock().data == b"new"


def test_the_machine_reports_a_node_in_sync_that_a_failed_session_has_left_ahead():
    machine = InterleavingMachine()
    machine.start(Bounds())
    bug = Edit("hammer2_cluster.reference.stepping:SteppedEngine.is_in_sync", "as_far >= majority(setup)", "True")
    with closing(machine.cluster), injected(bug):
        for node in (0, 1):
            machine.fail(node=node, during="blocks")
        machine.lock(client=1)
        machine.unlock(client=1)  # otherwise it waits, and begins another session
        machine.check()
        for node in (0, 1):
            machine.reconnect(node=node)
        with pytest.raises(AssertionError, match="a_node_in_sync_is_at_the_quorums_tid"):
            machine.check()


def test_the_machine_reports_a_node_in_sync_that_needs_a_copy():
    machine = InterleavingMachine()
    machine.start(Bounds(extras=("read_only",)))
    bug = Edit("hammer2_cluster.reference.stepping:SteppedEngine.is_in_sync", "master.durable_tid > tid", "False")
    with closing(machine.cluster), injected(bug):
        machine.lock_read_only(client=1)
        machine.lock(client=0)
        machine.modify(client=0)
        machine.fail(node=1, during="header")
        machine.unlock(client=0)
        machine.check()
        machine.unlock(client=1)
        with pytest.raises(AssertionError, match="no_node_in_sync_needs_a_copy"):
            machine.check()


def test_a_refused_lock_says_how_many_masters_need_a_copy():
    with ReferenceCluster(5) as cluster:
        for node in range(4):
            cluster.fail(node, during="blocks")
        with pytest.raises(UnknownOutcomeError), cluster.lock() as file:
            file.modify(b"new")
        for node in range(4):
            cluster.reconnect(node)
        with pytest.raises(WouldBlockError, match="2 of the nodes 0, 1, 2, 3 "):
            cluster.lock()
        assert [cluster.resync(0), cluster.resync(1)] == [False, True]
        assert cluster.lock().data == b"new"


@pytest.mark.slow
def test_a_rollback_beside_a_reader_leaves_the_masters_in_sync_at_one_tid():
    machine = InterleavingMachine()
    machine.start(Bounds(extras=("rollback", "operations", "read_only", "cache")))
    with closing(machine.cluster):
        machine.lock_read_only(client=0)
        machine.lock_directory(client=1)
        machine.fail(node=1, during="confirmation")
        machine.rollback(client=1)
        machine.unlock(client=0)
        assert [(node.state, node.epoch) for node in machine.cluster.nodes[:3]] == [(NodeState.IN_SYNC, 2)] * 3
        machine.resync(node=3)
        machine.recover()


@pytest.mark.slow
def test_the_lost_session_of_a_reader_does_not_decide_which_nodes_are_in_sync():
    with ReferenceCluster(4, soft_masters=2) as cluster:
        cluster.fail(0)
        cluster.lock(client=1).unlock()
        cluster.reconnect(0)
        cluster.lock_read_only(client=1)
        cluster.resync(5, halfway=True)
        cluster.lock(client=0, queue=True).unlock()
        in_sync = [number for number, node in enumerate(cluster.nodes) if node.state is NodeState.IN_SYNC]
        assert tuple(in_sync) == cluster.resolve().quorum == (1, 2, 3)
        assert not cluster.resync(5)


@pytest.mark.long
@pytest.mark.parametrize(
    ("extra", "lock", "write"),
    [
        ("sizes", "lock", Step.of("modify", client=0)),
        ("entries", "lock_directory", Step.of("create", client=0, entries=1)),
        ("trees", "lock_directory", Step.of("change", client=0, change=("edit", (ROOT,), None))),
    ],
)
def test_the_loss_of_the_quorum_at_any_message_of_a_write_raises_no_alarm(extra, lock, write):
    for node, messages in product(range(2), MESSAGES_BEFORE_A_CUT):
        machine = InterleavingMachine()
        machine.start(Bounds(masters=2, clients=1, extras=(extra, "links", "cuts")))
        steps = [Step.of(lock, client=0), Step.of("cut", node=node, after=messages), write]
        assert not isinstance(machine.replay((), prepared=steps, recovers=False), Failure)


def scan(lock):
    assert len(trees_under(lock).below) == 2


def snapshot_of_a_snapshot(lock):
    assert not lock.call(operations.snapshot, Caller(lock).element_at((operations.dirhash(b"low"),)), "higher")


def lose_the_focus_at_every_message(call):
    for messages in count():
        with ReferenceCluster(3, links=True) as cluster:
            with cluster.lock_directory() as lock:
                assert not lock.call(operations.snapshot, lock.cluster, "low")
            with cluster.lock_directory() as lock:
                cluster.cut(lock.focus, after=messages)
                call(lock)
                if cluster.planned_cuts:
                    break
    return messages


@pytest.mark.slow
@pytest.mark.parametrize("call", [scan, snapshot_of_a_snapshot])
def test_a_call_outside_the_pfs_is_served_after_the_loss_of_its_focus(call):
    assert lose_the_focus_at_every_message(call) > 10


@pytest.mark.slow
def test_a_vote_that_fails_again_after_that_loss_is_reported(monkeypatch):
    winners = votes.winners

    def needing_every_super_root(roster, voters, answers, focus):
        return set() if roster.nmasters is None and len(voters) == 2 else winners(roster, voters, answers, focus)

    monkeypatch.setattr(votes, "winners", needing_every_super_root)
    with pytest.raises(NoQuorumError):
        lose_the_focus_at_every_message(scan)
