"""Look at a node's trees between two steps. This takes no lock, and no planned failure strikes in it."""

from collections.abc import Iterator, Sequence

from hammer2_cluster.original.modifying import TABLE
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.storage.tree.blockref import Entry, offset_of, size_of
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.inode_data import is_direct
from hammer2_cluster.storage.tree.volume import entries_in
from hammer2_spec.vocabulary import KEY_MAX, BrefType, ChainFlag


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
    """Return whether an element below a table has a key in a range."""
    return next(element_keys(disks, table, first, last), None) is not None


def element_keys(disks: Sequence[Disk], table: StoredChain, first: int = 0, last: int = KEY_MAX) -> Iterator[int]:
    """Yield the keys of the elements below a table that overlap a range. No indirect block is one."""

    def keys_at(entry: Entry, chain: StoredChain | None) -> Iterator[int]:
        if entry.last < first or last < entry.key:
            return
        if entry.type != BrefType.INDIRECT:
            yield entry.key
        elif chain is not None:
            yield from element_keys(disks, chain, first, last)
        else:
            for child in entries_in(entry.type, disks[table.volume.hmp].block_at(entry.offset, entry.length)):
                yield from keys_at(child, None)

    stored = entries_in(table.bref.type, content_of(disks, table))
    for entry in {entry.key: entry for entry in (*stored, *map(StoredChain.entry, table.children.all()))}.values():
        yield from keys_at(entry, table.children.get(entry.key))
