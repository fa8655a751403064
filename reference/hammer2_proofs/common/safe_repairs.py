"""Find the groups in which repairs can be applied without making anything worse.

A change from one set of switches to another is *safe* if no property fails on an input where it held before. Safe
changes compose, so a user may stop after any step of a plan. The subject supplies a ``Checker``:

    planner = Planner(checker)
    steps = planner.plan(["most_wanted", "next", ...])    # derives the groups and their order
    wrong = [*planner.problems(recommended, switches)]    # compares a published plan with the derived one
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from functools import cache
from itertools import combinations
from typing import NamedTuple

type Switches = frozenset[str]
type Group = tuple[str, ...]


class Checker[Input: Hashable](NamedTuple):
    """The inputs and properties of one subject."""

    violated: Callable[[Input, Switches], AbstractSet[str]]
    """Runs an input, and names the properties that fail."""
    suspects: Callable[[Switches, Switches], Iterable[Input]]
    """Yields inputs that may get worse from the first set to the second: within the bounds, one that does if any does.

    It may list all inputs, or ask a solver or model checker. It is read only up to the first regression.
    """


class Regression[Input: Hashable](NamedTuple):
    """An input, and a property that a change breaks on it."""

    input: Input
    property: str


class NoSafePlan(Exception):
    """No set of further repairs makes a repair safe."""


class Planner[Input: Hashable]:
    """A search for safe changes. Earlier regressions are tried first, and refute most candidates without a search."""

    def __init__(self, checker: Checker[Input], known: Iterable[Input] = ()) -> None:
        self.known = [*known]
        self._suspects = checker.suspects
        self._violated = checker.violated
        self._violated_by_known = cache(checker.violated)
        self._safe: set[tuple[Switches, Switches]] = set()

    def regression(self, before: Switches, after: Switches) -> Regression[Input] | None:
        """Find an input that gets worse. None means that the change is safe within the checker's bounds."""
        if (before, after) in self._safe:
            return None
        if found := _first_regression(self.known, self._violated_by_known, before, after):
            self.known.insert(0, self.known.pop(self.known.index(found.input)))  # similar candidates come next
            return found
        if found := _first_regression(self._suspects(before, after), self._violated, before, after):
            self.known.insert(0, found.input)
        else:
            self._safe.add((before, after))
        return found

    def smallest(self, applied: Switches, others: Sequence[str], wanted: Group = ()) -> Group:
        """Return the smallest safe, non-empty group of ``wanted`` and some ``others``. Raise NoSafePlan."""
        for size in range(not wanted, len(others) + 1):
            for more in combinations(others, size):
                if self.regression(applied, applied | {*wanted, *more}) is None:
                    return *wanted, *more
        raise NoSafePlan(f"{', '.join(wanted or others)} makes an input worse, whichever repairs are added")

    def plan(self, switches: Sequence[str]) -> list[Group]:
        """Reach each switch in turn with the fewest further repairs, in safe steps that cannot be split."""
        steps: list[Group] = []
        applied = frozenset[str]()
        for wanted in switches:
            if wanted not in applied:
                needed = self.smallest(
                    applied, [switch for switch in switches if switch not in {wanted, *applied}], (wanted,)
                )
                for step in self._split(applied, [switch for switch in switches if switch in needed]):
                    steps.append(step)
                    applied |= {*step}
        return steps

    def _split(self, applied: Switches, group: Sequence[str]) -> Iterator[Group]:
        """Split a safe group wherever both parts are safe."""
        for size in range(1, len(group)):
            for first in combinations(group, size):
                between = applied | {*first}
                if not self.regression(applied, between) and not self.regression(between, applied | {*group}):
                    yield first
                    yield from self._split(between, [switch for switch in group if switch not in first])
                    return
        yield tuple(group)

    def unsafe(self, recommended: Sequence[Group], show: Callable[[Input, Switches], str]) -> Iterator[str]:
        """Describe each step that is unsafe. ``show`` returns the command that runs an input with some switches."""
        applied = frozenset[str]()
        for group in recommended:
            if found := self.regression(applied, applied | {*group}):
                yield f"{' + '.join(group)} breaks {found.property}: {show(found.input, applied | {*group})}"
            applied |= {*group}

    def problems(
        self, recommended: Sequence[Group], switches: Sequence[str], show: Callable[[Input, Switches], str]
    ) -> Iterator[str]:
        """Describe each recommended step that is unsafe, or else any difference from the derived plan."""
        if unsafe := [*self.unsafe(recommended, show)]:
            yield from unsafe
        elif (derived := self.plan(switches)) != [*recommended]:
            yield f"the smallest groups without a regression are {derived}, not {[*recommended]}"


def _first_regression[Input: Hashable](
    inputs: Iterable[Input], violated: Callable[[Input, Switches], AbstractSet[str]], before: Switches, after: Switches
) -> Regression[Input] | None:
    for case in inputs:
        if (failing := violated(case, after)) and (worse := failing - violated(case, before)):
            return Regression(case, min(worse))
    return None
