"""Read what a node holds, without the port, and without a call that could fail or change anything."""

from typing import Any, NamedTuple

from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.check_codes import matches
from hammer2_cluster.storage.tree.freemap import RESERVED
from hammer2_cluster.storage.tree.inode_data import TABLE_AT
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, HEADER_COUNT, UNIT_BYTES, header_offset
from hammer2_cluster.storage.tree.volume import Volume, entries_in
from hammer2_cluster.storage.tree.volume_header import VolumeHeader
from hammer2_proofs.plain.disks.drives import Drive
from hammer2_proofs.plain.disks.example import real_disks
from hammer2_proofs.plain.disks.model import Path
from hammer2_spec.vocabulary import BrefType


class Element(NamedTuple):
    """An inode or a data block. Unlike the indirect blocks, these are equal on all unmarked nodes."""

    tid: int
    data: bytes
    children: dict[int, "Element"]


class Contents:
    """The PFS of one node: its chains in memory, and its disk below those."""

    def __init__(self, root: StoredChain, drive: Drive) -> None:
        self._drive = drive
        self._volume = root.volume
        self.blocks: list[Entry] = []
        top: dict[int, Element] = {}
        self._visit(root.entry(), root, top)
        self.root = top[root.bref.key]

    def _visit(self, entry: Entry, chain: StoredChain | None, siblings: dict[int, Element]) -> None:
        self.blocks.append(entry)
        data: bytes | bytearray | None = None if chain is None else chain.content
        if data is None:
            data = self._drive.block_at(entry.offset, entry.length)
            assert matches(entry.methods, entry.check, data), "no write may change a block that is in use"
            assert chain or self._volume.freemap.count(entry.data_off), "a block that is in use must be allocated"
        if entry.type != BrefType.INDIRECT:
            own = data[:TABLE_AT] if entry.type == BrefType.INODE else data
            siblings[entry.key] = Element(entry.mirror_tid, bytes(own), {})
            siblings = siblings[entry.key].children
        in_memory = {child.bref.key: child for child in chain.children.all()} if chain else {}
        stored = {child.key: child for child in entries_in(entry.type, data)}
        for key in sorted(stored.keys() | in_memory.keys()):
            child = in_memory.get(key)
            self._visit(stored[key] if child is None else child.entry(), child, siblings)


def newest_generation(drive: Drive) -> int:
    """Return that of the volume headers, as a read would find them."""
    headers = [VolumeHeader.unpack(drive.block_at(header_offset(slot), HEADER_BYTES)) for slot in range(HEADER_COUNT)]
    return max(header.generation for header in headers if header)


def used_bytes(volume: Volume) -> int:
    """Return what the freemap has allocated to the last flush."""
    counts = volume.freemap.counts
    return (len(counts) - counts.count(0) - counts.count(RESERVED)) * UNIT_BYTES


def files_in(root: Element) -> tuple[dict[Path, bytes | None], int]:
    """Return the tree that the elements stand for, and the number of inodes to which no path leads."""
    tree: dict[Path, bytes | None] = {(): None}
    hidden = 0
    directories: list[tuple[Path, Element]] = [((), root)]
    for path, directory in directories:  # the list grows during the loop
        named = [(_inode_in(each), key, each) for key, each in directory.children.items() if key]
        newest = {inode.name_at(key): (inode, each) for inode, key, each in sorted(named, key=lambda it: it[0].version)}
        hidden += len(directory.children) - len(newest)
        for name, (inode, element) in newest.items():
            if inode.is_file:
                tree[*path, name] = b"".join(block.data for block in element.children.values())[: inode.size]
            else:
                tree[*path, name] = None
                directories.append(((*path, name), element))
    return tree, hidden


def _inode_in(element: Element) -> Any:
    return real_disks.inodes.Inode.unpack(element.data)
