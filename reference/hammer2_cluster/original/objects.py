"""Chains, clusters, inodes and PFSs, with the original's field names."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from hammer2_spec.vocabulary import MAXCLUSTER


@dataclass(slots=True)
class Blockref:
    """hammer2_blockref: a chain's entry in its parent's block table. Keys, tids and offsets are unsigned 64-bit."""

    type: int = 0
    methods: int = 0
    """Check algorithm in the upper nibble, compression in the lower."""
    copyid: int = 0
    keybits: int = 0
    """The chain covers key .. key + 2^keybits - 1."""
    vradix: int = 0
    flags: int = 0
    key: int = 0
    mirror_tid: int = 0
    modify_tid: int = 0
    data_off: int = 0
    """Media offset; the low six bits are the size radix."""

    @property
    def bflags(self) -> int:
        """The name of ``flags`` in the plain port, which runs on stored chains too."""
        return self.flags


@dataclass(slots=True, eq=False)
class Pfs:
    """hammer2_pfs: the nodes that a filesystem is made of."""

    id: int
    pfs_types: Sequence[int]
    """The type of each node; entry i belongs to member i of every cluster."""
    pfs_nmasters: int
    """Number of configured masters, reachable or not, 0..255."""
    behind: set[int] = field(default_factory=set)
    """The slots of the marked nodes, under the repair marked_nodes. Only the caller's resync removes one."""


@dataclass(slots=True, eq=False)
class Chain:
    """hammer2_chain: one blockref of one node, in memory. Compared by identity."""

    id: int
    bref: Blockref
    bytes: int = 0
    """Size of the block in bytes."""
    flags: int = 0
    """ChainFlag bits, unsigned 32-bit."""
    error: int = 0
    parent: "Chain | None" = None
    hmp: int | None = None
    """Device number; None is NULL."""
    pmp: Pfs | None = None
    """None for the super-root topology."""
    refs: int = 0
    locks: int = 0
    data: bytearray | None = None
    """None is NULL: not loaded."""


@dataclass(slots=True, eq=False)
class Inode:
    """hammer2_inode: the fields that the cluster layer uses."""

    id: int
    vp: bool
    """Whether it has a vnode."""
    flags: int = 0


@dataclass(slots=True, eq=False)
class ClusterItem:
    """hammer2_cluster_item: one member slot."""

    chain: Chain | None = None
    cache_index: int = 0
    owes: int = 0
    """Number of outstanding replies from this member's node. While nonzero, decisions treat the slot as absent."""
    node: int | None = None
    """The node that is sent this slot's steps, if its number is not the slot's."""
    resumes_at: int | None = None
    """If the member has left because its element is unreadable: the key at which it rejoins a scan."""


@dataclass(slots=True)
class Iocb:
    """hammer2_iocb: the control block that load_async passes through the I/O layer to the callback."""

    callback: Callable[["Iocb"], None]
    cluster: "Cluster"
    chain: Chain | None
    ptr: object
    lbase: int = 0
    """Index of the member being read."""
    flags: int = 0
    error: int = 0
    dio: object = None


class Backlog(Protocol):
    """The runner to which a cluster's late members owe their replies."""

    def send_behind(self, cluster: "Cluster", slot: int, change: Callable[[int], None], fills: "Cluster") -> None:
        """Queue a change behind a member's outstanding steps. The slot of ``fills`` is late until it is made."""


def _items() -> list[ClusterItem]:
    return [ClusterItem() for _ in range(MAXCLUSTER)]


@dataclass(slots=True, eq=False)
class Cluster:
    """hammer2_cluster: the chains that represent one object on the nodes of a PFS."""

    id: int
    pmp: Pfs | None = None
    """None for the super-root topology."""
    refs: int = 0
    flags: int = 0
    """ClusterFlag bits."""
    nchains: int = 0
    focus: Chain | None = None
    """The trusted chain, which is read and edited first. None while the cluster is unlocked."""
    error: int = 0
    ddflag: int = 0
    """Nonzero if the members are inodes."""
    array: list[ClusterItem] = field(default_factory=_items)
    iocb: Iocb | None = None
    lost_focus: Chain | None = None
    """The focus whose node has disconnected. The client reads and edits its copy until the next vote."""
    backlog: Backlog | None = field(default=None, repr=False)
    """Set once a member has been late."""

    def members(self) -> Iterator[tuple[int, Chain]]:
        """Yield the slots that hold a chain and have no outstanding reply, in slot order."""
        for slot in range(self.nchains):
            item = self.array[slot]
            if item.chain is not None and not item.owes:
                yield slot, item.chain

    def late(self) -> list[int]:
        """Return the slots with outstanding replies."""
        return [slot for slot, item in enumerate(self.array) if item.owes]

    def slot_of(self, chain: Chain | None) -> int | None:
        """Return the first member slot that holds this chain.

        Args:
            chain: the chain, which is compared by identity.

        Returns:
            The slot, or None if the chain is no member or its node is late.
        """
        for slot, member in self.members():
            if member is chain:
                return slot
        return None
