"""The copies of the header of one volume: which is the newest, and which are damaged.

A real HAMMER2 volume has up to four copies of its header, one at the start of each of its first 2 GiB zones. Flushes
write them in turn, and the valid one with the highest ``mirror_tid`` is current. ``fsid`` identifies the filesystem. A
place without a valid header is not always damage, since the volume may have grown recently.
"""

from hammer2_oracle.image.device import Device
from hammer2_oracle.image.errors import ImageError
from hammer2_oracle.image.layout import BLOCK_BYTES, HEADER_COPIES, MAGIC, ZONE_BYTES, VolumeHeader
from hammer2_oracle.image.partitions import Location


class Member:
    """One volume of a filesystem, which has several if it is a volume set. Raise ImageError."""

    def __init__(self, device: Device, location: Location) -> None:
        partition = location.partition
        self.device = device
        self.location = location
        self.partition = partition
        self.name = str(location)
        places = range(0, min(partition.size or 2**63, HEADER_COPIES * ZONE_BYTES), ZONE_BYTES)
        blocks = [device.peek(partition.start + offset, BLOCK_BYTES) for offset in places]
        copies = [VolumeHeader.parse(copy, data.ljust(BLOCK_BYTES, b"\0")) for copy, data in enumerate(blocks)]
        if all(header.magic != MAGIC for header in copies):
            if error := device.read_error(partition.start, BLOCK_BYTES):
                raise self.error(f"its first sectors cannot be read: {error}")
            raise self.error("has no HAMMER2 volume header; expected a raw image or block device")
        if 0 < len(blocks[0]) < BLOCK_BYTES:
            raise self.error("is truncated inside its first volume header; copy the whole image")
        self._blank = {copy for copy, data in enumerate(blocks) if data == bytes(BLOCK_BYTES)}
        # A reformatted device can keep the later headers of an earlier, larger volume.
        valid = [header for header in copies if not header.problem]
        self.valid = sorted(
            (header for header in valid if header.fsid == valid[0].fsid), key=lambda header: -header.mirror_tid
        )
        """Newest first."""
        self.newest = self.valid[0] if self.valid else next(header for header in copies if header.magic == MAGIC)
        """The header that describes the volume. It is invalid only if all are."""
        self.headers = [
            header
            for header in copies
            if header.copy * ZONE_BYTES < max(self.newest.volu_size, 1) or self._grew(header)
        ]
        if self.newest.version not in {1, 2}:
            raise self.error(f"has the unsupported format version {self.newest.version}; expected 1 or 2")
        self.number, self.count = (self.newest.volu_id, self.newest.nvolumes) if self.newest.version > 1 else (0, 1)

    def error(self, reason: str) -> ImageError:
        """Return an error that names the volume."""
        return ImageError(f"{self.name}: {reason}")

    def require(self, size: int) -> None:
        """Raise ImageError unless the file and the partition hold a volume of that size."""
        if self.device.length and (length := self.device.length - self.partition.start) < size:
            raise self.error(f"is truncated to {length:,} of {size:,} bytes; copy the whole image")
        if 0 < self.partition.size < size:
            raise self.error(f"has {self.partition.size:,} bytes, but its volume has {size:,}; check the table")

    def unwritten(self, header: VolumeHeader) -> bool:
        """Tell whether growing the volume zeroed this place, and no flush has reached it yet.

        Flushes write the copies in turn, so a header with the old size outlasts every such place.
        """
        added = any(valid_header.volu_size <= header.copy * ZONE_BYTES for valid_header in self.valid)
        return header.copy in self._blank and added and header.copy > self.newest.copy

    def problem(self, header: VolumeHeader) -> str | None:
        """Return why a copy is damaged, if it is."""
        if header in self.valid or self.unwritten(header):
            return None
        return header.problem or "it belongs to another filesystem"

    def _grew(self, header: VolumeHeader) -> bool:
        """Tell whether a place beyond the known size is a damaged header of this volume, the first after growing."""
        # The damage may have hit the fsid too, so half of its 16 bytes count as a match.
        alike = sum(ours == theirs for ours, theirs in zip(self.newest.fsid, header.fsid, strict=True))
        return bool(header.problem) and any(header.fsid) and alike >= 8
