"""Run ``hammer2-cluster conform`` on a port of check or collect, and print the results."""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

import click
import msgspec

from hammer2_cluster.core.program import from_here, pasted
from hammer2_oracle.cli.reports.conform import Outputs
from hammer2_oracle.conform.output.divergence import VoteDivergence, save
from hammer2_oracle.conform.port.examination import Examination, GivenUp, Skipped
from hammer2_oracle.conform.port.implementation import ProtocolError, ProtocolErrorKind
from hammer2_oracle.conform.run import Plan
from hammer2_oracle.conform.vote import baseline
from hammer2_oracle.conform.vote import checker as votes
from hammer2_oracle.conform.vote.checker import (
    AS_UPSTREAM,
    ONLY_HERE,
    VERDICTS,
    Counterexample,
    NoAnswer,
    Port,
    VoteReport,
)
from hammer2_oracle.records.reading import Unreadable
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import Status, worst
from hammer2_oracle.vote.profile import Profile
from hammer2_oracle.vote.records import input_of, output_of
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.vote.evaluation import assumed
from hammer2_spec.vote.findings import findings_of
from hammer2_spec.vote.repairs import describe, parse

CASES_PER_LIFE: Final = {"check": 50, "collect": 5}


class VoteOptions(NamedTuple):
    """The options that apply to check and collect."""

    decisions: Sequence[str]
    semantics: str
    one_node: bool
    properties_only: bool
    baseline: Path | None
    update_baseline: bool
    reproduce: str


def run(examination: Examination, plan: Plan, options: VoteOptions, outputs: Outputs, as_json: bool) -> Status:
    """Test each function, print the results, and write the requested files."""
    claimed = options.semantics in ("claimed", "auto")
    try:
        profile = Profile(parse(examination.introduction.semantics if claimed else options.semantics), options.one_node)
        known = baseline.read(options.baseline) if options.baseline and options.baseline.exists() else {}
    except (ValueError, Unreadable) as error:
        raise click.ClickException(str(error)) from None
    allowed = known
    if options.update_baseline or not options.baseline:
        allowed = dict.fromkeys(baseline.NAMES, ONLY_HERE if options.update_baseline else AS_UPSTREAM)
    reports = [VoteReport(decision, profile) for decision in options.decisions]
    kept: list[VoteDivergence] = []
    status = Status.AGREE
    try:
        for report in reports:
            _test(Port(examination, profile), report, plan, allowed if options.properties_only else None)
            for it in report.counterexamples:
                kept.append(_divergence(it, report, examination, options.reproduce))  # noqa: PERF401 - survives Ctrl-C
        examination.stop()
    except (KeyboardInterrupt, GivenUp, ProtocolError) as error:
        reports[-1].stopped = str(error) or "interrupted"
        status = Status.DIFFER if isinstance(error, ProtocolError) else Status.UNDECIDED
    status = worst(status, *map(_status, reports))

    if as_json:
        click.echo(
            json.dumps(_as_json(examination, reports, kept) | {"status": status, "reproduce": options.reproduce})
        )
    else:
        _show(examination, reports)
    save(kept, outputs.divergences)
    if outputs.junit:
        from hammer2_oracle.conform.output.junit import write_votes

        write_votes(outputs.junit, examination.introduction, reports)
    if options.baseline and options.update_baseline and not status:
        baseline.write(options.baseline, known | {k: v for it in reports for k, v in it.properties.items()})
    if kept and not as_json:
        Screen().line(f"Test a fix with: {pasted('replay', from_here(str(outputs.divergences)))}")
    if status and not as_json:
        Screen().line(f"Reproduce with: {options.reproduce}")
    return status


def _test(port: Port, report: VoteReport, plan: Plan, allowed: dict[str, str] | None) -> None:
    drawn = port.profile.cases(report.decision, plan.slots, plan.lives * CASES_PER_LIFE[report.decision], plan.seed)
    cases = list(drawn if allowed is None else filter(assumed, drawn))
    try:
        with progress_display(report.decision, len(cases)) as update:
            if plan.infer:
                inferred = votes.infer(port, cases)
                report.matches = inferred is not None
                report.profile = port.profile = inferred or port.profile
            if allowed is None:
                votes.compare(port, cases, report, update)
            else:
                votes.judge_properties(port, cases, report, update, allowed)
    except NoAnswer as error:
        report.stopped = f"no answer: {error}"
        if not isinstance(error.reply, Skipped):
            died = isinstance(error.reply, ProtocolError) and error.reply.kind is ProtocolErrorKind.DIED
            case = port.smallest(error.case, port.crashes) if died else error.case
            report.counterexamples.append(port.unanswered(case, error))


def _status(report: VoteReport) -> Status:
    if report.counterexamples or report.differed:
        return Status.DIFFER
    return Status.UNDECIDED if report.stopped or not report.cases else Status.AGREE


def _divergence(found: Counterexample, report: VoteReport, examination: Examination, reproduce: str) -> VoteDivergence:
    examination.renew()  # a replay also starts with a new process
    try:
        stable = Port(examination, report.profile).fails(found.case, found.violates, found.only_here)
    except NoAnswer:
        stable = found.got is None
    return VoteDivergence(
        standing="misbehaved" if found.got is None else "differs",
        detail=found.title,
        stable=stable,
        semantics=describe(report.profile.repairs),
        implementation=[*examination.command],
        introduction=examination.introduction,
        reproduce=reproduce,
        question=input_of(found.case),
        expected=list(map(output_of, report.profile.accepted(found.case)[0])),
        got=None if found.got is None else list(map(output_of, found.got)),
        violates=found.violates,
        only_here=found.only_here,
        one_node=report.profile.one_node,
    )


def _lines(report: VoteReport) -> Iterator[str]:
    semantics = describe(report.profile.repairs)
    if report.matches is not None:
        yield f"{report.decision} matches {semantics if report.matches else 'none of the known semantics'}"
    for name, verdict in report.properties.items():
        yield f"{name:33}{verdict}" + (f" ({' '.join(findings_of(name))})" if verdict == AS_UPSTREAM else "")
    for found in report.counterexamples:
        yield f"{report.decision} {found.title}"
        yield from (f"    {line}" for line in found.lines)
    if report.stopped:
        yield f"stopped: {report.stopped}"
    outcome = f", {report.differed:,} differ from {semantics}" if report.differed or not report.stopped else ""
    if report.properties:
        counts = [list(report.properties.values()).count(verdict) for verdict in VERDICTS]
        outcome = f"; {counts[0]} properties hold, {counts[1]} {AS_UPSTREAM}, {counts[2]} {ONLY_HERE}"
    yield f"{report.decision}: {report.cases:,} cases{outcome}"


def _show(examination: Examination, reports: Sequence[VoteReport]) -> None:
    screen, port = Screen(), examination.introduction
    screen.line(f"{port.name} {port.version} ({port.language}), which claims to be {port.semantics}")
    for report in reports:
        *lines, summary = _lines(report)
        for line in lines:
            screen.line(line)
        screen.line(summary, "bold red" if _status(report) else "bold green")


def _as_json(examination: Examination, reports: Sequence[VoteReport], kept: Sequence[VoteDivergence]) -> dict[str, Any]:
    return {
        "command": "conform",
        "implementation": [*examination.command],
        "introduction": msgspec.to_builtins(examination.introduction),
        "decisions": sum(it.cases for it in reports),
        "differs": sum(it.differed for it in reports),
        "parts": {
            it.decision: {"cases": it.cases, "semantics": describe(it.profile.repairs), "matches": it.matches}
            for it in reports
        },
        "properties": {name: verdict for it in reports for name, verdict in it.properties.items()},
        "stopped": next((it.stopped for it in reports if it.stopped), None),
        "divergences": msgspec.to_builtins(kept),
    }
