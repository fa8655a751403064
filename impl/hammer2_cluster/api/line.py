"""Threads use a cluster in the order in which they arrive. A put may take other waiting puts into its commit."""

import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from hammer2_cluster.api.errors import StoreError, TimedOutError, UnknownOutcomeError
from hammer2_cluster.core import host

GROUP_FILE_BYTES: Final = 1 << 16
"""Larger files are committed alone."""
GROUP_FILES: Final = 32


@dataclass(slots=True, eq=False)
class Put:
    """A file to store."""

    name: bytes
    size: int
    pieces: Callable[[], Iterator[bytes]]
    may_join: bool
    """Whether another thread may read and commit it."""
    is_taken: bool = False
    is_done: bool = False
    """Whether another thread has committed it, or has tried and left ``error``."""
    error: UnknownOutcomeError | None = None


class Line:
    """A fair lock."""

    def __init__(self) -> None:
        """Start empty."""
        self._changed: Final = host.current().condition()
        self._waiting: Final[deque[object]] = deque()
        self._owner: int | None = None
        self._visitors: Final[list[int]] = []

    def _is_mine(self) -> bool:
        """Return whether the calling thread has the turn."""
        return self._owner == host.current().thread_id()

    @contextmanager
    def turn(self, seconds: float, put: Put | None = None) -> Iterator[bool]:
        """Yield True in this thread's turn, or False if another thread has committed the put meanwhile."""
        if self._is_mine():
            raise StoreError("a callback cannot use its cluster")
        me = put or object()
        try:
            with self._changed:
                self._waiting.append(me)
                is_due = self._changed.wait_for(
                    lambda: (put is not None and put.is_done) or self._waiting[0] is me,
                    min(max(0, seconds), threading.TIMEOUT_MAX),
                )
                if not is_due:
                    self._waiting.remove(me)  # now, so that no group takes it after it was reported as refused
                    if put is not None and put.is_taken:
                        raise UnknownOutcomeError(
                            f"unknown outcome, the change may still take effect: timed out after {seconds:.3g} s"
                        )
                    raise TimedOutError(f"timed out after {seconds:.3g} s while another thread used the cluster")
                if put is not None and put.error is not None:
                    raise put.error
                if put is None or not put.is_done:
                    self._owner = host.current().thread_id()
            yield self._is_mine()
        finally:
            with self._changed:
                if self._is_mine():
                    self._owner = None
                if me in self._waiting:
                    self._waiting.remove(me)
                    self._changed.notify_all()

    @contextmanager
    def visit(self) -> Iterator[None]:
        """Mark an operation that takes several turns, or that goes on after its turn."""
        with self._changed:
            self._visitors.append(me := host.current().thread_id())
        try:
            yield
        finally:
            with self._changed:
                self._visitors.remove(me)
                self._changed.notify_all()

    def await_visitors(self) -> None:
        """Wait for the end of such operations."""
        with self._changed:
            if self._is_mine() or host.current().thread_id() in self._visitors:
                raise StoreError("a callback cannot close its cluster")
            self._changed.wait_for(lambda: not self._visitors)

    @contextmanager
    def group(self, first: Put) -> Iterator[list[Put]]:
        """Yield the put and those that can share its commit. Those that the body removes or fails keep their turn."""
        with self._changed:
            waiting = [it for it in self._waiting if isinstance(it, Put) and it.may_join and first.may_join]
            taken = [*{it.name: it for it in reversed(waiting[:GROUP_FILES]) if it.name != first.name}.values()]
            for put in taken:
                put.is_taken = True
        group: list[Put] = [first, *taken]
        is_done, unknown = False, None
        try:
            yield group
            is_done = True
        except (UnknownOutcomeError, KeyboardInterrupt) as error:
            is_done, unknown = True, UnknownOutcomeError(str(error) or "unknown outcome, the commit was interrupted")
            raise
        finally:
            with self._changed:
                for put in taken:
                    put.is_taken = False
                    if is_done and put in group and put in self._waiting:
                        put.is_done, put.error = True, unknown
                        self._waiting.remove(put)
                self._changed.notify_all()
