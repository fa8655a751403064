"""The traffic and CPU time of a resync."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import count

from bench import Figure
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.resynchronization.resync import CHECKPOINT_EVERY
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import FaultyDevice
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.store.service import Service
from hammer2_spec.vocabulary import PfsType

ENTRIES = 10_000
SHARES = (0.01, 0.1, 1.0)
CONTENT = b"so many bytes, which fit into the inode"
TARGET = 2


def new_store(nodes: int, size: int) -> list[Device]:
    """Create masters on devices in memory."""
    ids = count(1)
    devices: list[Device] = [MemoryDevice(size) for _ in range(nodes)]
    Store.make(devices, [PfsType.MASTER] * nodes, lambda: next(ids).to_bytes(16, "big"))
    return devices


@contextmanager
def serving(devices: list[Device]) -> Iterator[Service]:
    """Run a service on the devices."""
    service = Service(devices, grace=3000)
    try:
        yield service
    finally:
        service.close()


async def put_all(filesystem: Filesystem, names: range, content: bytes) -> None:
    """Store files with these numbers as names."""
    for n in names:
        await filesystem.put(b"%d" % n, [content], len(content))


def device_of(service: Service, n: int) -> FaultyDevice:
    """Return a node's device, which counts its calls."""
    return deref(service.devices[n])


def wait_for_sync(service: Service) -> None:
    """Wait until all nodes are in sync. Raises AssertionError after five minutes."""
    behind = service.wait_for_nodes(300)
    if behind:
        raise AssertionError([(n, service.why(n), service.watchers[n].trouble) for n in behind])


def traffic() -> list[Figure]:
    """Measure the blocks read and copied after a node has missed changes to a share of the files."""
    devices = new_store(3, 1 << 26)
    figures = []
    with serving(devices) as service:
        service.write(0, partial(put_all, service.clients[0].filesystem, range(ENTRIES), CONTENT))
        wait_for_sync(service)
        for share in SHARES:
            service.failures.disconnected(TARGET)
            changed = range(0, ENTRIES, round(1 / share))
            files = service.clients[0].filesystem
            service.write(0, partial(put_all, files, changed, CONTENT[::-1]))
            before = [device_of(service, n).count.reads for n in range(3)]
            service.failures.returned(TARGET)
            started = time.process_time()
            wait_for_sync(service)
            cpu = time.process_time() - started
            reads = sum(device_of(service, n).count.reads - before[n] for n in range(3) if n != TARGET)
            done = service.watchers[TARGET].progress
            what = f"resync, {share:.0%} of {ENTRIES} entries changed"
            figures.append(Figure(f"{what}: blocks copied", done.copied, "blocks", at_most=len(changed)))
            figures.append(Figure(f"{what}: blocks read at the source", reads, "blocks"))
            figures.append(Figure(f"{what}: CPU time", cpu, "s"))
        figures.append(crash_half_way(service))
    return figures


def crash_half_way(service: Service) -> Figure:
    """Measure the blocks copied when the target loses its memory half way through a full resync."""
    service.failures.disconnected(TARGET)
    service.write(0, partial(put_all, service.clients[0].filesystem, range(ENTRIES), CONTENT))
    service.failures.returned(TARGET)
    watcher = service.watchers[TARGET]
    last = service.watchers[TARGET].progress
    while watcher.progress is last or watcher.progress.copied < ENTRIES // 2:
        time.sleep(0.01)
    before = watcher.progress
    service.failures.disconnected(TARGET)
    service.failures.returned(TARGET)
    wait_for_sync(service)
    copied = before.copied + watcher.progress.copied
    what = "resync, its target crashes half way"
    at_most = 1 + CHECKPOINT_EVERY / ENTRIES
    return Figure(f"{what}: blocks copied for each that changed", copied / ENTRIES, "blocks", at_most=at_most)


def figures() -> list[Figure]:
    """Return all figures."""
    return traffic()
