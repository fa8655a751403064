"""The known faults of a served node. The node keeps them, so that every client gets the same answer."""

import logging
from contextlib import suppress
from pathlib import Path
from typing import Final

from hammer2_cluster.storage.device.device import Device, DeviceError, ReadError
from hammer2_cluster.storage.device.file import open_private
from hammer2_cluster.storage.tree.layout import NODE_OFFSET, PROMISE_OFFSET
from hammer2_cluster.storage.tree.promises import promised_in
from hammer2_cluster.storage.tree.volume_header import VolumeHeader
from hammer2_cluster.store.network.messages import MAX_CAUSE_LENGTH, Block, printable

DAMAGE: Final = ".damage"
"""The suffix of the file beside an image that describes its damage until a repair."""
_LOG: Final = logging.getLogger(__name__)


class Faults:
    """The last write error of a node, and the damage that clients have found on it."""

    def __init__(self, image: Path | None) -> None:
        """Recall the damage that is noted beside an image."""
        self._path: Final = image and image.with_name(image.name + DAMAGE)
        self._failed: Block | None = None
        """The write that failed, or the last one before a sync that failed."""
        self.unwritable = self.unreadable = ""
        if self._path:
            with suppress(OSError), self._path.open(encoding="utf-8", errors="replace") as file:
                self.unreadable = file.read(MAX_CAUSE_LENGTH)

    def note_damage(self, cause: str) -> None:
        """Keep the first report of damage. The empty string says that a check found none."""
        if bool(cause) == bool(self.unreadable):
            return
        self.unreadable = printable(cause)
        if cause:
            _LOG.error("damaged: %s", self.unreadable)
        else:
            _LOG.info("no longer damaged")
        if self._path:
            with suppress(OSError):  # the note then lasts until a restart
                if cause:
                    with open(self._path, "w", encoding="utf-8", opener=open_private) as file:
                        file.write(self.unreadable)
                else:
                    self._path.unlink(missing_ok=True)

    def write_failed(self, error: DeviceError, block: Block) -> None:
        """Note a write error."""
        self._failed = block
        self.unwritable = printable(str(error))

    def before_writing(self, block: Block) -> None:
        """Let a write take the place of a failed one that it overlaps, because repeating that would undo it."""
        if self._failed is not None and -len(block.data) < block.offset - self._failed.offset < len(self._failed.data):
            self._failed = block

    def write_succeeded(self) -> None:
        """Drop the write error."""
        if self.unwritable:
            _LOG.info("the image can be written again")
        self._failed = None
        self.unwritable = ""

    async def check_again(self, device: Device) -> None:
        """Drop the write error if its block can be written now."""
        if (block := self._failed) is not None:
            with suppress(DeviceError):
                await device.write(block.offset, await _harmless_content(device, block))
                await device.sync()
                self.write_succeeded()


async def _harmless_content(device: Device, block: Block) -> bytes:
    """Return what may be written in the place of a failed write. Raises ReadError.

    A header or a promise must not take effect late, so it keeps its content. Only a check code vouches for that,
    because several reads can have the same wrong bit.
    """
    if block.offset >= NODE_OFFSET and block.offset != PROMISE_OFFSET:
        return block.data
    content = await device.read(block.offset, len(block.data))
    if block.offset == PROMISE_OFFSET:
        promised_in(content)
    elif any(content) and VolumeHeader.unpack(content) is None:
        raise ReadError(f"block {block.offset:#x}: the header is damaged")
    return content
