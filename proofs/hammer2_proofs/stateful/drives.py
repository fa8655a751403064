"""Disks with a volatile cache. An image is a real file, which is the cache; a drive remembers how to undo it."""

import errno
import os
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Final

from hammer2_cluster.device.crash import Write, apply, random_losses
from hammer2_cluster.device.device import WriteError, check_block
from hammer2_cluster.device.faults import Fault, Kind, Operation
from hammer2_cluster.store.layout import PROMISE_OFFSET

SIZE: Final = 1 << 20
LARGE_SIZE: Final = 12 << 20
"""For files of so many blocks that their commit outlasts a mount."""
_ERRORS: Final = {Kind.READ_ERROR: errno.EIO, Kind.WRITE_ERROR: errno.EIO, Kind.FULL: errno.ENOSPC}


class Drive:
    """The state of one image file."""

    def __init__(self, path: Path, chance: Random) -> None:
        """Keep the file open, so that no other takes its inode number."""
        self._file: Final = os.open(path, os.O_RDWR)
        self.size: Final = os.fstat(self._file).st_size
        self._chance: Final = chance
        self._unsynced: Final[list[tuple[Write, bytes]]] = []
        """Each write since the last sync, with the content that it replaced."""
        self.faults: Final[list[Fault]] = []
        self.sync_seconds = 0.0
        """Added to each sync."""
        self.hangs_until = 0.0
        self.promises: Final[list[bytes]] = []
        """The promises written since the caller last cleared this."""

    def close(self) -> None:
        """Close the file."""
        os.close(self._file)

    def _strike(self, operation: Operation, offset: int, length: int) -> bool:
        """Raise the OSError of a fault, or return whether the data is to be corrupted."""
        struck = [it.kind for it in self.faults if it.strikes(operation, offset, length)]
        for code in (_ERRORS[kind] for kind in struck if kind in _ERRORS):
            raise OSError(code, os.strerror(code))
        return bool(struck)

    def read(self, length: int, offset: int) -> bytes:
        """Read, subject to the faults."""
        data = os.pread(self._file, length, offset)
        if self.faults and self._strike(Operation.READ, offset, length):
            at = self._chance.choice((0, self._chance.randrange(length)))
            return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
        return data

    def write(self, data: bytes, offset: int) -> None:
        """Write to the cache, subject to the faults. A write that fails may have changed some sectors."""
        try:
            self._strike(Operation.WRITE, offset, len(data))
        except OSError:
            self._write(data[: self._chance.choice((0, 0, len(data) // 2))], offset)
            raise
        self._write(data, offset)
        if offset == PROMISE_OFFSET:
            self.promises.append(data)

    def _write(self, data: bytes, offset: int) -> None:
        self._unsynced.append((Write(offset, data), os.pread(self._file, len(data), offset)))
        os.pwrite(self._file, data, offset)

    def sync(self) -> None:
        """Empty the cache, subject to the faults."""
        self._strike(Operation.SYNC, 0, 0)
        self._unsynced.clear()

    def stable(self, offset: int = 0, length: int = 0) -> bytes:
        """Return the content that has been synced; by default all of it."""
        length = length or self.size
        if not self._unsynced:
            return os.pread(self._file, length, offset)
        content = bytearray(os.pread(self._file, length, offset))
        for (start, _), old in reversed(self._unsynced):
            if (first := max(start, offset)) < (end := min(start + len(old), offset + length)):
                content[first - offset : end - offset] = old[first - start : end - start]
        return bytes(content)

    def lose_power(self) -> None:
        """Keep, lose or tear each write in the cache."""
        if writes := [write for write, _ in self._unsynced]:
            content = bytearray(self.stable())
            apply(content, writes, next(random_losses(writes, self._chance.getrandbits(32), 1)))
            self._unsynced.clear()
            os.pwrite(self._file, content, 0)

    def tamper(self, change: Callable[[bytes], bytes]) -> None:
        """Change the content behind the store's back, while nothing uses it."""
        self._unsynced.clear()
        os.pwrite(self._file, change(self.stable()), 0)


class Stable:
    """The synced content of a drive as a read-only device, for the checks. It has no faults and takes no time."""

    def __init__(self, drive: Drive) -> None:
        """Read this drive."""
        self._drive: Final = drive
        self.size: Final = drive.size

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Device``."""
        check_block(self.size, offset, length)
        return self._drive.stable(offset, length)

    async def write(self, offset: int, data: bytes | bytearray) -> None:  # noqa: ARG002 - the Device protocol
        """Raise WriteError."""
        raise WriteError("it is read-only")

    async def sync(self) -> None:
        """Do nothing."""

    def close(self) -> None:
        """Do nothing."""


class Drives:
    """All drives of a simulation, on one power supply."""

    def __init__(self, chance: Random, *, is_slow: bool = False) -> None:
        """Start without drives. Unless ``is_slow``, reads and writes usually take no time."""
        self._chance: Final = chance
        self._by_inode: Final[dict[int, Drive]] = {}
        self.sync_seconds = chance.choice((0.001, 0.03))
        """The longest that a sync takes on a healthy drive."""
        self.access_seconds: float = 0.02 if is_slow else chance.choice((0, 0, 0, 0, 0.02))
        """The same for a read or a write."""
        self.fuse: int | None = None
        """Writes and syncs left until the power fails."""
        self.on_power_cut: Callable[[object], None] = lambda _: None
        """Called with the process whose write has blown the fuse."""

    def at(self, path: Path) -> Drive:
        """Return the drive of an image. A new file gets a drive without faults."""
        if (inode := path.stat().st_ino) not in self._by_inode:
            self._by_inode[inode] = Drive(path, self._chance)
        return self._by_inode[inode]

    def all(self) -> list[Drive]:
        """Return every drive, including those of replaced images."""
        return [*self._by_inode.values()]

    def has_power(self) -> bool:
        """Count one write or sync, and return whether it takes place."""
        if self.fuse is not None:
            self.fuse -= 1
        return self.fuse is None or self.fuse >= 0
