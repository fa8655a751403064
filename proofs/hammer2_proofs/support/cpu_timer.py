"""Limit the CPU time of a block of code. Unlike a wall-clock timeout, the limit does not depend on the load."""

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Final

_REPEAT_SECONDS: Final = 2.0
_active: list[float] = []
_expired: list[BaseException] = []


@contextmanager
def cpu_limit(seconds: float, error: Callable[[str], BaseException] | None = TimeoutError) -> Iterator[None]:
    """Raise ``error`` in the main thread once the block has used that much CPU time; None kills the process.

    The error repeats because code can swallow it, and cleanup can loop too. An inner limit suspends an outer one.
    """

    def expired(_number: int, frame: FrameType | None) -> None:
        if error:
            place = frame.f_code.co_qualname if frame else "Python"
            _expired.append(error(f"a loop without an end, in or above {place}"))
            raise _expired[-1]

    handler = signal.signal(signal.SIGPROF, expired if error else signal.SIG_DFL)
    _active.append(seconds)
    outer = signal.setitimer(signal.ITIMER_PROF, seconds, min(seconds, _REPEAT_SECONDS))
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, *outer)
        _active.pop()
        _expired.clear()
        signal.signal(signal.SIGPROF, handler)


def restart_cpu_limit() -> None:
    """Give the innermost limit, if there is one, its full time again."""
    if _active:
        signal.setitimer(signal.ITIMER_PROF, _active[-1], min(_active[-1], _REPEAT_SECONDS))
        _expired.clear()


def check_cpu_limit() -> None:
    """Raise the limit's first error again if it has expired since its restart, in case code has swallowed it."""
    if _expired:
        raise _expired[0]
