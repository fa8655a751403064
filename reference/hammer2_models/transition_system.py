"""The form of a model: a state, actions that change it, and invariants.

A state is a NamedTuple of ints, bools and tuples of records; a record is a NamedTuple of ints and bools. An action is a
plain function that returns the next state, or None if a guard disables it. The same source is run by CPython, lifted to
a solver and compiled, so it keeps to a small dialect, which the compiler enforces.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field


def replaced[Record](records: tuple[Record, ...], index: int, record: Record) -> tuple[Record, ...]:
    """Return the records with one of them replaced."""
    return (*records[:index], record, *records[index + 1 :])


def name_in_words(function: Callable[..., object]) -> str:
    """Return the name of a predicate as reports and JSON give it: with spaces for underscores."""
    return function.__name__.replace("_", " ")


@dataclass(frozen=True)
class Action[Setup, State]:
    """A parameterised transition.

    Args:
        name: the name in traces.
        step: takes the setup, a state and one index per domain; returns the next state, or None if disabled.
        over: the domains of its indices, each a key of the model's sizes.
        fault: whether it is a fault. Progress is checked without the faults.
        fair: whether it is weakly fair, that is, eventually taken if it stays enabled.
        fair_over: the domain for whose members fairness holds separately.
    """

    name: str
    step: Callable[..., State | None]
    over: tuple[str, ...] = ()
    fault: bool = False
    fair: bool = True
    fair_over: str | None = None


@dataclass(frozen=True)
class StepInvariant[Setup, State]:
    """A predicate on the states before and after every action, or the actions named in ``only``."""

    holds: Callable[[Setup, State, State], bool]
    only: tuple[str, ...] = ()
    exempt: tuple[str, ...] = ()

    def covers(self, action: str) -> bool:
        """Return whether the invariant applies to this action."""
        return (not self.only or action in self.only) and action not in self.exempt


@dataclass(frozen=True)
class Model[Setup, State]:
    """A transition system with its bounds.

    Args:
        name: the name on the command line.
        setup: the bounds and switches: a NamedTuple of ints, bools and tuples of ints.
        initial: the initial states.
        sizes: the size of each domain. The tuples of the state are domains.
        ranges: the largest value of each int, keyed "field" or "tuple.field". Bools and enumerations need none.
        actions: the transitions.
        invariants: must hold in every reachable state.
        step_invariants: must hold for every transition.
        witnesses: scenarios that must be reachable, to show that the exploration is not vacuous.
        normalize: maps equivalent states to one, or to None beyond the bounds. Those are counted and left out.
        alike: groups of interchangeable nodes, as indices into ``symmetric``.
        symmetric: the tuple of the state that symmetry reduction permutes.
        goal: must eventually hold once faults stop.
        shown: formatters for ints, keyed "field" or "tuple.field".
        bounds: the named bounds that the model was built from.
        switches: the named switches that the model was built with.
    """

    name: str
    setup: Setup
    initial: tuple[State, ...]
    sizes: Mapping[str, int]
    ranges: Mapping[str, int]
    actions: Sequence[Action[Setup, State]]
    invariants: Sequence[Callable[[Setup, State], bool]] = ()
    step_invariants: Sequence[StepInvariant[Setup, State]] = ()
    witnesses: Sequence[Callable[[Setup, State], bool]] = ()
    normalize: Callable[[Setup, State], State | None] | None = None
    alike: tuple[tuple[int, ...], ...] = ()
    symmetric: str = ""
    goal: Callable[[Setup, State], bool] | None = None
    shown: Mapping[str, Callable[[Setup, int], str]] = field(default_factory=dict)
    bounds: Mapping[str, int] = field(default_factory=dict)
    switches: tuple[str, ...] = ()
