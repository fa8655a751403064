"""Write output files, whatever their names lead to: a file, a link, a pipe, a device or an open descriptor.

A regular file is written under a temporary name, synced and renamed, so a crash leaves the old content or the new. A
rename would replace a device or a pipe, and would cut off a file that the shell has opened as /dev/stdout. Those are
therefore written in place.
"""

import errno
import os
import re
import stat
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Final

from hammer2_cluster.core.streams import write_all
from hammer2_cluster.storage.device.file import PRIVATE_FILE, copy_access, sync_directory, sync_file

_DESCRIPTOR: Final = re.compile(r"(?:/dev|/proc/(?P<process>[0-9]+)(?:/task/[0-9]+)?)/fd/(?P<number>[0-9]{1,9})")
_MAX_LINKS: Final = 40
_CANNOT_SYNC: Final = {errno.EINVAL, errno.ENOTSUP, errno.EACCES}
"""The filesystem has no sync, or the directory cannot be read."""


@contextmanager
def output(path: Path, mode: int = 0o666) -> Iterator[IO[bytes]]:
    """Open an unbuffered output, for ``write_all``. It is synced at the end. Raise OSError, which names it.

    A file is replaced completely or not at all, and keeps its mode and the symbolic links to it. Anything else is
    written in place. A new file gets ``mode``, less the umask.
    """
    with _naming(path):
        target = _follow_links(path)
        descriptor = _open_in_place(target)
        if descriptor is None:
            with _replacement(target, mode) as file:
                yield file
        else:
            with open(descriptor, "wb", buffering=0) as file:  # noqa: PTH123 - a descriptor
                yield file
                sync_output(descriptor)


def write_whole(path: Path, content: bytes) -> None:
    """Write an ``output``. Raise OSError, which names it."""
    with output(path) as file:
        write_all(file, content)


def sync_output(descriptor: int) -> None:
    """Make an output durable, if it is on a disk. Raise OSError."""
    mode = os.fstat(descriptor).st_mode
    if stat.S_ISREG(mode) or stat.S_ISBLK(mode):
        with _as_far_as_supported():
            sync_file(descriptor)


def require_writable(path: Path | None, *others: Path | None) -> None:
    """Raise OSError now if an ``output`` cannot be written, rather than after a long run. Nothing is changed."""
    for given in filter(None, (path, *others)):
        with _naming(given):
            target = _follow_links(given)
            try:
                mode = target.stat().st_mode
            except FileNotFoundError:
                mode = stat.S_IFREG
            if stat.S_ISDIR(mode):
                raise OSError(errno.EISDIR, os.strerror(errno.EISDIR))
            if _DESCRIPTOR.fullmatch(str(target)):
                target.stat()
            elif stat.S_ISREG(mode):
                TemporaryFile(dir=target.parent).close()
            elif not os.access(target, os.W_OK):  # to open a pipe would wait for its reader
                raise OSError(errno.EACCES, os.strerror(errno.EACCES))


def require_writable_directory(directory: Path) -> None:
    """Raise OSError now if a directory can be neither written nor created. Nothing is changed."""
    with _naming(directory):
        with suppress(FileNotFoundError):
            directory.stat()  # its name may be too long, or lead through a file
        nearest = next(place for place in (directory, *directory.absolute().parents) if os.path.lexists(place))
        TemporaryFile(dir=nearest).close()


@contextmanager
def _naming(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None


def overwritten_start(path: Path, limit: int) -> bytes:
    """Return the first bytes that an ``output`` would destroy. A pipe or a descriptor has none. Raise OSError."""
    with _naming(path):
        target = _follow_links(path)
        if _DESCRIPTOR.fullmatch(str(target)) or not (target.is_file() or target.is_block_device()):
            return b""
        with target.open("rb") as file:
            return file.read(limit)


def files_below(directory: Path) -> list[Path]:
    """List the files in a directory and its subdirectories, also linked ones, in name order. Raise OSError."""
    files = []
    visited = set()
    ahead = [directory]
    while ahead:
        path = ahead.pop()
        if not path.is_dir():
            files.append(path)
        elif path.resolve() not in visited:
            visited.add(path.resolve())
            ahead += sorted(path.iterdir(), reverse=True)
    return files


def _follow_links(path: Path) -> Path:
    """Resolve a path, but stop at a descriptor's name: the file behind that must not be replaced or truncated."""
    for _ in range(_MAX_LINKS):
        path = Path(os.path.realpath(path.parent), path.name)
        if _DESCRIPTOR.fullmatch(str(path)) or not path.is_symlink():
            return path
        path = path.parent / path.readlink()
    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))


def _open_in_place(target: Path) -> int | None:
    """Return a new descriptor for writing, or None if the target is a file to replace."""
    named = _DESCRIPTOR.fullmatch(str(target))
    if named and named["process"] in (None, Path(os.path.realpath("/proc/self")).name):
        for stream in filter(None, (sys.stdout, sys.stderr)):
            stream.flush()  # what was printed earlier comes first
        return os.dup(int(named["number"]))  # it shares its position with the other writers
    if named:
        return os.open(target, os.O_WRONLY | os.O_APPEND)
    if target.exists() and not target.is_file():
        return os.open(target, os.O_WRONLY)
    return None


@contextmanager
def _replacement(target: Path, mode: int) -> Iterator[IO[bytes]]:
    unfinished = target.with_name(f".{os.getpid()}.{threading.get_native_id()}.unfinished")
    try:
        unfinished.unlink(missing_ok=True)  # a killed process may have had the same number
        first_mode = PRIVATE_FILE if target.exists() else mode  # nobody may open it before it has the target's mode
        with open(unfinished, "xb", buffering=0, opener=partial(os.open, mode=first_mode)) as file:
            with suppress(FileNotFoundError):
                copy_access(target.stat(), file.fileno())
            yield file
            sync_output(file.fileno())
        unfinished.replace(target)
    finally:
        unfinished.unlink(missing_ok=True)
    with _as_far_as_supported():
        sync_directory(target.parent)


@contextmanager
def _as_far_as_supported() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno not in _CANNOT_SYNC:
            raise
