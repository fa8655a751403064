"""Let one access of some disks fail. Faults are put below the engine, so they also strike its mounts."""

from collections.abc import Mapping
from enum import StrEnum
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
        self._strike: Final = strike
        self._after: Final = after
        self._is_counting = False
        self._times_left = 0
        self.accesses: Final[list[Access]] = []
        self.struck: Access | None = None
        self.has_bad_sector = False

    @property
    def excuses_errors(self) -> bool:
        """Whether a fault has struck, and the faults have not ended."""
        return self.struck is not None and (self._is_counting or self.has_bad_sector)

    def start(self, disks: Mapping[int, Device]) -> None:
        """Begin to count the accesses of these disks."""
        self._is_counting = True
        for node, disk in disks.items():
            self._watch(node, disk)

    def stop(self) -> None:
        """End all faults, except for a bad sector."""
        self._is_counting = False

    def mend(self) -> None:
        """Let a bad sector be readable again. Nothing may have been concluded from its errors."""
        self.has_bad_sector = False

    def _fails(self, access: Access) -> bool:
        if self._is_counting:
            if len(self.accesses) == self._after:
                self.struck = access
                self._times_left = _TIMES.get(self._strike, 1)
                self.has_bad_sector = self._strike is Strike.FOR_GOOD and access.is_read
            self.accesses.append(access)
        if self.struck is None or self.struck[:2] != access[:2]:
            return False
        if self._strike is Strike.FOR_GOOD:
            return (self.has_bad_sector and access == self.struck) if access.is_read else self._is_counting
        self._times_left -= 1
        return self._is_counting and self._times_left >= 0

    def _watch(self, node: int, disk: Device) -> None:
        read, write, sync = disk.read, disk.write, disk.sync

        async def failing_read(offset: int, length: int) -> bytes:
            data = bytearray(await read(offset, length))
            if self._fails(Access(node, True, offset)):
                if self._strike not in FLIPS:
                    raise ReadError(f"block {offset:#x}: read error")
                data[TABLE_AT] ^= 1  # the first bit of a small file, or of a table
            return bytes(data)

        async def failing_write(offset: int, data: bytes | bytearray) -> None:
            if self._fails(Access(node, False, offset)):
                raise WriteError(f"block {offset:#x}: write error")
            await write(offset, data)
            if self.struck and self.struck.node == node and offset <= self.struck.offset < offset + len(data):
                self.mend()

        async def failing_sync() -> None:
            if self._fails(Access(node, False, 0)):
                raise WriteError("sync: write error")
            await sync()

        vars(disk).update(read=failing_read, write=failing_write, sync=failing_sync)
