"""The chain layer of the theorem: nodes in memory, each with a root and one file of one block.

A write moves from the locked chain to a buffer at the unlock, and from there to the disk at the flush.
This implements ``Disks``, and the calls of ``Below`` that a lookup, a lock and a modify make.

Every call that waits for a node can fail, and any node can disconnect meanwhile. ``Nodes.happens`` decides that.
A node that stays down fails in each call, and a bad block fails in each read.
"""

from dataclasses import dataclass
from enum import StrEnum

from hammer2_plain import failures
from hammer2_plain.structures import OP_FLAGS, Blockref, Chain, Cluster, Item, Pfs
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, ChainFlag, Error, Lookup, OpFlag, PfsType, Resolve


def content_of(letter: int) -> bytes:
    """Return a block that is full of one byte. It can also be an inode with embedded data."""
    block = bytearray([letter] * INODE_BYTES)
    block[OP_FLAGS] = OpFlag.DIRECTDATA
    return bytes(block)


FIRST_CONTENT = content_of(1)
JUNK = content_of(0)


class Fault(StrEnum):
    """The things that can go wrong on a node."""

    DISCONNECT = "disconnects"  # and loses what it has not flushed
    LOAD = "load fails"
    CHECK = "load gets junk"  # and an error
    MODIFY = "modify fails"  # and leaves its new block unfilled
    EVICT = "loses loaded data"  # between modify and modsync
    FLUSH = "flush fails"
    FLUSH_REPLY = "flush is unconfirmed"  # it is stored, but reports an error
    COPY = "copy fails"  # from this node or to it
    REMOUNT = "remount fails"
    PROMISE = "promise fails"
    PROMISE_REPLY = "promise is unconfirmed"
    RESTAMP = "restamp fails"
    RESTAMP_REPLY = "restamp is unconfirmed"


@dataclass(frozen=True)
class Disk:
    """A node's stored copy of the PFS."""

    tid: int
    """The tid of the root."""
    file_tid: int
    content: bytes


class Nodes:
    """The nodes of one PFS. All collections are indexed by slot, and a chain's ``hmp`` is its slot."""

    def __init__(self, roles: list[int], file_type: int = BrefType.DATA) -> None:
        self.slots = range(len(roles))
        self.file_type = file_type
        self.pfs = Pfs(list(roles), nmasters=len([role for role in roles if role == PfsType.MASTER]), tid=1)
        self.root = Cluster(self.pfs, refs=1, nchains=len(roles), array=[Item() for _ in roles])
        self.disks = [Disk(1, 1, FIRST_CONTENT) for _ in roles]
        self.volume_tids = [1 for _ in roles]
        """The tid in each volume header. No copy replaces it."""
        self.buffers = [FIRST_CONTENT for _ in roles]
        self.files = [self._new_file(slot) for slot in self.slots]
        self.errors = [slot + 1 for slot in self.slots]
        """Each node's error in the calls of ``Disks``. They differ, and the proof takes any positive numbers."""

        # The rest is a record for the theorem. The port never sees it.
        self.faults: list[set[Fault]] = [set() for _ in roles]
        """The faults that each node has had in this step."""
        self.remounted: set[int] = set()
        """The nodes that have been remounted in this step."""
        self.unretired: set[int] = set()
        """The remounted nodes whose old chains the port has not retired."""

    # Faults

    def happens(self, _fault: Fault, _slot: int) -> bool:
        """Decide whether a node has a fault now. The proof takes both answers, and a test overrides this."""
        return False

    def fails(self, slot: int, fault: Fault) -> bool:
        """Return whether a node has this fault now, and record it."""
        if self.happens(fault, slot):
            self.faults[slot].add(fault)
            return True
        return False

    def having(self, *faults: Fault) -> set[int]:
        """Return the nodes that have had one of these faults in this step."""
        return {slot for slot in self.slots if not self.faults[slot].isdisjoint(faults)}

    def begin_step(self) -> None:
        """Clear the record."""
        self.faults, self.remounted, self.unretired = [set() for _ in self.slots], set(), set()

    def wait(self) -> set[int]:
        """Let any nodes disconnect, and return them."""
        gone = {slot for slot in self.slots if self.happens(Fault.DISCONNECT, slot)}
        for slot in sorted(gone):
            self.disconnect(slot)
        return gone

    def disconnect(self, slot: int) -> None:
        """Let a node forget what it has not flushed, and tell the port."""
        self.faults[slot].add(Fault.DISCONNECT)
        self.buffers[slot] = self.disks[slot].content
        failures.disconnect(self.pfs, slot)

    def evict(self, slot: int) -> None:
        """Perhaps move a locked chain's data to its buffer."""
        file = self.files[slot]
        if file.data is not None and not file.error and self.fails(slot, Fault.EVICT):
            self.buffers[slot], file.data = bytes(file.data), None

    def can_hold(self, content: bytes) -> bool:
        """Return whether all nodes can share these bytes. An inode needs embedded data, and must not be a root."""
        return self.file_type == BrefType.DATA or content[OP_FLAGS] == OpFlag.DIRECTDATA

    def content(self, slot: int) -> bytes:
        """Return what a read without a fault would get."""
        file = self.files[slot]
        return self.buffers[slot] if file.data is None or file.error else bytes(file.data)

    # The calls of Below

    def kmalloc(self) -> Cluster:
        """Allocate an empty cluster."""
        return Cluster(array=[Item() for _ in self.slots])

    def kfree(self, cluster: Cluster) -> None:
        """Do nothing: Python frees the cluster."""

    def chain_ref(self, chain: Chain) -> None:
        """Do nothing: ``conform`` checks the references."""

    def chain_drop(self, chain: Chain) -> None:
        """Do nothing, for the same reason."""

    def chain_lookup(
        self, parent: Item, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """Lock the only file, whose key is 0. Return it and the next key."""
        assert parent.chain is not None, "a lookup needs a parent"
        assert parent.chain is self.root.array[parent.chain.hmp].chain, "a lookup needs the present root"
        assert parent.chain.locks, "a lookup needs a locked parent"
        if not key_beg <= 0 <= key_end:
            return None, key_next
        file = self.files[parent.chain.hmp]
        self.chain_lock(file, Resolve.ALWAYS if flags & Lookup.ALWAYS else Resolve.MAYBE)
        return file, 1

    def chain_lock(self, chain: Chain, how: int) -> None:
        """Lock a chain and read it. A good read clears an earlier error."""
        slot = chain.hmp
        chain.locks += 1
        if chain.parent is None or chain.data is not None or how & Resolve.MASK == Resolve.NEVER:
            return  # a root is always in memory
        if chain is not self.files[slot]:
            return  # it is from before a remount, and keeps its error
        self.wait()
        is_checked = not chain.flags & ChainFlag.MODIFIED  # a modified block has no check code yet
        if self.fails(slot, Fault.LOAD):
            chain.error = Error.IO
        elif is_checked and self.fails(slot, Fault.CHECK):
            chain.data, chain.error = bytearray(JUNK), Error.CHECK
        else:
            chain.data, chain.error = bytearray(self.buffers[slot]), 0

    def chain_unlock(self, chain: Chain) -> None:
        """Release a lock. The last one moves modified data to the buffer."""
        assert chain.locks, "only a locked chain may be unlocked"
        chain.locks -= 1
        if chain.locks == 0 and chain is self.files[chain.hmp]:
            if chain.data is not None and chain.flags & ChainFlag.MODIFIED:
                self.buffers[chain.hmp] = bytes(chain.data)
            chain.data, chain.error = None, 0

    def chain_modify(self, chain: Chain, flags: int) -> None:  # noqa: ARG002 - no flag matters here
        """Give a chain a new block, once between two flushes."""
        assert chain.locks, "only a locked chain may be modified"
        assert not chain.error, "a chain with an error must not be modified"
        slot = chain.hmp
        self.wait()
        if not chain.flags & ChainFlag.MODIFIED:
            chain.flags |= ChainFlag.MODIFIED
            self.buffers[slot] = JUNK
        if self.fails(slot, Fault.MODIFY):  # it may have had to load the old block
            chain.data, chain.error = None, Error.CHECK if self.happens(Fault.CHECK, slot) else Error.IO

    # The calls of Disks

    def sync(self, slot: int, tid: int) -> int:
        """Store the file if it is modified. Only then do its tid and that of the root change."""
        assert tid > self.disks[slot].tid, "a flush needs a new tid"
        if slot in self.wait():
            return self.errors[slot]  # the duty of a chain layer
        if self.fails(slot, Fault.FLUSH):
            self.buffers[slot] = self.disks[slot].content
            return self.errors[slot]
        file = self.files[slot]
        if file.flags & ChainFlag.MODIFIED:
            self.store(slot, Disk(tid, tid, self.buffers[slot]))
            file.flags &= ~ChainFlag.MODIFIED
            file.bref.mirror_tid = tid
            self.root_of(slot).bref.mirror_tid = tid
        return self.errors[slot] if self.fails(slot, Fault.FLUSH_REPLY) else 0

    def copy(self, source: int, slot: int) -> int:
        """Copy a whole disk."""
        assert source != slot, "a copy needs two nodes"
        self.wait()
        for node in (source, slot):
            if self.fails(node, Fault.COPY):
                return self.errors[node]
        self.store(slot, self.disks[source])
        return 0

    def remount(self, slot: int) -> int:
        """Build a node's chains and its buffer from its disk."""
        self.wait()
        if self.fails(slot, Fault.REMOUNT):
            return self.errors[slot]
        self.root_of(slot).error = self.files[slot].error = Error.IO  # see ``retire``
        self.files[slot] = self._new_file(slot)
        self.buffers[slot] = self.disks[slot].content
        self.remounted.add(slot)
        self.unretired.add(slot)
        return 0

    def retire(self, slot: int) -> None:
        """Note the call. The theorem demands it of an unmarked node, so ``remount`` can give the error at once."""
        self.unretired.discard(slot)

    def root_tid(self, slot: int) -> int:
        """Return the tid of a node's root."""
        return self.root_of(slot).bref.mirror_tid

    def volume_tid(self, slot: int) -> int:
        """Return the tid of a node's volume header."""
        return self.volume_tids[slot]

    def promise(self, slot: int, tid: int) -> int:
        """Write only the volume header."""
        assert tid > self.volume_tids[slot], "a promise must raise the volume's tid"
        self.wait()
        if self.fails(slot, Fault.PROMISE):
            return self.errors[slot]
        self.volume_tids[slot] = tid
        return self.errors[slot] if self.fails(slot, Fault.PROMISE_REPLY) else 0

    def restamp(self, slot: int, tid: int) -> int:
        """Give the root a new tid. The file keeps its own."""
        disk = self.disks[slot]
        assert tid > disk.tid, "a restamp needs a new tid"
        self.wait()
        if self.fails(slot, Fault.RESTAMP):
            return self.errors[slot]
        self.store(slot, Disk(tid, disk.file_tid, disk.content))
        self.root_of(slot).bref.mirror_tid = tid
        return self.errors[slot] if self.fails(slot, Fault.RESTAMP_REPLY) else 0

    def store(self, slot: int, disk: Disk) -> None:
        """Write a version, and the volume header that leads to it."""
        self.disks[slot] = disk
        self.volume_tids[slot] = max(self.volume_tids[slot], disk.tid)

    def root_of(self, slot: int) -> Chain:
        """Return a node's present root."""
        root = self.root.array[slot].chain
        assert root is not None, "the root's cluster must keep every node"
        return root

    def _new_file(self, slot: int) -> Chain:
        """Read the root and the file from a disk, and put the root into its cluster."""
        disk = self.disks[slot]
        root = Chain(Blockref(BrefType.INODE, mirror_tid=disk.tid), hmp=slot)
        self.root.array[slot].chain = root
        return Chain(Blockref(self.file_type, mirror_tid=disk.file_tid), INODE_BYTES, parent=root, hmp=slot)
