"""The Q findings: defects in check and collect of current HAMMER2."""

from collections.abc import Iterator
from typing import Any, Final

import click

from hammer2_cluster.decision.registry import VOTES
from hammer2_oracle.findings.entry import Again, Entry, Kind, Section
from hammer2_oracle.terminal.words import counted
from hammer2_oracle.vote.explanation import case_as_json, command_line, explain, statement
from hammer2_proofs.vote.evaluation import PROPERTIES, decision_of, violated
from hammer2_proofs.vote.exploration import BOUNDS, explore
from hammer2_spec.vote.findings import FINDINGS, Finding, Row, property_table
from hammer2_spec.vote.repairs import REPAIRED, UPSTREAM


class _InTheVote(Entry):
    def __init__(self, number: str, finding: Finding) -> None:
        self.number, self.title, self.repair, self.examples = number, finding.title, finding.repair, finding.examples
        self.first = next(iter(self.examples.values()))
        self.decision = decision_of(self.first)

    def sections(self) -> Iterator[Section]:
        yield Section("Repair", [f"`--semantics +{self.repair}` applies it to the commands below."])
        for case in dict.fromkeys(self.examples.values()):
            expected = [f"Expected: {statement(case, name)}" for name, it in self.examples.items() if it == case]
            drawing = [f"$ {command_line(case, UPSTREAM)}", *explain(case, UPSTREAM)]
            yield Section(f"Counterexample in {decision_of(case)}", [*expected, drawing])

    def drawing(self) -> list[str]:
        return [*explain(self.first, UPSTREAM)]

    def as_json(self) -> dict[str, Any]:
        shown = {name: case_as_json(case, UPSTREAM) for name, case in self.examples.items()}
        return {"id": self.number, "title": self.title, "repair": self.repair, "examples": shown}

    def search(self) -> Again:
        """Search with all repairs but this one, so that no other defect can supply the counterexample."""
        from hammer2_proofs.smt.obligations import Status, discharge
        from hammer2_proofs.vote.obligations import SIZES, name_of, obligations

        without = REPAIRED._replace(**{self.repair: False})
        failing = [name for name, case in self.examples.items() if name in violated(case, without)]
        for name in (name for name in failing if name in PROPERTIES["check"]):
            for size in SIZES:
                asked = obligations(without, name_of(name, size).__eq__)
                if any(discharge(it).status is Status.REFUTED for it in asked):
                    return Again(counted(size, "slot"), f"all calls with up to {counted(size, 'slot')}", name)
        states = 0
        for bounds in BOUNDS:
            found = explore(bounds, without)
            states += found.states
            for name in (name for name in failing if name in found.counterexamples):
                return Again(counted(len(found.counterexamples[name].events), "step"), f"{states:,} states", name)
        raise click.ClickException(f"{self.repair} is not needed any more")

    def problems(self) -> Iterator[str]:
        return (f"{name} holds" for name, case in self.examples.items() if name not in violated(case, UPSTREAM))


def _entries() -> list[Entry]:
    return [_InTheVote(number, finding) for number, finding in FINDINGS.items()]


def _rows(decision: str) -> list[Row]:
    return [row for row in property_table() if row.name in PROPERTIES[decision]]


def _matrix(decision: str) -> Iterator[str]:
    table = [(VOTES[decision].function, "upstream", "repaired", "findings"), *_rows(decision)]
    return ("{:33}{:10}{:10}{}".format(*row).rstrip() for row in table)


def _everything(decision: str) -> dict[str, Any]:
    findings = [{"id": number, "title": it.title, "repair": it.repair} for number, it in FINDINGS.items()]
    return {"decision": decision, "findings": findings, "properties": [row._asdict() for row in _rows(decision)]}


KIND: Final = Kind("today's HAMMER2", tuple(VOTES), _entries, _matrix, _everything)
