"""Run ``hammer2-cluster replay`` and print the results.

``conform.replaying`` sends each saved divergence to the port again, and finds it fixed, still failing or undecided (its
``fate``). The saved history of a concurrent test depends on timing and cannot be replayed, so the user gets the
commands that apply to it instead.
"""

import json
import shlex
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import click
import msgspec

from hammer2_oracle.conform.cluster import saved_history
from hammer2_oracle.conform.cluster.scenarios import ScenarioJudgement
from hammer2_oracle.conform.operation.checker import OperationJudgement
from hammer2_oracle.conform.output.divergence import Stored, read, replay_command, saved_in
from hammer2_oracle.conform.output.report import AnyJudgement, drawn
from hammer2_oracle.conform.port.implementation import ProtocolError
from hammer2_oracle.conform.port.messages import Answer
from hammer2_oracle.conform.recovery.judgement import RecoveryJudgement
from hammer2_oracle.conform.replaying import Replayed, ReplayOutcome, replay
from hammer2_oracle.conform.vote.checker import Counterexample
from hammer2_oracle.records.reading import Unreadable
from hammer2_oracle.terminal.restrictions import (
    Gap,
    Restriction,
    accept_words,
    restricted,
    restrictions_json,
    show_restrictions,
    unless_accepted,
)
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.words import escaped
from hammer2_oracle.vote.records import output_of
from hammer2_proofs.support.command_lines import NAME, from_here, pasted, quoted
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus, worst
from hammer2_proofs.support.words import counted

_SHOWN_CHARACTERS: Final = 200


def run(
    place: Path,
    command: Sequence[str],
    timeout: float,
    as_json: bool,
    accept: Sequence[str] = (),
    misplaced: Sequence[Restriction] = (),
) -> ExitStatus:
    """Replay divergences and print the results. Raise click.ClickException if they cannot be read or run."""
    try:
        if history := saved_history.find(place):
            # Not a ClickException, whose message would be shortened.
            click.echo(escaped(f"{NAME}: {saved_history.advice(history, command)}"), err=True)
            if not (place.is_dir() and saved_in(place)):
                return ExitStatus.BAD_INPUT
        found = list(read(place))
        if not command:
            click.echo(escaped(f"{NAME}: {_what_to_type(place, found)}"), err=True)
            return ExitStatus.BAD_INPUT
        replayed = []
        with progress_display("replaying", len(found)) as update:
            for case in replay(iter(found), command, timeout):
                replayed.append(case)
                update(1)
    except Unreadable as unreadable:
        raise click.ClickException(str(unreadable)) from None
    except ProtocolError as misbehaved:
        raise click.ClickException(f"{shlex.join(command)}: {misbehaved}") from None
    not_replayed = "the saved history of a failed concurrent test was not replayed"
    restrictions = [unless_accepted(not_replayed, Gap.SKIPPED, accept)] if history else []
    restrictions += misplaced
    fixed = [case for case in replayed if case.fate is ReplayOutcome.FIXED]
    restrictions += dict.fromkeys(Restriction(case.why) for case in fixed if case.why)
    status = restricted(worst(*(replayed_case.fate.status for replayed_case in replayed)), restrictions)
    options = [] if timeout == 10.0 else ["--timeout", f"{timeout:g}"]
    reproduce = pasted("replay", *options, *accept_words(accept), from_here(str(place)), "--", *command)
    if as_json:
        click.echo(
            json.dumps(
                _as_json(replayed, command, status, reproduce) | {"restrictions": restrictions_json(restrictions)}
            )
        )
    else:
        _show(replayed, status, restrictions, reproduce)
    return status


def _what_to_type(place: Path, found: Sequence[tuple[Path, Stored]]) -> str:
    """Ask for the port's command. The saved one is a stranger's text, so it stays outside the line to paste."""
    line = f"name the port to run: {replay_command(place)}"
    saved = next((divergence.implementation for _, divergence in found if divergence.implementation), None)
    return f"{line}  # not run, but saved as {quoted(escaped(' '.join(saved))[:_SHOWN_CHARACTERS])}" if saved else line


def _show(
    replayed: Sequence[Replayed], status: ExitStatus, restrictions: Sequence[Restriction], reproduce: str
) -> None:
    screen = Screen()
    for path, divergence, outcome, judgement, why in replayed:
        style = {ReplayOutcome.FIXED: "green", ReplayOutcome.FAILS: "red", ReplayOutcome.OPEN: "yellow"}[outcome]
        screen.line(f"{from_here(str(path))}: {outcome.value}{': ' if why else ''}{why}", style)
        if outcome is ReplayOutcome.FAILS and judgement is not None:
            lines = judgement.lines if isinstance(judgement, Counterexample) else drawn(judgement, divergence.judged_by)
            for line in lines:
                screen.line(f"    {line}")
    counts = Counter(replayed_case.fate for replayed_case in replayed)
    parts = ", ".join(f"{counts[outcome]} {outcome.value}" for outcome in ReplayOutcome if counts[outcome])
    screen.line(f"{counted(len(replayed), 'divergence')}: {parts}", "bold red" if status else "bold green")
    show_restrictions(status, restrictions)
    if status:
        screen.line(f"Reproduce with: {reproduce}")


def _as_json(
    replayed: Sequence[Replayed], command: Sequence[str], status: ExitStatus, reproduce: str
) -> dict[str, object]:
    counts = Counter(replayed_case.fate for replayed_case in replayed)
    return {
        "command": "replay",
        "implementation": [*command],
        **{outcome.name.lower(): counts[outcome] for outcome in ReplayOutcome},
        "divergences": [
            {
                "file": str(replayed_case.path),
                "fate": replayed_case.fate.name.lower(),
                "why": replayed_case.why or None,
                "got": _got(replayed_case.judgement),
                "clause": msgspec.to_builtins(getattr(replayed_case.judgement, "clause", None)),
                "found": msgspec.to_builtins(replayed_case.divergence),
            }
            for replayed_case in replayed
        ],
        "status": status,
        "reproduce": reproduce,
    }


def _got(judgement: AnyJudgement | Counterexample | None) -> object:
    if isinstance(judgement, Counterexample):
        return None if judgement.got is None else list(map(output_of, judgement.got))
    if isinstance(judgement, OperationJudgement):
        return judgement.got
    if isinstance(judgement, RecoveryJudgement):
        return judgement.rule
    if isinstance(judgement, ScenarioJudgement):
        return judgement.breach.got if judgement.breach else None
    return msgspec.to_builtins(judgement.reply) if judgement and isinstance(judgement.reply, Answer) else None
