"""A clock for timeouts in tests, which the machine's load does not advance."""

import ctypes
import os
import threading
import time
from types import SimpleNamespace

SAMPLE_SECONDS = 0.01
"""The clock looks at the threads once the process has not run for this long."""
_LIBC = ctypes.PyDLL(None)


def _read_proc(path: str) -> bytes:
    """Return a small file below /proc, or nothing if it is missing.

    Python's own calls would release the interpreter lock, so that reading the clock would switch threads.
    """
    descriptor = _LIBC.open(f"/proc/{path}".encode(), os.O_RDONLY | os.O_CLOEXEC)
    if descriptor < 0:
        return b""
    try:
        content = ctypes.create_string_buffer(128)
        _LIBC.read(descriptor, content, ctypes.c_size_t(len(content)))
        return content.value
    finally:
        _LIBC.close(descriptor)


def _is_busy(thread_id: int) -> bool:
    """Return whether a thread of this process runs, or waits for a CPU or a disk."""
    return _read_proc(f"self/task/{thread_id}/stat").rpartition(b") ")[2].startswith((b"R", b"D"))


class UnloadedClock:
    """Counts this process's CPU time, and the time in which all its threads sleep.

    It leaves out the time in which a thread waits for a CPU or a disk. So a timeout expires for a node that hangs, but
    not for one that a busy machine holds up. Both terms only grow, so the clock never goes back and needs no lock.
    Without Linux's /proc it follows the wall clock.
    """

    def __init__(self) -> None:
        self.children: list[int] = []
        """The ids of other processes, whose main threads' waits for a CPU are left out too."""
        self._off_cpu_seconds = time.monotonic() - time.process_time()
        self._idle_seconds = self._off_cpu_seconds
        self._delays: dict[int, int] = {}
        """The nanoseconds for which each thread had waited for a CPU at the last sample."""

    def monotonic(self) -> float:
        """Return the time in seconds."""
        off_cpu_seconds = time.monotonic() - time.process_time()
        gap = off_cpu_seconds - self._off_cpu_seconds
        if abs(gap) >= SAMPLE_SECONDS:  # it is negative after threads have run in parallel
            self._off_cpu_seconds = off_cpu_seconds
            threads = {thread.native_id for thread in threading.enumerate() if thread.native_id}
            idle = gap - self._new_delay_seconds([*threads, *self.children])
            if idle > 0 and not any(map(_is_busy, threads - {threading.get_native_id()})):
                self._idle_seconds += idle
        return self._idle_seconds + time.process_time()

    def sleep(self, seconds: float) -> None:
        """Block until this clock has advanced by so many seconds."""
        end = self.monotonic() + seconds
        while (left := end - self.monotonic()) > 0:
            time.sleep(max(left, SAMPLE_SECONDS))

    def as_time_module(self) -> SimpleNamespace:
        """Return a substitute for the module ``time``, with this clock."""
        return SimpleNamespace(**vars(time) | {"monotonic": self.monotonic})

    def _new_delay_seconds(self, thread_ids: list[int]) -> float:
        """Return how long these threads have waited for a CPU since the last sample."""
        delays = {}
        for thread_id in thread_ids:
            if fields := _read_proc(f"{thread_id}/schedstat").split():
                delays[thread_id] = int(fields[1])
        before = self._delays
        self._delays = delays
        return sum(max(0, delay - before.get(thread_id, 0)) for thread_id, delay in delays.items()) / 1e9


CLOCK = UnloadedClock()
"""The store's clock in the tests' own process. The simulation has its own."""
