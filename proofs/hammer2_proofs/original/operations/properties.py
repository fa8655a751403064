"""The operations' rules as a judge for mutation testing: runs of the programs, and precondition violations.

Of the runs with the same world and the same branch coverage, only the first few are kept. That keeps the set small
enough to run for every mutant.

A *judge* is a set of test cases that may kill mutants. A *program* is a short sequence of operations, and a *world* the
small cluster on which it starts. A *bad answer* is a fault or another unusual result of the chain layer. A ``Way`` is
one direction of a branch.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from operator import itemgetter
from typing import Final, NamedTuple, TypeVar

from hammer2_proofs.original.operations.judge import Violation
from hammer2_proofs.original.operations.lateness.comparison import SequentialRuns
from hammer2_proofs.original.operations.lateness.late_programs import LATE_PROGRAMS
from hammer2_proofs.original.operations.lateness.schedules import Plan, PlannedSchedule, Size, run_once, search
from hammer2_proofs.original.operations.lateness.sizes import DEFAULT
from hammer2_proofs.original.operations.misuses import MISUSES, Misused
from hammer2_proofs.original.operations.probes import Way, note_ways
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Case, Coverage, cases, runs
from hammer2_proofs.support.isolation import in_subprocess
from hammer2_spec.original.semantics import REPAIRED

Result = TypeVar("Result")

MAX_BAD: Final = 1
"""The most bad answers in one run."""
WORLDS_WITH_MORE_BAD: Final = ("two masters", "three masters")
"""The worlds that get one more."""
ALIKE: Final = 2
"""The number of runs kept for each world and coverage."""


class CoveringRun(NamedTuple):
    """A case, and the chain layer's answers."""

    case: Case
    picks: tuple[int, ...]

    def wrong_in(self) -> str | None:
        """Return the operation after which a rule is violated, if any."""
        violation = self.case.run(REPAIRED, self.picks)[2]
        return None if violation is None else violation.operation


def _first_of_each_coverage(results: Iterator[Result], group_of: Callable[[Result], Hashable]) -> Iterator[Result]:
    """Yield the first few results of each group and coverage. The iterator must make one run for each result."""
    seen: set[Way] = set()
    note_ways(seen)
    alike: Counter[tuple[Hashable, frozenset[Way]]] = Counter()
    for result in results:
        key = group_of(result), frozenset(seen)
        seen.clear()
        alike[key] += 1
        if alike[key] <= ALIKE:
            yield result


def covering_runs(every: Sequence[Case], most_bad: int) -> list[CoveringRun | Misused]:
    """Select the runs to keep, in a subprocess."""

    def work() -> list[tuple[int, tuple[int, ...]]]:
        number = {(case.program_name, case.world_name): n for n, case in enumerate(every)}
        kept = _first_of_each_coverage(runs(every, REPAIRED, most_bad, Coverage()), lambda run: run.case.world_name)
        return [(number[run.case.program_name, run.case.world_name], run.picks) for run in kept]

    return [CoveringRun(every[n], picks) for n, picks in in_subprocess(work)]


class LateCase(NamedTuple):
    """A run of the search for late nodes."""

    size: Size
    program: str
    plan: Plan

    def wrong_in(self) -> str | None:
        """Return the operation after which a rule is violated, if any."""
        try:
            sequential = SequentialRuns(LATE_PROGRAMS[self.program], self.size.world, REPAIRED)
        except Violation as violation:
            return violation.operation
        found, _ = run_once(sequential, PlannedSchedule(self.size, self.plan, set()))
        return None if found is None else found.operation


def covering_late_runs(sizes: Sequence[Size]) -> list[LateCase]:
    """Select the runs with late nodes to keep, in a subprocess."""

    def work() -> list[LateCase]:
        results = ((size, result) for size in sizes for result in search(size, LATE_PROGRAMS))
        kept = _first_of_each_coverage(results, group_of=itemgetter(0))
        return [LateCase(size, result.program, result.plan) for size, result in kept if result.plan is not None]

    return in_subprocess(work)


class Properties:
    """The selected runs, simplest first, then the misuses, then the runs with a late member."""

    name = "properties"
    semantics = REPAIRED
    straight = False

    def __init__(self, most_bad: int = MAX_BAD) -> None:
        some = {name: WORLDS[name] for name in WORLDS_WITH_MORE_BAD}
        others = {name: world for name, world in WORLDS.items() if name not in some}
        self._cases: list[CoveringRun | Misused | LateCase] = [*covering_runs(cases(PROGRAMS, others), most_bad)]
        self._cases += covering_runs(cases(PROGRAMS, some), most_bad + 1)
        self._parts = {"runs": len(self._cases)}
        self._cases += MISUSES
        self._parts["misuses"] = len(self._cases)
        self._cases += covering_late_runs([size for size in DEFAULT if most_bad or not size.faults])
        self._parts["runs with a member that is late"] = len(self._cases)

    def parts(self) -> Mapping[str, int]:
        """Return the index at which each kind of case ends."""
        return self._parts

    def count(self) -> int:
        """Return the number of cases."""
        return len(self._cases)

    def wrong_in(self, case: int) -> str | None:
        """Return the operation that violates a rule or fails to report a misuse, if any."""
        return self._cases[case].wrong_in()
