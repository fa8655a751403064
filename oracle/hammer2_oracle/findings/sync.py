"""The S findings: defects in the resynchronization thread of current HAMMER2."""

from collections.abc import Iterator
from typing import Any, Final

import click

from hammer2_cluster.decision.registry import SYNC
from hammer2_cluster.decision.sync.thread import synchronize
from hammer2_oracle.findings.advice import when_to_apply
from hammer2_oracle.findings.entry import Again, Entry, Kind, Section
from hammer2_oracle.sync.examples import draw, stored
from hammer2_oracle.sync.records import record_of
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.sync.evaluation import violated
from hammer2_proofs.sync.examples import evidence, smallest
from hammer2_spec.sync.findings import FINDINGS, GROUPS, VOTE, Finding, property_table, repairs_of
from hammer2_spec.sync.properties import BY_NAME
from hammer2_spec.sync.repairs import REPAIRED, applying, describe
from hammer2_spec.sync.runs import Case
from hammer2_spec.vote import findings as of_vote

MASKED: Final = "Upstream, the defects of the vote stop the pass first. The runs below have the vote repaired."


def step_of(finding: Finding) -> int:
    """Return the number of the recommended step that has a finding's repair."""
    switch = VOTE if finding.of_the_vote else finding.repair
    return next(number for number, group in enumerate(GROUPS, 1) if switch in group)


def semantics_after(step: int) -> str:
    """Return the value of ``--semantics`` that applies the first recommended steps."""
    return describe(repairs_of([switch for group in GROUPS[:step] for switch in group]))


def origin(finding: Finding) -> str:
    """Name the defects of the vote that cause a finding, if any do."""
    return ", ".join(number for number, it in of_vote.FINDINGS.items() if it.repair == finding.repair)


class _InTheThread(Entry):
    decision = SYNC.name

    def __init__(self, number: str, finding: Finding) -> None:
        self.number, self.title, self.finding = number, finding.title, finding
        self.repair, self.description = finding.repair, finding.cause
        self.shown = applying(finding.shown_with)

    def examples(self) -> dict[str, Case]:
        return {name: stored()[f"{self.number} {name}"].case() for name in self.finding.breaks}

    def sections(self) -> Iterator[Section]:
        it = self.finding
        yield Section("Defect", [it.cause, *[MASKED] * it.masked])
        for name, case in self.examples().items():
            yield Section(
                f"Smallest run that violates {name}", [f"Expected: {BY_NAME[name].__doc__}", [*draw(case, self.shown)]]
            )
        source = f"Yes, from {origin(it)}." if it.of_the_vote else "No. It remains with the vote repaired."
        recorded = "No public recording shows it." if it.recorded is None else f"sync id {it.recorded}."
        facts = {"Loss": it.loss, "With healthy nodes": it.healthy, "From the vote": source}
        facts |= {"Rests on a stand-in": it.stand_in, "Recorded": recorded}
        company = " It belongs to `vote`, which stands for all repairs of the vote." * it.of_the_vote
        facts[f"Repair `{it.repair}`"] = (
            f"{it.remedy}{company} {when_to_apply(VOTE if it.of_the_vote else it.repair, GROUPS)}"
        )
        yield Section("Assessment", [f"- **{label}:** {text}" for label, text in facts.items()])

    def drawing(self) -> list[str]:
        return [*draw(self.examples()[self.finding.breaks[0]], self.shown)]

    def as_json(self) -> dict[str, Any]:
        shown = {name: record_of(case, synchronize(case, self.shown)) for name, case in self.examples().items()}
        return _summary(self.number) | {"examples": shown}

    def search(self) -> Again:
        name = self.finding.breaks[0]
        if (found := smallest(self.finding, name)) is None:
            raise click.ClickException(f"{self.repair} is not needed any more")
        return Again(counted(len(synchronize(found[0], self.shown).log), "step"), f"{found[1]:,} runs", name)

    def problems(self) -> Iterator[str]:
        shown = {name: evidence(case, self.finding, name) for name, case in self.examples().items()}
        yield from (f"{name} holds, or fails for another reason" for name, it in shown.items() if not any(it))
        if not any(necessary for necessary, _ in shown.values()):
            yield f"{self.repair} is not needed"
        for case in self.examples().values():
            yield from (f"{name} still fails with the repairs" for name in sorted(violated(case, REPAIRED)))


def _summary(number: str) -> dict[str, Any]:
    it = FINDINGS[number]
    facts = {"of_the_vote": it.of_the_vote, "recorded": it.recorded, "recommended": semantics_after(step_of(it))}
    return {"id": number, "title": it.title, "repair": it.repair, **facts}


def _entries() -> list[Entry]:
    return [_InTheThread(number, finding) for number, finding in FINDINGS.items()]


def _matrix(_decision: str) -> Iterator[str]:
    table = [(SYNC.function, "upstream", "vote repaired", "repaired", "findings"), *property_table()]
    return ("{:35}{:10}{:15}{:10}{}".format(*row).rstrip() for row in table)


def _everything(decision: str) -> dict[str, Any]:
    properties = [row._asdict() for row in property_table()]
    return {"decision": decision, "findings": [*map(_summary, FINDINGS)], "properties": properties, "steps": GROUPS}


KIND: Final = Kind("today's resynchronization", (SYNC.name,), _entries, _matrix, _everything)
