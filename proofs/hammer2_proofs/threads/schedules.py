"""Run functions as threads, one at a time, under every schedule with a few preemptions and faults.

A run is a series of choices: which thread goes on, and whether a fault occurs. Option 0 is always the quiet one,
so a schedule is known by the few steps at which it takes another option.
"""

import ctypes
import inspect
import sys
import threading
import traceback
from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path
from threading import Lock, Thread
from types import FrameType
from typing import NoReturn

MAX_STEPS = 2000
MAX_LOOKS = 40
LOOK_SECONDS = 0.1
"""The limits of one run, which needs some hundred steps and some milliseconds unless a call loops or blocks.

A blocked call uses no CPU time, and a clock runs on while the process waits for a core. So the main thread counts how
often it has looked for the end of the run: whatever delays the run delays those looks too.
"""
ENDLESS = "a call does not end"

Choices = dict[int, int]
"""The option at each step that does not take option 0."""


class Stopped(BaseException):
    """Ends a thread after a failure."""


def position(innermost: FrameType | None = None) -> str:
    """Return the line from which a thread has called the chain layer, and the line of its call's function."""
    lines = []
    for frame, line in traceback.walk_stack(innermost or inspect.currentframe()):
        file = Path(frame.f_code.co_filename)
        if file.parent != Path(__file__).parent and file != Path(threading.__file__):
            lines.append(f"{file.name}:{line}")
    if len(lines) < 2:
        return lines[0] if lines else "the start"
    return f"{lines[0]} (from {lines[-1]})"


class Schedule:
    """One run. Only the thread that has been handed its baton runs."""

    def __init__(self, choices: Choices) -> None:
        self.choices = choices
        self.options: list[int] = []
        """The number of options at each step so far."""
        self.log: list[str] = []
        """The switches and faults so far, for the report of a failure."""
        self.failure: str | None = None
        self.exception: BaseException | None = None
        self.current = ""
        """The name of the running thread."""
        self.ended_before: dict[str, set[str]] = {}
        """For each thread, the others that had ended when it began."""
        self._preemptions = self._faults = 0
        self._waiting: dict[str, Callable[[], bool]] = {}
        self._batons: dict[str, Lock] = {}
        self._end = Lock()

    # For the threads

    def fail(self, message: str) -> NoReturn:
        """End the run. Only the first failure counts, because a stopped thread may cause others."""
        if self.failure is None:
            self.failure = message
            self.exception = sys.exception()  # the thread may be cleaning up after the real cause
            self.log.append(f"{self.current} stops at {position()}")
        raise Stopped

    def step(self, options: int = 1) -> int:
        """Return the option that this schedule takes here."""
        if self.failure is not None:
            raise Stopped
        if len(self.options) == MAX_STEPS:
            self.fail(ENDLESS)
        option = self.choices.get(len(self.options), 0)
        if option >= options:
            self.fail("the schedule does not fit this code; search again without --schedule")
        self.options.append(options)
        return option

    def has_fault(self, fault: str) -> bool:
        """Return whether this fault occurs now."""
        if not self.step(2 if self._faults else 1):
            return False
        self._faults -= 1
        self.log.append(f"{self.current} meets a fault at {position()}: {fault}")
        return True

    def pause(self, action: str) -> None:
        """Offer a preemption before an action."""
        others = self._ready() if self._preemptions else []
        option = self.step(1 + len(others))
        if option:
            self._preemptions -= 1
            self.log.append(f"{self.current} is preempted at {position()}, before it {action}")
            self._sleep(lambda: True, others[option - 1])

    def wait(self, reason: str, is_ready: Callable[[], bool]) -> None:
        """Let other threads run until the condition holds."""
        self.log.append(f"{self.current} waits at {position()} for {reason}")
        self._sleep(is_ready, self._choose_a_thread())

    def _ready(self) -> list[str]:
        return [thread for thread in sorted(self._waiting) if self._waiting[thread]()]

    def _choose_a_thread(self) -> str:
        ready = self._ready()
        if not ready:
            self.failure = self.failure or "deadlock"
            raise Stopped
        return ready[self.step(len(ready))]

    def _hand_over(self, thread: str) -> None:
        self.current = thread
        self.log.append(f"{thread} runs")
        del self._waiting[thread]
        self._batons[thread].release()

    def _sleep(self, is_ready: Callable[[], bool], successor: str) -> None:
        sleeper = self.current
        self._waiting[sleeper] = is_ready
        self._hand_over(successor)
        self._await_the_baton(sleeper)

    def _await_the_baton(self, thread: str) -> None:
        self._batons[thread].acquire()
        if self.failure is not None:
            raise Stopped

    # For the search

    def run(self, functions: dict[str, Callable[[], object]], preemptions: int, faults: int) -> dict[str, object]:
        """Run each function in a thread of that name, and return the results. They are void if ``failure`` is set."""
        self._preemptions, self._faults = preemptions, faults
        results: dict[str, object] = {}
        threads = {}
        for name, function in functions.items():
            self._waiting[name] = lambda: True
            self._batons[name] = Lock()
            self._batons[name].acquire()
            threads[name] = Thread(target=self._main, args=(name, function, results), daemon=True)
            threads[name].start()

        self._end = Lock()
        self._end.acquire()
        self._hand_over(self._choose_a_thread())
        if not any(self._end.acquire(timeout=LOOK_SECONDS) for _ in range(MAX_LOOKS)):
            self._interrupt(threads[self.current].ident or 0)

        for name, thread in threads.items():
            if name in self._waiting:  # only after a failure
                self.current = name
                self._batons[name].release()
            thread.join(None if self.failure is None else 10 * LOOK_SECONDS)  # it may be blocked, or catch Stopped
        return results

    def _interrupt(self, running: int) -> None:
        if self.failure is None:
            self.failure = ENDLESS
            place = position(sys._current_frames().get(running))  # noqa: SLF001 - it is documented
            self.log.append(f"{self.current} loops, or waits for something other than a chain, at {place}")
        ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(running), ctypes.py_object(Stopped))

    def _main(self, name: str, function: Callable[[], object], results: dict[str, object]) -> None:
        try:
            self._await_the_baton(name)
            self.ended_before[name] = set(results)
            results[name] = function()
            self.log.append(f"{name} ends with {results[name]!r}")
            if self._waiting:
                self._hand_over(self._choose_a_thread())
                return
        except Stopped:
            pass
        except BaseException as exception:  # noqa: BLE001 - the search reports it, also SystemExit
            if self.failure is None:
                self.failure = f"{name} raises an exception"
                self.exception = exception
        if name not in self._waiting:  # the other threads of a failed run are only being stopped
            self._end.release()


def all_schedules() -> Iterator[Schedule]:
    """Yield each schedule once, those with the fewest choices first. Each must be run before the next is taken."""
    pending: deque[Choices] = deque([{}])
    while pending:
        schedule = Schedule(pending.popleft())
        yield schedule
        for step in range(max(schedule.choices, default=-1) + 1, len(schedule.options)):
            for option in range(1, schedule.options[step]):
                pending.append(schedule.choices | {step: option})
