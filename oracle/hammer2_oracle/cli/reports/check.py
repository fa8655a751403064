"""The output of ``hammer2-cluster check``.

``records.check`` has compared the records with the reference, and counted them in a ``Tally``. Each kind of record
draws its own differences. This module adds their places, the totals, and a command that reproduces the failure.
``histories`` takes over if any file is a history of concurrent clients.
"""

import json
from collections.abc import Sequence
from itertools import islice
from typing import Any

import click

from hammer2_cluster.decisions import SEED_DECISION, Decision, Vote
from hammer2_oracle.records.check import Repairs, Row, Tally
from hammer2_oracle.terminal.options import complain, given_options, listed_repairs, reproduce
from hammer2_oracle.terminal.restrictions import restrictions_json, show_restrictions
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.words import listed
from hammer2_proofs.support.command_lines import pasted, quoted
from hammer2_proofs.support.status import ExitStatus, worst
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import Semantics


def report(
    tally: Tally,
    files: Sequence[str],
    decision: Decision | Vote,
    semantics: Semantics | Repairs,
    max_divergences: int,
    records: int | None,
    as_json: bool,
) -> None:
    """Print the results on stdout, and the unreadable places on stderr."""
    again = command_line(tally, decision, semantics, _arguments(files, records))
    command = reproduction(tally, files, decision, semantics, again)
    if as_json:
        click.echo(json.dumps(summary(tally, decision, semantics, max_divergences) | {"reproduce": command}))
    else:
        show(tally, command, again)
    for file, places in tally.unreadable_places.items():
        first = next(place for place in tally.unreadable if place.file == file)
        complain(f"{first} (and {counted(places - 1, 'more line')} of this file)" if places > 1 else str(first))
    if tally.interrupted:
        complain("stopped before all records were checked")


def show(tally: Tally, command: str | None, again: str, of_histories: ExitStatus = ExitStatus.AGREE) -> None:
    """Print the results as text, ending with a way to reproduce a failure."""
    screen = Screen()
    for row, differences in tally.divergences:
        screen.line(f"{_place(row)}: {listed([difference.field for difference in differences])}", "bold")
        for line in row.kind.draw(row.record, differences):
            screen.line(f"    {line}")
    if len(tally.divergences) < tally.diverged:
        screen.line(f"... and {counted(tally.diverged - len(tally.divergences), 'more record')} not listed")
    for row, (step, reason) in tally.undecided:
        screen.line(f"{_place(row)}: undecided{'' if step is None else f' at step {step}'}: {reason}", "bold")
    text = f"{counted(tally.records, 'record')}: {tally.agreed:,} agreed, {tally.diverged:,} diverged"
    if tally.skipped:
        text += f", {tally.skipped:,} not checked"
    if tally.unreadable:
        text += f"; {tally.unreadable_places.total():,} unreadable"
    screen.line(text, "bold red" if tally.status else "bold green")
    for defect in dict.fromkeys(tally.defects):
        screen.line(defect, "bold red")
    show_restrictions(worst(tally.status, of_histories), tally.restrictions)
    if command:
        screen.line(f"Reproduce with: {command}")
    elif tally.status:
        screen.line(f"Standard input cannot be replayed; save it with: ... | tee records.jsonl | {again}")


def _place(row: Row) -> str:
    name = row.kind.identify(row.record)
    return f"{row.file}:{row.line}" + (f", {name}" if name else "")


def command_line(
    tally: Tally, decision: Decision | Vote, semantics: Semantics | Repairs, arguments: Sequence[str]
) -> str:
    """Return a command that repeats the check. Naming the semantics would accept upstream's defects for the user."""
    if given_options("semantics") or set(tally.decisions) == {SEED_DECISION}:
        return reproduce("check", decision, semantics, [*tally.options, *arguments])
    selected = ["--decision", decision.name] if given_options("decision") else []
    return pasted("check", *selected, *tally.options, *arguments)


def _arguments(files: Sequence[str], records: int | None) -> list[str]:
    options = [] if records is None else ["--records", str(records)]
    return [*options, *(["--"] if any(file.startswith("-") and file != "-" for file in files) else []), *files]


def reproduction(
    tally: Tally, files: Sequence[str], decision: Decision | Vote, semantics: Semantics | Repairs, again: str
) -> str | None:
    """Return the command that reproduces a failure, or None if there is no failure or its input is gone.

    ``again`` is the original command line. A failing record from standard input is embedded in the result.
    """
    if not tally.status or "-" not in files:
        return again if tally.status else None
    rows = [divergence.row for divergence in tally.divergences] or [row for row, _ in tally.undecided]
    if not rows:
        return None
    line = quoted(rows[0].text.decode())
    return f"printf '%s\\n' {line} | {command_line(tally, decision, semantics, ['-'])}"


def summary(
    tally: Tally, decision: Decision | Vote, semantics: Semantics | Repairs, max_divergences: int
) -> dict[str, Any]:
    """Return the object that ``--json`` prints."""
    entries = (entry for divergence in tally.divergences for entry in divergence.entries())
    return {
        "command": "check",
        "decision": min(tally.decisions) if len(tally.decisions) == 1 else decision.name,
        "semantics": listed_repairs(semantics),
        "records": tally.records,
        "agreed": tally.agreed,
        "diverged": tally.diverged,
        "skipped": tally.skipped,
        "divergences": list(islice(entries, max_divergences or None)),
        "undecided": [
            {"file": row.file, "line": row.line, "id": row.kind.identify(row.record), "step": step, "reason": reason}
            for row, (step, reason) in tally.undecided
        ],
        "unreadable": [
            {"file": place.file, "line": place.line, "field": place.field, "reason": place.reason}
            for place in tally.unreadable
        ],
        "unreadable_places": tally.unreadable_places.total(),
        "restrictions": restrictions_json(tally.restrictions),
        "interrupted": tally.interrupted,
        "status": int(tally.status),
    }
