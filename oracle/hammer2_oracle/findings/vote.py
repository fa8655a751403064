"""The Q findings: defects in check and collect of upstream HAMMER2.

This module presents the findings of ``hammer2_models.upstream.vote`` for the command ``findings`` and the manual. A
finding is *reached* if upstream's own callers can produce an input that shows it; those are listed first. A fresh
search uses z3 for the properties of ``cluster_check``, and the explorer for those of ``xop_collect``.
"""

from collections.abc import Iterator
from itertools import takewhile
from typing import Any, Final

import click

from hammer2_cluster.decisions import VOTES
from hammer2_models.upstream.vote.advice import GROUPS, HARMED
from hammer2_models.upstream.vote.calls import Run
from hammer2_models.upstream.vote.findings import FINDINGS, Finding, Row, property_table
from hammer2_models.upstream.vote.reach import LONE_MASTER, NOT_REACHED, REACHED, Reach
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM, Repairs
from hammer2_oracle.findings.advice import ONLY_IN_A_SET, when_to_apply
from hammer2_oracle.findings.entry import Again, Entry, Evidence, Kind, Section
from hammer2_oracle.findings.real.evidence import of_modelled
from hammer2_oracle.terminal.words import listed
from hammer2_oracle.vote.explanation import case_as_json, command_line, explain, statement
from hammer2_oracle.vote.timeline import Timeline, timeline
from hammer2_proofs.support.words import counted
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES, answer, decision_of, violated
from hammer2_proofs.upstream.vote.exploration import BOUNDS, explore

REACHED_HEADING: Final = "Reached by the callers in DragonFly BSD f875a8eec7, the most serious first:"
LONE_MASTER_HAZARD: Final = (
    "The real hazard is a master that is mounted alone. The raised count is never written to disk, so each master of "
    "three has a quorum of one when it is alone, and they can acknowledge conflicting writes. No repair of the vote "
    "prevents that; the count must be stored."
)


def in_words(reach: Reach) -> str:
    """State an effect."""
    return f"A {reach.caller} {reach.effect.value}{', even if all nodes are healthy' if reach.healthy else ''}."


class _InTheVote(Entry):
    def __init__(self, number: str, finding: Finding) -> None:
        self.number = number
        self.title = finding.title
        self.repair = finding.repair
        self.examples = finding.examples
        self.first = next(iter(self.examples.values()))
        self.decision = decision_of(self.first)
        self.reached = REACHED.get(number, ())
        self.heading = REACHED_HEADING if self.reached else "Not reached by the callers:"
        self.description = " ".join(map(in_words, self.reached)) or NOT_REACHED[number]

    def evidence(self) -> Evidence:
        return of_modelled(self.number, self.repair)

    def sections(self) -> Iterator[Section]:
        yield Section("Effect on the callers" if self.reached else "Not reached by the callers", [*self._effects()])
        yield Section("Repair", [*self._advice(), ONLY_IN_A_SET])
        yield self.evidence().section()
        for case in dict.fromkeys(self.examples.values()):
            expected = [
                f"Expected: {statement(case, name)}" for name, example in self.examples.items() if example == case
            ]
            drawing = [f"$ {command_line(case, UPSTREAM)}", *explain(case, UPSTREAM)]
            yield Section(f"Counterexample in {decision_of(case)}", [*expected, drawing])

    def _effects(self) -> Iterator[str | list[str]]:
        for reach in self.reached:
            yield from (in_words(reach), [f"$ {command_line(reach.run, UPSTREAM)}"])
        if not self.reached:
            yield NOT_REACHED[self.number]
        if self.repair == "counted_masters":
            yield from (LONE_MASTER_HAZARD, [f"$ {command_line(LONE_MASTER, REPAIRED)}"])

    def _advice(self) -> Iterator[str | list[str]]:
        yield f"The repair is `{self.repair}`. {when_to_apply(self.repair, GROUPS)}"
        if case := HARMED.get(self.repair):
            alone = Repairs(**{self.repair: True})
            broken = " and ".join(sorted(violated(case, alone) - violated(case, UPSTREAM)))
            yield f"Alone, it breaks {broken} on an input where upstream is right:"
            yield [f"$ {command_line(case, alone)}"]

    def timeline(self) -> Timeline | None:
        return timeline(self.first, answer(self.first, UPSTREAM)) if isinstance(self.first, Run) else None

    def drawing(self) -> list[str]:
        return [*explain(self.first, UPSTREAM)]

    def as_json(self) -> dict[str, Any]:
        shown = {name: case_as_json(case, UPSTREAM) for name, case in self.examples.items()}
        return {
            "id": self.number,
            "title": self.title,
            "repair": self.repair,
            "examples": shown,
            **_ranked(self.number),
            "safe_order": GROUPS,
        }

    def search(self) -> Again:
        return next(self.searches())

    def searches(self) -> Iterator[Again]:
        """Search with all repairs but this one, so that no other defect can supply the counterexample."""
        without = REPAIRED._replace(**{self.repair: False})
        failing = [name for name, case in self.examples.items() if name in violated(case, without)]
        left = [*failing]
        for name in (name for name in failing if name in PROPERTIES["check"]):
            from hammer2_proofs.smt.obligations import Status, discharge
            from hammer2_proofs.upstream.vote.obligations import SIZES, name_of, obligations

            for size in SIZES:
                asked = obligations(without, name_of(name, size).__eq__)
                if any(discharge(obligation).status is Status.REFUTED for obligation in asked):
                    left.remove(name)
                    yield Again(counted(size, "slot"), f"all calls with up to {counted(size, 'slot')}", name)
                    break
        states = 0
        for bounds in takewhile(lambda _: left, BOUNDS):
            found = explore(bounds, without)
            states += found.states
            for name in [name for name in left if name in found.counterexamples]:
                left.remove(name)
                yield Again(counted(len(found.counterexamples[name].events), "step"), f"{states:,} states", name)
        if left or not failing:
            raise click.ClickException(f"{self.repair} is not needed any more" + f" for {listed(left)}" * bool(left))

    def problems(self) -> Iterator[str]:
        return (f"{name} holds" for name, case in self.examples.items() if name not in violated(case, UPSTREAM))


def _entries() -> list[Entry]:
    return [_InTheVote(number, FINDINGS[number]) for number in (*REACHED, *NOT_REACHED)]


def _ranked(number: str) -> dict[str, Any]:
    effects = [
        {"caller": caller, "effect": effect.value, "healthy": healthy, "reproduce": command_line(run, UPSTREAM)}
        for caller, effect, healthy, run in REACHED.get(number, ())
    ]
    return {
        "rank": [*REACHED].index(number) + 1 if effects else None,
        "effects": effects,
        "evidence": of_modelled(number, FINDINGS[number].repair)._asdict(),
    }


def _rows(decision: str) -> list[Row]:
    return [row for row in property_table() if row.name in PROPERTIES[decision]]


def _matrix(decision: str) -> Iterator[str]:
    table = [(VOTES[decision].function, "upstream", "repaired", "findings"), *_rows(decision)]
    return ("{:33}{:10}{:10}{}".format(*row).rstrip() for row in table)


def _everything(decision: str) -> dict[str, Any]:
    findings = [
        {"id": number, "title": finding.title, "repair": finding.repair, **_ranked(number)}
        for number, finding in FINDINGS.items()
    ]
    return {
        "decision": decision,
        "findings": findings,
        "properties": [row._asdict() for row in _rows(decision)],
        "safe_order": GROUPS,
    }


KIND: Final = Kind("upstream's vote", tuple(VOTES), _entries, _matrix, _everything)
