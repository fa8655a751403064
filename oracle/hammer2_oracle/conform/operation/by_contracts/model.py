"""Rebuild the model of the chain layer from a test case.

A fault belongs to a node and to the number of a question on it. So a port meets the faults that the reference has met,
in whatever order it calls the nodes. Any further call succeeds.
"""

from typing import Final

from hammer2_cluster.original.objects import Chain
from hammer2_oracle.conform.operation.case import ChainLayerState, ModelledCase, world_of
from hammer2_oracle.conform.operation.outages import ModelWithOutages
from hammer2_oracle.conform.operation.worlds import with_distinct_ends
from hammer2_proofs.original.operations.answers import NamedAnswers
from hammer2_proofs.original.operations.chain_model import Node, NodeSpec


class RebuiltModel(ModelWithOutages):
    """The model at the start of a case."""

    def __init__(self, case: ModelledCase) -> None:
        answers = NamedAnswers(0, 0, lambda: self.last_node)
        answers.name(case.layer.faults)
        super().__init__((), None, answers)
        self.world: Final = world_of(case.question.world)
        """The same objects, by number."""
        self.lenient = True  # the port goes on after a misuse, and need not be restarted
        self.chains, self.clusters, self.inodes = self.world.chains, self.world.clusters, self.world.inodes
        self.made = self.world.next_cluster
        self.spmp = self.world.pmps[-1]
        self.pfs = self.world.pmps[0] if len(self.world.pmps) > 1 else None
        self.shared = {self.chains[number] for number in case.layer.shared}
        self.unwritten = {self.chains[number] for number in case.layer.unwritten}
        self.outages = case.layer.outages
        self.nodes = [self._node_with(self.chains[root], case.layer) for root in case.layer.roots]

    def _node_with(self, root: Chain, layer: ChainLayerState) -> Node:
        number = layer.roots.index(root.id)
        super_root, elsewhere, *others = (chain for chain in self.chains if chain.hmp == number and chain is not root)
        spec = NodeSpec(
            type=(self.pfs or self.spmp).pfs_types[number],
            embedded=root.id in layer.embedded,
            root_error=root.error if root.id in layer.unreadable else 0,
        )
        return Node(number, spec, root, super_root, elsewhere, [root, *others])

    def stored(self, chain: Chain) -> bytes:
        """Return a chain's data, as the model that has made the case does."""
        return with_distinct_ends(chain, super().stored(chain))

    def may_be_written(self, chain: Chain) -> bool:  # noqa: ARG002 - see below
        """Leave this to the contracts. The model's own rule knows only the tids with which the nodes began."""
        return True

    def _reachable(self, chain: Chain) -> bool:
        """Only a locked descendant keeps a chain in memory, because another client may move any other away."""
        return any(child.locks or self._reachable(child) for child in self.chains if child.parent is chain)
