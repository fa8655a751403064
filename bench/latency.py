"""Latency and throughput of a store beside a three-member etcd, with small values and durable writes on both sides.

Also a large put beside plain files, and a resync with and without snapshots.
"""

import json
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from signal import SIGCONT, SIGSTOP
from typing import NamedTuple, Protocol
from unittest.mock import patch

import hammer2_cluster
from bench import Figure, not_compared
from bench._nodes import served
from bench._process import side_by_side
from hammer2_cluster.storage.device.file import FileDevice

VALUE = b"x" * 100
OPERATIONS = 300
CLIENTS = 8
LARGE_BYTES = 64 << 20
SNAPSHOTS = 40
RESYNC = """
import sys, time, hammer2_cluster
with hammer2_cluster.open(sys.argv[1], auto_resync=False) as cluster:
    began = time.process_time()
    assert all(result.in_step and not result.copied for result in cluster.resync())
    print(time.process_time() - began)
"""
"""Prints the CPU-seconds of a resync that has nothing to copy."""


class Peer(Protocol):
    """A store that threads may share."""

    def put(self, name: str, data: bytes, /) -> object:
        """Write durably."""

    def get(self, name: str, /) -> object:
        """Read linearizably."""


class Etcd:
    """A client of etcd's JSON gateway, with a connection for each thread."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._local = threading.local()

    def _post(self, path: str, **fields: bytes) -> bytes:
        connection = vars(self._local).pop("connection", None) or HTTPConnection("127.0.0.1", self._port, timeout=10)
        body = json.dumps({name: b64encode(value).decode() for name, value in fields.items()})
        connection.request("POST", f"/v3/kv/{path}", body.encode())
        response: bytes = (reply := connection.getresponse()).read()
        self._local.connection = connection
        if reply.status != 200:
            raise ConnectionError(response)
        return response

    def put(self, name: str, data: bytes) -> bytes:
        """Write a key."""
        return self._post("put", key=name.encode(), value=data)

    def get(self, name: str) -> bytes:
        """Read a key."""
        return self._post("range", key=name.encode())


@contextmanager
def etcd(directory: Path) -> Iterator[Etcd]:
    """Run three members on loopback."""
    with ExitStack() as stack:
        ports = [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(6)]
    urls = [f"http://127.0.0.1:{port}" for port in ports]
    with ExitStack() as stack:
        for n in range(3):
            options = {"name": n, "data-dir": directory / f"etcd{n}"}
            options |= dict.fromkeys(("listen-client-urls", "advertise-client-urls"), urls[n])
            options |= dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), urls[3 + n])
            options["initial-cluster"] = ",".join(f"{m}={urls[3 + m]}" for m in range(3))
            command = ["etcd", *(f"--{name}={value}" for name, value in options.items())]
            stack.callback(stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL)).kill)
        client = Etcd(ports[0])
        end = time.monotonic() + 30
        while time.monotonic() < end:
            with suppress(OSError):
                client.put("ready", b"")
                break
            time.sleep(0.1)
        yield client


def _milliseconds(operation: Callable[[str], object], prefix: str = "file", names: int = 100) -> list[float]:
    times = []
    for n in range(OPERATIONS):
        started = time.perf_counter()
        operation(f"{prefix}{n % names}")
        times.append(1000 * (time.perf_counter() - started))
    return times


def _puts(peer: Peer) -> list[float]:
    return _milliseconds(lambda name: peer.put(name, VALUE))


class Speed(NamedTuple):
    """Medians in milliseconds, and puts per second of several clients."""

    put: float
    get: float
    create: float
    rate: float

    @classmethod
    def of(cls, peer: Peer) -> "Speed":
        """Measure a warm store."""
        _puts(peer)
        put = statistics.median(_puts(peer))
        get = statistics.median(_milliseconds(peer.get))
        started = time.perf_counter()
        with ThreadPoolExecutor(CLIENTS) as pool:
            [*pool.map(lambda n: peer.put(f"file{n % 100}", VALUE), range(4 * OPERATIONS))]
        rate = 4 * OPERATIONS / (time.perf_counter() - started)
        create = statistics.median(_milliseconds(lambda name: peer.put(name, VALUE), "new", OPERATIONS))
        return cls(put, get, create, rate)


def _alone(kind: str, speed: Speed) -> Iterator[Figure]:
    yield Figure(f"{kind}: put, median", speed.put, "ms")
    yield Figure(f"{kind}: put of a new name, median", speed.create, "ms")
    yield Figure(f"{kind}: get, median", speed.get, "ms")
    yield Figure(f"{kind}: {CLIENTS} clients", speed.rate, "puts/s")


def _beside(kind: str, ours: Speed, theirs: Speed | None) -> Iterator[Figure]:
    yield from _alone(kind, ours)
    lone_rate = 1000 / ours.put
    yield Figure(f"{kind}: {CLIENTS} clients, of one client's rate", ours.rate / lone_rate, "x", at_least=1.5)
    if theirs is not None:
        yield Figure(f"{kind}: put, of etcd's", ours.put / theirs.put, "x", at_most=12)
        yield Figure(f"{kind}: put of a new name, of etcd's", ours.create / theirs.create, "x", at_most=12)
        yield Figure(f"{kind}: get, of etcd's", ours.get / theirs.get, "x", at_most=4 if kind == "network" else 2)
        yield Figure(f"{kind}: {CLIENTS} clients, of etcd's", ours.rate / theirs.rate, "x")


def _degraded(kind: str, cluster: Peer, slow: Callable[[], None], hang: Callable[[], None]) -> Iterator[Figure]:
    healthy = statistics.median(_puts(cluster))
    slow()
    ratio = statistics.median(_puts(cluster)) / healthy
    yield Figure(f"{kind}: put with one slow node, of a healthy put", ratio, "x", at_most=1.25)
    hang()
    yield Figure(f"{kind}: worst put when one node hangs", max(_puts(cluster)), "ms", at_most=250)


def _local(directory: Path, theirs: Speed | None) -> Iterator[Figure]:
    write = FileDevice.write
    is_slow = threading.Event()
    is_awake = threading.Event()
    is_awake.set()

    async def degraded(device: FileDevice, offset: int, data: bytes | bytearray) -> None:
        if device.path.name == "2.img" and is_awake.wait() and is_slow.is_set():
            time.sleep(0.1)  # noqa: ASYNC251 - a disk blocks its thread
        await write(device, offset, data)

    with hammer2_cluster.create(directory) as cluster:
        yield from _beside("local", Speed.of(cluster), theirs)
        with patch.object(FileDevice, "write", degraded):
            yield from _degraded("local", cluster, is_slow.set, is_awake.clear)
            is_slow.clear()
            is_awake.set()


def _network(directory: Path, theirs: Speed | None) -> Iterator[Figure]:
    with served(directory) as nodes, hammer2_cluster.open(directory) as cluster, ThreadPoolExecutor(1) as pool:
        yield from _beside("network", Speed.of(cluster), theirs)
        node = nodes[2].process.pid
        hangs = threading.Event()

        def throttle() -> None:
            """Let the node run for 1 ms in 100, and finally not at all."""
            os.kill(node, SIGSTOP)
            while not hangs.wait(0.1):
                os.kill(node, SIGCONT)
                time.sleep(0.001)
                os.kill(node, SIGSTOP)

        def slow() -> None:
            pool.submit(throttle)

        try:
            yield from _degraded("network", cluster, slow, hangs.set)
        finally:
            hangs.set()


def _plain_copies(directory: Path, data: bytes) -> float:
    started = time.perf_counter()
    for n in range(3):
        with (directory / f"{n}.plain").open("wb") as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
    return time.perf_counter() - started


def _large_put(directory: Path, data: bytes) -> float:
    """Return the seconds until all three nodes have the file, including a resync of one that fell behind."""
    with hammer2_cluster.create(directory, size=2 * len(data)) as cluster:
        cluster.put("first", b"")  # opens the session
        started = time.perf_counter()
        cluster.put("large", data)
    if cluster.warnings:
        with hammer2_cluster.open(directory) as again:
            again.resync()
    seconds = time.perf_counter() - started
    if not hammer2_cluster.status(directory).healthy:
        raise AssertionError(f"the large put left a node behind: {cluster.warnings}")
    return seconds


def _large(directory: Path) -> Iterator[Figure]:
    data = os.urandom(LARGE_BYTES)
    runs = []
    for _ in range(5):
        with tempfile.TemporaryDirectory(dir=directory) as name:
            runs.append((_plain_copies(Path(name), data), _large_put(Path(name) / "store", data)))
    what = f"local: put of {LARGE_BYTES >> 20} MiB"
    yield Figure(f"{what}, median", statistics.median(ours for _, ours in runs), "s")
    ratio = statistics.median(ours / plain for plain, ours in runs)
    yield Figure(f"{what}, of three plain synced copies", ratio, "x")


def _resync(directory: Path) -> Iterator[Figure]:
    """A resync verifies every block, so each snapshot still adds its own root and record."""
    plain = directory / "plain"
    with hammer2_cluster.create(plain) as cluster, ThreadPoolExecutor(32) as pool:
        [*pool.map(lambda n: cluster.put(f"file{n}", 30 * VALUE), range(1000))]
        cluster.resync()  # a node may have been evicted for a moment
    with_snapshots = shutil.copytree(plain, directory / "snapshots")
    with hammer2_cluster.open(with_snapshots) as cluster:
        for n in range(SNAPSHOTS):
            cluster.snapshot(f"{n}")
        cluster.resync()
    runs = side_by_side(*((sys.executable, "-c", RESYNC, store) for store in (plain, with_snapshots)))
    without, shared = (float(run.output) for run in runs)
    yield Figure("local: resync of 1,000 files with nothing to copy", without, "CPU-s")
    yield Figure(f"local: the same with {SNAPSHOTS} unchanged snapshots, of that", shared / without, "x", at_most=1.25)


def figures() -> Iterator[Figure]:
    """Measure etcd if it is installed, then local nodes and node processes on the same disk."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        theirs = None
        if shutil.which("etcd") is None:
            not_compared("etcd", "apt-get install etcd-server")
        else:
            with etcd(directory) as peer:
                theirs = Speed.of(peer)
            yield from _alone("etcd", theirs)
        yield from _local(directory / "local", theirs)
        yield from _network(directory / "network", theirs)
        yield from _large(directory)
        yield from _resync(directory / "resync")
