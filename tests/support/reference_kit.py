"""Check that the reference cluster is healthy."""

from hammer2_proofs.original.interleavings.cluster.interface.outcomes import expect_health


def assert_healthy(cluster):
    """All nodes are in sync and equal, and the cluster serves a writer."""
    expect_health(cluster)
    cluster.lock_directory().unlock()


def bring_back(cluster, node):
    cluster.reconnect(node)
    assert cluster.resync(node)
    assert_healthy(cluster)
