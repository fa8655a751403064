"""A commit that reaches no node leaves its changes in their memory. No later flush may store them."""

from functools import cache
from itertools import count

import pytest

from hammer2_cluster.reference import FILE_NAME, UnknownOutcomeError, WouldBlockError, operations
from hammer2_cluster.reference.inspection import ClusterOnImages, StrictCluster, disks_of
from hammer2_proofs.original.interleavings.cluster.trees.calls import make
from hammer2_proofs.original.interleavings.cluster.trees.choices import changes_of
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT, Draft, first_version
from hammer2_proofs.original.interleavings.cluster.trees.search import MASTERS, SERIALS_OF_A_START, STARTS, Run

LATE, PROMPT, FAILED = MASTERS


@cache
def with_a_snapshot():
    with StrictCluster(len(MASTERS), clients=1) as cluster:
        run = Run(cluster, first_version(len(MASTERS)), count())
        for change in STARTS["a deep snapshot"].changes:
            run.commit([change], MASTERS)
        return [disk.durable for disk in disks_of(cluster)], run.trees


def kinds_of_change():
    """One change for each verb, at a root or below one, in the live tree or beside it."""
    kinds = {}
    for change in changes_of(Draft.of(with_a_snapshot()[1])):
        place = change.argument if change.verb in ("rename", "attach") else change.path
        kinds.setdefault((change.verb, len(change.path) == 1, change.path[0] == ROOT, place[0] == ROOT), change)
    return list(kinds.values())


def leave_undelivered(change, *, late_for_the_next_session, links=False):
    images, trees = with_a_snapshot()
    with ClusterOnImages(images, masters=len(MASTERS), links=links) as cluster:
        serials = count(SERIALS_OF_A_START)
        run = Run(cluster, trees, serials)
        reader = cluster.lock_read_only(client=1)
        lock = cluster.lock_directory()
        make(lock, Draft.of(trees), change, serials)
        lock.read(FILE_NAME)
        assert list(cluster.late_nodes) == [LATE]
        cluster.fail(FAILED)
        with pytest.raises(UnknownOutcomeError):
            lock.unlock()
        cluster.reconnect(FAILED)
        if late_for_the_next_session:
            with pytest.raises(WouldBlockError):
                cluster.lock()
        reader.unlock()
        for node in 2 * MASTERS:
            cluster.resync(node)
        run.commit([], MASTERS)
        run.require_health()


@pytest.mark.slow
@pytest.mark.parametrize("links", [False, True])
@pytest.mark.parametrize("is_late", [False, True], ids=["restamped", "resynchronized"])
def test_no_node_stores_an_undelivered_change(is_late, links):
    changes = kinds_of_change()
    assert {change.path[0] == ROOT for change in changes} == {False, True}
    for change in changes:
        leave_undelivered(change, late_for_the_next_session=is_late, links=links)


@pytest.mark.parametrize("links", [False, True])
def test_a_late_node_that_refuses_an_edit_of_the_root_keeps_its_vote(links):
    with StrictCluster(len(MASTERS), links=links) as cluster:
        reader = cluster.lock_read_only(1)
        directory = cluster.lock_directory(0)
        directory.entries()  # waits at the reader's node
        assert cluster.late_nodes == [LATE]
        assert directory.call(operations.modify, directory.cluster, 0) == 0
        cluster.fail(FAILED, during="write")
        with pytest.raises(UnknownOutcomeError):
            directory.unlock()
        cluster.reconnect(FAILED)
        reader.unlock()  # the edit reaches the late node after its session has ended
        assert cluster.nodes[LATE].tid == cluster.nodes[FAILED].tid != cluster.nodes[PROMPT].tid
        assert cluster.resolve().quorum == (LATE, FAILED)
