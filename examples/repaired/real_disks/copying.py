"""Make one volume a copy of another. This reads both trees, writes only what differs, and ends with one header.

It copies the super-root too, which repairs a bad one. That is right only because these disks hold a single PFS.
"""

from collections import defaultdict
from contextlib import suppress

from hammer2_cluster.storage.device.device import ReadError
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import Entry, offset_of
from hammer2_cluster.storage.tree.check_codes import check_code
from hammer2_cluster.storage.tree.freemap import Freemap
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in, table_of
from hammer2_spec.vocabulary import OFF_MASK_RADIX, SET_COUNT, BrefType


class BadSource(Exception):
    """The source has a block that cannot be read. That is no fault of the target."""


class NoRoom(Exception):
    """The target cannot hold the copy beside its own version."""


def _top(volume: Volume) -> BlockTable:
    return BlockTable(volume.header.sroot, 0, SET_COUNT)


async def _read_source(source: Volume, entry: Entry) -> bytearray:
    try:
        return bytearray(await content_of(source, entry))
    except ReadError as error:
        raise BadSource from error


async def _all_blocks(source: Volume) -> list[Entry]:
    """Return the blocks of the last flush, parents first."""
    entries = [*_top(source)]
    for entry in entries:  # the list grows during the loop
        if entry.type != BrefType.DATA:
            entries += entries_in(entry.type, await _read_source(source, entry))
    return entries


class _Target:
    """The places of a volume's blocks in its next version."""

    def __init__(self, volume: Volume) -> None:
        self.volume = volume
        self.present: defaultdict[tuple[int, int, bytes], list[Entry]] = defaultdict(list)

    async def survey(self) -> None:
        entries = [*_top(self.volume)]
        for entry in entries:  # the list grows during the loop
            self.present[entry.key, entry.mirror_tid, entry.check].append(entry)
            if entry.type != BrefType.DATA:
                with suppress(ReadError):  # what is below it is then written anew
                    entries += entries_in(entry.type, await content_of(self.volume, entry))

    async def place(self, entry: Entry, data: bytearray) -> int:
        """Return the offset of a block with this data. An equal key and tid prove nothing, so compare the bytes."""
        if alike := self.present[entry.key, entry.mirror_tid, entry.check]:
            old = alike.pop()
            with suppress(ReadError):  # a bad block is written anew, and so repaired
                if await content_of(self.volume, old) == data:
                    return old.data_off
        data_off = self.volume.freemap.allocate(entry.data_off & OFF_MASK_RADIX)
        if data_off is None:
            raise NoRoom("it has no room for the copy")
        await self.volume.device.write(offset_of(data_off), data)
        return data_off


async def copy_volume(source: Volume, volume: Volume) -> None:
    """Copy the source's last flush to a volume that nothing else uses. Raises BadSource, NoRoom or DeviceError."""
    target = _Target(volume)
    await target.survey()
    copies: dict[int, Entry] = {}
    for entry in reversed(await _all_blocks(source)):
        data = await _read_source(source, entry)
        table = table_of(entry.type, data)
        for child in entries_in(entry.type, data):
            table.update(copies[child.data_off])
        copy = entry._replace(check=check_code(entry.methods, data))
        copies[entry.data_off] = copy._replace(data_off=await target.place(copy, data))

    _top(volume).update(copies[_top(source)[0].data_off])
    volume.vchain.data = bytearray(volume.header.sroot)
    volume.freemap.recount(copy.data_off for copy in copies.values())
    await flush.sync(volume, source.header.mirror_tid)
    if volume.failed:
        raise volume.failed


async def fits_on_an_empty_disk(source: Volume, size: int) -> bool:
    """Return whether a blank disk of this size could take the copy. Raises BadSource unless it is all readable."""
    entries = await _all_blocks(source)
    formatted = 2 * entries[0].length  # its own super-root and root
    if sum(entry.length for entry in entries) + formatted > Freemap(size).free_bytes:
        return False
    for entry in entries:
        await _read_source(source, entry)
    return True
