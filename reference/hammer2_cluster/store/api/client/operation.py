"""Threads share a connection in turns. A short operation takes one turn; a long one leaves, and enters again."""

import math
import os
import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from hammer2_cluster.core import contracts, host, timing
from hammer2_cluster.core.deadline import CURRENT, Deadline, Signal, always, never, wait_for
from hammer2_cluster.core.interruptions import raise_hidden_interruption
from hammer2_cluster.replication.errors import DamagedError, ExistsError, NotFoundError, StoreError
from hammer2_cluster.replication.outbox.memory import ClusterMemory
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.fair_lock import FairLock, Ticket
from hammer2_cluster.store.api.client.nodes import Mode
from hammer2_cluster.store.api.content import File
from hammer2_cluster.store.network import views


class SharedConnection:
    """A connection, and the operations that threads run on it.

    Only the holder of ``lock`` may use the engine. An operation registers itself before it checks ``is_open``, and
    ``close`` clears that flag before it waits for the registered operations. So none runs on closed disks.
    """

    def __init__(self, connection: Connection, is_wanted_elsewhere: Callable[[], bool] = never) -> None:
        """Take over a connection. ``is_wanted_elsewhere`` tells whether another process asks for its images."""
        self.is_wanted_elsewhere: Final = is_wanted_elsewhere
        self.connection: Final = connection
        self.lock: Final = FairLock()
        self.operations: Final[list[Operation]] = []
        """The operations that have begun and not ended."""
        self.downloads: Final[list[Operation]] = []
        """The operations that read frozen views of served nodes, followed by those that wait for views."""
        self.memory: Final = ClusterMemory(lambda: connection.nodes.has_soft_members)
        self.ended: Final = Signal()
        self.is_open = True
        self._process: Final = os.getpid()

    @property
    def is_inherited(self) -> bool:
        """Whether this is a forked child's copy of a connection whose locks, threads and caches are the parent's."""
        return self.connection.media.is_shared and os.getpid() != self._process

    @property
    def is_copying(self) -> bool:
        """Whether a long operation runs the resync workers, so that a write need not."""
        return any(operation.is_copying for operation in self.operations.copy())

    @property
    def is_healing(self) -> bool:
        """Whether background work is under way."""
        return any(isinstance(operation, BackgroundOperation) for operation in self.operations.copy())

    def require_own(self) -> None:
        """Raise StoreError in a forked child. Call it before any lock, which a thread of the parent may have held."""
        if self.is_inherited:
            raise StoreError("the cluster was opened before fork(); open the store again in this process")

    def close(
        self,
        stop_healing: Callable[[], None] = lambda: None,
        last_work: Callable[[], None] = lambda: None,
        seconds: float = math.inf,
    ) -> None:
        """Refuse new operations, wait for the running ones, do some last work, and release the media.

        seconds: limits the last work and the wait for the nodes. A majority has every acknowledged write by then.
        """
        this_thread = host.current().thread_id()
        if any(operation.ticket.thread == this_thread for operation in self.operations.copy()):
            raise StoreError("a callback cannot close its cluster")
        stop_healing()
        self.is_open = False
        wait_for(lambda: not self.operations, self.ended, every=timing.IDLE_SECONDS)
        ticket = Ticket()

        def close_alone() -> None:
            self.lock.acquire(ticket)  # against another thread that closes
            Deadline.after(seconds).run(lambda: always(last_work, self.connection.close))

        always(close_alone, lambda: self.lock.release(ticket))


class Turn:
    """The use of a connection that is not shared, so that there is no other thread to let in."""

    def __init__(self, connection: Connection) -> None:
        """Use a connection."""
        self.connection: Final = connection
        self.is_copying = False
        self.was_displaced = False
        """Whether another operation has ended a part of this one's work for good."""

    def leave(self) -> None:
        """Give up the turn and the nodes' locks."""

    def enter(self) -> None:
        """Wait for them again."""


class Operation(Turn):
    """One call of a cluster. Create it under its deadline. However it ends, it leaves no lock held."""

    def __init__(
        self, shared: SharedConnection, mode: Mode = Mode.USUAL, files: Sequence[File] = (), *, may_join: bool = False
    ) -> None:
        """Prepare an operation. For the files of a put, see ``Ticket``."""
        super().__init__(shared.connection)
        self._shared: Final = shared
        self._mode: Final = mode
        self.ticket: Final = Ticket(files, may_join)
        self.displaces_at = math.inf
        """The time from which background work must not keep it waiting."""

    @property
    def has_turn(self) -> bool:
        """Whether the operation may use the connection."""
        return self._shared.lock.holder is self.ticket

    def read[Result](self, work: Callable[["Operation"], Result]) -> Result:
        """Call a function that changes nothing, in this thread's turn. Raises ClusterError."""

        def perform() -> Result:
            self.enter()
            result = work(self)
            self._confirm_answer()
            return result

        return self._run(perform)

    def write[Result](self, work: Callable[["Operation"], Result]) -> Result:
        """Call a function that may change the store, in this thread's turn. Raises ClusterError."""
        self._require_writable()

        def perform() -> Result:
            self.enter()
            return work(self)

        return self._run(perform)

    def put(self, commit: Callable[["Operation"], None]) -> None:
        """Like ``write``, unless another thread commits the operation's files first."""
        self._require_writable()

        def perform() -> None:
            if self._shared.lock.acquire(self.ticket):
                self.connection.begin(self._mode)
                commit(self)

        self._run(perform)

    def _require_writable(self) -> None:
        if self.connection.read_only:
            raise StoreError("the cluster was opened read-only")

    def _run[Result](self, perform: Callable[[], Result]) -> Result:
        """Perform the operation. However that ends, first discard a failed engine, and then give up the turn."""
        earlier = sys.exception()
        try:
            return always(partial(self._register_and_perform, perform), self._discard_engine, self._end)
        except Exception as error:
            raise_hidden_interruption(error, earlier)
            raise

    def _register_and_perform[Result](self, perform: Callable[[], Result]) -> Result:
        """Leave the turn after a result, or after the answer "not found" or "exists". Any other error keeps it."""
        self._shared.operations.append(self)  # first, so that close either waits for it or is seen
        if not self._shared.is_open:
            raise StoreError("the cluster is closed")
        try:
            result = perform()
        except NotFoundError, ExistsError:
            self._confirm_answer()
            self.leave()
            raise
        except DamagedError:
            self._confirm_answer()
            raise
        self.leave()
        return result

    def _confirm_answer(self) -> None:
        """An answer is valid only if the quorum has lasted until now. Raises ClusterError."""
        if self.has_turn:
            self.connection.require_quorum()

    @contracts.require(lambda self: not self.has_turn)
    def enter(self) -> None:
        """Wait for this thread's turn, and lock the nodes."""
        self._shared.lock.acquire(self.ticket)
        self.connection.begin(self._mode)
        if self._mode is Mode.PATIENT:
            self.connection.nodes.readmit_evicted()

    @contracts.ensure(lambda self: not self.has_turn)
    def leave(self) -> None:
        """Give up the turn and the nodes' locks, and keep the engine for the next operation."""
        if self.has_turn:
            self.connection.end()
            if CURRENT.get().has_passed():  # a timeout may have cut a step short
                self.connection.nodes.unmount()
            self._shared.lock.release(self.ticket)

    def _discard_engine(self) -> None:
        """An operation that has not left its turn has failed, and must leave nothing in the engine."""
        if self.has_turn:
            always(self.connection.end, self.connection.nodes.unmount)

    @contracts.ensure(
        lambda self: not self.has_turn and self.ticket not in self._shared.lock.waiting,
        "it leaves no ticket behind",
    )
    def _end(self) -> None:
        self._shared.lock.release(self.ticket)
        for operations in (self._shared.downloads, self._shared.operations):
            if self in operations:
                operations.remove(self)
        self._shared.ended.notify()

    def reserve_views(self) -> bool:
        """Reserve a frozen view on each served node. Return False if that took a wait outside the turn."""
        downloads = self._shared.downloads
        if self in downloads or not self.connection.nodes.has_remote_nodes:
            return True
        if any(other.ticket.thread == self.ticket.thread for other in downloads.copy()):
            return True  # a callback would wait for its own download
        downloads.append(self)

        def is_due() -> bool:
            return self in downloads[: max(1, views.MAX_VIEWS - 1)]  # one view is left for a repair

        if is_due():
            return True
        self.leave()
        wait_for(is_due, self._shared.ended, every=timing.IDLE_SECONDS)
        self.enter()
        return False


class BackgroundOperation(Operation):
    """Work of the healer. It gives way to a soft write by ending as after a timeout, which is safe at any point."""

    def __init__(self, shared: SharedConnection) -> None:
        super().__init__(shared, Mode.HEALING)
        self.has_given_way = False

    def must_give_way(self) -> bool:
        """Return whether the operation must end. It stays true."""
        now = host.now()
        is_in_the_way = self.has_turn and any(now >= other.displaces_at for other in self._shared.operations.copy())
        if is_in_the_way or self._shared.is_wanted_elsewhere():
            self.has_given_way = self.was_displaced = True
        return self.has_given_way
