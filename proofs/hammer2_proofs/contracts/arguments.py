"""Build any arguments for one call of the port. Every value comes from ``choose``, so a run can be repeated."""

from enum import Enum
from typing import Any, Final

from crosshair import NoTracing

from hammer2_plain.structures import Blockref, Chain, Cluster, Pfs
from hammer2_proofs.contracts.layers import Layers
from hammer2_proofs.symbolic.members import (
    CLUSTER_FLAG_BITS,
    Choices,
    assign,
    blockref_fields,
    chain_fields,
    cluster_fields,
)
from hammer2_spec.vocabulary import INODE_BYTES, TID_MAX, BrefFlag, BrefType, ClusterFlag, Error, PfsType

ANY_COUNT: Final = 2**31 - 1
FEW_REFERENCES: Final = 2
"""A member that leaves is dropped once for each reference, so each count is a path of its own."""


class NodeState(Enum):
    """The state of a node in a cluster."""

    SOUND = "is sound"
    ABSENT = "has no member"
    MARKED = "is marked"
    FAILED = "has an error"


UNSOUND: Final = (NodeState.ABSENT, NodeState.MARKED, NodeState.FAILED)


class World(Layers):
    """The layers, with the clusters of a call. A node that is not sound at the start counts as a fault."""

    def __init__(self, choose: Choices, roles: list[int], most_faults: int) -> None:
        super().__init__(choose, Pfs(roles, roles.count(PfsType.MASTER)), most_faults)
        self.marked_at_the_start: set[int] = set()

    def chain(self, name: str, slot: int) -> Chain:
        """Return any chain without an error, a parent or data."""
        with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
            chain = Chain(Blockref(**blockref_fields(self.choose, name, "bflags")), hmp=slot, pmp=self.pfs)
            assign(chain, chain_fields(self.choose, name) | {"error": 0})
        self.chains.append(chain)
        return chain

    def cluster(
        self, name: str, *, is_locked: bool, most_references: int = ANY_COUNT, states: tuple[NodeState, ...] = UNSOUND
    ) -> Cluster:
        """Return a cluster with any verdict, because a mark may be newer. If it is locked, a member is the focus."""
        cluster = self.kmalloc()
        assign(cluster, cluster_fields(self.choose, name, most_references))
        cluster.flags = cluster.flags | ClusterFlag.LOCKED if is_locked else cluster.flags & ~ClusterFlag.LOCKED
        cluster.pmp, cluster.nchains = self.pfs, len(self.slots)
        for slot in self.slots:
            state = self._state(name, slot, states)
            if state is NodeState.ABSENT:
                continue
            chain = cluster.array[slot].chain = self.chain(f"{name}[{slot}]", slot)
            chain.refs, chain.locks = cluster.refs, int(is_locked)
            if state is NodeState.MARKED:
                self.pfs.behind.add(slot)
                self.marked_at_the_start.add(slot)
            elif state is NodeState.FAILED:
                chain.error = self.choose.number(f"{name}[{slot}].error", max(Error), low=1)
        slots = [*cluster.members()]
        if is_locked and slots:
            cluster.focus = slots[0] if len(slots) == 1 else self.choose.number(f"{name}.focus", slots[-1])
        return cluster

    def _state(self, name: str, slot: int, states: tuple[NodeState, ...]) -> NodeState:
        for state in states:
            is_new = state is not NodeState.MARKED or slot not in self.pfs.behind
            if is_new and self.fails(f"{state.value} in {name}", slot):
                return state
        return NodeState.SOUND

    def element(self, name: str, type: int = BrefType.INODE, most_references: int = FEW_REFERENCES) -> Cluster:
        """Return a locked cluster of this type, in which a write may remove members."""
        cluster = self.cluster(name, is_locked=True, most_references=most_references)
        for chain in cluster.members().values():
            chain.bref.type, chain.bytes = type, INODE_BYTES
        return cluster

    def directory(self) -> Cluster:
        """Return a locked parent, in which only what a vote reads is arbitrary."""
        cluster = self.kmalloc()
        cluster.pmp, cluster.nchains, cluster.refs = self.pfs, len(self.slots), 1
        cluster.flags = self.choose.word("cparent.flags", CLUSTER_FLAG_BITS) | ClusterFlag.LOCKED
        for slot in self.slots:
            state = self._state("cparent", slot, (NodeState.ABSENT, NodeState.FAILED))
            if state is not NodeState.ABSENT:
                bref = Blockref(BrefType.INODE, mirror_tid=self.choose.number(f"cparent[{slot}].mirror_tid", TID_MAX))
                error = Error.IO if state is NodeState.FAILED else 0
                self.chains.append(Chain(bref, INODE_BYTES, error=error, hmp=slot, pmp=self.pfs, refs=1, locks=1))
                cluster.array[slot].chain, cluster.focus = self.chains[-1], slot
        return cluster

    def load(self, chain: Chain) -> None:
        """Give a chain data that differs from that of the other nodes, and between any two neighbouring bytes."""
        chain.data = bytearray(bytes([0x10 + 0x40 * chain.hmp, 0x20 + 0x40 * chain.hmp]) * (INODE_BYTES // 2))

    def root(self) -> Cluster:
        """Return the loaded root of the PFS, below the super-roots."""
        cluster = self.element("cluster", most_references=1)
        for slot, chain in cluster.members().items():
            chain.bref.bflags |= BrefFlag.PFSROOT
            bref = Blockref(BrefType.INODE, mirror_tid=1 + slot)
            chain.parent = self.super_roots[slot] = Chain(bref, INODE_BYTES, hmp=slot, refs=1)
            self.chains.append(chain.parent)
            if not self.fails("has no data", slot):
                self.load(chain)
        return cluster

    def any_slots(self, name: str) -> set[int]:
        """Return any set of nodes."""
        return {slot for slot in self.slots if self.choose.happens(f"{name} has node {slot}")}

    def any_slot(self, name: str) -> Any:
        """Return any node."""
        return next((slot for slot in self.slots[:-1] if self.choose.happens(f"{name} is {slot}")), self.slots[-1])

    def any_pfs(self) -> Pfs:
        """Return the PFS, with any marks and any tid. A write has reached all nodes or none."""
        pfs = self.pfs
        pfs.behind, pfs.tid = self.any_slots("behind"), self.choose.number("pfs.tid", TID_MAX // 2)
        pfs.unflushed = {*self.slots}
        return pfs
