"""The worlds of the model, and their states.

Each node has a directory with the file. The content of the file is a *stamp*: a number that no other write has.
"""

from functools import cache
from typing import Final, NamedTuple

from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import PfsType

NO_STAMP: Final = 0
"""The content of a directory or of a new block."""
FIRST: Final = 1
"""The tid and the stamp of a new cluster."""
DRAFT: Final = 255
"""The stamp of a first write that its client replaces under the same lock. It is never renumbered."""
EMPTY: Final = -1
"""In place of an index: no chain, or no focus."""
TYPES: Final = {"M": PfsType.MASTER, "S": PfsType.SLAVE, "m": PfsType.SOFT_MASTER, "s": PfsType.SOFT_SLAVE}


class World(NamedTuple):
    """The shape of a cluster, and the limits of a search. None means no limit."""

    nodes: str = "MMM"
    """A letter of TYPES for each node."""
    clients: int = 2
    writes: int | None = None
    faults: int | None = None
    """The crashes, I/O errors and interrupted commits in one run."""
    half_copies: bool = False
    """Whether other steps can come between the start and the end of a copy."""
    all_routes: bool = False
    """Whether clients take every route of ``client``, and node 0 has an indirect block like a soft master."""
    pfs_nmasters: int | None = None
    """A wrong number of masters in the PFS."""
    semantics: str = "repaired"
    merges: bool = False
    """Whether the last node, a slave, is a soft master that takes writes and merges them. The writes need a limit."""
    broken_sessions: bool = False
    """Whether a session can end after it has restamped only some nodes, or has copied a version without a quorum."""

    @property
    def masters(self) -> int:
        """The true number of masters."""
        return self.nodes.count("M")

    def type_of(self, node: int) -> PfsType:
        """Return the type of a node."""
        return TYPES[self.nodes[node]]

    def __str__(self) -> str:
        counts: dict[str, int | None] = {
            pfs_type.name.lower().replace("_", " "): self.nodes.count(letter)
            for letter, pfs_type in TYPES.items()
            if letter in self.nodes
        }
        counts |= {"client": self.clients, "write": self.writes, "fault": self.faults}
        parts = [f"unlimited {noun}s" if count is None else counted(count, noun) for noun, count in counts.items()]
        if self.half_copies:
            parts.append("half-done copies")
        if self.broken_sessions:
            parts.append("broken sessions")
        if self.all_routes:
            parts.append("all routes")
        if self.merges:
            parts.append("soft writes on the slave")
        if self.pfs_nmasters is not None:
            parts.append(f"pfs_nmasters {self.pfs_nmasters}")
        return ", ".join(parts)


class Version(NamedTuple):
    """The file on one disk."""

    tid: int
    stamp: int
    mark: int = NO_STAMP
    """The id of the last batch that was merged."""
    copies: tuple[int, ...] = ()
    """The stamps of the conflict copies."""


class Batch(NamedTuple):
    """The last of the soft writes between two merges, and the stamp that the first of them has replaced."""

    base: int
    stamp: int
    is_sealed: bool = False


class ChainValue(NamedTuple):
    """A Chain."""

    tid: int
    stamp: int
    has_data: bool
    bref: tuple[int, ...]
    """The fields of its blockref, with 0 for the tid."""
    parent: int
    """An index into the chains of its node."""
    has_pfs: bool
    is_shared: bool
    bytes: int
    flags: int
    error: int
    refs: int
    locks: int


class ClusterValue(NamedTuple):
    """A Cluster."""

    slots: tuple[int, ...]
    """For each node, an index into its chains."""
    focus: int
    """A node."""
    has_pfs: bool
    refs: int
    flags: int
    nchains: int
    error: int
    ddflag: int


class NodeValue(NamedTuple):
    """A node. It has chains in memory only while a client refers to one of them."""

    is_up: bool
    disk: Version
    chains: tuple[ChainValue, ...] = ()


class Holder(NamedTuple):
    """A client that has locked the directory and the file."""

    shared: bool
    directory: ClusterValue
    file: ClusterValue
    write_tid: int = 0
    """The tid that its commit will have, or 0 before ``modify``."""
    marks: tuple[int, ...] = ()
    """The nodes that lack its uncommitted write. The marks end with the lock, as in ``Session``."""

    @property
    def nodes(self) -> frozenset[int]:
        """The nodes on which it holds a lock."""
        return _nodes_in(self.directory.slots, self.file.slots)


@cache
def _nodes_in(directory: tuple[int, ...], file: tuple[int, ...]) -> frozenset[int]:
    slots = zip(directory, file, strict=True)
    return frozenset(node for node, indexes in enumerate(slots) if indexes != (EMPTY, EMPTY))


class Copy(NamedTuple):
    """A resync that has read its source, but not yet written its node."""

    node: int
    version: Version


class State(NamedTuple):
    """A whole cluster."""

    nodes: tuple[NodeValue, ...]
    holders: tuple[Holder | None, ...]
    """By client."""
    copy: Copy | None
    writes_left: int | None
    faults_left: int | None
    outbox: tuple[Batch, ...] | None = None
    """None in a world without merges."""
    remembered: int = FIRST
    """The stamp that the soft writer last read or wrote."""

    @classmethod
    def at_start(cls, world: World) -> "State":
        """Return a cluster whose nodes are all up and equal."""
        nodes = (NodeValue(True, Version(FIRST, FIRST)),) * len(world.nodes)
        return cls(nodes, (None,) * world.clients, None, world.writes, world.faults, () if world.merges else None)

    def spending(self, *, writes: int = 0, faults: int = 0) -> "State":
        """Count writes and faults against the limits."""
        if not (writes or faults):
            return self
        writes_left = None if self.writes_left is None else self.writes_left - writes
        faults_left = None if self.faults_left is None else self.faults_left - faults
        return State(self.nodes, self.holders, self.copy, writes_left, faults_left, self.outbox, self.remembered)

    def chains_of(self, cluster: ClusterValue) -> dict[int, ChainValue]:
        """Return the members of a cluster, by node."""
        return {node: self.nodes[node].chains[index] for node, index in enumerate(cluster.slots) if index != EMPTY}
