"""A device that records its writes and syncs, and the crash points in such a journal."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import NamedTuple

from hammer2_cluster.storage.device.crash import LOST, Loss, Sync, Write, whole
from hammer2_cluster.storage.device.device import Device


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


def all_losses(exposed: Sequence[Write]) -> Iterator[Loss]:
    """Yield all 2^n ways to lose or keep whole writes. This includes reordered writes to the same block."""
    return product(*((LOST, whole(write)) for write in exposed))
