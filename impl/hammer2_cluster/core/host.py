"""The machine that the store runs on: its clock, threads, random numbers, disks and network.

The store reaches these only through ``current()``. The simulation substitutes its own ``Host``, and nothing else.
"""

import errno
import fcntl
import os
import threading
import time
from collections.abc import Callable, Collection
from concurrent import futures
from pathlib import Path
from queue import SimpleQueue
from typing import Any, Final, TypeVar

Link = TypeVar("Link")


class Host:
    """The real machine."""

    def monotonic(self) -> float:
        """Return a time in seconds that never goes back."""
        return time.monotonic()

    def time_ns(self) -> int:
        """Return the wall clock, which only nodes of protocol 1 need."""
        return time.time_ns()

    def sleep(self, seconds: float) -> None:
        """Block the calling thread."""
        time.sleep(seconds)

    def random_bytes(self, count: int) -> bytes:
        """Return unpredictable bytes."""
        return os.urandom(count)

    def start_thread(self, function: Callable[[], None], name: str) -> None:
        """Call a function in a daemon thread."""
        threading.Thread(target=function, name=name, daemon=True).start()

    def thread_id(self) -> int:
        """Identify the calling thread."""
        return threading.get_ident()

    def lock(self) -> "threading.RLock":
        """Return a reentrant lock."""
        return threading.RLock()

    def condition(self, lock: "threading.RLock | None" = None) -> threading.Condition:
        """Return a condition variable."""
        return threading.Condition(lock)

    def event(self) -> threading.Event:
        """Return an event that is not set."""
        return threading.Event()

    def queue(self) -> "SimpleQueue[Any]":
        """Return an empty, unbounded queue."""
        return SimpleQueue()

    def wait(self, pending: "Collection[futures.Future[Any]]", seconds: float) -> None:
        """Return once one of the futures is done, or after so many seconds."""
        futures.wait(pending, seconds, futures.FIRST_COMPLETED)

    def open(self, path: Path, flags: int) -> int:
        """Open an image. Raises OSError, as the other calls on images do."""
        return os.open(path, flags)

    def close(self, file: int) -> None:
        """Close an image."""
        os.close(file)

    def read(self, file: int, length: int, offset: int) -> bytes:
        """Read from an image."""
        return os.pread(file, length, offset)

    def write(self, file: int, data: memoryview, offset: int) -> int:
        """Write to an image, and return the number of bytes written."""
        return os.pwrite(file, data, offset)

    def sync(self, file: int, *, data_only: bool) -> None:
        """Make an open file durable. On macOS only F_FULLFSYNC empties the drive's cache."""
        if (full_sync := getattr(fcntl, "F_FULLFSYNC", None)) is not None:
            try:
                fcntl.fcntl(file, full_sync)
            except OSError as error:
                if error.errno not in (errno.ENOTSUP, errno.ENOTTY, errno.EINVAL):  # some filesystems lack it
                    raise
            else:
                return
        (getattr(os, "fdatasync", os.fsync) if data_only else os.fsync)(file)

    def link(self, address: str, seconds: float, real: Callable[[], Link]) -> Link:  # noqa: ARG002 - for the simulation
        """Return a link to an address, which fails once its peer has been silent for so many seconds."""
        return real()


class _Current(threading.local):
    host = Host()


_CURRENT: Final = _Current()


def current() -> Host:
    """Return the calling thread's host."""
    return _CURRENT.host


def now() -> float:
    """Return the monotonic time of the calling thread's host."""
    return _CURRENT.host.monotonic()


def substitute(host: Host) -> Host:
    """Give the calling thread another host, and return the one that it had."""
    before, _CURRENT.host = _CURRENT.host, host
    return before
