"""Threads in virtual time. Only one runs at a time, and a seed chooses the next one."""

import heapq
import math
from collections.abc import Callable
from itertools import count
from random import Random
from typing import Final

from greenlet import getcurrent, greenlet

from hammer2_cluster.core import host
from hammer2_proofs.stateful.model import require

_SHORTEST_SECONDS: Final = 1e-7
"""A wait for less could round to no time at all."""
_MOST_SWITCHES: Final = 200_000
"""Threads that take more turns while no time passes are spinning."""


class Killed(BaseException):
    """Ends the threads of a process that has died."""


class Thread:
    """A simulated thread."""

    def __init__(self, owner: host.Host, function: Callable[[], None], due: float, number: int) -> None:
        """Prepare to call a function on a host."""
        self.owner: Final = owner
        self.number: Final = number
        self.greenlet: Final = greenlet(function)
        self.due = due
        """When it can run next."""
        self.paused_until = 0.0


class Scheduler:
    """The clock, the threads and the timers of one simulation."""

    def __init__(self, chance: Random) -> None:
        """Draw all schedules from ``chance``."""
        self.chance: Final = chance
        self.now = 0.0
        self.threads: Final[list[Thread]] = []
        self._running: Thread | None = None
        self._timers: Final[list[tuple[float, int, Callable[[], None]]]] = []
        self._numbers: Final = count(1)
        self._hub = getcurrent()
        self._preemption: Final = chance.choice((0, 0.02, 0.2))

    @property
    def running(self) -> Thread | None:
        """The thread that runs, or None between threads."""
        return self._running

    def spawn(self, owner: host.Host, function: Callable[[], None]) -> Thread:
        """Start a thread. An exception that ends it is raised by ``run``."""
        self.threads.append(thread := Thread(owner, function, self.now, next(self._numbers)))
        return thread

    def call_at(self, time: float, function: Callable[[], None]) -> None:
        """Call a function between two turns of threads, once the time has come."""
        heapq.heappush(self._timers, (time, next(self._numbers), function))

    def block(self, seconds: float) -> None:
        """Let other threads run for so long, or until ``wake``."""
        if (thread := self._running) is None:
            raise RuntimeError("only a simulated thread can wait")
        thread.due = self.now + (max(seconds, _SHORTEST_SECONDS) if seconds > 0 else 0)
        self._hub.switch()

    def wake(self, thread: Thread) -> None:
        """End a thread's wait."""
        thread.due = self.now

    def preempt(self) -> None:
        """Sometimes let another thread run first."""
        if self._preemption and self._running is not None and self.chance.random() < self._preemption:
            self.block(0)

    def run(self, seconds: float, until: Callable[[], bool] = bool) -> bool:
        """Run the threads for so many seconds, or until a condition holds. Return whether it does."""
        end, switches, timers, self._hub = self.now + seconds, 0, self._timers, getcurrent()
        while not until():
            now = self.now
            if timers and timers[0][0] <= now:
                heapq.heappop(timers)[2]()
            elif ready := [it for it in self.threads if it.due <= now >= it.paused_until]:
                switches += 1
                require(switches < _MOST_SWITCHES, "threads keep running, and no time passes")
                self._resume(ready[0] if len(ready) == 1 else self.chance.choice(ready))
            elif now >= end:
                return False
            else:
                times = [max(it.paused_until, it.due) for it in self.threads]
                self.now, switches = min(end, timers[0][0] if timers else math.inf, *times), 0
        return True

    def _resume(self, thread: Thread, error: type[BaseException] | None = None) -> None:
        self._running, thread.greenlet.parent = thread, getcurrent()
        before = host.substitute(thread.owner)
        try:
            if error is None:
                thread.greenlet.switch()
            else:
                thread.greenlet.throw(error)
        finally:
            host.substitute(before)
            self._running = None
            if thread.greenlet.dead:
                self.threads.remove(thread)

    def kill(self, owner: host.Host) -> None:
        """Unwind the threads of a host that refuses all further calls."""
        for thread in [it for it in self.threads if it.owner is owner]:
            try:
                self._resume(thread, Killed)
            except (Killed, Exception):  # noqa: BLE001, S112 - a dead process has no cleanup that could fail
                continue
