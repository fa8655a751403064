"""The results for a port of check or collect, for the writers and as JSON.

There is one ``VoteReport`` for each of ``cluster_check`` and ``xop_collect`` that was tested. A property either holds,
fails as it does upstream, or fails only in the port. A violation without a counterexample, such as one that is known
from upstream, is shown as skipped. The *writers* produce text, JUnit and HTML from ``Results``.
"""

from collections.abc import Iterator, Sequence
from itertools import count, zip_longest
from pathlib import Path
from typing import Any

import msgspec

from hammer2_models.upstream.vote.findings import findings_of
from hammer2_models.upstream.vote.repairs import describe, listed
from hammer2_oracle.conform.judging import AS_UPSTREAM, HOLDS, ONLY_HERE, VERDICTS
from hammer2_oracle.conform.output.divergence import VoteDivergence, replay_command
from hammer2_oracle.conform.output.results import Part, Results, Row, Verdict, comparison
from hammer2_oracle.conform.port.examination import Examination, GivenUp
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.conform.vote.checker import Counterexample, NoAnswer, Port, VoteReport
from hammer2_oracle.terminal.restrictions import Restriction
from hammer2_oracle.vote import references
from hammer2_oracle.vote.records import input_of, output_of
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted


def results(
    port: Introduction,
    reports: Sequence[VoteReport],
    divergences: Sequence[VoteDivergence],
    kept: Sequence[Path],
    restrictions: Sequence[Restriction] = (),
) -> Results:
    """Prepare the reports for the writers. The divergences and their files are in the order of the counterexamples."""
    saved = zip_longest(divergences, kept)
    numbers = count(1)
    parts = []
    rows = []
    for report in reports:
        *lines, summary = _lines(report)
        parts.append(Part(lines, summary, status_of(report)))
        failures = [
            (counterexample, next(numbers), next(saved, (None, None))) for counterexample in report.counterexamples
        ]
        for name in (None, *report.properties):
            row = _row(report, name)
            rows += [
                row._replace(
                    name=name or f"{row.name}, counterexample {number}",
                    verdict=Verdict.FAILED,
                    message=counterexample.title,
                    lines=counterexample.lines,
                    divergence=one,
                    file=str(path or ""),
                )
                for counterexample, number, (one, path) in failures
                if counterexample.violates == name
            ] or [row]
    compared = [report for report in reports if not report.properties or report.matches is not None]
    notes = dict.fromkeys(comparison(port, describe(report.profile.repairs), report.matches) for report in compared)
    semantics = " and ".join(dict.fromkeys(describe(report.profile.repairs) for report in reports))
    commands = [f"Test a fix with: {replay_command(path.parent, divergences[0].implementation)}" for path in kept[:1]]
    hints = _hints(reports)
    return Results(
        port, semantics, parts, rows, [*notes, *hints], commands=[*hints, *commands], restrictions=restrictions
    )


def _hints(reports: Sequence[VoteReport]) -> list[str]:
    if any(report.like_one_node for report in reports):
        return ["This port behaves like one that supports a single node. If it does, add --profile one-node."]
    if any(report.like_synchronous for report in reports):
        return [
            "These scans pass if all nodes finish first. If they always do in this port, add --profile synchronous."
        ]
    return []


def _row(report: VoteReport, name: str | None) -> Row:
    """Return the row of a property, or of the answers, if it has no counterexample. A known violation is skipped."""
    if name:
        word = report.properties[name]
        return Row(report.decision, name, Verdict.PASSED if word == HOLDS else Verdict.SKIPPED, word)
    answers = f"answers of {report.decision}"
    if report.stopped or not report.cases:
        return Row(report.decision, answers, Verdict.STOPPED, report.stopped or "no case was run", category="stopped")
    return Row(report.decision, answers, Verdict.PASSED, counted(report.cases, "case"))


def status_of(report: VoteReport) -> ExitStatus:
    """Return the exit status for one function."""
    if report.counterexamples or report.differed or report.misbehaved:
        return ExitStatus.DIFFER
    return ExitStatus.UNDECIDED if report.stopped or not report.cases else ExitStatus.AGREE


def record(found: Counterexample, report: VoteReport, examination: Examination, reproduce: str) -> VoteDivergence:
    """Convert a counterexample to a divergence record, after repeating it."""
    examination.start_over()  # a replay also starts with a new process
    stable: bool | None
    try:
        stable = Port(examination, report.profile).fails(found.case, found.violates, found.only_here)
    except NoAnswer:
        stable = found.got is None
    except GivenUp:
        stable = None
    return VoteDivergence(
        standing="misbehaved" if found.got is None else "differs",
        detail=found.title,
        stable=stable,
        semantics=listed(report.profile.repairs),
        implementation=[*examination.command],
        introduction=examination.introduction,
        reproduce=reproduce,
        question=input_of(found.case),
        expected=list(map(output_of, report.profile.accepted(found.case)[0])),
        got=None if found.got is None else list(map(output_of, found.got)),
        violates=found.violates,
        only_here=found.only_here,
        one_node=report.profile.one_node,
        synchronous=report.profile.synchronous,
    )


def _lines(report: VoteReport) -> Iterator[str]:
    semantics = describe(report.profile.repairs)
    if report.matches is not None:
        yield f"{report.decision} matches {semantics if report.matches else 'none of the known semantics'}"
    for name, verdict in report.properties.items():
        yield f"{name:33}{verdict}" + (f" ({' '.join(findings_of(name))})" if verdict == AS_UPSTREAM else "")
    if report.decision == "collect" and report.properties and references.HELD not in report.properties:
        yield "references are not checked: the port reports no counts"
    drawn: dict[object, Counterexample] = {}
    for found in report.counterexamples:
        yield f"{report.decision} {found.title}"
        if (first := drawn.setdefault(found.case, found)) is not found:
            yield f"    on the case that {first.title}"
        yield from (f"    {line}" for line in found.lines if first is found or line not in first.lines)
    outcome = f", {report.differed:,} differ from {semantics}" if report.differed or not report.stopped else ""
    if report.properties:
        counts = [list(report.properties.values()).count(verdict) for verdict in VERDICTS]
        outcome = f"; {counts[0]} properties hold, {counts[1]} {AS_UPSTREAM}, {counts[2]} {ONLY_HERE}"
    if report.misbehaved:
        after = f" after {counted(report.cases, 'case')}" if report.cases else ""
        yield f"{report.decision}: failed{after}{outcome}; the port {report.stopped}"
    else:
        stopped = f"; stopped: {report.stopped}" if report.stopped else ""
        yield f"{report.decision}: {counted(report.cases, 'case')}{outcome}{stopped}"


def as_json(examination: Examination, reports: Sequence[VoteReport], kept: Sequence[VoteDivergence]) -> dict[str, Any]:
    """Return the object that ``--json`` prints, without the status and the command line."""
    return {
        "command": "conform",
        "implementation": [*examination.command],
        "introduction": msgspec.to_builtins(examination.introduction),
        "decisions": sum(report.cases for report in reports),
        "differs": sum(report.differed for report in reports),
        "parts": {
            report.decision: {
                "cases": report.cases,
                "semantics": listed(report.profile.repairs),
                "matches": report.matches,
            }
            for report in reports
        },
        "properties": {name: verdict for report in reports for name, verdict in report.properties.items()},
        "stopped": next((report.stopped for report in reports if report.stopped), None),
        "hints": _hints(reports),
        "divergences": msgspec.to_builtins(kept),
    }
