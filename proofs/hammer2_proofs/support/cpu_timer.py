"""Limit the CPU time of a block of code. Unlike a wall-clock timeout, the limit does not depend on the load."""

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType

_active: list[float] = []


@contextmanager
def cpu_limit(seconds: float, error: Callable[[str], BaseException] | None = TimeoutError) -> Iterator[None]:
    """Raise ``error`` in the main thread each time the block has used that much CPU time; None kills the process.

    The error repeats because cleanup code can loop too. An inner limit suspends an outer one.
    """

    def expired(_number: int, frame: FrameType | None) -> None:
        if error:
            raise error(f"a loop without an end, in or above {frame.f_code.co_qualname if frame else 'Python'}")

    handler = signal.signal(signal.SIGPROF, expired if error else signal.SIG_DFL)
    _active.append(seconds)
    outer = signal.setitimer(signal.ITIMER_PROF, seconds, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, *outer)
        _active.pop()
        signal.signal(signal.SIGPROF, handler)


def restart_cpu_limit(extra_seconds: float = 0) -> None:
    """Give the innermost limit, if there is one, its full time again."""
    if _active:
        signal.setitimer(signal.ITIMER_PROF, _active[-1] + extra_seconds, _active[-1])
