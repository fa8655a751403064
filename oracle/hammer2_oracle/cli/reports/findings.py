"""The output of ``hammer2-cluster findings``.

A ``Kind`` is the set of findings about one subject, such as upstream's vote, and an ``Entry`` is one finding. Both
describe themselves (see ``findings.entry``), so this module only selects and prints them. A *matrix* is a table of the
properties that hold with and without repairs.
"""

import json
from collections.abc import Sequence
from itertools import groupby
from typing import Any

import click

from hammer2_cluster.decisions import Decision, Vote
from hammer2_oracle.findings import advice, rendering
from hammer2_oracle.findings.catalogue import KINDS, entries
from hammer2_oracle.findings.entry import Entry, Kind
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import ExitStatus
from hammer2_spec.transition_system import for_display


def kinds_of(decision: Decision | Vote) -> Sequence[Kind]:
    """Return the kinds of findings that ``--decision`` selects. Its default selects all."""
    return [kind for kind in KINDS if isinstance(decision, Decision) or decision.name in kind.decisions]


def warn_if_out_of_date() -> None:
    """Name, on standard error, each stored result that was computed from earlier sources."""
    for warning in filter(None, (kind.staleness() for kind in KINDS)):
        complain(warning)


def _print_json(members: dict[str, Any]) -> ExitStatus:
    click.echo(json.dumps({"command": "findings", **members}))
    return ExitStatus.AGREE


def _list_item(entry: Entry) -> str:
    text = f"{entry.number}  {entry.title}"
    if entry.repair:
        text += f" (+{entry.repair})"
    if (levels := entry.evidence().levels) != ["model"]:
        text += f" [{', '.join(levels)}]"
    return text


def overview(decision: Decision | Vote, as_json: bool) -> ExitStatus:
    """Print the id, title, repair and evidence of each finding."""
    if as_json:
        parts = [kind.as_json(decision.name) for kind in KINDS if decision.name in kind.decisions]
        return _print_json({key: value for part in parts for key, value in part.items()})
    screen = Screen()
    for index, kind in enumerate(kinds_of(decision)):
        if index:
            screen.line()
        screen.line(f"Findings in {kind.subject}", "bold")
        for heading, listed in groupby(kind.entries(), key=lambda entry: entry.heading):
            if heading:
                screen.line(heading)
            for entry in listed:
                screen.line(_list_item(entry))
    screen.line()
    screen.line("Evidence: userland is the whole filesystem's real code, and kernel is a report of the Linux port.")
    screen.line("A finding without brackets was shown in the model, and not tried on the whole filesystem.")
    screen.line("`hammer2-cluster findings ID` shows a defect, its repair, and the evidence for both.")
    screen.line(f"A single repair can do harm. For the sets that were tested as a whole, read {advice.PAGE}.")
    return ExitStatus.AGREE


def matrices(decision: Decision | Vote, number: str | None) -> None:
    """Print the matrices that belong to a finding, or else to the decision."""
    screen = Screen()
    for kind in kinds_of(decision):
        if number is None or number in entries(kind):
            for name in kind.decisions if isinstance(decision, Decision) else [decision.name]:
                if lines := [*kind.matrix(name)]:
                    for line in ("", *lines):
                        screen.line(line)


def one(number: str, decision: Decision | Vote, as_json: bool) -> ExitStatus:
    """Print one finding in full."""
    entry = entries(*kinds_of(decision))[number]
    screen = Screen()
    if as_json:
        return _print_json(entry.as_json() | {"evidence": entry.evidence()._asdict()})
    screen.line(f"{number}  {entry.title}", "bold")
    for line in rendering.text(entry):
        screen.line(line)
    return ExitStatus.AGREE


def report(number: str, decision: Decision | Vote, as_json: bool) -> ExitStatus:
    """Repeat the search for a finding, and print the result."""
    entry = entries(*kinds_of(decision))[number]
    screen = Screen()
    if as_json:
        first, *others = ({"number": number, **found._asdict()} for found in entry.searches())
        return _print_json({"decision": entry.decision, "again": first} | ({"others": others} if others else {}))
    for found in entry.searches():
        screen.line(f"{number} is reproduced: {found.size}, after searching {found.seen}", "bold")
        screen.line(f"violated: {for_display(found.breaks)}")
    return ExitStatus.AGREE
