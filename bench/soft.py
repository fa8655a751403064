"""The cost of a merge beside a ``put_many`` of the same files, and its memory for pending files of two sizes."""

import os
import statistics
import tempfile
import time
import tracemalloc
from collections.abc import Iterator
from pathlib import Path

import hammer2_cluster
from bench import Figure

FILES = 1000
ROUNDS = 3
SOFT_MASTER = 3
LARGE_BYTES = 64 << 20
"""More than the write queues and the caches hold, so that both merges fill them."""


def _opened(directory: Path, size: int = 64 << 20) -> hammer2_cluster.Cluster:
    """Return a new store without a healer, which would merge by itself."""
    hammer2_cluster.create(directory, soft_masters=1, size=size).close()
    return hammer2_cluster.open(directory, auto_resync=False)


def _seconds(directory: Path) -> tuple[float, float, float]:
    """Return the time of a put_many that the soft master has followed, of one soft write, and of the merge."""
    files = {f"file {number}": os.urandom(100) for number in range(FILES)}
    with hammer2_cluster.create(directory / "ordinary", soft_masters=1) as cluster:
        began = time.perf_counter()
        cluster.put_many(files)
        put_many = time.perf_counter() - began
    with _opened(directory / "merged") as cluster:
        soft = cluster.soft(SOFT_MASTER)
        began = time.perf_counter()
        for name, content in files.items():
            soft.put(name, content)
        written = time.perf_counter()
        soft.merge()
        merge = time.perf_counter() - written
        if soft.pending() or cluster.names() != sorted(files):
            raise AssertionError("the merge has left out files")
    return put_many, (written - began) / FILES, merge


def _peak_bytes_of_merge(directory: Path, size: int) -> int:
    with _opened(directory, size=2 << 30) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("large", (os.urandom(1 << 20) for _ in range(size >> 20)))
        tracemalloc.start()
        try:
            soft.merge()
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()


def figures() -> Iterator[Figure]:
    """Measure on local images."""
    rounds = []
    for _ in range(ROUNDS):
        with tempfile.TemporaryDirectory() as directory:
            rounds.append(_seconds(Path(directory)))
    yield Figure("soft write of 100 bytes", 1000 * statistics.median(write for _, write, _ in rounds), "ms")
    ratio = statistics.median(merge / put_many for put_many, _, merge in rounds)
    yield Figure(f"merge of {FILES:,} small writes, compared with their put_many", ratio, "times", at_most=2)
    peaks = []
    for size in (LARGE_BYTES, 8 * LARGE_BYTES):
        with tempfile.TemporaryDirectory() as directory:
            peaks.append(_peak_bytes_of_merge(Path(directory), size))
    yield Figure(f"peak memory of a merge of {8 * LARGE_BYTES >> 20} MiB", peaks[1] / 2**20, "MiB")
    yield Figure("the same, compared with an eighth of that size", peaks[1] / peaks[0], "times", at_most=1.25)
