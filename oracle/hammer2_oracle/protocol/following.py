"""Follow a trace, tracking the set of specification states that fit the observations so far.

The specification's own action functions compute the successors. Memory does not grow with the trace's length.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, cached_property
from itertools import product
from types import FunctionType
from typing import Any, Final, NamedTuple

from hammer2_models.replication.protocol import failures, reading, resynchronization, sessions, soft, state, writing
from hammer2_models.replication.protocol.state import State
from hammer2_oracle.protocol.notation import WIDE, Field, all_fields, field_of
from hammer2_oracle.protocol.record import Cluster, Event, ProtocolTrace
from hammer2_proofs.common.rebinding import Name, rebound

MODULES: Final = (state, sessions, writing, failures, resynchronization, reading, soft)
MAX_STATES: Final = 10_000
"""The maximum size of the set. Beyond it the trace is undecided."""

Step = Callable[..., State | None]
Index = tuple[int, ...]


WIDE_NUMBERS: Final[Mapping[str, int]] = {"SEQUENCES": WIDE, "EPOCHS": WIDE}


def steps(functions: Mapping[Name, FunctionType], constants: Mapping[str, Any]) -> Mapping[Step, Step]:
    """Map each protocol function to a copy that uses the given replacement functions and constants."""
    names = {module.__name__: vars(module) for module in MODULES}
    return {names[module][name]: value for (module, name), value in rebound(MODULES, functions, constants).items()}


@cache
def wide_steps() -> Mapping[Step, Step]:
    """Return the protocol functions with 32-bit epochs and sequence numbers."""
    return steps({}, WIDE_NUMBERS)


class Rules:
    """The protocol for one cluster. ``steps`` replaces its functions with mutated or instrumented ones."""

    def __init__(self, cluster: Cluster, steps: Mapping[Step, Step] | None = None) -> None:
        self.cluster = cluster
        self.model = cluster.model
        self.setup = self.model.setup
        chosen = ({} if cluster.rank_tids else wide_steps()) if steps is None else steps
        self.steps: Final[dict[str, Step]] = {
            action.name: chosen.get(action.step, action.step) for action in self.model.actions
        }
        self.over: Final = {action.name: action.over for action in self.model.actions}
        self._fields: dict[str, Field] = {}

    @property
    def initial(self) -> State:
        """The initial state."""
        return self.normal(self.model.initial[0]) or self.model.initial[0]

    @cached_property
    def every_way(self) -> list[tuple[str, Index]]:
        """All actions with all their indices."""
        return list(self.ways(Event()))

    @cached_property
    def all_fields(self) -> list[Field]:
        """Every field of a state."""
        return all_fields(self.initial)

    def normal(self, after: State) -> State | None:
        """Renumber a state's tids if they are ranks. Return None if the state is out of bounds."""
        return after if self.model.normalize is None else self.model.normalize(self.setup, after)

    def take(self, before: State, action: str, index: Index) -> State | None:
        """Return the state after an action, or None if the action is disabled."""
        after = self.steps[action](self.setup, before, *index)
        return None if after is None else self.normal(after)

    def field(self, path: str) -> Field:
        """Return the field with a path."""
        if path not in self._fields:
            self._fields[path] = field_of(self.model.initial[0], path)
        return self._fields[path]

    def ways(self, event: Event) -> Iterator[tuple[str, Index]]:
        """Yield the actions and indices that match an event."""
        for name, over in self.over.items():
            if event.action in (None, name):
                given = event.index or (None,) * len(over)
                domains = (
                    range(self.model.sizes[parameter]) if n is None else (n,)
                    for parameter, n in zip(over, given, strict=True)
                )
                for index in product(*domains):
                    yield name, index

    def agrees(self, after: State, seen: Sequence[tuple[Field, int]]) -> bool:
        """Return whether a state has the observed values."""
        return all(field.of(after) == value for field, value in seen)

    def seen(self, values: Mapping[str, Any]) -> list[tuple[Field, int]]:
        """Convert observed values to the protocol's representation."""
        return [(self.field(path), self.field(path).read(self.setup, value)) for path, value in values.items()]


class Stop(NamedTuple):
    """The point at which a trace cannot be followed."""

    event: int
    """The index of the event, or -1 for the initial state."""
    before: tuple[State, ...]
    """The states that were possible before it."""
    too_many: bool = False
    """Whether the set of states grew too large, leaving the trace undecided."""


def follow(rules: Rules, trace: ProtocolTrace, most: int = MAX_STATES) -> Stop | None:
    """Return where a trace stops being a behaviour of the specification, or None if it is one."""
    start = rules.initial
    if not rules.agrees(start, rules.seen(trace.start)):
        return Stop(-1, (start,))
    possible: dict[State, None] = {start: None}
    for number, event in enumerate(trace.events):
        before = possible
        possible = {}
        seen = rules.seen(event.seen)
        ways = list(rules.ways(event))
        for candidate in before:
            for action, index in ways:
                after = rules.take(candidate, action, index)
                if after is not None and rules.agrees(after, seen):
                    possible[after] = None
            if len(possible) > most:
                return Stop(number, tuple(before), too_many=True)
        if not possible:
            return Stop(number, tuple(before))
    return None


def title(action: str, index: Sequence[int | None]) -> str:
    """Format an action, such as ``Deliver(0, 2)``."""
    inside = ", ".join("any" if i is None else str(i) for i in index)
    return f"{action}({inside})" if index else action
