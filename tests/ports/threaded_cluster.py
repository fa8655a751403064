"""Our own cluster on real threads and memory devices, for the concurrent test.

    threaded_cluster.py [quorum-of-one]

quorum-of-one lets a single master stand for a majority.
The clients coordinate the nodes, so a partition is applied to the links between them and each node that it separates
from the majority.
"""

import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

sys.path.insert(0, str(Path(__file__).parents[2] / "oracle" / "hammer2_oracle" / "harnesses"))

import hammer2_conform as conform

from hammer2_cluster.core.enforcement import Checks, Contracts
from hammer2_cluster.core.errors import NotFoundError, UnavailableError
from hammer2_cluster.core.retry import RetryPolicy
from hammer2_cluster.original import locking
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.storage.device.device import DisconnectedError
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.store.service import Service
from hammer2_models.replication.protocol import state
from hammer2_spec.vocabulary import PfsType

CLIENTS = 8
GRACE_TICKS = 50
RETRY_POLICY = RetryPolicy(again=False, ticks=300)


class Link(MemoryDevice):
    """A device whose requests or replies can be lost, and that can be frozen."""

    def __init__(self):
        super().__init__(1 << 21)
        self.receives = self.replies = True
        self.running = threading.Event()
        self.running.set()

    async def _call(self, method, *arguments):
        self.running.wait()
        if not self.receives:
            raise DisconnectedError("the request was lost")
        result = await method(*arguments)
        if not self.replies:
            raise DisconnectedError("the reply was lost")
        return result

    async def read(self, offset, length):
        return await self._call(super().read, offset, length)

    async def write(self, offset, data):
        await self._call(super().write, offset, data)

    async def sync(self):
        await self._call(super().sync)


class Cluster:
    def __init__(self, nodes, _pfs_nmasters):
        self.links = [Link() for _ in nodes]
        Store.make(self.links, [PfsType.MASTER] * len(nodes), lambda: uuid4().bytes)
        self.service = Service(self.links, clients=CLIENTS, grace=GRACE_TICKS)

    def _change(self, client, change):
        try:
            self.service.write(client, lambda: change(self.service.clients[client].filesystem), RETRY_POLICY)
        except Unwritten:
            raise conform.Unknown from None
        except UnavailableError:
            raise conform.Refused from None

    def put(self, name, content, client=0):
        self._change(client, lambda files: files.put(name.encode(), [content.encode()], len(content)))

    def remove(self, name, client=0):
        with suppress(NotFoundError):
            self._change(client, lambda files: files.remove(name.encode()))

    def get(self, name, client=0):
        async def read():
            with suppress(NotFoundError):
                return b"".join(
                    [chunk async for chunk in self.service.clients[client].filesystem.read(name.encode())]
                ).decode()
            return None

        try:
            return self.service.read(client, read, RETRY_POLICY)
        except UnavailableError:
            raise conform.Refused from None

    def crash(self, node):
        self.links[node].receives = False
        self.service.failures.disconnected(node)

    def reconnect(self, node):
        self.links[node].receives = self.links[node].replies = True
        self.service.failures.returned(node)
        deadline = time.monotonic() + 5
        while not self.service.failures.is_mounted(node) and time.monotonic() < deadline:
            time.sleep(0.01)

    def partition(self, cut):
        for node, link in enumerate(self.links):
            link.receives = sum(receiver == node for _, receiver in cut) < len(self.links) - 1
            link.replies = sum(sender == node for sender, _ in cut) < len(self.links) - 1

    def heal(self):
        for node in range(len(self.links)):
            self.reconnect(node)

    def pause(self, node):
        self.links[node].running.clear()

    def resume(self, node):
        self.links[node].running.set()


if sys.argv[1:] == ["quorum-of-one"]:  # replacing the code also reaches the modules that imported these functions
    state.majority.__code__ = (lambda _setup: 1).__code__
    locking.nmasters_of.__code__ = (lambda _on, _cluster: 1).__code__
    Contracts.checks_of = lambda *_: Checks([], [], [])  # a contract would stop the stale read
conform.serve(
    "hammer2-cluster on threads", "1", "repaired", begin=Cluster, capabilities=["concurrent", "partition", "pause"]
)
