"""A state machine of a fixed shape in the dialect: its inductive proof, and the shortest run that refutes it.

The models of mounting and of snapshots are such machines. The *dialect* is the subset of Python that can be lifted, and
a fixed *shape* means that all states have the same fields and lengths. An action returns the next state, or None if it
is disabled. A failed induction may show an unreachable state, so ``refuting_run`` searches breadth-first for a real
run.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice, product
from typing import Any, NamedTuple

import z3

from hammer2_models.transition_system import replaced
from hammer2_proofs.common.breadth_first import breadth_first
from hammer2_proofs.replication.survival.shapes import any_like
from hammer2_proofs.smt import unbounded, values
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import Obligation, Read
from hammer2_proofs.smt.values import Truth, conjunction, disjunction, equal, negation

Function = Callable[..., Any]
Step = tuple[Function, Mapping[str, Any]]
"""An action and its arguments."""


def in_words(claim: Function) -> str:
    """Return the name of a predicate as a sentence."""
    return claim.__name__.replace("_", " ")


def shown_step(step: Step) -> str:
    """Format a step. Arguments that are false are left out."""
    action, arguments = step
    given = (name if x is True else f"{name} = {x}" for name, x in arguments.items() if not _is_false(x))
    return f"{action.__name__}({', '.join(given)})"


def _is_false(x: object) -> bool:
    return x is False or (isinstance(x, tuple) and not any(x))


class _Arrival(NamedTuple):
    """A state, and the way to it."""

    state: Any
    origin: "tuple[_Arrival, Step] | None" = None
    """The arrival before and the step from there, or None at the start."""


@dataclass(frozen=True)
class Machine:
    """Actions, a theorem about them, and the invariants that make it inductive."""

    name: str
    initial: Sequence[Any]
    """States of one shape."""
    actions: Sequence[Function]
    arguments: Mapping[str, Sequence[Any]]
    """The values of the actions' parameters, by name."""
    invariants: Sequence[Function]
    theorem: Sequence[Function]
    shown: Callable[[Any], str]

    def _parameters(self, action: Function) -> list[str]:
        return [name for name in action.__annotations__ if name in self.arguments]

    def steps(self) -> list[Step]:
        """Return every action with all its arguments."""
        return [
            (action, dict(zip(names, chosen, strict=True)))
            for action in self.actions
            for names in [self._parameters(action)]
            for chosen in product(*(self.arguments[name] for name in names))
        ]

    def refuting_run(self, most_states: int) -> str:
        """Describe a shortest run that breaks the theorem. Return the empty string if so many states show none."""
        steps = self.steps()

        def successors(arrival: _Arrival) -> Iterator[_Arrival]:
            for step in steps:
                action, arguments = step
                if (after := action(arrival.state, **arguments)) is not None:
                    yield _Arrival(after, (arrival, step))

        arrivals = breadth_first(map(_Arrival, self.initial), successors, key=lambda arrival: arrival.state)
        for arrival in islice(arrivals, most_states):
            if broken := [in_words(claim) for claim in self.theorem if not claim(arrival.state)]:
                return "\n".join(["  this run", *self._run_to(arrival), f"  breaks: {', '.join(broken)}"])
        return ""

    def _run_to(self, arrival: _Arrival) -> list[str]:
        if arrival.origin is None:
            return [f"    at the start: {self.shown(arrival.state)}"]
        before, step = arrival.origin
        return [*self._run_to(before), f"    {shown_step(step)}: {self.shown(arrival.state)}"]

    def obligations(self) -> Iterator[Obligation]:
        """Yield the proof: the invariants hold at the start, every action keeps them, and they imply the theorem."""
        lifter = Lifter({replaced: unbounded.replaced})

        def hold(claims: Iterable[Function], state: object) -> Truth:
            return conjunction(*(lifter.lift(claim, state) for claim in claims))

        def raises_nothing() -> Truth:
            """Return the condition that the code lifted since the last call raises no exception."""
            demanded = lifter.demanded
            lifter.demanded = []
            return negation(disjunction(*(demand.when for demand in demanded)))

        holds_at_the_start = all(claim(state) for claim in self.invariants for state in self.initial)
        yield Obligation(f"{self.name}: the invariants hold at the start", (), holds_at_the_start)
        state = any_like("s", self.initial[0], 0)
        before = conjunction(hold(self.invariants, state), raises_nothing())
        for claim in self.theorem:
            goal = conjunction(hold([claim], state), raises_nothing())
            yield Obligation(f"{self.name}: {in_words(claim)}", (before,), goal, partial(self._state_in, state))
        for action in self.actions:
            arguments = {name: any_like(name, self.arguments[name][0], 0) for name in self._parameters(action)}
            in_range = [
                disjunction(*(equal(x, argument) for argument in self.arguments[name])) for name, x in arguments.items()
            ]
            after = values.optional(lifter.lift(action, state, **arguments))
            is_defined = raises_nothing()
            happens = disjunction(negation(after.none), negation(is_defined))  # without it, the obligation is vacuous
            goal = conjunction(is_defined, hold(self.invariants, after.value), raises_nothing())
            yield Obligation(
                f"{self.name}: {action.__name__} keeps the invariants",
                (z3.simplify(before), *in_range, happens),
                goal,
                partial(self._step_in, state, (action, arguments)),
            )

    def _state_in(self, state: Any, read: Read) -> str:  # noqa: ANN401 - symbolic
        return f"  in this state, which has the invariants but need not be reachable\n    {self.shown(read(state))}"

    def _step_in(self, state: Any, step: Step, read: Read) -> str:  # noqa: ANN401 - symbolic
        action = step[0]
        arguments = {name: read(x) for name, x in step[1].items()}
        after = action(read(state), **arguments)
        broken = ", ".join(in_words(claim) for claim in self.invariants if not claim(after))
        taken = f"  the step {shown_step((action, arguments))} gives\n    {self.shown(after)}"
        return f"{self._state_in(state, read)}\n{taken}\n  which breaks: {broken}"
