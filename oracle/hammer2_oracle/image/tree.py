"""Walk the tree of blockrefs. Its structure is validated too, because a check code can be right for a wrong block.

Sibling key ranges must be disjoint and lie within their parent's, and inodes nest at most three deep. That bounds
every walk, even where check codes are switched off.
"""

import zlib
from bisect import bisect_right
from collections.abc import Iterator
from enum import Enum
from functools import lru_cache
from typing import Final, NamedTuple

from hammer2_models.upstream.vote.constants import EIO
from hammer2_oracle.image.errors import Damage
from hammer2_oracle.image.layout import (
    BLOCK_BYTES,
    BLOCKREF,
    DIRECTORY,
    EMBEDDED_BYTES,
    INODE,
    INODE_BYTES,
    KEY_END,
    LONGEST_NAME,
    NAME_KEYS,
    SHORT_NAME,
    SYMLINK,
    Blockref,
    BlockType,
    Inode,
)
from hammer2_oracle.image.volume import Volume

DEPTH_LIMIT: Final = 128
CACHED_TABLES: Final = 128
ALL_KEYS: Final = range(KEY_END)
BRANCHES: Final = (BlockType.INDIRECT, BlockType.FREEMAP_NODE)
_INODE, _INDIRECT, _DATA, _DIRENT, _FREEMAP_NODE, _FREEMAP_LEAF = map(
    int, BlockType
)  # enum members are slow to look up
_SLOTS: Final = [str(index) for index in range(BLOCK_BYTES // BLOCKREF.size)]
_HEADER_SLOTS: Final = [f"{index}]" for index in range(4)]
_unpack_blockref: Final = BLOCKREF.unpack_from
_new: Final = tuple.__new__  # three times as fast as the constructor of a named tuple


class Scope(Enum):
    """The owner of a block table."""

    VOLUME = "the volume header"
    SUPERROOT = "the super-root"
    PFS = "a PFS root"
    DIRECTORY = "a directory"
    FILE = "a file"
    FREEMAP = "the freemap"

    def allows(self, ref: Blockref) -> bool:
        """Tell whether such a table can hold a blockref."""
        kind = ref.type
        if self is _FREEMAP:
            return kind in {_FREEMAP_NODE, _FREEMAP_LEAF}
        if kind == _INDIRECT:
            return True
        if self is _FILE:
            return kind == _DATA and 1 << ref.keybits <= BLOCK_BYTES
        named = self is _DIRECTORY or (self is _PFS and ref.key >= NAME_KEYS)
        return kind == (_DIRENT if named else _INODE) and not ref.keybits


_VOLUME, _SUPERROOT, _PFS, _DIRECTORY, _FILE, _FREEMAP = Scope


class Node(NamedTuple):
    """A blockref at its place in the tree."""

    place: str
    ref: Blockref
    scope: Scope
    keys: range
    ancestors: tuple[int, ...]
    """The offsets of the blocks above."""

    def damage(self, reason: str) -> Damage:
        """Blame this block."""
        return Damage(self.place, reason, self.ref, self.keys)


class Tree:
    """The blocks under the current volume header. Methods that return one block's content raise Damage."""

    def __init__(self, volume: Volume) -> None:
        self.volume = volume
        self.children = lru_cache(CACHED_TABLES)(self.table)

    def top(self, scope: Scope) -> list[Node | Damage]:
        """Return the header's table for the VOLUME or the FREEMAP."""
        header = self.volume.current
        if scope is Scope.FREEMAP:
            return _table(header.freemap, "freemap[", scope, ALL_KEYS, ()) if header else []
        if not header:
            return [Damage("sroot", "no volume header is valid", error=EIO)]
        table = _table(header.sroot, "sroot[", scope, ALL_KEYS, ())
        return table or [Damage("sroot", "the super-root is missing", error=EIO)]

    def table(self, node: Node, inode: Inode | None = None) -> list[Node | Damage]:
        """Return the table of an inode or indirect block: misplaced entries first, then the others by key.

        ``inode`` saves reading it again. ``children`` is the cached form.
        """
        place, ref, scope, keys, ancestors = node
        if ref.type in BRANCHES:
            data = self.volume.read(place, ref)
            if len(data) < BLOCKREF.size:
                raise node.damage("the indirect block is smaller than a blockref")
        else:
            inode = inode or self.inode(node)
            if scope is _PFS:
                scope = _DIRECTORY if inode.objtype == DIRECTORY else _FILE
            else:
                scope = _SUPERROOT if scope is _VOLUME else _PFS
            data = b"" if inode.op_flags & 1 else inode.body
            keys = ALL_KEYS
        return _table(data, place + "/", scope, keys, (*ancestors, ref.data_off & ~63))

    def leaves(self, table: list[Node | Damage], keys: range = ALL_KEYS) -> Iterator[Node | Damage]:
        """Yield the entries in a range of keys, descending through indirect blocks."""
        low = keys.start
        high = keys.stop
        ordered = bool(table) and isinstance(table[0], Node)
        for child in table[bisect_right(table, low, key=lambda sibling: sibling.keys.stop) :] if ordered else table:
            if child.keys.start >= high and ordered:
                break
            if child.keys.start >= high or child.keys.stop <= low:
                continue
            if isinstance(child, Damage) or child.ref.type not in BRANCHES:
                yield child
                continue
            try:
                yield from self.leaves(self.children(child), keys)
            except Damage as damage:
                yield damage

    def inode(self, node: Node) -> Inode:
        """Read an inode."""
        data = self.volume.read(node.place, node.ref)
        if len(data) != INODE_BYTES:
            raise node.damage(f"the inode has {len(data):,} bytes instead of {INODE_BYTES:,}")
        inode = _new(Inode, INODE.unpack(data))
        if node.scope is _PFS:
            if inode.inum != node.ref.key:
                raise node.damage(f"found inode {inode.inum} instead of {node.ref.key}")
        elif inode.objtype != DIRECTORY or inode.name_len > LONGEST_NAME:
            raise node.damage("the root inode is not a directory with a valid name")
        if (embedded := inode.op_flags & 1) and inode.objtype == DIRECTORY:
            raise node.damage("the directory has embedded data")
        limit = EMBEDDED_BYTES if embedded else BLOCK_BYTES if inode.objtype == SYMLINK else 2**63 - 1
        if inode.size > limit:
            raise node.damage(f"the size {inode.size:,} exceeds the limit of {limit:,}")
        return inode

    def name(self, node: Node) -> str:
        """Read the name of a directory entry."""
        ref = node.ref
        length = ref.name_len
        name = (ref.check if length <= SHORT_NAME else self.volume.read(node.place, ref))[:length]
        # 47 is the slash.
        if not length == len(name) <= LONGEST_NAME or name in {b"", b".", b".."} or 47 in name or 0 in name:
            raise node.damage("the directory entry has an invalid name")
        return name.decode("utf-8", "surrogateescape")

    def data(self, node: Node) -> bytes:
        """Read and decompress a block of a file."""
        stored = self.volume.read(node.place, node.ref)
        limit = 1 << node.ref.keybits
        try:
            data = _decompressed(node.ref.methods & 15, stored, limit)
        except (ValueError, zlib.error) as error:
            raise node.damage(f"cannot decompress: {error}") from None
        if len(data) > limit:
            raise node.damage(f"the data is larger than its key range of {limit:,} bytes")
        return data


def _table(data: bytes, place: str, scope: Scope, keys: range, ancestors: tuple[int, ...]) -> list[Node | Damage]:
    used = []
    for slot, kind in enumerate(data[::128]):
        if kind:
            fields = _unpack_blockref(data, slot << 7)
            used.append((fields[3], slot, fields))
    used.sort()
    slots = _SLOTS if ancestors else _HEADER_SLOTS
    misplaced: list[Node | Damage] = []
    placed: list[Node | Damage] = []
    end = 0
    low = keys.start
    high = keys.stop
    too_deep = len(ancestors) > DEPTH_LIMIT
    for key, slot, fields in used:
        ref = _new(Blockref, fields)
        span = 1 << fields[2]
        # The right key of a misplaced entry is unknown, so no gap in this table can be taken for a hole.
        if key < low or (stop := key + span) > high or key & (span - 1):
            misplaced.append(
                Damage(place + slots[slot], "the key range is misaligned or outside its parent's", ref, keys)
            )
            continue
        if key < end:
            misplaced.append(Damage(place + slots[slot], "the key range overlaps another", ref, keys))
            continue
        end = stop
        node = _new(Node, (place + slots[slot], ref, scope, range(key, stop), ancestors))
        if ref.data_off & ~63 in ancestors:
            placed.append(node.damage("cycle: the blockref points to a block above it"))
        elif too_deep:
            placed.append(node.damage(f"the tree is deeper than {DEPTH_LIMIT} levels"))
        elif not scope.allows(ref):
            placed.append(node.damage(f"this type or key range is impossible in {scope.value}"))
        else:
            placed.append(node)
    return misplaced + placed if misplaced else placed


def _decompressed(method: int, stored: bytes, limit: int) -> bytes:
    match method:
        case 0 | 1:
            return stored
        case 2:
            import lz4.block  # not installed on every system

            length = int.from_bytes(stored[:4], "little")
            if length > len(stored) - 4:
                raise ValueError("the lz4 data is longer than its block")
            try:
                data: bytes = lz4.block.decompress(stored[4 : 4 + length], limit)
            except lz4.block.LZ4BlockError:
                raise ValueError(f"the lz4 data is invalid or expands beyond {limit:,} bytes") from None
            return data
        case 3:
            stream = zlib.decompressobj()
            data = stream.decompress(stored, limit + 1)
            if not stream.eof:
                raise ValueError(f"the zlib data is incomplete or expands beyond {limit:,} bytes")
            return data
    raise ValueError(f"unknown compression method {method}")
