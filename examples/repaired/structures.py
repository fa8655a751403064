"""The structures of hammer2.h that the cluster layer uses, and the functions that it calls in other layers."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from hammer2_spec.vocabulary import MAXCLUSTER, PfsType

# The fields of an inode's data.
PFS_SUBTYPE = 0x003
OP_FLAGS = 0x051
PFS_TYPE = 0x087
PFS_CLID = slice(0x090, 0x0A0)
PFS_FSID = slice(0x0A0, 0x0B0)
METADATA = slice(0x000, 0x200)
BLOCK_TABLE = slice(0x200, 0x400)  # with OpFlag.DIRECTDATA, the content of a small file instead


@dataclass(eq=False)
class Pfs:
    """A filesystem with a copy on each of several nodes. A node has the same slot in all its clusters."""

    types: list[int]
    """The role of each slot's node, even if it is unreachable."""
    nmasters: int


@dataclass
class Blockref:
    """The description of a block, which covers 2 ** keybits keys. Its mirror_tid is its version."""

    type: int = 0
    methods: int = 0
    copyid: int = 0
    keybits: int = 0
    vradix: int = 0
    bflags: int = 0
    key: int = 0
    mirror_tid: int = 0
    modify_tid: int = 0
    data_off: int = 0


@dataclass(eq=False)
class Chain:
    """One node's copy of an element: an inode, a data block, or an indirect block that extends a block table."""

    bref: Blockref
    bytes: int = 0
    flags: int = 0
    error: int = 0
    parent: "Chain | None" = None
    hmp: int = 0
    """The device."""
    pmp: Pfs | None = None
    refs: int = 0
    locks: int = 0
    data: bytearray | None = None


@dataclass(eq=False)
class Inode:
    """An inode in memory."""

    has_vnode: bool
    flags: int


@dataclass(eq=False)
class Item:
    """The content of a slot. Only the chain layer uses the cache index."""

    chain: Chain | None = None
    cache_index: int = 0


@dataclass(eq=False)
class Cluster:
    """The copies of one element, which are its *members*.

    Each reference to the cluster holds one on each member. A locked cluster also holds each member's lock.
    """

    pmp: Pfs | None = None
    refs: int = 0
    flags: int = 0
    error: int = 0
    ddflag: int = 0
    """1 if the members are inodes."""
    nchains: int = 0
    array: list[Item] = field(default_factory=lambda: [Item() for _ in range(MAXCLUSTER)])
    focus: int | None = None
    """The slot that callers read and edit. F17: unlike a pointer, it follows a slot that moves to another block."""

    def members(self) -> dict[int, Chain]:
        """Return the chain of each slot that has one, in slot order."""
        members = {}
        for slot in range(self.nchains):
            chain = self.array[slot].chain
            if chain is not None:
                members[slot] = chain
        return members

    def member(self, slot: int | None) -> Chain:
        """Return the chain in a slot, which must have one."""
        chain = None if slot is None else self.array[slot].chain
        if chain is None:
            raise LookupError(f"slot {slot} has no member")
        return chain

    def role(self, slot: int) -> int:
        """Return the PfsType of a slot's node."""
        if self.pmp is None:
            return PfsType.SUPROOT  # F08: without a PFS, every member is a super-root
        return self.pmp.types[slot]


@dataclass(eq=False)
class Iocb:
    """The control block of a read."""

    cluster: Cluster
    callback: "Callable[[Iocb], None]"
    ptr: object
    chain: Chain | None = None
    lbase: int = 0
    """The slot of the chain."""
    error: int = 0
    dio: bytes | None = None
    """The data, unless the chain has it."""


class Below(Protocol):
    """The other layers. A call that fails sets the error of the chain that it could not read or write.

    A call that takes the parent as an Item may move it to another block of the same directory, together with one
    reference and the lock. In C, that argument is a pointer to the slot.
    """

    def kmalloc(self) -> Cluster:
        """Allocate an empty cluster."""

    def kfree(self, cluster: Cluster) -> None:
        """Free a cluster."""

    def kprintf(self, message: str, **chains: Chain | None) -> None:
        """Log a message."""

    def tsleep(self, ident: Chain | None, ticks: int) -> None:
        """Sleep."""

    def chain_ref(self, chain: Chain) -> None:
        """Add a reference."""

    def chain_drop(self, chain: Chain) -> None:
        """Release a reference."""

    def chain_lock(self, chain: Chain, how: int) -> None:
        """Lock a chain, load it as ``how`` says, and add a reference unless that has Resolve.NOREF."""

    def chain_unlock(self, chain: Chain) -> None:
        """Release the lock and one reference."""

    def chain_setflush(self, chain: Chain) -> None:
        """Mark a chain and its ancestors for the next flush."""

    def chain_lookup(
        self, parent: Item, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """Return the first element in the range, referenced and locked unless Lookup.NOLOCK, and the next key."""

    def chain_next(
        self, parent: Item, chain: Chain, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """Release an element, and look up the following one."""

    def chain_create(
        self, parent: Item, child: Item, pmp: Pfs | None, key: int, keybits: int, type: int, bytes: int, flags: int
    ) -> int:
        """Attach the child, or fill its empty slot with a new locked chain. Return an error or 0."""

    def chain_rename(self, parent: Item, chain: Chain, flags: int, bref: Blockref | None) -> None:
        """Attach a detached chain, at the key of ``bref`` if there is one."""

    def chain_delete(self, parent: Chain, chain: Chain, flags: int) -> None:
        """Detach a chain."""

    def chain_modify(self, chain: Chain, flags: int) -> None:
        """Prepare a chain for an edit."""

    def chain_resize(self, ip: Inode | None, parent: Chain, chain: Chain, nradix: int, flags: int) -> None:
        """Give a chain 2 ** nradix bytes."""

    def flush(self, chain: Chain) -> None:
        """Write a chain to its disk."""

    def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode, Cluster] | None:
        """Create a directory under a device's super-root. Return it and its locked cluster, or None."""

    def inode_repoint(self, ip: Inode, cluster: Cluster) -> None:
        """Let an inode refer to the cluster's members."""

    def inode_unlock_ex(self, ip: Inode, cluster: Cluster) -> None:
        """Unlock an inode and its cluster."""

    def vsetisdirty(self, ip: Inode) -> None:
        """Mark an inode's vnode for the next flush."""

    def uuidgen(self, chain: Chain, offset: int) -> None:
        """Store a new id in a chain's data."""

    def dirhash(self, name: str) -> None:
        """Hash a name."""

    def adjreadcounter(self, chain: Chain) -> None:
        """Count a read in the statistics."""

    def io_getblk(self, chain: Chain, iocb: Iocb) -> None:
        """Start to read a chain's block. At the end, set the data or the error of ``iocb``, and call its callback."""
