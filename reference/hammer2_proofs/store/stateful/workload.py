"""A fixed tour of the store's commands, on real files, threads and sockets.

``reach`` compares the lines that this workload executes with those that the simulation executes, to find shipped code
that the simulation misses. Only coverage matters here, so the answers of the calls are not checked.
"""

import io
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from queue import SimpleQueue
from typing import Final

import hammer2_cluster as h2
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.files.fsck import problems_of
from hammer2_cluster.store.api.opening import inspected, watch
from hammer2_cluster.store.api.storage.directory import Directory
from hammer2_cluster.store.network import sockets
from hammer2_cluster.store.network.address import KEYS, Address, keys_beside, load_keys
from hammer2_cluster.store.network.node import ServedNode

_TIMEOUT_SECONDS: Final = 120


@contextmanager
def _in_background(work: Callable[[threading.Event], object]) -> Iterator[None]:
    with ThreadPoolExecutor(1) as pool:
        stop = threading.Event()
        done = pool.submit(work, stop)
        try:
            yield
        finally:
            stop.set()
            done.result()


@contextmanager
def _served(images: Path, node: int, client: Path) -> Iterator[None]:
    bound: SimpleQueue[Address] = SimpleQueue()
    with closing(ServedNode(FileDevice(images / f"{node}.img"))) as served:
        address = Address("127.0.0.1", 0)
        keys = load_keys(keys_beside(images / f"{node}.img"), "node")
        with _in_background(lambda stop: sockets.serve(served, address, keys, bound.put, print, stop.is_set)):
            h2.attach(client, node, str(bound.get(timeout=_TIMEOUT_SECONDS)), keys=images / KEYS)
            yield


def _use(cluster: h2.Cluster, prefix: str) -> None:
    for name, size in (("empty", 0), ("small", 8), ("block", 3000), ("large", 140_000), ("block", 700), ("small", 8)):
        cluster.put(name, bytes([1]) * size)
    with ThreadPoolExecutor(4) as pool:
        [*pool.map(lambda n: cluster.put(f"{prefix}{n}", b"x"), range(8))]
    cluster.snapshot(prefix)
    cluster.remove("block")
    cluster.download("large", io.BytesIO(), snapshot=prefix)
    for name in cluster.names():
        cluster.get(name)
        cluster.size(name)
    with suppress(h2.NotFoundError):
        cluster.get("block")
    for label in cluster.snapshots()[:-2]:
        cluster.delete_snapshot(label)
    cluster.status()


def _maintain(store: Path, first: str) -> None:
    with h2.open(store) as cluster:
        cluster.resync()
        cluster.replace(1)
    with inspected(Directory(store, must_write=False)) as members:
        for device in filter(None, members.devices):
            at_once(problems_of(device, members.confirmed_tid))
    with h2.rescue(store / first) as image:
        image.get("small")


def _await_health(store: Path) -> None:
    end = time.monotonic() + _TIMEOUT_SECONDS
    while not h2.status(store).healthy:
        if time.monotonic() > end:
            raise TimeoutError(f"{store} was not healed")
        time.sleep(0.2)


def run(root: Path) -> None:
    """Use, break and repair a local store, and then the same store on the network."""
    images = root / "images"
    client = root / "client"
    with h2.create(images, slaves=1, size=1 << 20) as cluster:
        _use(cluster, "a")
    (images / "2.img").rename(root / "away")
    with h2.open(images) as cluster:
        _use(cluster, "b")
    (root / "away").rename(images / "2.img")
    with _in_background(lambda stop: watch(Directory(images), stop)):
        _await_health(images)
    _maintain(images, "0.img")
    with ExitStack() as stack:
        for node in (0, 1, 3):
            stack.enter_context(_served(images, node, client))
        with h2.open(client) as first_client, h2.open(client) as second_client:
            with _served(images, 2, client):
                _use(first_client, "c")
            _use(second_client, "d")
            stack.enter_context(_served(images, 2, client))
            _await_health(client)
        _maintain(client, "0.node")
