"""Locks, conditions, events and queues for simulated threads, with the methods that the store uses."""

import math
from collections import deque
from collections.abc import Callable
from queue import Empty
from typing import Final, Protocol

from hammer2_proofs.stateful.scheduler import Scheduler, Thread


class Owner(Protocol):
    """The process of a primitive."""

    scheduler: Scheduler
    is_dead: bool

    def monotonic(self) -> float:
        """Return the process's time."""

    def block(self, seconds: float) -> None:
        """Wait for so long by the process's clock, or until woken."""


class Waiters:
    """Threads that wait for the same kind of news."""

    def __init__(self, owner: Owner) -> None:
        """Start without waiting threads."""
        self._owner: Final = owner
        self._threads: Final[list[Thread]] = []

    def wait(self, seconds: float | None) -> bool:
        """Return whether the calling thread was woken within so many seconds."""
        if (thread := self._owner.scheduler.running) is None:
            raise RuntimeError("only a simulated thread can wait")
        self._threads.append(thread)
        try:
            self._owner.block(math.inf if seconds is None else seconds)
            return thread not in self._threads
        finally:
            if thread in self._threads:
                self._threads.remove(thread)

    def wake(self, most: int | None = None) -> None:
        """Wake the threads that have waited longest; by default all."""
        for thread in self._threads[:most]:
            self._owner.scheduler.wake(thread)
        del self._threads[:most]


def wait_for(owner: Owner, wait: Callable[[float], object], ready: Callable[[], object], seconds: float | None) -> bool:
    """Call ``wait`` with the remaining time until a condition holds, and return whether it does."""
    end = math.inf if seconds is None else owner.monotonic() + seconds
    while not ready():
        if (left := end - owner.monotonic()) <= 0:
            return False
        wait(left)
    return True


class Lock:
    """A reentrant lock. Taking it is a point at which a thread can be preempted."""

    def __init__(self, owner: Owner) -> None:
        """Start unlocked."""
        self._owner: Final = owner
        self._waiters: Final = Waiters(owner)
        self._holder: Thread | None = None
        self._depth = 0

    def __enter__(self) -> None:
        if not self._owner.is_dead:
            self._owner.scheduler.preempt()
        self.take(1)

    def __exit__(self, *_: object) -> None:
        self._depth -= 1
        if not self._depth:
            self._waiters.wake()

    def take(self, depth: int) -> None:
        """Take the lock so many times."""
        me = self._owner.scheduler.running
        while self._depth and self._holder is not me and not self._owner.is_dead:
            self._waiters.wait(None)
        self._holder, self._depth = me, self._depth + depth

    def give_up(self) -> int:
        """Release the lock completely, and return how often it was taken."""
        depth, self._depth = self._depth, 0
        self._waiters.wake()
        return depth


class Condition:
    """See ``threading.Condition``."""

    def __init__(self, owner: Owner, lock: Lock) -> None:
        """Use this lock."""
        self._owner: Final = owner
        self._lock: Final = lock
        self._waiters: Final = Waiters(owner)

    def __enter__(self) -> None:
        self._lock.__enter__()

    def __exit__(self, *_: object) -> None:
        self._lock.__exit__()

    def wait(self, timeout: float | None = None) -> bool:
        """Return whether there was a notification in time."""
        depth = self._lock.give_up()
        try:
            return self._waiters.wait(timeout)
        finally:
            self._lock.take(depth)

    def wait_for(self, predicate: Callable[[], object], timeout: float | None = None) -> bool:
        """Return whether a condition came to hold in time."""
        return wait_for(self._owner, self.wait, predicate, timeout)

    def notify(self) -> None:
        """Wake one thread."""
        self._waiters.wake(1)

    def notify_all(self) -> None:
        """Wake all threads."""
        self._waiters.wake()


class Event:
    """See ``threading.Event``."""

    def __init__(self, owner: Owner) -> None:
        """Start clear."""
        self._waiters: Final = Waiters(owner)
        self._is_set = False

    def is_set(self) -> bool:
        """Return whether it is set."""
        return self._is_set

    def set(self) -> None:
        """Set it."""
        self._is_set = True
        self._waiters.wake()

    def clear(self) -> None:
        """Clear it."""
        self._is_set = False

    def wait(self, timeout: float | None = None) -> bool:
        """Return whether it was set in time."""
        return self._is_set or self._waiters.wait(timeout)


class Queue:
    """See ``queue.SimpleQueue``."""

    def __init__(self, owner: Owner) -> None:
        """Start empty."""
        self._owner: Final = owner
        self._waiters: Final = Waiters(owner)
        self._items: Final[deque[object]] = deque()

    def put(self, item: object) -> None:
        """Append an item."""
        self._items.append(item)
        self._waiters.wake()

    def get(self, timeout: float | None = None) -> object:
        """Take the first item. Raises Empty after the timeout."""
        if not wait_for(self._owner, self._waiters.wait, lambda: self._items, timeout):
            raise Empty
        return self._items.popleft()
