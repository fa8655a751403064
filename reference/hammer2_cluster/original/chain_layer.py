"""The interface between the cluster layer and the layers below it, with each call's assumptions and guarantees.

There are three implementations: one replays a recorded trace, ``model`` lets a chooser pick every result that this
interface leaves open, and ``store`` works on real devices. A coroutine may wait (for a lock, for the device, or
forever on a dead node); a plain method never waits.

A chain belongs to one node, and all calls for it run on that node. Failures are reported in the chain's ``error``
(Error.IO: no data; Error.CHECK: data with a wrong check code), not as exceptions.
"""

from typing import Protocol

from hammer2_cluster.original.objects import Blockref, Chain, Cluster, ClusterItem, Inode, Iocb, Pfs


class Kernel(Protocol):
    """Memory, messages and sleep."""

    def kmalloc(self) -> Cluster:
        """Allocate a zeroed cluster that nothing else refers to."""

    def kfree(self, cluster: Cluster) -> None:
        """Free a cluster, which must not be used afterwards.

        Assumes that it has no references, no focus, and no members other than those being released.
        """

    def kprintf_already_locked(self, cluster: Cluster) -> None:
        """Log an attempt to lock a locked cluster (L356)."""

    def kprintf_not_locked(self, cluster: Cluster) -> None:
        """Log an attempt to unlock an unlocked cluster (L597)."""

    def kprintf_cparent_null(self) -> None:
        """Log a delete without a parent (L1075)."""

    def kprintf_parent_mismatch(self, chain: Chain, against: Chain | None) -> None:
        """Log a delete of a chain whose parent is not the given one (L1086)."""

    def kprintf_snapshot(self, name: str) -> None:
        """Log the start of a snapshot (L1121)."""

    def tsleep(self, ident: Chain | None, ticks: int) -> None:
        """Sleep on a channel for at most ``ticks`` clock ticks."""


class ChainLayer(Kernel, Protocol):
    """hammer2_chain.c, the flush, and the few calls on inodes and device buffers that snapshot and load_async make."""

    # ---- references and locks

    def ref(self, chain: Chain) -> None:
        """Add a reference. Assumes that the chain is already referenced."""

    def drop(self, chain: Chain) -> None:
        """Drop one of the caller's references. Dropping the last one may free the chain."""

    async def lock(self, chain: Chain, how: int) -> None:
        """Lock a chain recursively, and add a reference unless ``how`` has NOREF.

        Assumes that the caller has a reference and holds no lock on a child (parents are locked first). A caller that
        holds a shared lock must ask for a shared lock again: an exclusive one would deadlock.

        Guarantees that the chain is locked on return, even after an error. ALWAYS loads the data and sets ``error`` to
        0, IO (no data) or CHECK (data present); if the data was already present, ``error`` is unchanged. Other callers
        may move, delete or modify the chain until the lock is granted.
        """

    def unlock(self, chain: Chain) -> None:
        """Release one of the caller's locks and its reference. The last unlock releases the data."""

    # ---- lookups

    async def lookup(
        self, parent: ClusterItem, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """Return the lowest entry under the parent that overlaps key_beg..key_end, and the key to continue at.

        Assumes that the parent's chain is present and locked. Guarantees:

        - The parent slot holds the deepest block visited, locked in place of the previous one. It is never empty.
        - The entry is locked and referenced (with NOLOCK, only referenced). Its ``error`` may be set.
        - This node has no other entry in [key_beg, key_next - 1]. key_next may wrap to 0 at the end of the key space,
          and is unchanged if nothing is found.
        - If a block on the path cannot be read, the slot holds that block with its error, and no entry is returned.
        - An inode with embedded data is itself returned, locked once more.
        - The entry's data is loaded with ALWAYS and not with NODATA. By default it is loaded unless it is file data
          or was never written.
        """

    async def next(
        self, parent: ClusterItem, chain: Chain, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """Release ``chain`` and return the entry after it, as lookup does."""

    # ---- modifying: all assume that the chain and its parent are locked exclusively, and in a transaction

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
        """Create a chain in the empty slot, or attach the slot's detached chain, under the parent. Return an Error.

        Assumes that a lookup has moved the parent slot to where the key belongs. A new chain is locked, referenced and
        MODIFIED, with zeroed data and tid 0. If an indirect block is inserted, the parent slot moves to it. After an
        error (no space) both slots are unchanged. If the attached chain cannot be written, it gets an error as in
        ``modify``, and the result may still be 0.
        """

    async def rename(self, parent: ClusterItem, chain: Chain, bref: Blockref | None, flags: int) -> None:
        """Attach a chain under a new parent, with the key and keybits of bref.

        Assumes that it was deleted from its old parent. It may fail without reporting it, or give the chain an error.
        """

    async def delete(self, parent: Chain | None, chain: Chain, flags: int) -> None:
        """Remove a chain from the live view. Assumes that ``parent`` is chain.parent. Failure is not reported."""

    async def modify(self, chain: Chain, flags: int) -> None:
        """Make a chain writable: load its data and copy it to new storage.

        Always sets MODIFIED. After an I/O error, ``error`` is IO and there is no data. A later lock may clear that
        error, and read the new storage although it was never filled. With OPTDATA, unloaded data may stay unloaded.
        """

    async def resize(self, ip: Inode | None, parent: Chain, chain: Chain, nradix: int, flags: int) -> None:
        """Resize a chain's storage to 2^nradix bytes, then modify it."""

    def setflush(self, chain: Chain) -> None:
        """Mark the path to the chain so that the next flush descends to it."""

    async def flush(self, chain: Chain) -> None:
        """Write the modified chains at and below this one. Failure is not reported."""

    # ---- inodes and device buffers

    def inode_repoint(self, ip: Inode, cluster: Cluster) -> None:
        """Update the inode's own cluster, as hammer2_inode_repoint(ip, NULL, cluster) does."""

    def vsetisdirty(self, ip: Inode) -> None:
        """Mark the inode's vnode dirty."""

    def dirhash(self, name: str) -> int:
        """Return the directory key of a name."""

    async def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode | None, Cluster | None, int]:
        """Create a directory under a device's super-root. Return its inode and locked cluster, if any, and an Error."""

    def inode_unlock_ex(self, ip: Inode, cluster: Cluster) -> None:
        """Unlock the inode that inode_create locked. The caller then unlocks the cluster."""

    def uuidgen(self, chain: Chain, offset: int) -> None:
        """Fill 16 bytes of the chain's data with a unique id."""

    def adjreadcounter(self, chain: Chain) -> None:
        """Count a read."""

    def io_getblk(self, iocb: Iocb) -> None:
        """Start reading the control block's chain, without waiting. Its callback is called exactly once.

        The callback may run later, so the cluster must stay locked until then (L1284-1286). A wrong check code counts
        as an error here, although the original's call (L1371) is given no code to compare with.
        """

    def callback(self, iocb: Iocb) -> None:
        """Call iocb.callback(iocb)."""
