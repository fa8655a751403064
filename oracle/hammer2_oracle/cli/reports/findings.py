"""The output of ``hammer2-cluster findings``.

A ``Kind`` is the set of findings about one subject, such as upstream's vote, and an ``Entry`` is one finding. Both
describe themselves (see ``findings.entry``), so this module only selects and prints them. A *matrix* is a table of the
properties that hold with and without repairs.
"""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import Any, Final

import click

from hammer2_cluster.decisions import Decision, Vote
from hammer2_oracle.findings import advice, rendering
from hammer2_oracle.findings.catalogue import KINDS, by_subject, entries, ranges_of
from hammer2_oracle.findings.entry import LEVELS, Entry, Kind
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.support.command_lines import pasted
from hammer2_proofs.support.status import ExitStatus

LEGEND: Final = (
    "A finding is a defect of HAMMER2's clustering. Upstream is DragonFly BSD of July 2020. The evidence is:",
    "  model     a counterexample in the reference, over a model of the layers below it",
    "  userland  a run of the whole filesystem's real code",
    "  kernel    a report of the Linux port",
)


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


def is_listed(decision: Decision | Vote, *, verbose: bool) -> bool:
    """Return whether the overview has a line for each finding. Those of one function are few."""
    return verbose or isinstance(decision, Vote)


def overview(decision: Decision | Vote, as_json: bool, *, verbose: bool = False) -> ExitStatus:
    """List or count the findings about each subject."""
    if as_json:
        parts = [kind.as_json(decision.name) for kind in KINDS if decision.name in kind.decisions]
        return _print_json({key: value for part in parts for key, value in part.items()})
    screen = Screen()
    groups = by_subject(*kinds_of(decision))
    for line in LEGEND:
        screen.line(line)
    if is_listed(decision, verbose=verbose):
        _print_list(screen, groups)
    else:
        _print_counts(screen, groups)
    return ExitStatus.AGREE


def _print_counts(screen: Screen, groups: Mapping[str, Sequence[Entry]]) -> None:
    rows = [["ids", "findings in", "all", *LEVELS]]
    for subject, listed in groups.items():
        shown = Counter(level for entry in listed for level in entry.evidence().levels)
        counts = [len(listed), *(shown[level] for level in LEVELS)]
        rows.append([ranges_of(entry.number for entry in listed), subject, *map(str, counts)])
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    screen.line()
    for row in rows:
        screen.line("  ".join(map(str.ljust, row, widths, strict=True)).rstrip(), "bold" if row is rows[0] else "")


def _print_list(screen: Screen, groups: Mapping[str, Sequence[Entry]]) -> None:
    screen.line("Brackets give the evidence, unless it is only [model]. Parentheses name the reference's repair.")
    for subject, listed in groups.items():
        screen.line()
        screen.line(f"Findings in {subject}", "bold")
        for heading, below in groupby(listed, key=lambda entry: entry.heading):
            if heading:
                screen.line(heading)
            for entry in below:
                screen.line(_list_item(entry))


def conclusion(decision: Decision | Vote, *, verbose: bool) -> None:
    """Print the lines that end an overview."""
    screen = Screen()
    selected = entries(*kinds_of(decision))
    in_userland = sum(bool(entry.evidence().userland) for entry in selected.values())
    number = f"{len(selected)} findings"
    if isinstance(decision, Vote):
        number = f"{len(selected)} of {len(entries())} findings (--decision {decision.name})"
    screen.line()
    if not is_listed(decision, verbose=verbose):
        screen.line("--verbose lists each finding with its repair.")
    screen.line(f"Show a defect, its repair and the evidence with: {pasted('findings', next(iter(selected)))}")
    screen.line(f"A single repair can do harm. For the sets that were tested as a whole, read {advice.PAGE}.")
    screen.line(f"{number}; {in_userland} of them showed on the whole filesystem in userland.", "bold")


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
        screen.line(f"violated: {found.breaks}")
    return ExitStatus.AGREE
