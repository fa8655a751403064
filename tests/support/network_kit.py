"""Slow devices, simulated networks and node processes for tests."""

import threading
from concurrent.futures import Future
from contextlib import ExitStack, closing, contextmanager
from random import Random

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.device.queued import QueuedDevice
from hammer2_cluster.storage.tree.volume_header import generations
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.media import Devices, Opened
from hammer2_cluster.store.network import sockets
from hammer2_cluster.store.network.address import Address, keys_beside, load_keys
from hammer2_cluster.store.network.node import ServedNode
from hammer2_cluster.store.network.remote import RemoteNode
from tests.support.clock_kit import CLOCK
from tests.support.simulated_link import SimulatedLink

LOOPBACK = Address("127.0.0.1", 0)


@contextmanager
def serving(image, keys=None, at=LOOPBACK):
    """Serve an image from a thread, and yield its address."""
    address, stop = Future(), threading.Event()
    with closing(ServedNode(FileDevice(image))) as node:
        arguments = node, at, load_keys(keys or keys_beside(image), "node"), address.set_result, len, stop.is_set
        (thread := threading.Thread(target=sockets.serve, args=arguments)).start()
        try:
            yield str(address.result(60))
        finally:
            stop.set()
            thread.join()


class GatedDevice:
    """A device that blocks while ``open`` is clear."""

    def __init__(self, below):
        self.below, self.size, self.open = below, below.size, threading.Event()
        self.open.set()

    async def read(self, offset, length):
        self.open.wait()
        return await self.below.read(offset, length)

    async def write(self, offset, data):
        self.open.wait()
        await self.below.write(offset, data)

    async def sync(self):
        self.open.wait()
        await self.below.sync()

    def close(self):
        pass


class Queued(Devices):
    """Devices behind queues, as a directory opens its images."""

    def __init__(self, devices, ports=None):
        super().__init__(devices)
        self.ports = ports or (lambda: self.devices)

    @contextmanager
    def open(self):
        with ExitStack() as stack:
            ports = enumerate(self.ports())
            self.queues = [stack.enter_context(closing(QueuedDevice(port, f"disk {n}"))) for n, port in ports]
            yield Opened([*self.queues], [""] * len(self.queues))


class _LockedNode(ServedNode):
    """Several clients' workers call it, where a server has one thread. Once restarted, it refuses everything."""

    mutex = threading.RLock()
    is_dead = False

    def handle(self, frame):
        with self.mutex:
            return self.refusal("restarted") if self.is_dead else super().handle(frame)


class Network:
    """Nodes in this process. Leases run out ``speed`` times as fast."""

    def __init__(self, devices, seed=0, speed=1):
        self.devices, self.speed, self.chance = devices, speed, Random(seed)
        self.cluster_id = at_once(generations(devices[0])).newest.clid
        self.nodes = [None] * len(devices)
        for n in range(len(devices)):
            self.restart(n)

    def restart(self, n):
        with _LockedNode.mutex:
            if self.nodes[n] is not None:
                self.nodes[n].is_dead = True
            self.nodes[n] = _LockedNode(self.devices[n], lambda: self.speed * CLOCK.monotonic())

    def client(self, fault_rate=0):
        """Return a cluster, and its link to each node."""
        links = [
            SimulatedLink(lambda n=n: self.nodes[n], Random(self.chance.random()), fault_rate)
            for n in range(len(self.nodes))
        ]
        media = Queued(self.devices, lambda: [RemoteNode(link, self.cluster_id) for link in links])
        return Cluster(Connection(media), timeout=120), links
