"""The findings R02 to R10. They have recorded outcomes of the real code in place of a counterexample.

The reference lacks these defects, so nothing can be searched or replayed. This module presents them as an ``Entry``
for the command ``findings`` and the manual. The texts are in ``real.defects``, the fixes in ``real.changes``, and the
counts of runs in ``real.figures``.
"""

from collections import Counter
from collections.abc import Iterator
from textwrap import wrap
from typing import Any, Final

import click

from hammer2_cluster.decisions import SYNC
from hammer2_oracle.findings.advice import ONLY_IN_A_SET
from hammer2_oracle.findings.entry import Again, Entry, Evidence, Kind, Section
from hammer2_oracle.findings.real.changes import CHANGES
from hammer2_oracle.findings.real.defects import DEFECTS, Defect
from hammer2_oracle.findings.real.figures import FIGURES, filled


class _Observed(Entry):
    decision = SYNC.name
    heading = "Observed on the real code; the reference has no switch for these:"

    def __init__(self, number: str, defect: Defect) -> None:
        self.number = number
        self.title = defect.title
        self.description = defect.cause
        self.defect = defect
        self.figure = FIGURES[defect.figure]
        self.changes = {name: change for name, change in CHANGES.items() if change.finding == number}

    def evidence(self) -> Evidence:
        return Evidence(
            model="",
            userland=filled(f"{self.defect.observed} {self.defect.caveat}").strip(),
            kernel=self.defect.linux_port,
            repair=f"Tried on the real code in userland. {filled(self.defect.repaired)}",
        )

    def sections(self) -> Iterator[Section]:
        defect = self.defect
        yield Section("Defect", [f"{defect.place}. {defect.cause}"])
        yield Section("Recorded outcomes", [self.drawing()])
        changes = [f"- **Change `{name}`** ({change.place}): {change.edit}" for name, change in self.changes.items()]
        needs = f"- **It takes:** {defect.needs}."
        yield Section("Assessment", [needs, f"- **Loss:** {defect.loss}", *changes, ONLY_IN_A_SET])
        yield self.evidence().section()

    def drawing(self) -> list[str]:
        experiment, changes, symptoms = self.figure
        lines = [f"data/real/outcomes/{experiment.file}: {'; '.join(experiment.configurations)}"]
        lines += wrap(f"changes: {', '.join(sorted(changes)) or 'none'}", 100)
        for outcome, count in Counter(run.outcome for run in experiment.histories(changes)).most_common():
            mark = f"  <- {self.number}" if outcome in symptoms else ""
            lines.append(f"{count:5}  {outcome}{mark}")
        return lines

    def as_json(self) -> dict[str, Any]:
        return {
            "id": self.number,
            "title": self.title,
            "place": self.defect.place,
            "changes": {name: {"place": change.place, "edit": change.edit} for name, change in self.changes.items()},
            "evidence": self.evidence()._asdict(),
            "outcomes": {
                "file": self.figure.experiment.file,
                "configurations": self.figure.experiment.configurations,
                "changes": sorted(self.figure.changes),
                "histories": self.figure.share().total,
                "seeds": [run.seed for run in self.figure.histories()],
            },
        }

    def search(self) -> Again:
        raise click.UsageError(
            f"{self.number} was observed on the real code, and has no model to search; "
            "leave out --reproduce to see its recorded outcomes"
        )

    def problems(self) -> Iterator[str]:
        if not self.figure.histories():
            yield "no recorded history shows it"


def _entries() -> list[Entry]:
    return [_Observed(number, defect) for number, defect in DEFECTS.items()]


def _everything(_decision: str) -> dict[str, Any]:
    return {"observed": [entry.as_json() for entry in _entries()]}


KIND: Final = Kind("the layers around upstream's thread", (SYNC.name,), _entries, lambda _decision: (), _everything)
