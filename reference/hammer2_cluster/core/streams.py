"""Transfer bytes whole, through file objects that may take or give only a part, or nothing for now."""

import errno
import io
import os
import select
from collections.abc import Iterator
from typing import Protocol

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import check_deadline, pause
from hammer2_cluster.core.interruptions import ordinary


class Source(Protocol):
    """A binary file that is read. It needs no other method."""

    def read(self, size: int, /) -> bytes | None:
        """Return at most so many bytes: none at the end, and None if it would have to block."""


class Target(Protocol):
    """A binary file that is written. It needs no other method."""

    def write(self, data: bytes, /) -> object:
        """Write bytes, and return how many were taken. A file that always takes all may return nothing."""


def _await_file(file: object, event: int) -> None:
    """Wait briefly for a non-blocking file. Raises TimedOutError."""
    poller = select.poll()
    try:
        poller.register(file, event)  # type: ignore[arg-type]  # it calls fileno, if there is one
    except ordinary(TypeError, ValueError, OSError):
        pause(timing.POLL_SECONDS / 20)
    else:
        poller.poll(1000 * timing.POLL_SECONDS)


def read_some(source: Source, size: int) -> bytes:
    """Return up to ``size`` bytes, and none only at the end. Raises OSError, TimedOutError."""
    while True:
        check_deadline()
        try:
            piece = source.read(size)
        except ordinary(BlockingIOError):
            piece = None
        if piece is not None:
            return piece
        _await_file(source, select.POLLIN)


def pieces_from(source: Source, size: int) -> Iterator[bytes]:
    """Yield the rest of a file in pieces of up to ``size`` bytes. Raises OSError, TimedOutError."""
    while piece := read_some(source, size):
        yield piece


def _write_some(target: Target, data: bytes) -> int | None:
    """Return the number of bytes that a file has taken, or None if it would have to block."""
    try:
        count = target.write(data)
    except ordinary(BlockingIOError) as error:
        return getattr(error, "characters_written", 0) or None
    if type(count) is int:
        return count
    return None if isinstance(target, io.RawIOBase) else len(data)


def write_all(target: Target, data: bytes) -> None:
    """Write every byte. Raises OSError, also if a blocking file keeps taking nothing, and TimedOutError."""
    progressed_at = host.now()
    while data:
        check_deadline()
        count = _write_some(target, data)
        if count is None:
            _await_file(target, select.POLLOUT)
        elif count > 0:
            data = data[count:]
            progressed_at = host.now()
        elif count == 0 and host.now() < progressed_at + timing.LATE_SECONDS:
            pause(timing.POLL_SECONDS / 20)
        else:
            raise OSError(errno.EIO, f"{os.strerror(errno.EIO)}: the file takes no more bytes")
