"""A chain layer in memory that fails on request. Each node has a root with one file of one block.

A write moves from the locked chain to a buffer at the unlock, and from there to the disk at the flush.
This implements ``Disks``, and the calls of ``Below`` that a lookup, a lock and a modify make.
"""

from dataclasses import dataclass
from enum import Enum

import icontract
from structures import Blockref, Chain, Cluster, Disks, Item, Pfs

from hammer2_spec.vocabulary import BrefType, ChainFlag, Error, PfsType

FIRST_CONTENT = b"aa"
JUNK = b"??"


class Fault(Enum):
    """The ways in which a node fails once."""

    READ = "a lock, a remount or the source of a copy gets no data"
    CHECK = "a lock gets junk, and an error"
    WRITE = "a modify, a flush or the target of a copy stores nothing"
    CONFIRM = "a flush stores everything, but reports an error"


@dataclass(frozen=True)
class Disk:
    """What a node keeps across a restart."""

    tid: int
    content: bytes
    has_bad_block: bool = False


class Memory(Disks):
    """The nodes of one PFS. All collections are indexed by slot, and a chain's ``hmp`` is its slot."""

    def __init__(self, roles: list[int]) -> None:
        self.pfs = Pfs(roles, nmasters=roles.count(PfsType.MASTER), tid=1)
        self.root = Cluster(self.pfs, refs=1, nchains=len(roles), array=[Item() for _ in roles])
        self.disks = [Disk(1, FIRST_CONTENT) for _ in roles]
        self.buffers: dict[int, bytes] = {}
        self.files: dict[int, Chain] = {}

        # The rest is for tests. The algorithm never sees it.
        self.planned: dict[int, Fault] = {}
        """The next fault of each node. It waits for a call in which it can occur."""
        self.possible: set[tuple[int, Fault]] = set()
        """The faults that could have occurred so far."""
        self.in_sync: set[int] = set()
        """The nodes that are undamaged since their remount. A test removes those that miss a write."""
        for slot in range(len(roles)):
            self.remount(slot)

    def fails(self, slot: int, fault: Fault) -> bool:
        """Return whether this fault occurs now."""
        self.possible.add((slot, fault))
        if self.planned.get(slot) != fault:
            return False
        del self.planned[slot]
        return True

    def lose_buffer(self, slot: int) -> None:
        """Let a node forget what it has not flushed."""
        self.buffers[slot] = self.disks[slot].content
        self.in_sync.discard(slot)

    def content(self, slot: int) -> bytes:
        """Return what a read without a fault would get."""
        file = self.files[slot]
        return self.buffers[slot] if file.data is None or file.error else bytes(file.data)

    # The calls of Below

    def kmalloc(self) -> Cluster:
        """Allocate an empty cluster."""
        return Cluster(array=[Item() for _ in self.disks])

    def kfree(self, cluster: Cluster) -> None:
        """Do nothing: Python frees the cluster."""

    def chain_ref(self, chain: Chain) -> None:
        """Do nothing: ``conform`` checks the references."""

    chain_drop = chain_ref

    def chain_lookup(self, parent: Item, *_keys_and_flags: int) -> tuple[Chain | None, int]:
        """Lock the only file, and return it and the next key."""
        if parent.chain is None:
            raise ValueError("a lookup needs a parent")
        file = self.files[parent.chain.hmp]
        self.chain_lock(file, 0)
        return file, 1

    def chain_lock(self, chain: Chain, _how: int) -> None:
        """Lock a chain and read it. A good read clears an earlier error."""
        slot = chain.hmp
        chain.locks += 1
        if chain is self.root.member(slot) or chain.data is not None:
            return  # it is in memory
        is_from_before_a_remount = chain is not self.files[slot]
        is_checked = not chain.flags & ChainFlag.MODIFIED  # a modified block has no check code yet
        if is_from_before_a_remount or self.fails(slot, Fault.READ):
            chain.data, chain.error = None, Error.IO
        elif is_checked and (self.disks[slot].has_bad_block or self.fails(slot, Fault.CHECK)):
            chain.data, chain.error = bytearray(JUNK), Error.CHECK
        else:
            chain.data, chain.error = bytearray(self.buffers[slot]), 0

    def chain_unlock(self, chain: Chain) -> None:
        """Release a lock. The last one moves modified data to the buffer."""
        chain.locks -= 1
        if chain.locks == 0:
            if chain.data is not None and chain.flags & ChainFlag.MODIFIED:
                self.buffers[chain.hmp] = bytes(chain.data)
            chain.data, chain.error = None, 0

    @icontract.require(lambda chain: chain.locks and not chain.error, "the chain is locked, and has no error")
    def chain_modify(self, chain: Chain, _flags: int) -> None:
        """Give a chain a new block, once between two flushes. After a failure, that block stays unfilled."""
        slot = chain.hmp
        if not chain.flags & ChainFlag.MODIFIED:
            chain.flags |= ChainFlag.MODIFIED
            self.buffers[slot] = JUNK
        if self.fails(slot, Fault.WRITE):
            chain.data, chain.error = None, Error.IO
            self.in_sync.discard(slot)

    # The calls of Disks

    @icontract.require(lambda self, slot: not self.files[slot].locks, "the file is not locked")
    @icontract.require(lambda self, slot, tid: tid > self.disks[slot].tid, "the tid is new")
    def sync(self, slot: int, tid: int) -> int:
        """Store the file if it is modified. Only then do its tid and that of the root change."""
        if self.fails(slot, Fault.WRITE):
            self.lose_buffer(slot)
            return Error.IO
        file = self.files[slot]
        if file.flags & ChainFlag.MODIFIED:
            self.disks[slot] = Disk(tid, self.buffers[slot])
            file.flags &= ~ChainFlag.MODIFIED
            file.bref.mirror_tid = tid
            self.root.member(slot).bref.mirror_tid = tid
        if self.fails(slot, Fault.CONFIRM):
            self.in_sync.discard(slot)
            return Error.IO
        return 0

    @icontract.require(lambda source, slot: source != slot, "the source is another node")
    def copy(self, source: int, slot: int) -> int:
        """Copy a whole disk."""
        if self.disks[source].has_bad_block or self.fails(source, Fault.READ) or self.fails(slot, Fault.WRITE):
            return Error.IO
        self.disks[slot] = self.disks[source]
        self.in_sync.discard(slot)  # until its remount
        return 0

    def remount(self, slot: int) -> int:
        """Build a node's chains and its buffer from its disk."""
        if self.fails(slot, Fault.READ):
            return Error.IO
        disk = self.disks[slot]
        root = Chain(Blockref(BrefType.INODE, mirror_tid=disk.tid), hmp=slot)
        self.root.array[slot].chain = root
        self.files[slot] = Chain(Blockref(BrefType.DATA, mirror_tid=disk.tid), len(disk.content), parent=root, hmp=slot)
        self.buffers[slot] = disk.content
        self.in_sync.add(slot)
        return 0

    def root_tid(self, slot: int) -> int:
        """Return the tid of a node's root."""
        return self.root.member(slot).bref.mirror_tid
