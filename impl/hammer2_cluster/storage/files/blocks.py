"""The blocks of flushed trees, and the names by which their copies on several nodes are matched.

A check code detects damage, and never proves that two blocks are equal: all pages that end with their own CRC have the
same one. ``resynchronization.sameness`` says where a key and a tid name an element.
"""

from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chain import table_in
from hammer2_cluster.storage.tree.inode_data import NO_ORIGIN, FileId, InodeData
from hammer2_cluster.storage.tree.volume import Volume, table_of
from hammer2_spec.vocabulary import BrefType

UNDER_WAY: Final = 1 << 63
"""Set in the mirror_tid of an element that a resync has copied in part. No version has such a tid."""
_UNDER_WAY_WITHOUT_TID: Final = 2**64 - 1
"""The mark in the checkpoints of releases up to 0.5.0. The table of such an inode may hold blocks of two files."""


class Block(NamedTuple):
    """The result of reading one copy."""

    data: bytes
    is_good: bool


Read = Callable[[int, Entry], Awaitable[Block]]
"""Fetches a block from a node."""


async def read_twice(read: Read, node: int, entry: Entry) -> Block:
    """Return a good block, or the result of a second attempt.

    This is for a block that may have no other copy, and whose loss has lasting effects. One transient error must not
    have those.
    """
    block = await read(node, entry)
    return block if block.is_good else await read(node, entry)


class Gap(NamedTuple):
    """A range of keys whose block table a node cannot read."""

    first: int
    last: int
    node: int
    tid: int
    """The mirror_tid of that table. No later commit has changed the range."""


def identity(entry: Entry) -> tuple[object, ...]:
    """Return the fields that all copies of an element share. They identify it only within its directory or file."""
    return entry.type, entry.key, entry.mirror_tid, entry.length, entry.type == BrefType.DATA and entry.check


def file_id(key: int, tid: int, inode: bytes | bytearray) -> FileId | None:
    """Return the id that an inode shares with the other versions of its file, or None if that is unknown."""
    if tid == _UNDER_WAY_WITHOUT_TID:
        return None
    origin = InodeData.read(inode).origin
    return FileId(key, tid & ~UNDER_WAY) if origin == NO_ORIGIN else origin


def super_root_entry(volume: Volume) -> Entry:
    """Return the super-root as of the volume's header."""
    return table_in(BrefType.VOLUME, bytes(volume.header.sroot))[0]


class Below(NamedTuple):
    """The part of one node's inode that lies in a range of keys."""

    elements: list[Entry]
    gaps: list[Gap]
    changed_at: int
    """No later commit has changed the range."""


async def below(read: Read, node: int, inode: Entry, first: int, last: int) -> Below:
    """Read one node's tables below an inode, for a range of keys."""
    elements: list[Entry] = []
    gaps: list[Gap] = []
    changed_at = inode.mirror_tid
    tables = [inode]
    while tables:
        table = tables.pop()
        start, end = (first, last) if table is inode else (table.key, table.last)
        if start <= first and last <= end:
            changed_at = min(changed_at, table.mirror_tid)
        block = await read(node, table)
        if not block.is_good:
            gaps.append(Gap(start, end, node, table.mirror_tid))
            continue
        for entry in table_of(table.type, block.data).between(first, last):
            if entry.type == BrefType.INDIRECT:
                tables.append(entry)
            else:
                elements.append(entry)
    return Below(elements, gaps, changed_at)


def common_gaps(gaps: list[Gap], others: list[Gap]) -> list[Gap]:
    """Return the ranges that lie in both lists, each with the older of its two tables."""
    common = []
    for gap in gaps:
        for other in others:
            if gap.first <= other.last and other.first <= gap.last:
                older = gap if gap.tid <= other.tid else other
                common.append(older._replace(first=max(gap.first, other.first), last=min(gap.last, other.last)))
    return common
