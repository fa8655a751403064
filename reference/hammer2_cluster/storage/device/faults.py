"""Fault injection for devices.

A fault is data: its kind, its location, when it starts and how often it occurs. The same faults always cause the same
failures, so tests and explorers can script and replay them.
"""

from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from hammer2_cluster.core import contracts
from hammer2_cluster.core.waiting import NeverWaits, Waiting
from hammer2_cluster.storage.device.device import (
    Device,
    DisconnectedError,
    FullError,
    ReadError,
    WriteError,
)

FOR_EVER: Final = 2**63
"""A count that never runs out."""
EVERYWHERE: Final = range(2**64)


class Operation(Enum):
    """A device operation."""

    READ = "read"
    WRITE = "write"
    SYNC = "sync"


class Kind(Enum):
    """The kind of a fault."""

    READ_ERROR = "read error"
    WRITE_ERROR = "write error"
    """A write or a sync fails; nothing is written."""
    FULL = "full"
    """A write fails for lack of space; nothing is written."""
    CORRUPTION = "corruption"
    """One bit of the data read is silently flipped."""
    LOST_WRITE = "lost write"
    """A write reports success and writes nothing."""
    HANG = "hang"
    """The call never returns."""
    SLOW = "slow"
    """The call takes ``ticks`` clock ticks longer."""


_APPLIES: Final = {
    Kind.READ_ERROR: {Operation.READ},
    Kind.WRITE_ERROR: {Operation.WRITE, Operation.SYNC},
    Kind.FULL: {Operation.WRITE},
    Kind.CORRUPTION: {Operation.READ},
    Kind.LOST_WRITE: {Operation.WRITE},
    Kind.HANG: set(Operation),
    Kind.SLOW: set(Operation),
}


@dataclass(slots=True)
class Fault:
    """A fault to inject."""

    kind: Kind
    where: range = EVERYWHERE
    """Byte offsets. Blocks that overlap them are affected, and so is every sync."""
    times: int = FOR_EVER
    """Remaining number of operations to affect."""
    after: int = 0
    """Remaining number of matching operations to let pass first."""
    bit: int = 0
    """CORRUPTION: which bit of the block is flipped, modulo the size of the block."""
    ticks: int = 1
    """SLOW: the delay."""

    @contracts.snapshot(lambda self: (self.times, self.after), name="left", costly=True)
    @contracts.ensure(
        lambda self, result, OLD: self.times == OLD.left[0] - result, "it strikes so many times", costly=True
    )
    @contracts.ensure(
        lambda self, result, OLD: self.after == OLD.left[1] or (not result and self.after == OLD.left[1] - 1 >= 0),
        "so many operations go well first",
        costly=True,
    )
    @contracts.ensure(
        lambda self, operation, offset, length, OLD: (
            (self.times, self.after) != OLD.left
            or OLD.left[0] <= 0
            or operation not in _APPLIES[self.kind]
            or (operation is not Operation.SYNC and (offset + length <= self.where.start or self.where.stop <= offset))
        ),
        "what it applies to, where and while it lasts, counts",
        costly=True,
    )
    @contracts.ensure(lambda OLD, result: not result or (OLD.left[0] > 0 and OLD.left[1] <= 0), costly=True)
    @contracts.ensure(
        lambda self, operation, offset, length, result: (
            not result
            or operation is Operation.SYNC
            or (offset < self.where.stop and self.where.start < offset + length)
        ),
        "it strikes only what overlaps it",
        costly=True,
    )
    @contracts.ensure(lambda self, operation, result: not result or operation in _APPLIES[self.kind], costly=True)
    def strikes(self, operation: Operation, offset: int, length: int) -> bool:
        """Return whether the fault affects this operation, and update its counters."""
        if self.times <= 0 or operation not in _APPLIES[self.kind]:
            return False
        if operation is not Operation.SYNC and not (offset < self.where.stop and self.where.start < offset + length):
            return False
        if self.after > 0:
            self.after -= 1
            return False
        self.times -= 1
        return True


@dataclass(slots=True)
class Count:
    """Usage counters of a device."""

    reads: int = 0
    writes: int = 0
    syncs: int = 0
    bytes_read: int = 0
    bytes_written: int = 0


@dataclass(slots=True, eq=False)
class FaultyDevice:
    """A device wrapper that injects faults and counts operations."""

    below: Device
    waiting: Waiting = field(default_factory=NeverWaits)
    faults: list[Fault] = field(default_factory=list)
    connected: bool = True
    """While False, every call except close fails. The content is preserved."""
    count: Count = field(default_factory=Count)
    ignored: frozenset[Kind] = frozenset()
    """Kinds of faults that a device further down carries out."""

    @property
    def size(self) -> int:
        """The size in bytes."""
        return self.below.size

    async def _suffer(self, operation: Operation, offset: int, length: int) -> list[Fault]:
        """Apply the faults that affect this operation, and return those that the caller must apply to the data."""
        if not self.connected:
            raise DisconnectedError(f"{operation.value} of block {offset:#x}: disconnected")
        if not self.faults:
            return []
        data_faults = []
        # Decided now, not after a wait.
        triggered = [
            fault
            for fault in self.faults
            if fault.kind not in self.ignored and fault.strikes(operation, offset, length)
        ]
        for fault in triggered:
            match fault.kind:
                case Kind.READ_ERROR:
                    raise ReadError(f"block {offset:#x}: read error")
                case Kind.WRITE_ERROR:
                    raise WriteError(f"{operation.value} of block {offset:#x}: write error")
                case Kind.FULL:
                    raise FullError(f"block {offset:#x}: the device is full")
                case Kind.HANG:
                    await self.waiting.for_ever(f"the {operation.value} of block {offset:#x}")
                case Kind.SLOW:
                    await self.waiting.ticks(fault.ticks)
                case Kind.CORRUPTION | Kind.LOST_WRITE:
                    data_faults.append(fault)
        if not self.connected:  # it may have disconnected during the delay
            raise DisconnectedError(f"{operation.value} of block {offset:#x}: disconnected")
        return data_faults

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block, subject to the faults."""
        corruptions = await self._suffer(Operation.READ, offset, length)
        data = await self.below.read(offset, length)
        self.count.reads += 1
        self.count.bytes_read += length
        for fault in corruptions:
            index, bit = divmod(fault.bit % (8 * length), 8)
            data = data[:index] + bytes([data[index] ^ 1 << bit]) + data[index + 1 :]
        return data

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block, subject to the faults."""
        lost = await self._suffer(Operation.WRITE, offset, len(data))
        self.count.writes += 1
        self.count.bytes_written += len(data)
        if not lost:
            await self.below.write(offset, data)

    async def sync(self) -> None:
        """Sync, subject to the faults."""
        await self._suffer(Operation.SYNC, 0, 0)
        self.count.syncs += 1
        await self.below.sync()

    def fence(self) -> None:
        """Refuse all further writes."""
        self.faults.append(Fault(Kind.WRITE_ERROR))

    def close(self) -> None:
        """Close the underlying device."""
        self.below.close()
