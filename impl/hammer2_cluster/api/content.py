"""Turn the argument of ``put`` into pieces of a known total size that can be read more than once."""

import io
import os
import stat
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import IO, Final, cast

from hammer2_cluster.api.errors import NoSpaceError
from hammer2_cluster.store.layout import MAX_VOLUME_BYTES

PIECE_BYTES: Final = 1 << 20
Content = bytes | bytearray | memoryview | IO[bytes] | Iterable[bytes]


def has_size(file: IO[bytes]) -> bool:
    """Return whether seeking tells a file's size. Pipes have none, and files in /proc claim 0."""
    try:
        status = os.fstat(file.fileno())
    except (OSError, AttributeError):
        return hasattr(file, "seekable") and file.seekable()
    return stat.S_ISREG(status.st_mode) and status.st_size > 0


def _as_file(data: Content, stack: ExitStack) -> IO[bytes]:
    if isinstance(cast("object", data), str | io.TextIOBase):
        raise TypeError("the content is text; encode it, or open the file in binary mode")
    if isinstance(data, bytes | bytearray | memoryview):
        return io.BytesIO(bytes(data))  # a view may have strides
    if hasattr(data, "read"):
        if has_size(file := cast("IO[bytes]", data)):
            return file
        data = iter(partial(file.read, PIECE_BYTES), b"")
    spool = stack.enter_context(tempfile.SpooledTemporaryFile(PIECE_BYTES))  # noqa: SIM115 - the stack closes it
    for piece in data:
        spool.write(piece)
        if spool.tell() > MAX_VOLUME_BYTES:
            raise NoSpaceError(f"the content is larger than the largest image, {MAX_VOLUME_BYTES} bytes")
    spool.seek(0)
    return spool


@contextmanager
def measured(
    data: Content, progress: Callable[[int], None] | None
) -> Iterator[tuple[int, Callable[[], Iterator[bytes]]]]:
    """Yield the size, and a function that reads the content. A stream of unknown size goes to a temporary file."""
    with ExitStack() as stack:
        file = _as_file(data, stack)
        start = file.tell()

        def pieces() -> Iterator[bytes]:
            file.seek(start)
            while piece := file.read(PIECE_BYTES):
                yield piece
                if progress is not None:
                    progress(len(piece))

        yield max(0, file.seek(0, os.SEEK_END) - start), pieces
