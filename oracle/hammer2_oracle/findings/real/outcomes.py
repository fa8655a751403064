"""Count the recorded outcomes of histories on the real code.

A *history* here is one seeded run of the C filesystem in userland. Its *configuration* names the cluster and the
workload, and its *changes* are the edits that were applied to the C code. Asking for a combination that was never run
is an error, so that no text can quote "0 of 0".
"""

import json
import lzma
from collections.abc import Sequence
from functools import cache
from typing import Final, NamedTuple

from hammer2_oracle.findings.real.changes import RECORDED_NAMES
from hammer2_proofs.support.paths import DATA

RIGHT: Final = ("exact", "right")


class History(NamedTuple):
    """One run of the real code."""

    seed: int
    configuration: str
    changes: frozenset[str]
    outcome: str


class Share(NamedTuple):
    """The number of histories with some outcome, among all that were tried."""

    hits: int
    total: int

    def __str__(self) -> str:
        return f"{self.hits:,} of {self.total:,}"


@cache
def load(file: str) -> Sequence[History]:
    """Read a file of data/real/outcomes."""
    histories = []
    with lzma.open(DATA / "real" / "outcomes" / file) as lines:
        for row in map(json.loads, lines):
            changes = frozenset(name for given in row["changes"] for name in RECORDED_NAMES.get(given, {given}))
            histories.append(History(row["seed"], row["configuration"], changes, row["outcome"]))
    return histories


class Experiment:
    """The histories of some configurations in one file."""

    def __init__(self, file: str, *configurations: str) -> None:
        self.file = file
        self.configurations = configurations

    def histories(self, changes: frozenset[str]) -> list[History]:
        """Return the runs with exactly these changes. Raise LookupError if a configuration has none."""
        found = [run for run in load(self.file) if run.changes == changes and run.configuration in self.configurations]
        if untried := {*self.configurations} - {run.configuration for run in found}:
            raise LookupError(f"{self.file} has no history of {sorted(untried)} with the changes {sorted(changes)}")
        return found

    def spoiled(self, before: frozenset[str], after: frozenset[str]) -> Share:
        """Count the seeds that were right with one set of changes, and are not with another."""
        right = {(run.configuration, run.seed) for run in self.histories(before) if run.outcome in RIGHT}
        runs = self.histories(after)
        return Share(
            sum((run.configuration, run.seed) in right and run.outcome not in RIGHT for run in runs), len(runs)
        )


class Figure(NamedTuple):
    """A count that is computed when it is first shown."""

    experiment: Experiment
    changes: frozenset[str]
    outcomes: tuple[str, ...] = RIGHT

    def histories(self) -> list[History]:
        """Return the runs that are counted."""
        return [run for run in self.experiment.histories(self.changes) if run.outcome in self.outcomes]

    def share(self) -> Share:
        """Return the number of counted runs, among all runs with these changes."""
        return Share(len(self.histories()), len(self.experiment.histories(self.changes)))

    def __str__(self) -> str:
        return str(self.share())
