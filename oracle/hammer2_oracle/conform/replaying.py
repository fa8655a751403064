"""Rerun saved divergences to see whether they are fixed.

This is the work of the command ``replay``. A divergence is *stable* if it recurred when ``conform`` repeated it, and
one passing run then shows that it is fixed. Any other is tried several times, and is at best undecided, because it may
pass by chance.
"""

from collections.abc import Iterator, Sequence
from contextlib import closing
from enum import Enum
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from hammer2_oracle.conform.cluster.scenario_checker import Guarantees
from hammer2_oracle.conform.cluster.scenarios import Program, ScenarioJudgement, judge_program
from hammer2_oracle.conform.judging import GOOD, Criterion, by_comparison, judge_one
from hammer2_oracle.conform.operation.by_contracts.checker import judge_by_contracts
from hammer2_oracle.conform.operation.by_contracts.clauses import MARK_FIRST
from hammer2_oracle.conform.operation.case import ModelledCase
from hammer2_oracle.conform.operation.checker import OperationJudgement, judge_performance
from hammer2_oracle.conform.operation.notices import MARKS_AT_AN_UNLOCK, UNSHOWN
from hammer2_oracle.conform.output.divergence import (
    AnyDivergence,
    OperationDivergence,
    RecoveryDivergence,
    ScenarioDivergence,
    Stored,
    VoteDivergence,
)
from hammer2_oracle.conform.output.report import AnyJudgement
from hammer2_oracle.conform.port.examination import Examination, GivenUp, Skipped
from hammer2_oracle.conform.port.implementation import ProtocolError
from hammer2_oracle.conform.recovery.judgement import RecoveryJudgement, judge_sequence
from hammer2_oracle.conform.resolve.properties import PropertyJudge, Violating
from hammer2_oracle.conform.vote.checker import Counterexample, NoAnswer, Port
from hammer2_oracle.terminal.restrictions import Gap
from hammer2_oracle.vote import references
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.upstream.vote.evaluation import Answers, decision_of

TRIES: Final = 20
"""The number of attempts for an intermittent failure."""


class ReplayOutcome(Enum):
    """The result of replaying a divergence."""

    FIXED = "FIXED"
    FAILS = "still failing"
    OPEN = "undecided"
    """The case or its wrong field is left out, an intermittent failure did not recur, or a crash became an answer."""

    @property
    def status(self) -> ExitStatus:
        """The exit status."""
        return {
            ReplayOutcome.FIXED: ExitStatus.AGREE,
            ReplayOutcome.FAILS: ExitStatus.DIFFER,
            ReplayOutcome.OPEN: ExitStatus.UNDECIDED,
        }[self]


class Replayed(NamedTuple):
    """A divergence and the result of its replay."""

    path: Path
    divergence: Stored
    fate: ReplayOutcome
    judgement: AnyJudgement | Counterexample | None
    """The new result, if the case could be run."""
    why: str
    """The reason for the result. For a fixed case, what its replay left unchecked."""


def replay(found: Iterator[tuple[Path, Stored]], command: Sequence[str], timeout: float) -> Iterator[Replayed]:
    """Replay each divergence in a fresh process of ``command``. Raise ProtocolError if that does not start.

    The command that a file names is never run, because the file may come from anyone.
    """
    for path, divergence in found:
        with closing(Examination(command, timeout)) as examination:
            try:
                if isinstance(divergence, VoteDivergence):
                    yield Replayed(path, divergence, *_replay_vote(divergence, examination))
                else:
                    yield Replayed(path, divergence, *_replay_divergence(divergence, examination))
            except GivenUp as reason:
                yield Replayed(path, divergence, ReplayOutcome.OPEN, None, str(reason))


def _replay_vote(
    divergence: VoteDivergence, examination: Examination
) -> tuple[ReplayOutcome, Counterexample | None, str]:
    case = divergence.case()
    if decision_of(case) not in examination.introduction.parts:
        return ReplayOutcome.OPEN, None, f"it does not implement {decision_of(case)}"
    unchecked = ""
    for _ in range(1 if divergence.stable else TRIES):
        port = Port(examination, divergence.profile())
        try:
            port.ask(case)
            if divergence.got is not None and port.fails(case, divergence.violates, divergence.only_here):
                found = port.counterexample(case, divergence.violates, divergence.only_here)
                return ReplayOutcome.FAILS, found, found.title
            if _has_dropped_counts(divergence, port.ask(case)) and _is_about_counts(divergence):
                why = "it no longer reports the reference counts that were wrong; report them, as with H2P_REFS"
                return ReplayOutcome.OPEN, None, why
            if divergence.got is None and port.fails(case):
                # The record does not say whether this port may differ from the reference.
                return ReplayOutcome.OPEN, None, "it answers now, but unlike the reference; run conform again"
        except NoAnswer as error:
            return (
                ReplayOutcome.OPEN if isinstance(error.reply, Skipped) else ReplayOutcome.FAILS,
                port.unanswered(case, error),
                str(error),
            )
        unchecked = "; ".join(restriction.what for restriction in port.restrictions(()))
    if not divergence.stable:
        return ReplayOutcome.OPEN, None, f"it failed intermittently, and passed {TRIES} tries"
    return ReplayOutcome.FIXED, None, unchecked


def _has_dropped_counts(divergence: VoteDivergence, answers: Answers) -> bool:
    pairs = zip(divergence.got or (), answers, strict=False)
    return any("refs" in saved and not isinstance(answer, references.Counted) for saved, answer in pairs)


def _is_about_counts(divergence: VoteDivergence) -> bool:
    if divergence.violates:
        return divergence.violates in references.PROPERTIES
    try:
        found = divergence.profile().differences(divergence.case(), divergence.answers() or ())
    except ValueError, msgspec.ValidationError:  # an edited file no longer shows what was wrong
        return True
    return any(difference.field in references.FIELDS for difference in found)


def _replay_divergence(
    divergence: AnyDivergence, examination: Examination
) -> tuple[ReplayOutcome, AnyJudgement | None, str]:
    if isinstance(divergence, RecoveryDivergence):
        offered = examination.introduction.offered
        if missing := [name for name in ("recovery", *divergence.operations) if name not in offered]:
            return ReplayOutcome.OPEN, None, f"it does not implement {', '.join(missing)}"
    judgement: AnyJudgement | None = None
    for _ in range(1 if divergence.stable else TRIES):
        judgement = _run_case(divergence, examination)
        if judgement.standing not in GOOD:
            return ReplayOutcome.FAILS, judgement, _describe(judgement)
        if isinstance(judgement.reply, Skipped):
            return ReplayOutcome.OPEN, judgement, f"skipped: {judgement.reply.reason}"
        if isinstance(divergence, OperationDivergence) and isinstance(judgement, OperationJudgement):
            for gap in judgement.unchecked:
                if _may_have_needed(divergence, gap):
                    return ReplayOutcome.OPEN, judgement, f"it no longer shows {UNSHOWN[gap]}"
    if not divergence.stable:
        then = "was never repeated" if divergence.stable is None else "failed intermittently"
        return ReplayOutcome.OPEN, judgement, f"it {then}, and passed {TRIES} tries"
    return ReplayOutcome.FIXED, judgement, ""


def _may_have_needed(divergence: OperationDivergence, gap: Gap) -> bool:
    if gap is Gap.NO_MARKS_AT_CALLS:
        return divergence.field.startswith((MARK_FIRST.name, MARKS_AT_AN_UNLOCK))
    return divergence.has_notices


def _run_case(divergence: AnyDivergence, examination: Examination) -> AnyJudgement:
    if isinstance(divergence, OperationDivergence):
        if isinstance(case := divergence.case, ModelledCase):
            return judge_by_contracts(case, examination, divergence.judged_by)
        return judge_performance(case, examination, divergence.judged_by)
    if isinstance(divergence, RecoveryDivergence):
        sequence = divergence.question
        return judge_sequence(sequence.program, examination, divergence.operations, sequence.groups)
    if isinstance(divergence, ScenarioDivergence):
        program = Program(divergence.question.scenario, tuple(divergence.question.steps))
        return judge_program(program, examination, Guarantees(divergence.strict, divergence.window))
    criterion: Criterion = (
        PropertyJudge(divergence.by_properties.baseline) if divergence.by_properties else by_comparison
    )
    return judge_one(divergence.question.configuration, examination, divergence.judged_by, criterion)


def _describe(judgement: AnyJudgement) -> str:
    if isinstance(judgement.reply, ProtocolError):
        return str(judgement.reply)
    if isinstance(judgement, OperationJudgement):
        return judgement.field or judgement.standing.value
    if isinstance(judgement, ScenarioJudgement):
        return judgement.breach.rules[0].name if judgement.breach else judgement.standing.value
    if isinstance(judgement, RecoveryJudgement):
        return judgement.rule or judgement.standing.value
    if isinstance(judgement, Violating):
        return judgement.headline
    return ", ".join(name for name, _, _ in judgement.fields) or judgement.standing.value
