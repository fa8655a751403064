"""The verdict on a mutant, and the score of a run.

The score is the share of killed mutants among all that ran. A mutant that timed out, crashed or is undecided counts in
the total but not as killed, so none of these can raise the score.
"""

from collections import Counter
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple

from hammer2_proofs.engines.mutation.mutants import Mutant
from hammer2_proofs.support.status import ExitStatus


class Outcome(Enum):
    """The classification of a mutant."""

    KILLED = "killed"
    SURVIVED = "survives"
    TIMED_OUT = "timed out"
    CRASHED = "crashed"
    """The check ended without a verdict. An exception that it catches is a kill."""
    UNDECIDED = "undecided"


class Judgement(NamedTuple):
    """The outcome for a mutant, and the names of the checks that killed it, if they are known."""

    outcome: Outcome
    checks: tuple[str, ...] = ()


@dataclass
class MutationScore:
    """The results of mutation testing."""

    planned: int
    """The number of mutants in a complete run."""
    results: list[tuple[Mutant, Judgement]] = field(default_factory=list)

    def having(self, *outcomes: Outcome) -> list[Mutant]:
        """Return the mutants with one of these outcomes."""
        return [mutant for mutant, judgement in self.results if judgement.outcome in outcomes]

    @property
    def mutants(self) -> int:
        """The number of mutants that ran."""
        return len(self.results)

    @property
    def killed(self) -> int:
        """The number of killed mutants."""
        return len(self.having(Outcome.KILLED))

    @property
    def survivors(self) -> list[Mutant]:
        """The mutants that passed the check."""
        return self.having(Outcome.SURVIVED)

    @property
    def inconclusive(self) -> list[Mutant]:
        """The mutants that timed out, crashed or are undecided."""
        return self.having(Outcome.TIMED_OUT, Outcome.CRASHED, Outcome.UNDECIDED)

    @property
    def summary(self) -> str:
        """The one-line summary."""
        return (
            f"{self.killed} of {self.mutants} mutants killed, {len(self.survivors)} survive, "
            f"{len(self.inconclusive)} timed out, crashed or are undecided"
        )

    def status(self, least: float) -> ExitStatus:
        """Require that ``least`` percent are killed. The run is undecided if open mutants could change the answer."""
        if self.mutants < self.planned:
            return ExitStatus.UNDECIDED
        if 100 * self.killed >= least * self.mutants:
            return ExitStatus.AGREE
        if 100 * (self.killed + len(self.inconclusive)) >= least * self.mutants:
            return ExitStatus.UNDECIDED
        return ExitStatus.DIFFER

    def as_json(self) -> dict[str, Any]:
        """Return the results as JSON."""
        return {
            "mutants": self.mutants,
            "killed": self.killed,
            "survivors": [mutant.description for mutant in self.survivors],
            "inconclusive": [mutant.description for mutant in self.inconclusive],
            "timed_out": len(self.having(Outcome.TIMED_OUT)),
            "crashed": len(self.having(Outcome.CRASHED)),
            "properties": Counter(sorted(check for _, judgement in self.results for check in judgement.checks)),
            "functions": Counter(sorted(mutant.function for mutant in self.having(Outcome.KILLED))),
        }
