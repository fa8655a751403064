"""Run a client's call on a state, with every placement of I/O errors."""

from collections.abc import Callable, Hashable, Iterator
from functools import cache
from typing import Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_models.transition_system import replaced
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.original.interleavings.model.client import Client
from hammer2_proofs.original.interleavings.model.memory import ErrorPlan, IoError, Memory
from hammer2_proofs.original.interleavings.model.values import ChainValue, Holder, NodeValue, State, Version, World
from hammer2_proofs.original.interleavings.subject import Answer

MAX_ERRORS_PER_CALL: Final = 2
_HIDDEN: Final = NodeValue(False, Version(0, 0))


class Outcome(NamedTuple):
    """One way in which a step can end."""

    state: State
    answers: tuple[Answer, ...] = ()
    route: str = ""
    faults: tuple[str, ...] = ()
    """The faults within the step."""
    error: Exception | None = None
    """A crash of the operations, a broken contract or a violated invariant."""


class Call(NamedTuple):
    """A method of Client, and the nodes that it reaches."""

    method: Callable[..., Answer]
    arguments: tuple[Hashable, ...]
    nodes: frozenset[int]
    shared: bool = False
    max_errors: int = MAX_ERRORS_PER_CALL


class _View(NamedTuple):
    """The part of a state that a call can touch. Many states share it, so most calls need not run again."""

    nodes: tuple[NodeValue, ...]
    holder: Holder | None
    neighbours: tuple[Holder, ...]
    """The other clients that have a lock on one of the call's nodes."""


class _Effect(NamedTuple):
    answer: Answer
    chains: tuple[tuple[ChainValue, ...], ...]
    holder: Holder | None
    neighbours: tuple[Holder, ...]


class Calls:
    """The calls of one world."""

    def __init__(self, world: World) -> None:
        self._world: Final = world
        self._known_effects: Final = cache(self._effects)
        self._known_attempt: Final = cache(self._attempt)

    def outcomes(self, state: State, client: int, call: Call, route: str = "") -> Iterator[Outcome]:
        """Yield the distinct outcomes of a call. The first is the one without I/O errors."""
        neighbours = {
            other: holder
            for other, holder in enumerate(state.holders)
            if holder and other != client and holder.nodes & call.nodes
        }
        visible = call.nodes.union(*(holder.nodes for holder in neighbours.values()))
        nodes = tuple(
            _without_merges(node) if number in visible else _HIDDEN for number, node in enumerate(state.nodes)
        )
        own = state.holders[client]
        if own and own.write_tid:  # only the commit reads it
            own = own._replace(write_tid=0)
        view = _View(nodes, own, tuple(neighbours.values()))
        if state.faults_left is not None:
            call = call._replace(max_errors=min(call.max_errors, state.faults_left))

        for effect, faults in self._known_effects(view, call).items():
            if isinstance(effect, Exception):
                yield Outcome(state, (), route, faults, effect)
                continue
            nodes = tuple(
                NodeValue(node.is_up, node.disk, effect.chains[number]) if number in visible else node
                for number, node in enumerate(state.nodes)
            )
            holders = replaced(state.holders, client, effect.holder)
            for other, holder in zip(neighbours, effect.neighbours, strict=True):
                holders = replaced(holders, other, holder)
            after = state._replace(nodes=nodes, holders=holders).spending(faults=len(faults))
            yield Outcome(after, (effect.answer._replace(client=client),), route, faults)

    def _effects(self, view: _View, call: Call) -> dict[_Effect | Exception, tuple[str, ...]]:
        """Return each effect with the fewest errors that cause it."""
        effects: dict[_Effect | Exception, tuple[str, ...]] = {}
        placements: list[tuple[IoError, ...]] = [()]
        while placements:
            errors = placements.pop(0)
            # States with fewer faults left repeat the shorter placements.
            attempt = self._known_attempt if len(errors) < MAX_ERRORS_PER_CALL else self._attempt
            effect, later_errors = attempt(view, call._replace(max_errors=len(errors)), errors)
            effects.setdefault(effect, tuple(map(str, errors)))
            if len(errors) < call.max_errors:
                placements += [(*errors, later) for later in later_errors]
        return effects

    def _attempt(
        self, view: _View, call: Call, errors: tuple[IoError, ...]
    ) -> tuple[_Effect | Exception, list[IoError]]:
        """Return the effect of one placement, and the errors that could follow it."""
        plan = ErrorPlan(errors)
        try:
            return self._run(view, call, plan), plan.later_errors
        except Exception as error:  # noqa: BLE001 - a crash of the code under test is a result
            return error, plan.later_errors

    def _run(self, view: _View, call: Call, plan: ErrorPlan) -> _Effect:
        memory = Memory(self._world, view.nodes, plan)
        others = [(holder, memory.thaw(holder.directory), memory.thaw(holder.file)) for holder in view.neighbours]
        marks = deref(memory.pfs).behind
        marks.update(view.holder.marks if view.holder else ())
        client = Client(memory, view.holder, call.nodes)
        answer = call.method(client, *call.arguments)

        chains, clusters = memory.freeze()
        holder = None
        if client.file is not None:
            holder = Holder(
                call.shared, clusters.pop(client.directory), clusters.pop(client.file), 0, (*sorted(marks),)
            )
        neighbours = tuple(
            other._replace(directory=clusters.pop(directory), file=clusters.pop(file))
            for other, directory, file in others
        )
        if clusters:
            raise violation("every_cluster_has_an_owner", f"{call.method.__name__} leaks one")
        return _Effect(answer, tuple(chains), holder, neighbours)


def _without_merges(node: NodeValue) -> NodeValue:
    """No call reads the mark or the conflict copies of a disk."""
    disk = node.disk
    return node._replace(disk=Version(disk.tid, disk.stamp)) if disk.mark or disk.copies else node
