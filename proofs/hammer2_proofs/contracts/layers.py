"""The layers below the port, for one call. Each call that waits for a node can fail, with any error.

A chain's ``hmp`` is its slot. The assertions are the rules for a caller of these layers.
"""

from dataclasses import replace

from hammer2_plain import failures, locking
from hammer2_plain.structures import BLANK, Blockref, Chain, Cluster, Inode, Iocb, Item, Pfs
from hammer2_proofs.symbolic.members import Choices
from hammer2_spec.vocabulary import INODE_BYTES, TID_MAX, BrefType, ChainFlag, ClusterFlag, Error, Resolve

ID_BYTES = 16


class Layers:
    """Implements ``Disks``, and the calls of ``Below`` that neither search nor insert."""

    def __init__(self, choose: Choices, pfs: Pfs, most_faults: int) -> None:
        self.choose, self.pfs = choose, pfs
        self.faults_left = most_faults
        self.slots = range(len(pfs.types))
        self.chains: list[Chain] = []
        self.clusters: list[Cluster] = []
        """Those that are allocated."""
        self.calls: list[tuple[str, object]] = []
        """The name and the subject of each call whose effect is outside this model."""
        self.failed: list[tuple[str, int]] = []
        """The call and the node of each fault."""

        self.super_roots: dict[int, Chain] = {}
        self.flushed: list[Chain] = []
        """A copy of each chain as it was flushed."""
        self.reads: list[tuple[Chain, Iocb]] = []
        """Those that have not ended."""
        self.tids = [choose.number(f"tid of disk {slot}", TID_MAX // 2) for slot in self.slots]

    def fails(self, call: str, slot: int) -> bool:
        """Decide whether a call has a fault."""
        if not self.faults_left or not self.choose.happens(f"node {slot}: {call}"):
            return False
        self.faults_left -= 1
        self.failed.append((call, slot))
        return True

    def error_of(self, call: str, slot: int) -> int:
        """Return any error, or 0."""
        return self.choose.number("its error", max(Error), low=1) if self.fails(f"{call} fails", slot) else 0

    def subjects_of(self, call: str) -> list[object]:
        """Return those of the calls with this name, in order."""
        return [subject for name, subject in self.calls if name == call]

    # Memory, references and locks

    def kmalloc(self) -> Cluster:
        """Allocate an empty cluster."""
        self.clusters.append(Cluster(array=[Item() for _ in self.slots]))
        return self.clusters[-1]

    def kfree(self, cluster: Cluster) -> None:
        """Free a cluster."""
        assert cluster in self.clusters, "a cluster must be freed only once"
        assert cluster.refs == 0, "a cluster with a reference must not be freed"
        self.clusters.remove(cluster)

    def chain_ref(self, chain: Chain) -> None:
        """Add a reference."""
        assert chain.refs > 0, "only a referenced chain may be used"
        chain.refs += 1

    def chain_drop(self, chain: Chain) -> None:
        """Release a reference."""
        assert chain.refs > 0, "only a referenced chain may be used"
        chain.refs -= 1

    def chain_lock(self, chain: Chain, how: int) -> None:
        """Lock a chain, which may turn out to be unreadable."""
        if not how & Resolve.NOREF:
            self.chain_ref(chain)
        chain.locks += 1
        chain.error = self.error_of("lock", chain.hmp)
        self.calls.append(("chain_lock", how))

    def chain_unlock(self, chain: Chain) -> None:
        """Release a lock and a reference."""
        assert chain.locks, "only a locked chain may be unlocked"
        chain.locks -= 1
        self.chain_drop(chain)

    def check_the_counts(self, own: list[Cluster]) -> None:
        """After a call, only the caller's clusters are left, and they account for each reference and each lock."""
        assert all(cluster in own for cluster in self.clusters), (
            "each cluster that the call does not return must be released"
        )
        assert all(cluster.refs > 0 for cluster in self.clusters), "a cluster must be freed with its last reference"
        for chain in self.chains:
            holders = [cluster for cluster in self.clusters if any(item.chain is chain for item in cluster.array)]
            references = sum([cluster.refs for cluster in holders]) + (chain in self.super_roots.values())
            locks = len([cluster for cluster in holders if cluster.flags & ClusterFlag.LOCKED])
            assert chain.refs == references, "each reference to a cluster must hold one on each member"
            assert chain.locks == locks, "exactly the locked clusters must hold the locks of their members"

    # Writes

    def has_room(self, chain: Chain, _is_delete: bool) -> bool:
        """A node can be full at any write."""
        return not self.fails("is full", chain.hmp)

    def chain_modify(self, chain: Chain, _flags: int) -> None:
        """Make a chain writable."""
        self._write("modify", chain)

    def chain_resize(self, _ip: Inode | None, parent: Chain, chain: Chain, nradix: int, _flags: int) -> None:
        """Give a chain another size."""
        assert parent is chain.parent, "a chain must be resized under its parent"
        assert not parent.error, "a chain with an error must not be changed"
        if self._write("resize", chain):
            chain.bytes = 1 << nradix

    def chain_delete(self, parent: Chain, chain: Chain, _flags: int) -> None:
        """Detach a chain."""
        assert parent is chain.parent, "a chain must be deleted from its parent"
        if self._write("delete", parent):
            chain.parent = None

    def _write(self, call: str, chain: Chain) -> bool:
        assert chain.locks, "only a locked chain may be changed"
        assert not chain.error, "a chain with an error must not be changed"
        assert chain.hmp not in self.pfs.behind or chain.pmp is None, "a marked node must not be written"
        self.calls.append(("write", chain))
        chain.error = self.error_of(call, chain.hmp)
        if chain.error:
            return False
        chain.flags |= ChainFlag.MODIFIED
        chain.data = bytearray(INODE_BYTES) if chain.data is None else chain.data
        return True

    def inode_create(self, hmp: int, _name: str, _flags: int) -> tuple[Inode, Cluster] | None:
        """Create a directory under a super-root."""
        if self.fails("inode_create fails", hmp):
            return None
        chain = Chain(Blockref(BrefType.INODE), INODE_BYTES, ChainFlag.MODIFIED, hmp=hmp, refs=1, locks=1)
        chain.parent, chain.data = self.super_roots[hmp], bytearray(INODE_BYTES)
        self.chains.append(chain)
        self.calls.append(("inode_create", chain))
        cluster = self.kmalloc()
        cluster.array[0].chain, cluster.nchains, cluster.refs, cluster.focus = chain, 1, 1, 0
        cluster.flags = ClusterFlag.LOCKED | ClusterFlag.RDHARD | ClusterFlag.WRHARD
        return Inode(has_vnode=False, flags=0), cluster

    def inode_unlock_ex(self, _ip: Inode, cluster: Cluster) -> None:
        """Unlock the result of ``inode_create``."""
        locking.unlock(self, cluster)  # type: ignore[arg-type] # it neither searches nor inserts

    def flush(self, chain: Chain) -> None:
        """Store a chain."""
        self.flushed.append(replace(chain, bref=replace(chain.bref), data=bytearray(chain.data or b"")))

    def uuidgen(self, chain: Chain, offset: int) -> None:
        """Store an id that no other call has given."""
        assert chain.data is not None, "an id needs loaded data"
        self.calls.append(("uuidgen", chain))
        chain.data[offset : offset + ID_BYTES] = bytes([len(self.calls)]) * ID_BYTES

    # Reads

    def io_getblk(self, chain: Chain, iocb: Iocb) -> None:
        """Start a read."""
        assert chain.hmp not in self.pfs.behind, "a marked node must not be read"
        self.reads.append((chain, iocb))

    def end_reads(self) -> None:
        """End each read, and those that its callback starts. The data is the number of the node."""
        while self.reads:
            chain, iocb = self.reads.pop()
            self._wait()
            if error := self.error_of("read", chain.hmp):
                iocb.error = error
            else:
                iocb.dio = bytes([1 + chain.hmp])
            iocb.callback(iocb)

    # Calls that only leave a record

    def tsleep(self, ident: Chain | None, _ticks: int) -> None:
        """Sleep."""
        self.calls.append(("tsleep", ident))

    def chain_setflush(self, chain: Chain) -> None:
        """Mark a chain for the next flush."""
        self.calls.append(("chain_setflush", chain))

    def inode_repoint(self, ip: Inode, _cluster: Cluster) -> None:
        """Let an inode refer to a cluster's members."""
        self.calls.append(("inode_repoint", ip))

    def vsetisdirty(self, ip: Inode) -> None:
        """Mark a vnode for the next flush."""
        self.calls.append(("vsetisdirty", ip))

    def _ignore(self, *_arguments: object, **_options: object) -> None:
        """These calls change nothing that matters here."""

    kprintf = dirhash = adjreadcounter = retire = _ignore

    # Disks

    def _wait(self) -> None:
        for slot in self.slots:
            if slot not in self.pfs.behind and self.fails("disconnects", slot):
                failures.disconnect(self.pfs, slot)

    def sync(self, slot: int, tid: int) -> int:
        """Store a node's writes."""
        assert slot not in self.pfs.behind, "a marked node must not be flushed"
        self._wait()
        return Error.IO if slot in self.pfs.behind else self._stamp("sync", slot, tid)

    def copy(self, source: int, slot: int) -> int:
        """Copy a whole disk."""
        assert source != slot, "a copy needs two nodes"
        assert source not in self.pfs.behind, "a marked node must not be read"
        self._wait()
        return self._stamp("copy", slot, self.tids[source])

    def remount(self, slot: int) -> int:
        """Build a node's memory from its disk."""
        assert slot in self.pfs.behind, "only a marked node may be remounted"
        if self.fails("gets a blank disk", slot):
            self.tids[slot] = BLANK
        return self._stamp("remount", slot, self.tids[slot])

    def root_tid(self, slot: int) -> int:
        """Return the tid of a node's root."""
        return self.tids[slot]  # type: ignore[no-any-return] # symbolic

    volume_tid = root_tid

    def promise(self, slot: int, _tid: int) -> int:
        """Write only the volume header."""
        return self.error_of("promise", slot)

    def restamp(self, slot: int, tid: int) -> int:
        """Give the root a new tid."""
        return self._stamp("restamp", slot, tid)

    def _stamp(self, call: str, slot: int, tid: int) -> int:
        error = self.error_of(call, slot)
        if not error:
            self.tids[slot] = tid
            self.calls.append((call, slot))
        return error
