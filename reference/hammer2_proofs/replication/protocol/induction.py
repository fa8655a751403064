"""Prove invariants of the protocol by induction, on the same source that the explorer runs.

The model has two clients, three masters, a soft master, and arbitrary partitions, tids, promises and epochs; no media
are lost. ``INDUCTIVE`` holds initially, is preserved by each action, and implies ``CONSEQUENCES``, which say that the
reported status of nodes is accurate. That acknowledged writes survive is proved in
``hammer2_proofs.replication.survival``.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from itertools import product
from typing import Any, Final, NamedTuple

import z3

from hammer2_models.replication.protocol import invariants, model
from hammer2_models.replication.protocol.inductive import CONSEQUENCES, INDUCTIVE
from hammer2_models.replication.protocol.state import UNLIMITED, Client, Node, Phase, Setup, Soft, State, Sync
from hammer2_models.transition_system import Action, StepInvariant, name_in_words
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import NotReproduced, Obligation, Read, Wanted
from hammer2_proofs.smt.values import Bits, Optional, Truth, conjunction, disjunction, negation

MASTERS: Final = 3
NODES: Final = 3
CLIENTS: Final = 2
WRITES: Final = 2
"""Content is a set of this many writes, enough to distinguish versions and their inclusion."""

SETUP: Final = Setup(
    masters=MASTERS,
    views=(2**NODES - 1,) * CLIENTS,
    writes=WRITES,
    elections=UNLIMITED,
    faults=UNLIMITED,
    fault_epochs=UNLIMITED,
    losses=0,
    endless=True,
    reader=False,
    rank_tids=False,
    partitions=True,
    free_epochs=True,
)
ACTIONS: Final = tuple(
    action
    for action in (*model.ACTIONS, *model.PARTITION, model.ELECT_FREELY, model.BEGIN_AGAIN, *model.SOFT_MASTER)
    if action.name != "BeginReplacement"  # nothing is lost, so nothing is replaced
)
STEPS: Final = (
    *model.STRENGTHENING_STEPS,
    *model.STEPS_OF_SOFT_MASTERS,
    StepInvariant(invariants.write_disabled_media_is_unchanged, exempt=("SyncFinish",)),
    StepInvariant(invariants.writable_sessions_end_only_when_preempted, only=("GiveUp",)),
    StepInvariant(invariants.known_writes_stay_known),
    StepInvariant(invariants.acknowledged_writes_become_known, only=("Acknowledge",)),
    StepInvariant(invariants.writes_returned_by_a_read_become_known, only=("Read",)),
)
PROVED: Final = {*INDUCTIVE, *CONSEQUENCES, *(step.holds for step in STEPS)}
CHECKED: Final[tuple[Callable[..., bool], ...]] = (
    *model.INVARIANTS,
    *model.TWO_CLIENTS,
    *model.NONATOMIC_READS,
    *(s.holds for s in (*model.STEP_INVARIANTS, *model.STEPS_OF_NONATOMIC_READS, *model.STEPS_OF_SOFT_MASTERS)),
)
PROVED_BY_SURVIVAL: Final = (
    invariants.every_intact_majority_has_all_acknowledged_writes,
    invariants.hard_reads_return_all_acknowledged_writes,
    invariants.acknowledged_versions_are_nested,
)
"""These follow from the theorem of ``hammer2_models.replication.survival`` and its link to the protocol."""
ONLY_EXPLORED: Final = (
    *(name_in_words(predicate) for predicate in CHECKED if predicate not in (*PROVED, *PROVED_BY_SURVIVAL)),
    "progress",
    "and the status of nodes where media is lost",
)
"""The parts of the protocol that are only explored within bounds, not proved."""
CONTENT_BITS: Final = WRITES + 2

# ---------------------------------------------------------------- symbolic states


def _bits(name: str, width: int) -> Bits:
    return Bits({k: z3.Bool(f"{name}.{k}") for k in range(width)})


def _any(owner: str, name: str, kind: object) -> Any:  # noqa: ANN401  # symbolic
    """Return a symbolic value for a field of a node or client. Fields that these bounds do not use are fixed."""
    path = f"{owner}.{name}"
    match name:
        case "media_lost" | "pass_epoch" | "earlier_records":
            return 0
        case "full":
            return False
        case "replies" | "cut":
            return _bits(path, CLIENTS)
        case "owner":
            return _bits(path, (CLIENTS - 1).bit_length())
    if name.endswith("content"):
        return _bits(path, CONTENT_BITS)
    return z3.Bool(path) if kind is bool else z3.Int(path)


def _node(i: int) -> Node:
    return Node(**{name: _any(f"node{i}", name, kind) for name, kind in Node.__annotations__.items()})


def _client(c: int) -> Client:
    return Client(**{name: _any(f"client{c}", name, kind) for name, kind in Client.__annotations__.items()})


def any_state() -> State:
    """Return an unconstrained symbolic state."""
    nodes, clients = tuple(_node(i) for i in range(NODES)), tuple(_client(c) for c in range(CLIENTS))
    known, begun = _bits("known", CONTENT_BITS), _bits("begun", WRITES.bit_length())
    soft = Soft(tid=_any("soft", "tid", int), written=_any("soft", "written", bool))
    return State(nodes, clients, known, begun, soft=(soft,))  # type: ignore[arg-type]  # symbolic


def in_range(state: Any) -> Truth:  # noqa: ANN401  # symbolic
    """Return the condition that phases and kinds of resync are valid members of their enumerations."""
    kinds = [(client.phase, max(Phase)) for client in state.clients] + [(node.sync, max(Sync)) for node in state.nodes]
    return conjunction(*(z3.And(number >= 0, number <= highest) for number, highest in kinds))


def indices(action: Action[Setup, State]) -> Iterator[tuple[Any, ...]]:
    """Yield all indices of an action. An epoch is symbolic."""
    sizes = {model.CLIENTS: range(CLIENTS), model.NODES: range(NODES), model.MASTERS: range(MASTERS)}
    sizes[model.SOFT] = range(1)
    return product(*(sizes.get(domain, [z3.Int("epoch")]) for domain in action.over))


# ---------------------------------------------------------------- obligations


class Step(NamedTuple):
    """An action at one index: its guard, the next state, and the condition under which CPython would raise."""

    happens: Truth
    after: Any
    raises: Truth


def lifted(setup: Setup, action: Action[Setup, State], state: State, index: tuple[Any, ...]) -> Step:
    """Lift an action to SMT."""
    lifter = Lifter()
    result = lifter.lift(action.step, setup, state, *index)
    raises = disjunction(*(demanded.when for demanded in lifter.demanded))
    if isinstance(result, Optional):
        return Step(negation(result.none), result.value, raises)
    return Step(result is not None, state if result is None else result, raises)


def _plain(value: Any) -> State:  # noqa: ANN401  # plain tuples
    """Convert the plain tuples of a counterexample to a state."""
    nodes, clients, *rest, soft = value
    state = State(tuple(Node(*node) for node in nodes), tuple(Client(*client) for client in clients), *rest)
    return state._replace(soft=tuple(Soft(*each) for each in soft))


@dataclass(frozen=True, eq=False)
class Induction:
    """The proof obligations for one set of mechanisms. SETUP enables all."""

    setup: Setup
    state: State = field(default_factory=any_state)

    def holds(self, judged: Callable[..., bool], *states: Any) -> Truth:  # noqa: ANN401  # symbolic
        """State that an invariant raises nothing, and is true."""
        return conjunction(*Lifter().lift_partial(judged, self.setup, *states))

    @cached_property
    def before(self) -> tuple[Truth, ...]:
        """The induction hypothesis."""
        return in_range(self.state), *(self.holds(kept, self.state) for kept in INDUCTIVE)

    def start(self) -> Iterator[Obligation]:
        """Yield the base cases, with and without an open session."""
        closed = State(nodes=(Node(),) * NODES, clients=(Client(),) * CLIENTS)
        opened = closed._replace(clients=(Client(phase=Phase.READY), *closed.clients[1:]))
        for name, state in (("at the start", closed), ("with a session open", opened)):
            for kept in INDUCTIVE:
                yield Obligation(f"{name}: {name_in_words(kept)}", (), kept(self.setup, state))

    def of_action(self, action: Action[Setup, State], wanted: Wanted) -> Iterator[Obligation]:
        """Yield the obligations that an action raises nothing, and preserves the state and step invariants."""
        kept_too = [(kept, f"{action.name} keeps: {name_in_words(kept)}") for kept in INDUCTIVE]
        steps_too = [(s.holds, f"{action.name}: {name_in_words(s.holds)}") for s in STEPS if s.covers(action.name)]
        safe = f"{action.name} raises nothing"
        if not any(map(wanted, (safe, *(name for _, name in kept_too + steps_too)))):
            return
        steps = [lifted(self.setup, action, self.state, index) for index in indices(action)]
        raises = disjunction(*(step.raises for step in steps))
        yield Obligation(safe, self.before, negation(raises))
        for predicate, name in kept_too + steps_too:
            if wanted(name):
                given = () if predicate in INDUCTIVE else (self.state,)
                goal = conjunction(
                    *(disjunction(negation(step.happens), self.holds(predicate, *given, step.after)) for step in steps)
                )
                yield Obligation(name, (*self.before, negation(raises)), goal, self._reproduce(action, predicate))

    def _reproduce(self, action: Action[Setup, State], predicate: Callable[..., bool]) -> Callable[[Read], str]:
        def run(read: Read) -> str:
            before = _plain(read(self.state))
            for index in indices(action):
                numbers = tuple(read(x) for x in index)
                after = action.step(self.setup, before, *numbers)
                if after is not None:
                    states = (after,) if predicate in INDUCTIVE else (before, after)
                    if not predicate(self.setup, *states):
                        return f"{action.name}{numbers} in {before}"
            raise NotReproduced(f"{action.name} in {before}")

        return run

    def consequences(self) -> Iterator[Obligation]:
        """Yield the obligations that the invariants imply their consequences."""
        for follows in CONSEQUENCES:
            yield Obligation(f"so that {name_in_words(follows)}", self.before, self.holds(follows, self.state))


def obligations(wanted: Wanted, setup: Setup = SETUP) -> Iterator[Obligation]:
    """Yield the base cases, the inductive steps and the consequences."""
    induction = Induction(setup)
    yield from induction.start()
    for action in ACTIONS:
        yield from induction.of_action(action, wanted)
    yield from induction.consequences()
