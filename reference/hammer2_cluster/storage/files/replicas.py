"""Read a flushed tree from the disks of several nodes, taking each block from any copy that passes its check code.

Block tables differ between nodes, so copies are matched by key and tid, never by their place on the disk.
A part that no copy of the wanted version can read may come from another version, through ``lenders``.
"""

from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import DamagedError, NotFoundError
from hammer2_cluster.core.interruptions import tolerate
from hammer2_cluster.core.unknown import UNKNOWN, Unknown, read_twice
from hammer2_cluster.storage.device.device import ReadError
from hammer2_cluster.storage.files.blocks import (
    Block,
    Gap,
    Read,
    Unreadable,
    below,
    block_of,
    common_gaps,
    file_id,
    identity,
    remains_of,
)
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES, hole_of
from hammer2_cluster.storage.files.lenders import Disk, Lenders
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.inode_data import TABLE_AT, FileId, InodeData, is_direct
from hammer2_cluster.storage.tree.lineage import committed_tid
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import DIRHASH_LOMASK, DIRHASH_VISIBLE, KEY_MAX, BrefType

Copies = dict[int, Entry]
"""One element by node. The first entry decides its version; other versions only lend the blocks that they share."""
Range = tuple[int, int]
"""The first and the last key."""
UNNAMED: Final = b"damaged-0x"
"""Followed by its key, this stands for a file whose name is lost."""


Elements = dict[int, Copies]
"""All elements directly below an inode, or in a range of its keys, by key."""


@dataclass(frozen=True, slots=True)
class Incomplete(Unknown):
    """The elements below an inode, of which some are unknown."""

    readable: Elements
    gaps: list[Gap]
    """The keys whose block table could not be read."""


def readable_part(elements: Elements | Incomplete) -> Elements:
    """Return the elements that are certainly there. Nothing may be concluded from a key that the result lacks."""
    return elements.readable if isinstance(elements, Incomplete) else elements


def gaps_in(elements: Elements | Incomplete) -> list[Gap]:
    """Return the ranges in which elements may be missing."""
    return elements.gaps if isinstance(elements, Incomplete) else []


def at_key(elements: Elements | Incomplete, key: int) -> Copies | Unknown | None:
    """Return the element at a key, or None if there is certainly none."""
    if (copies := readable_part(elements).get(key)) is not None:
        return copies
    return UNKNOWN if any(gap.first <= key <= gap.last for gap in gaps_in(elements)) else None


class Layout(NamedTuple):
    """One version of a file, short of its data blocks."""

    inode: InodeData
    owner: FileId | None
    blocks: dict[int, Copies]
    embedded: bytes | None
    """The content, if the inode holds it."""


def leading(copies: Copies) -> Entry:
    """Return the entry that decides an element's version."""
    return next(iter(copies.values()))


def with_lenders(directory: Copies, others: Copies) -> Copies:
    """Add other directories, on nodes that lack this one, as sources of the files that they share with it."""
    return directory | {node: entry for node, entry in others.items() if node not in directory}


def without_outvoted(blocks: Mapping[int, Block]) -> dict[int, Block]:
    """Count a copy of a data block as damaged if more copies have other content, although all pass the check code."""
    good = [block for block in blocks.values() if isinstance(block, bytes)]
    if all(block == good[0] for block in good[1:]):
        return dict(blocks)
    votes = Counter(good)
    most = max(votes.values())
    return {
        node: block if isinstance(block, Unreadable) or votes[block] == most else Unreadable(block)
        for node, block in blocks.items()
    }


class Replicas:
    """A reader over several nodes."""

    def __init__(self, read: Read, lenders: Lenders | None = None) -> None:
        """Use ``read`` to fetch a block from a node, and ``lenders`` for the parts without a good copy."""
        self.read: Final = read
        self.lenders: Final = lenders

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
                return Unreadable()
            if error:
                volume.note_unreadable(_place_of(entry))
            return block_of(data, error)

        def disks() -> dict[int, Disk]:
            return {node: Disk.of(volume) for node, volume in volumes.items()}

        return cls(read, Lenders(read, disks, lambda node: committed_tid(volumes[node])))

    def rereading(self) -> "Replicas":
        """Return a reader that gives each block a second attempt, so that one passing error stops no call."""
        return Replicas(lambda node, entry: read_twice(self.read, node, entry), self.lenders)

    async def content(self, copies: Copies, file: FileId | None = None) -> Block:
        """Return a good copy of a block. For a data block, other versions of ``file`` are searched too."""
        content = await self._choose(copies)
        if isinstance(content, bytes) or self.lenders is None or file is None or leading(copies).type != BrefType.DATA:
            return content
        return await self.lenders.block(file, leading(copies))

    async def _choose(self, copies: Copies) -> Block:
        """Return the first good one of the given copies. All are read, so that damage is noticed early."""
        wanted = identity(leading(copies))
        blocks = {node: await self.read(node, entry) for node, entry in copies.items() if identity(entry) == wanted}
        if leading(copies).type == BrefType.DATA:
            blocks = without_outvoted(blocks)
        return next((block for block in blocks.values() if isinstance(block, bytes)), Unreadable())

    async def id_of(self, inode: Copies) -> FileId | None:
        """Return the id by which other versions of a file can lend blocks, or None if none can."""
        content = await self.content(inode)
        if isinstance(content, Unreadable):
            return None
        return file_id(leading(inode).key, leading(inode).mirror_tid, content)

    async def element(self, directory: Copies, key: int) -> Copies | Unknown | None:
        """Return the element at a key below an inode, or None if there is none."""
        return at_key(await self.children(directory, key, key), key)

    async def children(self, copies: Copies, first: int = 0, last: int = KEY_MAX) -> Elements | Incomplete:
        """Merge the nodes' tables below an inode, within a range of keys.

        The copies at the leading version say which elements exist, and a lender where none of them can. Other
        versions add copies of those elements.
        """
        top = leading(copies)
        parts = {node: await below(self.read, node, inode, first, last) for node, inode in copies.items()}
        holders = [node for node, inode in copies.items() if inode.mirror_tid == top.mirror_tid]
        deciding = [(node, entry) for node in holders for entry in parts[node].elements]
        unread = [Gap(first, last, holders[0], top.mirror_tid)]
        for node in holders:
            unread = common_gaps(unread, parts[node].gaps)
        gaps = []
        for gap in unread:
            if self.lenders is None:
                gaps.append(gap)
            else:
                loan = await self.lenders.fill(top, await self.id_of(copies), gap)
                deciding += loan.elements
                gaps += loan.gaps
        found: dict[int, Copies] = {}
        for node, entry in deciding:
            found.setdefault(entry.key, {node: entry})
        for node, entry in (*deciding, *((node, entry) for node, part in parts.items() for entry in part.elements)):
            if entry.key in found and identity(leading(found[entry.key])) == identity(entry):
                found[entry.key][node] = entry
        found = dict(sorted(found.items()))
        return Incomplete(found, gaps) if gaps else found

    async def roots(self, super_roots: Mapping[int, Entry], first: int = DIRHASH_VISIBLE) -> Elements | Incomplete:
        """Return every node's PFS roots from a first key on, whatever their versions. Each gap is one node's."""
        roots: Elements = {}
        gaps = []
        for node, top in super_roots.items():
            part = await below(self.read, node, top, first, KEY_MAX)
            gaps += part.gaps
            for entry in part.elements:
                roots.setdefault(entry.key, {})[node] = entry
        return Incomplete(roots, gaps) if gaps else roots

    async def name(self, copies: Copies) -> bytes:
        """Return an inode's name. The key is a hash of the name, so it can confirm one from a damaged inode."""
        if isinstance(content := await self.content(copies), bytes):
            return InodeData.read(content).name
        key = leading(copies).key
        for node, entry in copies.items():
            if data := remains_of(await self.read(node, entry)):
                for name in _near(InodeData.read(data).name):
                    if dirhash(name) | DIRHASH_LOMASK == key | DIRHASH_VISIBLE | DIRHASH_LOMASK:
                        return name
        return UNNAMED + b"%x" % key

    async def find(self, directory: Copies, name: bytes) -> Copies:
        """Return a file's inode, which may be damaged. Raises NotFoundError, DamagedError."""
        candidates = await self.children(directory, dirhash(name), dirhash(name) | DIRHASH_LOMASK)
        found = readable_part(candidates)
        if name.startswith(UNNAMED):
            with tolerate(ValueError):
                key = int(name.removeprefix(UNNAMED), 16) | DIRHASH_VISIBLE
                found |= readable_part(await self.children(directory, key, key))
        names = {await self.name(copies): copies for copies in found.values()}
        if name in names:
            return names[name]
        if nameless := [made_up for made_up in (UNNAMED + b"%x" % key for key in found) if made_up in names]:
            if len(nameless) > 1:
                entries = ", ".join(map(shown, nameless))
                raise DamagedError(f"{shown(name)} may be any of the damaged entries {entries}; remove those")
            return names[nameless[0]]
        if isinstance(candidates, Incomplete):
            raise DamagedError(
                f"the directory block for {shown(name)} is damaged on every node that has its last change; "
                "reconnect the other nodes, and if none has it, remove the entry that ls names"
            )
        raise NotFoundError(f"there is no {shown(name)}")

    async def inode(self, file: Copies) -> bytes:
        """Return the block of a file's inode. Raises DamagedError."""
        if isinstance(content := await self.content(file), Unreadable):
            raise _damaged(await self.name(file), "its inode")
        return content

    async def is_whole(self, file: Copies) -> bool:
        """Return whether every block of a file can be read."""
        if isinstance(blocks := await self.children(file), Incomplete):
            return False
        owner = await self.id_of(file)
        for block in blocks.values():
            if isinstance(await self.content(block, owner), Unreadable):
                return False
        return owner is not None

    async def pieces(self, file: Copies, first: int = 0, last: int = KEY_MAX) -> AsyncIterator[bytes]:
        """Yield a file's content block by block. Raises DamagedError.

        first, last: the offset of the first block, and of any byte in the last one.
        """
        async for piece in self.pieces_in(await self.layout(file, first, last), first, last):
            yield piece

    async def layout(self, file: Copies, first: int = 0, last: int = KEY_MAX) -> Layout:
        """Read a file's inode, and its table within a range of offsets. Raises DamagedError."""
        content = await self.inode(file)
        inode = InodeData.read(content)
        if is_direct(content):
            return Layout(inode, None, {}, content[TABLE_AT : TABLE_AT + inode.size])
        if isinstance(blocks := await self.children(file, first, last), Incomplete):
            raise _damaged(inode.name, "its block table")
        return Layout(inode, file_id(leading(file).key, leading(file).mirror_tid, content), blocks, None)

    async def pieces_in(self, layout: Layout, first: int = 0, last: int = KEY_MAX) -> AsyncIterator[bytes]:
        """Like ``pieces``, for a layout that has been read."""
        inode, owner, blocks, embedded = layout
        if embedded is not None:
            yield embedded[first:]
            return
        for offset in range(first, min(inode.size, last + 1), BLOCK_BYTES):
            data = await self.content(blocks[offset], owner) if offset in blocks else b""
            if isinstance(data, Unreadable):
                raise _damaged(inode.name, f"the block at byte {offset}")
            length = min(BLOCK_BYTES, inode.size - offset)
            yield data[:length].ljust(length, b"\0") if offset in blocks else hole_of(length)


def _place_of(entry: Entry) -> str:
    return f"{BrefType(entry.type).name.lower()} {entry.key:#x} at block {entry.offset:#x}"


def _damaged(name: bytes, part: str) -> DamagedError:
    return DamagedError(
        f"{shown(name)} is damaged: no node that was read has a good copy of {part}; "
        "reconnect or read the other nodes, and if none has one, remove or overwrite the file; "
        "a snapshot may have an older copy"
    )


def _near(name: bytes) -> Iterator[bytes]:
    """Yield the name, then all names that differ from it in one byte."""
    yield name
    for index in range(len(name)):
        yield from (name[:index] + bytes([byte]) + name[index + 1 :] for byte in range(1, 256))
