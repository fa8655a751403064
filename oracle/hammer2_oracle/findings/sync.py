"""The S findings: defects in the resynchronization thread of current HAMMER2."""

from collections.abc import Iterator
from typing import Any, Final

import click

from hammer2_cluster.decision.registry import SYNC
from hammer2_cluster.decision.sync.thread import synchronize
from hammer2_oracle.findings.entry import Again, Entry, Kind, Section
from hammer2_oracle.sync.examples import draw, stored
from hammer2_oracle.sync.records import record_of
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.sync.evaluation import violated
from hammer2_proofs.sync.examples import evidence, smallest
from hammer2_spec.sync.findings import FINDINGS, GROUPS, Finding, property_table, repairs_of
from hammer2_spec.sync.repairs import REPAIRED, applying, describe
from hammer2_spec.sync.runs import Case
from hammer2_spec.vote import findings as of_vote

NOT_RECOMMENDED: Final = "It is **not recommended yet**: it lets the thread run into other defects."
RECOMMENDED_HEADING: Final = "Repair these, in this order:"
OTHER_HEADING: Final = "Do not repair these yet; the switch in brackets only names the repair in our model:"
LEGEND: Final = (
    '"explored" means that the property holds in every case within the bounds, and "refuted" that it does not.',
    '"vote repaired" has only the repairs of cluster_check and xop_collect.',
    '"repaired" has all switches, including an idealized change of design. Neither set is advice.',
)
VOTE_TABLE: Final = "current-findings.md#the-decision-table"


def step_of(finding: Finding) -> int | None:
    """Return the number of the recommended step that has a finding's repair, if one does."""
    return next((number for number, group in enumerate(GROUPS, 1) if finding.repair in group), None)


def advice(finding: Finding) -> str:
    """Say in a few words what to do about a finding."""
    if step := step_of(finding):
        return f"step {step}"
    return "needs a change of design" if finding.needs_design else "patch known, not yet safe"


def semantics_after(step: int) -> str:
    """Return the value of ``--semantics`` that applies the first recommended steps."""
    return describe(repairs_of([switch for group in GROUPS[:step] for switch in group]))


def _repair_text(finding: Finding) -> str:
    if finding.needs_design:
        return f"- **Repair:** None is recommended, because this needs a change of design. {finding.remedy}"
    text = f"- **Repair `{finding.repair}`:** {finding.remedy}"
    if finding.of_the_vote:
        origin = " and ".join(number for number, it in of_vote.FINDINGS.items() if it.repair == finding.repair)
        text += f" This is {origin}; write the patch from [the vote's decision table]({VOTE_TABLE})."
    step = step_of(finding)
    return f"{text} " + (f"This is step {step} of {len(GROUPS)} in the safe order." if step else NOT_RECOMMENDED)


class _InTheThread(Entry):
    decision = SYNC.name

    def __init__(self, number: str, finding: Finding) -> None:
        self.number, self.title, self.finding = number, finding.title, finding
        self.repair, self.description = finding.repair, finding.cause
        self.heading = RECOMMENDED_HEADING if step_of(finding) else OTHER_HEADING
        self.shown = applying(finding.shown_with)

    def examples(self) -> dict[str, Case]:
        return {name: stored()[f"{self.number} {name}"].case() for name in self.finding.breaks}

    def sections(self) -> Iterator[Section]:
        it = self.finding
        yield Section("Defect", [f"{it.place}. {it.cause}"])
        recorded = "" if it.recorded is None else f" Recording {it.recorded} shows the same defect in the C code."
        yield Section("Example", [it.example + recorded, self.drawing()])
        facts = [f"- **It takes:** {it.needs}.", f"- **Loss:** {it.loss}"]
        facts += [f"- **Linux port:** {it.linux_port}"] * bool(it.linux_port)
        yield Section("Assessment", [*facts, _repair_text(it)])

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
    return {
        "id": number,
        "title": it.title,
        "repair": it.repair,
        "of_the_vote": it.of_the_vote,
        "recorded": it.recorded,
        "step": step_of(it),
        "needs_design": it.needs_design,
        "recommended": semantics_after(step_of(it) or len(GROUPS)),
    }


def _entries() -> list[Entry]:
    return [_InTheThread(number, finding) for number, finding in FINDINGS.items()]


def _matrix(_decision: str) -> Iterator[str]:
    table = [(SYNC.function, "upstream", "vote repaired", "repaired", "findings"), *property_table()]
    yield from ("{:35}{:10}{:15}{:10}{}".format(*row).rstrip() for row in table)
    yield from ("", *LEGEND)


def _everything(decision: str) -> dict[str, Any]:
    properties = [row._asdict() for row in property_table()]
    return {"decision": decision, "findings": [*map(_summary, FINDINGS)], "properties": properties, "steps": GROUPS}


KIND: Final = Kind("today's resynchronization", (SYNC.name,), _entries, _matrix, _everything)
