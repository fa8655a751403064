"""Locks, events and queues for simulated threads.

All simulated threads share one real thread, so a wait on a real lock would stop the whole simulation. These classes
wait through the scheduler, in virtual time. They need no locking of their own, because a thread loses control only
where it blocks or calls ``preempt``.
"""

import math
from collections import deque
from queue import Empty
from typing import Final, Protocol

from hammer2_proofs.store.stateful.simulator.scheduler import Scheduler, Thread


class Owner(Protocol):
    """The process of a primitive."""

    scheduler: Scheduler
    is_dead: bool

    def monotonic(self) -> float:
        """Return the process's time."""

    def lacks_descriptors(self) -> bool:
        """Return whether the process cannot open a socket now."""

    def block(self, seconds: float) -> None:
        """Wait for so long by the process's clock, or until woken."""


class _Awaited:
    """Something that threads wait for."""

    __slots__ = ("_owner", "_waiting")

    def __init__(self, owner: Owner) -> None:
        self._owner: Final = owner
        self._waiting: Final[list[Thread | None]] = []

    def _wait(self, seconds: float) -> None:
        thread = self._owner.scheduler.running
        self._waiting.append(thread)
        try:
            self._owner.block(seconds)
        finally:
            self._waiting.remove(thread)

    def _wake_all(self) -> None:
        for thread in self._waiting:
            if thread is not None:
                self._owner.scheduler.wake(thread)


class Lock(_Awaited):
    """A reentrant lock. Taking it is a point at which a thread can be preempted."""

    _holder: Thread | None = None
    _depth = 0

    def __enter__(self) -> None:
        owner = self._owner
        scheduler = self._owner.scheduler
        if scheduler.preemption and not owner.is_dead:
            scheduler.preempt()
        # The threads of a dead process must unwind without waiting.
        while self._depth and self._holder is not scheduler.running and not owner.is_dead:
            self._wait(math.inf)
        self._holder = scheduler.running
        self._depth += 1

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        self._depth -= 1
        if self._waiting and not self._depth:
            self._wake_all()


class Event(_Awaited):
    """See ``host.Event``."""

    _is_set = False

    def is_set(self) -> bool:
        """Return whether it is set."""
        return self._is_set

    def set(self) -> None:
        """Set it."""
        self._is_set = True
        self._wake_all()

    def wait(self, timeout: float, /) -> bool:
        """Return whether it was set in time."""
        if not self._is_set:
            self._wait(timeout)
        return self._is_set


class Queue(_Awaited):
    """The inbox of one thread."""

    def __init__(self, owner: Owner) -> None:
        """Start empty."""
        super().__init__(owner)
        self._items: Final[deque[object]] = deque()

    def put(self, item: object) -> None:
        """Append an item."""
        self._items.append(item)
        self._wake_all()

    def get(self, timeout: float = math.inf) -> object:
        """Take the first item. Raises Empty after the timeout."""
        if not self._items:
            self._wait(timeout)
        if not self._items:
            raise Empty
        return self._items.popleft()
