"""``hammer2-cluster check``: check recorded calls, traces and concurrent histories.

This module validates the options and picks the checker. ``records.check`` opens each file, and first offers it to
``Histories.take``, which consumes it if it is a history of concurrent clients. Any other file is read as records.
``--vectors`` and ``--properties-only`` have their own paths.
"""

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

import click

from hammer2_cluster.decisions import SYNC, Decision
from hammer2_oracle.terminal.earlier_outputs import Output, clear_reports
from hammer2_oracle.terminal.files import require_writable
from hammer2_oracle.terminal.options import (
    SECONDS,
    Repairs,
    decision_or_sync_option,
    given_options,
    json_option,
    semantics_name,
    semantics_option,
)
from hammer2_oracle.terminal.restrictions import Gap, Restriction, accept_option, accept_words
from hammer2_proofs.support.status import ExitStatus
from hammer2_spec.semantics import SEED, Semantics


def _initial_value(_context: click.Context, _option: click.Parameter, text: str | None) -> int | str | None:
    """Read a value as JSON or EDN writes it. Any other word is a string."""
    if text is None or text in {"null", "nil"}:
        return None
    if text not in {"true", "false"} and not re.match(r'["\[({#]|[-+]?[0-9]', text):
        return text.removeprefix(":")
    with suppress(ValueError, RecursionError):
        if isinstance(value := json.loads(text.removeprefix("+")), int | str) and not isinstance(value, bool):
            return value
    raise click.BadParameter("expected an integer, null, a word, or a string in double quotes")


@click.command("check")
@click.argument("files", metavar="FILE...", nargs=-1)
@semantics_option("seed")
@decision_or_sync_option
@click.option(
    "--max-divergences",
    type=click.IntRange(min=0),
    default=20,
    show_default=True,
    help="Number of differing fields to list and of histories to explain, 0 for all. All are counted.",
)
@click.option(
    "--properties-only",
    is_flag=True,
    help="Judge sync records by the properties alone. They need only m, t, own, nodes, end and tree.",
)
@click.option("--records", type=click.IntRange(min=1), help="Require exactly this many records, to detect truncation.")
@click.option(
    "--vectors",
    type=click.Path(path_type=Path, file_okay=False),
    help="Test the reference on the vector set in this directory, instead of files. No port is tested.",
)
@click.option(
    "--receipt",
    type=click.Path(path_type=Path, dir_okay=False),
    default="receipt.jsonl",
    show_default=True,
    help="With --vectors: the reference's receipt to write. That of a port is never overwritten.",
)
@click.option(
    "--html", type=click.Path(path_type=Path, dir_okay=False), help="Draw the histories' timelines in this file."
)
@click.option(
    "--time-limit", type=SECONDS, default=60, show_default=True, metavar="SECONDS", help="CPU time for each history."
)
@click.option(
    "--memory-limit",
    type=click.IntRange(1, 2**30),
    default=2048,
    show_default=True,
    metavar="MB",
    help="Memory for the search in each history.",
)
@click.option(
    "--failed-cas",
    type=click.Choice(["compared", "ignored"]),
    help="Whether a failed cas implies that the value differed.  [default: compared in JSON, ignored in EDN]",
)
@click.option(
    "--initial",
    metavar="VALUE",
    callback=_initial_value,
    help="The value of every key at the start of a history, such as 0.  [default: absent]",
)
@accept_option(
    Gap.SKIPPED,
    Gap.UNANSWERED,
    Gap.SEPARATE_HISTORIES,
    Gap.KNOWN_DEFECTS,
    Gap.LINE_ORDER,
    Gap.UNREADABLE_TIMES,
    Gap.NO_RECOVERY,
    Gap.NO_LOG,
    Gap.NO_TREE,
    Gap.NO_ACTIONS,
    Gap.NO_STATES,
    text="Pass although this was not checked. An undecided run names the value that it needs.",
)
@json_option
def check(  # noqa: PLR0913 - one for each option
    files: tuple[str, ...],
    semantics: Semantics,
    decision: Decision,
    max_divergences: int,
    records: int | None,
    vectors: Path | None,
    receipt: Path,
    as_json: bool,
    html: Path | None = None,
    time_limit: float = 60,
    memory_limit: int = 2048,
    failed_cas: str | None = None,
    initial: int | str | None = None,
    properties_only: bool = False,
    accept: tuple[str, ...] = (),
) -> ExitStatus:
    """Check the records in FILE... (JSON or JSON Lines, optionally compressed; - for standard input).

    A recorded call must match the reference, and a protocol trace must be allowed by the specification. A concurrent
    history (JSON, or Jepsen's EDN) must be linearizable.
    """
    if bool(files) == (vectors is not None):
        raise click.UsageError("expected FILE... or --vectors DIR")
    if properties_only:
        return _check_results(files, decision, max_divergences, records, as_json, accept)
    if html and html.exists() and any(Path(file).exists() and html.samefile(file) for file in files):
        raise click.UsageError(f"--html would overwrite the input {html}; choose another name")
    clear_reports((html, Output.TIMELINE))
    if html and vectors:
        raise click.UsageError("--html draws histories: expected FILE... instead of --vectors")
    require_writable(html, receipt if vectors else None)
    if vectors is not None:
        if decision.name == SYNC.name:
            raise click.UsageError("there are no vector sets of sync: expected FILE... instead of --vectors")
        if as_json:
            raise click.UsageError("--vectors writes its JSON to the receipt; leave out --json")
        from hammer2_oracle.vectors.checking import run

        return run(vectors, receipt, decision, accept)
    from hammer2_oracle.cli.reports.check import report
    from hammer2_oracle.cli.reports.histories import Histories
    from hammer2_oracle.records import check as judge
    from hammer2_oracle.terminal.progress import reading_progress

    histories = Histories(time_limit, memory_limit, failed_cas, max_divergences, html, initial=initial, accept=accept)
    with reading_progress(files) as watcher:
        tally = judge.check(
            files, decision, semantics, max_divergences, watcher, partial(histories.take, watcher), accept=accept
        )
    tally.options = tuple(accept_words(accept))
    tally.restrictions += _known_defects(tally.decisions, semantics, accept)
    tally.expect(records, files, others=len(histories.reports))
    if histories.found:
        return histories.report(tally, files, decision, semantics, records, as_json)
    report(tally, files, decision, semantics, max_divergences, records, as_json)
    if html and not (tally.unreadable or tally.interrupted):
        raise click.UsageError("--html draws histories, and no file holds one")
    if initial is not None and not (tally.unreadable or tally.interrupted):
        raise click.UsageError("--initial applies to histories, and no file holds one")
    return tally.status


def _known_defects(
    compared: Mapping[str, Semantics | Repairs], semantics: Semantics, accept: tuple[str, ...]
) -> Iterator[Restriction]:
    """Name the defects of upstream that the records were expected to have."""
    from hammer2_oracle.cli.reports.known_defects import restrictions, unrepaired

    defects = [
        number
        for decision, repairs in compared.items()
        if not isinstance(repairs, Semantics)
        for number in unrepaired(decision, repairs)
    ]
    return restrictions(defects, semantics_name(semantics) if given_options("semantics") else None, accept)


def _check_results(
    files: tuple[str, ...],
    decision: Decision,
    max_divergences: int,
    records: int | None,
    as_json: bool,
    accept: tuple[str, ...],
) -> ExitStatus:
    """Check sync records against the properties alone."""
    for option in given_options("semantics", "vectors", "html", "initial", "failed_cas"):
        raise click.UsageError(f"{option.opts[0]} does not apply to --properties-only; leave it out")
    if given_options("decision") and decision.name != SYNC.name:
        raise click.UsageError("--properties-only judges sync records; leave out --decision")
    from hammer2_oracle.cli.reports.check import report
    from hammer2_oracle.records import check as judge
    from hammer2_oracle.sync.results import KIND
    from hammer2_oracle.terminal.progress import reading_progress

    with reading_progress(files) as watcher:
        tally = judge.check(files, SYNC, SEED, max_divergences, watcher, only=KIND, accept=accept)
    tally.options = ("--properties-only", *accept_words(accept))
    tally.restrictions.append(Restriction("properties only", "--properties-only"))
    tally.expect(records, files)
    report(tally, files, SYNC, SEED, max_divergences, records, as_json)
    return tally.status
