"""Read a flushed tree from the disks of several nodes, taking each block from any copy that passes its check code.

Block tables differ between nodes, so copies are matched by key and tid, never by their place on the disk.
A rename or a partial write makes a new version of a file, whose other data blocks keep their identity. So a data block
may also have a copy in another file, version or snapshot.
"""

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable, Iterator, Mapping
from typing import Final, NamedTuple

from hammer2_cluster.core.interruptions import tolerate
from hammer2_cluster.store.device.device import ReadError
from hammer2_cluster.store.files.directory import DamagedError, NotFoundError, shown
from hammer2_cluster.store.files.file_data import BLOCK_BYTES, hole_of
from hammer2_cluster.store.tree.blockref import NO_CHECK, Entry
from hammer2_cluster.store.tree.chain import table_in
from hammer2_cluster.store.tree.chains import dirhash
from hammer2_cluster.store.tree.inode_data import TABLE_AT, InodeData, is_direct
from hammer2_cluster.store.tree.volume import Volume, table_of
from hammer2_spec.vocabulary import DIRHASH_LOMASK, DIRHASH_VISIBLE, KEY_MAX, BrefType

Copies = dict[int, Entry]
"""One element by node. The first entry decides its version; other versions only lend the blocks that they share."""
Range = tuple[int, int]
"""The first and the last key."""
UNNAMED: Final = b"damaged-0x"
"""Followed by its key, this stands for a file whose name is lost."""


class Block(NamedTuple):
    """The result of reading one copy."""

    data: bytes
    is_good: bool


class Children(NamedTuple):
    """The elements directly below an inode."""

    found: dict[int, Copies]
    gaps: list[Range]
    """Keys whose block table no node can read."""


def leading(copies: Copies) -> Entry:
    """Return the entry that decides an element's version."""
    return next(iter(copies.values()))


def with_lenders(directory: Copies, others: Copies) -> Copies:
    """Add other directories, on nodes that lack this one, as sources of the files that they share with it."""
    return directory | {node: entry for node, entry in others.items() if node not in directory}


def identity(entry: Entry) -> tuple[object, ...]:
    """Return the fields that all copies of an element share. An inode's check code covers its node's own table."""
    return entry.type, entry.key, entry.mirror_tid, entry.length, entry.type == BrefType.DATA and entry.check


def super_root_entry(volume: Volume) -> Entry:
    """Return the super-root as of the volume's header."""
    return table_in(BrefType.VOLUME, bytes(volume.header.sroot))[0]


Read = Callable[[int, Entry], Awaitable[Block]]
"""Fetches a block from a node."""


class BlockSearch:
    """The last resort for a data block that is damaged in every copy of its file. Its first use reads all tables."""

    def __init__(self, read: Read, super_roots: Callable[[], Mapping[int, Entry]]) -> None:
        """Search the trees below the super-roots that a function returns at the first use."""
        self._read: Final = read
        self._super_roots: Final = super_roots
        self._places: dict[Hashable, list[tuple[int, Entry]]] | None = None

    async def content(self, wanted: Entry) -> bytes | None:
        """Return a good copy of a data block from any tree of any node, or None."""
        if self._places is None:
            self._places = await self._find_all()
        for node, entry in self._places.get(identity(wanted), ()):
            block = await self._read(node, entry)
            if block.is_good:
                return block.data
        return None

    async def _find_all(self) -> dict[Hashable, list[tuple[int, Entry]]]:
        places: dict[Hashable, list[tuple[int, Entry]]] = {}
        for node, super_root in self._super_roots().items():
            for entry in await _data_blocks_below(self._read, node, [super_root]):
                places.setdefault(identity(entry), []).append((node, entry))
        return places


async def _data_blocks_below(read: Read, node: int, tops: list[Entry]) -> list[Entry]:
    """Return each data block that readable tables lead to once, if a check code tells it from others."""
    found = []
    visited: set[int] = set()
    waiting = [*tops]
    while waiting:
        entry = waiting.pop()
        if entry.data_off in visited:
            continue
        visited.add(entry.data_off)
        if entry.type == BrefType.DATA:
            if entry.check != NO_CHECK:
                found.append(entry)
        elif (block := await read(node, entry)).is_good:
            waiting.extend(table_of(entry.type, block.data))
    return found


class Replicas:
    """A reader over several nodes."""

    def __init__(self, read: Read, search: BlockSearch | None = None) -> None:
        """Use ``read`` to fetch a block from a node, and ``search`` for data without a good copy in its own file."""
        self.read: Final = read
        self.search: Final = search

    @classmethod
    def of(cls, volumes: Mapping[int, Volume], poll: Callable[[], None] = lambda: None) -> "Replicas":
        """Read these volumes directly, noting damage in ``Volume.unreadable``. Nothing may write to them meanwhile."""

        async def read(node: int, entry: Entry) -> Block:
            poll()
            volume = volumes[node]
            try:
                data, error = await volume.read(entry)
            except ReadError as failure:
                volume.note_unreadable(_place_of(entry), failure)
                return Block(b"", False)
            if error:
                volume.note_unreadable(_place_of(entry))
            return Block(bytes(data), not error)

        def super_roots() -> dict[int, Entry]:
            return {node: super_root_entry(volume) for node, volume in volumes.items()}

        return cls(read, BlockSearch(read, super_roots))

    async def content(self, copies: Copies) -> bytes | None:
        """Return a good copy of a block, or None."""
        if not copies:
            return None
        content = await self._choose(copies)
        if content is None and self.search is not None and leading(copies).type == BrefType.DATA:
            return await self.search.content(leading(copies))
        return content

    async def _choose(self, copies: Copies) -> bytes | None:
        """Return the first good one of the given copies. All are read, so that damage is noticed early."""
        wanted = identity(leading(copies))
        blocks = [await self.read(node, entry) for node, entry in copies.items() if identity(entry) == wanted]
        return next((block.data for block in blocks if block.is_good), None)

    async def movable_blocks(self, node: int, root: Entry, files: Mapping[int, Copies]) -> dict[Hashable, Entry]:
        """Return by identity the data blocks of a node's directory that later ``files`` may hold under a new name.

        Two files of one commit can have blocks with one identity, and even with different content. Those are left out,
        so each block that is returned is the very one that was moved.
        """
        own_files = (await self.children({node: root})).found
        changed = [
            copies[node]
            for key, copies in own_files.items()
            if key not in files or identity(leading(files[key])) != identity(copies[node])
        ]
        blocks = await _data_blocks_below(self.read, node, changed)
        counts = Counter(map(identity, blocks))
        return {identity(entry): entry for entry in blocks if counts[identity(entry)] == 1}

    async def children(self, copies: Copies, first: int = 0, last: int = KEY_MAX) -> Children:
        """Merge the nodes' tables below an inode, within a range of keys.

        Only the copies at the leading version say which elements exist, so they are read first. Other versions add
        copies of those elements. A range is a gap only if no copy at the leading version can read it.
        """
        tid = leading(copies).mirror_tid
        found: dict[int, Copies] = {}
        gaps = [(first, last)]
        for node, top in sorted(copies.items(), key=lambda item: item[1].mirror_tid != tid):
            entries, unread = await self._below(node, top, first, last)
            if top.mirror_tid == tid:
                gaps = _intersection(gaps, unread)
                found = {entry.key: {node: entry} for entry in entries} | found
            for entry in entries:
                if entry.key in found and identity(leading(found[entry.key])) == identity(entry):
                    found[entry.key][node] = entry
        return Children(dict(sorted(found.items())), gaps)

    async def _below(self, node: int, top: Entry, first: int, last: int) -> tuple[list[Entry], list[Range]]:
        """Return one node's elements below an inode, and the ranges of keys whose table it cannot read."""
        entries: list[Entry] = []
        unread: list[Range] = []
        tables = [top]
        while tables:
            table = tables.pop()
            block = await self.read(node, table)
            if not block.is_good:
                unread.append((first, last) if table is top else (table.key, table.last))
                continue
            for entry in table_of(table.type, block.data).between(first, last):
                if entry.type == BrefType.INDIRECT:
                    tables.append(entry)
                else:
                    entries.append(entry)
        return entries, unread

    async def roots(self, super_roots: Mapping[int, Entry]) -> dict[int, Copies]:
        """Return every node's PFS roots by key, whatever their versions."""
        roots: dict[int, Copies] = {}
        for node, top in super_roots.items():
            entries, _ = await self._below(node, top, DIRHASH_VISIBLE, KEY_MAX)
            for entry in entries:
                roots.setdefault(entry.key, {})[node] = entry
        return roots

    async def name(self, copies: Copies) -> bytes:
        """Return an inode's name. The key is a hash of the name, so it can confirm one from a damaged inode."""
        if (content := await self.content(copies)) is not None:
            return InodeData.read(content).name
        key = leading(copies).key
        for node, entry in copies.items():
            if data := (await self.read(node, entry)).data:
                for name in _near(InodeData.read(data).name):
                    if dirhash(name) | DIRHASH_LOMASK == key | DIRHASH_VISIBLE | DIRHASH_LOMASK:
                        return name
        return UNNAMED + b"%x" % key

    async def find(self, directory: Copies, name: bytes) -> Copies:
        """Return a file's inode, which may be damaged. Raises NotFoundError, DamagedError."""
        found, gaps = await self.children(directory, dirhash(name), dirhash(name) | DIRHASH_LOMASK)
        if name.startswith(UNNAMED):
            with tolerate(ValueError):
                key = int(name.removeprefix(UNNAMED), 16) | DIRHASH_VISIBLE
                found |= (await self.children(directory, key, key)).found
        names = {await self.name(copies): copies for copies in found.values()}
        for candidate in (name, *(UNNAMED + b"%x" % key for key in found)):
            if candidate in names:
                return names[candidate]
        if gaps:
            raise DamagedError(f"the directory block for {shown(name)} is damaged on every node present")
        raise NotFoundError(f"there is no {shown(name)}")

    async def inode(self, file: Copies) -> bytes:
        """Return the block of a file's inode. Raises DamagedError."""
        if (content := await self.content(file)) is None:
            raise _damaged(await self.name(file), "its inode")
        return content

    async def pieces(self, file: Copies, first: int = 0, last: int = KEY_MAX) -> AsyncIterator[bytes]:
        """Yield a file's content block by block. Raises DamagedError.

        first, last: the offset of the first block, and of any byte in the last one.
        """
        content = await self.inode(file)
        inode = InodeData.read(content)
        if is_direct(content):
            yield content[TABLE_AT + first : TABLE_AT + inode.size]
            return
        blocks, gaps = await self.children(file, first, last)
        if gaps:
            raise _damaged(inode.name, "its block table")
        for offset in range(first, min(inode.size, last + 1), BLOCK_BYTES):
            data = await self.content(blocks[offset]) if offset in blocks else b""
            if data is None:
                raise _damaged(inode.name, f"the block at byte {offset}")
            length = min(BLOCK_BYTES, inode.size - offset)
            yield data[:length].ljust(length, b"\0") if offset in blocks else hole_of(length)


def _intersection(ranges: list[Range], others: list[Range]) -> list[Range]:
    return [
        (max(first, other_first), min(last, other_last))
        for first, last in ranges
        for other_first, other_last in others
        if first <= other_last and other_first <= last
    ]


def _place_of(entry: Entry) -> str:
    return f"{BrefType(entry.type).name.lower()} {entry.key:#x} at block {entry.offset:#x}"


def _damaged(name: bytes, part: str) -> DamagedError:
    return DamagedError(
        f"{shown(name)} is damaged: no node that was read has a good copy of {part}; "
        "reconnect or read the other nodes, and if none has one, remove or overwrite the file"
    )


def _near(name: bytes) -> Iterator[bytes]:
    """Yield the name, then all names that differ from it in one byte."""
    yield name
    for index in range(len(name)):
        yield from (name[:index] + bytes([byte]) + name[index + 1 :] for byte in range(1, 256))
