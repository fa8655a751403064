"""Run one sequence on a port, and describe it beside what the plain port does."""

import math
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.port.examination import Examination, Failed, GivenUp
from hammer2_oracle.conform.port.implementation import ProtocolError
from hammer2_oracle.conform.recovery.conversations import Abandoned, NoResult
from hammer2_oracle.conform.recovery.groups import Groups
from hammer2_oracle.conform.recovery.stand_ins import OPERATIONS, standing_in
from hammer2_oracle.conform.recovery.transcript import compared, transcribe
from hammer2_proofs.plain.sequences.program import Program
from hammer2_proofs.support.broken_rule import rule_broken_by


class RecoveryJudgement(NamedTuple):
    """A sequence and its result."""

    program: Program
    operations: Sequence[str]
    """Those that the port has performed itself, and heal if it has that."""
    groups: Groups
    standing: CaseResult
    rule: str | None = None
    """The broken rule of the theorem."""
    reply: Failed | ProtocolError | None = None
    """The reply with which the port has ended the sequence instead."""
    lines: Sequence[str] = ()

    @property
    def is_failure(self) -> bool:
        """Whether the sequence has failed."""
        return self.standing is not CaseResult.AGREES

    @property
    def like(self) -> None:
        """None, because the recovery has no alternative semantics."""

    @property
    def size(self) -> tuple[object, ...]:
        """A constant that sorts sequences after decisions."""
        return (math.inf,)

    @property
    def kind(self) -> tuple[object, ...]:
        """The failure class."""
        return "recovery", self.standing, self.rule

    def drawn(self) -> Iterator[str]:
        """Yield the report."""
        cause = self.reply.reason if isinstance(self.reply, Failed) else self.reply
        yield f"a sequence breaks a rule: {self.rule}" if self.rule else f"a sequence {self.standing.value}: {cause}"
        yield from (f"    {line}" for line in self.lines)


def judge_sequence(
    program: Program, examination: Examination, operations: Collection[str], groups: Groups
) -> RecoveryJudgement:
    """Run a sequence, in which the port performs the recovery and these operations. Raise GivenUp."""
    own = [name for name in (*OPERATIONS, "heal") if name in operations]
    try:
        with standing_in(examination, own, groups):
            of_the_port = transcribe(program, with_heal="heal" in own)
    except Abandoned as reason:
        raise GivenUp(str(reason)) from None
    error = of_the_port.error
    if error is None:
        return RecoveryJudgement(program, own, groups, CaseResult.AGREES)
    lines = [*compared(of_the_port, transcribe(program, with_heal="heal" in own), groups)]
    if isinstance(error, NoResult):
        standing = CaseResult.FAILED if isinstance(error.reply, Failed) else CaseResult.MISBEHAVED
        return RecoveryJudgement(program, own, groups, standing, reply=error.reply, lines=lines)
    return RecoveryJudgement(program, own, groups, CaseResult.DIFFERS, rule_broken_by(error), lines=lines)
