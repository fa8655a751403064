"""Run ``hammer2-cluster conform`` on a port of the 2015 code or on a cluster, and print the results."""

import json
import shlex
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

import click

from hammer2_cluster.core.program import pasted
from hammer2_oracle.conform.cluster.saved_history import Rerun
from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.output import report as reports
from hammer2_oracle.conform.output.divergence import AnyDivergence, save
from hammer2_oracle.conform.output.report import Report
from hammer2_oracle.conform.port.examination import Examination
from hammer2_oracle.conform.port.implementation import ProtocolError
from hammer2_oracle.conform.run import Plan, run_conformance
from hammer2_oracle.terminal.files import write_whole
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import Status, worst
from hammer2_proofs.support.progress import progress_display
from hammer2_spec.semantics import describe


class Outputs(NamedTuple):
    """The files to write."""

    divergences: Path
    """The directory for divergences."""
    junit: Path | None = None
    html: Path | None = None


def start(command: Sequence[str], timeout: float) -> Examination:
    """Start an implementation. Raise click.ClickException if it does not introduce itself."""
    try:
        with progress_display("starting the implementation"):
            return Examination(command, timeout)
    except ProtocolError as misbehaved:
        raise click.ClickException(f"{shlex.join(command)}: {misbehaved}") from None


def run(
    command: Sequence[str], plan: Plan, outputs: Outputs, as_json: bool, started: Examination | None = None
) -> Status:
    """Test an implementation, then save and print the results. Raise click.ClickException if it cannot start.

    ``started`` is the implementation, if it is running already.
    """
    try:
        with progress_display("starting the implementation") as update:
            report = run_conformance(command, plan, lambda so_far: update(text=so_far.summary), started)
    except ProtocolError as misbehaved:
        raise click.ClickException(f"{shlex.join(command)}: {misbehaved}") from None
    except ValueError as error:
        raise click.ClickException(f"{shlex.join(command)} cannot be tested: {error}") from None
    concurrent = report.cluster.concurrent if report.cluster else None
    reproduce = reproduction(command, plan, with_seed=concurrent is not None)
    rerun = Rerun(_options(plan._replace(concurrent_only=True), with_seed=True), command)
    divergences = reports.records(report, command, reproduce)
    kept, errors = _write_outputs(report, divergences, outputs, rerun)
    if concurrent and concurrent.case_result is CaseResult.DIFFERS and not divergences:
        reproduce = rerun.command
    if as_json:
        click.echo(json.dumps(reports.as_json(report, command, reproduce)))
    else:
        _show(report, kept, reproduce)
    for message in errors:
        complain(message)
    return worst(report.status, Status.BAD_INPUT if errors else Status.AGREE)


def _write_outputs(
    report: Report, divergences: Sequence[AnyDivergence], outputs: Outputs, rerun: Rerun
) -> tuple[list[Path], Sequence[str]]:
    """Write the output files. Return the paths of the divergences, and a message for each failed write."""
    kept: list[Path] = []

    def keep() -> None:
        kept.extend(save(divergences, outputs.divergences))

    def write_junit(path: Path) -> None:
        from hammer2_oracle.conform.output.junit import write

        write(path, report, divergences)

    def write_page(path: Path) -> None:
        from hammer2_oracle.conform.output.page import page

        write_whole(path, page(report, divergences, kept).encode(errors="backslashreplace"))

    writers: list[Callable[[], None]] = [keep]
    writers += [partial(report.cluster.save_history, outputs.divergences, rerun)] if report.cluster else []
    writers += [partial(write_junit, outputs.junit)] if outputs.junit else []
    writers += [partial(write_page, outputs.html)] if outputs.html else []
    errors = []
    for writer in writers:
        try:
            writer()
        except OSError as error:
            errors.append(f"cannot write {error.filename}: {error.strerror}")
    return kept, errors


def _show(report: Report, kept: Sequence[Path], reproduce: str) -> None:
    screen = Screen()
    for line in reports.lines(report, kept):
        screen.line(line)
    screen.line(report.summary, "bold red" if report.status else "bold green")
    for line in report.cluster.commands() if report.cluster else ():
        screen.line(line)
    if report.status:
        screen.line(f"Reproduce with: {reproduce}")


def reproduction(command: Sequence[str], plan: Plan, *, with_seed: bool = False) -> str:
    """Return the command line that repeats the test."""
    return pasted("conform", *_options(plan, with_seed=with_seed), "--", *command)


def _options(plan: Plan, *, with_seed: bool) -> list[str]:
    """Return the options that differ from their defaults. ``with_seed`` includes even the default seed."""
    default = Plan()
    words = []
    if plan.infer:
        words += ["--semantics", "auto"]
    elif plan.semantics is not None:
        words += ["--semantics", describe(plan.semantics)]
    for name in ("slots", "lives", "programs", "seed", "timeout", "recovery_window", "clients", "fault_rounds"):
        if (value := getattr(plan, name)) != getattr(default, name) or (with_seed and name == "seed"):
            flag = "examples" if name == "lives" else name.replace("_", "-")
            words += [f"--{flag}", f"{value:g}" if isinstance(value, float) else str(value)]
    return words + ["--profile", "strict"] * plan.strict + ["--concurrent-only"] * plan.concurrent_only
