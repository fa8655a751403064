"""The round trips of a small get after another client's put, on nodes 100 ms away."""

import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import hammer2_cluster
from bench import Figure
from bench._nodes import Proxy, served

ROUND_TRIP_SECONDS = 0.1
GETS = 10
FILE_BYTES = 3000
"""Too large for the inode, so that a data block is read too."""


def _round_trips(writer: hammer2_cluster.Cluster, reader: hammer2_cluster.Cluster, name: str) -> float:
    """Return the time of a get in round trips. Requests that travel together count once, and the CPU counts too."""
    content = os.urandom(FILE_BYTES)
    writer.put(name, content)
    started = time.perf_counter()
    if reader.get(name) != content:
        raise AssertionError("the get returned other bytes")
    seconds = time.perf_counter() - started
    time.sleep(2 * ROUND_TRIP_SECONDS)  # the unlock is on its way
    return seconds / ROUND_TRIP_SECONDS


def figures() -> Iterator[Figure]:
    """Measure three node processes, which the reader reaches through proxies."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        near, far = Path(name) / "near", Path(name) / "far"
        for number, node in enumerate(stack.enter_context(served(near))):
            proxy = stack.enter_context(closing(Proxy(node.address)))
            hammer2_cluster.attach(far, number, proxy.address)
            proxy.delay = ROUND_TRIP_SECONDS
        writer = stack.enter_context(hammer2_cluster.open(near))
        reader = stack.enter_context(hammer2_cluster.open(far))
        reader.names()
        for files in (GETS, 1000):
            writer.put_many({f"file {number}": b"old" for number in range(files)})
            trips = [_round_trips(writer, reader, f"file {number * files // GETS}") for number in range(GETS)]
            mean = sum(trips) / GETS
            yield Figure(f"get after another client's put, among {files:,} files", mean, "round trips", at_most=6)
