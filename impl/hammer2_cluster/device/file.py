"""A device in a file."""

import errno
import fcntl
import os
import stat
from contextlib import suppress
from pathlib import Path
from typing import Final

from hammer2_cluster.device.device import (
    MAX_BLOCK_BYTES,
    BusyError,
    DeviceError,
    FullError,
    ReadError,
    WriteError,
    check_block,
    check_size,
)

_NO_ROOM: Final = {errno.ENOSPC, errno.EDQUOT, errno.EFBIG}


def sync_file(file: int, *, data_only: bool = False) -> None:
    """Make an open file durable. On macOS only F_FULLFSYNC empties the drive's cache. Raises OSError."""
    if (full_sync := getattr(fcntl, "F_FULLFSYNC", None)) is not None:
        try:
            fcntl.fcntl(file, full_sync)
        except OSError as error:
            if error.errno not in (errno.ENOTSUP, errno.ENOTTY, errno.EINVAL):  # some filesystems lack it
                raise
        else:
            return
    (getattr(os, "fdatasync", os.fsync) if data_only else os.fsync)(file)


def sync_directory(directory: Path) -> None:
    """Make the names in a directory durable. Raises OSError."""
    file = os.open(directory, os.O_RDONLY)
    try:
        sync_file(file)
    finally:
        os.close(file)


class FileDevice:
    """An image file or block special file, locked against other processes while it is open."""

    def __init__(self, path: Path, *, writable: bool = True, locked: bool = True) -> None:
        """Open an existing file, or raise a DeviceError that names the path.

        writable: if False, every write raises WriteError.
        locked: False lets an observer read while another process holds the lock.
        """
        self.path: Final = path
        self._absolute: Final = path.absolute()
        try:
            how = os.O_RDWR if writable else os.O_RDONLY
            self._file = os.open(path, how | os.O_CLOEXEC | os.O_NONBLOCK)  # opening a FIFO would block
        except OSError as error:
            raise DeviceError(f"{path}: {error.strerror}") from None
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
        if size <= 0 or size % MAX_BLOCK_BYTES:
            raise DeviceError(f"{self.path}: {size} bytes, expected a multiple of {MAX_BLOCK_BYTES}: truncated?")
        return size

    @classmethod
    def make(cls, path: Path, size: int) -> "FileDevice":
        """Create and open a sparse file of ``size`` bytes. Raises DeviceError if it exists or cannot be created."""
        check_size(size)
        try:
            file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o666)
        except OSError as error:
            raise DeviceError(f"{path}: {error.strerror}") from None
        try:
            os.ftruncate(file, size)
        except OSError as error:
            path.unlink()
            raise DeviceError(f"{path}: {error.strerror}") from None
        finally:
            os.close(file)
        return cls(path)

    def _lock(self) -> None:
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            if error.errno != errno.EWOULDBLOCK:
                raise DeviceError(f"{self.path}: cannot be locked: {error.strerror}") from None
            raise BusyError(f"{self.path}: in use by another process") from None

    @property
    def size(self) -> int:
        """The size in bytes."""
        return self._size

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block."""
        check_block(self._size, offset, length)
        try:
            data = os.pread(self._file, length, offset)
        except OSError as error:
            raise ReadError(f"{self.path}: block {offset:#x}: {error.strerror}") from None
        if len(data) != length:
            raise ReadError(f"{self.path}: block {offset:#x}: {len(data)} bytes instead of {length}: truncated?")
        return data

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block."""
        check_block(self._size, offset, len(data))
        rest = memoryview(data)
        try:
            while rest:  # after a short write, the next call reports the error
                written = os.pwrite(self._file, rest, offset + len(data) - len(rest))
                rest = rest[written:]
        except OSError as error:
            kind = FullError if error.errno in _NO_ROOM else WriteError
            raise kind(f"{self.path}: block {offset:#x}: {error.strerror}") from None

    async def sync(self) -> None:
        """Make all earlier writes durable."""
        try:
            sync_file(self._file, data_only=True)
        except OSError as error:
            kind = FullError if error.errno in _NO_ROOM else WriteError
            raise kind(f"{self.path}: sync: {error.strerror}") from None
        self.require_in_place()

    def require_in_place(self) -> None:
        """Raise WriteError if the path no longer leads to the open file, whose writes a restart would then miss."""
        with suppress(OSError):
            if os.path.samestat(self._stat, self._absolute.stat()):
                return
        raise WriteError(f"{self.path}: was deleted or replaced while in use; open it again")

    def close(self) -> None:
        """Close the file and release its lock."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1
