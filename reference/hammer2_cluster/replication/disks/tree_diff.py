"""The reads at a resync's source and the changes at its target. Elements are matched by key and mirror_tid."""

from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import asynccontextmanager
from functools import partial
from typing import Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import UNKNOWN, Unknown
from hammer2_cluster.original.matching import Element, element
from hammer2_cluster.original.modifying import PFS_IDENTITY, TABLE
from hammer2_cluster.original.objects import Blockref, ClusterItem, Pfs
from hammer2_cluster.storage.device.device import FullError, ReadError, WriteError
from hammer2_cluster.storage.files.blocks import UNDER_WAY, Gap, file_id
from hammer2_cluster.storage.files.replicas import Copies, Replicas, leading
from hammer2_cluster.storage.tree import lookup
from hammer2_cluster.storage.tree.blockref import NO_CHECK, Entry, bref_of
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.check_codes import check_code
from hammer2_cluster.storage.tree.deletion import delete
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, InodeData, is_direct
from hammer2_cluster.storage.tree.insertion import create
from hammer2_cluster.storage.tree.layout import MIN_RADIX, UNIT_BYTES
from hammer2_cluster.storage.tree.modification import modify
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in, parent_of
from hammer2_spec.vocabulary import (
    CHAIN_FLUSH_MASK,
    EMBEDDED_BYTES,
    KEY_MAX,
    BrefFlag,
    BrefType,
    ChainFlag,
    Delete,
    Insert,
    Lookup,
    Resolve,
)

Path = tuple[int, ...]
"""The keys of the inodes on the path from the PFS root, which is ()."""


Read = Callable[[Entry], Awaitable[bytes]]
"""Reads a block."""
MAX_AT_ONCE: Final = 1000
"""The most elements listed in one step, during which the node does nothing else."""


class Found(NamedTuple):
    """An element of the target."""

    what: Element
    tid: int
    check: bytes
    """The check code; of an inode it covers the node's own block table."""

    def is_as(self, entry: Entry) -> bool:
        """Return whether the source's element and everything below it equal this one.

        Both must be at one place, as ``sameness`` defines it.
        """
        is_same_data = entry.type != BrefType.DATA or self.check == entry.check != NO_CHECK
        return (self.what, self.tid) == (element_of(entry), entry.mirror_tid) and is_same_data


def element_of(entry: Entry) -> Element:
    """Return the element that a source's table entry describes."""
    return Element(entry.type, entry.key, entry.keybits, entry.length)


# ---- at the source: read from the medium, without locks


async def entries_below(read: Read, kind: int, content: bytes) -> list[Entry]:
    """Return the elements directly below a block, following indirect blocks. Raises the errors of ``read``."""
    found: list[Entry] = []
    pending = entries_in(kind, content)
    while pending:
        entry = pending.pop()
        if entry.type == BrefType.INDIRECT:
            pending.extend(entries_in(entry.type, await read(entry)))
        else:
            found.append(entry)
    return sorted(found, key=lambda entry: entry.key)


# ---- at the target: in memory, to be flushed as a whole


@asynccontextmanager
async def inode_at(root: StoredChain, path: Path) -> AsyncIterator[ClusterItem]:
    """Lock the inode at a path. A lookup may move the slot to an indirect block below it. Raises ReadError."""
    volume, item = root.volume, ClusterItem(root)
    await volume.lock(root, Resolve.ALWAYS)
    try:
        for key in path:
            inode = await below(item, key, Lookup.ALWAYS)
            if inode is None:
                raise ReadError(f"{volume.name}: nothing at {key:#x}")
            volume.unlock(lookup.stored(item))
            item.chain = inode
        yield item
    finally:
        volume.unlock(lookup.stored(item))


async def below(item: ClusterItem, key: int, flags: int = Lookup.NODATA) -> StoredChain | None:
    """Lock and return the element at a key directly below an inode. The flags say whether to load it."""
    chain, _ = await lookup.lookup(item, 0, key, key, flags)
    return chain


async def elements_at(root: StoredChain, path: Path, first: int = 0) -> dict[int, Found] | Unknown:
    """Return up to MAX_AT_ONCE elements below an inode, from key ``first`` on. Raises ReadError."""
    found: dict[int, Found] = {}
    async with inode_at(root, path) as item:
        chain, _ = await lookup.lookup(item, 0, first, KEY_MAX, Lookup.NODATA)
        while chain is not None and chain is not item.chain and len(found) < MAX_AT_ONCE:
            found[chain.bref.key] = Found(element(chain), _tid_of(chain), chain.check)
            chain, _ = await lookup.next_entry(item, chain, 0, KEY_MAX, Lookup.NODATA)
        if chain is not None:  # the first of the next batch, or an inode with embedded data, which finds itself
            root.volume.unlock(chain)
        return UNKNOWN if lookup.stored(item).error else found


async def is_readable(root: StoredChain, path: Path, key: int) -> bool:
    """Return whether an element below the inode at a path passes its check code. Raises ReadError."""
    async with inode_at(root, path) as item:
        chain = await below(item, key, Lookup.ALWAYS)
        if chain is None:
            return False
        root.volume.unlock(chain)
        return not chain.error


async def remove(root: StoredChain, path: Path, key: int) -> bool:
    """Remove an element below the inode at a path, and return whether it existed. Raises ReadError, WriteError."""
    async with inode_at(root, path) as item:
        return await remove_at(item, key)


async def edit_root(volume: Volume, key: int, inode: InodeData) -> None:
    """Replace the fields of an unmounted PFS root in memory. It keeps its tid. Raises DeviceError."""
    async with inode_at(deref(volume.super_root), (key,)) as item:
        root = lookup.stored(item)
        await modify(root)
        if root.error or volume.failed:
            raise volume.failed or ReadError(f"{root.name} cannot be read")
        inode.write(deref(root.data))


async def prune(root: StoredChain, gaps: Collection[Gap], *, keeps_unreadable: bool = False) -> None:
    """Remove all that lies in some gaps of a directory. Raises ReadError, WriteError.

    Its other unreadable tables go too, so that a copy can replace them, unless it ``keeps_unreadable``.
    """
    async with root.volume.locked(root):
        if root.error:
            raise ReadError("its root cannot be read")
        await _prune_below(root, gaps, keeps_unreadable=keeps_unreadable)
    if root.volume.failed:
        raise WriteError(str(root.volume.failed))


async def _prune_below(table: StoredChain, gaps: Collection[Gap], *, keeps_unreadable: bool) -> None:
    volume = table.volume
    key = 0
    while key <= KEY_MAX and not table.error and (child := lookup.first_entry(table, key, KEY_MAX)) is not None:
        key = child.last + 1
        is_table = child.bref.type == BrefType.INDIRECT
        await volume.lock(child, Resolve.ALWAYS if is_table else Resolve.NEVER)
        try:
            if (is_table and child.error and not keeps_unreadable) or any(
                gap.first <= child.bref.key and child.last <= gap.last for gap in gaps
            ):
                await delete(table, child, Delete.PERMANENT)
            elif is_table:
                await _prune_below(child, gaps, keeps_unreadable=keeps_unreadable)
        finally:
            volume.unlock(child)


async def remove_tables(root: StoredChain, path: Path, keys: Collection[int]) -> list[Entry]:
    """Remove an inode's unchanged indirect blocks that lead only to some keys, and return their elements.

    Removing those one by one would copy each table first. Raises ReadError, WriteError.
    """
    async with inode_at(root, path) as item:
        removed = await _remove_tables_below(lookup.stored(item), keys)
    if root.volume.failed:
        raise root.volume.failed
    return removed


async def _remove_tables_below(table: StoredChain, keys: Collection[int]) -> list[Entry]:
    if table.error or not table.has_table():
        return []
    volume = table.volume
    removed: list[Entry] = []
    for entry in [entry for entry in table.table() if entry.type == BrefType.INDIRECT]:
        child = volume.child_of(table, entry)
        async with volume.locked(child):
            if not child.error and not any(chain.flags & CHAIN_FLUSH_MASK for chain in child.subtree()):
                elements = await entries_below(partial(content_of, volume), entry.type, await content_of(volume, entry))
                if all(element.key in keys for element in elements):
                    await delete(table, child, Delete.PERMANENT)
                    removed += elements
                    continue
            removed += await _remove_tables_below(child, keys)
    return removed


async def renew_tables(table: StoredChain, trusted_tid: int) -> None:
    """Let the next flush give its tid to the indirect blocks of a locked directory that are newer than a version.

    A table's tid tells lenders since when its range is unchanged. That of a checkpoint, or of a write that did not
    survive, would be wrong.
    """
    if table.error:
        return
    newer = [entry for entry in table.table() if entry.type == BrefType.INDIRECT and entry.mirror_tid > trusted_tid]
    new = [child for child in table.children.all() if not child.flags & ChainFlag.BMAPPED]
    for child in (*(table.volume.child_of(table, entry) for entry in newer), *new):
        if child.bref.type == BrefType.INDIRECT:
            async with table.volume.locked(child):
                if not child.error:
                    await modify(child)
                    await renew_tables(child, trusted_tid)


async def remove_at(item: ClusterItem, key: int) -> bool:
    """Remove an element directly below a locked inode, and return whether it existed. Raises ReadError, WriteError."""
    chain = await below(item, key)
    if chain is None:
        _require_readable_parent(item)  # otherwise the element may still be there
        return False
    await delete(deref(parent_of(chain)), chain, Delete.PERMANENT)
    chain.volume.unlock(chain)
    if chain.volume.failed:
        raise WriteError(str(chain.volume.failed))
    return True


def _require_readable_parent(item: ClusterItem) -> None:
    """Raise ReadError if a lookup has ended at a block with an error, where it finds nothing."""
    if (above := lookup.stored(item)).error:
        raise ReadError(f"{above.volume.name}: the parent block cannot be read")


async def replace(root: StoredChain, path: Path, entry: Entry, content: bytes, before: Found | None) -> None:
    """Copy an element from the source, except for its block table. Raises ReadError, WriteError.

    before: the target's element at this key.
    """
    async with inode_at(root, path) as item:
        if before is not None and before.what != element_of(entry):
            await remove_at(item, entry.key)
        chain = await below(item, entry.key, Lookup.ALWAYS)
        if chain is not None and (chain.error or _loses_its_blocks(chain, entry, content)):
            root.volume.unlock(chain)
            await remove_at(item, entry.key)
            chain = None
        if chain is None:
            bref = Blockref(entry.type, key=entry.key, keybits=entry.keybits)
            chain = await new_element(item, root.pmp, bref, entry.length)
        else:
            await modify(chain)
        try:
            if chain.error:
                raise root.volume.failed or WriteError(f"{root.volume.name}: a copied block cannot be written")
            _take_over(chain, entry, content)
            chain.check = entry.check
            chain.stamp = entry.mirror_tid | UNDER_WAY
        finally:
            root.volume.unlock(chain)


async def replace_root(root: StoredChain, entry: Entry, content: bytes) -> None:
    """Copy the source's root to a locked one, which keeps its block table and its PFS identity."""
    await modify(root, nradix=entry.length.bit_length() - 1)
    if not root.error:
        with_own_identity = bytearray(content)
        for field in PFS_IDENTITY:
            with_own_identity[field] = deref(root.data)[field]
        _take_over(root, entry, with_own_identity)


def _take_over(chain: StoredChain, entry: Entry, content: bytes | bytearray) -> None:
    """Give a modified chain the attributes and the content of an element, except for a block table."""
    data = deref(chain.data)
    own_table = data[TABLE] if chain.has_table() else bytes(EMBEDDED_BYTES)
    data[:] = content
    if chain.has_table():
        data[TABLE] = own_table
    take_attributes(chain, entry)


def take_attributes(chain: StoredChain, entry: Entry) -> None:
    """Copy the fields of a blockref that say nothing about its place, its block or its version."""
    chain.bref.methods = entry.methods
    chain.bref.flags = entry.flags
    chain.bref.copyid = entry.copyid
    chain.bref.vradix = entry.vradix
    chain.bref.modify_tid = entry.modify_tid


async def link(root: StoredChain, path: Path, entry: Entry) -> None:
    """Put a block that the target's disk already holds below the inode at a path. Raises DeviceError."""
    volume = root.volume
    async with inode_at(root, path) as item:
        await remove_at(item, entry.key)
        await below(item, entry.key)  # moves the slot to the table for this key
        _require_readable_parent(item)
        bref = bref_of(entry)
        chain = StoredChain(
            volume.new_id(), bref, entry.length, ChainFlag.ALLOCATED, hmp=volume.hmp, volume=volume, check=entry.check
        )
        flags = Insert.PFSROOT if entry.flags & BrefFlag.PFSROOT else 0
        error, _ = await create(item, chain, root.pmp, bref, entry.length, flags)
        if error:
            raise volume.failed or FullError(f"{volume.name}: no room for the copy beside the old version")
        volume.unpromise(chain)  # the flush writes only the table above it


async def placeholder(replicas: Replicas, copies: Copies) -> tuple[Entry, bytes]:
    """Return a stand-in for an element that no node can read. It fails its check code, so the loss stays visible."""
    entry = leading(copies)
    content = bytearray(entry.length)
    if entry.type == BrefType.INODE:
        InodeData(name=await replicas.name(copies)).write(content)
        # Not the source's check code: a scrub could then fill in a table that points into another disk.
        entry = entry._replace(check=check_code(entry.methods, content[:-1] + b"\1"))
    return entry, bytes(content)


async def write_block(volume: Volume, entry: Entry, content: bytes) -> None:
    """Write a block ahead of the flush. Raises WriteError, and the volume has failed then."""
    try:
        await volume.device.write(entry.offset, content)
    except WriteError as error:
        volume.fail(error)
        raise


async def put_placeholder(root: StoredChain, path: Path, entry: Entry, content: bytes) -> None:
    """Store a placeholder below the inode at a path. Raises ReadError, WriteError."""
    async with inode_at(root, path) as item:
        await remove_at(item, entry.key)
        bref = Blockref(entry.type, key=entry.key, keybits=entry.keybits)
        chain = await new_element(item, root.pmp, bref, entry.length)
        try:
            await write_block(root.volume, chain.entry(), content)
            chain.check = entry.check
            chain.written = True
            chain.stamp = entry.mirror_tid
        finally:
            root.volume.unlock(chain)


async def put_lost_table(root: StoredChain, gap: Gap) -> None:
    """Fill a pruned gap of a directory with a table that fails its check code. Raises DeviceError."""
    volume = root.volume
    content = bytes(UNIT_BYTES)
    methods = root.bref.methods
    keybits = (gap.last - gap.first).bit_length()
    check = check_code(methods, content[:-1] + b"\1")
    entry = Entry(
        BrefType.INDIRECT, methods, 0, keybits, 0, 0, gap.first, gap.tid, 0, volume.allocate(MIN_RADIX), check
    )
    await write_block(volume, entry, content)
    await link(root, (), entry)


def _loses_its_blocks(chain: StoredChain, entry: Entry, content: bytes) -> bool:
    """Return whether an inode's blocks must go: it gets embedded data, or becomes another file."""
    if entry.type != BrefType.INODE or chain.data is None or is_direct(chain.data):
        return False
    if is_direct(content):
        return True
    is_same_file = file_id(entry.key, _tid_of(chain), chain.data) == file_id(entry.key, entry.mirror_tid, content)
    return not is_same_file and InodeData.read(content).type != DIRECTORY


def _tid_of(chain: StoredChain) -> int:
    return chain.bref.mirror_tid if chain.stamp is None else chain.stamp


async def new_element(item: ClusterItem, pmp: Pfs | None, bref: Blockref, size: int) -> StoredChain:
    """Create a locked element where a lookup of its key has ended. Raises ReadError, FullError."""
    _require_readable_parent(item)
    _, chain = await create(item, None, pmp, bref, size)
    if chain is None:
        raise FullError(f"{lookup.stored(item).volume.name}: no room for the copy beside the old version")
    return chain


async def stamp(root: StoredChain, path: Path, tid: int | None) -> None:
    """Set the mirror_tid that an element gets at the next flush. Raises ReadError.

    tid: the source's if the whole subtree was copied, or None to mark the element as under way.
    """
    *above, key = path
    async with inode_at(root, tuple(above)) as item:
        chain = await below(item, key)
        if chain is None:
            raise ReadError(f"{root.volume.name}: nothing at {key:#x}")
        chain.stamp = _tid_of(chain) | UNDER_WAY if tid is None else tid
        root.volume.unlock(chain)
