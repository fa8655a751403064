"""Open an image read-only, choose its volume header, and read verified blocks."""

import os
import re
import stat
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from xxhash import xxh64_intdigest

from hammer2_oracle.image.errors import Damage, ImageError
from hammer2_oracle.image.layout import (
    BLOCK_BYTES,
    HEADER_COPIES,
    MAGIC,
    XXHASH_SEED,
    ZONE_BYTES,
    Blockref,
    VolumeHeader,
    crc32c,
)

UNCHECKED: Final = (0, 1)
CHECKS: Final[dict[int, Callable[[bytes], bytes]]] = {
    2: crc32c,
    3: lambda data: xxh64_intdigest(data, XXHASH_SEED).to_bytes(8, "little"),
    5: crc32c,
}
FOREIGN: Final = {
    re.escape(MAGIC.to_bytes(8, "big")): "is big-endian; only little-endian images are supported",
    rb"\xfd7zXZ|\x1f\x8b|\x28\xb5\x2f\xfd|BZh|PK\x03|.{257}ustar": "is compressed or an archive; unpack it first",
    rb"H2CLUST1": "is in the format of the reference; read its directory with the store command",
    rb"QFI\xfb|KDMV|vhdxfile": "is a virtual disk; convert it to a raw image first",
    rb".{510}\x55\xaa": "has a partition table or boot sector; expected the HAMMER2 partition itself",
    rb"\Z": "is empty; expected a HAMMER2 image",
    rb"": "has no HAMMER2 volume header; expected a raw image or block device",
}


class Volume:
    """An image file or block device. ``progress`` receives the size of each block that is read."""

    def __init__(self, path: str | os.PathLike[str], progress: Callable[[int], None]) -> None:
        self.name, self._progress = os.fspath(path), progress
        try:
            self._descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)  # a FIFO must not block
        except OSError as error:
            raise self.error(str(error.strerror)) from None
        try:
            self.headers = self._read_headers()
            valid = [it for it in self.headers if not it.problem]
            self.current = max(valid, key=lambda it: it.mirror_tid, default=None)
            self.size = self._supported_size()
        except BaseException:
            self.close()
            raise
        self.headers = [it for it in self.headers if it.copy * ZONE_BYTES < max(self.size, 1)]

    def close(self) -> None:
        """Close the file."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    def error(self, reason: str) -> ImageError:
        """Return an error that names the image."""
        return ImageError(f"{self.name}: {reason}")

    def header_damage(self) -> list[Damage]:
        """Return the invalid copies of the header."""
        found = []
        for it in self.headers:
            if reason := it.problem:
                if self.current:
                    older = it.magic != MAGIC or it.mirror_tid > self.current.mirror_tid
                    reason += f"; using header {self.current.copy}{', which may be an older state' if older else ''}"
                found.append(Damage(f"header[{it.copy}]", reason))
        return found

    def _try_read(self, offset: int, size: int) -> bytes:
        with suppress(OSError, OverflowError):  # one unreadable header must not hide the others
            return os.pread(self._descriptor, size, offset)
        return b""

    def _read_headers(self) -> list[VolumeHeader]:
        mode = os.fstat(self._descriptor).st_mode
        if stat.S_ISDIR(mode) or stat.S_ISFIFO(mode):
            raise self.error(f"is a {'directory' if stat.S_ISDIR(mode) else 'pipe'}; expected a file or block device")
        copies = [self._try_read(it * ZONE_BYTES, BLOCK_BYTES) for it in range(HEADER_COPIES)]
        headers = [VolumeHeader.parse(copy, data.ljust(BLOCK_BYTES, b"\0")) for copy, data in enumerate(copies)]
        if all(it.magic != MAGIC for it in headers):
            raise self.error(next(cause for magic, cause in FOREIGN.items() if re.match(magic, copies[0], re.DOTALL)))
        if 0 < len(copies[0]) < BLOCK_BYTES:
            raise self.error("is truncated inside its first volume header; copy the whole image")
        # A reformatted device can keep headers of an earlier, larger volume.
        first = next((it for it in headers if not it.problem), None)
        return [it for it in headers if not first or it.fsid == first.fsid or it.copy * ZONE_BYTES < first.volu_size]

    def _supported_size(self) -> int:
        header = self.current or next(it for it in self.headers if it.magic == MAGIC)
        if header.version not in {1, 2}:
            raise self.error(f"has the unsupported format version {header.version}; expected 1 or 2")
        if header.version == 2 and (header.nvolumes > 1 or header.volu_id):
            raise self.error(f"is part of a multi-volume set of {header.nvolumes}; only single volumes are supported")
        length = os.lseek(self._descriptor, 0, os.SEEK_END)
        if 0 < length < header.volu_size:  # some disk devices report no length
            raise self.error(f"is truncated to {length:,} of {header.volu_size:,} bytes; copy the whole image")
        return header.volu_size

    def read(self, place: str, ref: Blockref) -> bytes:
        """Return a block as it is stored. Raise Damage, or ImageError if its check method is unsupported."""

        def damage(reason: str) -> Damage:
            return Damage(place, reason, ref, ref.keys)

        method = ref.methods >> 4
        if not 64 <= ref.size <= BLOCK_BYTES:
            raise damage(f"impossible block size {ref.size:,}")
        if ref.offset + ref.size > self.size:
            raise damage("the block lies outside the image")
        if method not in CHECKS and method not in UNCHECKED:
            name = "sha192" if method == 4 else method
            raise self.error(f"{place} has the unsupported check method {name}; expected xxhash64, iscsi32 or none")
        try:
            data = os.pread(self._descriptor, ref.size, ref.offset)
        except OSError as error:
            raise damage(f"read error: {error.strerror}") from None
        self._progress(len(data))
        if len(data) < ref.size:
            raise damage("the image ends inside the block")
        if method in CHECKS and not ref.check.startswith(CHECKS[method](data)):
            raise damage("check code mismatch")
        return data
