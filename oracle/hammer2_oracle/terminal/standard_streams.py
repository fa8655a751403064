"""Make the standard streams transfer every byte.

With PYTHONUNBUFFERED, Python drops the rest of a short write. On a descriptor that another program has made
non-blocking, it takes a pause for the end of the input.
"""

import io
import os
import select
import sys
from typing import Any, TextIO


class _WholeFile(io.RawIOBase):
    """A descriptor that behaves as if it were blocking, and that takes whole writes."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self.name = stream.name

    def fileno(self) -> int:
        return self._stream.fileno()

    def isatty(self) -> bool:
        return self._stream.isatty()

    def readable(self) -> bool:
        return self._stream.readable()

    def writable(self) -> bool:
        return self._stream.writable()

    def readinto(self, buffer: Any) -> int:  # noqa: ANN401 - any writable buffer
        while True:
            try:
                return os.readv(self.fileno(), [buffer])
            except BlockingIOError:
                select.select([self], [], [])

    def write(self, data: Any) -> int:  # noqa: ANN401 - any buffer
        rest = whole = memoryview(data).cast("B")
        while rest:
            try:
                rest = rest[os.write(self.fileno(), rest) :]
            except BlockingIOError:
                select.select([], [self], [])
        return len(whole)


def _whole(stream: TextIO) -> TextIO:
    is_unbuffered = isinstance(stream.buffer, io.RawIOBase)
    if os.get_blocking(stream.fileno()) and not is_unbuffered:
        return stream
    file: Any = _WholeFile(stream)
    if not is_unbuffered:
        file = io.BufferedReader(file) if stream.readable() else io.BufferedWriter(file)
    return io.TextIOWrapper(
        file, stream.encoding, stream.errors, "\n", bool(stream.line_buffering), write_through=is_unbuffered
    )


def make_standard_streams_whole() -> None:
    """Replace those of the process's own standard streams that could lose bytes."""
    for name in ("stdin", "stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is not None and stream is getattr(sys, f"__{name}__"):
            setattr(sys, name, _whole(stream))
