"""Find the HAMMER2 volume on a whole disk, and account for every other partition.

``tables`` parses MBRs, GPTs and BSD disklabels. A damaged disk may allow several readings, and the first one that leads
to a HAMMER2 header is taken. A *bare* volume has no table, and a *spare* header is a later copy of the volume header.
The other partitions are probed too, so that a volume that has lost its headers is reported.
"""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from hammer2_oracle.image import tables
from hammer2_oracle.image.device import Device
from hammer2_oracle.image.errors import Damage, ImageError
from hammer2_oracle.image.layout import BLOCK_BYTES, HEADER_COPIES, MAGIC, ZONE_BYTES, VolumeHeader
from hammer2_oracle.image.tables import Partition, Table

WHOLE: Final = "-"
"""The name of a file that has no partition table."""
FAULTS_IN_AN_ERROR: Final = 3

FIRST_INODES: Final = range(4 * 2**20, 2**30, 8 * 2**20)
"""The offsets at which formatting may put the first super-root, which is never overwritten."""
INODE_NAME_OFFSET: Final = 256
OTHER_CONTENTS: Final = (
    ("UFS", 8192 + 1372, b"\x54\x19\x01\x00"),
    ("UFS", 65536 + 1372, b"\x19\x01\x54\x19"),
    ("HAMMER", 0, (0xC8414D4DC5523031).to_bytes(8, "little")),
    ("ext2, ext3 or ext4", 1080, b"\x53\xef"),
    ("XFS", 0, b"XFSB"),
    ("Btrfs", 65536 + 64, b"_BHRfS_M"),
    ("ZFS", 2**17, (0x00BAB10C).to_bytes(8, "little")),
    ("Linux swap", 4086, b"SWAPSPACE2"),
    ("LUKS", 0, b"LUKS\xba\xbe"),
    ("LVM", 512, b"LABELONE"),
    ("FAT", 54, b"FAT1"),
    ("FAT", 82, b"FAT32"),
    ("exFAT", 3, b"EXFAT"),
    ("NTFS", 3, b"NTFS"),
)
"""Names, offsets and signatures. They tell a partition that was put to another use from one that lost its headers."""


class Location(NamedTuple):
    """The part of a file that is read as a volume, and the state of the rest of the disk."""

    file: str
    partition: Partition
    """Named ``-`` if the file has no partition table."""
    damage: Sequence[Damage] = ()
    """Damage to the partition table, and the partitions that are cut off, unreadable or without their headers."""
    skipped: Sequence[tuple[str, str]] = ()
    """The name of each other partition, and its content as far as that is known."""

    def __str__(self) -> str:
        return self.file if self.partition.name == WHOLE else f"{self.file}, partition {self.partition.name}"


def locate(device: Device, wanted: str | None) -> Location:
    """Return the named partition, or the only one with HAMMER2, or the whole of a bare volume. Raise ImageError."""
    table = _table(device)
    if table is None:
        if wanted not in {None, WHOLE}:
            raise device.error(f"has no partition table, so no partition {wanted}; leave out --partition")
        return Location(device.name, Partition(WHOLE, 0, device.length))
    if partial := device.length % min(tables.SECTOR_SIZES):
        table.report(f"the image ends inside a sector, after {partial} of its bytes")
    volumes = _volumes(table)
    contents = {
        partition: "HAMMER2" if partition in volumes else _examine(table, partition) for partition in table.partitions
    }
    if wanted is None:
        chosen = list({partition.start: partition for partition in volumes}.values())
    else:
        chosen = [partition for partition in volumes if partition.name == re.sub(r"^[sp](?=\d)", "", wanted)]
    if len(chosen) == 1:
        for other in volumes:
            if other != chosen[0]:
                _check_volume(table, other)
        skipped = [(partition.name, content) for partition, content in contents.items() if partition != chosen[0]]
        return Location(device.name, chosen[0], table.damage, skipped)
    if volumes:
        cause = f"has {len(chosen)} HAMMER2 partitions" if wanted is None else f"has no HAMMER2 partition {wanted}"
        raise _refusal(table, f"{cause}; choose one with --partition: {', '.join(map(str, volumes))}")
    raise _nothing_found(table)


def _nothing_found(table: Table) -> ImageError:
    device = table.device
    for listed in table.partitions:
        if device.ends_before(listed.end):
            return device.error(f"ends before the end of partition {listed}; copy the whole image")
        if tables.has_label(device, listed.start, tables.LABEL32):
            return _refusal(
                table, f"partition {listed.name} has a 32-bit disklabel, which is not read; extract the volume"
            )
    names = ", ".join(partition.name for partition in table.partitions[:20]) or "none"
    return _refusal(table, f"has a partition table or boot sector, but no HAMMER2 partition (partitions: {names})")


def _refusal(table: Table, reason: str) -> ImageError:
    faults = [str(damage) for damage in table.damage[:FAULTS_IN_AN_ERROR]]
    if len(table.damage) > len(faults):
        faults.append(f"and {len(table.damage) - len(faults):,} more")
    return table.device.error(f"{reason}. The disk is damaged: {'; '.join(faults)}" if faults else reason)


def _table(device: Device) -> Table | None:
    """Return None for a bare volume. Tables come before spare headers, which may be the start of a partition."""
    first = _header(device, 0)
    if not first.problem:
        return None
    if first.magic != MAGIC:
        device.refuse_foreign()
    readings = _readings(device)
    for table in readings:
        if _volumes(table):
            return table
    # A damaged header can look like an MBR, and a bare volume can keep the backup GPT of an earlier disk.
    is_unsigned = tables.mbr_entries(device, 0) is None and not tables.has_label(device, 0)
    if first.magic == MAGIC or (is_unsigned and _holds_hammer2(device, Partition(WHOLE, 0, device.length))):
        return None
    return readings[0] if readings else None


def _readings(device: Device) -> list[Table]:
    """Return the ways to read the disk's table, the most likely first."""
    mbr = tables.mbr_entries(device, 0)
    if not mbr and tables.has_label(device, 0):
        return [tables.read_label(device)]
    readings = []
    if mbr and not any(entry.kind == tables.PROTECTIVE for entry in mbr):
        # An MBR does not record its sector size.
        readings += [tables.read_mbr(device, mbr, sector) for sector in tables.SECTOR_SIZES]
    if gpt := tables.read_gpt(device, mbr or []):
        readings.append(gpt)
    if not mbr and tables.has_label(device, 0, tables.LABEL32):
        readings.append(whole := Table(device))
        whole.partitions.append(Partition(WHOLE, 0, device.length))
    elif mbr == []:
        readings.append(Table(device))
    return readings


def _volumes(table: Table) -> list[Partition]:
    return [partition for partition in table.partitions if _holds_hammer2(table.device, partition)]


def _header(device: Device, offset: int) -> VolumeHeader:
    return VolumeHeader.parse(0, device.peek(offset, BLOCK_BYTES).ljust(BLOCK_BYTES, b"\0"))


def _holds_hammer2(device: Device, partition: Partition) -> bool:
    """Probe for a header, because type codes are unreliable. A spare one counts if its volume fits the partition."""
    if _header(device, partition.start).magic == MAGIC:
        return True
    places = range(ZONE_BYTES, min(partition.size, HEADER_COPIES * ZONE_BYTES), ZONE_BYTES)
    spares = (_header(device, partition.start + offset) for offset in places)
    return any(not header.problem and header.volu_size <= partition.size for header in spares)


def _check_volume(table: Table, partition: Partition) -> None:
    """Report a volume that is not read, if it has no valid header or does not fit its partition."""
    places = range(0, min(partition.size, HEADER_COPIES * ZONE_BYTES), ZONE_BYTES)
    copies = (_header(table.device, partition.start + offset) for offset in places)
    if valid := [header for header in copies if not header.problem]:
        # A reformatted partition can keep the later headers of an earlier volume.
        newest = max((header for header in valid if header.fsid == valid[0].fsid), key=lambda header: header.mirror_tid)
        if partition.size < newest.volu_size:
            table.report(f"has {partition.size:,} bytes, but its volume has {newest.volu_size:,}", partition)
    else:
        table.report("has no valid volume header", partition)


def _examine(table: Table, partition: Partition) -> str:
    """Return the content of a partition without a volume header, and report it if a volume may be lost there."""
    device = table.device
    if device.ends_before(min(partition.start + BLOCK_BYTES, partition.end)):
        return "cut off"  # the table has reported it
    if error := device.read_error(partition.start, min(BLOCK_BYTES, partition.size)):
        table.report(f"read error: {error}", partition)
        return "unreadable"
    if tables.has_label(device, partition.start, tables.LABEL32):
        return "a 32-bit disklabel, which is not read"
    head = device.peek(partition.start, min(3 * BLOCK_BYTES, partition.size))
    if head.startswith(MAGIC.to_bytes(8, "big")):
        return "big-endian HAMMER2, which is not read"
    for name, offset, signature in OTHER_CONTENTS:
        if head.startswith(signature, offset):
            return name
    if _has_superroot(device, partition):
        table.report("has the super-root of a HAMMER2 volume, but no volume header", partition)
    elif partition.has_hammer2_type:
        table.report("has the type of HAMMER2 or of a BSD slice, but no volume header or disklabel", partition)
    return "no HAMMER2 header"


def _has_superroot(device: Device, partition: Partition) -> bool:
    blocks = (device.peek(partition.start + offset, 4096) for offset in FIRST_INODES if offset < partition.size)
    return any(block.startswith(b"SUPROOT\0", INODE_NAME_OFFSET) for block in blocks)
