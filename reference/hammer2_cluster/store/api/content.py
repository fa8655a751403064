"""Turn the argument of ``put`` into pieces of a known total size that can be read more than once."""

import io
import os
import stat
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import IO, Final, NamedTuple, cast

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.core.streams import Source, pieces_from, read_some
from hammer2_cluster.replication.errors import NoSpaceError
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES, hole_of
from hammer2_cluster.storage.tree.layout import MAX_VOLUME_BYTES
from hammer2_cluster.store.api.arguments import within_memory
from hammer2_cluster.store.api.sparse import holes_in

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
    hole_bytes: int = 0
    """How much of the size takes no space."""


def has_size(file: Source) -> bool:
    """Return whether seeking tells a file's size. Pipes have none, and files in /proc and /sys claim a wrong one."""
    stream = cast("IO[bytes]", file)
    with tolerate(OSError, ValueError, AttributeError):  # it has no descriptor
        status = os.fstat(stream.fileno())
        if not stat.S_ISREG(status.st_mode) or (status.st_size <= _PAGE_BYTES and not status.st_blocks):
            return False
    try:
        if not stream.seekable():
            return False
        _size_of(stream)
    except ordinary(OSError, ValueError, AttributeError, TypeError, NotImplementedError):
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


class _Extent(NamedTuple):
    """Where a content lies in a file that can seek."""

    file: IO[bytes]
    start: int
    size: int
    holes: Sequence[range] = ()


def _in_place(data: Content) -> _Extent | None:
    """Return the extent of a content, or None if it is a stream, which can be read only once."""
    if isinstance(cast("object", data), str | io.TextIOBase):
        raise TypeError("the content is text; encode it, or open the file in binary mode")
    if isinstance(data, bytes | bytearray | memoryview):
        # It is copied, because a view may have strides.
        content = within_memory(partial(bytes, data), "a copy of the content", "give it as bytes or as a file")
        return _Extent(io.BytesIO(content), 0, len(content))
    if hasattr(data, "read") and has_size(file := cast("IO[bytes]", data)):
        start, size = file.tell(), _size_of(file)
        _check_size(size)
        return _Extent(file, start, size, holes_in(file, start, size))
    return None


def _check_size(size: int) -> None:
    if size > MAX_VOLUME_BYTES:
        raise NoSpaceError(f"the content is larger than the largest image, {MAX_VOLUME_BYTES} bytes")


@contextmanager
def _new_spool() -> Iterator[IO[bytes]]:
    spool = tempfile.SpooledTemporaryFile(PIECE_BYTES)  # noqa: SIM115 - closed below
    try:
        yield spool
    finally:
        with tolerate(OSError):  # it tries again to write what a full disk has refused
            spool.close()


def _append(stream: Content, spool: IO[bytes]) -> _Extent:
    """Copy a stream to the end of a spool. Raises OSError, NoSpaceError."""
    start = spool.tell()
    if hasattr(stream, "read"):
        pieces: Iterable[bytes] = pieces_from(cast("Source", stream), PIECE_BYTES)
    else:
        pieces = cast("Iterable[bytes]", stream)
    for piece in pieces:
        check_deadline()
        spool.write(piece)
        _check_size(spool.tell())
    spool.flush()  # a full disk must not show first during the commit
    return _Extent(spool, start, spool.tell() - start)


def _pieces(extent: _Extent, progress: Callable[[int], None] | None, *, is_spooled: bool) -> Iterator[bytes]:
    """Read a content. A caller's file is read to its end, so that the put notices if it has grown."""
    for piece in _data_and_holes(extent, extent.size if is_spooled else sys.maxsize):
        yield piece
        if progress is not None:
            progress(len(piece))


def _data_and_holes(extent: _Extent, limit: int) -> Iterator[bytes]:
    done = 0
    for hole in extent.holes:
        yield from _data(extent.file, extent.start + done, hole.start - done)
        if extent.file.seek(0, os.SEEK_END) < extent.start + hole.stop:  # it has shrunk, which the put must notice
            return
        for offset in hole[::BLOCK_BYTES]:
            check_deadline()
            yield hole_of(min(BLOCK_BYTES, hole.stop - offset))
        done = hole.stop
    yield from _data(extent.file, extent.start + done, limit - done)


def _data(file: IO[bytes], start: int, left: int) -> Iterator[bytes]:
    file.seek(start)
    while left and (piece := read_some(file, min(left, PIECE_BYTES))):
        left -= len(piece)
        yield piece


def as_sized_file(data: Content, stack: ExitStack) -> tuple[IO[bytes], int]:
    """Return a file that can seek, and the size of the content. Other content is copied to a file on the stack."""
    extent = _in_place(data) or _append(data, stack.enter_context(_new_spool()))
    extent.file.seek(extent.start)
    return extent.file, extent.size


def _require_separate_pipes(streams: Iterable[Content]) -> None:
    """Raise ValueError if two files read one pipe. The first would take all bytes, and leave the second empty."""
    pipes = set()
    for stream in streams:
        raw = stream.raw if isinstance(stream, io.BufferedReader) else stream
        if isinstance(raw, io.FileIO) and stat.S_ISFIFO((status := os.fstat(raw.fileno())).st_mode):
            if (status.st_dev, status.st_ino) in pipes:
                raise ValueError("two files of the batch read the same pipe; give one object for both names")
            pipes.add((status.st_dev, status.st_ino))


def files_of(contents: Mapping[bytes, Content], progress: Callable[[int], None] | None, stack: ExitStack) -> list[File]:
    """Return the files of a batch. Its streams share one temporary file on the stack, so memory is bounded.

    An object that is given for several names is read once, and all of them get its content.
    """
    sources = {id(data): data for data in contents.values()}
    in_place = {key: _in_place(data) for key, data in sources.items()}  # first: a stream may move a file's position
    spooled: dict[int, _Extent] = {}
    if streams := [key for key, extent in in_place.items() if extent is None]:
        _require_separate_pipes(sources[key] for key in streams)
        spool = stack.enter_context(_new_spool())
        spooled = {key: _append(sources[key], spool) for key in streams}
    files = []
    for name, data in contents.items():
        extent = in_place[id(data)] or spooled[id(data)]
        pieces = partial(_pieces, extent, progress, is_spooled=id(data) in spooled)
        files.append(File(name, extent.size, pieces, sum(map(len, extent.holes))))
    return files
