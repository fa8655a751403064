"""hammer2_chain_create and hammer2_chain_rename, and the insertion of indirect blocks."""

from collections import Counter
from collections.abc import Sequence
from errno import ENOSPC
from typing import Final, NamedTuple

from hammer2_cluster.core import contracts
from hammer2_cluster.original.elements import inode_of
from hammer2_cluster.original.objects import Blockref, ClusterItem, Pfs
from hammer2_cluster.storage.device.device import FullError
from hammer2_cluster.storage.tree.blockref import last_key
from hammer2_cluster.storage.tree.chain import INODE_CAPACITY, StoredChain
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.deletion import delete
from hammer2_cluster.storage.tree.lookup import first_entry, move_to_table_of, stored
from hammer2_cluster.storage.tree.modification import modify, renew, set_modified, set_update, setflush
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import BLOCKREF_BYTES, BrefFlag, BrefType, ChainFlag, Delete, Error, Insert

NO_SPACE: Final = ENOSPC
"""The error of create on a full volume. The 2015 error codes have none for this."""
KEY_SPACE_BITS: Final = 64


class Range(NamedTuple):
    """Keys key .. key + 2^keybits - 1."""

    key: int
    keybits: int

    def __contains__(self, key: object) -> bool:
        return isinstance(key, int) and self.key <= key <= last_key(self.key, self.keybits)


@contracts.require(lambda key, keybits: key >= 0 and 0 <= keybits <= 64, costly=True)
@contracts.ensure(
    lambda key, keybits, result: result.key <= key <= last_key(result.key, keybits) == last_key(*result), costly=True
)
@contracts.ensure(lambda keybits, result: result.key % 2**keybits == 0, costly=True)
def aligned(key: int, keybits: int) -> Range:
    """Return the aligned range of 2^keybits keys that contains ``key``."""
    return Range(key >> keybits << keybits, keybits)


def capacity_of(kind: int, size: int) -> int:
    """Return the number of entries in the table of a block of this type and size."""
    return size // BLOCKREF_BYTES if kind == BrefType.INDIRECT else INODE_CAPACITY


def _capacity(parent: StoredChain) -> int:
    return capacity_of(parent.bref.type, parent.bytes)


def live_ranges(parent: StoredChain) -> list[Range]:
    """Return the key ranges of a parent's live entries, both in its table and in memory only."""
    mapped = [Range(entry.key, entry.keybits) for entry in parent.table()]
    unmapped = [chain.bref for chain in parent.children.all() if not chain.flags & ChainFlag.BMAPPED]
    return mapped + [Range(bref.key, bref.keybits) for bref in unmapped]


def range_to_move(entries: Sequence[Range], new: Range, capacity: int, room_above: int, limit: int) -> Range:
    """Choose the range of keys that a new indirect block takes over from a full parent.

    The range contains at least two entries, so that the parent gains a free slot, and no more than fit in the block,
    counting the new entry. Data blocks are sequential, so their range is as wide as the block can describe. Name hashes
    are scattered, so their range is chosen to leave the parent about half full of indirect blocks.

    Args:
        entries: the parent's entries.
        new: the entry that does not fit.
        capacity: the number of entries in the indirect block.
        room_above: the number of entries in the parent.
        limit: the largest keybits of a range below the parent.
    """
    lowest = min(new.key, *(entry.key for entry in entries))
    highest = max(last_key(*new), *(last_key(*entry) for entry in entries))
    span_bits = (lowest ^ highest).bit_length()
    smallest_keybits = min(new.keybits, *(entry.keybits for entry in entries))
    if smallest_keybits > 0:
        keybits = smallest_keybits + capacity.bit_length() - 1
    else:
        keybits = span_bits - (room_above.bit_length() - 2)
    keybits = max(smallest_keybits + 1, min(keybits, limit))
    while True:
        buckets = Counter(aligned(entry.key, keybits) for entry in entries if entry.keybits < keybits)
        best = max(sorted(buckets), key=lambda bucket: buckets[bucket], default=new)
        moved = buckets[best] + (new.key in best)
        if buckets[best] < 2:
            keybits += 1
        elif moved > capacity:
            keybits -= 1
        else:
            return best


async def insert_indirect(item: ClusterItem, new: Range) -> None:
    """Move some entries of a full parent to a new indirect block.

    Afterwards the slot holds the block where the new key belongs. Raises FullError without changing anything.
    """
    parent = stored(item)
    volume = parent.volume
    radix = volume.header.indirect_radix
    capacity = capacity_of(BrefType.INDIRECT, 1 << radix)
    limit = parent.bref.keybits - 1 if parent.bref.type == BrefType.INDIRECT else KEY_SPACE_BITS
    span = range_to_move(live_ranges(parent), new, capacity, _capacity(parent), limit)
    volume.must_have_room((1 << radix) + volume.cost_of_path(parent))
    await modify(parent)
    if parent.error:
        raise FullError(f"{parent.name} cannot be modified")
    bref = Blockref(BrefType.INDIRECT, parent.bref.methods, keybits=span.keybits, key=span.key)
    indirect = await _new_chain(volume, bref, 1 << radix, parent.pmp)
    _move_entries(parent, indirect, span)
    volume.put_below(parent, indirect)
    setflush(parent)
    if new.key in span:
        item.chain = indirect
        volume.unlock(parent)
    else:
        volume.unlock(indirect)


def _move_entries(parent: StoredChain, indirect: StoredChain, span: Range) -> None:
    """Move the table entries and in-memory chains of a range below the indirect block."""
    volume = parent.volume
    above = parent.table()
    below = indirect.table()
    index = above.first_from(span.key)
    while index < len(above) and above[index].key in span:
        below.insert(above.remove(index))
    for chain in parent.children.all():
        if chain.bref.key in span:
            parent.children.remove(chain)
            volume.put_below(indirect, chain)
            if chain.flags & ChainFlag.ONFLUSH or chain.flags & ChainFlag.UPDATE:
                setflush(indirect)


async def _new_chain(volume: Volume, bref: Blockref, size: int, pmp: Pfs | None) -> StoredChain:
    """Allocate a zeroed, locked chain with one reference for the caller. Raises FullError."""
    bref.data_off = volume.allocate(size.bit_length() - 1)
    chain = StoredChain(
        volume.new_id(), bref, size, ChainFlag.INITIAL | ChainFlag.ALLOCATED, hmp=volume.hmp, pmp=pmp, volume=volume
    )
    chain.data = bytearray(size)
    volume.ref(chain)
    chain.lock.try_acquire(volume.waiting, False)  # no other client knows the chain yet
    chain.locks += 1
    set_modified(chain)
    set_update(chain)
    return chain


async def create(
    item: ClusterItem, child: StoredChain | None, pmp: Pfs | None, bref: Blockref, size: int, flags: int = 0
) -> tuple[int, StoredChain | None]:
    """Attach the detached ``child``, or a new chain of ``size`` bytes, with the type, key and keybits of ``bref``.

    Returns an Error or NO_SPACE, and the chain.
    """
    parent = stored(item)
    volume = parent.volume
    if parent.error or (child is not None and child.flags & ChainFlag.DESTROY):
        return Error.IO, child
    new = Range(bref.key, bref.keybits)
    last = last_key(*new)
    await move_to_table_of(item, new.key, last)
    if not await _remove_emptied_tables(stored(item), new.key, last):
        return Error.IO, child
    try:
        while len(stored(item).table()) + stored(item).children.unmapped() >= _capacity(stored(item)):
            await insert_indirect(item, new)
        parent = stored(item)
        volume.must_have_room((size if child is None else 0) + volume.cost_of_path(parent))
        if child is None:
            bref.methods = inode_of(parent).bref.methods  # the indirect blocks differ between nodes
            child = await _new_chain(volume, bref, size, pmp)
        else:
            child.bref.key, child.bref.keybits = new
    except FullError:
        return NO_SPACE, child
    _attach(parent, child, pmp, flags)
    return Error.NONE, child


async def _remove_emptied_tables(parent: StoredChain, first: int, last: int) -> bool:
    """Delete the indirect blocks within a range of free keys, and return whether all tables could be read.

    Such a block would stay until the next flush. Raises ValueError if a key is taken.
    """
    while not parent.error and (table := first_entry(parent, first, last)) is not None:
        if table.bref.type != BrefType.INDIRECT:
            raise ValueError(f"a chain at {first:#x} overlaps one at {table.bref.key:#x}")
        async with parent.volume.locked(table):
            if not await _remove_emptied_tables(table, first, last):
                return False
            await delete(parent, table, Delete.PERMANENT)
    return not parent.error


def _attach(parent: StoredChain, child: StoredChain, pmp: Pfs | None, flags: int) -> None:
    """Attach a chain in memory, leaving its content and MODIFIED flag unchanged."""
    volume = parent.volume
    child.pmp = pmp
    child.flags &= ~(ChainFlag.DELETED | ChainFlag.BMAPPED | ChainFlag.BMAPUPD | ChainFlag.PFSBOUNDARY)
    child.bref.flags &= ~BrefFlag.PFSROOT
    if flags & Insert.PFSROOT:
        child.bref.flags |= BrefFlag.PFSROOT
    volume.detached.discard(child)
    volume.put_below(parent, child)
    set_update(child)
    setflush(child)


async def rename(
    item: ClusterItem, chain: StoredChain, bref: Blockref | None, flags: int, content: Content = Content.FILES
) -> None:
    """Attach a detached chain, with the key of ``bref`` if given. The next flush gives it a new tid."""
    where = bref or chain.bref
    target = Blockref(chain.bref.type, key=where.key, keybits=where.keybits)
    error, _ = await create(item, chain, chain.pmp, target, chain.bytes, flags)
    if error:
        chain.volume.fail(FullError(f"{chain.name} cannot be attached"))
    else:
        await renew(chain, content)
