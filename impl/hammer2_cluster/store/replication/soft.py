"""Soft members: copies that their user reads, or writes, without a quorum (L433-446).

A soft member follows the quorum like a slave and never votes. With its first own write, a soft master leaves the
protocol for good: the original defines no way to merge such writes.
"""

import threading
import time
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple, TypeVar

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.store.device.device import DeviceError
from hammer2_cluster.store.files.directory import FilesystemError, TimedOutError, UnavailableError, check_name
from hammer2_cluster.store.files.file_data import must_fit
from hammer2_cluster.store.files.filesystem import Filesystem
from hammer2_cluster.store.files.pfs import LABEL, find_root, root_chain
from hammer2_cluster.store.files.view import View
from hammer2_cluster.store.replication.engine import Engine
from hammer2_cluster.store.runners.threaded import TICK_SECONDS, Threads
from hammer2_cluster.store.tree.chains import StoredChains, at_once
from hammer2_cluster.store.tree.making import open_volume
from hammer2_cluster.store.tree.promises import SOFT_WRITE
from hammer2_cluster.store.tree.volume import Volume
from hammer2_cluster.store.tree.volume_header import BadVolumeError
from hammer2_spec.original.semantics import REPAIRED_2
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType

Result = TypeVar("Result")


class SoftWrite(NamedTuple):
    """A change that is durable on one soft master, and on no other node."""

    node: int
    tid: int
    quorum_durable: bool = False


class SoftMember:
    """Access to one soft master or soft slave. Its files may be stale. Thread-safe."""

    def __init__(self, engine: Engine[Threads], node: int) -> None:
        """Use a soft node of an engine."""
        self._engine: Final = engine
        self._node: Final = node
        self._device: Final = deref(engine.devices[node])
        self._on: Final = engine.runner.client(f"soft member {node}", engine.chains)
        self._lock: Final = threading.Lock()
        self._own: tuple[Volume, Filesystem] | None = None

    @property
    def follows(self) -> bool:
        """Whether it still receives the quorum's writes."""
        return self._node not in self._engine.diverged

    def get(self, name: bytes) -> bytes:
        """Return a file. Raises NotFoundError, UnavailableError."""
        content = bytearray()
        self._read(lambda view: view.copy(name, content.extend))
        return bytes(content)

    def names(self) -> list[bytes]:
        """Return the names of the files. Raises UnavailableError."""
        return [*self._read(View.listing).sizes]

    def put(self, name: bytes, data: bytes) -> SoftWrite:
        """Store a file on this node alone. Raises FilesystemError."""
        check_name(name)
        self._on_volume(lambda volume: must_fit(volume, len(data)))  # a refused write must not end the following
        return self._write(lambda files: files.put(name, [data], len(data)))

    def remove(self, name: bytes) -> SoftWrite:
        """Remove a file from this node alone. Raises NotFoundError, FilesystemError."""
        self._read(lambda view: view.find(name))
        return self._write(lambda files: files.remove(name))

    def _read(self, look: Callable[[View], Result]) -> Result:
        return self._on_volume(lambda volume: look(View({volume.hmp: volume})))

    def _on_volume(self, look: Callable[[Volume], Result]) -> Result:
        engine = self._engine
        node = self._node

        async def at_node(_: int) -> Result:
            return look(deref(engine.chains.volumes[node]))

        async def ask() -> Result:
            handle = engine.chains.kmalloc()
            handle.pmp = engine.clients[0].root.pmp
            with self._on.at_most(engine.grace):
                async for _, answer in self._on.ask(handle, at_node, slots=[node], even_empty=True):
                    return answer
            raise UnavailableError(f"node {node}: {engine.why(node)}")

        with self._lock:
            if self.follows:
                return engine.runner.run(self._on.me, ask())
            volume, _ = self._mounted()
            return look(volume)

    def _write(self, change: Callable[[Filesystem], Awaitable[None]]) -> SoftWrite:
        if self._engine.soft_types[self._node] != PfsType.SOFT_MASTER:
            raise FilesystemError(f"node {self._node} is a soft slave, which can only be read")

        async def write(files: Filesystem) -> None:
            await change(files)
            await files.flush()

        with self._lock:
            volume, files = self._mounted()
            self._own = None  # a failed write leaves nothing in memory
            at_once(write(files))
            self._own = volume, files
            return SoftWrite(self._node, files.tid)

    def _mounted(self) -> tuple[Volume, Filesystem]:
        if self._own is None:
            self._leave()
            try:
                self._own = at_once(self._mount())
            except (BadVolumeError, DeviceError) as error:
                raise UnavailableError(f"node {self._node}: {error}") from None
        return self._own

    def _leave(self) -> None:
        """Take the node out of the protocol, and wait until no step of a resync runs on it."""
        engine = self._engine
        node = self._node
        engine.leave_protocol(node)
        end = time.monotonic() + engine.grace * TICK_SECONDS
        while engine.runner.nodes[node].is_busy or engine.watchers[node].is_at_work:
            if time.monotonic() > end:
                raise TimedOutError(f"node {node} is still busy; try again")
            time.sleep(TICK_SECONDS)
        if (queue := engine.queues.get(node)) is not None:
            queue.writes_through = True
            queue.resume()

    async def _mount(self) -> tuple[Volume, Filesystem]:
        volume = await open_volume(self._device, name=f"node {self._node}")
        chains = StoredChains([volume])
        on = Sequential(chains, REPAIRED_2)
        if (found := await find_root(on, chains, volume, LABEL)) is None:
            raise UnavailableError(f"node {self._node} holds no files yet")
        pmp = Pfs(0, [PfsType.MASTER, *[PfsType.NONE] * (MAXCLUSTER - 1)], 1)
        root = Cluster(-1, pmp, refs=1, nchains=1)
        root.array[0].chain = await root_chain(chains, volume, found, pmp)
        files = Filesystem(on, chains, LABEL, root, [""])
        files.tid |= SOFT_WRITE
        return volume, files
