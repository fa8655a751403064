"""The output of ``hammer2-cluster findings``."""

import json
import shlex
import textwrap
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, Final, NamedTuple

import click

from hammer2_cluster.core.program import from_here, pasted, python
from hammer2_cluster.decision.registry import Decision
from hammer2_oracle.cli.reports import protocol as protocol_report
from hammer2_oracle.operations.counterexamples import STORED
from hammer2_oracle.operations.kind import decode, draw_before
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import Status
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.decision import stored_matrix
from hammer2_proofs.decision.examples import Example, drawn, judge
from hammer2_proofs.protocol import findings as protocol_findings
from hammer2_spec.claims import CLAIMS
from hammer2_spec.decision.configuration import FOREIGN
from hammer2_spec.decision.properties import PROPERTIES, AnyProperty
from hammer2_spec.findings import FINDINGS, Finding
from hammer2_spec.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, Semantics, all_but, describe
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.findings import FINDINGS as VOTE_FINDINGS

WIDTH: Final = 110
EFFORT: Final = STORED.with_name("effort.json")
"""For each finding: the result, the search space and the CPU time of its latest reproduction."""


class Shown(NamedTuple):
    """A violated property with its smallest counterexample."""

    prop: AnyProperty
    example: Example
    semantics: Semantics


def _regenerate_command() -> str:
    return f"{python()} -m hammer2_proofs.decision.matrix --write"


def current_matrix() -> dict[str, Any]:
    """Return the stored matrix. The command warns if it is out of date."""
    try:
        stored = stored_matrix.load()
    except FileNotFoundError:
        raise click.ClickException(f"{stored_matrix.STORED} is missing: {_regenerate_command()}") from None
    return stored


def warn_if_out_of_date() -> None:
    """Name, on standard error, each stored result that was computed from earlier sources."""
    if not stored_matrix.is_current(current_matrix()):
        complain(f"{stored_matrix.STORED.name} is out of date. Regenerate it with: {_regenerate_command()}")
    if not protocol_findings.is_current():
        again = f"{python()} -m hammer2_proofs.protocol.ablations --write"
        complain(f"{protocol_findings.STORED.name} is out of date. Regenerate it with: {again}")


def broken_without(stored: dict[str, Any], finding: Finding) -> list[Shown]:
    """Return the properties that fail with all repairs but this one: the finding's claims first, then by simplicity."""
    properties = {prop.name: prop for prop in PROPERTIES}
    without = REPAIRED._replace(**{finding.repair: False})
    shown = [
        Shown(
            properties[row["property"]],
            stored_matrix.example_from_json(row["refuted_without"][finding.repair]),
            without,
        )
        for row in stored["rows"]
        if finding.repair in row["refuted_without"]
    ]
    own = set(finding.claims)
    return sorted(shown, key=lambda it: (not own & {*it.prop.claims}, surprises(it.example)))


def broken_in_the_original(stored: dict[str, Any], finding: Finding) -> Shown | None:
    """Return the simplest counterexample of the original that this repair alone fixes, preferring its own claims."""
    properties = {prop.name: prop for prop in PROPERTIES}
    alone = SEED._replace(**{finding.repair: True})
    shown = [
        Shown(properties[row["property"]], stored_matrix.example_from_json(row["seed"]["example"]), SEED)
        for row in stored["rows"]
        if row["seed"]["example"]
    ]
    fixed = [it for it in shown if judge(it.prop, it.example, alone).holds]
    own = set(finding.claims)
    return min(fixed, key=lambda it: (not own & {*it.prop.claims}, surprises(it.example)), default=None)


def surprises(example: Example) -> int:
    """Score the unusual features of an example. Lower is simpler."""
    found = 0
    for slots, pfs_nmasters, prior, _ in filter(None, (example.first, example.other)):
        found += 2 * len(slots) + (not pfs_nmasters) + (prior is not None) + 2 * (prior == FOREIGN)
        for slot in slots:
            strange_type = slot.type not in set(PfsType) or slot.type == PfsType.NONE
            found += (not slot.present) or (slot.error != 0) + 2 * strange_type
    return found


@cache
def efforts() -> Mapping[str, Any]:
    """Load the stored results of the latest reproductions."""
    kept: dict[str, Any] = json.loads(EFFORT.read_text(encoding="utf-8"))
    return kept


def stored_trace(repair: str) -> list[str]:
    """Draw the last step of the stored counterexample for a repair of the operations."""
    for number, line in enumerate(STORED.read_bytes().splitlines(), 1):
        trace = decode(line)
        if trace.id.split()[1].rstrip(":") == repair:
            last = len(trace.steps) - 1
            file = shlex.quote(from_here(str(STORED)))
            steps = [type(step).__struct_config__.tag for step in trace.steps]
            outcome = getattr(trace.steps[last], "outcome", "ok")
            return [
                f"run        {trace.id.partition(': ')[2]}: {', '.join(map(str, steps))}",
                *textwrap.wrap(
                    f"violates   {efforts()[trace.id.split()[0]]['breaks']}", WIDTH, subsequent_indent=" " * 11
                ),
                f"last step  {steps[last]}, outcome {outcome}; before it:",
                *(f"    {line}" for line in draw_before(trace, last)),
                f"$ sed -n {number}p {file} | {pasted('check', '--semantics', describe(all_but(repair)), '-')}",
            ]
    raise click.ClickException(f"{STORED} has no trace for {repair}: {python()} tools/store_findings.py")


def overview(decision: Decision, as_json: bool) -> Status:
    """Print a line for each finding, and the property matrix of resolve."""
    stored = current_matrix()
    if as_json:
        found = {number: _as_json(number, finding, stored) for number, finding in FINDINGS.items()}
        row = {"command": "findings", "decision": decision.name, "findings": found, "matrix": stored}
        click.echo(json.dumps({**row, "protocol": protocol_report.everything()}))
        return Status.AGREE
    screen = Screen()
    screen.line("Current HAMMER2 (its properties: findings --decision check, or collect)")
    for number, current in VOTE_FINDINGS.items():
        screen.line(f"{number}  {current.title}", "bold")
    screen.line()
    screen.line("The 2015 code")
    for number, finding in FINDINGS.items():
        screen.line(f"{number}  {finding.title}", "bold")
        screen.line(f"     lines {finding.lines}; violates {', '.join(finding.claims)}; fixed by {finding.repair}")
    screen.line()
    screen.line("Properties of resolve: in the original, with all repairs, and the minimal sufficient repairs")
    for row in stored["rows"]:
        sets = " or ".join(" + ".join(names) or "none needed" for names in row["enough"])
        style = "" if row["seed"]["standing"] == "holds" else "yellow"
        screen.line(f"  {row['seed']['standing']:<8} {row['repaired']['standing']:<6} {row['property']}: {sets}", style)
    refuted = sum(row["seed"]["standing"] == "refuted" for row in stored["rows"])
    screen.line(
        f"{len(FINDINGS)} findings; of {len(stored['rows'])} properties the original violates {refuted}, "
        f"the repaired decision {sum(row['repaired']['standing'] != 'holds' for row in stored['rows'])}"
    )
    protocol_report.overview(screen)
    return Status.AGREE


def one(number: str, decision: Decision, as_json: bool) -> Status:
    """Print one finding in full."""
    finding = FINDINGS[number]
    stored = current_matrix()
    if as_json:
        found = _as_json(number, finding, stored)
        click.echo(json.dumps({"command": "findings", "decision": decision.name, "finding": found}))
        return Status.AGREE
    screen = Screen()
    screen.line(f"{number}  {finding.title}", "bold")
    screen.line(f"lines {finding.lines}; fixed by the repair {finding.repair}")
    for line in _paragraphs(finding):
        screen.line(line)
    screen.line()
    if finding.repair not in RESOLVE_REPAIRS:
        screen.line(f"The smallest run found that fails with all repairs but this one, semantics -{finding.repair}:")
        for line in stored_trace(finding.repair):
            screen.line(f"  {line}")
        screen.line("The command replays the recorded run; with --semantics repaired it shows what the repair changes.")
        return Status.AGREE
    broken = broken_without(stored, finding)
    if in_the_original := broken_in_the_original(stored, finding):
        _show(screen, "The original, semantics seed, violates", in_the_original)
    else:
        screen.line("No smallest counterexample of the original is fixed by this repair alone.")
    screen.line()
    without = f"With all repairs but this one, semantics -{finding.repair}"
    screen.line(f"{without}, {counted(len(broken), 'property')} {'fails' if len(broken) == 1 else 'fail'}:")
    for shown in broken:
        screen.line(f"  {shown.prop.name} ({', '.join(shown.prop.claims)})")
    screen.line()
    _show(screen, f"{without}, resolve violates", broken[0])
    return Status.AGREE


def _show(screen: Screen, who: str, shown: Shown) -> None:
    screen.line(f"{who} {shown.prop.name}; the smallest example:")
    screen.line(f"  {shown.prop.sentence}")
    for line in drawn(*shown):
        screen.line(f"    {line}")


def _paragraphs(finding: Finding) -> Iterator[str]:
    for name in finding.claims:
        claim = CLAIMS[name]
        yield from textwrap.wrap(
            f"{name} ({claim.lines or 'derived'}): {claim.promise}",
            WIDTH,
            initial_indent="  ",
            subsequent_indent="      ",
        )
    yield ""
    yield from textwrap.wrap(finding.story, WIDTH)
    yield from textwrap.wrap(f"Repair: {finding.mended}", WIDTH)


def _as_json(number: str, finding: Finding, stored: dict[str, Any]) -> dict[str, Any]:
    """Return a finding as JSON, with its counterexamples."""
    row: dict[str, Any] = {"number": number, **finding._asdict()}
    if finding.repair in RESOLVE_REPAIRS:
        row["broken"] = [
            {"property": it.prop.name, "claims": it.prop.claims, "example": stored_matrix.example_as_json(it.example)}
            for it in broken_without(stored, finding)
        ]
        in_the_original = broken_in_the_original(stored, finding)
        row["seed_example"] = in_the_original and {
            "property": in_the_original.prop.name,
            "claims": in_the_original.prop.claims,
            "example": stored_matrix.example_as_json(in_the_original.example),
        }
        row["broken_in_the_seed"] = [
            it["property"]
            for it in stored["rows"]
            if it["seed"]["standing"] == "refuted" and finding.repair in _used(it)
        ]
    else:
        row["run"] = stored_trace(finding.repair)
    return row


def _used(row: dict[str, Any]) -> set[str]:
    return {repair for names in row["enough"] for repair in names}


# Released name.
broken_in_the_seed = broken_in_the_original
