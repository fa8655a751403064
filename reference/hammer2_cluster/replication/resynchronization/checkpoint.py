"""Resync checkpoints, which let a copy resume after a crash of its target.

The PFS root leads to the old version until the copy is complete. A checkpoint is an inode beside it that holds the
root's in-memory block table, and shares blocks like a snapshot. No name hashes to its key, so it is never mounted or
listed. It is valid only while it has the root's mirror_tid.
"""

from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Blockref
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.disks.tree_diff import Path
from hammer2_cluster.storage.device.device import ReadError
from hammer2_cluster.storage.files.blocks import super_root_entry
from hammer2_cluster.storage.files.replicas import Replicas, readable_part
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, TABLE_AT, InodeData
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_cluster.storage.tree.modification import modify
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, DIRHASH_VISIBLE, INODE_BYTES, BrefType, ChainFlag, Lookup, Resolve

_TABLE: Final = slice(TABLE_AT, INODE_BYTES)
NAME: Final = b"resynchronization under way"
"""Only for readers of the disk."""


def _key(root: StoredChain) -> int:
    """Return the key of a PFS's checkpoint in the super-root."""
    return root.bref.key & ~DIRHASH_VISIBLE


async def save(root: StoredChain, path: Path, tid: int) -> None:
    """Make the copy so far durable, leaving the node's version unchanged. Raises DeviceError.

    path: the inode being copied. tid: the copied version.
    """
    volume = root.volume
    for depth in range(len(path)):
        await tree_diff.stamp(root, path[: depth + 1], None)
    async with to_be_flushed(root):
        await flush.flush(root, tid, only_below=True)
        if volume.failed is not None:
            raise volume.failed
        table = bytes(deref(root.data)[_TABLE])
    async with tree_diff.inode_at(deref(volume.super_root), ()) as item:
        await tree_diff.remove_at(item, _key(root))
        chain = await tree_diff.new_element(item, None, Blockref(BrefType.INODE, key=_key(root)), INODE_BYTES)
        data = deref(chain.data)
        InodeData(type=DIRECTORY, name=NAME).write(data)
        data[_TABLE] = table
        chain.bref.mirror_tid = root.bref.mirror_tid
        volume.unlock(chain)
    await flush.sync_beside(volume)


async def take_up(root: StoredChain) -> None:
    """Load the checkpoint's block table into a freshly mounted root. Raises DeviceError."""
    volume = root.volume
    async with tree_diff.inode_at(deref(volume.super_root), ()) as item:
        saved = await tree_diff.below(item, _key(root), Lookup.ALWAYS)
        if saved is None:
            return
        await volume.lock(root, Resolve.ALWAYS)
        try:
            is_valid = not (saved.error or root.error) and saved.bref.mirror_tid == root.bref.mirror_tid
            if is_valid and is_as_mounted(root):
                await modify(root)
                if volume.failed is not None:
                    raise volume.failed
                deref(root.data)[_TABLE] = deref(saved.data)[_TABLE]
        finally:
            volume.unlock(root)
            volume.unlock(saved)


async def is_outdated(volume: Volume, root_key: int) -> bool:
    """Return whether a flushed volume is known to have a checkpoint that no pass can use, and that only takes up space.

    A repair leaves one if it is cut short, and the damage is then rewritten in place.
    """
    node = volume.hmp
    roots = readable_part(await Replicas.of({node: volume}).children({node: super_root_entry(volume)}))
    root = roots.get(root_key)
    saved = roots.get(root_key & ~DIRHASH_VISIBLE)
    return root is not None and saved is not None and saved[node].mirror_tid != root[node].mirror_tid


def is_as_mounted(root: StoredChain) -> bool:
    """Return whether a locked root is unchanged since its mount. A new disk's root is only in memory, and empty."""
    if len(root.children):
        return False
    if root.flags & ChainFlag.BMAPPED:
        return not root.flags & CHAIN_FLUSH_MASK
    return not len(root.table())


async def remove(root: StoredChain) -> bool:
    """Remove the checkpoint in memory, and return whether there was one. Raises WriteError."""
    try:
        return await tree_diff.remove(deref(root.volume.super_root), (), _key(root))
    except ReadError:  # one that stays costs only space, so a damaged table must not keep the node out
        return False


async def give_up(root: StoredChain) -> bool:
    """Remove the checkpoint durably to free its space, and return whether there was one. Raises DeviceError."""
    existed = await remove(root)
    if existed:
        await flush.sync_beside(root.volume)
    return existed
