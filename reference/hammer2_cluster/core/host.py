"""The machine that the store runs on: its clock, threads, random numbers, disks and network.

The store reaches these only through ``current()``. The simulation substitutes its own ``Host``, and nothing else.
"""

import errno
import fcntl
import os
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final, Protocol

from hammer2_cluster.core.interruptions import ordinary, raise_hidden_interruption, tolerate


class Event(Protocol):
    """A flag that one thread waits for, and that any thread may set."""

    def set(self) -> None:
        """Set the flag."""

    def is_set(self) -> bool:
        """Return whether it is set."""

    def wait(self, timeout: float, /) -> bool:
        """Return whether it is set within so many seconds."""


class _Event:
    """An event that, unlike ``threading.Event``, has no lock that Ctrl-C could leave held."""

    def __init__(self) -> None:
        self._is_set = False
        self._gate: Final = threading.Lock()
        self._gate.acquire()

    def set(self) -> None:
        self._is_set = True
        with tolerate(RuntimeError):  # it was set before
            self._gate.release()

    def is_set(self) -> bool:
        return self._is_set

    def wait(self, timeout: float, /) -> bool:
        return self._is_set or self._gate.acquire(timeout=min(max(0, timeout), threading.TIMEOUT_MAX))


class Host:
    """The real machine."""

    def monotonic(self) -> float:
        """Return a time in seconds that never goes back."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Block the calling thread."""
        time.sleep(seconds)

    def random_bytes(self, count: int) -> bytes:
        """Return unpredictable bytes."""
        return os.urandom(count)

    def random_below(self, limit: int) -> int:
        """Return an unpredictable number from 0 up to a limit, which is a power of two up to 2**64."""
        return int.from_bytes(self.random_bytes(8)) % limit

    def start_thread(self, function: Callable[[], None], name: str) -> None:
        """Call a function in a daemon thread. Raises RuntimeError if the process may have no more threads."""
        earlier = sys.exception()
        try:
            threading.Thread(target=function, name=name, daemon=True).start()
        except Exception as error:
            raise_hidden_interruption(error, earlier)
            raise

    def thread_id(self) -> int:
        """Identify the calling thread."""
        return threading.get_ident()

    def gets_signals(self) -> bool:
        """Return whether Ctrl-C can interrupt the calling thread."""
        return self.thread_id() == threading.main_thread().ident

    def lock(self) -> "threading.RLock":
        """Return a reentrant lock."""
        return threading.RLock()

    def event(self) -> Event:
        """Return an event that is not set."""
        return _Event()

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
            except ordinary(OSError) as error:
                if error.errno not in (errno.ENOTSUP, errno.ENOTTY, errno.EINVAL):  # some filesystems lack it
                    raise
            else:
                return
        sync = getattr(os, "fdatasync", os.fsync) if data_only else os.fsync
        sync(file)

    def link[Link](self, address: str, seconds: float, real: Callable[[], Link]) -> Link:  # noqa: ARG002 - for the simulation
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
    before = _CURRENT.host
    _CURRENT.host = host
    return before
