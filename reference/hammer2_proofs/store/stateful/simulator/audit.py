"""Read a disk for the checkers. This knows the media format, and shares no other code with the store or its fsck.

The checkers need the true content of a disk, even if the store's own way of reading it has a bug. A ``Disk`` is an
image at one moment, a ``Version`` is the tree below one of its volume headers, and a ``Block`` is a node of that tree.
A header is written in two copies: its version is *prepared* after the first, and *confirmed* after the second.
"""

import math
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from functools import cached_property, lru_cache
from typing import Final, NamedTuple

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import ReadError
from hammer2_cluster.storage.files.catalog import DELETED, RECORDS
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.blockref import Entry, unpack_all
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.check_codes import matches
from hammer2_cluster.storage.tree.freemap import RESERVED
from hammer2_cluster.storage.tree.inode_data import TABLE_AT, InodeData, is_direct
from hammer2_cluster.storage.tree.layout import PROMISE_OFFSET, RESERVED_BYTES, UNIT_BYTES, ZONE_BYTES
from hammer2_cluster.storage.tree.promises import SOFT_WRITE, promised_in
from hammer2_cluster.storage.tree.volume_header import (
    NOTHING_CONFIRMED,
    BadVolumeError,
    Generations,
    VolumeHeader,
    generations,
)
from hammer2_proofs.store.stateful.simulator.contents import MARKER_BYTES, RECOVERED, SOFT, Seen
from hammer2_proofs.store.stateful.simulator.images import CHUNK_BYTES, Image
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, OFF_MASK_RADIX, BrefType

_LIVE_KEY: Final = dirhash(LABEL)
_CHECKPOINT_KEY: Final = _LIVE_KEY & ~DIRHASH_VISIBLE
_LAST_BATCH_KEY: Final = 0xFFFF_FFFF
_BYTES_FOR_TABLES: Final = 1 << 15


def extent_of(data_off: int) -> range:
    """Return the bytes of the block at a media offset."""
    # The low bits of a media offset hold the base-2 logarithm of the block's size.
    radix = data_off & OFF_MASK_RADIX
    return range(data_off - radix, data_off - radix + (1 << radix))


@lru_cache(maxsize=512)
def _entries_in(table: bytes) -> tuple[Entry, ...]:
    return tuple(entry for entry in unpack_all(table) if entry.type)


class Block(NamedTuple):
    """A block, with all blocks below it."""

    entry: Entry
    data: bytes
    is_good: bool
    below: tuple["Block", ...]

    def elements(self) -> Iterator["Block"]:
        """Yield the inodes or data blocks in its table, and any indirect block that is damaged."""
        for block in self.below:
            if block.entry.type == BrefType.INDIRECT and block.is_good:
                yield from block.elements()
            else:
                yield block

    def inodes(self) -> dict[int, "Block"]:
        """Return the inodes in its table by key."""
        return {block.entry.key: block for block in self.elements() if block.entry.type == BrefType.INODE}

    def files(self) -> list["Block"]:
        """Return the inodes in this directory that are files, and no records of the store."""
        return [inode for key, inode in self.inodes().items() if key & DIRHASH_VISIBLE]

    @property
    def name(self) -> str:
        """The name in this inode."""
        return InodeData.read(self.data).name.decode(errors="replace")

    def content(self) -> bytes | None:
        """Return the content of the file with this inode, or None if a block is damaged."""
        blocks = [*self.elements()]
        if not (self.is_good and all(block.is_good for block in blocks)):
            return None
        size = InodeData.read(self.data).size
        if is_direct(self.data):
            return self.data[TABLE_AT : TABLE_AT + size]
        content = bytearray()
        for block in blocks:
            content += bytes(max(0, block.entry.key - len(content))) + block.data
        return bytes(content[:size].ljust(size, b"\0"))


class Version:
    """The tree below one volume header."""

    def __init__(self, image: Image, header: VolumeHeader) -> None:
        """Read every block."""
        self.image: Final = image
        self.header: Final = header
        self.blocks: Final[dict[int, Block]] = {}
        """By media offset."""
        self.references: Final = Counter[int]()
        """For each media offset, the entries that refer to it."""
        super_roots = self._read_table(bytes(header.sroot))
        roots = super_roots[0].inodes() if super_roots else {}
        self.batches: Final = [root for key, root in roots.items() if key <= _LAST_BATCH_KEY]
        """The roots of a soft master's own writes."""
        self._roots: Final = {key: root for key, root in roots.items() if key > _LAST_BATCH_KEY}
        self.live: Final = self._roots.get(_LIVE_KEY)
        self.checkpoint: Final = self._roots.get(_CHECKPOINT_KEY)
        self.tid: Final = self.live.entry.mirror_tid if self.live else 0
        """0 on a new disk, until it is filled."""
        self.damaged: Final = [block for block in self.blocks.values() if not block.is_good]

    def _read(self, entry: Entry) -> tuple[bytes, bool]:
        extent = extent_of(entry.data_off)
        data = self.image.get(extent.start, min(len(extent), CHUNK_BYTES))
        return data, matches(entry.methods, entry.check, data)

    def _read_table(self, table: bytes) -> tuple[Block, ...]:
        return tuple(map(self._visit, _entries_in(table)))

    def _visit(self, entry: Entry) -> Block:
        self.references[entry.data_off] += 1
        if (known := self.blocks.get(entry.data_off)) and known.entry.check == entry.check:
            return known._replace(entry=entry)
        data, is_good = self._read(entry)
        below: tuple[Block, ...] = ()
        if is_good and entry.type == BrefType.INDIRECT:
            below = self._read_table(data)
        elif is_good and entry.type == BrefType.INODE and not is_direct(data):
            below = self._read_table(data[TABLE_AT:])
        block = self.blocks[entry.data_off] = Block(entry, data, is_good, below)
        return block

    @cached_property
    def snapshots(self) -> dict[str, Block | None]:
        """By label, the root of each snapshot in the catalog, or None if this disk has no copy."""
        found: dict[str, Block | None] = {}
        for key, block in (self.live.inodes() if self.live else {}).items():
            record = InodeData.read(block.data)
            if RECORDS[0] <= key <= RECORDS[1] and record.pfs_clid != DELETED:
                root = self._roots.get(key | DIRHASH_VISIBLE)
                is_copy = root is not None and InodeData.read(root.data).pfs_clid == record.pfs_clid
                found[record.name.decode(errors="replace")] = root if is_copy else None
        return found

    @cached_property
    def recovered(self) -> dict[str, Block]:
        """By label, the root of each snapshot that the store has made by itself, unless it was deleted."""
        found = {}
        for key, root in self._roots.items():
            if root.name.startswith(RECOVERED) and not (self.live and key & ~DIRHASH_VISIBLE in self.live.inodes()):
                found[root.name] = root
        return found

    @property
    def missing_snapshots(self) -> frozenset[str]:
        """The labels in the catalog that this disk has no copy of."""
        return frozenset(label for label, root in self.snapshots.items() if root is None)

    @property
    def stray_roots(self) -> int:
        """The number of roots that are neither the live one nor an existing snapshot."""
        known = (self.live, *self.snapshots.values(), *self.recovered.values())
        return len(self._roots) - sum(root is not None for root in known)

    def files(self) -> Iterator[tuple[str, Block]]:
        """Yield the inode of each file, with the label of its snapshot or the empty one."""
        for label, root in (("", self.live), *self.snapshots.items()):
            yield from ((label, inode) for inode in (root.files() if root else ()))

    @property
    def live_files(self) -> set[tuple[int, int]]:
        """The key and tid of each live file."""
        return {(inode.entry.key, inode.entry.mirror_tid) for label, inode in self.files() if not label}

    @property
    def files_only_in_snapshots(self) -> set[tuple[int, int]]:
        """The same for the versions of files that are no longer live."""
        return {(inode.entry.key, inode.entry.mirror_tid) for _, inode in self.files()} - self.live_files

    def first_table_of(self, name: str) -> Block | None:
        """Return the intact indirect block or inode that refers to the first data block of a live file, if any."""
        live_files = (inode for label, inode in self.files() if not label)
        table = next((inode for inode in live_files if InodeData.read(inode.data).name == name.encode()), None)
        while table and table.below and table.below[0].entry.type == BrefType.INDIRECT:
            table = table.below[0]
        return table if table and table.below else None

    @cached_property
    def seen(self) -> Seen:
        """Its files and snapshots."""
        seen = Seen({(label, ""): b"" for label in self.snapshots})
        for label, inode in self.files():
            if not inode.name.startswith(SOFT):
                seen.files[label, inode.name] = inode.content()
        return seen

    @cached_property
    def soft_files(self) -> dict[str, bytes | None]:
        """The live files that ``seen`` leaves out. None stands for a damaged one."""
        return {
            inode.name: inode.content() for label, inode in self.files() if not label and inode.name.startswith(SOFT)
        }

    @property
    def shares_files(self) -> bool:
        """Whether each version of a file and each block of data is stored once, however many snapshots have it."""
        entries = [inode.entry for _, inode in self.files()]
        file_versions = {(entry.key, entry.mirror_tid) for entry in entries}
        data = [block for block in self.blocks.values() if block.entry.type == BrefType.DATA]
        data_versions = {(block.entry.key, block.entry.mirror_tid, block.data[:MARKER_BYTES]) for block in data}
        return len(file_versions) == len({entry.data_off for entry in entries}) and len(data_versions) == len(data)

    @cached_property
    def tables_of_snapshots(self) -> dict[int, Hashable]:
        """For each intact indirect block in the directory of a snapshot, by offset: its range and its elements."""
        tables: dict[int, Hashable] = {}
        waiting = [block for root in self.snapshots.values() if root for block in root.below]
        while waiting:
            entry, _, is_good, below = block = waiting.pop()
            if entry.type == BrefType.INDIRECT and is_good:
                tables[entry.data_off] = entry.key, entry.keybits, *(element.entry for element in block.elements())
                waiting += below
        return tables

    # ---- space

    @cached_property
    def freemap_blocks(self) -> list[Block]:
        """The nodes and leaves of the freemap."""
        blocks = []
        waiting = [*_entries_in(bytes(self.header.freemap))]
        while waiting:
            entry = waiting.pop()
            block = Block(entry, *self._read(entry), ())
            blocks.append(block)
            if block.is_good and entry.type == BrefType.FREEMAP_NODE:
                waiting += _entries_in(block.data)
        return blocks

    @cached_property
    def good_extents(self) -> list[range]:
        """The bytes of the intact blocks of the tree and the freemap."""
        blocks = (*self.blocks.values(), *self.freemap_blocks)
        return [extent_of(block.entry.data_off) for block in blocks if block.is_good]

    @cached_property
    def _counts(self) -> bytes:
        """The freemap's count for each unit of the disk, with 0 for the reserved ones."""
        counts = bytearray(self.image.size // UNIT_BYTES)
        for leaf in self.freemap_blocks:
            if leaf.entry.type == BrefType.FREEMAP_LEAF:
                first = leaf.entry.key // UNIT_BYTES
                counts[first : first + len(leaf.data)] = leaf.data.replace(bytes([RESERVED]), b"\0")
        return bytes(counts[: self.image.size // UNIT_BYTES])

    @property
    def undercount(self) -> str:
        """A block whose space the freemap could hand out again while it is in use, or the empty string."""
        if not all(block.is_good for block in self.freemap_blocks):
            return "a block of the freemap is damaged"
        end_of_last = 0
        for data_off, references in sorted(self.references.items()):
            extent = extent_of(data_off)
            count = min(self._counts[extent.start // UNIT_BYTES : extent.stop // UNIT_BYTES], default=0)
            if count < references:
                return f"block {extent.start:#x} has {references} references, and the freemap says {count}"
            if extent.start < end_of_last:
                return f"two blocks overlap at {extent.start:#x}"
            end_of_last = extent.stop
        return ""

    @property
    def leak(self) -> str:
        """The space that the freemap counts beyond the references, or the empty string."""
        referred = sum(len(extent_of(data_off)) * references for data_off, references in self.references.items())
        extra = sum(self._counts.replace(b"\0", b"")) - referred // UNIT_BYTES
        return f"the freemap counts {extra} KiB that nothing refers to" if extra else ""

    @cached_property
    def free_bytes(self) -> int:
        """The bytes that the freemap has neither reserved nor counted."""
        reserved = RESERVED_BYTES * len(range(0, self.image.size, ZONE_BYTES))
        return self._counts.count(0) * UNIT_BYTES - reserved

    @cached_property
    def _free_chunks(self) -> int:
        """The number of the largest blocks that still fit."""
        units = CHUNK_BYTES // UNIT_BYTES
        starts = (start for start in self.image.chunks if start % ZONE_BYTES)
        used = sum(any(self._counts[start // UNIT_BYTES :][:units]) for start in starts)
        return self.image.size // CHUNK_BYTES - len(range(0, self.image.size, ZONE_BYTES)) - used

    @cached_property
    def data_blocks(self) -> Counter[tuple[bytes, bytes]]:
        """The bytes in intact blocks of file data, by check code and marker. Pending soft writes are left out."""
        sizes = Counter[tuple[bytes, bytes]]()
        for block in self.blocks.values():
            if block.is_good and block.entry.type == BrefType.DATA and not block.entry.mirror_tid & SOFT_WRITE:
                sizes[block.entry.check, block.data[:MARKER_BYTES]] += len(block.data)
        return sizes

    def has_room_for(self, source: "Version", new_bytes: int | None = None) -> bool:
        """Return whether it can surely take the blocks of another version, and perhaps a new file beside them.

        The store keeps a part of its space from new files, so that deletions still work. Fragmentation is no reason to
        refuse what takes at most half of the rest.
        """
        needed = (source.data_blocks - self.data_blocks).total()
        needed += new_bytes or 0
        free = self.free_bytes - _BYTES_FOR_TABLES
        usable = free if new_bytes is None else free - free // 16 - max(self.image.size // 32, 2 * CHUNK_BYTES)
        has_whole_chunks = math.ceil(needed / CHUNK_BYTES) + bool(needed) <= self._free_chunks
        return needed <= (usable if has_whole_chunks else usable // 2)

    def fits_in_place_of(self, old: "Version") -> bool:
        """Return whether all its blocks surely fit on another disk that has given up its version."""
        return self.image.size - self.free_bytes + _BYTES_FOR_TABLES <= old.image.size


def newest_on(disks: Iterable["Disk"]) -> Version:
    """Return the last confirmed version, from the disk that can read most of it."""
    return max((disk.version for disk in disks), key=lambda version: (version.tid, len(version.data_blocks)))


class Disk:
    """The content of a disk at one moment. Its parts are read when they are first needed."""

    def __init__(self, image: Image) -> None:
        """Take an image that no longer changes."""
        self.image: Final = image

    @cached_property
    def headers(self) -> Generations | None:
        """Its volume headers, or None if none is valid."""
        try:
            return at_once(generations(self.image))
        except BadVolumeError:
            return None

    @cached_property
    def version(self) -> Version:
        """The newest version that this disk has confirmed. It is empty if the disk holds no volume."""
        header = self.headers.current(NOTHING_CONFIRMED) if self.headers else VolumeHeader(self.image.size)
        return Version(self.image, header)

    @cached_property
    def prepared(self) -> Version | None:
        """A later version whose header has only its first copy, if there is one."""
        is_prepared = self.headers is not None and self.headers.newest is not self.version.header
        return Version(self.image, self.headers.newest) if self.headers and is_prepared else None

    @property
    def tid(self) -> int:
        """The tid of ``version``."""
        return self.version.tid

    @property
    def has_damaged_blocks(self) -> bool:
        """Whether the tree of its confirmed or its prepared version has a damaged block."""
        return any(version.damaged for version in (self.version, self.prepared) if version)

    @property
    def has_four_headers(self) -> bool:
        """Whether every place for a volume header holds a valid one."""
        return self.headers is not None and not self.headers.bad

    @property
    def promise(self) -> int | None:
        """The epoch that it has promised, or None if that block is damaged."""
        try:
            return promised_in(self.image.get(PROMISE_OFFSET, UNIT_BYTES))
        except ReadError:
            return None

    @property
    def problem(self) -> str:
        """The first fault that a check of every block must find, or the empty string."""
        if self.headers is None or self.headers.doubt:
            return "a volume header is lost"
        if self.version.damaged:
            return f"block {self.version.damaged[0].entry.offset:#x} is damaged"
        return "the promise is damaged" if self.promise is None else self.version.undercount or self.version.leak
