"""Limits of CPU time and memory. They are polled, so that a check can run in any thread."""

import resource
import sys
import time
from copy import copy
from typing import Final, Self

DEFAULT_SECONDS: Final = 60.0
DEFAULT_MEGABYTES: Final = 2048


class LimitReached(Exception):
    """The search has used up its time or memory."""


def peak_megabytes() -> float:
    """Return the largest resident size that this process has had."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / (2**20 if sys.platform == "darwin" else 2**10)


class Budget:
    """Allows some CPU time of this thread, and some growth of the peak memory of the process."""

    def __init__(self, seconds: float = DEFAULT_SECONDS, megabytes: int = DEFAULT_MEGABYTES) -> None:
        self._seconds = seconds
        self._megabytes = megabytes
        self._deadline = time.thread_time() + seconds
        self._ceiling = peak_megabytes() + megabytes
        self._credit = 0
        """The work that may be done before the limits are polled again."""

    @property
    def remaining(self) -> float:
        """CPU seconds left."""
        return self._deadline - time.thread_time()

    def part(self, seconds: float) -> Self:
        """Return a budget that ends after some seconds, or when this one does."""
        part = copy(self)
        part._deadline = min(self._deadline, time.thread_time() + seconds)  # noqa: SLF001 - same class
        return part

    def spend(self, work: int = 1) -> None:
        """Count work, in units of a few microseconds. Raise LimitReached."""
        self._credit -= work
        if self._credit < 0:
            if self.remaining <= 0:
                raise LimitReached(f"the time limit of {self._seconds:g} CPU seconds was reached")
            if peak_megabytes() > self._ceiling:
                raise LimitReached(f"the memory limit of {self._megabytes} MB was reached")
            self._credit = 1000
