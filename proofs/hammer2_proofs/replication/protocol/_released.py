"""Code that only released programs use."""

from collections import Counter
from dataclasses import dataclass, field

from hammer2_proofs.engines.mutation.score import MutationScore
from hammer2_proofs.replication.protocol.mutation import Trial


@dataclass
class Tally:
    """The number of mutants per verdict, and those that no property killed."""

    verdicts: Counter[str] = field(default_factory=Counter)
    unnoticed: list[Trial] = field(default_factory=list)
    score: MutationScore = field(default_factory=lambda: MutationScore(subject="the protocol"))

    judged = property(lambda self: self.score.mutants)
    noticed = property(lambda self: self.score.killed)
    percent = property(lambda self: self.score.percent)

    def add(self, fate: Trial) -> None:
        """Count a mutant."""
        self.verdicts[fate.verdict.partition(":")[0] or "survived"] += 1
        self.score.add(fate.result)
        if not fate.noticed_by:
            self.unnoticed.append(fate)
