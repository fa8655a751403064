"""A random caller of the cluster layer, which leads up to one call and records it as a test case.

The caller starts with the roots of a PFS, and gets every other cluster from the reference's own operations, under the
semantics that is being tested. So a test case starts only in a state that a caller can produce. The caller checks no
rule, and therefore goes on where the original breaks one.
"""

from collections.abc import Callable, Coroutine
from random import Random
from typing import Any, Final, cast

from icontract import ViolationError

from hammer2_cluster.core.outcomes import Fatal
from hammer2_cluster.original import life_cycle, locking, lookups, modifying, topology, votes
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_oracle.conform.operation.case import ChainLayerState, ModelledCase
from hammer2_oracle.conform.operation.checker import performances
from hammer2_oracle.conform.operation.worlds import Answers, VariedModel, some_of
from hammer2_oracle.operations.recorder import Recording
from hammer2_oracle.operations.replay import runner_for
from hammer2_proofs.original.operations.answers import faults_among
from hammer2_proofs.original.operations.chain_model import Misuse, Model
from hammer2_proofs.original.operations.judge import parameters
from hammer2_proofs.original.operations.search import World
from hammer2_spec.semantics import Semantics, repairs_directories
from hammer2_spec.vocabulary import INODE_BYTES, KEY_MAX, TID_MAX, BrefType, ClusterFlag, Lookup, Modify, Resolve

Operation = Callable[..., Any]

FREE_KEYS: Final = (16, 2**32 + 16, 2**63 + 2**16 + 16)
"""Keys that no world uses."""


class DeadEnd(Exception):
    """The caller cannot go on to the call that it wanted to make."""


def needed[T](value: T | None) -> T:
    """Return a value without which the caller cannot go on."""
    if value is None:
        raise DeadEnd
    return value


def _state_of(model: VariedModel) -> ChainLayerState:
    """Return the hidden state of a model. Its answers are added later."""
    return ChainLayerState(
        roots=[node.root.id for node in model.nodes],
        unreadable=[node.root.id for node in model.nodes if node.spec.root_error],
        embedded=[node.root.id for node in model.nodes if node.spec.embedded],
        shared=sorted(chain.id for chain in model.shared),
        unwritten=sorted(chain.id for chain in model.unwritten),
        faults={},
        outages=[*model.outages],
    )


class Caller:
    """Obtains clusters in the ways in which the filesystem does. Each method may raise DeadEnd."""

    def __init__(
        self, world: World, semantics: Semantics, random: Random, *, draws_as_with_marks: bool = False
    ) -> None:
        self._draws_for_marks: Final = semantics.marked_nodes or draws_as_with_marks
        self.random: Final = random
        self.semantics: Final = semantics
        self.answers: Final = Answers(random, has_marks=semantics.marked_nodes)
        self.model: Final = VariedModel(world, self.answers, random)
        self.model.may_damage_elements = repairs_directories(semantics)
        self._keys = sorted({key for spec in world.specs for key in spec.keys}) or [0]

    # ---- calls

    def do(self, operation: Operation, *arguments: object) -> Any:  # noqa: ANN401 - whatever it returns
        """Make a call that leads up to the tested one."""
        try:
            return self._run(self.model, operation, arguments)
        except Fatal, Misuse, ViolationError:
            raise DeadEnd from None

    def recorded(self, operation: Operation, *arguments: object) -> ModelledCase:
        """Make the tested call. It has no case if a defect of the original makes it use a chain that was freed."""
        if any(chain.refs < 1 for cluster in self.model.clusters.values() for _, chain in cluster.members()):
            raise DeadEnd
        self._renumber_clusters()
        layer = _state_of(self.model)
        self.model.answered.clear()
        recording = Recording(self.model)
        names = [name for name in parameters(operation) if name not in ("on", "semantics")]
        recording.begins(operation.__name__, dict(zip(names, arguments, strict=True)))
        try:
            recording.ends(self._run(cast(ChainLayer, recording), operation, arguments))
        except Fatal as end:
            recording.fails(end)
        except ViolationError:  # the repaired operation does not permit this call
            raise DeadEnd from None
        if self.model.outages or any(chain.refs < 0 or chain.locks < 0 for chain in self.model.chains):
            raise DeadEnd
        layer.faults = faults_among(self.model.answered)
        return ModelledCase.of(needed(next(performances(recording.trace("")), None)), layer)

    def _run(self, chains: ChainLayer, operation: Operation, arguments: tuple[object, ...]) -> object:
        on = runner_for(chains, self.semantics)
        if "on" in parameters(operation):
            arguments = (on, *arguments)
        if "semantics" in parameters(operation):
            arguments = (*arguments, self.semantics)
        result = operation(*arguments)
        return on.run(result) if isinstance(result, Coroutine) else result

    def _renumber_clusters(self) -> None:
        """Close the gaps that freed clusters have left, because the initial state of a trace has none."""
        model = self.model
        model.clusters = dict(enumerate(model.clusters.values()))
        for number, cluster in model.clusters.items():
            cluster.id = number
        model.made = len(model.clusters)
        model.freed.clear()

    # ---- choices

    def chance(self, probability: float) -> bool:
        """Return True with this probability."""
        return self.random.random() < probability

    def one_of[T](self, *values: T) -> T:
        """Choose a value."""
        return self.random.choice(values)

    def flags(self, *flags: int) -> int:
        """Combine some of the flags."""
        return some_of(self.random, flags)

    def how(self) -> int:
        """Choose whether a lock loads the data."""
        return int(self.one_of(Resolve.NEVER, Resolve.MAYBE, Resolve.ALWAYS, Resolve.ALWAYS))

    def loading(self) -> int:
        """Choose whether a lookup loads the data."""
        return int(self.one_of(0, 0, Lookup.NODATA, Lookup.ALWAYS))

    def key_range(self) -> tuple[int, int]:
        """Choose a range to search. Some end at an element or at the edge of a block table, and some are empty."""
        key = self.one_of(*self._keys)
        first = self.one_of(0, 0, self._keys[0], key, key, min(KEY_MAX, key + 2))
        edge = first | 15
        return first, max(first, self.one_of(key, self._keys[-1], edge, min(KEY_MAX, edge + 1), KEY_MAX))

    def key_next(self) -> int:
        """Choose the previous value of the variable that a lookup sets."""
        return self.one_of(KEY_MAX, KEY_MAX, KEY_MAX, 0, self.one_of(*self._keys))

    # ---- marks

    def mark_a_node(self, probability: float, arguments: tuple[object, ...] = ()) -> None:
        """Sometimes mark a node without a vote, as a write through another cluster does. Prefer an argument's focus."""
        if self._draws_for_marks and self.model.pfs is not None and self.chance(probability):
            foci = [cluster.slot_of(cluster.focus) for cluster in arguments if isinstance(cluster, Cluster)]
            slot = self.one_of(self.random.randrange(len(self.model.nodes)), *foci[-1:])
            roles = (*votes.AT_THE_QUORUM, *votes.SOFT) if self.semantics.marked_nodes else ()
            if slot is not None and self.model.types[slot] in roles:
                self.model.pfs.behind.add(slot)

    # ---- clusters

    def roots(self, nchains: int | None = None) -> Cluster:
        """Return an unlocked cluster of the first nodes' roots. The slot of a node that is away is empty."""
        cluster = self.model.kmalloc()
        nodes = self.model.nodes[:nchains]
        cluster.pmp = self.model.pfs
        cluster.nchains = len(nodes)
        cluster.refs = 1
        cluster.flags = self.flags(ClusterFlag.NOSYNC)
        away = self.one_of(*nodes) if len(nodes) > 2 and self.chance(0.3) else None  # this leaves a quorum
        for item, node in zip(cluster.array, nodes, strict=False):
            if node is not away and not self.chance(self.answers.faults.rate_of_nodes / 2):
                item.chain = node.root
                node.root.refs += 1
        return cluster

    def empty(self) -> Cluster:
        """Return a cluster without slots. Only such a cluster may lack a PFS in the original (L408)."""
        cluster = self.roots(0)
        cluster.pmp = self.one_of(cluster.pmp, None)
        return cluster

    def held(self, cluster: Cluster) -> Cluster:
        """Sometimes add references to a cluster."""
        for _ in range(self.one_of(0, 0, 0, 1, 2)):
            self.do(life_cycle.ref, cluster)
        return cluster

    def lock(self, cluster: Cluster, how: int) -> Cluster:
        """Lock a cluster."""
        if self.do(locking.lock, cluster, how):
            raise DeadEnd
        return cluster

    def directory(self, flags: int = 0, nchains: int | None = None) -> Cluster:
        """Return the root directory, ready for lookups."""
        return self.held(needed(self.do(lookups.lookup_init, self.roots(nchains), flags)))

    def seek(self, parent: Cluster, key: int, flags: int = 0) -> Cluster:
        """Move a parent's slots to the blocks in which a key belongs."""
        found, _ = self.do(lookups.lookup, parent, key, key, key, flags)
        if found is not None:
            self.do(locking.unlock, found)
        return parent

    def element(self, parent: Cluster, flags: int = 0) -> Cluster:
        """Look up an element. Unless the flags have NOLOCK, it is locked."""
        first = self.one_of(self._keys[0], self.one_of(*self._keys))
        found, _ = self.do(lookups.lookup, parent, KEY_MAX, first, self.one_of(first, KEY_MAX), flags)
        return self.held(needed(found))

    def lone_element(self, flags: int = 0) -> Cluster:
        """Look up an element, and unlock its directory."""
        parent = self.directory()
        found = self.element(parent, flags | self.loading())
        self.do(lookups.lookup_done, parent)
        return found

    def lone_inode(self) -> Cluster:
        """Look up an element that is an inode on every node."""
        found = self.lone_element()
        if any(chain.bref.type != BrefType.INODE for _, chain in found.members()):
            raise DeadEnd
        return found

    def locked_roots(self) -> Cluster:
        """Lock the roots."""
        return self.lock(self.roots(), self.how() | self.flags(Resolve.NOREF))

    def new_element(self) -> Cluster:
        """Create an element, which is locked and was never written."""
        key = self.one_of(*FREE_KEYS)
        parent = self.seek(self.directory(), key)
        kind = self.one_of(BrefType.INODE, BrefType.DATA)
        _, made = self.do(topology.create, parent.pmp, parent, None, key, 0, kind, INODE_BYTES, 0)
        return self.held(needed(made))

    def of_one_node(self) -> Cluster:
        """Return a locked cluster whose only slot holds the root of any node."""
        cluster: Cluster = self.do(life_cycle.from_chain, self.locked_chain(self.one_of(*self.model.nodes).root))
        return cluster

    def locked_chain(self, chain: Chain) -> Chain:
        """Reference and lock a chain without the cluster layer."""
        chain.refs += 1
        self.do(Model.lock, self.model, chain, self.how() | Resolve.NOREF)
        return chain

    def locked(self) -> Cluster:
        """Return a cluster of inodes or data blocks that is locked exclusively."""
        if self.chance(0.3):
            return self.locked_roots()
        if self.chance(0.2):
            return self.lock(self.unlocked(), self.how())
        if self.chance(0.2):
            return self.new_element() if self.chance(0.6) else self.of_one_node()
        return self.lone_element()

    def unlocked(self) -> Cluster:
        """Return an unlocked cluster. Most were locked before."""
        if self.chance(0.3):
            return self.held(self.empty() if self.chance(0.15) else self.roots())
        if self.chance(0.2):
            return self.lone_element(Lookup.NOLOCK)
        cluster = self.new_element() if self.chance(0.2) else self.locked_or_searched()
        self.do(life_cycle.ref, cluster)
        self.do(locking.unlock, cluster)
        return self.overtaken(cluster)

    def locked_or_searched(self) -> Cluster:
        """Return a locked cluster. One that was searched may consist of block tables."""
        if self.chance(0.25):
            return self.seek(self.directory(), self.one_of(*self._keys))
        return self.locked()

    def referenced(self) -> Cluster:
        """Return a cluster that is locked or not."""
        return self.unlocked() if self.chance(0.3) else self.locked_or_searched()

    def modified(self) -> Cluster:
        """Return a cluster that may be edited."""
        cluster = self.locked()
        if self.do(modifying.modify, cluster, self.flags(Modify.OPTDATA)):
            raise DeadEnd
        return cluster

    def overtaken(self, cluster: Cluster) -> Cluster:
        """Let a flush raise the tids of some members, so that the cluster's last decision is out of date."""
        for _, chain in cluster.members():
            if self.chance(self.answers.faults.rate_of_nodes):
                chain.bref.mirror_tid = min(TID_MAX, chain.bref.mirror_tid + 1)
        return cluster
