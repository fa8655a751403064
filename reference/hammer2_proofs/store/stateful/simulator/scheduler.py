"""Threads in virtual time. Only one runs at a time, and a seed chooses the next one."""

import gc
import heapq
import math
import warnings
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext, suppress
from itertools import count
from random import Random
from typing import Final

from greenlet import getcurrent, greenlet

from hammer2_cluster.core import host
from hammer2_cluster.core.deadline import never
from hammer2_proofs.common.promises import Violation

MAX_TURNS: Final = 300_000
"""Threads that take more turns within one wait of the simulation are in a livelock."""
_SHORTEST_SECONDS: Final = 1e-7
"""A wait for less could round to no time at all."""
_REAL_HOST: Final = host.Host()


class Killed(BaseException):
    """Ends the threads of a process that has died."""


class Thread:
    """A simulated thread."""

    def __init__(self, owner: host.Host, function: Callable[[], None], number: int) -> None:
        """Prepare to call a function on a host."""
        self.owner: Final = owner
        self.number: Final = number
        self.greenlet: Final = greenlet(function)
        self.wait: int | None = None
        """The number of its present wait, or None if it can run."""


class Scheduler:
    """The clock, the threads and the timers of one simulation.

    Each thread is a greenlet, which runs until it blocks or ends. ``run`` then fires the timers that are due and draws
    the next ready thread. The clock advances only when no thread is ready, so computing takes no virtual time and
    waiting takes no real time.

    Timers are never cancelled. Each wait has a unique number, and a timer wakes its thread only if the thread is still
    in that wait. Otherwise the timer of a wait that ended early would cut a later wait short.
    """

    def __init__(self, rng: Random) -> None:
        """Draw all schedules from ``rng``."""
        self.rng: Final = rng
        self.number_rng: Final = Random(repr(rng.getstate()))  # noqa: S311 - reproducible, not secret
        """Draws the numbers in tids. They leave ``rng`` alone, so that stored programs keep their schedules."""
        self.now = 0.0
        self.threads: Final[list[Thread]] = []
        self.running: Thread | None = None
        """The thread that runs, or None between threads."""
        self.preemption: Final = rng.choice((0, 0.02, 0.2))
        """The probability that another thread runs first, at a lock or a disk call."""
        self._ready: Final[list[Thread]] = []
        self._paused: Final[dict[host.Host, list[Thread]]] = {}
        """For each paused host, the threads that could run otherwise."""
        self._timers: Final[list[tuple[float, int, Thread | Callable[[], None]]]] = []
        self._numbers: Final = count(1)
        self.surroundings: Callable[[], AbstractContextManager[None]] = nullcontext
        """Gives the context in which the threads run."""
        self._hub = getcurrent()
        self._failure: Exception | None = None

    # ---- for threads

    def block(self, seconds: float) -> None:
        """Let other threads run for so long, or until ``wake``."""
        if (thread := self.running) is None:
            raise RuntimeError("only a simulated thread can wait")
        if seconds > 0:
            self._ready.remove(thread)
            thread.wait = next(self._numbers)
            if seconds != math.inf:
                heapq.heappush(self._timers, (self.now + max(seconds, _SHORTEST_SECONDS), thread.wait, thread))
        self._hub.switch()

    def wake(self, thread: Thread) -> None:
        """End a thread's wait."""
        if thread.wait is not None:
            thread.wait = None
            self._ready.append(thread)

    def preempt(self) -> None:
        """Sometimes let another thread run first."""
        if self.preemption and self.running is not None and self.rng.random() < self.preemption:
            self.block(0)

    def check[**Arguments](
        self, checker: Callable[Arguments, None], *given: Arguments.args, **named: Arguments.kwargs
    ) -> None:
        """Call a checker outside the simulated machine. ``run`` raises its failure, so the store cannot catch it."""
        previous_host = host.substitute(_REAL_HOST)
        try:
            checker(*given, **named)
        except Exception as error:  # noqa: BLE001 - a crash of a checker is a failure too
            self._failure = self._failure or error
        finally:
            host.substitute(previous_host)

    # ---- for the simulation

    def spawn(self, owner: host.Host, function: Callable[[], None]) -> Thread:
        """Start a thread. An exception that ends it is raised by ``run``."""
        thread = Thread(owner, function, next(self._numbers))
        self.threads.append(thread)
        self._ready.append(thread)
        return thread

    def call_at(self, time: float, function: Callable[[], None]) -> None:
        """Call a function between two turns of threads, once the time has come."""
        heapq.heappush(self._timers, (time, next(self._numbers), function))

    def pause(self, owner: host.Host) -> None:
        """Keep the threads of a host from running."""
        self._paused.setdefault(owner, [])

    def resume(self, owner: host.Host) -> None:
        """End the pause of a host, if it is paused."""
        self._ready.extend(self._paused.pop(owner, ()))

    def run(self, seconds: float, until: Callable[[], bool] = never) -> bool:
        """Run the threads for so many seconds, or until a condition holds. Return whether it does."""
        with self.surroundings():
            return self._run(seconds, until)

    def _run(self, seconds: float, until: Callable[[], bool]) -> bool:
        self._hub = getcurrent()
        end = self.now + seconds
        turns = 0
        timers = self._timers
        ready = self._ready
        while self._failure is None:
            if until():
                return True
            if timers and timers[0][0] <= (self.now if ready else end):
                self._fire(*heapq.heappop(timers))
            elif ready:
                turns += 1
                if turns > MAX_TURNS:
                    raise Violation(f"livelock: the threads have taken {MAX_TURNS:,} turns, and the step has not ended")
                self._give_turn(ready[0] if len(ready) == 1 else ready[int(self.rng.random() * len(ready))])
            else:
                self.now = end
                return until()
        failure, self._failure = self._failure, None
        raise failure

    def _fire(self, time: float, number: int, target: Thread | Callable[[], None]) -> None:
        self.now = max(self.now, time)
        if not isinstance(target, Thread):
            target()
        elif target.wait == number:
            self.wake(target)

    def _give_turn(self, thread: Thread, error: type[BaseException] | None = None) -> None:
        if self._paused and thread.owner in self._paused:
            self._ready.remove(thread)
            self._paused[thread.owner].append(thread)
            return
        self.running = thread
        thread.greenlet.parent = getcurrent()
        previous_host = host.substitute(thread.owner)
        was_collecting = gc.isenabled()
        gc.disable()  # a finalizer could switch threads, and the collector keeps its lists on the stack that is swapped
        try:
            if error is None:
                thread.greenlet.switch()
            else:
                thread.greenlet.throw(error)
        finally:
            host.substitute(previous_host)
            self.running = None
            if was_collecting:
                gc.enable()
            if thread.greenlet.dead:
                self.threads.remove(thread)
                self._ready.remove(thread)

    def kill(self, owner: host.Host) -> None:
        """Unwind the threads of a host that refuses all further calls."""
        self.resume(owner)
        for thread in [thread for thread in self.threads if thread.owner is owner]:
            self.wake(thread)
            # A dead process has no cleanup that could fail, and cannot start the coroutines that it has created.
            with warnings.catch_warnings(), suppress(Killed, Exception):
                warnings.filterwarnings("ignore", "coroutine .* was never awaited", RuntimeWarning)
                self._give_turn(thread, Killed)
