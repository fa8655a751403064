"""Let one access of some disks fail. Faults are put below the engine, so they also strike its mounts."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from enum import StrEnum
from functools import partial
from typing import Final, NamedTuple

from hammer2_cluster.storage.device.device import Device, ReadError, WriteError
from hammer2_cluster.storage.tree.inode_data import TABLE_AT


class Strike(StrEnum):
    """What happens to an access. Only a read can be flipped."""

    ONCE = "fails once"
    TWICE = "fails twice"
    """The disk's next read fails too, or after a write or sync, the next of those."""
    FOR_GOOD = "fails for good"
    """The block cannot be read until it is written again, or the disk takes no more writes."""
    OFTEN = "fails six times"
    """This outlasts several second reads, so a later read of the same block can succeed."""
    FLIP = "is flipped"
    FLIP_TWICE = "is flipped twice"


FLIPS: Final = (Strike.FLIP, Strike.FLIP_TWICE)
_TIMES: Final = {Strike.TWICE: 2, Strike.OFTEN: 6, Strike.FLIP_TWICE: 2}


class Access(NamedTuple):
    """A call of a device."""

    node: int
    is_read: bool
    offset: int


class Striker:
    """Counts the accesses of some disks between ``start`` and ``stop``, and lets one of them fail."""

    def __init__(self, strike: Strike, after: int | None) -> None:
        """Strike after so many accesses, or with None at none."""
        self.strike: Final = strike
        self._after: Final = after
        self._is_counting = False
        self._times_left = 0
        self.accesses: Final[list[Access]] = []
        self.struck: Access | None = None
        self.has_bad_sector = False
        self.errors = 0
        """Counts the accesses that it lets fail."""

    @property
    def excuses_errors(self) -> bool:
        """Whether a fault has struck, and the faults have not ended."""
        return self.struck is not None and (self._is_counting or self.has_bad_sector)

    def start(self, disks: Mapping[int, Device]) -> None:
        """Begin to count the accesses of these disks."""
        self._is_counting = True
        for node, disk in disks.items():
            vars(disk).update(
                read=partial(failing_read, [self], node, disk.read),
                write=partial(failing_write, [self], node, disk.write),
                sync=partial(failing_sync, [self], node, disk.sync),
            )

    def stop(self) -> None:
        """End all faults, except for a bad sector."""
        self._is_counting = False

    def repair_sector(self) -> None:
        """Let a bad sector be readable again. Nothing may have been concluded from its errors."""
        self.has_bad_sector = False

    def fails(self, access: Access) -> bool:
        """Count an access, and return whether it fails."""
        has_failed = self._fails(access)
        self.errors += has_failed
        return has_failed

    def _fails(self, access: Access) -> bool:
        if self._is_counting:
            if len(self.accesses) == self._after:
                self.struck = access
                self._times_left = _TIMES.get(self.strike, 1)
                self.has_bad_sector = self.strike is Strike.FOR_GOOD and access.is_read
            self.accesses.append(access)
        if self.struck is None or self.struck[:2] != access[:2]:
            return False
        if self.strike is Strike.FOR_GOOD:
            return (self.has_bad_sector and access == self.struck) if access.is_read else self._is_counting
        self._times_left -= 1
        return self._is_counting and self._times_left >= 0


def _striking(strikers: Sequence[Striker], access: Access) -> list[Strike]:
    return [striker.strike for striker in strikers if striker.fails(access)]


async def failing_read(
    strikers: Sequence[Striker], node: int, read: Callable[[int, int], Awaitable[bytes]], offset: int, length: int
) -> bytes:
    """Read a block of a node, subject to some strikers."""
    data = await read(offset, length)
    if not (strikes := _striking(strikers, Access(node, True, offset))):
        return data
    if any(strike not in FLIPS for strike in strikes):
        raise ReadError(f"block {offset:#x}: read error")
    flipped = bytearray(data)
    flipped[TABLE_AT] ^= 1  # the first bit of a small file, or of a table
    return bytes(flipped)


async def failing_write(
    strikers: Sequence[Striker],
    node: int,
    write: Callable[[int, bytes | bytearray], Awaitable[None]],
    offset: int,
    data: bytes | bytearray,
) -> None:
    """Write a block, which repairs the bad sectors in it."""
    if _striking(strikers, Access(node, False, offset)):
        raise WriteError(f"block {offset:#x}: write error")
    await write(offset, data)
    for striker in strikers:
        if striker.struck and striker.struck.node == node and offset <= striker.struck.offset < offset + len(data):
            striker.repair_sector()


async def failing_sync(strikers: Sequence[Striker], node: int, sync: Callable[[], Awaitable[None]]) -> None:
    """Sync a disk."""
    if _striking(strikers, Access(node, False, 0)):
        raise WriteError("sync: write error")
    await sync()
