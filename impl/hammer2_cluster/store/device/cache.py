"""A bounded cache of a device's blocks."""

from typing import Final

from hammer2_cluster.store.device.device import MAX_BLOCK_BYTES, MIN_BLOCK_BYTES

_MISSES_BEFORE_READ_AHEAD: Final = 6
"""Inodes read in a row from one region. A lookup reads fewer; a listing reads thousands."""


class BlockCache:
    """Keeps the most recently used blocks. Not thread-safe.

    No two cached blocks overlap. Freed space is reused for blocks of other sizes, so an overlapping entry would return
    the bytes from before a write.
    """

    def __init__(self, limit: int) -> None:
        """Keep at most ``limit`` bytes."""
        self._limit: Final = limit
        self._blocks: Final[dict[int, bytes]] = {}
        """The blocks by offset, the least recently used first."""
        self._bytes = 0
        self._misses = 0
        self._region = 0, 0
        """The number of the 64 KiB region of the last miss, and the length that was asked for."""

    def get(self, offset: int, length: int) -> bytes | None:
        """Return a block, or None if it is not cached with this length."""
        if len(self._blocks.get(offset, b"")) != length:
            return None
        block = self._blocks[offset] = self._blocks.pop(offset)
        return block

    def is_scanning(self, offset: int, length: int) -> bool:
        """Note a miss, and return whether it is the one that calls for reading the surrounding 64 KiB."""
        region = offset // MAX_BLOCK_BYTES, length
        self._misses = self._misses + 1 if region == self._region else 1
        self._region = region
        return self._misses == _MISSES_BEFORE_READ_AHEAD and length == MIN_BLOCK_BYTES

    def put(self, offset: int, block: bytes) -> None:
        """Cache a block, and drop those that overlap it."""
        if self.get(offset, len(block)) is not None:  # then no other block overlaps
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

    def _drop(self, offset: int) -> None:
        self._bytes -= len(self._blocks.pop(offset, b""))

    def clear(self) -> None:
        """Drop all blocks."""
        self._blocks.clear()
        self._bytes = 0
