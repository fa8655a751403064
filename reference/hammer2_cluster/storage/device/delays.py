"""Injected delays that block a thread in real time, as those of a disk do."""

import time
from typing import Final

from hammer2_cluster.storage.device.device import Device, DisconnectedError
from hammer2_cluster.storage.device.faults import FaultyDevice, Kind, Operation

DELAYS: Final = frozenset({Kind.SLOW, Kind.HANG})


class DelayedDevice:
    """Carries out an injector's SLOW and HANG faults below a queue, where they delay only the queue's worker."""

    def __init__(self, below: Device, injector: FaultyDevice, tick_seconds: float, hang_ticks: int) -> None:
        """Take over the injector's delays. A hung call fails after ``hang_ticks``."""
        self.below: Final = below
        self._injector: Final = injector
        self._tick_seconds: Final = tick_seconds
        self._hang_ticks: Final = hang_ticks
        injector.ignored = DELAYS

    @property
    def size(self) -> int:
        """In bytes."""
        return self.below.size

    def _delay(self, operation: Operation, offset: int, length: int) -> None:
        delays = [
            fault
            for fault in self._injector.faults
            if fault.kind in DELAYS and fault.strikes(operation, offset, length)
        ]
        for fault in delays:
            time.sleep(self._tick_seconds * (fault.ticks if fault.kind is Kind.SLOW else self._hang_ticks))
            if fault.kind is Kind.HANG:
                raise DisconnectedError(f"{operation.value} of block {offset:#x}: does not answer")

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Device``."""
        self._delay(Operation.READ, offset, length)
        return await self.below.read(offset, length)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """See ``Device``."""
        self._delay(Operation.WRITE, offset, len(data))
        await self.below.write(offset, data)

    async def sync(self) -> None:
        """See ``Device``."""
        self._delay(Operation.SYNC, 0, 0)
        await self.below.sync()

    def close(self) -> None:
        """See ``Device``."""
        self.below.close()
