"""Crash simulation: the contents that a device may have after a power loss.

Synced writes survive a crash. Of the later writes, each 512-byte sector may or may not survive. A ``Loss`` selects the
sectors that do.
"""

import random
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

SECTOR_BYTES: Final = 512


class Write(NamedTuple):
    """A write that the device accepted."""

    offset: int
    data: bytes


class Sync(NamedTuple):
    """A sync that returned."""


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


def apply(content: bytearray, writes: Sequence[Write], loss: Loss) -> None:
    """Apply the surviving sectors of the writes to ``content``."""
    for write, torn in zip(writes, loss, strict=True):
        for sector in range(len(write.data) // SECTOR_BYTES):
            if torn.kept >> sector & 1:
                start = sector * SECTOR_BYTES
                offset = write.offset + start
                content[offset : offset + SECTOR_BYTES] = write.data[start : start + SECTOR_BYTES]


def random_losses(exposed: Sequence[Write], seed: int, count: int) -> Iterator[Loss]:
    """Yield ``count`` random losses from a seed. Each write is lost, kept or torn."""
    rng = random.Random(seed)  # noqa: S311 - seeded, not secret
    for _ in range(count):
        yield [
            rng.choice((LOST, whole(write), Torn(rng.getrandbits(len(write.data) // SECTOR_BYTES))))
            for write in exposed
        ]
