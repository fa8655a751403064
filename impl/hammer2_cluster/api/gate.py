"""Admit the threads of one process to a connection, one operation at a time."""

import math
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Final, NamedTuple

from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.errors import DamagedError, ExistsError, NotFoundError, StoreError, TimedOutError
from hammer2_cluster.api.line import Line
from hammer2_cluster.api.sharing import Sharing
from hammer2_cluster.api.timed_device import deadline
from hammer2_cluster.core import host


class Limit(NamedTuple):
    """The end of an operation."""

    seconds: float
    end: float
    is_cancelled: Callable[[], bool] = bool

    @classmethod
    def of(cls, seconds: float = math.inf, is_cancelled: Callable[[], bool] = bool) -> "Limit":
        """Return a limit so many seconds from now."""
        return cls(seconds, host.now() + seconds, is_cancelled)

    def poll(self) -> None:
        """Raise TimedOutError if the operation must end."""
        if host.now() >= self.end:
            raise TimedOutError(f"timed out after {self.seconds:g} s")
        if self.is_cancelled():
            raise TimedOutError("it was stopped")


class Gate:
    """A connection that threads share."""

    def __init__(self, connection: Connection) -> None:
        """Take over a connection."""
        self.connection: Final = connection
        self.line: Final = Line()
        self.is_busy = self.is_closed = False
        self._process: Final = os.getpid()

    @property
    def is_inherited(self) -> bool:
        """Whether this is a forked child's copy of a connection whose locks, threads and caches are the parent's."""
        return self.connection.media.is_shared and os.getpid() != self._process

    def unless_inherited(self, function: Callable[[], None]) -> None:
        """Call a function, except in a forked child."""
        if not self.is_inherited:
            function()

    def require_own(self) -> None:
        """Raise StoreError in a forked child. Call it before any lock, which a thread of the parent may have held."""
        if self.is_inherited:
            raise StoreError("the cluster was opened before fork(); open the store again in this process")

    @contextmanager
    def operation(self, limit: Limit, *, writes: bool = True) -> Iterator[Connection]:
        """Wait for this thread's turn, and hold the nodes' locks."""
        with self.line.turn(min(limit.seconds, limit.end - host.now())), self.busy(limit, writes=writes):
            yield self.connection

    @contextmanager
    def busy(self, limit: Limit, *, writes: bool = True) -> Iterator[None]:
        """Hold the nodes' locks, in this thread's turn. A failed operation leaves nothing in the engine."""
        connection = self.connection
        if self.is_closed:
            raise StoreError("the cluster is closed")
        if writes and connection.read_only:
            raise StoreError("the cluster was opened read-only")
        self.is_busy, is_clean, connection.poll = True, False, limit.poll
        try:
            with deadline(limit.end), connection.operation():
                yield
                if not writes:
                    connection.require_quorum()
            is_clean = True
        except (NotFoundError, ExistsError, DamagedError) as error:
            connection.require_quorum()
            is_clean = not isinstance(error, DamagedError)
            raise
        finally:
            self.is_busy = False
            connection.take_notes()
            if not is_clean or host.now() >= limit.end:  # a timeout may have cut a step short
                connection.reset()

    @contextmanager
    def long_operation(self, limit: Limit, *, writes: bool = True, repairs: bool = False) -> Iterator[Sharing]:
        """Begin an operation that can let other threads and clients in. ``repairs`` bypasses the caches."""
        with self.line.visit(), ExitStack() as held:

            def enter() -> None:
                held.enter_context(self.operation(limit, writes=writes))
                if repairs:
                    held.enter_context(self.connection.writing_through())
                    self.connection.readmit_slow_nodes()

            enter()
            yield Sharing(self.connection, limit.poll, held.close, enter)

    def close(self, last: Callable[[], None] = lambda: None) -> None:
        """Wait for the running operations, do some last work, and release the media."""
        if self.is_inherited:
            self.connection.media.disown()
            return
        self.line.await_visitors()
        with self.line.turn(math.inf):
            try:
                last()
            finally:
                self.is_closed = True
                self.connection.close()
