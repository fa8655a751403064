"""A PFS that is mounted directly on one node. With a soft type, ``resolve`` grants it access without a quorum."""

from collections.abc import Iterable
from typing import Self

from hammer2_cluster.core.errors import DamagedError, StoreError, UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.locking import lock, unlock
from hammer2_cluster.original.lookups import lookup
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.replication.outbox.batches import MemberError
from hammer2_cluster.storage.files.directory import edit_inode, inode_of, must_have_answered, wrong_with
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.pfs import LABEL, Root, root_chain
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.chains import StoredChains, own
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import MAXCLUSTER, ChainFlag, ClusterFlag, Lookup, PfsType, Resolve


class DirectMount(Filesystem):
    """A filesystem whose cluster has one member."""

    @classmethod
    async def of(cls, volume: Volume, key: int, inode: InodeData) -> Self:
        """Mount the PFS at a key of the super-root, with the type that ``inode`` gives. Raises UnavailableError."""
        node = volume.hmp
        chains = StoredChains([*[None] * node, volume])
        types = [inode.pfs_type if slot == node else PfsType.NONE for slot in range(MAXCLUSTER)]
        pmp = Pfs(0, types, inode.pfs_nmasters)
        root = Cluster(-1, pmp, refs=1, nchains=node + 1)
        try:
            root.array[node].chain = chain = await root_chain(chains, volume, Root(key, inode, 0), pmp)
        except UnavailableError as error:
            raise MemberError(str(error)) from None
        chain.pmp = pmp  # a root that was in memory before the mount has no PFS yet
        chain.flags |= ChainFlag.PFSBOUNDARY
        return cls(Sequential(chains, chains.content.repairs()), chains, LABEL, root, [])

    @property
    def root(self) -> Cluster:
        """The root directory."""
        return self._root

    async def require(self, access: ClusterFlag) -> None:
        """Lock and resolve the root. Raises StoreError unless that grants RDSOFT or WRSOFT, or DamagedError."""
        node = self._root.nchains - 1
        if not await lock(self._on, self._root, Resolve.ALWAYS | Resolve.SHARED):
            granted = self._root.flags
            await unlock(self._on, self._root)
            if granted & access:
                return
        pfs_type = self.pmp.pfs_types[node]
        if pfs_type not in (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE):
            raise StoreError(f"node {node} is a {PfsType(pfs_type).name.lower()}, not a soft member")
        if pfs_type == PfsType.SOFT_SLAVE and access is ClusterFlag.WRSOFT:
            raise StoreError(f"node {node} is a soft slave, which can only be read")
        raise DamagedError(wrong_with(self._root))

    def put_at(self, key: int) -> None:
        """Let every name stand for one key, so that a put reads no other write to its name."""

        async def find(on: Runner, cparent: Cluster, _name: bytes) -> tuple[Cluster | None, int]:
            cluster, _ = await lookup(on, cparent, 0, key, key, Lookup.ALWAYS)
            if cluster is None:
                must_have_answered(cparent)
            return cluster, key

        vars(self)["_find"] = find

    async def annotate(self, name: bytes, kind: int, base: bytes, digest: bytes, after_loss: int) -> None:
        """Set the type of a file, the digest of the content that it has replaced, that of its own, and its flags."""
        cluster = await self._opened(name)
        inode = inode_of(cluster)
        inode.type = kind
        inode.pfs_subtype = after_loss
        inode.pfs_clid = base
        inode.pfs_fsid = digest
        await edit_inode(self._on, cluster, inode)
        await unlock(self._on, cluster)

    async def set_root(self, inode: InodeData) -> None:
        """Replace the fields of the root."""
        cluster = await self._lock_root()
        await edit_inode(self._on, cluster, inode)
        await unlock(self._on, cluster)

    async def write_blocks(self, tid: int) -> None:
        """Flush the changes with this tid, but not as a version of the volume. Raises DeviceError."""
        root = own(deref(self._root.array[self._root.nchains - 1].chain))
        async with to_be_flushed(root):
            await flush.flush(root, tid)
        root.volume.flushed_tid = 0
        if root.volume.failed is not None:
            raise root.volume.failed

    async def _must_have_room(self, locked: Cluster, size: int) -> None:
        """Do nothing. The caller knows the space that must stay free for the merge."""

    def _are_enough(self, nodes: Iterable[int]) -> bool:
        return bool([*nodes])
