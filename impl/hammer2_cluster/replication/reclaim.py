"""Free space on a full node by dropping old snapshots that a majority of the masters holds elsewhere (L1436-1438)."""

from collections.abc import Iterable, Sequence

from hammer2_cluster.device.queued import queue_of
from hammer2_cluster.filesystem.pfs import Root, remove_pfs, roots_of
from hammer2_cluster.filesystem.replicas import Replicas, leading, super_root_entry
from hammer2_cluster.runners.sequential import Sequential
from hammer2_cluster.store import flush
from hammer2_cluster.store.chains import StoredChains
from hammer2_cluster.store.inode_data import InodeData
from hammer2_cluster.store.volume import Volume
from hammer2_spec.semantics import REPAIRED_2
from hammer2_spec.snapshots import may_do_without
from hammer2_spec.vocabulary import PfsSubtype


async def snapshots_on(chains: StoredChains, volume: Volume) -> list[Root]:
    """Return a node's unmounted snapshots, the oldest first. Raises UnavailableError."""
    roots = await roots_of(Sequential(chains, REPAIRED_2), chains, volume)
    unlocked = [root for root in roots if root.key not in volume.pfs]
    snapshots = [root for root in unlocked if root.inode.pfs_subtype == PfsSubtype.SNAPSHOT]
    return sorted(snapshots, key=lambda root: root.mirror_tid)


async def durable_roots(volume: Volume) -> list[Root]:
    """Return the readable PFSs that a node would still have after a power loss."""
    replicas, roots = Replicas.of({volume.hmp: volume}), []
    async with volume.settling():
        for key, copies in (await replicas.roots({volume.hmp: super_root_entry(volume)})).items():
            if (content := await replicas.content(copies)) is not None:
                roots.append(Root(key, InodeData.read(content), leading(copies).mirror_tid))
    queue = queue_of(volume.device)
    is_synced = queue is None or (queue.drain() and queue.problem is None)
    return roots if is_synced and volume.failed is None else []


def oldest_to_spare(mine: Iterable[Root], elsewhere: Sequence[Sequence[Root]]) -> Root | None:
    """Return the first snapshot that a majority holds ``elsewhere``, which lists each other master's, or None."""
    for root in mine:
        holders = sum(any(_is_copy(root, other) for other in roots) for roots in elsewhere)
        if may_do_without(holders, root.inode.pfs_nmasters):
            return root
    return None


def _is_copy(root: Root, other: Root) -> bool:
    return (root.inode.pfs_clid, root.mirror_tid) == (other.inode.pfs_clid, other.mirror_tid)


async def remove_snapshot(chains: StoredChains, volume: Volume, root: Root) -> None:
    """Remove a snapshot from a node durably, leaving its version unchanged. Raises DeviceError, UnavailableError."""
    await remove_pfs(Sequential(chains, REPAIRED_2), chains, volume, root.inode.name)
    await flush.sync_beside(volume)
