"""The space that a commit must leave, because a deletion copies the tables above its element before it frees any.

The store's filesystem keeps a fixed reserve. A caller of the operations may fill the rest of a disk with any tree, so
the reserve is computed from that tree.
"""

from collections import Counter
from collections.abc import Iterable
from functools import reduce
from operator import or_
from typing import NamedTuple

from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK, Entry
from hammer2_cluster.storage.tree.free_extents import FreeExtents
from hammer2_cluster.storage.tree.layout import MAX_RADIX
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in
from hammer2_spec.vocabulary import OFF_MASK_RADIX, SET_COUNT, BrefType

Blocks = Counter[int]
"""Numbers of blocks, by radix."""
_Path = tuple[Entry, ...]


class _Costs(NamedTuple):
    """The blocks that the costliest deletions in one version copy."""

    of_a_snapshot: Blocks
    """This includes the path to the live root, which every commit and every new session copies."""
    of_a_file: Blocks
    """Only those below the live root."""
    live: Blocks
    """All blocks of the live tree."""


async def require_reserve(volume: Volume, old_super_root: Entry) -> None:
    """Raise FullError unless a file and then a snapshot can be deleted from the version that was just counted.

    A deletion may use up the file's part. It frees nothing while a snapshot has the old tables, but that snapshot can
    then go. Until that part is back, commits that take no space are allowed too. Also raises ReadError.
    """
    freemap = volume.freemap
    if freemap.has_extents(MAX_RADIX, 1):  # a path that needs more can be deleted further up
        return
    new = await _costs_of(volume, BlockTable(volume.header.sroot, 0, SET_COUNT)[0])
    if _fit(freemap.counts, new.of_a_snapshot + new.of_a_file):
        return
    old = await _costs_of(volume, old_super_root)
    was_short = not _fit(freemap.on_medium, old.of_a_snapshot + old.of_a_file)
    takes_no_space = freemap.counts.count(0) >= freemap.on_medium.count(0)
    may_use_reserve = new.of_a_file <= old.of_a_file and (new.live < old.live or (was_short and takes_no_space))
    if not (may_use_reserve and _fit(freemap.counts, new.of_a_snapshot)):
        raise volume.refuse("the last free blocks are kept for deleting a file or a snapshot")


def _fit(counts: bytearray, blocks: Blocks) -> bool:
    free = FreeExtents(counts)
    return all(free.take(radix) is not None for radix in sorted(blocks.elements(), reverse=True))


async def _costs_of(volume: Volume, super_root: Entry) -> _Costs:
    roots = await _paths_below(volume, (super_root,))
    to_live_root = next(path for path in roots if path[-1].key in volume.pfs)
    of_a_snapshot = reduce(or_, (_blocks_in({*to_live_root, *path[:-1]}) for path in roots))
    paths = await _paths_below(volume, to_live_root[-1:])
    of_a_file = reduce(or_, (_blocks_in(path[1:-1]) for path in paths), Blocks())
    for path in paths:  # the list grows during the loop
        if path[-1].type == BrefType.INODE:
            of_a_file |= _blocks_in(path[1:-1])
            paths += await _paths_below(volume, path)
    return _Costs(of_a_snapshot, of_a_file, _blocks_in({entry for path in paths for entry in path}))


async def _paths_below(volume: Volume, path: _Path) -> list[_Path]:
    """Extend a path to each element of its last inode, through the indirect blocks."""
    if path[-1].check == GIVEN_UP_CHECK:
        return []
    paths: list[_Path] = []
    for entry in entries_in(path[-1].type, await content_of(volume, path[-1])):
        longer = (*path, entry)
        paths += await _paths_below(volume, longer) if entry.type == BrefType.INDIRECT else [longer]
    return paths


def _blocks_in(entries: Iterable[Entry]) -> Blocks:
    return Counter(entry.data_off & OFF_MASK_RADIX for entry in entries)
