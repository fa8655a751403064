"""Find the HAMMER2 volume on a whole disk: MBR with extended partitions, GPT, and disklabel64 inside either."""

import re
import zlib
from collections.abc import Iterator
from struct import Struct
from typing import Final, NamedTuple

from hammer2_oracle.image.device import Device
from hammer2_oracle.image.errors import ImageError
from hammer2_oracle.image.layout import BLOCK_BYTES, HEADER_COPIES, MAGIC, ZONE_BYTES, VolumeHeader

SECTOR_SIZES: Final = (512, 4096)
PARTITION_LIMIT: Final = 1024
WHOLE: Final = "-"
"""The name of a file that has no partition table."""

MBR_ENTRY: Final = Struct("<B3xB3xII")
EXTENDED: Final = (0x05, 0x0F, 0x85)
PROTECTIVE: Final = 0xEE
GPT_HEADER: Final = Struct("<8s4xII52xQIII")
GPT_ENTRY: Final = Struct("<16s16xQQ")
LABEL_HEADER: Final = Struct("<4xI4xI184x")
LABEL_ENTRY: Final = Struct("<QQ48x")
LABEL64: Final = (0xC4464C59).to_bytes(4, "little")
LABEL32: Final = (0x82564557).to_bytes(4, "little")


class Partition(NamedTuple):
    """A part of a device, in bytes. It is named as in DragonFly: ``1d`` is partition d of slice 1."""

    name: str
    start: int
    size: int

    def __str__(self) -> str:
        return f"{self.name} ({self.size:,} bytes at {self.start:,})"


class _Malformed(Exception):
    """A table cannot be trusted."""


def locate(device: Device, wanted: str | None) -> Partition:
    """Return the named partition, or the only one with HAMMER2, or the whole of a bare volume. Raise ImageError."""
    table = _partitions(device)
    if table is None:
        if wanted not in {None, WHOLE}:
            raise device.error(f"has no partition table, so no partition {wanted}; leave out --partition")
        return Partition(WHOLE, 0, device.length)
    found = list({it.start: it for it in table if _holds_hammer2(device, it)}.values())
    chosen = found if wanted is None else [it for it in found if it.name == re.sub(r"^[sp](?=\d)", "", wanted)]
    if len(chosen) == 1:
        return chosen[0]
    if found:
        cause = f"has {len(found)} HAMMER2 partitions" if wanted is None else f"has no HAMMER2 partition {wanted}"
        raise device.error(f"{cause}; choose one with --partition: {', '.join(map(str, found))}")
    raise _nothing_found(device, table)


def _nothing_found(device: Device, table: list[Partition]) -> ImageError:
    for it in table:
        if 0 < device.length < it.start + it.size:
            return device.error(f"ends before the end of partition {it}; copy the whole image")
        if device.peek(it.start + 512, 512).startswith(LABEL32):
            return device.error(f"partition {it.name} has a 32-bit disklabel, which is not read; extract the volume")
    names = ", ".join(it.name for it in table[:20]) or "none"
    return device.error(f"has a partition table or boot sector, but no HAMMER2 partition (partitions: {names})")


def _partitions(device: Device) -> list[Partition] | None:
    """Return None for a bare volume. Tables come before spare headers, which may be the start of a partition."""
    first = _header(device, 0)
    if not first.problem:
        return None
    if first.magic != MAGIC:
        device.refuse_foreign()
    try:
        table = _top_level(device)
    except _Malformed as error:
        if first.magic == MAGIC:  # the signature of an MBR lies in a check code of the header
            return None
        raise device.error(f"has a malformed partition table: {error}") from None
    # Partitioning tools keep the first bytes of a disk, and with them the magic number of an earlier volume.
    return None if first.magic == MAGIC and not any(_holds_hammer2(device, it) for it in table or ()) else table


def _top_level(device: Device) -> list[Partition] | None:
    entries = _mbr_entries(device, 0)
    if entries is None and _has_label(device, 0):
        return _label(device, Partition("", 0, device.length))
    signed = any(device.peek(it, it).startswith(b"EFI PART") for it in SECTOR_SIZES)
    if any(kind == PROTECTIVE for _, kind, _, _ in entries or ()) or (signed and not entries):
        return _labelled(device, _gpt(device))
    if entries is None:
        return [Partition(WHOLE, 0, device.length)] if device.peek(512, 512).startswith(LABEL32) else None
    if not entries and _has_label(device, 0):
        return _label(device, Partition("", 0, device.length))
    # An MBR does not record its sector size.
    small = _labelled(device, list(_mbr(device, entries, 512)))
    if not any(_holds_hammer2(device, it) for it in small):
        large = _labelled(device, list(_mbr(device, [it for it in entries if it[1] not in EXTENDED], 4096)))
        if any(_holds_hammer2(device, it) for it in large):
            return large
    return small


def _header(device: Device, offset: int) -> VolumeHeader:
    return VolumeHeader.parse(0, device.peek(offset, BLOCK_BYTES).ljust(BLOCK_BYTES, b"\0"))


def _holds_hammer2(device: Device, partition: Partition) -> bool:
    """Probe for a header, because type codes are unreliable. A spare one counts if its volume fits the partition."""
    if _header(device, partition.start).magic == MAGIC:
        return True
    places = range(ZONE_BYTES, min(partition.size, HEADER_COPIES * ZONE_BYTES), ZONE_BYTES)
    spares = (_header(device, partition.start + it) for it in places)
    return any(not it.problem and it.volu_size <= partition.size for it in spares)


def _mbr_entries(device: Device, offset: int) -> list[tuple[int, int, int, int]] | None:
    """Return the number, type, first sector and length of each used entry, or None without a signature."""
    sector = device.peek(offset, 512)
    if sector[510:] != b"\x55\xaa":
        return None
    entries = enumerate(MBR_ENTRY.iter_unpack(sector[446:510]), 1)
    return [(number, kind, first, count) for number, (_, kind, first, count) in entries if kind and count]


def _mbr(device: Device, entries: list[tuple[int, int, int, int]], sector: int) -> Iterator[Partition]:
    seen, logical = {0}, 4
    for number, kind, base, count in entries:
        if kind not in EXTENDED:
            yield Partition(str(number), base * sector, count * sector)
            continue
        at: int | None = base
        while at is not None:
            if at in seen:
                raise _Malformed(f"the extended partitions form a cycle at sector {at}")
            if len(seen) > PARTITION_LIMIT:
                raise _Malformed(f"there are more than {PARTITION_LIMIT:,} extended partitions")
            seen.add(at)
            chain = _mbr_entries(device, at * sector)
            if chain is None and at != base:
                raise _Malformed(f"the extended boot record at sector {at} is missing")
            for _, inner, first, length in chain or ():
                if inner not in EXTENDED:
                    logical += 1
                    yield Partition(str(logical), (at + first) * sector, length * sector)
            at = next((base + first for _, inner, first, _ in chain or () if inner in EXTENDED), None)


def _gpt(device: Device) -> list[Partition]:
    """Read the primary table or, as firmware does, the backup in the last sector."""
    causes = []
    for offset, sector in [(it, it) for it in SECTOR_SIZES] + [(device.length - it, it) for it in SECTOR_SIZES]:
        if (header := device.peek(offset, sector)).startswith(b"EFI PART"):
            try:
                return _gpt_entries(device, header.ljust(sector, b"\0"))
            except _Malformed as error:
                causes.append(str(error))
    raise _Malformed(f"{causes[0] if causes else 'the GPT header is missing'}, and there is no valid backup")


def _gpt_entries(device: Device, header: bytes) -> list[Partition]:
    _, length, crc, first, count, size, entries_crc = GPT_HEADER.unpack_from(header)
    if count > PARTITION_LIMIT or not 128 <= size <= 4096:
        raise _Malformed(f"the GPT claims {count:,} entries of {size:,} bytes")
    if zlib.crc32(header[:16] + bytes(4) + header[20:length]) != crc:
        raise _Malformed("the GPT header has a wrong CRC")
    sector, found = len(header), []
    data = device.peek(first * sector, -(-count * size // sector) * sector)[: count * size]
    if len(data) < count * size or zlib.crc32(data) != entries_crc:
        raise _Malformed("the GPT entries are cut short or have a wrong CRC")
    for index in range(count):
        kind, start, last = GPT_ENTRY.unpack_from(data, index * size)
        if any(kind):
            if last < start:
                raise _Malformed(f"GPT partition {index + 1} ends before it starts")
            found.append(Partition(str(index + 1), start * sector, (last + 1 - start) * sector))
    return found


def _has_label(device: Device, start: int) -> bool:
    # The same bytes of a volume header are a blockref, whose type cannot match.
    return device.peek(start, 4096)[512:516] == LABEL64


def _labelled(device: Device, slices: list[Partition]) -> list[Partition]:
    return [part for it in slices for part in (_label(device, it) if _has_label(device, it.start) else [it])]


def _label(device: Device, outer: Partition) -> list[Partition]:
    data = device.peek(outer.start, 4096).ljust(4096, b"\0")[512:]
    crc, count = LABEL_HEADER.unpack_from(data)
    subject = f"the disklabel64 at byte {outer.start:,}"
    if count > 26:
        raise _Malformed(f"{subject} claims {count:,} partitions")
    data = data[: LABEL_HEADER.size + count * LABEL_ENTRY.size]
    if zlib.crc32(data[:4] + bytes(4) + data[8:]) != crc:
        raise _Malformed(f"{subject} has a wrong CRC")
    entries = enumerate(LABEL_ENTRY.iter_unpack(data[LABEL_HEADER.size :]), ord("a"))
    return [Partition(outer.name + chr(letter), outer.start + at, size) for letter, (at, size) in entries if size]
