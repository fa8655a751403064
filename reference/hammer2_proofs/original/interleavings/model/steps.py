"""The rules on the model. A step can end in several ways, so each rule yields all its outcomes."""

from collections.abc import Iterator
from itertools import combinations
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_models.transition_system import replaced
from hammer2_proofs.original.interleavings.model import merging
from hammer2_proofs.original.interleavings.model.calls import Call, Calls, Outcome
from hammer2_proofs.original.interleavings.model.client import Client, LockRoute, WriteRoute
from hammer2_proofs.original.interleavings.model.values import (
    EMPTY,
    ClusterValue,
    Copy,
    NodeValue,
    State,
    Version,
    World,
)
from hammer2_proofs.original.interleavings.subject import (
    Answer,
    Feature,
    FileState,
    Merge,
    Reply,
    SoftWrite,
    Step,
    majority_of,
)
from hammer2_spec.vocabulary import ChainFlag, PfsType

HARD_TYPES: Final = (PfsType.MASTER, PfsType.SLAVE)
NEW: Final = 100
"""Above every tid and stamp of a renumbered state."""


class Model:
    """The subject of the fixed point. It has no state of its own: each step gets one, and yields the next."""

    def __init__(self, world: World) -> None:
        self.world: Final = world
        self.offers = frozenset({Feature.SHARED_LOCKS, Feature.DISKS, Feature.VOTES, Feature.LEAKS})
        if world.half_copies:
            self.offers |= {Feature.HALF_COPIES}
        if world.merges:
            self.offers |= {Feature.SOFT_WRITES}
        self.own_steps: Final = [Step.of("broken_session")] if world.broken_sessions else []
        """The steps that no client asks for."""
        self._write_routes = list(WriteRoute) if world.all_routes else [WriteRoute.IN_PLACE]
        if not world.all_routes and "m" in world.nodes:
            self._write_routes.append(WriteRoute.SECOND_WRITE)
        self._calls: Final = Calls(world)
        self._majority: Final = majority_of(world.masters)

    def take(self, state: State, step: Step) -> Iterator[Outcome]:
        """Yield the outcomes of a step. It has none if it must wait."""
        yield from getattr(self, step.rule)(state, **dict(step.arguments))

    # ---- the real operations

    def lock(self, state: State, client: int, shared: bool) -> Iterator[Outcome]:
        """Lock the nodes that are free, stale or not. A node that would make the lock wait counts as absent."""
        if client != state.holders.index(None):  # idle clients are alike
            return
        nodes = _free_nodes(state, shared=shared)
        routes = [*LockRoute] if self.world.all_routes else [LockRoute.LOOKUP]
        for route in routes:
            yield from self._calls.outcomes(state, client, Call(Client.lock, (route, shared), nodes, shared), route)
        if self.world.all_routes and not shared:
            yield from self._snapshot(state, client, nodes)

    def _snapshot(self, state: State, client: int, nodes: frozenset[int]) -> Iterator[Outcome]:
        """A snapshot counts as a read of the file, under a lock that ends at once. No state keeps the snapshot."""
        hard_nodes = frozenset(node for node in nodes if self.world.type_of(node) in HARD_TYPES)
        for outcome in self._calls.outcomes(state, client, Call(Client.snapshot, (), hard_nodes), "for a snapshot"):
            yield outcome._replace(answers=(*outcome.answers, Answer(Reply.RELEASED, client)))

    def modify(self, state: State, client: int) -> Iterator[Outcome]:
        """Write a new stamp, once for each lock."""
        holder = deref(state.holders[client])
        if holder.write_tid:
            return
        tid = _new_tid(state)
        stamp = self._new_stamp(state)
        for route in self._write_routes:
            call = Call(Client.modify, (route, stamp), holder.nodes)
            for outcome in self._calls.outcomes(state.spending(writes=1), client, call, route):
                holders = outcome.state.holders
                if writer := holders[client]:
                    holders = replaced(holders, client, writer._replace(write_tid=tid))
                yield outcome._replace(state=outcome.state._replace(holders=holders))

    def _new_stamp(self, state: State) -> int:
        """Without renumbering, the clients remember a lost write, so its stamp must not be used again."""
        return NEW if state.writes_left is None else NEW + deref(self.world.writes) - state.writes_left

    def unlock(self, state: State, client: int) -> Iterator[Outcome]:
        """Release the lock, and commit the chains that the operations have modified."""
        holder = deref(state.holders[client])
        [released] = self._calls.outcomes(state, client, Call(Client.release, (), holder.nodes, max_errors=0))
        if released.error or not holder.write_tid:
            yield released
            return
        versions = {
            node: state.nodes[node].disk._replace(tid=holder.write_tid, stamp=chain.stamp)
            for node, chain in state.chains_of(holder.file).items()
            if chain.flags & ChainFlag.MODIFIED and not chain.error and node not in holder.marks
        }
        yield from self._commit(released.state, client, versions)

    # ---- the model of replication

    def _commit(self, state: State, client: int, versions: dict[int, Version]) -> Iterator[Outcome]:
        """A commit reaches all its disks, or, as one fault, any subset. A majority acknowledges it."""
        most_missed = 0 if state.faults_left == 0 else len(versions)
        for count in range(most_missed + 1):
            for missed in combinations(versions, count):
                stored = {node: version for node, version in versions.items() if node not in missed}
                reply = Reply.ACKNOWLEDGED if len(stored) >= self._majority else Reply.UNKNOWN
                faults = (f"the commit misses {' and '.join(map(str, missed))}",) if missed else ()
                after = _with_disks(state, stored).spending(faults=len(faults))
                yield Outcome(after, (Answer(reply, client),), faults=faults)

    def fail(self, state: State, node: int, during: None) -> Iterator[Outcome]:  # noqa: ARG002 - the model has no phases
        """A node loses its memory and leaves all clusters. A lock ends when its last node has failed."""
        holders = list(state.holders)
        answers = []
        for client, holder in enumerate(state.holders):
            if holder and holder.nodes == {node}:
                holders[client] = None
                answers.append(Answer(Reply.REFUSED, client))
            elif holder:
                directory, file = _without(holder.directory, node), _without(holder.file, node)
                holders[client] = holder._replace(directory=directory, file=file)
        after = state._replace(
            nodes=replaced(state.nodes, node, NodeValue(False, state.nodes[node].disk)),
            holders=tuple(holders),
            copy=None if state.copy and state.copy.node == node else state.copy,
        )
        yield Outcome(after.spending(faults=1), tuple(answers))

    def reconnect(self, state: State, node: int) -> Iterator[Outcome]:
        """A node returns with its disk, and votes at once."""
        yield Outcome(_with_disks(state, {node: state.nodes[node].disk}))

    def resync(self, state: State, node: int, halfway: bool) -> Iterator[Outcome]:
        """End the node's copy, or begin one. If the newest version has no quorum, a new session may recover it."""
        if not halfway:
            yield from self._recover(state)
        if node not in _free_nodes(state, shared=False):
            return
        if state.outbox is not None and node == len(state.nodes) - 1 and state.faults_left != 0:
            yield from self._copy_in_recovery(state, node)
        if state.copy is None:
            yield from self._begin_copy(state, node, halfway)
        elif state.copy.node == node and not halfway:
            yield Outcome(_after_copy(state, state.copy))

    def _begin_copy(self, state: State, node: int, halfway: bool) -> Iterator[Outcome]:
        """The source is the focus of a real shared lock, which an additional client takes."""
        sources = frozenset(free for free in _free_nodes(state, shared=True) if self.world.type_of(free) in HARD_TYPES)
        call = Call(Client.lock, (LockRoute.LOOKUP, True), sources, shared=True, max_errors=0)
        [locked] = self._calls.outcomes(state._replace(holders=(None, *state.holders)), 0, call)
        if locked.error:
            yield locked
        elif reader := locked.state.holders[0]:
            focus = locked.state.chains_of(reader.file)[reader.file.focus]
            if state.nodes[node].disk.tid < focus.tid:
                copy = Copy(node, state.nodes[reader.file.focus].disk._replace(tid=focus.tid, stamp=focus.stamp))
                yield Outcome(state._replace(copy=copy) if halfway else _after_copy(state, copy))

    def _recover(self, state: State) -> Iterator[Outcome]:
        """A majority of the masters stores its newest version under a new tid."""
        masters = [node for node in _free_nodes(state, shared=False) if self.world.type_of(node) == PfsType.MASTER]
        disks = [state.nodes[node].disk for node in masters]
        if len(disks) >= self._majority > disks.count(max(disks)):
            recovered = max(disks)._replace(tid=_new_tid(state))
            yield Outcome(_with_disks(state, dict.fromkeys(masters, recovered)), route="by a new session")

    def broken_session(self, state: State) -> Iterator[Outcome]:
        """A session ends early, as one fault, and leaves the nodes as no other rule does."""
        if state.faults_left != 0:
            nodes = _free_nodes(state, shared=False)
            yield from self._restamp(state, nodes)
            yield from self._copy_without_quorum(state, nodes)

    def _restamp(self, state: State, nodes: frozenset[int]) -> Iterator[Outcome]:
        """A session adopts the newest version of any majority, gives it a new tid on any of its nodes, and ends."""
        masters = [node for node in sorted(nodes) if self.world.type_of(node) == PfsType.MASTER]
        majorities = combinations(masters, self._majority)
        for adopted in sorted({max(state.nodes[node].disk for node in voters) for voters in majorities}):
            holders = [node for node in masters if state.nodes[node].disk == adopted]
            restamped = adopted._replace(tid=_new_tid(state))
            for count in range(1, len(holders) + 1):
                for reached in combinations(holders, count):
                    after = _with_disks(state, dict.fromkeys(reached, restamped)).spending(faults=1)
                    yield Outcome(after, faults=(f"it restamps {' and '.join(map(str, reached))}",))

    def _copy_without_quorum(self, state: State, nodes: frozenset[int]) -> Iterator[Outcome]:
        """A session has the newest version copied to a node before that version has a quorum, and ends.

        A version is not the newest once a later write has begun: the real writer's session has restamped a majority.
        """
        newest = max(node.disk for node in state.nodes)
        if any(holder and holder.write_tid > newest.tid for holder in state.holders):
            return
        for node in sorted(nodes):
            if state.nodes[node].disk < newest:
                after = _with_disks(state, {node: newest}).spending(faults=1)
                yield Outcome(after, faults=(f"it copies the newest version to {node}",))

    def _copy_in_recovery(self, state: State, node: int) -> Iterator[Outcome]:
        """A session that fails, as one fault, has given a slave a version that only a minority has."""
        disks = [master.disk for master in state.nodes[: self.world.masters] if master.is_up]
        if len(disks) >= self._majority > disks.count(max(disks)) and max(disks) > state.nodes[node].disk:
            after = _with_disks(state, {node: max(disks)}).spending(faults=1)
            yield Outcome(after, faults=("it copies from a session that then fails",))

    # ---- soft writes

    def soft_write(self, state: State, client: int, node: int, from_memory: bool) -> Iterator[Outcome]:  # noqa: ARG002 - any client will do
        """Write a new stamp to the outbox."""
        outbox, disk = deref(state.outbox), state.nodes[node].disk
        seen = state.remembered if from_memory else merging.shown(outbox, disk)
        write = SoftWrite(node, seen, stamp := self._new_stamp(state))
        after = state._replace(outbox=merging.with_write(outbox, disk, seen, stamp), remembered=stamp).spending(
            writes=1
        )
        yield Outcome(after, (Answer(Reply.SOFT_WRITTEN, None, write),))

    def merge(self, state: State, client: int, node: int, halfway: bool) -> Iterator[Outcome]:
        """Seal the outbox, lock the file with the real operations, and commit the merged version on their quorum.

        The node follows only by ``resync``, so every merge stops halfway.
        """
        if halfway or not state.outbox:
            return
        for locked in self.lock(state._replace(outbox=merging.sealed(state.outbox)), client, shared=False):
            if locked.error or (holder := locked.state.holders[client]) is None:
                yield locked
                continue
            version = state.nodes[holder.file.focus].disk
            chains = locked.state.chains_of(holder.file)
            masters = [
                n for n in chains if n < self.world.masters and not chains[n].error and chains[n].tid == version.tid
            ]
            [released] = self.unlock(locked.state, client)
            for outcome in self._commit_merge(released.state, node, version, masters):
                answers = (*locked.answers, *released.answers, *outcome.answers)
                yield Outcome(outcome.state, answers, "", (*locked.faults, *outcome.faults), released.error)

    def _commit_merge(self, state: State, node: int, version: Version, masters: list[int]) -> Iterator[Outcome]:
        outbox = deref(state.outbox)
        new = merging.merged(outbox, version)._replace(tid=_new_tid(state))
        merge = Merge(node, FileState(version.stamp, version.copies))
        for outcome in self._commit(state, 0, dict.fromkeys(masters, new)):
            if outcome.answers[0].reply is Reply.UNKNOWN:
                yield outcome._replace(answers=(Answer(Reply.MERGE_UNKNOWN, None, merge),))
            else:
                after = outcome.state._replace(outbox=merging.without_merged(outbox, new, state.nodes[node].disk))
                result = merge._replace(after=FileState(new.stamp, new.copies), told=new.copies)
                yield Outcome(after, (Answer(Reply.MERGED, None, result),), faults=outcome.faults)


def _new_tid(state: State) -> int:
    tids = [node.disk.tid for node in state.nodes] + [holder.write_tid for holder in state.holders if holder]
    return max(NEW, max(tids) + 1)


def _free_nodes(state: State, *, shared: bool) -> frozenset[int]:
    conflicts = [holder.nodes for holder in state.holders if holder and not (shared and holder.shared)]
    return frozenset(number for number, node in enumerate(state.nodes) if node.is_up).difference(*conflicts)


def _with_disks(state: State, versions: dict[int, Version]) -> State:
    nodes = list(state.nodes)
    for node, version in versions.items():
        nodes[node] = NodeValue(True, version)
    return state._replace(nodes=tuple(nodes))


def _after_copy(state: State, copy: Copy) -> State:
    """A copy never lowers a tid: a new session may have written the node in the meantime."""
    newer = max(copy.version, state.nodes[copy.node].disk)
    return _with_disks(state._replace(copy=None), {copy.node: newer})


def _without(cluster: ClusterValue, node: int) -> ClusterValue:
    focus = EMPTY if cluster.focus == node else cluster.focus
    return cluster._replace(slots=replaced(cluster.slots, node, EMPTY), focus=focus)
