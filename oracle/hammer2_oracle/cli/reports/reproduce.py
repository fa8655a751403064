"""Repeat the search behind a finding: ``hammer2-cluster findings F12 --reproduce``."""

import json
from typing import NamedTuple

import click

from hammer2_cluster.decision.registry import Decision
from hammer2_oracle.cli.reports import findings as findings_report
from hammer2_oracle.cli.reports import protocol as protocol_report
from hammer2_oracle.operations.counterexamples import evidence
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import Status
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.decision.matrix import FEW
from hammer2_proofs.decision.property_proofs import Search
from hammer2_proofs.explorer.progress import check
from hammer2_proofs.explorer.report import traces
from hammer2_proofs.explorer.search import search
from hammer2_proofs.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.protocol import findings as protocol_findings
from hammer2_proofs.protocol.ablations import ORIGINAL_DEPTH
from hammer2_spec.findings import FINDINGS, Finding
from hammer2_spec.semantics import RESOLVE_REPAIRS
from hammer2_spec.transition_system import for_display


class Again(NamedTuple):
    """The result of a search."""

    size: str
    """The size of the smallest counterexample, in slots or steps."""
    seen: str
    """The search space."""
    breaks: str
    """The violated property."""


def find_again(number: str) -> Again:
    """Search for a finding. Raise click.ClickException if it is not found or differs from the stored one."""
    if number not in FINDINGS:
        return _in_the_protocol(protocol_report.by_number(protocol_findings.load())[number])
    if FINDINGS[number].repair in RESOLVE_REPAIRS:
        return _in_the_decision(FINDINGS[number])
    return _in_the_operations(FINDINGS[number])


def _in_the_decision(finding: Finding) -> Again:
    """Find the simplest counterexample with a solver."""
    shown = findings_report.broken_without(findings_report.current_matrix(), finding)[0]
    if Search(shown.prop, shown.semantics).smallest(FEW) != shown.example:
        raise click.ClickException(f"the smallest example against {shown.prop.name} differs from the stored one")
    size = counted(len(shown.example.first.slots), "slot")
    return Again(size, f"all clusters of up to {FEW} slots", shown.prop.sentence)


def _in_the_operations(finding: Finding) -> Again:
    """Find the smallest failing run."""
    found = evidence(finding.repair)
    if found is None:
        raise click.ClickException(f"{finding.repair} is not needed any more")
    size = counted(len(found.trace.steps), "step")
    below = f" (the layer below: {', '.join(found.counterexample.answers)})" if found.counterexample.answers else ""
    return Again(size, f"{len(PROGRAMS)} programs in {len(WORLDS)} worlds", found.counterexample.message + below)


def _in_the_protocol(row: protocol_report.Row) -> Again:
    """Find the shortest trace to a violation or a stuck state."""
    stuck, of_the_original = row["standing"] == protocol_findings.STUCK, row["without"] == ["seed"]
    found = search(
        protocol_findings.model_of(row),
        symmetry=row["model"] == "protocol" and not stuck,
        depth=ORIGINAL_DEPTH if of_the_original else None,
        keep_going=of_the_original,
    )
    violated = [it.what for it in check(found)] if stuck else traces(found)
    if row["sentence"] not in violated:
        raise click.ClickException(f"no longer violated: {row['sentence']}")
    return Again(counted(len(row["steps"]), "step"), f"{found.states:,} states", row["sentence"])


def report(number: str, decision: Decision, as_json: bool) -> Status:
    """Search for a finding and print the result."""
    found = find_again(number)
    if as_json:
        again = {"number": number, **found._asdict()}
        click.echo(json.dumps({"command": "findings", "decision": decision.name, "again": again}))
        return Status.AGREE
    screen = Screen()
    screen.line(f"{number} is reproduced: {found.size}, after searching {found.seen}", "bold")
    screen.line(f"violated: {for_display(found.breaks)}")
    return Status.AGREE
