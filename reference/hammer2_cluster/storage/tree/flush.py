"""hammer2_flush for one topology, and the sync that makes a volume durable.

A flush writes every modified block below a chain to new storage, children first. Each written block modifies its
parent, up to the PFS root and the super-root's table. None of this is reachable on the device until the sync writes the
volume header, so after any failure the device still holds the tree of the last header.
"""

from hammer2_cluster.core.unknown import UNKNOWN, Unknown, read_twice
from hammer2_cluster.storage.device.device import DeviceError, ReadError
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK, Entry
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.check_codes import check_code
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.deletion import delete, destroy
from hammer2_cluster.storage.tree.modification import clear, modify
from hammer2_cluster.storage.tree.reserve import require_reserve
from hammer2_cluster.storage.tree.volume import Volume, content_of, references_in, table_of
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, OFF_MASK, SET_COUNT, BrefType, ChainFlag, Delete, Resolve


def _to_flush(chain: StoredChain) -> list[StoredChain]:
    """Return the children that need flushing, except mounted PFSs, which are flushed separately."""
    return [child for child in chain.children.all() if child.flags & CHAIN_FLUSH_MASK and not child.is_boundary()]


def _children_first(top: StoredChain) -> list[StoredChain]:
    """Return the chains to flush, children first."""
    order = [top]
    for chain in order:  # the list grows during the loop
        if chain.flags & ChainFlag.ONFLUSH:
            chain.flags &= ~ChainFlag.ONFLUSH
            for child in chain.hidden_children():  # its entry would overwrite the embedded data
                destroy(child)
                chain.volume.take_out(child)
            order.extend(_to_flush(chain))
    return order[::-1]


async def flush(top: StoredChain, tid: int, *, only_below: bool = False) -> None:
    """Flush a chain and its subtree, with ``tid`` as the new mirror_tid. ``only_below`` leaves out the chain itself.

    Nothing is written to a failed volume (L1411-1414). Raises ValueError if the tid is lower than an earlier one.
    """
    volume = top.volume
    if volume.failed:
        return
    if top.pmp is not None and tid < top.bref.mirror_tid:
        raise ValueError(f"{top.name}: a flush with tid {tid} after one with {top.bref.mirror_tid}")
    chains = _children_first(top)
    if only_below:
        chains.pop()
    try:
        for chain in chains:
            await _flush_one(chain, tid)
    except DeviceError as error:
        volume.fail(error)
    else:
        if top.pmp is not None and not only_below:
            volume.flushed_tid = tid


async def _flush_one(chain: StoredChain, tid: int) -> None:
    """Write one block and update its parent's table. Raises DeviceError."""
    volume = chain.volume
    await volume.lock(chain, Resolve.NEVER)
    try:
        if _is_empty_indirect(chain) and await _collapse(chain):
            return
        if volume.content is Content.ANY_TREE and chain.stamp is None and _is_a_changed_snapshot(chain):
            chain.bref.modify_tid = tid  # so that a resync need not look inside
        if chain.flags & ChainFlag.MODIFIED:
            await _write(chain, tid)
        if chain.flags & ChainFlag.UPDATE and chain.parent is not None:
            await _update_parent(chain, tid)
        if not _to_flush(chain):
            chain.flags &= ~ChainFlag.ONFLUSH
            volume.unpromise(chain)
    finally:
        volume.unlock(chain)


def _is_empty_indirect(chain: StoredChain) -> bool:
    """Return whether a chain is an empty indirect block that only the flush refers to."""
    if chain.bref.type != BrefType.INDIRECT or not chain.flags & ChainFlag.MODIFIED or len(chain.children):
        return False
    held = 2 + bool(chain.flags & ChainFlag.UPDATE)  # MODIFIED, the lock of the flush, UPDATE
    return chain.refs == held and len(chain.table()) == 0


async def _collapse(chain: StoredChain) -> bool:
    """Delete an empty indirect block instead of writing it. The 2015 original keeps them."""
    volume = chain.volume
    volume.ref(chain)
    parent = await _lock_parent(chain)
    if parent is not None:
        if len(chain.children) == len(chain.table()) == 0:  # check again: it was briefly unlocked
            await delete(parent, chain, Delete.PERMANENT)
        volume.unlock(parent)
    volume.drop(chain)
    if volume.failed:
        raise volume.failed
    return bool(chain.flags & ChainFlag.DELETED)


async def _write(chain: StoredChain, tid: int) -> None:
    """Write a block, and count the references in its table. Raises DeviceError."""
    volume = chain.volume
    if chain.pmp is not None or len(chain.path()) > 1:  # the root of an unmounted PFS keeps its tid
        chain.bref.mirror_tid = tid if chain.stamp is None else chain.stamp
    chain.stamp = None
    if chain.bref.type == BrefType.VOLUME:
        clear(chain, ChainFlag.MODIFIED)
        return
    if not chain.written:
        content = chain.content
        if content is None:
            raise ReadError(f"{chain.name} is modified and has no content")
        chain.check = check_code(chain.bref.methods, content)
        await volume.device.write(chain.bref.data_off & OFF_MASK, content)
        for data_off in table_of(chain.bref.type, content).references():
            volume.freemap.hold(data_off)
    volume.holding.add(chain.bref.data_off)
    volume.buffered.pop(chain.id, None)
    chain.buffer = None
    chain.written = False
    chain.flags &= ~ChainFlag.INITIAL
    clear(chain, ChainFlag.MODIFIED)


def _is_a_changed_snapshot(chain: StoredChain) -> bool:
    if not chain.flags & (ChainFlag.MODIFIED | ChainFlag.UPDATE):
        return False
    is_a_root = chain.bref.type != BrefType.INDIRECT and len(chain.path()) == 1
    return is_a_root and chain.bref.key not in chain.volume.pfs


async def _lock_parent(chain: StoredChain) -> StoredChain | None:
    """Lock a chain's parent in lock order: unlock the chain, lock both, and retry if it has moved."""
    volume = chain.volume
    while (parent := chain.parent) is not None:
        volume.ref(parent)
        volume.unlock(chain)
        await volume.lock(parent, Resolve.NEVER | Resolve.NOREF)
        await volume.lock(chain, Resolve.NEVER)
        await volume.load(parent)  # only now: a read can time out, and the caller then unlocks the chain
        if chain.parent is parent:
            return parent
        volume.unlock(parent)
    return None


async def _update_parent(chain: StoredChain, tid: int) -> None:
    """Store a chain's current blockref in its parent's table. Raises DeviceError.

    If another client modified the chain while it was unlocked, it has new storage and is written again.
    """
    volume = chain.volume
    volume.ref(chain)
    parent = await _lock_parent(chain)
    if parent is not None:
        if chain.flags & ChainFlag.MODIFIED:
            await _write(chain, tid)
        await modify(parent)
        if parent.error:
            raise volume.failed or ReadError(f"{parent.name} cannot be modified")
        table = parent.table()
        if not chain.flags & ChainFlag.BMAPPED:
            table.insert(chain.entry())
        elif not table.update(chain.entry()):
            raise ReadError(f"{parent.name} has no entry for {chain.name}")
        chain.flags = (chain.flags | ChainFlag.BMAPPED) & ~ChainFlag.BMAPUPD
        clear(chain, ChainFlag.UPDATE)
        volume.unlock(parent)
    volume.drop(chain)


async def sync(volume: Volume, tid: int) -> None:
    """Make one node's flushed changes durable, independently of the others (hammer2_vfs_sync for one device).

    A failure is reported in ``volume.failed``.
    """
    await prepare(volume, tid)
    await confirm(volume)


async def sync_beside(volume: Volume) -> None:
    """Make changes outside the versioned tree durable, keeping the volume's tid. Raises DeviceError."""
    async with volume.settling():
        await sync(volume, volume.header.mirror_tid)
    if volume.failed is not None:
        raise volume.failed


async def prepare(volume: Volume, tid: int) -> None:
    """Durably write the super-root topology, the freemap and the first copy of the header.

    Until this is confirmed, opening the volume may roll back to the previous generation.
    """
    if volume.failed:  # the client that hit the failure may still hold locks
        return
    async with volume.locked(volume.vchain):  # a session and a resync must not write generations at once
        for chain in list(volume.detached):
            destroy(chain)
        await flush(volume.vchain, tid)
        if volume.failed:
            return
        try:
            await _write_header(volume, tid)
        except DeviceError as error:
            volume.fail(error)
        except BadVolumeError as error:  # a freemap block went bad after the volume was opened
            volume.fail(ReadError(str(error)))


async def confirm(volume: Volume) -> None:
    """Write the second copy of a prepared header. Freed blocks become reusable afterwards."""
    if volume.failed:
        return
    async with volume.locked(volume.vchain):
        block = volume.prepared
        volume.prepared = None
        if volume.failed or block is None:
            return
        try:
            await volume.device.write(volume.header.offsets()[1], block)
            await volume.device.sync()
        except DeviceError as error:
            volume.fail(error)
        else:
            volume.freemap.commit(tuple(volume.pins.values()))
            volume.refused = None


async def _write_header(volume: Volume, tid: int) -> None:
    """Write a new generation if anything changed. Raises DeviceError or BadVolumeError.

    The tree is synced before the header, because another node may already have confirmed this tid or a later one.
    """
    header = volume.header
    device = volume.device
    table = volume.vchain.data
    assert table is not None  # noqa: S101 - a volume's table is always in memory
    if table == header.sroot and not volume.dying and not volume.freemap.dirty():
        return
    # Without iter, list asks for the length, and swallows a TypeError that a signal handler raises meanwhile.
    old_entries = list(iter(BlockTable(bytes(header.sroot), 0, SET_COUNT)))
    is_recounted = table == header.sroot  # a tree that was moved or copied as a whole has the reserve that it had
    header.sroot[:] = table
    await _count(volume, old_entries)
    if volume.content is Content.ANY_TREE and not is_recounted:
        await require_reserve(volume, old_entries[0])
    header.generation += 1
    header.mirror_tid = max(header.mirror_tid, tid, volume.flushed_tid)  # a later version may have been flushed
    volume.highest_tid = max(volume.highest_tid, header.mirror_tid)
    await volume.freemap.write(device, header)
    block = header.pack()
    await device.sync()
    await device.write(header.offsets()[0], block)
    await device.sync()
    volume.prepared = block


async def _count(volume: Volume, old_entries: list[Entry]) -> None:
    """Add the new header's references, remove the old header's, and free what is no longer referenced.

    The new references come first. Otherwise a block that both trees share would reach zero, and be freed.
    """
    freemap = volume.freemap
    for entry in BlockTable(volume.header.sroot, 0, SET_COUNT):
        freemap.hold(entry.data_off)
    dead = [entry for entry in old_entries if freemap.release(entry.data_off)]
    for entry in volume.dying:
        freemap.give_back(entry.data_off)
        dead.append(entry)
    while dead:
        table = await _table_below(volume, dead.pop())
        dead += [table[index] for index, data_off in enumerate(table.references()) if freemap.release(data_off)]
    volume.tables.clear()
    volume.holding.clear()
    volume.dying.clear()
    if volume.has_leak and volume.frees_leaks:
        await _free_leaked_blocks(volume)


async def _free_leaked_blocks(volume: Volume) -> None:
    """Count the new tree anew, unless another has counted blocks. Then a later flush does.

    Raises ReadError. The flush must then fail, because the next mount would not know of the leak.
    """
    references = await references_in(volume, BlockTable(volume.header.sroot, 0, SET_COUNT))
    if not (volume.holding or any(chain.flags & CHAIN_FLUSH_MASK for chain in volume.vchain.subtree())):
        volume.freemap.recount(references)
        volume.has_leak = False


async def _read(volume: Volume, entry: Entry) -> bytes | Unknown:
    try:
        return await content_of(volume, entry)
    except ReadError:
        return UNKNOWN


async def _table_below(volume: Volume, entry: Entry) -> BlockTable:
    """Return the entries of a freed block. If they are unknown, nothing below it is freed, which fsck reports."""
    content: bytes | Unknown | None = volume.tables.get(entry.data_off & OFF_MASK)
    if content is None and entry.type in (BrefType.INODE, BrefType.INDIRECT) and entry.check != GIVEN_UP_CHECK:
        content = await read_twice(_read, volume, entry)
    volume.has_leak |= isinstance(content, Unknown)
    return table_of(entry.type, content) if isinstance(content, bytes) else BlockTable(b"", 0, 0)
