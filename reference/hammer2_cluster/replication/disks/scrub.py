"""Repair disks without changing any version. Nothing else may use the devices meanwhile.

A damaged block is overwritten only with bytes that pass its own check code, and data only with the same block of the
same file. That needs no quorum, keeps the block shared between snapshots, and cannot destroy a good copy, even if it is
interrupted.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.files.blocks import Block, Unreadable, identity, remains_of, super_root_entry
from hammer2_cluster.storage.files.replicas import Replicas
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.check_codes import matches
from hammer2_cluster.storage.tree.volume import Volume, entries_in
from hammer2_spec.vocabulary import BrefType

Verified = dict[Entry, list[Entry]]
"""The blocks of one volume that were found good, each with the entries in it."""
_SPLICES: Final = (512, 256, 8)
"""Sizes of the pieces tried from a donor whose table differs: a sector, a name, a field."""


class _Reference(NamedTuple):
    """A table entry that can be reached."""

    entry: Entry
    inode: Entry
    """The nearest inode above it."""
    is_good: bool


async def _walk(
    volume: Volume, poll: Callable[[], None] = lambda: None, verified: Verified | None = None
) -> list[_Reference]:
    """Return every table entry that can be reached. Read no ``verified`` block again."""
    read = Replicas.of({0: volume}, poll).read
    verified = {} if verified is None else verified
    top = super_root_entry(volume)
    entries = [(top, top)]
    is_good: dict[int, bool] = {}
    for entry, inode in entries:  # grows meanwhile
        if entry.data_off not in is_good:
            if entry not in verified and isinstance(block := await read(0, entry), bytes):
                verified[entry] = [*entries_in(entry.type, block)]
            is_good[entry.data_off] = entry in verified
            above = entry if entry.type == BrefType.INODE else inode
            entries.extend((child, above) for child in verified.get(entry, ()))
    return [_Reference(entry, inode, is_good[entry.data_off]) for entry, inode in entries]


async def is_damaged(volume: Volume, poll: Callable[[], None], verified: Verified | None = None) -> bool:
    """Return whether a volume has a block that ``scrub`` would try to rewrite, and add the others to ``verified``."""
    return not all(reference.is_good for reference in await _walk(volume, poll, verified))


def _guesses(damaged: bytes, donor: bytes) -> Iterator[bytes]:
    """Yield guesses at a table's content: the donor's, then the damaged block with one piece from the donor."""
    yield donor
    if not damaged:
        return
    for size in _SPLICES:
        for start in range(0, len(donor), size):
            end = start + size
            if donor[start:end] != damaged[start:end]:
                yield damaged[:start] + donor[start:end] + damaged[end:]


async def scrub(
    volumes: Sequence[Volume],
    poll: Callable[[], None] = lambda: None,
    count: Callable[[int], None] = lambda _: None,
    verified: Sequence[Verified] = (),
) -> int:
    """Rewrite damaged blocks from the other volumes' copies, and return their number. ``count`` gets each volume.

    verified: for each volume, the result of a search that has just ended.
    """
    rewritten: set[tuple[int, int]] = set()
    rewritten_before = -1
    while rewritten_before < len(rewritten):  # a repaired table reveals more blocks
        rewritten_before = len(rewritten)
        replicas = Replicas.of(dict(enumerate(volumes)), poll)
        tables = defaultdict(list)
        damaged = []
        for index, volume in enumerate(volumes):
            for entry, inode, is_good in dict.fromkeys(
                await _walk(volume, poll, verified[index] if verified else None)
            ):
                if not is_good:
                    damaged.append((index, entry, inode))
                elif entry.type != BrefType.DATA:
                    tables[identity(entry)].append((index, entry))
        for index, entry, inode in damaged:
            if (index, entry.data_off) in rewritten:
                continue
            if entry.type == BrefType.DATA:
                content = await _data_of(replicas, index, entry, inode)
            else:
                content = await _table_of(replicas, index, entry, tables[identity(entry)])
            if isinstance(content, bytes) and await _rewrite(volumes[index], entry, content):
                rewritten.add((index, entry.data_off))
                count(index)
    return len(rewritten)


async def _data_of(replicas: Replicas, index: int, entry: Entry, inode: Entry) -> Block:
    """Return the content of a damaged data block, from another copy or version of its file."""
    file = await replicas.id_of({index: inode})
    return Unreadable() if file is None else await deref(replicas.lenders).block(file, entry)


async def _table_of(replicas: Replicas, index: int, entry: Entry, donors: list[tuple[int, Entry]]) -> Block:
    """Return the content of a damaged inode or indirect block, if a donor has the bytes that it lacks."""
    damaged = remains_of(await replicas.read(index, entry))
    for donor in donors:
        for content in _guesses(damaged, remains_of(await replicas.read(*donor))):
            if content and matches(entry.methods, entry.check, content):
                return content
    return Unreadable()


async def _rewrite(volume: Volume, entry: Entry, content: bytes) -> bool:
    if volume.is_settled:
        with suppress(DeviceError):
            await volume.device.write(entry.offset, content)
            await volume.device.sync()
            return True
    return False


async def recount(volume: Volume) -> None:
    """Free the blocks that leaked when a damaged table was removed, if all tables are readable. Raises DeviceError."""
    entries = await _walk(volume)
    if all(is_good or entry.type == BrefType.DATA for entry, _, is_good in entries):
        volume.freemap.recount(reference.entry.data_off for reference in entries)
        await flush.sync_beside(volume)
