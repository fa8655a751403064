"""A view of a device as it was at one moment, so that a long read need not keep writers out."""

import tempfile
from contextlib import suppress
from typing import Final, Protocol

from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, Device, DisconnectedError, ReadError, check_block

_MEMORY_BYTES: Final = 4 << 20
"""Beyond this, a view keeps overwritten blocks in a temporary file. It never keeps more than the device holds."""


class Frozen(Protocol):
    """The content of a device at one moment."""

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block. Raises ReadError, or DisconnectedError if the view is lost."""

    def close(self) -> None:
        """Release the view."""


class FrozenView:
    """Keeps the old content of the blocks that are overwritten. Not thread-safe.

    The view is copy-on-write: each 64 KiB range is either unchanged on the device, or was saved before its first write.
    If a range cannot be saved, all further reads fail, so that no reader sees a mix of two versions.
    """

    def __init__(self, device: Device) -> None:
        """Freeze a device, whose owner must call ``preserve`` before each write."""
        self._device: Final = device
        self._kept: Final = tempfile.SpooledTemporaryFile(_MEMORY_BYTES)  # noqa: SIM115 - closed with the view
        self._places: Final[dict[int, int]] = {}
        """For each preserved range of MAX_BLOCK_BYTES: its place in the file."""
        self.lost = ""
        """Why the view can no longer be read, or the empty string."""

    @property
    def is_open(self) -> bool:
        """Whether it still holds memory or a file."""
        return not self._kept.closed

    async def preserve(self, offset: int) -> None:
        """Keep the content around an offset. A failure costs the view, and not the write."""
        if not self.lost and (start := offset - offset % MAX_BLOCK_BYTES) not in self._places:
            try:
                content = await self._device.read(start, MAX_BLOCK_BYTES)
                self._places[start] = self._kept.seek(len(self._places) * MAX_BLOCK_BYTES)
                self._kept.write(content)
                self._kept.flush()
            except (ReadError, OSError, MemoryError) as error:
                self.lost = f"the version being read could not be kept: {error}"
                self.close()  # other views may need the space

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Frozen``."""
        if self.lost:
            raise DisconnectedError(self.lost)
        if (place := self._places.get(offset - offset % MAX_BLOCK_BYTES)) is None:
            return await self._device.read(offset, length)
        check_block(self._device.size, offset, length)
        try:
            self._kept.seek(place + offset % MAX_BLOCK_BYTES)
            return self._kept.read(length)
        except OSError as error:
            raise DisconnectedError(f"the version being read could not be kept: {error}") from None

    def close(self) -> None:
        """See ``Frozen``."""
        self.lost = self.lost or "the view is closed"
        with suppress(OSError):  # it tries again to write what a full disk has refused
            self._kept.close()
