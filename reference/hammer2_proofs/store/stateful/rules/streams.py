"""The forms in which programs hand content to the store, and take it from there.

``put`` accepts bytes, iterators and files, and ``download`` writes to a file. These streams behave as awkwardly as real
ones may: they transfer less than was asked, start at an offset, take virtual time, or fail near their end.
"""

import io
from typing import Any, Final

from hammer2_cluster.core import host

SOURCES: Final = ("bytes", "pieces", "file", "short", "slow", "failing")
_SHORT_BYTES: Final = 5001
_SLOW_SECONDS: Final = 0.1


class _ShortReads:
    """A pipe: it has only ``read``, which returns less than it is asked for."""

    def __init__(self, data: bytes) -> None:
        self._file: Final = io.BytesIO(data)

    def read(self, size: int) -> bytes:
        return self._file.read(min(size, _SHORT_BYTES))


class _SlowFile(io.BytesIO):
    """A file on a slow disk, which the store reads during its commit."""

    def read(self, size: int | None = -1, /) -> bytes:
        if self.tell() < len(self.getbuffer()) and self.tell() % 3 == 0:
            host.current().sleep(_SLOW_SECONDS)
        return super().read(size)


class StreamError(OSError):
    """The error of a program's own stream."""


class _FailingFile(io.BytesIO):
    """A file whose last byte cannot be read, so that a put fails after it has written blocks."""

    def read(self, size: int | None = -1, /) -> bytes:
        readable = len(self.getbuffer()) - 1 - self.tell()
        if readable <= 0:
            raise StreamError("the source has failed")
        return super().read(readable if size is None or size < 0 else min(size, readable))


def source_of(data: bytes, form: str) -> Any:  # noqa: ANN401 - anything that put takes
    """Return content in one of the forms in SOURCES."""
    match form:
        case "bytes":
            return data
        case "pieces":
            return iter([data[:1], b"", data[1:70_000], data[70_000:]])
        case "file":
            file = io.BytesIO(b"skipped" + data)
            file.seek(len(b"skipped"))
            return file
        case "short":
            return _ShortReads(data)
        case "slow":
            return _SlowFile(data)
        case "failing":
            return _FailingFile(data)
    raise ValueError(f"a source is one of {', '.join(SOURCES)}, not {form!r}")


class Consumer(io.RawIOBase):
    """An unbuffered target that may take only a part of each write, and may take time for it."""

    def __init__(self, *, is_short: bool, is_slow: bool = False) -> None:
        """Start empty."""
        self._is_short: Final = is_short
        self._is_slow: Final = is_slow
        self.content: Final = bytearray()

    def writable(self) -> bool:
        """Return True."""
        return True

    def write(self, data: Any, /) -> int:  # noqa: ANN401 - any buffer
        """Take the data, or its start, and return the number of bytes taken."""
        if self._is_slow:
            host.current().sleep(_SLOW_SECONDS)
        taken = bytes(data[:_SHORT_BYTES] if self._is_short else data)
        self.content.extend(taken)
        return len(taken)
