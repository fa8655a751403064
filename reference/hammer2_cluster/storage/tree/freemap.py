"""Space allocation by reference counting, with one count for each KiB of the volume.

An extent's count is the number of entries in written tables that refer to it. A snapshot copies entries, so shared
extents have counts above one. When a table's count drops to zero, its entries are released too. A freed extent is not
reused until the next volume header is durable, so nothing reachable from the durable header is ever overwritten.
"""

from collections.abc import AsyncIterator, Collection, Iterable
from typing import Final

from hammer2_cluster.core import contracts
from hammer2_cluster.storage.device.device import Device, FullError
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import NO_CHECK, Entry, offset_of, size_of
from hammer2_cluster.storage.tree.check_codes import check_code, matches
from hammer2_cluster.storage.tree.free_extents import FreeExtents
from hammer2_cluster.storage.tree.layout import (
    LEAF_BYTES,
    MAX_RADIX,
    MIN_RADIX,
    NODE_BYTES,
    RESERVED_BYTES,
    UNIT_BYTES,
    ZONE_BYTES,
    ZONES_PER_NODE,
    leaf_offset,
    node_offset,
    zones,
)
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, VolumeHeader
from hammer2_spec.vocabulary import BLOCKREF_BYTES, OFF_MASK_RADIX, SET_COUNT, BrefType, Check, enc_check

RESERVED: Final = 255
"""The count of a unit that is reserved or beyond the end of the volume."""
MAX_REFERENCES: Final = 254
FIRST_UNIT: Final = 0
"""The search for free space begins at this unit. Any value is correct."""
_ZONE_KEYBITS: Final = 24
_NODE_KEYBITS: Final = 30
_RADIX_OF_UNIT: Final = 10


@contracts.require(lambda data_off: data_off >= 0 and MIN_RADIX <= data_off % 64 <= MAX_RADIX, costly=True)
@contracts.ensure(lambda data_off, result: result.start == data_off // UNIT_BYTES, costly=True)
@contracts.ensure(
    lambda data_off, result: (result.stop - result.start) * UNIT_BYTES == 2 ** (data_off % 64), costly=True
)
def units_of(data_off: int) -> slice:
    """Return the units of an extent."""
    first = offset_of(data_off) // UNIT_BYTES
    return slice(first, first + (1 << (data_off & OFF_MASK_RADIX) - _RADIX_OF_UNIT))


@contracts.require(lambda data_off, size: data_off >= 0 and size >= 0, costly=True)
@contracts.ensure(lambda data_off, result: not result or MIN_RADIX <= data_off % 64 <= MAX_RADIX, costly=True)
@contracts.ensure(
    lambda data_off, result: not result or offset_of(data_off) % size_of(data_off) == 0, "it is aligned", costly=True
)
@contracts.ensure(
    lambda data_off, size, result: not result or offset_of(data_off) + size_of(data_off) <= size,
    "it is on the volume",
    costly=True,
)
@contracts.ensure(
    lambda data_off, result: not result or offset_of(data_off) % ZONE_BYTES >= RESERVED_BYTES,
    "it is not reserved",
    costly=True,
)
@contracts.ensure(
    lambda data_off, size, result: (
        result
        or not MIN_RADIX <= data_off % 64 <= MAX_RADIX
        or offset_of(data_off) % size_of(data_off) > 0
        or offset_of(data_off) + size_of(data_off) > size
        or offset_of(data_off) % ZONE_BYTES < RESERVED_BYTES
    ),
    "whatever is neither of these is one",
    costly=True,
)
def is_an_extent(data_off: int, size: int) -> bool:
    """Return whether a media offset is a valid extent on a volume of ``size`` bytes."""
    offset = offset_of(data_off)
    radix = data_off & OFF_MASK_RADIX
    if not MIN_RADIX <= radix <= MAX_RADIX or offset % (1 << radix) or offset + (1 << radix) > size:
        return False
    return offset % ZONE_BYTES >= RESERVED_BYTES


def empty_leaf(zone: int, size: int) -> bytearray:
    """Return the counts of a zone in which nothing is allocated."""
    units = (size - zone * ZONE_BYTES) // UNIT_BYTES
    reserved = RESERVED_BYTES // UNIT_BYTES
    counts = bytes((RESERVED,)) * reserved + bytes(max(0, min(units, LEAF_BYTES) - reserved))
    return bytearray(counts.ljust(LEAF_BYTES, bytes((RESERVED,))))


def _zone_units(zone: int) -> slice:
    """Return the units of a zone."""
    return slice(zone * LEAF_BYTES, (zone + 1) * LEAF_BYTES)


class BadFreemapError(BadVolumeError):
    """A freemap block has a wrong check code."""

    def __init__(self, offset: int) -> None:
        """Name the block by its offset on the device."""
        super().__init__(f"freemap block {offset:#x}: check code is wrong")
        self.offset: Final = offset


class Freemap:
    """The counts of a whole volume, in memory. Changed zones are written with each volume header."""

    def __init__(self, size: int) -> None:
        self.size: Final = size
        self.counts: Final = bytearray(b"".join(empty_leaf(zone, size) for zone in range(zones(size))))
        self._taken: Final = bytearray()
        """One byte for each unit: 1 if it cannot be allocated. A new or just freed extent is taken at count 0."""
        self._come_free: list[int] = []
        """Freed extents that the durable header may still lead to."""
        self._kept: list[int] = []
        """Freed extents that a reader's virtual snapshot still contains."""
        self._excess: Final[dict[int, int]] = {}
        """References beyond MAX_REFERENCES, by extent. A flush counts new tables before it releases the old ones."""
        self.on_medium: Final = bytearray(self.counts)
        """The counts as they were last written."""
        self._touched: set[int] = set()
        """Zones in which a count was set, possibly back to its old value."""
        self.free_bytes = 0
        self._survey()

    def _survey(self) -> None:
        """Mark exactly the units with nonzero counts as allocated."""
        self._taken[:] = self.counts.translate(bytes((0,)) + bytes((1,)) * 255)
        self.free_bytes = self._taken.count(0) * UNIT_BYTES
        self._extents = FreeExtents(self._taken)

    # ---- memory

    def allocate(self, radix: int) -> int | None:
        """Allocate 2^radix bytes and return the media offset, or None if no extent is free."""
        units = 1 << radix - _RADIX_OF_UNIT
        offset = self._extents.take(radix, FIRST_UNIT * UNIT_BYTES)
        if offset is None:
            return None
        first = offset // UNIT_BYTES
        self._taken[first : first + units] = bytes((1,)) * units
        self.free_bytes -= units * UNIT_BYTES
        return offset | radix

    def count(self, data_off: int) -> int:
        """Return an extent's reference count."""
        return self.counts[data_off // UNIT_BYTES]

    def _set(self, data_off: int, count: int) -> None:
        first = data_off // UNIT_BYTES
        units = 1 << (data_off & OFF_MASK_RADIX) - _RADIX_OF_UNIT
        if units == 1:  # an inode: every flush counts all those of a directory block
            self.counts[first] = count
        else:
            self.counts[first : first + units] = count.to_bytes() * units
        self._touched.add(data_off // ZONE_BYTES)

    def hold(self, data_off: int) -> None:
        """Add a reference to an extent. At most MAX_REFERENCES may remain when the freemap is written."""
        count = self.counts[data_off // UNIT_BYTES]
        if count >= MAX_REFERENCES:
            self._excess[data_off] = self._excess.get(data_off, 0) + 1
        else:
            self._set(data_off, count + 1)

    def release(self, data_off: int) -> bool:
        """Remove a reference. Return True if it was the last: the extent is then free after the next commit."""
        if data_off in self._excess:
            self._excess[data_off] -= 1
            if not self._excess[data_off]:
                del self._excess[data_off]
            return False
        count = self.counts[data_off // UNIT_BYTES]
        if not 0 < count <= MAX_REFERENCES:
            raise ValueError(f"block {offset_of(data_off):#x} has {count} references, one cannot be released")
        self._set(data_off, count - 1)
        if count == 1:
            self._come_free.append(data_off)
        return count == 1

    def recount(self, references: Iterable[int]) -> None:
        """Replace all counts by those of these references. Freed extents are usable after the next mount."""
        self.counts[:] = b"".join(empty_leaf(zone, self.size) for zone in range(zones(self.size)))
        self._touched.update(range(zones(self.size)))
        self._excess.clear()
        for data_off in references:
            self.hold(data_off)

    def adopt(self, smaller: "Freemap") -> None:
        """Take over the counts of a smaller volume."""
        units = smaller.size // UNIT_BYTES
        self.counts[:units] = smaller.counts[:units]
        self._touched.update(range(zones(smaller.size)))
        self._survey()

    def give_back(self, data_off: int) -> None:
        """Free an unreferenced extent at the next commit."""
        if self.count(data_off):
            raise ValueError(f"block {offset_of(data_off):#x} is referred to")
        self._come_free.append(data_off)

    def give_back_unwritten(self, data_off: int) -> None:
        """Free an extent immediately. It must never have been written."""
        self._free(data_off)

    def _free(self, data_off: int) -> None:
        units = units_of(data_off)
        if not self._taken[units.start]:  # an extent that is listed twice would be allocated twice
            return
        self._extents.give_back(offset_of(data_off), data_off & OFF_MASK_RADIX)
        self._taken[units] = bytes(units.stop - units.start)
        self.free_bytes += (units.stop - units.start) * UNIT_BYTES

    def snapshot(self) -> bytes:
        """Return a map of the units in use, without those that are only kept for readers of older versions."""
        taken = bytearray(self._taken)
        for units in map(units_of, self._kept):
            taken[units] = bytes(units.stop - units.start)
        return bytes(taken)

    def commit(self, snapshots: Collection[bytes] = ()) -> None:
        """Make freed extents reusable now that the header is durable, unless one of ``snapshots`` contains them."""
        self._kept += self._come_free
        self._come_free = []
        self.free_kept(snapshots)

    def free_kept(self, snapshots: Collection[bytes]) -> None:
        """Make the extents reusable that were kept for readers, unless one of ``snapshots`` still contains them."""
        freed, self._kept = self._kept, []
        for data_off in freed:
            if any(snapshot[offset_of(data_off) // UNIT_BYTES] for snapshot in snapshots):
                self._kept.append(data_off)
            else:
                self._free(data_off)

    @property
    def keeps_freed_space(self) -> bool:
        """Whether some extents are free on the device, but were kept from reuse for a reader at the last commit."""
        return bool(self._kept)

    def has_extents(self, radix: int, count: int) -> bool:
        """Return whether ``count`` extents of 2^radix bytes are free."""
        return self.usable_bytes(radix) >= count << radix

    def usable_bytes(self, radix: int) -> int:
        """Return the free bytes that can hold blocks of 2^radix bytes."""
        return self._extents.usable_bytes(radix)

    def dirty(self) -> list[int]:
        """Return the zones whose counts differ from those on the device."""
        return sorted(
            zone for zone in self._touched if self.counts[_zone_units(zone)] != self.on_medium[_zone_units(zone)]
        )

    # ---- device

    async def load(self, device: Device, header: VolumeHeader) -> None:
        """Read a header's freemap. Raises ReadError, or BadVolumeError if it is damaged."""
        async for zone, leaf in leaves(device, header):
            self.counts[_zone_units(zone)] = leaf
        self.on_medium[:] = self.counts
        self._touched.clear()
        self._survey()

    async def write(self, device: Device, header: VolumeHeader) -> None:
        """Write the changed zones beside their old copies, and point the header at them.

        Raises DeviceError, or BadVolumeError if the freemap on the device is damaged.
        """
        if self._excess:
            block = offset_of(min(self._excess))
            raise FullError(f"block {block:#x} has over {MAX_REFERENCES} references, the most there can be")
        dirty = self.dirty()
        for number in sorted({zone // ZONES_PER_NODE for zone in dirty}):
            top = BlockTable(header.freemap, 0, SET_COUNT)
            node = await self._node(device, top, number)
            table = BlockTable(node, 0, NODE_BYTES // BLOCKREF_BYTES)
            for zone in (zone for zone in dirty if zone // ZONES_PER_NODE == number):
                leaf = bytes(self.counts[_zone_units(zone)])
                self.on_medium[_zone_units(zone)] = leaf
                places = [leaf_offset(zone, copy) for copy in (0, 1)]
                await _replace(device, table, BrefType.FREEMAP_LEAF, zone * ZONE_BYTES, _ZONE_KEYBITS, leaf, places)
            places = [node_offset(number, copy) for copy in (0, 1)]
            key = number << _NODE_KEYBITS
            await _replace(device, top, BrefType.FREEMAP_NODE, key, _NODE_KEYBITS, bytes(node), places)
        self._touched.clear()

    async def _node(self, device: Device, top: BlockTable, number: int) -> bytearray:
        index = top.find(number << _NODE_KEYBITS)
        return bytearray(NODE_BYTES) if index is None else bytearray(await _read_verified(device, top[index]))


async def _replace(
    device: Device, table: BlockTable, kind: BrefType, key: int, keybits: int, data: bytes, places: Iterable[int]
) -> None:
    """Write a freemap block to its unused location, and point the table at it."""
    index = table.find(key)
    old = None if index is None else table.remove(index).offset
    place = next(place for place in places if place != old)
    methods = enc_check(Check.FREEMAP)
    data_off = place | len(data).bit_length() - 1
    await device.write(place, data)
    table.insert(Entry(kind, methods, 0, keybits, 0, 0, key, 0, 0, data_off, check_code(methods, data)))


async def _read_verified(device: Device, entry: Entry) -> bytes:
    """Read and verify a freemap block. Raises ReadError or BadFreemapError."""
    data = await device.read(entry.offset, entry.length)
    if not matches(entry.methods, entry.check, data) or entry.check == NO_CHECK:
        raise BadFreemapError(entry.offset)
    return data


def _is_valid(entry: Entry, kind: BrefType, length: int, places: Iterable[int]) -> bool:
    return entry.type == kind and entry.length == length and entry.offset in places


async def leaves(device: Device, header: VolumeHeader) -> AsyncIterator[tuple[int, bytes]]:
    """Yield each zone whose leaf was ever written, with its counts. Raises ReadError or BadVolumeError."""
    for top in BlockTable(header.freemap, 0, SET_COUNT):
        number = top.key >> _NODE_KEYBITS
        if not _is_valid(top, BrefType.FREEMAP_NODE, NODE_BYTES, (node_offset(number, 0), node_offset(number, 1))):
            raise BadVolumeError(f"freemap node {number} is said to be at {top.offset:#x}")
        for entry in BlockTable(await _read_verified(device, top), 0, NODE_BYTES // BLOCKREF_BYTES):
            zone = entry.key // ZONE_BYTES
            places = (leaf_offset(zone, 0), leaf_offset(zone, 1))
            if zone >= zones(header.size) or not _is_valid(entry, BrefType.FREEMAP_LEAF, LEAF_BYTES, places):
                raise BadVolumeError(f"freemap leaf {zone} is said to be at {entry.offset:#x}")
            yield zone, await _read_verified(device, entry)
