"""A state of the model, as the rules and the invariants see it."""

from functools import cache
from typing import Final

from hammer2_cluster.original import locking
from hammer2_cluster.reference import NodeState
from hammer2_proofs.original.interleavings.model import merging
from hammer2_proofs.original.interleavings.model.memory import ErrorPlan, Memory
from hammer2_proofs.original.interleavings.model.runner import CheckingRunner
from hammer2_proofs.original.interleavings.model.values import Holder, State, Version, World
from hammer2_proofs.original.interleavings.subject import Lock, Member, Node, Observation, Vote
from hammer2_spec.vocabulary import Error


class Observer:
    """Observes the states of one world. The real ``resolve`` takes each vote."""

    def __init__(self, world: World) -> None:
        self._world: Final = world
        self._known_vote: Final = cache(self._vote)
        self._known_nodes: Final = cache(self._nodes)

    def observe(self, state: State) -> Observation:
        """Return the observation of a state."""
        disks = tuple((node.is_up, node.disk) for node in state.nodes)
        nodes, root_vote = self._known_nodes(disks, state.copy.node if state.copy else None)
        if state.outbox is not None:
            soft_content = merging.shown(state.outbox, state.nodes[-1].disk)
            nodes = (*nodes[:-1], nodes[-1]._replace(soft_content=soft_content))
        locks = tuple(self._lock(state, client, holder) for client, holder in enumerate(state.holders) if holder)
        leaks = ("a chain is still referenced",) if any(node.chains for node in state.nodes) else ()
        return Observation(nodes, locks, (root_vote,), leaks)

    def _nodes(self, disks: tuple[tuple[bool, Version], ...], resyncing: int | None) -> tuple[tuple[Node, ...], Vote]:
        type_of = self._world.type_of
        tids = {node: disk.tid for node, (is_up, disk) in enumerate(disks) if is_up}
        vote = self._known_vote(tuple(Member(node, type_of(node), tid) for node, tid in tids.items()))
        nodes = []
        for node, (is_up, disk) in enumerate(disks):
            if not is_up:
                state = NodeState.FAILED
            elif node == resyncing:
                state = NodeState.RESYNCING
            elif any(disk.tid == tids[master] for master in vote.decision.quorum):
                state = NodeState.IN_SYNC
            else:
                state = NodeState.OUT_OF_SYNC
            nodes.append(Node(type_of(node), state, disk.tid, (disk.stamp,), copies=disk.copies))
        return tuple(nodes), vote

    def _lock(self, state: State, client: int, holder: Holder) -> Lock:
        members = {
            node: Member(
                node,
                self._world.type_of(node),
                chain.tid,
                bool(chain.error) or node in holder.marks,
                chain.stamp or None,
            )
            for node, chain in state.chains_of(holder.file).items()
        }
        vote = self._known_vote(tuple(members.values()))
        content = None if vote.decision.focus is None else members[vote.decision.focus].content
        return Lock(client, holder.shared, holder.nodes, vote, content)

    def _vote(self, members: tuple[Member, ...]) -> Vote:
        memory = Memory(self._world, State.at_start(self._world).nodes, ErrorPlan(()))
        for member in members:
            chain = memory.nodes[member.node].root
            chain.bref.mirror_tid = member.tid
            chain.error = Error.IO if member.has_error else Error.NONE
        cluster = memory.root_on(frozenset(member.node for member in members))
        on = CheckingRunner(memory)
        locking.resolve(on, cluster)
        return on.vote_of(cluster)._replace(members=members)
