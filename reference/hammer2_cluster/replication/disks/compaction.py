"""Join the scattered free space of one volume, without changing its version. Nothing else may use it meanwhile.

A round empties the extents that hold the least. It copies their blocks, and every table above them, to free space, and
then writes a volume header. So a crash leaves the old tree or the new one. Each block is copied once, however many
snapshots share it.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.storage.device.device import ReadError
from hammer2_cluster.storage.files.blocks import super_root_entry
from hammer2_cluster.storage.files.file_data import is_fragmented
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.check_codes import check_code
from hammer2_cluster.storage.tree.free_extents import FreeExtents
from hammer2_cluster.storage.tree.layout import MAX_RADIX, UNIT_BYTES
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in, table_of
from hammer2_spec.vocabulary import OFF_MASK_RADIX, BrefType

_FRUITLESS_ROUNDS: Final = 8
"""A round may gain no large extent, because the tables that it copies leave new gaps. Give up after so many."""


async def compact(mount: Callable[[], Awaitable[Volume]], poll: Callable[[], None]) -> None:
    """Move blocks until a volume is no longer fragmented, or no more can be gained.

    Args:
        mount: opens the volume. Each round needs a new mount.
        poll: called before each block.

    Raises:
        DeviceError: the device has failed, or a table is damaged, so that its references are unknown.
    """
    most_usable = -1
    fruitless = 0
    while fruitless < _FRUITLESS_ROUNDS and is_fragmented(volume := await mount()):
        usable = volume.freemap.usable_bytes(MAX_RADIX)
        if usable <= most_usable:
            fruitless += 1
        most_usable = max(most_usable, usable)
        if not await _Round(volume, poll).run():
            return


class _Round:
    """One atomic move of blocks. Blocks are named by their ``data_off``."""

    def __init__(self, volume: Volume, poll: Callable[[], None]) -> None:
        self._volume: Final = volume
        self._poll: Final = poll
        self._blocks: Final[dict[int, Entry]] = {}
        """Every block in use, children before their parents."""
        self._children: Final[dict[int, list[int]]] = {}

    async def run(self) -> bool:
        """Move some blocks durably. Return False if there is no space to move any."""
        await self._survey(super_root_entry(self._volume))
        # Emptying a large extent copies many tables, so space for those may have to be made first.
        places = self._plan(MAX_RADIX) or self._plan(self._volume.header.indirect_radix)
        if places:
            await self._move(places)
        return bool(places)

    async def _survey(self, entry: Entry) -> None:
        if entry.data_off in self._blocks:
            return
        self._poll()
        below = [] if entry.type == BrefType.DATA else entries_in(entry.type, await content_of(self._volume, entry))
        for child in below:
            await self._survey(child)
        self._blocks[entry.data_off] = entry
        self._children[entry.data_off] = [child.data_off for child in below]

    def _plan(self, radix: int) -> dict[int, int]:
        """Return the new places of blocks that empty as many extents of 2^radix bytes as there is space for."""
        counts = self._volume.freemap.counts
        units = (1 << radix) // UNIT_BYTES
        gaps = {}
        for extent in range(len(counts) // units):
            if 0 < (free := counts.count(0, extent * units, (extent + 1) * units)) < units:
                gaps[extent] = free
        emptiest = sorted(gaps, key=gaps.__getitem__, reverse=True)
        wanted = len(emptiest)
        while wanted:
            if places := self._places_outside({*emptiest[:wanted]}, radix):
                return places
            wanted //= 2
        return {}

    def _places_outside(self, extents: set[int], radix: int) -> dict[int, int]:
        """Return new places for the blocks in these extents and the tables above them, or none unless all fit."""
        self._poll()
        moving: set[int] = set()
        for block, children in self._children.items():
            if block >> radix in extents or not moving.isdisjoint(children):
                moving.add(block)
        taken = bytearray(self._volume.freemap.counts)
        units = (1 << radix) // UNIT_BYTES
        for extent in extents:
            taken[extent * units : (extent + 1) * units] = b"\1" * units
        free = FreeExtents(taken)
        places = {}
        # Tables go side by side, so that the next round, which copies them again, frees whole extents.
        for block in sorted(moving, key=lambda block: (not self._children[block], block)):
            block_radix = block & OFF_MASK_RADIX
            if (offset := free.take(block_radix)) is None:
                return {}
            places[block] = offset | block_radix
        return places

    async def _move(self, places: dict[int, int]) -> None:
        volume = self._volume
        copies: dict[int, Entry] = {}
        for block, entry in self._blocks.items():
            if block in places:
                self._poll()
                try:
                    copies[block] = await self._copy(entry, places[block], copies)
                except ReadError:
                    if entry.type != BrefType.DATA:
                        raise
                    del places[block]  # it stays where it is, because a later read may succeed
        top = super_root_entry(volume).data_off
        references = [top, *(child for children in self._children.values() for child in children)]
        volume.freemap.recount(places.get(block, block) for block in references)
        volume.vchain.table().update(copies[top])
        volume.header.sroot[:] = deref(volume.vchain.data)  # the flush must not release the old tree a second time
        await flush.sync_beside(volume)

    async def _copy(self, entry: Entry, place: int, copies: dict[int, Entry]) -> Entry:
        """Write a block to its new place, and return its entry. Raises ReadError, WriteError."""
        moved = entry._replace(data_off=place)
        content = bytearray(await content_of(self._volume, entry))
        if entry.type != BrefType.DATA:
            table = table_of(entry.type, content)
            for child in entries_in(entry.type, content):
                if (copy := copies.get(child.data_off)) is not None:
                    table.update(child._replace(data_off=copy.data_off, check=copy.check))
            moved = moved._replace(check=check_code(entry.methods, content))
        await self._volume.device.write(moved.offset, content)
        return moved
