"""Our own cluster, simulated on memory devices, as a port behind the Python harness.

    scenario_port.py [itself] [MECHANISM]

A node that reconnects is resynchronized by the resync step or, with ``itself``, immediately.
MECHANISM names a protocol mechanism to disable.
"""

import random
import sys
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[2] / "oracle" / "hammer2_oracle" / "harnesses"))
sys.path.insert(0, str(Path(__file__).parents[2]))

import hammer2_conform as conform

from hammer2_cluster.core.enforcement import Checks, Contracts
from hammer2_cluster.core.errors import NotFoundError, UnavailableError
from hammer2_cluster.core.retry import RetryPolicy
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.failure.failures import Failures
from hammer2_cluster.replication.resynchronization.resync import is_out_of_sync
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.storage.device.device import DisconnectedError
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_models.replication.protocol.state import syncing
from tests.support.cluster_kit import Cluster
from tests.support.sim_kit import devices_with

AUTOMATIC_RESYNC = "itself" in sys.argv[1:]
DISABLED = [word for word in sys.argv[1:] if word != "itself"]
FAST = RetryPolicy(again=False, ticks=200)
ROUNDS = 3
"""Sessions needed to recover. A node that has promised to another client may refuse one."""


class Medium(MemoryDevice):
    """A device that can disconnect during a write, and that loses unsynced writes in a crash."""

    def __init__(self, image: MemoryDevice, rng: random.Random) -> None:
        super().__init__(image.size, image.content)
        self._rng = rng
        self._unsynced: list[tuple[int, bytes]] = []
        self.connected = self.keeps_unsynced = True
        self.should_disconnect: Callable[[], bool] = lambda: False

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        if self.connected and self.should_disconnect():
            self.disconnect()
        if not self.connected:
            raise DisconnectedError("disconnected")
        self._unsynced.append((offset, await super().read(offset, len(data))))
        await super().write(offset, data)

    async def read(self, offset: int, length: int) -> bytes:
        if not self.connected:
            raise DisconnectedError("disconnected")
        return await super().read(offset, length)

    async def sync(self) -> None:
        if not self.connected:
            raise DisconnectedError("disconnected")
        self._unsynced.clear()

    def disconnect(self) -> None:
        self.connected = False
        self.should_disconnect = lambda: False
        while self._unsynced and not self.keeps_unsynced:
            offset, before = self._unsynced.pop()
            if self._rng.random() < 0.5:  # else it had reached the medium
                self.content[offset : offset + len(before)] = before


async def nothing() -> None:
    """A write that changes nothing."""


class SimulatedCluster:
    def __init__(self, nodes: list[str], pfs_nmasters: int) -> None:
        masters = nodes.count("master")
        self.rng = random.Random(7)
        if pfs_nmasters != masters:
            raise NotImplementedError("the number of masters must equal pfs_nmasters")
        slaves = len(nodes) - masters
        self.media = [Medium(image, self.rng) for image in devices_with(masters, {}, slaves=slaves)]
        self.cluster = Cluster(masters, slaves=slaves, clients=2, watched=True, memories=self.media)
        self.failures: Failures = self.cluster.failures
        if DISABLED:
            control: Any = self.cluster.control
            control.setup = control.setup._replace(**dict.fromkeys(DISABLED, False))
            control._judged = False  # noqa: SLF001 - leave the detection to the oracle

    def _perform(self, operation: Callable[[], Coroutine[Any, Any, Any]], c: int = 0) -> Any:
        cluster = self.cluster
        try:
            return cluster.sim.run(c, cluster.ons[c].perform(operation, UnavailableError, FAST))
        except Unwritten:
            raise conform.Unknown from None
        except UnavailableError:
            raise conform.Refused from None
        finally:
            self._settle()

    def _settle(self) -> None:
        sim = self.cluster.sim
        sim.exhaust()
        for n, medium in enumerate(self.media):
            if not medium.connected and (n not in self.failures.away or self.failures.is_mounted(n)):
                self.failures.disconnected(n)
        sim.exhaust()
        if not DISABLED:
            self.cluster.media_agree_with_the_control_state()

    def put(self, name: str, content: str, client: int = 0) -> None:
        self._perform(partial(self.cluster.put, client, name.encode(), content.encode()), client)

    def remove(self, name: str, client: int = 0) -> None:
        session = self.cluster.sessions[client]
        filesystem = self.cluster.filesystems[client]
        with suppress(NotFoundError):
            self._perform(lambda: session.write(lambda: filesystem.remove(name.encode())), client)

    def get(self, name: str, client: int = 0) -> str | None:
        read = partial(self.cluster.sessions[client].read, partial(self.cluster.get, client, name.encode()))
        try:
            return str(self._perform(read, client).decode())
        except NotFoundError:
            return None

    def fail(self, node: int, at: str = "now", *, crashes: bool = False) -> None:
        medium = self.media[node]
        control = self.cluster.control

        def is_unflushed() -> bool:
            state = control.state.nodes[node]
            return state.volatile_tid != state.durable_tid

        medium.keeps_unsynced = not crashes
        if at == "now":
            medium.disconnect()
        elif medium.connected:
            medium.should_disconnect = is_unflushed if at == "flush" else lambda: syncing(control.state.nodes[node])
        self._settle()

    def crash(self, node: int, at: str = "now") -> None:
        self.fail(node, at, crashes=True)

    def reconnect(self, node: int) -> None:
        medium = self.media[node]
        was_connected = self.media[node].connected
        medium.connected = True
        medium.should_disconnect = lambda: False
        if was_connected:
            return
        if AUTOMATIC_RESYNC:
            self.failures.returned(node)
        else:
            at_once(self.failures.mount_again(node))
        self._settle()

    def replace(self, node: int) -> None:
        if node >= self.cluster.control.setup.masters:
            raise NotImplementedError("a slave's medium can only be replaced while the store is closed")
        self.media[node].disconnect()
        self._settle()
        self.media[node] = Medium(MemoryDevice(self.media[node].size), self.rng)
        self.cluster.replace_medium(node, self.media[node])
        self._settle()

    def resync(self) -> None:
        connected = [n for n, medium in enumerate(self.media) if medium.connected]
        for n in connected:
            self.failures.returned(n)
        for _ in range(ROUNDS):
            with suppress(conform.Refused, conform.Unknown):
                self._perform(lambda: self.cluster.sessions[0].write(nothing))
        if any(self.media[n].connected and not self._is_in_sync(n) for n in connected):
            raise conform.Refused

    def _is_in_sync(self, n: int) -> bool:
        return self.failures.is_mounted(n) and not is_out_of_sync(self.cluster.control, n)

    def status(self) -> list[str]:
        return [
            "away" if not self.failures.is_mounted(n) else "synchronized" if self._is_in_sync(n) else "behind"
            for n in range(len(self.media))
        ]


if "flush_before_ack" in sys.argv:
    Contracts.checks_of = lambda *_: Checks([], [], [])  # a contract would stop the early acknowledgement
conform.serve(
    "hammer2-cluster in simulation", "1", "repaired", begin=SimulatedCluster, capabilities=["clients", "replace"]
)
