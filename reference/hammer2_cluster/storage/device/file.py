"""A device in a file."""

import errno
import fcntl
import math
import os
import stat
from pathlib import Path
from typing import Final

from hammer2_cluster.core import host
from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.storage.device.device import (
    MAX_BLOCK_BYTES,
    BusyError,
    DeviceError,
    FullError,
    ReadError,
    ReadOnlyError,
    ShortageError,
    WriteError,
    check_block,
    check_size,
)

PRIVATE_FILE: Final = 0o600
PRIVATE_DIRECTORY: Final = 0o700
"""The modes of whatever a store creates. Its images hold the files unencrypted."""
_NO_ROOM: Final = {errno.ENOSPC, errno.EDQUOT, errno.EFBIG}
_SHORTAGES: Final = {errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS, errno.ENOLCK}
_NOT_ALLOWED: Final = {errno.EPERM, errno.EINVAL, errno.ENOTSUP}
"""The user lacks the privilege, the id has no meaning in this container, or the filesystem has no owners."""


def is_shortage(error: BaseException) -> bool:
    """Return whether an error only says that the process has run out of a resource."""
    return isinstance(error, OSError) and error.errno in _SHORTAGES


def real_path(path: Path) -> Path:
    """Follow the links in a path. Unlike ``Path.resolve``, it does not raise RuntimeError for a loop."""
    try:
        return Path(os.path.realpath(path, strict=True))  # only this mode lets a signal handler's OSError pass
    except ordinary(OSError):
        return Path(os.path.realpath(path))


def read_small_file(path: Path, limit: int) -> bytes:
    """Return the first bytes of a file, without waiting for a FIFO in its place. Raises OSError, ShortageError."""
    try:
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
            return file.read(limit) or b""
    except ordinary(OSError) as error:
        if is_shortage(error):
            raise ShortageError(f"{path}: {error.strerror}") from None
        raise


def open_private(path: str | Path, flags: int) -> int:
    """An ``opener`` for ``open``: only its owner can use a new file. Raises OSError."""
    return os.open(path, flags, PRIVATE_FILE)


def sync_file(file: int, *, data_only: bool = False) -> None:
    """Make an open file durable. Raises OSError."""
    host.current().sync(file, data_only=data_only)


def sync_directory(directory: Path) -> None:
    """Make the names in a directory durable. Raises OSError."""
    file = os.open(directory, os.O_RDONLY)
    try:
        sync_file(file)
    finally:
        os.close(file)


def _status_of_image(image: Path) -> os.stat_result | None:
    candidates = (image, *sorted(image.parent.glob(f"*{image.suffix}")))
    return next((path.stat() for path in candidates if path.is_file()), None)


def copy_access(model: os.stat_result, file: int, also: int = 0) -> None:
    """Give a new file the mode of another, and its group and owner as far as this user may. Raises OSError.

    also: further bits of the mode.
    """
    for owner, group in ((-1, model.st_gid), (model.st_uid, -1)):
        try:
            os.fchown(file, owner, group)
        except ordinary(OSError) as error:
            if error.errno not in _NOT_ALLOWED:
                raise
    try:
        os.fchmod(file, stat.S_IMODE(model.st_mode) | also)
    except ordinary(OSError) as error:
        if error.errno not in _NOT_ALLOWED:
            raise


def share_like_nodes(directory: Path, file: int) -> None:
    """Open a private file to those who may use the images or node files in a directory. Raises OSError."""
    for path in sorted((*directory.glob("[0-7].img"), *directory.glob("[0-7].node"))):
        if path.is_file():
            copy_access(path.stat(), file, PRIVATE_FILE)
            return


class FileDevice:
    """An image file or block special file, locked against other processes while it is open."""

    def __init__(self, path: Path, *, writable: bool = True, locked: bool = True) -> None:
        """Open an existing file, or raise a DeviceError that names the path.

        writable: if False, every write raises ReadOnlyError.
        locked: False lets an observer read while another process holds the lock.
        """
        self.path: Final = path
        self._absolute: Final = path.absolute()
        self._host: Final = host.current()
        self._process: Final = os.getpid()
        self._is_writable: Final = writable
        self.first_unsynced = math.inf
        """The lowest offset that was written, or that a write was tried at, since the last successful sync."""
        try:
            access = os.O_RDWR if writable else os.O_RDONLY
            self._file = self._host.open(path, access | os.O_CLOEXEC | os.O_NONBLOCK)  # opening a FIFO would block
        except ordinary(OSError) as error:
            kind = ShortageError if is_shortage(error) else DeviceError
            raise kind(f"{path}: {error.strerror}") from None
        try:
            if locked:
                self._lock()
            self._stat: Final = os.fstat(self._file)
            self._size = self._measure()
        except BaseException:
            self.close()
            raise

    def _measure(self) -> int:
        mode = self._stat.st_mode
        if not stat.S_ISREG(mode) and not stat.S_ISBLK(mode):
            raise DeviceError(f"{self.path}: neither a file nor a block device")
        size = os.lseek(self._file, 0, os.SEEK_END)
        if size < MAX_BLOCK_BYTES:
            raise DeviceError(f"{self.path}: {size} bytes, expected a multiple of {MAX_BLOCK_BYTES}: truncated?")
        return size - size % MAX_BLOCK_BYTES  # only the volume header tells an enlarged file from a truncated one

    @classmethod
    def make(cls, path: Path, size: int, *, like: Path | None = None) -> "FileDevice":
        """Create and open a sparse file of ``size`` bytes. Raises DeviceError if it exists or cannot be created.

        like: an image whose mode and owner the file gets. If it is missing, another image beside it serves.
            Without any, the file is private.
        """
        check_size(size)
        try:
            model = None if like is None else _status_of_image(like)
            file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, PRIVATE_FILE)
        except ordinary(OSError) as error:
            raise DeviceError(f"{path}: {error.strerror}") from None
        try:
            if model is not None:
                copy_access(model, file, stat.S_IWUSR if os.geteuid() else 0)  # this user must be able to fill it
            os.ftruncate(file, size)
        except ordinary(OSError) as error:
            path.unlink()
            raise DeviceError(f"{path}: {error.strerror}") from None
        finally:
            os.close(file)
        return cls(path)

    def _lock(self, mode: int = fcntl.LOCK_EX) -> None:
        try:
            fcntl.flock(self._file, mode | fcntl.LOCK_NB)
        except ordinary(OSError) as error:
            if error.errno == errno.EBADF and mode == fcntl.LOCK_EX and not self._is_writable:
                self._lock(fcntl.LOCK_SH)  # NFS gives a read-only file only this lock, which still keeps writers out
                return
            if error.errno != errno.EWOULDBLOCK:
                kind = ShortageError if is_shortage(error) else DeviceError
                raise kind(f"{self.path}: cannot be locked: {error.strerror}") from None
            raise BusyError(f"{self.path}: in use by another process, or already open in this one") from None

    @property
    def size(self) -> int:
        """The size in bytes."""
        return self._size

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block."""
        check_block(self._size, offset, length)
        try:
            data = self._host.read(self._file, length, offset)
        except ordinary(OSError) as error:
            raise ReadError(f"{self.path}: block {offset:#x}: {error.strerror}") from None
        if len(data) != length:
            raise ReadError(f"{self.path}: block {offset:#x}: {len(data)} bytes instead of {length}: truncated?")
        return data

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block."""
        check_block(self._size, offset, len(data))
        if not self._is_writable:
            raise ReadOnlyError(f"{self.path}: it is read-only")
        self.first_unsynced = min(self.first_unsynced, offset)
        rest = memoryview(data)
        try:
            while rest:  # after a short write, the next call reports the error
                written = self._host.write(self._file, rest, offset + len(data) - len(rest))
                rest = rest[written:]
        except ordinary(OSError) as error:
            kind = FullError if error.errno in _NO_ROOM else WriteError
            raise kind(f"{self.path}: block {offset:#x}: {error.strerror}") from None

    async def sync(self) -> None:
        """Make all earlier writes durable."""
        try:
            sync_file(self._file, data_only=True)
        except ordinary(OSError) as error:
            if error.errno == errno.EINVAL and not self._is_writable:
                return  # a filesystem that cannot be written, such as squashfs, has no sync
            kind = FullError if error.errno in _NO_ROOM else WriteError
            raise kind(f"{self.path}: sync: {error.strerror}") from None
        self.first_unsynced = math.inf
        self.require_in_place()

    def require_in_place(self) -> None:
        """Raise WriteError if the path no longer leads to the open file, whose writes a restart would then miss."""
        with tolerate(OSError):
            if os.path.samestat(self._stat, self._absolute.stat()):
                return
        raise WriteError(f"{self.path}: was deleted or replaced while in use; open it again, or replace the node")

    def close(self) -> None:
        """Close the file and release its lock."""
        if self._file >= 0:
            if os.getpid() == self._process:  # a forked child shares the lock, and must neither keep nor release it
                with tolerate(OSError):
                    fcntl.flock(self._file, fcntl.LOCK_UN)
            file, self._file = self._file, -1
            self._host.close(file)
