"""The options and the report of a mutation run. Each target has a function ``experiment`` from one to the other."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from hammer2_proofs.engines.mutation.runner import Draw, Item
from hammer2_proofs.engines.mutation.score import MutationScore, Outcome
from hammer2_proofs.support.status import ExitStatus, worst


class Options(NamedTuple):
    """The arguments of `python -m hammer2_oracle.mutation`."""

    target: str
    parts: Sequence[str]
    sample: int | None
    seed: int
    seconds: float | None = None
    jobs: int = 1

    def draw(self, mutants: Sequence[Item]) -> Draw[Item]:
        """Choose the mutants to try."""
        return Draw(mutants, self.sample, self.seed, self.seconds)


class Report(NamedTuple):
    """The score of a run. A target may add a remark, and a requirement of its own."""

    score: MutationScore
    draw: Draw[Any]
    remark: str = ""
    passed: bool = True

    def conclude(self, least: float) -> ExitStatus:
        """Print the summary, and require that ``least`` percent are killed."""
        print("; ".join(filter(None, (self.score.summary, self.remark, self.draw.summary(len(self.score.results))))))
        status = self.score.status(self.draw.count - self.score.outcomes[Outcome.INVALID], least)
        return worst(status, ExitStatus.AGREE if self.passed else ExitStatus.DIFFER)
