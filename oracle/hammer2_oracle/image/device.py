"""A file or block device that is opened read-only, and the formats that must be converted first.

This is the lowest layer of the reader of real HAMMER2 images. The disk may be failing, so there are two ways to read:
``peek`` returns the bytes that it can get, for probing headers and tables, while ``read`` raises the error. The keys of
``FOREIGN`` and ``VIRTUAL_DISKS`` are patterns for the first bytes of a file.
"""

import os
import re
import stat
from contextlib import suppress
from typing import Final

from hammer2_oracle.image.errors import ImageError
from hammer2_oracle.image.layout import MAGIC
from hammer2_proofs.support.command_lines import quoted

PAGE_BYTES: Final = 2**14
"""HAMMER2 packs small blocks of one kind into chunks of this size."""
CACHED_PAGES: Final = 64

FOREIGN: Final = {
    re.escape(MAGIC.to_bytes(8, "big")): "is big-endian; only little-endian images are supported",
    rb"\xfd7zXZ|\x1f\x8b|\x28\xb5\x2f\xfd|BZh|PK\x03|.{257}ustar": "is compressed or an archive; unpack it first",
    rb"H2CLUST1": "is in the format of the reference; read its directory with the store command",
    rb"\Z": "is empty; expected a HAMMER2 image",
}
VIRTUAL_DISKS: Final = {
    rb"QFI\xfb": "qcow2",
    rb"KDMV|# Disk DescriptorFile": "VMDK",
    rb"vhdxfile": "VHDX",
    rb"conectix|cxsparse": "VHD",
    rb"<<< [ -~]* Disk Image >>>|.{64}\x7f\x10\xda\xbe": "VDI",
}


class Device:
    """An open file. Raise ImageError."""

    def __init__(self, name: str) -> None:
        self.name = name
        self._pages: dict[int, bytes] = {}
        try:
            self._descriptor = os.open(name, os.O_RDONLY | os.O_NONBLOCK)  # a FIFO must not block
        except OSError as error:
            raise self.error(str(error.strerror)) from None
        mode = os.fstat(self._descriptor).st_mode
        if stat.S_ISDIR(mode) or stat.S_ISFIFO(mode):
            self.close()
            raise self.error(f"is a {'directory' if stat.S_ISDIR(mode) else 'pipe'}; expected a file or block device")
        self.length = 0
        """0 for a disk device that reports no length."""
        with suppress(OSError):
            self.length = os.lseek(self._descriptor, 0, os.SEEK_END)

    def close(self) -> None:
        """Close the file."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
            self._pages.clear()

    def error(self, reason: str) -> ImageError:
        """Return an error that names the file."""
        return ImageError(f"{self.name}: {reason}")

    def peek(self, offset: int, size: int) -> bytes:
        """Return the bytes that can be read. One unreadable header or table must not hide the others."""
        with suppress(OSError, OverflowError):
            return os.pread(self._descriptor, size, offset)
        return b""

    def read_error(self, offset: int, size: int) -> str | None:
        """Return the error that reading these bytes gives, if any."""
        try:
            done = len(os.pread(self._descriptor, size, offset))
            if 0 < done < size:  # a read that reaches a bad sector returns the bytes before it
                os.pread(self._descriptor, size - done, offset + done)
        except (OSError, OverflowError) as error:
            return str(getattr(error, "strerror", error))
        return None

    def ends_before(self, end: int) -> bool:
        """Tell whether the file is shorter than that. A device without a length is asked for the last sector."""
        if self.length:
            return self.length < end
        return end > 0 and not self.peek((end - 1) // 4096 * 4096, 4096)

    def read(self, offset: int, size: int) -> bytes:
        """Return a block, from a cached page if it is small. Raise OSError or OverflowError."""
        start = offset % PAGE_BYTES
        if size < PAGE_BYTES:
            if (page := self._pages.get(offset - start)) is None:
                if len(self._pages) == CACHED_PAGES:
                    self._pages.clear()
                page = self._pages[offset - start] = self.peek(offset - start, PAGE_BYTES)
            if start + size <= len(page):  # a bad sector elsewhere in the page must not hide the block
                return page[start : start + size]
        return os.pread(self._descriptor, size, offset)

    def refuse_foreign(self) -> None:
        """Raise ImageError if the file starts like a format that is not read."""
        head = self.peek(0, 4096)
        if not head and self.read_error(0, 4096):  # a spare header or a backup table may still be readable
            return
        for magic, cause in FOREIGN.items():
            if re.match(magic, head, re.DOTALL):
                raise self.error(cause)
        for magic, kind in VIRTUAL_DISKS.items():
            if re.match(magic, head, re.DOTALL):
                command = f"qemu-img convert -O raw {quoted(self.name)} {quoted(self.name + '.raw')}"
                raise self.error(f"is a virtual disk ({kind}); convert it to a raw image first: {command}")


def files_of(image: str | os.PathLike[str]) -> list[str]:
    """Split ``a:b:c`` into the files of a volume set. A colon in the name of an existing file does not separate."""
    parts = os.fspath(image).split(":")
    names = []
    while parts:
        count = next((count for count in range(len(parts), 1, -1) if os.path.lexists(":".join(parts[:count]))), 1)
        names.append(":".join(parts[:count]))
        del parts[:count]
    return names if all(names) else [os.fspath(image)]
