"""Look at a node's trees between two steps. This takes no lock, and no planned failure strikes in it."""

from collections.abc import Sequence

from hammer2_cluster.original.modifying import TABLE
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.store.tree.blockref import Entry, offset_of, size_of
from hammer2_cluster.store.tree.chain import StoredChain
from hammer2_cluster.store.tree.inode_data import is_direct
from hammer2_cluster.store.tree.volume import entries_in
from hammer2_spec.vocabulary import BrefType, ChainFlag


def content_of(disks: Sequence[Disk], chain: StoredChain) -> bytes | bytearray:
    """Return a chain's content, from the memory or else from the disk."""
    if chain.content is not None:
        return chain.content
    return disks[chain.volume.hmp].block_at(offset_of(chain.bref.data_off), chain.bytes)


def flushed_table_of(disks: Sequence[Disk], inode: StoredChain) -> bytes | None:
    """Return the block table that was last written for an inode, or None if there is none."""
    data_off = inode.flushed_off if inode.flags & ChainFlag.MODIFIED else inode.bref.data_off
    if not data_off:
        return None
    block = disks[inode.volume.hmp].block_at(offset_of(data_off), size_of(data_off))
    return None if is_direct(block) else block[TABLE]


def has_elements(disks: Sequence[Disk], table: StoredChain, first: int, last: int) -> bool:
    """Return whether an element below a table has a key in a range. An emptied indirect block is no element."""

    def has_one_at(entry: Entry, chain: StoredChain | None) -> bool:
        if entry.last < first or last < entry.key:
            return False
        if entry.type != BrefType.INDIRECT:
            return True
        if chain is not None:
            return has_elements(disks, chain, first, last)
        block = disks[table.volume.hmp].block_at(entry.offset, entry.length)
        return any(has_one_at(child, None) for child in entries_in(entry.type, block))

    entries = [*entries_in(table.bref.type, content_of(disks, table)), *map(StoredChain.entry, table.children.all())]
    return any(has_one_at(entry, table.children.get(entry.key)) for entry in entries)
