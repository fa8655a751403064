"""The result of a mutant and the score of a run, for every kind of mutation testing."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple

from hammer2_proofs.mutation.mutants import Mutant
from hammer2_proofs.mutation.runner import exit_status, print_result, run_mutants
from hammer2_proofs.support.status import ExitStatus


class Outcome(Enum):
    """The classification of a mutant. The second name of a member is the released one."""

    KILLED = "killed"
    SURVIVED = ALIVE = "survived"
    INCONCLUSIVE = STOPPED = "stopped for its time"
    """It ran out of time, or differs in a way that no check names."""
    EQUIVALENT = "equivalent"


class MutantResult(NamedTuple):
    """A mutant, its outcome, and the checks that killed it."""

    mutant: Mutant
    outcome: Outcome
    checks: tuple[str, ...] = ()

    @classmethod
    def of(cls, mutant: Mutant, check: str, otherwise: Outcome = Outcome.SURVIVED) -> "MutantResult":
        """Return the result of a mutant that ``check`` killed, or that none did if it is empty."""
        return cls(mutant, Outcome.KILLED, (check,)) if check else cls(mutant, otherwise)


@dataclass
class MutationScore:
    """The results of mutation testing."""

    mutants: int = 0
    killed: int = 0
    survivors: list[str] = field(default_factory=list)
    """Their descriptions."""
    inconclusive: list[str] = field(default_factory=list)
    properties: Counter[str] = field(default_factory=Counter)
    """The number of mutants that each check killed."""
    functions: Counter[str] = field(default_factory=Counter)
    """The number of killed mutants in each function."""
    subject: str = "the specification"

    def add(self, result: MutantResult) -> None:
        """Count a mutant."""
        self.mutants += 1
        if result.outcome is Outcome.KILLED:
            self.killed += 1
            self.functions[result.mutant.function] += 1
            self.properties.update(result.checks)
        elif result.outcome is not Outcome.EQUIVALENT:
            (self.survivors if result.outcome is Outcome.SURVIVED else self.inconclusive).append(
                result.mutant.description
            )

    @property
    def percent(self) -> float:
        """The share of killed mutants."""
        return 100 * self.killed / max(self.mutants, 1)

    @property
    def summary(self) -> str:
        """The one-line summary."""
        survive = f"{len(self.survivors)} survive, {len(self.inconclusive)} inconclusive"
        equivalent = self.mutants - self.killed - len(self.survivors) - len(self.inconclusive)
        proved = f", {equivalent} proved equivalent" if equivalent else ""
        return f"{self.killed} of {self.mutants} mutants of {self.subject} killed, {survive}{proved}"

    sentence = summary  # released name

    def status(self, total: int, least: float) -> ExitStatus:
        """Return the exit status of a run of ``total`` mutants, of which ``least`` percent must be killed."""
        return exit_status(self.mutants, total, passed=100 * self.killed >= least * self.mutants)

    def as_json(self) -> dict[str, Any]:
        """Return the results as JSON."""
        counts = {name: dict(sorted(getattr(self, name).items())) for name in ("properties", "functions")}
        return {name: getattr(self, name) for name in ("mutants", "killed", "survivors", "inconclusive")} | counts


def measure(subject: str, results: Iterable[MutantResult], total: int) -> MutationScore:
    """Print and count lazily computed results. After Ctrl-C, return the score so far."""
    score = MutationScore(subject=subject)

    def report(result: MutantResult) -> None:
        score.add(result)
        otherwise = "survives" if result.outcome is Outcome.SURVIVED else result.outcome.name.lower()
        print_result(", ".join(result.checks), result.mutant.description, otherwise)

    run_mutants(results, total, report)
    return score
