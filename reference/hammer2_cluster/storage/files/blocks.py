"""The blocks of flushed trees, and the names by which their copies on several nodes are matched.

A check code detects damage, and never proves that two blocks are equal: all pages that end with their own CRC have the
same one. ``resynchronization.sameness`` says where a key and a tid name an element.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Final, NamedTuple

from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chain import table_in
from hammer2_cluster.storage.tree.inode_data import NO_ORIGIN, FileId, InodeData
from hammer2_cluster.storage.tree.volume import Volume, table_of
from hammer2_spec.vocabulary import BrefType, Error

UNDER_WAY: Final = 1 << 63
"""Set in the mirror_tid of an element that a resync has copied in part. No version has such a tid."""
_UNDER_WAY_WITHOUT_TID: Final = 2**64 - 1
"""The mark in the checkpoints of releases up to 0.5.0. The table of such an inode may hold blocks of two files."""


@dataclass(frozen=True, slots=True)
class Unreadable(Unknown):
    """A block whose read has failed, or which has a wrong check code."""

    remains: bytes = b""
    """The wrong bytes, if any. They are good only for a guess that something else confirms."""


Block = bytes | Unreadable
"""The result of reading one copy."""
Read = Callable[[int, Entry], Awaitable[Block]]
"""Fetches a block from a node."""


def block_of(data: bytes | bytearray, error: Error) -> Block:
    """Return the result of ``Volume.read`` as a block."""
    return Unreadable(bytes(data)) if error else bytes(data)


def remains_of(block: Block) -> bytes:
    """Return the bytes that were read, even if they are wrong."""
    return block.remains if isinstance(block, Unreadable) else block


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
        if isinstance(block, Unreadable):
            gaps.append(Gap(start, end, node, table.mirror_tid))
            continue
        for entry in table_of(table.type, block).between(first, last):
            if entry.type == BrefType.INDIRECT:
                tables.append(entry)
            else:
                elements.append(entry)
    return Below(elements, gaps, changed_at)


async def descending(read: Read, node: int, table: Entry, first: int, last: int) -> AsyncIterator[Entry | Unreadable]:
    """Yield the elements of ``below`` from the last key down, and each unreadable table. Read only as far as asked."""
    if isinstance(block := await read(node, table), Unreadable):
        yield block
        return
    for entry in reversed([*table_of(table.type, block).between(first, last)]):
        if entry.type == BrefType.INDIRECT:
            async for element in descending(read, node, entry, first, last):
                yield element
        else:
            yield entry


def common_gaps(gaps: list[Gap], others: list[Gap]) -> list[Gap]:
    """Return the ranges that lie in both lists, each with the older of its two tables."""
    common = []
    for gap in gaps:
        for other in others:
            if gap.first <= other.last and other.first <= gap.last:
                older = gap if gap.tid <= other.tid else other
                common.append(older._replace(first=max(gap.first, other.first), last=min(gap.last, other.last)))
    return common
