"""Take every step of the model from every state, until no new state appears.

The search is breadth first, so the first failure has a shortest trace.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from hammer2_proofs.original.interleavings import invariants
from hammer2_proofs.original.interleavings.expectations import Expectations
from hammer2_proofs.original.interleavings.failures import origin_of
from hammer2_proofs.original.interleavings.model.calls import Outcome
from hammer2_proofs.original.interleavings.model.observer import Observer
from hammer2_proofs.original.interleavings.model.renumbering import Point, renumbered, with_sorted_clients
from hammer2_proofs.original.interleavings.model.steps import Model
from hammer2_proofs.original.interleavings.model.values import FIRST, State, World
from hammer2_proofs.original.interleavings.rules import FAULTS, Limits, enabled_steps
from hammer2_proofs.original.interleavings.subject import Step
from hammer2_proofs.support.broken_rule import BROKEN_RULE, rule_broken_by
from hammer2_proofs.support.progress import progress_display

RECENT_STATES: Final = 1 << 14


class FixedPoint(NamedTuple):
    """The end of a search that has found no failure."""

    points: list[Point]
    steps: int
    depth: int
    """The most steps that are needed to reach a state."""

    def __str__(self) -> str:
        return f"a fixed point of {len(self.points):,} states and {self.steps:,} steps, at depth {self.depth}"


class Counterexample(Exception):
    """A run of the model that fails."""

    def __init__(self, world: World, error: Exception, trace: list[str]) -> None:
        headline = str(error).partition("\n")[0]
        super().__init__(f"{type(error).__name__}: {headline}")
        self.rule: Final = rule_broken_by(error)
        self._origin: Final = origin_of(error)
        self.world: Final = world
        self.trace: Final = trace

    def report(self) -> str:
        """Return the broken rule, and then the steps."""
        steps = [f"    {step}" for step in self.trace]
        return "\n".join([f"{BROKEN_RULE}{self.rule}", *self._origin, f"model, {self.world}:", *steps])


def explore(world: World) -> FixedPoint:
    """Check the invariants after every step, and that every state can heal. Raises Counterexample."""
    return _Search(world, renumbered).run()


def check_short_runs(world: World, depth: int) -> None:
    """Check the invariants in all runs of at most ``depth`` steps. Raises Counterexample."""
    _Search(world, renumbered).expand(depth)


def compare_without_renumbering(world: World) -> str:
    """Check that a world with limits has the same states if they are renumbered only after the search."""
    plain = _Search(world, lambda point: point).run().points
    expected = {with_sorted_clients(renumbered(point)) for point in plain}
    if different := expected.symmetric_difference(explore(world).points):
        raise Counterexample(world, AssertionError(f"renumbering adds or loses {len(different):,} states"), [])
    return f"{len(plain):,} states without renumbering map onto the {len(expected):,} with it"


class _Search:
    """The graph of one world. States are numbered in the order of their discovery."""

    def __init__(self, world: World, simplified: Callable[[Point], Point]) -> None:
        self._world: Final = world
        self._simplified: Final = lru_cache(RECENT_STATES)(simplified)
        self._model: Final = Model(world)
        # Many steps lead to the same state, and most of them are close together in the search.
        self._observe: Final = lru_cache(RECENT_STATES)(Observer(world).observe)
        self._known_outcomes: Final = lru_cache(RECENT_STATES)(self._outcomes)
        self._points: Final = [Point(State.at_start(world), Expectations.at_start([FIRST], world.clients))]
        self._numbers: Final = {self._points[0]: 0}
        self._parents: Final = [0]
        self._sources_without_fault: Final[list[list[int]]] = [[]]
        self._steps = 0

    def run(self) -> FixedPoint:
        self.expand(depth=None)
        self._check_healing()
        return FixedPoint(self._points, self._steps, len(self._path_to(len(self._points) - 1)))

    def expand(self, depth: int | None) -> None:
        try:
            invariants.check(self._situation_at(self._points[0]))
        except Exception as error:
            raise Counterexample(self._world, error, []) from error
        with progress_display(str(self._world)) as update:
            for number, _ in enumerate(self._points):  # the list grows meanwhile
                if depth is not None and len(self._path_to(number)) == depth:
                    return
                self._add_successors(number)
                if number % 100 == 0:
                    update(text=f"{self._world}: {number:,} of {len(self._points):,} states")

    def _add_successors(self, number: int) -> None:
        try:
            for step, outcome, point in self._successors(self._points[number]):
                self._steps += 1
                sorted_point = with_sorted_clients(point)
                successor = self._numbers.setdefault(sorted_point, len(self._points))
                if successor == len(self._points):
                    self._points.append(sorted_point)
                    self._parents.append(number)
                    self._sources_without_fault.append([])
                if step.rule not in FAULTS and not outcome.faults:
                    self._sources_without_fault[successor].append(number)
        except Counterexample as counterexample:
            without_trace = counterexample
        else:
            return
        trace, point = self._replay(number)  # outside the handler, whose exception would pass for the first one
        list(self._successors(point, trace))  # fails again, now with the whole trace
        raise without_trace

    def _successors(self, point: Point, trace: Sequence[str] = ()) -> Iterator[tuple[Step, Outcome, Point]]:
        before = self._situation_at(point)
        for step, outcome in self._known_outcomes(point.state):
            try:
                successor = self._after(before, outcome)
            except Exception as error:
                raise Counterexample(self._world, error, [*trace, _described(step, outcome)]) from error
            yield step, outcome, successor

    def _outcomes(self, state: State) -> list[tuple[Step, Outcome]]:
        """Points that differ only in their expectations have the same outcomes."""
        limits = Limits(self._world.clients, self._model.offers, state.writes_left != 0, state.faults_left != 0)
        steps = [*enabled_steps(self._observe(state), limits), *self._model.own_steps]
        return [(step, outcome) for step in steps for outcome in self._model.take(state, step)]

    def _situation_at(self, point: Point) -> invariants.Situation:
        return invariants.Situation(self._observe(point.state), point.expected)

    def _after(self, before: invariants.Situation, outcome: Outcome) -> Point:
        if outcome.error:
            raise outcome.error
        seen = self._observe(outcome.state)
        now = before.after(outcome.answers, seen)
        invariants.check(now)
        return self._simplified(Point(outcome.state, now.expected))

    def _check_healing(self) -> None:
        """Walk backwards from the healthy states, along the steps without a fault."""
        pending = [number for number, point in enumerate(self._points) if _is_healthy(point.state)]
        stuck = set(range(len(self._points))).difference(pending)
        while pending:
            sources = stuck.intersection(self._sources_without_fault[pending.pop()])
            stuck -= sources
            pending += sources
        if stuck:
            trace, _ = self._replay(min(stuck))
            error = invariants.violation(invariants.HEALING, "the nodes never become equal")
            raise Counterexample(self._world, error, trace)

    def _path_to(self, number: int) -> list[Point]:
        path = []
        while number:
            path.append(self._points[number])
            number = self._parents[number]
        return path[::-1]

    def _replay(self, number: int) -> tuple[list[str], Point]:
        """Find the steps to a state again without sorting the clients, so that each keeps its number in the trace."""
        trace = []
        point = self._points[0]
        for wanted in self._path_to(number):
            for step, outcome, successor in self._successors(point):
                if with_sorted_clients(successor) == wanted:
                    trace.append(_described(step, outcome))
                    point = successor
                    break
        return trace, point


def _is_healthy(state: State) -> bool:
    all_equal = all(node.is_up and node.disk == state.nodes[0].disk for node in state.nodes)
    return all_equal and not any(state.holders) and state.copy is None and not state.outbox


def _described(step: Step, outcome: Outcome) -> str:
    client_or_node = [str(value) for _, value in step.arguments[:1]]
    arguments = [*client_or_node, *(name for name, value in step.arguments[1:] if value is True)]
    faults = f"[{', '.join(outcome.faults)}]" if outcome.faults else ""
    return " ".join(filter(None, [f"{step.rule}({', '.join(arguments)})", outcome.route, faults]))
