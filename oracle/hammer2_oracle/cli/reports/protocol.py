"""The protocol's part of the output of ``hammer2-cluster findings``."""

import json
import shlex
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import click

from hammer2_cluster.core.program import program
from hammer2_cluster.decision.registry import Decision
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import Status
from hammer2_proofs.protocol import findings as protocol_findings
from hammer2_proofs.protocol.ablations import ORIGINAL_DEPTH
from hammer2_proofs.protocol.findings import HOLDS
from hammer2_proofs.protocol.models import MECHANISMS_OF
from hammer2_spec.claims import CLAIMS
from hammer2_spec.findings import Finding
from hammer2_spec.literal_findings import LITERAL_FINDINGS, LiteralFinding
from hammer2_spec.protocol.findings import ORIGINAL_MECHANISMS, PROTOCOL_FINDINGS
from hammer2_spec.protocol.model import DESCRIPTIONS
from hammer2_spec.protocol.tree_model import DESCRIPTIONS as TREE_WHY
from hammer2_spec.transition_system import Model, for_display

WIDTH: Final = 110
COLUMN: Final = 25
"""The width of the column of disabled mechanisms."""

Row = Mapping[str, Any]


def violations(found: list[dict[str, Any]]) -> dict[str, Row]:
    """Number the invariants that the original violates as V01, V02 and so on."""
    of_the_original = (row for row in found if row["without"] == ["seed"])
    return {f"V{number:02}": row for number, row in enumerate(of_the_original, start=1)}


def by_number(found: list[dict[str, Any]]) -> dict[str, Row]:
    """Return the counterexample of each finding. Raise click.ClickException if one is missing."""
    return {**{number: _shortest(found, number) for number in PROTOCOL_FINDINGS}, **violations(found)}


def finding_of(number: str, row: Row) -> Finding | LiteralFinding:
    """Return the description of a finding."""
    return PROTOCOL_FINDINGS[number] if number in PROTOCOL_FINDINGS else LITERAL_FINDINGS[row["sentence"]]


def ends(row: Row) -> str:
    """Return the verb phrase for the way a counterexample ends."""
    return "leads to a state without progress" if row["standing"] == protocol_findings.STUCK else "violates"


def mechanisms_of_the_original(row: Row) -> list[str]:
    """Return the mechanisms of a row's model that the original's comments describe."""
    return sorted(ORIGINAL_MECHANISMS & {*MECHANISMS_OF[row["model"]]})


def numbers() -> list[str]:
    """Return the numbers of all protocol findings."""
    return [*PROTOCOL_FINDINGS, *violations(protocol_findings.load())]


def overview(screen: Screen) -> None:
    """Print a line for each finding, the original's violations, and the ablation matrix."""
    found = protocol_findings.load()
    screen.line()
    screen.line("The protocol: failures and resynchronization, which the original describes but does not implement")
    for number, finding in PROTOCOL_FINDINGS.items():
        screen.line(f"{number}  {finding.title}", "bold")
        screen.line(f"     lines {finding.lines}; violates {', '.join(finding.claims)}; fixed by {finding.repair}")
    screen.line()
    screen.line("Defects if the original's comments are read literally")
    for number, row in violations(found).items():
        screen.line(f"{number}  {len(row['steps']):>2} steps  {finding_of(number, row).title}", "yellow")
    screen.line()
    screen.line("The effect of disabling each protocol mechanism")
    for line in _matrix(found):
        screen.line(line)


def _names(row: Row) -> list[str]:
    """Return the lines that name the disabled mechanisms and, after an arrow, their replacements."""
    instead = " + ".join(row["instead"])
    names = (" + ".join(row["without"]) or "nothing") + (f" -> {instead}" if instead else "")
    return [names] if len(names) < COLUMN else [*textwrap.wrap(names, WIDTH), ""]


def _matrix(found: list[dict[str, Any]]) -> Iterator[str]:
    for row in found:
        if row["without"] != ["seed"]:
            *above, names = _names(row)
            yield from (f"  {line}" for line in above)
            end = f"{row['states']:,} states" if row["standing"] == HOLDS else for_display(row["sentence"])
            steps = "" if row["standing"] == HOLDS else f"{len(row['steps'])} steps"
            yield f"  {names:<{COLUMN}} {row['situation']:<26} {row['standing']:<6} {steps:>8}  {end}"
            for way in row.get("also", ()):
                name = for_display(way["sentence"])
                yield f"  {'':<{COLUMN}} {'':<26} {'also':<6} {len(way['steps']):>2} steps  {name}"


def one(number: str, decision: Decision, as_json: bool) -> Status:
    """Print one finding in full, after re-executing its shortest counterexample."""
    found = protocol_findings.load()
    row = by_number(found)[number]
    if as_json:
        click.echo(json.dumps({"command": "findings", "decision": decision.name, "finding": as_object(number, row)}))
        return Status.AGREE
    screen = Screen()
    for line in _head(number, row):
        screen.line(line)
    for text in (line for objection in protocol_findings.problems_of(row) for line in textwrap.wrap(objection, WIDTH)):
        raise click.ClickException(f"the stored counterexample is invalid: {text}")
    screen.line()
    screen.line(f"The shortest trace ({row['situation']}) {ends(row)}: {for_display(row['sentence'])}")
    for line in drawn(row):
        screen.line(f"  {line}")
    screen.line(f"$ {shlex.join(command(row))}")
    return Status.AGREE


def _shortest(found: list[dict[str, Any]], number: str) -> Row:
    row = protocol_findings.shortest(found, PROTOCOL_FINDINGS[number].repair)
    if row is None:
        raise click.ClickException(f"{protocol_findings.STORED} has no counterexample for {number}")
    return row


def _head(number: str, row: Row) -> Iterator[str]:
    finding = finding_of(number, row)
    yield f"{number}  {finding.title}"
    mender = f"; fixed by the mechanism {finding.repair}" if isinstance(finding, Finding) else ""
    yield f"lines {finding.lines}{mender}"
    for name in finding.claims:
        claim = CLAIMS[name]
        text = f"{name} ({claim.lines or 'derived'}): {claim.promise}"
        yield from textwrap.wrap(text, WIDTH, initial_indent="  ", subsequent_indent="      ")
    yield ""
    yield from textwrap.wrap(finding.story, WIDTH)
    if isinstance(finding, Finding):
        yield from textwrap.wrap(f"Repair: {finding.mended}", WIDTH)
        yield f"The mechanism: {mechanisms()[finding.repair]}"
    else:
        has = ", ".join(mechanisms_of_the_original(row))
        yield from textwrap.wrap(f"The original's comments, read literally, describe these mechanisms: {has}.", WIDTH)


def mechanisms() -> dict[str, str]:
    """Return the description of each mechanism of the protocol and tree models."""
    return {**TREE_WHY, **DESCRIPTIONS}


def drawn(row: Row) -> Iterator[str]:
    """Yield the steps of a counterexample with their changes, then any cycle and any alternative traces."""
    model = protocol_findings.model_of(row)
    yield from _changed(model, row["steps"], protocol_findings.states(row))
    if row.get("cycle"):
        renumbered = "; tids are renumbered, since only their order matters" if model.normalize else ""
        yield f"From there this cycle can repeat forever{renumbered}:"
        yield from _changed(model, row["cycle"], protocol_findings.recurring(row))
    for way in row.get("also", ()):
        yield f"Another trace {ends(row)}: {for_display(way['sentence'])}"
        yield from drawn({**row, "also": [], **way})


def _changed(model: Model[Any, Any], steps: Sequence[tuple[str, Sequence[int]]], along: list[Any]) -> Iterator[str]:
    from hammer2_proofs.explorer.table import RENUMBERED
    from hammer2_proofs.explorer.trace import changes, shown, titled

    def describe_step(title: str, before: Any, after: Any) -> list[str]:  # noqa: ANN401 - states of any model
        what = ", ".join(
            f"{path} {shown(model, path, old)} -> {shown(model, path, new)}"
            for path, (old, new) in changes(before, after).items()
        )
        return textwrap.wrap(f"{title}: {what}", WIDTH, subsequent_indent="      ")

    actions = {action.name: action for action in model.actions}
    for number, ((name, index), before, after) in enumerate(zip(steps, along, along[1:], strict=False), start=1):
        made = actions[name].step(model.setup, before, *index)
        yield from describe_step(
            f"{number:>2}. {titled(name, [*zip(actions[name].over, index, strict=True)])}", before, made
        )
        if made != after:
            yield from describe_step(f"    ({RENUMBERED})", made, after)


def command(row: Row) -> list[str]:
    """Return the command that finds a counterexample again."""
    words = [program(), "explore", row["model"]]
    for name, value in row["bounds"].items():
        words += [f"--{name.replace('_', '-')}", str(value)]
    seed = row["without"] == ["seed"]
    words += (
        ["--semantics", "seed", "--keep-going", "--depth", str(ORIGINAL_DEPTH)]
        if seed
        else [w for name in row["without"] for w in ("--without", name)]
    )
    words += [w for name in row["switches"] if not name.startswith("without-") for w in ("--with", name)]
    stuck = row["standing"] == protocol_findings.STUCK
    return [*words, *(["--progress-property"] if stuck else ["--symmetry"] if row["model"] == "protocol" else [])]


def as_object(number: str, row: Row) -> dict[str, Any]:
    """Return a finding as JSON."""
    return {"number": number, **finding_of(number, row)._asdict(), "counterexample": dict(row)}


def everything() -> dict[str, Any]:
    """Return the protocol's findings and ablation matrix as JSON."""
    found = protocol_findings.load()
    return {"findings": {number: as_object(number, row) for number, row in by_number(found).items()}, "matrix": found}


# Released names.
the_seed_has = mechanisms_of_the_original
ingredients = mechanisms
