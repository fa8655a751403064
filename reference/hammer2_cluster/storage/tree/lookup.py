"""hammer2_chain_lookup and hammer2_chain_next. In-memory chains take precedence over table entries."""

from hammer2_cluster.core.outcomes import KernelPanic
from hammer2_cluster.original.objects import ClusterItem
from hammer2_cluster.storage.tree.blockref import last_key
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.inode_data import is_direct
from hammer2_spec.vocabulary import KEY_MAX, BrefType, Lookup, Resolve


def stored(item: ClusterItem) -> StoredChain:
    """Return the chain in a slot. Raises KernelPanic if it is empty."""
    if not isinstance(item.chain, StoredChain):
        raise KernelPanic("no_stored_chain")
    return item.chain


def first_entry(parent: StoredChain, beg: int, end: int) -> StoredChain | None:
    """Return the parent's lowest live entry that overlaps beg..end, as an unreferenced in-memory chain.

    Deleted entries are neither in the table nor among the children.
    """
    table = parent.table()
    index = table.first_from(beg)
    mapped = table[index] if index < len(table) else None
    in_memory = parent.children.first_from(beg)
    if in_memory is not None and (mapped is None or in_memory.bref.key <= mapped.key):
        return in_memory if in_memory.bref.key <= end else None
    if mapped is None or mapped.key > end:
        return None
    return parent.volume.child_of(parent, mapped)


def _covers(parent: StoredChain, key: int) -> bool:
    return parent.bref.type != BrefType.INDIRECT or parent.bref.key <= key <= parent.last


async def _climb(item: ClusterItem, how: int) -> None:
    """Move the slot, and its lock, from an indirect block to its parent."""
    chain = stored(item)
    volume = chain.volume
    while (above := chain.parent) is not None:
        volume.ref(above)
        volume.unlock(chain)
        await volume.lock(above, (how & Resolve.SHARED) | Resolve.NEVER | Resolve.NOREF)
        item.chain = chain = above
        await volume.load(above)  # only now: a read can time out, and the caller then unlocks the slot
        if _is_live(above):
            return
    raise KernelPanic("indirect_without_parent")


def _is_live(chain: StoredChain) -> bool:
    """Return whether a chain is still attached. It may have been deleted while its lock was awaited."""
    return chain.parent is not None or chain.bref.type in (BrefType.VOLUME, BrefType.INODE)


async def _descend(item: ClusterItem, child: StoredChain, how: int) -> None:
    """Move the slot, and its lock, to an indirect block below it."""
    parent = stored(item)
    await parent.volume.lock(child, how)
    parent.volume.unlock(parent)
    item.chain = child


async def move_to_table_of(item: ClusterItem, first: int, last: int) -> None:
    """Move the slot to the deepest table that covers a range of keys, or to a damaged one on the way."""
    while not (_covers(stored(item), first) and _covers(stored(item), last)):
        await _climb(item, Resolve.ALWAYS)
    while not stored(item).error and (child := first_entry(stored(item), first, last)) is not None:
        if child.bref.type != BrefType.INDIRECT or not (_covers(child, first) and _covers(child, last)):
            return
        await _descend(item, child, Resolve.ALWAYS)


async def _as_asked(chain: StoredChain, flags: int) -> StoredChain:
    """Reference and lock a result."""
    if flags & Lookup.NOLOCK:
        chain.volume.ref(chain)
        return chain
    shared = Resolve.SHARED if flags & Lookup.SHARED else 0
    wanted = Resolve.ALWAYS
    if flags & Lookup.NODATA:
        wanted = Resolve.NEVER
    elif not flags & Lookup.ALWAYS:
        wanted = Resolve.MAYBE
    await chain.volume.lock(chain, wanted | shared)
    return chain


async def lookup(
    item: ClusterItem, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[StoredChain | None, int]:
    """Find the first entry in a range of keys, as ChainLayer.lookup specifies.

    A damaged block on the path stays in the slot with its error, and nothing is found. Raises KernelPanic if the parent
    was locked without its data.
    """
    how = Resolve.ALWAYS | (Resolve.SHARED if flags & Lookup.SHARED else 0)
    while not _covers(stored(item), key_beg):  # the end of the range is handled below
        await _climb(item, how)
    beg = key_beg
    while True:
        parent = stored(item)
        if parent.error:
            return None, key_next
        if parent.data is None:
            raise KernelPanic("lookup_without_data")
        if parent.bref.type == BrefType.INODE and is_direct(parent.data):
            return await _as_asked(parent, flags), (key_end + 1) & KEY_MAX
        child = first_entry(parent, beg, key_end)
        if child is None:
            beg = parent.last + 1
            if key_beg == key_end or parent.bref.type != BrefType.INDIRECT or not beg <= min(key_end, KEY_MAX):
                return None, key_next
            await _climb(item, how)
        elif child.bref.type == BrefType.INDIRECT and not flags & Lookup.MATCHIND:
            await _descend(item, child, how)
        else:
            return await _as_asked(child, flags), (child.last + 1) & KEY_MAX


async def next_entry(
    item: ClusterItem, chain: StoredChain, key_next: int, key_end: int, flags: int
) -> tuple[StoredChain | None, int]:
    """Find the entry after a chain, as ChainLayer.next specifies."""
    beg = last_key(chain.bref.key, chain.bref.keybits) + 1
    is_parent = chain is item.chain
    if flags & Lookup.NOLOCK:
        chain.volume.drop(chain)
    else:
        chain.volume.unlock(chain)
    if is_parent or not beg <= min(key_end, KEY_MAX):
        return None, key_next
    return await lookup(item, key_next, beg, key_end, flags)
