"""The content of a simulated disk. It is sparse, and a copy costs almost nothing."""

from collections.abc import Callable
from typing import Final

from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, check_block

CHUNK_BYTES: Final = MAX_BLOCK_BYTES
"""No block crosses a multiple of this."""


class Image:
    """A device in memory that has no faults and takes no time.

    Chunks are immutable and a write replaces its whole chunk, so copies of an image can share their chunks.
    """

    def __init__(self, size: int, chunks: dict[int, bytes] | None = None) -> None:
        """Start with these chunks by offset. The others are zeros."""
        self.size: Final = size
        self.chunks: Final = chunks or {}

    def copy(self) -> "Image":
        """Return an independent image with the same content."""
        return Image(self.size, self.chunks.copy())

    def changed(self, change: Callable[[bytes], bytes]) -> "Image":
        """Return a copy in which a function has changed each chunk that was ever written."""
        return Image(self.size, {start: change(chunk) for start, chunk in self.chunks.items()})

    def get(self, offset: int, length: int) -> bytes:
        """Return a block, or a part of one."""
        start = offset % CHUNK_BYTES
        chunk = self.chunks.get(offset - start)
        return bytes(length) if chunk is None else chunk[start : start + length]

    def put(self, offset: int, data: bytes) -> None:
        """Store a block, or a part of one."""
        start = offset % CHUNK_BYTES
        old = memoryview(self.chunks.get(offset - start) or bytes(CHUNK_BYTES))
        self.chunks[offset - start] = b"".join((old[:start], data, old[start + len(data) :]))

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Device``."""
        check_block(self.size, offset, length)
        return self.get(offset, length)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """See ``Device``."""
        check_block(self.size, offset, len(data))
        self.put(offset, bytes(data))

    async def sync(self) -> None:
        """Do nothing."""

    def close(self) -> None:
        """Do nothing."""
