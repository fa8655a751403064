"""A device in memory."""

from hammer2_cluster.storage.device.device import check_block, check_size

__all__ = ["MemoryDevice"]


class MemoryDevice:
    """A device that never fails or waits. It starts with zeros or with the given content.

    Args:
        size: the size in bytes, a positive multiple of 64 KiB.
        content: the initial bytes, which are copied.

    Raises:
        ValueError: the size is invalid, or differs from that of the content.
    """

    def __init__(self, size: int, content: bytes | bytearray | None = None) -> None:
        check_size(size)
        self.content = bytearray(size) if content is None else bytearray(content)
        if len(self.content) != size:
            raise ValueError(f"the content has {len(self.content)} bytes, the device {size}")
        self.closed = False

    @property
    def size(self) -> int:
        """The size in bytes."""
        return len(self.content)

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block.

        Args:
            offset: the position in bytes, a multiple of ``length``.
            length: a power of two from 1 KiB to 64 KiB.

        Raises:
            OutOfBoundsError: the range is not a block of this device.
        """
        check_block(self.size, offset, length)
        return bytes(self.content[offset : offset + length])

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block.

        Args:
            offset: the position in bytes, a multiple of the data's length.
            data: the block, whose length is a power of two from 1 KiB to 64 KiB.

        Raises:
            OutOfBoundsError: the range is not a block of this device.
        """
        check_block(self.size, offset, len(data))
        self.content[offset : offset + len(data)] = data

    async def sync(self) -> None:
        """Do nothing."""

    def close(self) -> None:
        """Mark the device closed."""
        self.closed = True
