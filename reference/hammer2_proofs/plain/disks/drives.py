"""Disks in memory that fail as planned, and a link to them that needs no thread and no clock."""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from random import Random
from typing import Any, Final, NoReturn

from hammer2_cluster.core.waiting import NeverWaits
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.storage.device.device import BusyError, ReadError, WriteError
from hammer2_cluster.storage.device.faults import FOR_EVER, Fault, FaultyDevice, Kind, Operation
from hammer2_cluster.storage.tree.layout import UNIT_BYTES, header_offset
from hammer2_proofs.common.aiming import Sort
from hammer2_proofs.plain.disks.example import real_disks

FLIPPED_BYTE: Final = 0xF8
"""In an inode, this byte is part of the file's size."""


class Mishap(StrEnum):
    """What can strike a call of a device. Here a sync counts as a write."""

    READ_FAILS = "read fails"
    READS_KEEP_FAILING = "reads keep failing"
    READ_IS_FLIPPED = "read is flipped"
    WRITE_FAILS = "write fails"
    WRITES_KEEP_FAILING = "writes keep failing"
    WRITE_IS_TORN = "write is torn"
    """It fails, after a half has taken effect."""
    WRITE_IS_UNCONFIRMED = "write is unconfirmed"
    """It fails, after all of it has taken effect."""
    HOST_IS_FULL = "host is full"
    HANGS = "hangs"
    """Any call waits for the step ``land``."""
    CLIENT_DIES = "client dies"
    """Right after a write. The disks keep their caches."""
    POWER_FAILS = "power fails"
    """The same, but each disk loses, keeps or tears each of its unsynced writes."""


_BEFORE_THE_CALL: Final = {
    Mishap.READ_FAILS: (Kind.READ_ERROR, 1),
    Mishap.READS_KEEP_FAILING: (Kind.READ_ERROR, FOR_EVER),
    Mishap.READ_IS_FLIPPED: (Kind.CORRUPTION, 1),
    Mishap.WRITE_FAILS: (Kind.WRITE_ERROR, 1),
    Mishap.WRITES_KEEP_FAILING: (Kind.WRITE_ERROR, FOR_EVER),
    Mishap.HOST_IS_FULL: (Kind.FULL, FOR_EVER),
    Mishap.HANGS: (Kind.HANG, 1),
}
_OF_READS: Final = {
    Mishap.READ_FAILS: Sort.SINGLE,
    Mishap.READ_IS_FLIPPED: Sort.SINGLE,
    Mishap.READS_KEEP_FAILING: Sort.LASTING,
    Mishap.HANGS: Sort.OUTAGE,
}
_OF_SYNCS: Final = {
    **dict.fromkeys((Mishap.WRITE_FAILS, Mishap.WRITE_IS_TORN, Mishap.WRITE_IS_UNCONFIRMED), Sort.SINGLE),
    Mishap.WRITES_KEEP_FAILING: Sort.LASTING,
    **dict.fromkeys((Mishap.HANGS, Mishap.CLIENT_DIES, Mishap.POWER_FAILS), Sort.OUTAGE),
}
MISHAPS_OF: Final = {
    Operation.READ: _OF_READS,
    Operation.WRITE: {**_OF_SYNCS, Mishap.HOST_IS_FULL: Sort.LASTING},
    Operation.SYNC: _OF_SYNCS,
}
"""Those for which a call is a chance."""


class Crash(BaseException):
    """The client has stopped in the middle of a call. The argument is the mishap."""


class _Hung(BaseException):
    """A call has not begun, and will not until it lands."""


class _Hanging(NeverWaits):
    async def for_ever(self, why: str) -> NoReturn:
        raise _Hung(why)


@dataclass(slots=True, eq=False)
class _Front(FaultyDevice):
    before_a_call: Callable[[Operation], None] = lambda _: None

    async def _suffer(self, operation: Operation, offset: int, length: int) -> list[Fault]:
        self.before_a_call(operation)
        return await super()._suffer(operation, offset, length)


class Drive(Disk):
    """A disk that one link can open at a time, and whose bad sectors last until they are written."""

    def __init__(self, size: int, seed: int) -> None:
        super().__init__(size=size)
        self.crash_dice = Random(seed)  # noqa: S311 - it is no secret
        self.bad: dict[int, bool] = {}
        """By offset: whether a read fails. Otherwise it has a flipped bit."""
        self.on_erasure: Callable[[], None] = lambda: None
        self.has_a_late_call = False
        self._is_open = False
        self._front: Final = _Front(self, _Hanging())
        self._in_the_call: list[tuple[Mishap, Fault]] = []
        self._planned: list[tuple[Fault, int]] = []

    def plan(self, mishaps: Iterable[tuple[Mishap, int]]) -> None:
        """Let each mishap come at its nth chance, and no other."""
        self._front.faults, self._in_the_call, self._planned = [], [], []
        self._front.before_a_call = lambda _: None
        for mishap, chance in mishaps:
            self._add(mishap, chance)

    def ask(self, choose: Callable[[Operation], Mishap | None], note: Callable[[Mishap, int], None]) -> None:
        """Ask before each call for a mishap, until there is one. ``note`` gets what ``plan`` needs to repeat it."""
        calls = Counter[Operation]()

        def before_a_call(operation: Operation) -> None:
            calls[operation] += 1
            if self.has_power and not self._planned and (mishap := choose(operation)):
                self._add(mishap, chance=1)
                note(mishap, sum(calls[each] for each in Operation if mishap in MISHAPS_OF[each]))

        self._front.before_a_call = before_a_call

    def _add(self, mishap: Mishap, chance: int) -> None:
        kind, times = _BEFORE_THE_CALL.get(mishap, (Kind.WRITE_ERROR, 1))
        fault = Fault(kind, times=times, after=chance - 1, bit=8 * FLIPPED_BYTE)
        self._planned.append((fault, times))
        if mishap in _BEFORE_THE_CALL:
            self._front.faults.append(fault)
        else:
            self._in_the_call.append((mishap, fault))

    @property
    def is_struck(self) -> bool:
        """Whether a mishap of the plan has come."""
        return any(fault.times < times for fault, times in self._planned)

    def open(self) -> FaultyDevice:
        """Return the device. Raises BusyError, as an image file does."""
        if self._is_open:
            raise BusyError("in use")
        assert not self.has_a_late_call, "a disk must not be opened again while a late write may still land"
        self._is_open = True
        return self._front

    def close(self) -> None:
        """Let the next link open it."""
        self._is_open = False

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block."""
        data = bytearray(await super().read(offset, length))
        for bad, is_unreadable in self.bad.items():
            if offset <= bad < offset + length:
                if is_unreadable:
                    raise ReadError(f"block {bad:#x}: bad sector")
                data[bad - offset + FLIPPED_BYTE] ^= 2  # no flipped read undoes this bit
        return bytes(data)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block."""
        mishaps = self._mishaps()
        if Mishap.WRITE_IS_TORN in mishaps:
            data = bytes(data[: len(data) // 2]) + self.block_at(offset, len(data))[len(data) // 2 :]
        if offset == header_offset(1) and not any(data):  # only a format erases a confirmation
            self.on_erasure()
        await super().write(offset, data)
        for unit in range(offset, offset + len(data), UNIT_BYTES) if self.bad else ():
            self.bad.pop(unit, None)
        _end_call(mishaps)

    async def sync(self) -> None:
        """Empty the cache."""
        mishaps = self._mishaps()
        if Mishap.WRITE_IS_TORN not in mishaps:
            await super().sync()
        _end_call(mishaps)

    def _mishaps(self) -> list[Mishap]:
        return [mishap for mishap, fault in self._in_the_call if fault.strikes(Operation.SYNC, 0, 0)]


def _end_call(mishaps: list[Mishap]) -> None:
    for mishap in mishaps:
        raise Crash(mishap) if mishap in (Mishap.CLIENT_DIES, Mishap.POWER_FAILS) else WriteError(mishap)


class SteppedLink(real_disks.link.Link):  # type: ignore[misc]  # it comes from the user's folder
    """Does each job at once, unless one hangs. Its deadline has always passed."""

    def __init__(self, drive: Drive) -> None:
        super().__init__(drive.open, 0)
        self.drive: Final = drive
        self.waiting: list[Any] = []

    def start(self, job: Any) -> None:
        """Take the place of the node's thread."""
        if job is None:
            return
        if not self.waiting:
            try:
                real_disks.link.perform(job)
            except _Hung:
                self.drive.has_a_late_call = True
            else:
                return
        self.waiting.append(job)
        assert len(self.waiting) <= 2, "a hung node must cost one deadline, and get no other call but its closing"

    def land(self) -> None:
        """Let the call that hangs take effect."""
        while self.waiting:
            self.drive.has_a_late_call = False
            real_disks.link.perform(self.waiting.pop(0))
