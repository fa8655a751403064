"""Closing keeps to the cluster's timeout."""

import hammer2_cluster as h2
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.timed_device import Timeouts
from tests.support.network_kit import GatedDevice, Queued


def test_close_leaves_a_stopped_node_behind_at_the_timeout():
    with h2.create(size=1 << 20) as made:
        devices = [*map(GatedDevice, made._connection.media.devices)]  # noqa: SLF001 - formatted devices
    media = Queued(devices)
    media.timeouts = Timeouts(answer=86_400)  # so that only the cluster's timeout can end the wait
    cluster = Cluster(Connection(media), timeout=0.2)
    cluster.put("file", b"old", timeout=60)
    media.queues[2].drain()
    devices[2].open.clear()
    try:
        cluster.put("file", b"new", timeout=60)
        cluster.close()
    finally:
        devices[2].open.set()
    assert 2 in cluster.warnings
    with Cluster(Connection(Queued(devices))) as reopened:
        assert reopened.get("file") == b"new"
