"""The promises of the queues and node locks, without the tree: order, fresh caches and frozen views.

A few spare blocks of each disk hold a counter. A turn reads it on a majority, and writes the next value several times.
"""

import struct
from collections.abc import Mapping
from typing import Final, NamedTuple

from hammer2_cluster.storage.device.crash import Write
from hammer2_cluster.storage.tree.layout import PROMISE_OFFSET, UNIT_BYTES
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.simulator.drives import Drive
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("writes arrive in order and without gaps, and no cache hides another client's write")
SPARE_OFFSET: Final = PROMISE_OFFSET + 2 * UNIT_BYTES
"""The media format leaves this block unused."""
_FIELDS: Final = struct.Struct("<3Q")


class Entry(NamedTuple):
    """The content of the spare block."""

    counter: int
    turn: int
    place: int
    """Among the writes of its turn."""

    def pack(self) -> bytes:
        """Return the block. The fields are repeated, so that a flipped bit shows."""
        return (_FIELDS.pack(*self) * 2).ljust(UNIT_BYTES, b"\0")

    @classmethod
    def unpack(cls, block: bytes) -> "Entry | None":
        """Return the entry in a block, or None if a read has flipped a bit of it."""
        first = block[: _FIELDS.size]
        second = block[_FIELDS.size : 2 * _FIELDS.size]
        return cls(*_FIELDS.unpack(first)) if first == second else None


class Queues:
    """Follows the writes of the spare block."""

    def __init__(self, world: World) -> None:
        """Follow a world."""
        self._world: Final = world
        self._arrived: Final[dict[tuple[Drive, int], int]] = {}
        """For each drive and turn, the number of writes."""
        self.acknowledged = 0
        """The highest counter that a majority has synced."""
        world.events.written.listeners.append(self._written)
        world.events.replaced.listeners.append(lambda _: self._forget())
        world.events.restarted.listeners.append(self._forget)

    def _forget(self) -> None:
        """No resync copies the spare block to a disk that was replaced or restored."""
        self.acknowledged = 0

    def _written(self, drive: Drive, write: Write) -> None:
        if write.offset == SPARE_OFFSET and (entry := Entry.unpack(write.data)):
            arrived = self._arrived.get((drive, entry.turn), 0)
            PROMISE.require(
                entry.place <= arrived, f"write {entry.place} of a queue reaches its disk without write {arrived}"
            )
            self._arrived[drive, entry.turn] = max(arrived, entry.place + 1)

    def next_counter(self, entries: Mapping[int, Entry], at_least: int) -> int | None:
        """Check the entries that a turn has read by node. Return its counter, or None without a majority."""
        counters = [entry.counter for n, entry in entries.items() if n in self._world.masters]
        if len(counters) < self._world.majority:
            return None
        least = min(at_least, self.acknowledged)
        PROMISE.require(
            max(counters) >= least, f"a client reads {counters} on a majority, after {least} was synced on one"
        )
        return max(counters) + 1
