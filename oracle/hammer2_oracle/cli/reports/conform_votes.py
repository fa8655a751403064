"""Run ``hammer2-cluster conform`` on a port of check or collect, and print the results.

By default, the port's answers must equal the reference's. With ``--properties-only``, they are checked against the
properties, and violations that upstream shares are allowed until they are repaired. A *baseline* is a file that lists
the allowed violations instead. After a failure, the port is probed to see whether another ``--profile`` would suit it.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import click

from hammer2_models.upstream.vote.findings import findings_of
from hammer2_models.upstream.vote.repairs import parse
from hammer2_oracle.cli.reports import known_defects
from hammer2_oracle.cli.reports.conform import Outputs, deliver
from hammer2_oracle.conform.judging import AS_UPSTREAM, HOLDS
from hammer2_oracle.conform.output import vote_report
from hammer2_oracle.conform.output.divergence import VoteDivergence
from hammer2_oracle.conform.plan import Plan
from hammer2_oracle.conform.port.examination import Examination, GivenUp, Skipped
from hammer2_oracle.conform.port.implementation import ProtocolError, ProtocolErrorKind
from hammer2_oracle.conform.vote import checker as votes
from hammer2_oracle.conform.vote.baseline import Baseline
from hammer2_oracle.conform.vote.checker import (
    NoAnswer,
    Port,
    VoteReport,
)
from hammer2_oracle.records.reading import Unreadable
from hammer2_oracle.terminal.restrictions import Restriction, restricted, restrictions_json
from hammer2_oracle.vote.profile import Profile
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus, worst
from hammer2_proofs.upstream.vote.evaluation import Case

CASES_PER_EXAMPLE: Final = {"check": 50, "collect": 5}


class VoteOptions(NamedTuple):
    """The options that apply to check and collect."""

    decisions: Sequence[str]
    semantics: str
    one_node: bool
    properties_only: bool
    baseline: Path | None
    update_baseline: bool
    reproduce: str
    synchronous: bool = False


def run(examination: Examination, plan: Plan, options: VoteOptions, outputs: Outputs, as_json: bool) -> ExitStatus:
    """Test each function, print the results, and write the requested files."""
    claimed = options.semantics in ("claimed", "auto")
    try:
        repairs = parse(examination.introduction.semantics if claimed else options.semantics)
        baseline = Baseline(options.baseline, is_updated=options.update_baseline)
    except (ValueError, Unreadable) as error:
        raise click.ClickException(str(error)) from None
    growing_queues = "growing_queues" in examination.introduction.capabilities
    profile = Profile(repairs, options.one_node, options.synchronous, growing_queues)
    reports = [VoteReport(decision, profile) for decision in options.decisions]
    kept: list[VoteDivergence] = []
    of_the_answers: list[Restriction] = []
    status = ExitStatus.AGREE
    try:
        for report in reports:
            port = Port(examination, profile)
            given_up = None
            try:
                _test(port, report, plan, options.properties_only, baseline.allowed)
            except GivenUp as reason:  # the failures so far are saved all the same
                given_up = reason
            of_the_answers += port.restrictions(plan.accept)
            for counterexample in report.counterexamples:
                kept.append(vote_report.record(counterexample, report, examination, options.reproduce))  # noqa: PERF401 - survives Ctrl-C
            if given_up:
                raise given_up
            if report.counterexamples and not profile.one_node:
                report.like_one_node = votes.is_like_one_node(Port(examination, profile), report.decision, plan.seed)
                cases = partial(_cases, report.decision, plan, options.properties_only)
                report.like_synchronous = votes.is_like_synchronous(examination, report, cases)
        examination.stop()
    except (KeyboardInterrupt, GivenUp, ProtocolError) as error:
        reports[-1].stopped = str(error) or "interrupted"
        reports[-1].misbehaved = isinstance(error, ProtocolError)
        status = ExitStatus.DIFFER if isinstance(error, ProtocolError) else ExitStatus.UNDECIDED
    verdicts = {name: verdict for report in reports for name, verdict in report.properties.items()}
    defects = [number for report in reports for number in _allowed_defects(report, options)]
    restrictions = [
        *known_defects.restrictions(defects, None if claimed else options.semantics, plan.accept),
        *_restrictions_of_the_cases(options, examination.introduction.parts),
        *profile.restrictions,
        *(baseline.restrictions(verdicts, plan.accept) if options.properties_only else ()),
        *of_the_answers,
        *plan.restrictions(examination.introduction),
    ]
    status = restricted(worst(status, *map(vote_report.status_of, reports)), restrictions)

    writers = [] if status else [partial(baseline.update, verdicts)]
    summary = vote_report.as_json(examination, reports, kept) | {"status": status, "reproduce": options.reproduce}
    summary["restrictions"] = restrictions_json(restrictions)
    describe = partial(vote_report.results, examination.introduction, reports, kept, restrictions=restrictions)
    return deliver(kept, describe, (lambda: summary) if as_json else None, status, options.reproduce, outputs, writers)


def _allowed_defects(report: VoteReport, options: VoteOptions) -> set[str]:
    """Return upstream's defects that the test takes for right. With a baseline, the user has listed them."""
    if options.baseline:
        return set()
    defects = set(known_defects.unrepaired(report.decision, report.profile.repairs))
    if options.one_node:
        defects &= known_defects.OF_ONE_NODE
    if options.properties_only:
        shared = [name for name, verdict in report.properties.items() if verdict == AS_UPSTREAM]
        defects &= {number for name in shared for number in findings_of(name)}
    return defects


def _restrictions_of_the_cases(options: VoteOptions, offered: Sequence[str]) -> Iterator[Restriction]:
    if set(offered) != set(options.decisions):
        yield Restriction(f"only {options.decisions[0]}", f"--decision {options.decisions[0]}")


def _cases(decision: str, plan: Plan, by_properties: bool, profile: Profile) -> list[Case]:
    draw = profile.judged_cases if by_properties else profile.cases
    return [*draw(decision, plan.slots, plan.examples * CASES_PER_EXAMPLE[decision], plan.seed)]


def _test(port: Port, report: VoteReport, plan: Plan, by_properties: bool, allowed: dict[str, str] | None) -> None:
    cases = _cases(report.decision, plan, by_properties, port.profile)
    unanswered = None
    with progress_display(report.decision, len(cases)) as update:
        try:
            if plan.infer:
                _infer(port, cases, report)
        except NoAnswer as error:
            unanswered = error
            if cases := port.answered(cases):
                _infer(port, cases, report)
            if report.matches:  # the cases that were left out might not fit
                report.matches = None
        try:
            if by_properties:
                votes.judge_properties(port, cases, report, update, allowed)
            else:
                votes.compare(port, cases, report, update)
        except NoAnswer as error:
            unanswered = unanswered or error
    if unanswered:
        _note_missing_answer(port, report, unanswered)


def _infer(port: Port, cases: Sequence[Case], report: VoteReport) -> None:
    inferred = votes.infer(port, cases)
    report.matches = inferred is not None
    report.profile = port.profile = inferred or votes.nearest(port, cases)


def _note_missing_answer(port: Port, report: VoteReport, error: NoAnswer) -> None:
    report.stopped = str(error)
    # An unfinished test shows no property to hold.
    report.properties = {name: verdict for name, verdict in report.properties.items() if verdict != HOLDS}
    if not isinstance(error.reply, Skipped):
        report.misbehaved = True
        died = isinstance(error.reply, ProtocolError) and error.reply.kind is ProtocolErrorKind.DIED
        case = port.smallest(error.case, port.crashes) if died else error.case
        report.counterexamples.append(port.unanswered(case, error))
