"""Read partition tables: MBR with extended partitions, GPT with its backup, and disklabel64 alone or inside either.

Damage is recorded, and reading goes on with the parts of the table that do not depend on the damaged one.
"""

import zlib
from struct import Struct
from typing import Final, NamedTuple
from uuid import UUID

from hammer2_oracle.image.device import Device
from hammer2_oracle.image.errors import Damage

SECTOR_SIZES: Final = (512, 4096)
PARTITION_LIMIT: Final = 1024

MBR_ENTRY: Final = Struct("<B3xB3xII")
BOOT_FLAGS: Final = (0x00, 0x80)
EXTENDED: Final = (0x05, 0x0F, 0x85)
LINK_ENTRY: Final = 2
"""The entry of an extended boot record that leads to the next record."""
PROTECTIVE: Final = 0xEE
MAX_MBR_SECTORS: Final = 2**32 - 1
GPT_SIGNATURE: Final = b"EFI PART"
GPT_HEADER: Final = Struct("<8s4xII12xQ32xQIII")
GPT_ENTRY: Final = Struct("<16s16xQQ")
VHD_FOOTER_BYTES: Final = 512
LABEL_HEADER: Final = Struct("<4xI4xI184x")
LABEL_ENTRY: Final = Struct("<QQB15x16s16x")
LABEL64: Final = (0xC4464C59).to_bytes(4, "little")
LABEL32: Final = (0x82564557).to_bytes(4, "little")

BSD_SLICES: Final = (0x6C, 0xA5)
HAMMER2_FSTYPE: Final = 23
HAMMER2_UUID: Final = UUID("5cbb9ad1-862d-11dc-a94d-01301bb8a9f5").bytes_le
LABEL64_UUID: Final = UUID("3d48ce54-1d16-11dc-8696-01301bb8a9f5").bytes_le


class Partition(NamedTuple):
    """A part of a device, in bytes. It is named as in DragonFly: ``1d`` is partition d of slice 1."""

    name: str
    start: int
    size: int
    has_hammer2_type: bool = False
    """Whether its type code promises HAMMER2, or a disklabel that may lead to it."""

    @property
    def end(self) -> int:
        """The offset of the first byte after it."""
        return self.start + self.size

    def __str__(self) -> str:
        return f"{self.name} ({self.size:,} bytes at {self.start:,})"


class MbrEntry(NamedTuple):
    """A used entry of a master or extended boot record."""

    number: int
    boot_flag: int
    kind: int
    first_sector: int
    sectors: int


class _Gpt(NamedTuple):
    """One valid copy of a GPT."""

    sector: int
    this_copy: int
    other_copy: int
    """The sector of the other header."""
    entries: list[bytes]


class _Malformed(Exception):
    """A copy of a GPT cannot be trusted."""


class Table:
    """The partitions of a disk that can hold a filesystem, and the damage that was met on the way to them."""

    def __init__(self, device: Device) -> None:
        self.device = device
        self.partitions: list[Partition] = []
        self.damage: list[Damage] = []

    def report(self, reason: str, partition: Partition | None = None) -> None:
        """Record damage to a partition, or else to the table itself."""
        self.damage.append(Damage(f"partition {partition.name}" if partition else "partition table", reason))

    def add_slices(self, slices: list[Partition], outer: Partition | None = None) -> None:
        """Add the entries of an MBR or GPT, or the partitions of their disklabels."""
        self.check_extents(slices, outer)
        for partition in slices:
            self.add_slice(partition)

    def add_slice(self, partition: Partition) -> None:
        """Add a partition, or those of its disklabel."""
        if has_label(self.device, partition.start):
            _add_label(self, partition)
        else:
            self.partitions.append(partition)

    def check_extents(self, siblings: list[Partition], outer: Partition | None = None) -> None:
        """Report the partitions that are cut off, overlap, or leave the partition that contains them."""
        furthest: Partition | None = None
        for partition in sorted(siblings, key=lambda sibling: sibling.start):
            if self.device.ends_before(partition.end):
                self.report(f"cut off; the image ends before byte {partition.end:,}", partition)
            elif outer and outer.name and partition.end > outer.end:
                self.report(f"extends past the end of partition {outer.name}", partition)
            if furthest and partition.start < furthest.end:
                self.report(f"overlaps partition {furthest.name}", partition)
            if not furthest or partition.end > furthest.end:
                furthest = partition


def mbr_entries(device: Device, offset: int) -> list[MbrEntry] | None:
    """Return the used entries of a boot record, or None if it has no signature."""
    record = device.peek(offset, 512)
    if record[510:] != b"\x55\xaa":
        return None
    entries = (MbrEntry(number, *fields) for number, fields in enumerate(MBR_ENTRY.iter_unpack(record[446:510]), 1))
    return [entry for entry in entries if entry.sectors or (entry.kind and entry.first_sector)]


def read_mbr(device: Device, entries: list[MbrEntry], sector: int) -> Table:
    """Read an MBR and its extended partitions, for one sector size."""
    table = Table(device)
    primaries = []
    logical_number = 5
    for entry in entries:
        primaries.append(partition := _mbr_partition(table, entry, entry.number, 0, sector))
        is_mistyped = entry.kind not in EXTENDED and _is_extended_boot_record(device, partition.start)
        if is_mistyped:
            table.report(f"holds logical partitions, but has the type {entry.kind:#04x}", partition)
        if entry.kind in EXTENDED or is_mistyped:
            logical = _logical_partitions(table, entry.first_sector, logical_number, sector)
            table.add_slices(logical, partition)
            logical_number += len(logical)
        else:
            table.add_slice(partition)
    table.check_extents(primaries)
    return table


def _is_extended_boot_record(device: Device, offset: int) -> bool:
    """Tell one from a boot sector or the MBR of a nested disk, which have code or an id before their entries."""
    entries = mbr_entries(device, offset) or []
    return bool(entries) and entries[-1].number <= LINK_ENTRY and not any(device.peek(offset, 446))


def _mbr_partition(table: Table, entry: MbrEntry, number: int, base: int, sector: int) -> Partition:
    start = (base + entry.first_sector) * sector
    partition = Partition(str(number), start, entry.sectors * sector, entry.kind in BSD_SLICES)
    if entry.boot_flag not in BOOT_FLAGS or not entry.sectors:
        table.report("its entry in the table has no length, or an invalid boot flag", partition)
    return partition


def _logical_partitions(table: Table, base: int, first_number: int, sector: int) -> list[Partition]:
    """Follow a chain of extended boot records as far as it is intact."""
    found: list[Partition] = []
    seen = {0}
    at = base
    while at not in seen:
        if len(seen) > PARTITION_LIMIT:
            table.report(f"there are more than {PARTITION_LIMIT:,} extended partitions")
            return found
        seen.add(at)
        entries = mbr_entries(table.device, at * sector)
        if entries is None:
            cause = _absence(table.device, at * sector, sector)
            table.report(f"the extended boot record at sector {at} {cause}; logical partitions from there on are lost")
            return found
        links = [entry for entry in entries if entry.kind in EXTENDED]
        for entry in entries:
            if not links and _is_mistyped_link(table.device, entry, base, sector):
                fault = f"has a link of type {entry.kind:#04x}; logical partitions after it are lost"
                table.report(f"the extended boot record at sector {at} {fault}")
            elif entry.kind not in EXTENDED:
                found.append(_mbr_partition(table, entry, first_number + len(found), at, sector))
        if not links:
            return found
        at = base + links[0].first_sector
    table.report(f"the extended partitions form a cycle at sector {at}")
    return found


def _is_mistyped_link(device: Device, entry: MbrEntry, base: int, sector: int) -> bool:
    """Tell a link whose type is damaged from a second logical partition in one record, which is rare but valid."""
    if entry.number != LINK_ENTRY:
        return False
    return not entry.kind or mbr_entries(device, (base + entry.first_sector) * sector) is not None


def read_gpt(device: Device, mbr: list[MbrEntry]) -> Table | None:
    """Read both copies of a GPT, and prefer the primary one. Return None if there is no trace of a GPT."""
    protective = [entry for entry in mbr if entry.kind == PROTECTIVE]
    primary_places = [(sector, sector) for sector in SECTOR_SIZES]
    backup_places = _backup_places(device, protective)
    if not protective and not any(_is_signed(device, *place) for place in primary_places + backup_places):
        return None
    table = Table(device)
    if not protective:
        table.report("the protective MBR of the GPT is missing")
    try:
        gpt = _first_valid(device, primary_places)
    except _Malformed as error:
        try:
            gpt = _first_valid(device, backup_places)
        except _Malformed:
            table.report(f"{error}, and there is no valid backup")
            return table
        table.report(f"{error}; using the backup GPT")
    else:
        _check_backup(table, gpt)
    if protective:
        _check_protective(table, mbr, gpt)
    slices = []
    for number, entry in enumerate(gpt.entries, 1):
        kind, first, last = GPT_ENTRY.unpack(entry)
        if any(kind) and last < first:
            table.report(f"GPT partition {number} ends before it starts")
        elif any(kind):
            size = (last + 1 - first) * gpt.sector
            slices.append(Partition(str(number), first * gpt.sector, size, kind in {HAMMER2_UUID, LABEL64_UUID}))
    table.add_slices(slices)
    return table


def _backup_places(device: Device, protective: list[MbrEntry]) -> list[tuple[int, int]]:
    """Return offsets and sector sizes. After a copy to a larger disk, the backup is not in the last sector."""
    places = []
    for sector in SECTOR_SIZES:
        offsets = [device.length - sector, device.length - sector - VHD_FOOTER_BYTES]
        offsets += [(entry.first_sector + entry.sectors - 1) * sector for entry in protective]
        if _is_signed(device, sector, sector):
            offsets.append(GPT_HEADER.unpack_from(device.peek(sector, sector).ljust(sector, b"\0"))[3] * sector)
        places += [(offset, sector) for offset in offsets if offset > sector]
    return places


def _check_protective(table: Table, mbr: list[MbrEntry], gpt: _Gpt) -> None:
    """The entry must cover the disk from sector 1, at its present size or at the size that the GPT was made for."""
    entry = min((entry for entry in mbr if entry.kind == PROTECTIVE), key=lambda entry: entry.first_sector)
    expected = min(max(gpt.this_copy, gpt.other_copy), MAX_MBR_SECTORS)
    lengths = {expected, table.device.length // gpt.sector - 1, MAX_MBR_SECTORS}
    # A hybrid table leaves a part of the disk to the other entries.
    is_hybrid = any(entry.kind not in {0, PROTECTIVE} for entry in mbr)
    if entry.first_sector != 1:
        table.report(f"the protective MBR starts at sector {entry.first_sector}, not at sector 1")
    elif not entry.sectors or not (is_hybrid or entry.sectors in lengths):
        table.report(f"the protective MBR has {entry.sectors:,} sectors, but the GPT has {expected:,}")
    elif entry.boot_flag not in BOOT_FLAGS:
        table.report("the protective MBR has an invalid boot flag")


def _check_backup(table: Table, primary: _Gpt) -> None:
    if not primary.other_copy:  # the table was written without one
        return
    try:
        backup = _first_valid(table.device, [(primary.other_copy * primary.sector, primary.sector)])
    except _Malformed as error:
        table.report(f"in the backup at sector {primary.other_copy}, {error}")
    else:
        if backup.entries != primary.entries:
            table.report("the GPT and its backup list different partitions; using the primary one")


def _is_signed(device: Device, offset: int, sector: int) -> bool:
    return device.peek(offset, sector).startswith(GPT_SIGNATURE)


def _first_valid(device: Device, places: list[tuple[int, int]]) -> _Gpt:
    """Return the first valid copy at these offsets and sector sizes, or raise the fault of the first one."""
    faults = []
    for offset, sector in places:
        if _is_signed(device, offset, sector):
            try:
                return _gpt_at(device, offset, sector)
            except _Malformed as error:
                faults.append(error)
    if faults:
        raise faults[0]
    raise _Malformed(f"the GPT header {_absence(device, *places[0]) if places else 'is missing'}")


def _gpt_at(device: Device, offset: int, sector: int) -> _Gpt:
    header = device.peek(offset, sector)
    if len(header) < sector:
        raise _Malformed(f"the GPT header {_absence(device, offset, sector)}")
    _, length, crc, other_copy, first, count, size, entries_crc = GPT_HEADER.unpack_from(header)
    if count > PARTITION_LIMIT or not 128 <= size <= 4096:
        raise _Malformed(f"the GPT claims {count:,} entries of {size:,} bytes")
    if zlib.crc32(header[:16] + bytes(4) + header[20:length]) != crc:
        raise _Malformed("the GPT header has a wrong CRC")
    data = device.peek(first * sector, -(-count * size // sector) * sector)[: count * size]
    if len(data) < count * size or zlib.crc32(data) != entries_crc:
        raise _Malformed("the GPT entries are cut short or have a wrong CRC")
    return _Gpt(
        sector, offset // sector, other_copy, [data[at : at + GPT_ENTRY.size] for at in range(0, len(data), size)]
    )


def _absence(device: Device, offset: int, size: int) -> str:
    """Say why a record is not at its place."""
    if device.ends_before(offset + size):
        return "is cut off"
    error = device.read_error(offset, size)
    return f"is unreadable ({error})" if error else "is missing"


def has_label(device: Device, start: int, magic: bytes = LABEL64) -> bool:
    """Tell whether a slice starts with a disklabel."""
    # The same bytes of a volume header are a blockref, whose type cannot match.
    return device.peek(start, 4096)[512:516] == magic


def read_label(device: Device) -> Table:
    """Read a disklabel64 that is not inside a slice."""
    table = Table(device)
    _add_label(table, Partition("", 0, device.length))
    return table


def _add_label(table: Table, outer: Partition) -> None:
    data = table.device.peek(outer.start, 4096).ljust(4096, b"\0")[512:]
    crc, count = LABEL_HEADER.unpack_from(data)
    data = data[: LABEL_HEADER.size + count * LABEL_ENTRY.size]
    if count > 26 or zlib.crc32(data[:4] + bytes(4) + data[8:]) != crc:
        fault = f"claims {count:,} partitions" if count > 26 else "has a wrong CRC"
        table.report(f"the disklabel64 at byte {outer.start:,} {fault}", outer if outer.name else None)
        return
    partitions = [
        Partition(outer.name + chr(letter), outer.start + at, size, fstype == HAMMER2_FSTYPE or kind == HAMMER2_UUID)
        for letter, (at, size, fstype, kind) in enumerate(LABEL_ENTRY.iter_unpack(data[LABEL_HEADER.size :]), ord("a"))
        if size
    ]
    table.check_extents(partitions, outer)
    table.partitions += partitions
