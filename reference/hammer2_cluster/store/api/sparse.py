"""Find the holes of a caller's file, and leave holes in it."""

import errno
import fcntl
import io
import os
import stat
import tempfile
from collections.abc import Iterator

from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES


def _regular_file(file: object) -> io.IOBase | None:
    """Return a file, flushed, if its bytes are those of a regular file. A gzip file also has such a descriptor."""
    if type(file) is tempfile._TemporaryFileWrapper:  # noqa: SLF001 - NamedTemporaryFile has no public type
        file = file.file
    if not isinstance(file, io.IOBase):
        return None
    is_buffered = type(file) in (io.BufferedReader, io.BufferedWriter, io.BufferedRandom)
    raw = getattr(file, "raw", None) if is_buffered else file
    if type(raw) is not io.FileIO or not stat.S_ISREG(os.fstat(raw.fileno()).st_mode):
        return None
    file.flush()
    return file


def _gaps(descriptor: int, start: int, end: int) -> Iterator[tuple[int, int]]:
    """Yield where each hole between two offsets begins and ends. Moves the descriptor, and raises OSError."""
    while start < end and (first := os.lseek(descriptor, start, os.SEEK_HOLE)) < end:
        try:
            start = min(os.lseek(descriptor, first, os.SEEK_DATA), end)
        except ordinary(OSError) as error:
            if error.errno != errno.ENXIO:  # no data follows
                raise
            start = end
        yield first, start


def holes_in(file: object, start: int, size: int) -> list[range]:
    """Return the runs of whole blocks that are holes in a file's content, as offsets from ``start``."""
    if not hasattr(os, "SEEK_HOLE"):  # some builds of Python lack it, so the whole file is read
        return []
    if (regular := _regular_file(file)) is None:
        return []
    descriptor = regular.fileno()
    position = os.lseek(descriptor, 0, os.SEEK_CUR)
    holes = []
    try:
        with tolerate(OSError):  # the filesystem cannot tell, so the rest is read
            for first, end in _gaps(descriptor, start, start + size):
                first_block = first - start + (start - first) % BLOCK_BYTES
                end_of_blocks = size if end == start + size else end - start - (end - start) % BLOCK_BYTES
                if first_block < end_of_blocks:
                    holes.append(range(first_block, end_of_blocks))
    finally:
        os.lseek(descriptor, position, os.SEEK_SET)  # a buffered file relies on it
    return holes


def leave_hole(target: object, length: int) -> bool:
    """Extend a regular file by a hole, and return False if zeros must be written instead. Raises OSError.

    Before the file's end, old bytes would show through. A file that is appended to may have other writers.
    """
    if (file := _regular_file(target)) is None or fcntl.fcntl(file.fileno(), fcntl.F_GETFL) & os.O_APPEND:
        return False
    position = file.tell()
    if position < os.fstat(file.fileno()).st_size:
        return False
    try:
        os.ftruncate(file.fileno(), position + length)
    except ordinary(OSError):  # if writing fails too, it names the cause
        return False
    file.seek(position + length)
    return True
