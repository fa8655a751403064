"""Turn the argument of ``put`` into pieces of a known total size that can be read more than once."""

import io
import os
import stat
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import IO, Final, NamedTuple, cast

from hammer2_cluster.api.errors import NoSpaceError
from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.streams import Source, pieces_from
from hammer2_cluster.store.layout import MAX_VOLUME_BYTES

PIECE_BYTES: Final = 1 << 20
_PAGE_BYTES: Final = 1 << 16
"""The largest size that a file of the kernel claims."""
Content = bytes | bytearray | memoryview | Source | Iterable[bytes]


class File(NamedTuple):
    """A file to store."""

    name: bytes
    size: int
    pieces: Callable[[], Iterator[bytes]]
    """Reads the content from its beginning."""


def has_size(file: Source) -> bool:
    """Return whether seeking tells a file's size. Pipes have none, and files in /proc and /sys claim a wrong one."""
    whole = cast("IO[bytes]", file)
    with suppress(OSError, ValueError, AttributeError):  # it has no descriptor
        status = os.fstat(whole.fileno())
        if not stat.S_ISREG(status.st_mode) or (status.st_size <= _PAGE_BYTES and not status.st_blocks):
            return False
    try:
        if not whole.seekable():
            return False
        _size_of(whole)
    except (OSError, ValueError, AttributeError, TypeError, NotImplementedError):
        return False
    return True


def _size_of(file: IO[bytes]) -> int:
    """Return the number of bytes from a file's position to its end."""
    start = file.tell()
    file.seek(start)  # a file that cannot seek back fails here, before it has lost its place
    file.seek(0, os.SEEK_END)
    end = file.tell()
    file.seek(start)
    return max(0, end - start)


def as_sized_file(data: Content, stack: ExitStack) -> tuple[IO[bytes], int]:
    """Return a file that can seek, and the size of the content. Other content is copied to a file on the stack."""
    if isinstance(cast("object", data), str | io.TextIOBase):
        raise TypeError("the content is text; encode it, or open the file in binary mode")
    if isinstance(data, bytes | bytearray | memoryview):
        content = bytes(data)  # a view may have strides
        return io.BytesIO(content), len(content)
    if hasattr(data, "read"):
        if has_size(file := cast("IO[bytes]", data)):
            return file, _size_of(file)
        data = pieces_from(file, PIECE_BYTES)
    spool = stack.enter_context(tempfile.SpooledTemporaryFile(PIECE_BYTES))  # noqa: SIM115 - the stack closes it
    for piece in data:
        check_deadline()
        spool.write(piece)
        if spool.tell() > MAX_VOLUME_BYTES:
            raise NoSpaceError(f"the content is larger than the largest image, {MAX_VOLUME_BYTES} bytes")
    spool.seek(0)
    return spool, _size_of(spool)


@contextmanager
def measured(
    data: Content, progress: Callable[[int], None] | None
) -> Iterator[tuple[int, Callable[[], Iterator[bytes]]]]:
    """Yield the size, and a function that reads the content. A stream of unknown size goes to a temporary file."""
    with ExitStack() as stack:
        file, size = as_sized_file(data, stack)
        start = file.tell()

        def pieces() -> Iterator[bytes]:
            file.seek(start)
            for piece in pieces_from(file, PIECE_BYTES):
                yield piece
                if progress is not None:
                    progress(len(piece))

        yield size, pieces
