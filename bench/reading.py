"""A download with one distant node, compared with one without. Node 0 is the focus."""

import os
import statistics
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import hammer2_cluster
from bench import Figure
from bench._nodes import Proxy, served

FILE_BYTES = 6 << 20
DISTANCE_SECONDS = 0.1
DOWNLOADS = 20


def _mean_seconds(cluster: hammer2_cluster.Cluster, content: bytes) -> float:
    """The mean includes the reads that find out that a node is slow, and those that try it again."""
    seconds = []
    for _ in range(DOWNLOADS):
        started = time.perf_counter()
        if cluster.get("file") != content:
            raise AssertionError("the download returned other bytes")
        seconds.append(time.perf_counter() - started)
    return statistics.mean(seconds)


def figures() -> Iterator[Figure]:
    """Measure three node processes behind proxies."""
    content = os.urandom(FILE_BYTES)
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        store = Path(name) / "store"
        proxies = [stack.enter_context(closing(Proxy(node.address))) for node in stack.enter_context(served(store))]
        for node, proxy in enumerate(proxies):
            hammer2_cluster.attach(store, node, proxy.address)
        with hammer2_cluster.open(store) as cluster:
            cluster.put("file", content)
        for node, role in ((0, "the focus"), (2, "another master")):
            with hammer2_cluster.open(store) as cluster:
                near = _mean_seconds(cluster, content)
                proxies[node].delay = DISTANCE_SECONDS
                ratio = _mean_seconds(cluster, content) / near
                proxies[node].delay = 0
            yield Figure(
                f"download of {FILE_BYTES >> 20} MiB with {role} 100 ms away, of usual", ratio, "x", at_most=1.5
            )
