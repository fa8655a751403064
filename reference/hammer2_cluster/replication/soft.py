"""The soft members of a running engine. The engine lends a member's disk for each write, and resynchronizes it anew."""

import threading
import time
from abc import ABC
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failure.restores import TOO_OLD
from hammer2_cluster.replication.outbox.batches import MemberError, SoftView
from hammer2_cluster.replication.outbox.marks import Conflict
from hammer2_cluster.replication.outbox.member import Member, Merge, Mount, flushed_volume
from hammer2_cluster.replication.outbox.memory import Seen, copy_and_remember
from hammer2_cluster.replication.outbox.writing import NewFile
from hammer2_cluster.runners.threaded import TICK_SECONDS, Threads
from hammer2_cluster.storage.tree.volume import Volume


class SoftWrite(NamedTuple):
    """A change that is durable on one soft master, and on no other node until it is merged."""

    node: int
    tid: int
    quorum_durable: bool = False


class EngineMember(Member, ABC):
    """The access that all runners have in common."""

    def __init__(self, engine: Engine[Any], node: int) -> None:
        super().__init__(node)
        self._engine: Final = engine

    @contextmanager
    def _alone(self) -> Iterator[Mount]:
        with self._engine.lending(self.node):
            yield partial(self._engine.failures.open_again, self.node)

    def _require_quorum(self) -> None:
        if not self._engine.has_quorum():
            raise QuorumLostError("too few masters are connected")
        if self._engine.is_too_old(self.node):
            raise MemberError(f"node {self.node}: {TOO_OLD}")


class _ThreadedMember(EngineMember):
    """A member whose node has a thread of its own. It commits as client 0."""

    def __init__(self, engine: Engine[Threads], node: int) -> None:
        super().__init__(engine, node)
        self._on: Final = engine.runner.client(f"soft member {node}", engine.chains)
        self._on.remounts_lost_nodes = True  # so it adds nothing to the marks of client 0

    def _look[Result](self, work: Callable[[Volume], Result]) -> Result:
        """Read in a step at the node, which does not disturb its resync. A node that is out of service is lent."""
        engine = self._engine

        async def at_node(node: int) -> Result | Exception:
            try:
                return work(await flushed_volume(deref(engine.devices[node]), node))
            except Exception as error:  # noqa: BLE001 - raised in the caller's thread
                return error

        async def ask() -> list[Result | Exception]:
            handle = engine.chains.kmalloc()
            handle.pmp = engine.clients[0].root.pmp
            with self._on.at_most(engine.grace):
                return [answer async for _, answer in self._on.ask(handle, at_node, slots=[self.node], even_empty=True)]

        answers: list[Result | Exception] = engine.runner.run(self._on.me, ask())
        for answer in answers:
            if isinstance(answer, Exception):
                raise answer
            return answer
        with engine.lending(self.node):
            return work(at_once(engine.failures.open_again(self.node)))

    def _commit(self, merge: Merge) -> None:
        engine = self._engine
        with engine.lending(self.node):
            with self._disk_errors():
                volume = at_once(engine.failures.open_again(self.node))
            engine.write(0, partial(merge, volume, engine.clients[0].filesystem))

    def _follow(self) -> None:
        """Wait for the node's worker, for as long as that copies blocks."""
        engine = self._engine
        worker = engine.watchers[self.node]
        copied = worker.progress.copied
        idle_ticks = 0
        while idle_ticks <= engine.grace and not (engine.is_in_sync(self.node) or self.node in engine.failures.away):
            time.sleep(TICK_SECONDS)
            idle_ticks = idle_ticks + 1 if worker.progress.copied == copied else 0
            copied = worker.progress.copied


class SoftMember:
    """Access to one soft master or soft slave of a ``Service``. Its files may be stale. Thread-safe."""

    def __init__(self, engine: Engine[Threads], node: int) -> None:
        """Use a soft node of an engine."""
        self._engine: Final = engine
        self._member: Final = _ThreadedMember(engine, node)
        self._seen: Final[Seen] = {}
        self._lock: Final = threading.Lock()

    def get(self, name: bytes) -> bytes:
        """Return a file. Raises NotFoundError, UnavailableError."""

        def read(view: SoftView) -> bytes:
            content = bytearray()
            copy_and_remember(view, name, content.extend, self._seen)
            return bytes(content)

        with self._lock:
            return self._member.read(read)

    def names(self) -> list[bytes]:
        """Return the names of the files. Raises UnavailableError."""
        with self._lock:
            return self._member.read(SoftView.names)

    def pending(self) -> list[bytes]:
        """Return the names whose writes or removals wait for a merge. Raises UnavailableError."""
        with self._lock:
            return self._member.read(SoftView.pending_names)

    def put(self, name: bytes, data: bytes) -> SoftWrite:
        """Store a file on this node alone. Raises FilesystemError."""
        with self._lock:
            return SoftWrite(self._member.node, self._member.write(name, NewFile([data], len(data)), self._seen))

    def remove(self, name: bytes) -> SoftWrite:
        """Remove a file from this node alone. Raises NotFoundError, FilesystemError."""
        with self._lock:
            return SoftWrite(self._member.node, self._member.write(name, None, self._seen))

    def merge(self) -> list[Conflict]:
        """Commit the pending writes as client 0, and return the conflicts. Raises as ``Service.write`` does."""
        with self._lock:
            return self._member.merge()
