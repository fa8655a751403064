"""Crash simulation: the contents that a device may have after a power loss.

A ``JournalingDevice`` records every write and sync. Synced writes survive a crash. Of the later writes, each 512-byte
sector may or may not survive. A ``Cut`` is a crash point, and a ``Loss`` selects the sectors that survive there.
"""

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import Final, NamedTuple

from hammer2_cluster.storage.device.device import Device

SECTOR_BYTES: Final = 512


class Write(NamedTuple):
    """A write that the device accepted."""

    offset: int
    data: bytes


class Sync(NamedTuple):
    """A sync that returned."""


@dataclass(slots=True, eq=False)
class JournalingDevice:
    """A device wrapper that records writes and syncs in order."""

    below: Device
    before: bytes
    """The content when the journal began."""
    journal: list[Write | Sync] = field(default_factory=list)

    @property
    def size(self) -> int:
        """The size in bytes."""
        return self.below.size

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block."""
        return await self.below.read(offset, length)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block and record the write."""
        await self.below.write(offset, data)
        self.journal.append(Write(offset, bytes(data)))

    async def sync(self) -> None:
        """Sync and record the barrier."""
        await self.below.sync()
        self.journal.append(Sync())

    def close(self) -> None:
        """Close the underlying device."""
        self.below.close()


class Torn(NamedTuple):
    """The sectors of one write that reach the disk."""

    kept: int
    """Bit i stands for sector i of the write."""


Loss = Sequence[Torn]
"""The surviving sectors of each write after the last sync, in order."""


def whole(write: Write) -> Torn:
    """Select all sectors of a write."""
    return Torn((1 << len(write.data) // SECTOR_BYTES) - 1)


LOST: Final = Torn(0)


class Cut(NamedTuple):
    """A crash point in a journal."""

    durable: Sequence[Write]
    """Writes before the last sync."""
    exposed: Sequence[Write]
    """Writes after the last sync."""


def cut(journal: Sequence[Write | Sync], entries: int) -> Cut:
    """Return the crash point after the first ``entries`` entries of a journal."""
    happened = journal[:entries]
    synced = max((index + 1 for index, entry in enumerate(happened) if isinstance(entry, Sync)), default=0)
    return Cut(
        durable=[entry for entry in happened[:synced] if isinstance(entry, Write)],
        exposed=[entry for entry in happened[synced:] if isinstance(entry, Write)],
    )


def apply(content: bytearray, writes: Sequence[Write], loss: Loss) -> None:
    """Apply the surviving sectors of the writes to ``content``."""
    for write, torn in zip(writes, loss, strict=True):
        for sector in range(len(write.data) // SECTOR_BYTES):
            if torn.kept >> sector & 1:
                start = sector * SECTOR_BYTES
                offset = write.offset + start
                content[offset : offset + SECTOR_BYTES] = write.data[start : start + SECTOR_BYTES]


def all_losses(exposed: Sequence[Write]) -> Iterator[Loss]:
    """Yield all 2^n ways to lose or keep whole writes. This includes reordered writes to the same block."""
    return product(*((LOST, whole(write)) for write in exposed))


def random_losses(exposed: Sequence[Write], seed: int, count: int) -> Iterator[Loss]:
    """Yield ``count`` random losses from a seed. Each write is lost, kept or torn."""
    rng = random.Random(seed)  # noqa: S311 - seeded, not secret
    for _ in range(count):
        yield [
            rng.choice((LOST, whole(write), Torn(rng.getrandbits(len(write.data) // SECTOR_BYTES))))
            for write in exposed
        ]
