"""The chain layer for the length of one call: it is built from values, meets I/O errors, and becomes values again."""

from collections.abc import Mapping, Sequence
from dataclasses import fields, replace
from functools import cache
from operator import attrgetter
from typing import Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Blockref, Chain, Cluster, Inode, Pfs
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.original.interleavings.model.values import (
    EMPTY,
    NO_STAMP,
    TYPES,
    ChainValue,
    ClusterValue,
    NodeValue,
    World,
)
from hammer2_proofs.original.operations import chain_model
from hammer2_spec.vocabulary import INODE_BYTES, MAXCLUSTER, BrefType, OpFlag, PfsType

FILE_KEY: Final = 2
DISTANT_KEY: Final = 1 << 62
"""The first key beyond the indirect block."""
OP_FLAGS_AT: Final = 0x051
IDS: Final = slice(0x090, 0x0B0)
TABLE_AT: Final = 0x200
PARTS_OF_A_NODE: Final = ((0x003, 0x004), (0x087, 0x088), (IDS.start, IDS.stop), (TABLE_AT, INODE_BYTES))
"""In a PFS root: its subtype, its type, its two ids, and its block table."""
IO_ERRORS: Final = {
    "load": {"read error": "read error"},
    "block on the way": {"unreadable block table": "one that cannot be read"},
    "getblk": {"device error": "read error"},
    "modify": {"write error": "write error"},
    "data that is optional": {"data left out": "left out"},
    "create": {"no space": "no space"},
    "inode_create": {"no space": "no space"},
    "delete": {"failed delete": "not done", "directory write error": "write error on the parent"},
    "rename": {"failed rename": "not done"},
}
"""For each question of the chain layer's model: the names of its faults, and the answers that inject them."""

_fields_of_blockref: Final = attrgetter(*(field.name for field in fields(Blockref)))


class IoError(NamedTuple):
    """A fault within a call."""

    position: int
    """The number of questions that the chain layer has asked before it."""
    node: int
    name: str

    def __str__(self) -> str:
        return f"{self.name} on {self.node}"


@cache
def block_of(stamp: int) -> bytes:
    """Return an inode with embedded data. The stamp fills it, so that a partial copy shows."""
    block = bytearray([stamp]) * INODE_BYTES
    if stamp != NO_STAMP:
        block[OP_FLAGS_AT] = OpFlag.DIRECTDATA
    return bytes(block)


def pfs_root_of(node: int, *, is_edited: bool) -> bytearray:
    """Return a PFS root whose identity and block table are those of one node."""
    block = bytearray([0xFF if is_edited else 0xFE]) * INODE_BYTES
    block[OP_FLAGS_AT] = OpFlag.PFSROOT
    for start, end in PARTS_OF_A_NODE:
        block[start:end] = bytes([node + 1]) * (end - start)
    return block


def stamp_in(block: bytes | bytearray) -> int:
    """Return the stamp of a block. Raises AssertionError if it has parts of two."""
    if block != block_of(block[0]):
        raise violation("a_write_is_copied_whole", "a block mixes two contents")
    return block[0]


class ErrorPlan:
    """Answers the chain layer's questions with the planned errors, and notes where others could strike."""

    def __init__(self, errors: Sequence[IoError]) -> None:
        self.errors: Final = errors
        self.later_errors: Final[list[IoError]] = []
        """The errors that could follow the last planned one."""
        self.node = 0
        """The node at which the chain layer is working."""
        self._position = -1

    def choose(self, question: str, answers: Sequence[str]) -> str:
        """Return the planned error, or else the first answer, which is free of faults."""
        self._position += 1
        for name, answer in IO_ERRORS.get(question, {}).items():
            error = IoError(self._position, self.node, name)
            if error in self.errors:
                self.later_errors.clear()
                return answer
            self.later_errors.append(error)
        return answers[0]


class Memory(chain_model.Model):
    """The chains and clusters of all nodes."""

    def __init__(self, world: World, nodes: Sequence[NodeValue], plan: ErrorPlan) -> None:
        super().__init__((), 0, plan)
        self.world: Final = world
        self.plan: Final = plan
        self.disks: Final = [node.disk for node in nodes]
        self.writable_nodes: frozenset[int] = frozenset()
        self.uuids = MAXCLUSTER  # the lower ids are those of the PFS roots
        self.moves = chain_model.MAX_MOVES  # other clients take their own steps here
        types = [TYPES[letter] for letter in world.nodes] + [PfsType.NONE] * (MAXCLUSTER - len(nodes))
        self.pfs = Pfs(0, types, world.pfs_nmasters or world.masters)
        for number, node in enumerate(nodes):
            chains = self._thaw_chains(number, node.chains) if node.chains else self._mount(number)
            root = chains[0]  # it also stands for the other directory and, until a snapshot, for the super-root
            self.nodes.append(chain_model.Node(number, chain_model.NodeSpec(), root, root, root, chains))

    # ---- the differences from the chain layer's model

    def stored(self, chain: Chain) -> bytes:
        """Return a chain's block on its disk."""
        if chain in self.flushed:
            return self.flushed[chain]
        return block_of(self.disks[deref(chain.hmp)].stamp if chain.bref.key >= FILE_KEY else NO_STAMP)

    def may_be_written(self, chain: Chain) -> bool:
        """Return whether the client expects the operations to write to this chain's node."""
        return chain.hmp in self.writable_nodes

    async def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode | None, Cluster | None, int]:
        """Create a directory below a super-root."""
        self.plan.node = hmp
        return await super().inode_create(hmp, name, flags)

    def _indirect(self, node: chain_model.Node, parent: Chain, key: int = 0, keybits: int = 62) -> Chain:
        block = super()._indirect(node, parent, key, keybits)
        block.bref.mirror_tid = 0  # renumbering allows no arithmetic on tids
        return block

    def _touch(self, chain: Chain) -> None:
        self.plan.node = deref(chain.hmp)
        super()._touch(chain)

    # ---- from values to objects

    def _mount(self, node: int) -> list[Chain]:
        tid = self.disks[node].tid
        chains = [self._chain(node, Blockref(BrefType.INODE, keybits=63, mirror_tid=tid), INODE_BYTES, None)]
        if (self.world.all_routes and node == 0) or self.world.type_of(node) == PfsType.SOFT_MASTER:
            chains.append(self._chain(node, Blockref(BrefType.INDIRECT, keybits=62), INODE_BYTES, chains[0]))
        keys = (FILE_KEY - 1, FILE_KEY) if self.world.all_routes else (FILE_KEY,)  # a scan needs an entry to pass
        entries = [Blockref(BrefType.INODE, key=key, mirror_tid=tid) for key in keys]
        return chains + [self._chain(node, entry, INODE_BYTES, chains[-1]) for entry in entries]

    def mount_super_roots(self, directory: Cluster) -> None:
        """Make the unlocked directory a PFS root, whose block table names its node and the stamp of its file.

        These chains cannot become values, so the call must release them.
        """
        for number, root in directory.members():
            root.parent = self._chain(number, Blockref(BrefType.INODE, keybits=63), INODE_BYTES, None)
            root.parent.pmp = self.spmp
            self.nodes[number].super_root = root.parent
            block = pfs_root_of(number, is_edited=False)
            block[TABLE_AT] = self.disks[number].stamp
            self.flushed[root] = bytes(block)

    def _thaw_chains(self, node: int, values: Sequence[ChainValue]) -> list[Chain]:
        chains = [self._chain(node, Blockref(*value.bref), value.bytes, None) for value in values]
        for chain, value in zip(chains, values, strict=True):
            chain.bref.mirror_tid = value.tid
            chain.data = bytearray(block_of(value.stamp)) if value.has_data else None
            chain.parent = None if value.parent == EMPTY else chains[value.parent]
            chain.pmp = self.pfs if value.has_pfs else None
            chain.flags, chain.error = value.flags, value.error
            chain.refs, chain.locks = value.refs, value.locks
            if value.is_shared:
                self.shared.add(chain)
        return chains

    def thaw(self, value: ClusterValue) -> Cluster:
        """Return the cluster that a value describes."""
        cluster = self.kmalloc()
        for node, index in enumerate(value.slots):
            cluster.array[node].chain = None if index == EMPTY else self.nodes[node].chains[index]
        cluster.focus = None if value.focus == EMPTY else cluster.array[value.focus].chain
        cluster.pmp = self.pfs if value.has_pfs else None
        cluster.refs, cluster.nchains = value.refs, value.nchains
        cluster.flags, cluster.error, cluster.ddflag = value.flags, value.error, value.ddflag
        return cluster

    def root_on(self, nodes: frozenset[int]) -> Cluster:
        """Return a new, unlocked cluster of the directory on some nodes."""
        cluster = self.kmalloc()
        cluster.pmp, cluster.refs, cluster.nchains = self.pfs, 1, len(self.nodes)
        for node in nodes:
            cluster.array[node].chain = self.nodes[node].root
            self.nodes[node].root.refs += 1
        return cluster

    # ---- from objects to values

    def freeze(self) -> tuple[list[tuple[ChainValue, ...]], dict[Cluster, ClusterValue]]:
        """Return the chains of each node, and the value of each cluster."""
        kept = [_still_needed(node.chains) for node in self.nodes]
        indexes: dict[Chain | None, int] = {chain: index for chains in kept for index, chain in enumerate(chains)}
        indexes[None] = EMPTY
        return (
            [tuple(self._freeze_chain(chain, indexes) for chain in chains) for chains in kept],
            {cluster: self._freeze_cluster(cluster, indexes) for cluster in self.clusters.values()},
        )

    def _freeze_chain(self, chain: Chain, indexes: Mapping[Chain | None, int]) -> ChainValue:
        return ChainValue(
            tid=chain.bref.mirror_tid,
            stamp=NO_STAMP if chain.data is None else stamp_in(chain.data),
            has_data=chain.data is not None,
            bref=_without_tid(_fields_of_blockref(chain.bref)),
            parent=indexes[chain.parent],
            has_pfs=chain.pmp is not None,
            is_shared=chain in self.shared,
            bytes=chain.bytes,
            flags=chain.flags,
            error=chain.error,
            refs=chain.refs,
            locks=chain.locks,
        )

    def _freeze_cluster(self, cluster: Cluster, indexes: Mapping[Chain | None, int]) -> ClusterValue:
        return ClusterValue(
            slots=tuple(indexes[item.chain] for item in cluster.array[: len(self.nodes)]),
            focus=EMPTY if cluster.focus is None else deref(cluster.focus.hmp),
            has_pfs=cluster.pmp is not None,
            refs=cluster.refs,
            flags=cluster.flags,
            nchains=cluster.nchains,
            error=cluster.error,
            ddflag=cluster.ddflag,
        )


@cache
def _without_tid(bref: tuple[int, ...]) -> tuple[int, ...]:
    return tuple(_fields_of_blockref(replace(Blockref(*bref), mirror_tid=0)))


def _still_needed(chains: Sequence[Chain]) -> list[Chain]:
    """A node without references forgets its memory. Any other forgets deleted entries and empty block tables."""
    if not any(chain.refs for chain in chains):
        return []
    parents = {chain.parent for chain in chains}
    entries = {chain for chain in chains if chain.parent and chain.bref.type == BrefType.INODE}
    return [chain for chain in chains if chain.refs or chain in parents or chain in entries]
