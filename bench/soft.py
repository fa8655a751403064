"""The time, memory and traffic of a merge, and the delay that the healer adds to a soft write."""

import os
import statistics
import subprocess
import sys
import tempfile
import time
import tracemalloc
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext
from pathlib import Path

import hammer2_cluster
from bench import Figure
from bench._nodes import NodeProcess, Proxy

STORE = (sys.executable, "-m", "hammer2_oracle", "store")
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


@contextmanager
def _laptop(mebibytes: int, *, is_current: bool) -> Iterator[tuple[Path, list[Proxy]]]:
    """Yield a store with files of 1 MiB, a local soft master, and masters behind proxies."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        with _opened(directory, size=256 << 20) as cluster:
            for number in range(mebibytes):
                cluster.put(f"file {number}", os.urandom(1 << 20))
            if is_current:
                cluster.soft(SOFT_MASTER).merge()
        proxies = []
        for master in range(SOFT_MASTER):
            node = NodeProcess(directory / f"{master}.img")
            stack.callback(node.kill)
            proxies.append(stack.enter_context(closing(Proxy(node.address))))
            hammer2_cluster.attach(directory, master, proxies[-1].address)
        yield directory, proxies


def _downloads(mebibytes: int) -> Iterator[Figure]:
    with _laptop(mebibytes, is_current=True) as (directory, proxies):
        subprocess.run([*STORE, "get", directory, "file 0", os.devnull, f"--soft={SOFT_MASTER}"], check=True)
        for change, words in ("one byte", ("put", directory, "-", "note")), ("a removal", ("rm", directory, "file 0")):
            subprocess.run([*STORE, *words, f"--soft={SOFT_MASTER}"], input=b"x", check=True)
            before = sum(proxy.reply_bytes for proxy in proxies)
            subprocess.run([*STORE, "merge", directory], check=True)
            downloaded = (sum(proxy.reply_bytes for proxy in proxies) - before) / 2**20
            if hammer2_cluster.status(directory).pending:
                raise AssertionError("the merge has left out a write")
            yield Figure(f"download to merge {change} into {mebibytes} MiB", downloaded, "MiB", at_most=2)


def _longest_soft_write(*, has_watcher: bool) -> float:
    """Write now and then, while the cluster's healer, or ``resync --watch``, copies over a slow link."""
    with _laptop(12, is_current=False) as (directory, proxies), ExitStack() as stack:
        for proxy in proxies:
            proxy.delay = 0.1
        cluster = None
        if has_watcher:
            watcher = subprocess.Popen([*STORE, "resync", "--watch", directory], stderr=subprocess.DEVNULL)
            stack.callback(stack.enter_context(watcher).kill)
        else:
            cluster = stack.enter_context(hammer2_cluster.open(directory))
        seconds = []
        for _ in range(7):
            time.sleep(3)
            began = time.perf_counter()
            with nullcontext(cluster) if cluster else hammer2_cluster.open(directory, auto_resync=False) as client:
                client.soft(SOFT_MASTER).put("note", b"x")
            seconds.append(time.perf_counter() - began)
        return max(seconds)


def figures() -> Iterator[Figure]:
    """Measure the traffic and the delay with served masters, and the rest on local images."""
    for mebibytes in (20, 200):
        yield from _downloads(mebibytes)
    for healer, has_watcher in ("the healer", False), ("resync --watch", True):
        yield Figure(
            f"longest soft write beside {healer}", _longest_soft_write(has_watcher=has_watcher), "s", at_most=1
        )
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
