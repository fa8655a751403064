"""A bounded cache of a device's blocks."""

from typing import Final

from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, MIN_BLOCK_BYTES

_MISSES_BEFORE_READ_AHEAD: Final = 6
"""Inodes read in a row from one region. A lookup reads fewer; a listing reads thousands."""
_MAX_REGIONS: Final = 16


class BlockCache:
    """Keeps the most recently used blocks. Not thread-safe.

    No two cached blocks overlap. Freed space is reused for blocks of other sizes, so an overlapping entry would return
    the bytes from before a write. The regions of 64 KiB that were read ahead are kept apart, until a write into them.
    """

    def __init__(self, limit: int) -> None:
        """Keep at most ``limit`` bytes."""
        self._limit: Final = limit
        self._blocks: Final[dict[int, bytes]] = {}
        """The blocks by offset, the least recently used first."""
        self._regions: Final[dict[int, bytes]] = {}
        """The regions that were read ahead, by number, the oldest first."""
        self.changes = 0
        """Counts the writes and clearings. A read is cached only if there was none since it was queued."""
        self._bytes = 0
        self._misses = 0
        self._region = 0, 0
        """The number of the 64 KiB region of the last miss, and the length that was asked for."""

    def get(self, offset: int, length: int) -> bytes | None:
        """Return a block, or None if it is not cached with this length."""
        if self._has(offset, length):
            block = self._blocks[offset] = self._blocks.pop(offset)
            return block
        number, start = divmod(offset, MAX_BLOCK_BYTES)
        if (region := self._regions.get(number)) is None or start + length > MAX_BLOCK_BYTES:
            return None
        block = region[start : start + length]
        self.put(offset, block)  # so that it outlasts a write beside it
        return block

    def _has(self, offset: int, length: int) -> bool:
        return len(self._blocks.get(offset, b"")) == length

    def is_scanning(self, offset: int, length: int) -> bool:
        """Note a miss, and return whether it is the one that calls for reading the surrounding 64 KiB."""
        region = offset // MAX_BLOCK_BYTES, length
        self._misses = self._misses + 1 if region == self._region else 1
        self._region = region
        return self._misses == _MISSES_BEFORE_READ_AHEAD and length == MIN_BLOCK_BYTES

    def put(self, offset: int, block: bytes) -> None:
        """Cache a block, and drop those that overlap it."""
        if self._has(offset, len(block)):  # then no other block overlaps
            del self._blocks[offset]
            self._blocks[offset] = block
            return
        for inside in self._blocks.keys() & range(offset, offset + len(block), MIN_BLOCK_BYTES):
            self._drop(inside)
        size = len(block)
        while (size := 2 * size) <= MAX_BLOCK_BYTES:  # a block is aligned to its size
            start = offset - offset % size
            if start + len(self._blocks.get(start, b"")) > offset:
                self._drop(start)
        self._blocks[offset] = block
        self._bytes += len(block)
        while self._bytes > self._limit:
            self._drop(next(iter(self._blocks)))

    def put_ahead(self, offset: int, block: bytes) -> None:
        """Cache what was read ahead. One of 64 KiB is a region, and also answers for the blocks within it."""
        if len(block) < MAX_BLOCK_BYTES:
            self.put(offset, block)
            return
        self._regions[offset // MAX_BLOCK_BYTES] = block
        if len(self._regions) > _MAX_REGIONS:
            del self._regions[next(iter(self._regions))]

    def write(self, offset: int, block: bytes) -> None:
        """Cache a block that is being written."""
        self.changes += 1
        self._regions.pop(offset // MAX_BLOCK_BYTES, None)
        self.put(offset, block)

    def _drop(self, offset: int) -> None:
        self._bytes -= len(self._blocks.pop(offset, b""))

    def clear(self) -> None:
        """Drop all blocks."""
        self.changes += 1
        self._regions.clear()
        self._blocks.clear()
        self._bytes = 0
