"""Locks on the soft members of a reference cluster."""

import pytest
from icontract import ViolationError

from hammer2_cluster.reference import (
    LockState,
    NoQuorumError,
    ReferenceCluster,
    RestartedError,
    StoreError,
    UnknownOutcomeError,
    WouldBlockError,
)

SOFT_MASTER, SOFT_SLAVE = 1, 2


@pytest.fixture
def cluster():
    with ReferenceCluster(masters=1, soft_masters=1, soft_slaves=1) as cluster:
        yield cluster


@pytest.mark.claims("C37", "C38")
def test_a_soft_lock_has_the_focus_and_the_flags_of_resolve(cluster):
    cluster.fail(0)
    with cluster.lock(soft=SOFT_MASTER) as file, cluster.lock(1, soft=SOFT_SLAVE, shared=True) as other:
        file.modify(b"soft")
        assert (file.focus, {"WRSOFT", "RDSOFT"} <= {*file.flags}) == (SOFT_MASTER, True)
        assert (other.focus, other.data, "WRSOFT" in other.flags) == (SOFT_SLAVE, b"", False)
        with pytest.raises(ViolationError):
            other.modify(b"no")
    assert cluster.pending(SOFT_MASTER) == {b"file": b"soft"}
    for error, call in [
        (NoQuorumError, cluster.lock),
        (NoQuorumError, lambda: cluster.merge(SOFT_MASTER)),
        (StoreError, lambda: cluster.lock(soft=SOFT_SLAVE)),
    ]:
        with pytest.raises(error):
            call()


def test_a_write_replaces_the_content_that_its_lock_has_shown(cluster):
    with cluster.lock(soft=SOFT_MASTER) as file:
        with cluster.lock(1) as hard:
            hard.modify(b"hard")
        assert not cluster.resync(SOFT_MASTER)
        for call in (cluster.lock, lambda: cluster.lock(1, soft=SOFT_MASTER), lambda: cluster.merge(SOFT_MASTER, 1)):
            with pytest.raises(WouldBlockError):
                call()
        file.modify(b"soft")
    [(_, copy)] = cluster.merge(SOFT_MASTER)
    assert cluster.entries(0) == cluster.entries(SOFT_MASTER) == {b"file": b"hard", copy: b"soft"}


@pytest.mark.parametrize("reads", ["never", "before", "after"])
def test_a_write_replaces_only_what_its_client_has_read(cluster, reads):
    def read():
        with cluster.lock(soft=SOFT_MASTER, shared=True) as file:
            return file.data

    if reads == "before":
        read()
    with cluster.lock(1) as hard:
        hard.modify(b"theirs")
    assert cluster.resync(SOFT_MASTER)
    if reads == "after":
        read()
    for content in (b"draft", b"mine"):
        with cluster.lock(soft=SOFT_MASTER) as file:
            file.modify(content)
    cluster.merge(SOFT_MASTER)
    assert sorted(cluster.entries(0).values()) == ([b"mine"] if reads == "after" else [b"mine", b"theirs"])


@pytest.mark.parametrize(
    ("strike", "error"),
    [
        (lambda cluster: cluster.fail(SOFT_MASTER), StoreError),
        (lambda cluster: cluster.fail(SOFT_MASTER, during="header"), UnknownOutcomeError),
        (ReferenceCluster.restart, RestartedError),
    ],
)
def test_a_failure_ends_a_soft_lock(cluster, strike, error):
    with pytest.raises(error), cluster.lock(soft=SOFT_MASTER) as file:  # noqa: PT012 - the end of the block raises
        file.modify(b"soft")
        strike(cluster)
    with pytest.raises(error):
        file.unlock()
    assert (file.state, cluster.soft_locks, cluster.pending(SOFT_MASTER)) == (LockState.FAILED, [], {})


def test_a_rollback_accepts_the_loss_of_a_soft_lock():
    with ReferenceCluster(1, soft_masters=1) as cluster:
        with cluster.lock(soft=1) as file:
            cluster.fail(1)
            file.rollback()
        assert file.state == "failed"
