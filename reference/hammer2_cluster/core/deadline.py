"""The one deadline of an operation, and the one way in which the client's threads wait.

Ctrl-C can arrive on entry to any Python function. ``threading.Condition``, ``Event`` and ``Future`` release their locks
in such functions, so an interrupt can leave them locked for ever. The client therefore takes a lock only in a ``with``
statement, which the interpreter itself ends, and it holds none while it waits.
"""

import math
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import Context, ContextVar, copy_context
from operator import attrgetter
from typing import Final, NamedTuple

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.errors import TimedOutError


def never() -> bool:
    """Return False."""
    return False


class Deadline(NamedTuple):
    """The time at which an operation must end, and a way to end it earlier."""

    seconds: float = math.inf
    """The timeout, for messages."""
    end: float = math.inf
    is_cancelled: Callable[[], bool] = never

    @classmethod
    def after(cls, seconds: float) -> "Deadline":
        """Return the deadline so many seconds from now."""
        return NO_DEADLINE if seconds == math.inf else cls(seconds, host.now() + seconds)

    def has_passed(self) -> bool:
        """Return whether the operation must end."""
        return host.now() >= self.end or self.is_cancelled()

    def run[Result](self, work: Callable[[], Result]) -> Result:
        """Call a function, all of whose waits end at this deadline."""

        def bounded() -> Result:
            CURRENT.set(self)
            return work()

        return copy_context().run(bounded)


NO_DEADLINE: Final = Deadline()
CURRENT: Final = ContextVar("deadline", default=NO_DEADLINE)
"""The deadline of the calling thread's operation."""


def with_deadline(context: Context) -> Context:
    """Give a context the calling thread's deadline, and return it. Each coroutine of a runner has its own context."""
    if context.get(CURRENT, NO_DEADLINE) is not (deadline := CURRENT.get()):
        context.run(CURRENT.set, deadline)
    return context


def check_deadline() -> None:
    """Raise TimedOutError if the calling thread's operation must end."""
    deadline = CURRENT.get()
    if deadline is not NO_DEADLINE and deadline.has_passed():
        raise TimedOutError("it was stopped" if deadline.is_cancelled() else f"timed out after {deadline.seconds:g} s")


class Signal:
    """Tells the threads in ``wait_for`` that something has changed."""

    def __init__(self) -> None:
        """Start without waiting threads."""
        self.listeners: Final[list[host.Event]] = []

    def notify(self) -> None:
        """Wake the waiting threads."""
        for listener in self.listeners.copy():
            listener.set()


def wait_for(
    ready: Callable[[], object], *signals: Signal, seconds: float = math.inf, every: float | None = None
) -> bool:
    """Wait until a condition holds, and return False if ``seconds`` pass first. Raises TimedOutError at the deadline.

    The condition is evaluated after each signal, and otherwise ``every`` so many seconds; by default POLL_SECONDS.
    """
    end = host.now() + seconds
    while True:
        woken = host.current().event()
        try:
            for signal in signals:
                signal.listeners.append(woken)  # before the condition is evaluated, so that no change is missed
            if ready():
                return True
            check_deadline()
            now = host.now()
            if now >= end:
                return False
            woken.wait(min(every or timing.POLL_SECONDS, end - now, CURRENT.get().end - now))
        finally:
            for signal in signals:
                if woken in signal.listeners:
                    signal.listeners.remove(woken)


def pause(seconds: float) -> None:
    """Let time pass. Raises TimedOutError at the deadline."""
    wait_for(never, seconds=seconds, every=timing.IDLE_SECONDS)


def always[Result](
    work: Callable[[], Result], cleanup: Callable[[], object], *later_cleanups: Callable[[], object]
) -> Result:
    """Call ``work`` and then each cleanup in order, like ``try`` and ``finally``, even if Ctrl-C interrupts one.

    A cleanup may be called twice, and must then complete what the first call has left undone. Its second call comes
    before the next cleanup.
    """
    if later_cleanups:
        return always(lambda: always(work, cleanup), *later_cleanups)
    try:
        try:
            return work()
        finally:
            cleanup()
    except BaseException:
        cleanup()
        raise


class _Condition(threading.Condition):
    """A condition whose ``with`` statement goes straight to its lock, without a Python function between."""

    __enter__ = property(attrgetter("_lock.__enter__"))
    __exit__ = property(attrgetter("_lock.__exit__"))


class Answer[Result](Future[Result]):
    """A future that Ctrl-C cannot leave locked."""

    def __init__(self) -> None:
        """Start without a result."""
        super().__init__()
        self._condition.__class__ = _Condition
