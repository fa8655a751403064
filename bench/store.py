"""The store's blocks per operation as the tree grows, its space, and its throughput beside SQLite."""

import os
import random
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, NamedTuple

import hammer2_cluster
from bench import ROOT, Figure
from bench._process import side_by_side
from bench._release import compared, pythons
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.objects import Blockref, ClusterItem
from hammer2_cluster.storage.device.faults import FaultyDevice
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree.deletion import delete
from hammer2_cluster.storage.tree.flush import sync
from hammer2_cluster.storage.tree.insertion import create
from hammer2_cluster.storage.tree.lookup import lookup, stored
from hammer2_cluster.storage.tree.making import format_volume, open_volume
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, Lookup, Resolve

SEED = 20150330
SIZES = (100, 1_000, 10_000, 100_000)
SAMPLES = 20
FILES = 10_000
BATCH_FILES = 100
BATCHES = 5
VOLUME_BYTES = 1 << 28
MIB = 1 << 20


MEASURE = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
"""
"""A small intermediate process, because a child inherits its parent's peak memory."""


class Tree:
    """Inodes at random keys below one super-root."""

    def __init__(self) -> None:
        self.device = FaultyDevice(MemoryDevice(VOLUME_BYTES))
        at_once(format_volume(self.device, bytes(16), bytes(16)))
        self.volume: Volume = at_once(open_volume(self.device))
        self.chance = random.Random(SEED)  # noqa: S311 - reproducible, not secret
        self.keys: list[int] = []

    async def _parent(self) -> ClusterItem:
        root = deref(self.volume.super_root)
        await self.volume.lock(root, Resolve.ALWAYS)
        return ClusterItem(root)

    async def add(self) -> None:
        """Create an inode."""
        key = self.chance.getrandbits(63)
        item = await self._parent()
        await lookup(item, 0, key, key, 0)
        _, chain = await create(item, None, None, Blockref(BrefType.INODE, key=key), INODE_BYTES, 0)
        self.volume.unlock(deref(chain))
        self.volume.unlock(stored(item))
        self.keys.append(key)

    async def find(self) -> None:
        """Read a random inode."""
        key = self.chance.choice(self.keys)
        item = await self._parent()
        chain, _ = await lookup(item, 0, key, key, Lookup.ALWAYS)
        self.volume.unlock(deref(chain))
        self.volume.unlock(stored(item))

    async def remove(self) -> None:
        """Delete a random inode."""
        key = self.keys.pop(self.chance.randrange(len(self.keys)))
        item = await self._parent()
        chain, _ = await lookup(item, 0, key, key, Lookup.ALWAYS)
        await delete(stored(item), deref(chain), 0)
        self.volume.unlock(deref(chain))
        self.volume.unlock(stored(item))

    def grow(self, size: int) -> None:
        """Add inodes up to this number, syncing periodically."""
        while len(self.keys) < size:
            at_once(self.add())
            if len(self.keys) % 2_000 == 0:
                at_once(sync(self.volume, 0))
        at_once(sync(self.volume, 0))

    def blocks(self, operation: Callable[[], Coroutine[Any, Any, None]]) -> tuple[float, float]:
        """Return the mean blocks read and written by an operation and the following sync."""
        use = self.device.count
        reads = use.reads
        writes = use.writes
        for _ in range(SAMPLES):
            at_once(operation())
            at_once(sync(self.volume, 0))
        return (use.reads - reads) / SAMPLES, (use.writes - writes) / SAMPLES


def growth() -> list[Figure]:
    """Measure the blocks per operation at several sizes. A sync writes 2 to 4 for the freemap and the header."""
    tree = Tree()
    figures = []
    for size in SIZES:
        tree.grow(size)
        for name, operation in (("look up", tree.find), ("create", tree.add), ("delete", tree.remove)):
            read, written = tree.blocks(operation)
            figures.append(Figure(f"store: blocks read to {name}, {size} entries", read, "blocks", at_most=12))
            if operation != tree.find:
                figures.append(
                    Figure(f"store: blocks written to {name}, {size} entries", written, "blocks", at_most=16)
                )
    return figures


class Files(NamedTuple):
    """The files written to both stores."""

    contents: dict[str, bytes]

    @property
    def size(self) -> int:
        """In bytes."""
        return sum(map(len, self.contents.values()))


def some_files() -> Files:
    """Return small and large files, about 48 MiB in all."""
    chance = random.Random(SEED)  # noqa: S311 - reproducible, not secret
    sizes = [chance.choice([200, 3_000, 40_000, 300_000, 1_000_000]) for _ in range(180)]
    return Files({f"file {n}": chance.randbytes(size) for n, size in enumerate(sizes)})


class Speed(NamedTuple):
    """The result of one run."""

    put_seconds: float
    get_seconds: float
    bytes_used: int


def through_the_store(files: Files, directory: Path, nodes: int) -> Speed:
    """Put each file durably, then read them from the reopened store."""
    store = directory / f"{nodes} nodes"
    with hammer2_cluster.create(store, masters=nodes, size=128 * MIB) as cluster:
        started = time.monotonic()
        for name, content in files.contents.items():
            cluster.put(name, content)
        put_seconds = time.monotonic() - started
    with hammer2_cluster.open(store) as cluster:
        started = time.monotonic()
        for name, content in files.contents.items():
            if cluster.get(name) != content:
                raise AssertionError(name)
        get_seconds = time.monotonic() - started
    with closing(FileDevice(store / "0.img")) as device:
        used = 1024 * sum(0 < units < 255 for units in at_once(open_volume(device)).freemap.counts)
    return Speed(put_seconds, get_seconds, used)


def through_sqlite(files: Files, directory: Path) -> Speed:
    """Put and read the files as SQLite blobs, with a transaction for each."""
    path = directory / "blobs.sqlite"
    with closing(sqlite3.connect(path)) as database:
        database.execute("create table files (name text primary key, content blob)")
        started = time.monotonic()
        for row in files.contents.items():
            with database:
                database.execute("insert into files values (?, ?)", row)
        put_seconds = time.monotonic() - started
    with closing(sqlite3.connect(path)) as database:
        started = time.monotonic()
        for name, content in files.contents.items():
            if database.execute("select content from files where name = ?", (name,)).fetchone()[0] != content:
                raise AssertionError(name)
        get_seconds = time.monotonic() - started
    return Speed(put_seconds, get_seconds, path.stat().st_size)


def speed() -> list[Figure]:
    """Measure put and get in MB/s beside SQLite, with the same files."""
    files = some_files()
    figures = []
    with tempfile.TemporaryDirectory() as directory:
        one = through_the_store(files, Path(directory), 1)
        three = through_the_store(files, Path(directory), 3)
        sqlite = through_sqlite(files, Path(directory))
    megabytes = files.size / 1e6
    for what, run in (("store, 1 node", one), ("store, 3 nodes", three), ("SQLite blobs", sqlite)):
        figures.append(Figure(f"{what}: put", megabytes / run.put_seconds, "MB/s"))
        figures.append(Figure(f"{what}: get", megabytes / run.get_seconds, "MB/s"))
    figures.append(Figure("store, 1 node: put, times SQLite's time", one.put_seconds / sqlite.put_seconds, "x"))
    figures.append(Figure("store, 1 node: get, times SQLite's time", one.get_seconds / sqlite.get_seconds, "x"))
    figures.append(Figure("store: space used, of the content's size", one.bytes_used / files.size, "x", at_most=1.5))
    figures.append(Figure("SQLite blobs: space used, of the content's size", sqlite.bytes_used / files.size, "x"))
    return figures


def memory() -> list[Figure]:
    """Measure the peak memory of `store put` for a file of 96 MiB."""
    with tempfile.TemporaryDirectory() as directory:
        command = [str(Path(sys.executable).with_name("hammer2-cluster")), "store"]
        big = Path(directory) / "big"
        store = Path(directory) / "store"
        big.write_bytes(b"h2" * (48 * MIB))
        subprocess.run([*command, "init", store, "--size", "160M"], check=True, cwd=ROOT)
        result = subprocess.run(
            [sys.executable, "-c", MEASURE, *command, "put", store, big], check=True, cwd=ROOT, capture_output=True
        )
    return [Figure("store: memory to put 96 MiB on 3 nodes", int(result.stdout) / 1024, "MiB", at_most=160)]


def _on_copies(name: str, store: Path, command: str, *arguments: Path) -> list[Figure]:
    """Measure a `store` command with the checkout's code and with a release's, each on its own copy of a store."""
    commands = []
    for number, python in enumerate(pythons()):
        copy = shutil.copytree(store, store.with_name(f"copy {number}"))
        commands.append((*python, "-m", "hammer2_oracle", "store", command, copy, *arguments))
    seconds = [run.cpu_seconds for run in side_by_side(*commands, rounds=3)]
    return [Figure(name, seconds[0], "CPU-s"), *compared(name, seconds)]


def listing() -> list[Figure]:
    """Measure `store ls` of many small files."""
    with tempfile.TemporaryDirectory() as directory:
        store = Path(directory, "store")
        with hammer2_cluster.create(store) as cluster:
            for first in range(0, FILES, BATCH_FILES):
                cluster.put_many({f"file{n}": b"x" * 100 for n in range(first, first + BATCH_FILES)})
        return _on_copies(f"store ls of {FILES:,} files", store, "ls")


def large_put() -> list[Figure]:
    """Measure `store put` of a large file on three images."""
    with tempfile.TemporaryDirectory() as directory:
        store = Path(directory, "store")
        file = Path(directory, "file")
        file.write_bytes(os.urandom(64 * MIB))
        hammer2_cluster.create(store, size=160 * MIB).close()
        return _on_copies("store put of 64 MiB", store, "put", file)


def batches() -> list[Figure]:
    """Measure the CPU time of a small file in `put_many` beside a lone put, on three images. The two take turns."""
    files = {f"file{n}": b"x" * 100 for n in range(BATCH_FILES)}
    alone = together = 0.0
    with tempfile.TemporaryDirectory() as directory, hammer2_cluster.create(directory) as cluster:
        cluster.put_many(files)
        for _ in range(BATCHES):
            started = time.process_time()
            for name, content in files.items():
                cluster.put(name, content)
            switched = time.process_time()
            cluster.put_many(files)
            alone += switched - started
            together += time.process_time() - switched
    return [
        Figure(f"store: a file in put_many of {BATCH_FILES}, of a lone put's CPU", together / alone, "x", at_most=0.4)
    ]


def churn() -> list[Figure]:
    """Measure the largest file that a store takes after batches of mixed files have written ten times its size."""
    size = 8 * MIB
    chance = random.Random(SEED)  # noqa: S311 - reproducible, not secret
    written = 0
    with hammer2_cluster.create(masters=1, size=size) as cluster:
        while written < 10 * size:
            batch = {f"file{chance.randrange(150)}": bytes(int(2 ** chance.uniform(4, 17))) for _ in range(20)}
            batch[f"record{written}"] = bytes(100)
            cluster.put_many(batch)
            written += sum(map(len, batch.values()))
        free = cluster.status().nodes[0].free
        for percent in range(100, -1, -1):
            with suppress(hammer2_cluster.NoSpaceError):
                cluster.put("large", bytes(free * percent // 100))
                break
    return [Figure("store: largest file after churn, of the free space", percent, "%", at_least=80)]


def figures() -> list[Figure]:
    """Return all figures."""
    return [*growth(), *speed(), *batches(), *churn(), *memory(), *listing(), *large_put()]
