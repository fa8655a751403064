"""ChainLayer implemented on the volumes of a cluster."""

import sys
from collections.abc import Callable, Sequence
from typing import Final

from fastcrc import crc64

from hammer2_cluster.core.waiting import NeverWaits, Waiting, at_once
from hammer2_cluster.original.objects import Blockref, Chain, Cluster, ClusterItem, Inode, Iocb, Pfs
from hammer2_cluster.storage.tree import deletion, flush, insertion, lookup, modification
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, InodeData
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import (
    DIRHASH_FORCED,
    DIRHASH_HIMASK,
    DIRHASH_LOMASK,
    DIRHASH_VISIBLE,
    INODE_BYTES,
    BrefType,
    ChainFlag,
    ClusterFlag,
    Error,
    Lookup,
    Resolve,
)

UUID_BYTES: Final = 16
Uuids = Callable[[int, int], bytes]
"""(device, offset of the field in the inode) -> 16 bytes."""


def own(chain: Chain) -> StoredChain:
    """Downcast a chain to StoredChain. Raises TypeError for a chain of another layer."""
    if not isinstance(chain, StoredChain):
        raise TypeError(f"chain {chain.id} is not stored")
    return chain


def dirhash(name: bytes) -> int:
    """Return the first key that an entry of this name may have. The last is ``dirhash | DIRHASH_LOMASK``."""
    return (crc64.xz(name) | DIRHASH_VISIBLE) & DIRHASH_HIMASK | DIRHASH_FORCED


def no_uuids(hmp: int, offset: int) -> bytes:
    """Refuse to make an id. This is the default for layers that never create snapshots."""
    raise NotImplementedError(f"node {hmp}: no source of unique ids was given, for field {offset:#x}")


class StoredChains:
    """ChainLayer on volumes. The protocol states each method's assumptions and guarantees."""

    def __init__(
        self, volumes: Sequence[Volume | None], waiting: Waiting | None = None, uuids: Uuids = no_uuids
    ) -> None:
        self.volumes: Final = list(volumes)
        """Indexed by hmp; None for a missing node."""
        self.waiting: Final[Waiting] = waiting or NeverWaits()
        self.uuids = uuids
        self.content = Content.FILES
        self.flush_tid = 0
        """The tid that the next flush stamps on blocks. The caller sets it beforehand."""
        self.messages: Final[list[str]] = []
        """Console messages."""
        self.reads: Final[dict[int, int]] = {}
        """The number of reads by load_async, by BrefType."""
        self._cluster_ids = iter(range(sys.maxsize))  # unlike itertools.count, it can be copied
        self._inode_ids = iter(range(sys.maxsize))

    # ---- Kernel

    def kmalloc(self) -> Cluster:
        """Allocate a cluster."""
        return Cluster(next(self._cluster_ids))

    def kfree(self, cluster: Cluster) -> None:
        """Do nothing: Python frees the cluster."""

    def kprintf_already_locked(self, cluster: Cluster) -> None:
        """Log an attempt to lock a locked cluster."""
        self.messages.append(f"hammer2_cluster_lock: cluster {cluster.id} already locked!")

    def kprintf_not_locked(self, cluster: Cluster) -> None:
        """Log an attempt to unlock an unlocked cluster."""
        self.messages.append(f"hammer2_cluster_unlock: cluster {cluster.id} not locked")

    def kprintf_cparent_null(self) -> None:
        """Log a delete without a parent."""
        self.messages.append("cparent is NULL")

    def kprintf_parent_mismatch(self, chain: Chain, against: Chain | None) -> None:
        """Log a delete under the wrong parent."""
        parent = None if chain.parent is None else chain.parent.id
        other = None if against is None else against.id
        self.messages.append(
            f"hammer2_cluster_delete: parent mismatch chain={chain.id} parent={parent} against={other}"
        )

    def kprintf_snapshot(self, name: str) -> None:
        """Log the start of a snapshot."""
        self.messages.append(f"snapshot {name}")

    def tsleep(self, ident: Chain | None, ticks: int) -> None:
        """Do nothing: a plain method cannot wait."""

    # ---- references and locks

    def ref(self, chain: Chain) -> None:
        """Add a reference."""
        own(chain).volume.ref(own(chain))

    def drop(self, chain: Chain) -> None:
        """Drop a reference."""
        own(chain).volume.drop(own(chain))

    async def lock(self, chain: Chain, how: int) -> None:
        """Lock a chain."""
        await own(chain).volume.lock(own(chain), how)

    def unlock(self, chain: Chain) -> None:
        """Unlock a chain."""
        own(chain).volume.unlock(own(chain))

    # ---- lookups

    async def lookup(
        self, parent: ClusterItem, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """Find the first entry in a range of keys."""
        return await lookup.lookup(parent, key_next, key_beg, key_end, flags)

    async def next(
        self,
        parent: ClusterItem,
        chain: Chain,
        key_next: int,
        key_beg: int,  # noqa: ARG002 - the scan continues after the chain
        key_end: int,
        flags: int,
    ) -> tuple[Chain | None, int]:
        """Find the entry after a chain."""
        return await lookup.next_entry(parent, own(chain), key_next, key_end, flags)

    # ---- modifying

    async def create(
        self,
        parent: ClusterItem,
        item: ClusterItem,
        pmp: Pfs | None,
        key: int,
        keybits: int,
        type: int,
        bytes: int,
        flags: int,
    ) -> int:
        """Create or attach a chain."""
        child = None if item.chain is None else own(item.chain)
        await lookup.stored(parent).volume.write_behind()
        bref = Blockref(type, key=key, keybits=keybits)
        error, item.chain = await insertion.create(parent, child, pmp, bref, bytes, flags)
        if child is not None and not error:
            await modification.renew(child, self.content)
        return error

    async def rename(self, parent: ClusterItem, chain: Chain, bref: Blockref | None, flags: int) -> None:
        """Attach a chain under a new parent."""
        await insertion.rename(parent, own(chain), bref, flags, self.content)

    async def delete(self, parent: Chain | None, chain: Chain, flags: int) -> None:
        """Delete a chain. One without a parent is already deleted."""
        if parent is None:
            return
        if self.content is Content.ANY_TREE and not chain.flags & (ChainFlag.BMAPPED | ChainFlag.DELETED):
            # Attaching the chain has changed the tables of only the nodes that needed an indirect block for it. But the
            # directory must get a new tid on all. The store's filesystem modifies each inode whose elements it changes.
            await modification.modify(own(parent))
        await deletion.delete(own(parent), own(chain), flags)

    async def modify(self, chain: Chain, flags: int) -> None:
        """Make a chain writable."""
        await modification.modify(own(chain), flags)

    async def resize(self, ip: Inode | None, parent: Chain, chain: Chain, nradix: int, flags: int) -> None:  # noqa: ARG002 - a chain is resized where it is
        """Resize a chain, truncating its content or padding it with zeros."""
        await modification.modify(own(chain), flags, nradix)

    def setflush(self, chain: Chain) -> None:
        """Mark the path to a chain for the next flush."""
        modification.setflush(own(chain))

    async def flush(self, chain: Chain) -> None:
        """Flush a chain with ``flush_tid``."""
        await flush.flush(own(chain), self.flush_tid)

    async def sync(self, chain: Chain) -> None:
        """Make the flushed changes on the chain's node durable: super-root, freemap and volume header."""
        await flush.sync(own(chain).volume, self.flush_tid)

    async def prepare(self, chain: Chain) -> None:
        """Run the first phase of a sync, which can still be undone."""
        await flush.prepare(own(chain).volume, self.flush_tid)

    async def confirm(self, chain: Chain) -> None:
        """Run the second phase of a sync, after all nodes have prepared."""
        await flush.confirm(own(chain).volume)

    # ---- inodes and device buffers

    def inode_repoint(self, ip: Inode, cluster: Cluster) -> None:
        """Do nothing: inodes here have no cluster of their own."""

    def vsetisdirty(self, ip: Inode) -> None:
        """Do nothing: there are no vnodes."""

    def dirhash(self, name: str) -> int:
        """Return the key of a name, in which surrogates stand for bytes that are not UTF-8."""
        return dirhash(name.encode("utf-8", "surrogateescape"))

    async def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode | None, Cluster | None, int]:
        """Create a directory under a node's super-root."""
        volume = self.volumes[hmp]
        if volume is None or volume.super_root is None:
            return None, None, Error.IO
        error, chain = await self._create_under(volume, volume.super_root, name, flags)
        if error or chain is None:
            return None, None, error
        cluster = self.kmalloc()
        cluster.refs = cluster.nchains = 1
        cluster.flags = ClusterFlag.LOCKED | ClusterFlag.WRHARD | ClusterFlag.RDHARD  # as for a resolved super-root
        cluster.array[0].chain = cluster.focus = chain
        return Inode(next(self._inode_ids), vp=False), cluster, Error.NONE

    async def _create_under(
        self, volume: Volume, root: StoredChain, name: str, flags: int
    ) -> tuple[int, StoredChain | None]:
        """Create a locked directory inode at the name's first free key."""
        key = self.dirhash(name)
        item = ClusterItem(root)
        await volume.lock(root, Resolve.ALWAYS)
        last = key | DIRHASH_LOMASK
        while True:
            found, _ = await lookup.lookup(item, 0, key, key, Lookup.NODATA)
            if found is None:
                break
            volume.unlock(found)
            key += 1
            if key > last:
                volume.unlock(lookup.stored(item))
                return insertion.NO_SPACE, None
        bref = Blockref(BrefType.INODE, key=key)
        error, chain = await insertion.create(item, None, None, bref, INODE_BYTES, flags)
        volume.unlock(lookup.stored(item))
        if not error and chain is not None and chain.data is not None:
            InodeData(type=DIRECTORY, name=name.encode("utf-8", "surrogateescape")).write(chain.data)
        return error, chain

    def inode_unlock_ex(self, ip: Inode, cluster: Cluster) -> None:
        """Do nothing: inode_create locks only the cluster."""

    def uuidgen(self, chain: Chain, offset: int) -> None:
        """Write a unique id into a chain's data."""
        stored = own(chain)
        if stored.data is not None:
            stored.data[offset : offset + UUID_BYTES] = self.uuids(stored.volume.hmp, offset)

    def adjreadcounter(self, chain: Chain) -> None:
        """Count a read."""
        self.reads[chain.bref.type] = self.reads.get(chain.bref.type, 0) + 1

    def io_getblk(self, iocb: Iocb) -> None:
        """Read a chain immediately, then call back."""
        if iocb.chain is not None:
            at_once(own(iocb.chain).volume.load(own(iocb.chain)))
            iocb.error = iocb.chain.error
        iocb.callback(iocb)

    def callback(self, iocb: Iocb) -> None:
        """Call the control block's callback."""
        iocb.callback(iocb)
