"""Run, shrink and draw sequential scenarios.

A scenario sends puts, gets and faults to the cluster under test, each after the reply to the last. A
``ScenarioChecker``, called ``ghost``, follows the steps and checks each reply. A wrong answer fails at once. A refusal
to serve is retried during the *recovery window*, because a cluster may need time after a fault. With a window of None,
only safety is checked.
"""

import math
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec import UnsetType

from hammer2_oracle.conform.cluster.scenario_checker import STRICT, Guarantees, Presence, ScenarioChecker, Violation
from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.port.examination import Examination, Failed, Skipped
from hammer2_oracle.conform.port.implementation import ProtocolError
from hammer2_oracle.conform.port.messages import (
    Crash,
    Fail,
    Get,
    Put,
    Remove,
    Replace,
    ScenarioQuestion,
    Step,
    StepResult,
)
from hammer2_proofs.support.shrinking import shrink
from hammer2_proofs.support.words import counted

type Reply = StepResult | Skipped | Failed | ProtocolError
RETRY_SECONDS: Final = 0.002
"""The delay before the first retry of a step. It doubles up to one second."""


class Program(NamedTuple):
    """An initial cluster and the steps to apply to it."""

    scenario: ScenarioQuestion
    steps: tuple[Step, ...]


class Answer(NamedTuple):
    """How a client's step ended."""

    step: type[Step]
    client: int
    ended: str


class ScenarioJudgement(NamedTuple):
    """A program and its result. The program stops at its first failure or skipped step."""

    program: Program
    replies: tuple[Reply, ...]
    """The replies to the steps that were run."""
    reply: Reply
    """The last reply, which is that to the scenario request if no step was run."""
    standing: CaseResult
    breach: Violation | None = None

    @property
    def like(self) -> None:
        """None, because scenarios have no alternative semantics."""

    @property
    def size(self) -> tuple[object, ...]:
        """A constant that sorts scenarios after decisions, in the order in which they ran."""
        return (math.inf,)

    @property
    def kind(self) -> tuple[object, ...]:
        """The failure class, which is the shrunk program itself."""
        return (msgspec.json.encode(self.asked),)

    @property
    def asked(self) -> Program:
        """The part of the program that was run."""
        return Program(self.program.scenario, self.program.steps[: len(self.replies)])

    @property
    def answers(self) -> set[Answer]:
        """The kinds of answer that the cluster gave to its clients."""
        replies = zip(self.program.steps, self.replies, strict=False)
        return {
            Answer(type(step), step.client, reply.ended)
            for step, reply in replies
            if isinstance(step, Put | Get | Remove) and isinstance(reply, StepResult)
        }

    @property
    def acknowledged(self) -> int:
        """The number of acknowledged changes."""
        return self._count((Put, Remove), "acknowledged")

    @property
    def faults_applied(self) -> int:
        """The number of fault steps that the cluster performed."""
        return self._count((Fail, Crash, Replace), "done")

    @property
    def performed(self) -> set[str]:
        """The kinds of step that the cluster did not skip, such as ``crash at flush``."""
        replies = zip(self.program.steps, self.replies, strict=False)
        steps = (msgspec.to_builtins(step) for step, reply in replies if isinstance(reply, StepResult))
        return {step["do"] if step.get("at", "now") == "now" else f"{step['do']} at {step['at']}" for step in steps}

    @property
    def unavailable(self) -> bool:
        """Whether the cluster failed to serve when it had to."""
        return self.breach is not None and self.breach.unavailable

    def _count(self, kinds: tuple[type, ...], ended: str) -> int:
        replies = zip(self.program.steps, self.replies, strict=False)
        return sum(
            isinstance(step, kinds) and isinstance(reply, StepResult) and reply.ended == ended
            for step, reply in replies
        )


def judge_program(program: Program, examination: Examination, guarantees: Guarantees = STRICT) -> ScenarioJudgement:
    """Run a program and check each reply. Raise GivenUp."""
    count = len(program.scenario.nodes)
    ghost = ScenarioChecker(program.scenario, strict=guarantees.strict)
    replies = list[Reply]()
    reply: Reply = examination.take(program.scenario, count)
    if isinstance(reply, StepResult):
        for step in program.steps:
            reply, breach = _attempt(step, examination, ghost, guarantees.window)
            replies.append(reply)
            if not isinstance(reply, StepResult):
                break
            if breach is not None:
                return ScenarioJudgement(program, tuple(replies), reply, CaseResult.DIFFERS, breach)
    return ScenarioJudgement(program, tuple(replies), reply, _case_result(reply))


def _attempt(
    step: Step, examination: Examination, ghost: ScenarioChecker, window: float | None
) -> tuple[Reply, Violation | None]:
    """Send a step, and retry it during the recovery window if the cluster must serve and does not."""
    deadline = time.monotonic() + (window or 0)
    delay = RETRY_SECONDS
    while True:
        reply = examination.take(step, len(ghost.presence))
        breach = ghost.judge(step, reply) if isinstance(reply, StepResult) else None
        if breach is None or not breach.unavailable:
            return reply, breach
        if window is None:
            return reply, None
        if (left := deadline - time.monotonic()) <= 0:
            return reply, breach
        time.sleep(min(delay, left))
        delay = min(2 * delay, 1)


def _case_result(reply: Reply) -> CaseResult:
    if isinstance(reply, StepResult):
        return CaseResult.AGREES
    if isinstance(reply, Skipped):
        return CaseResult.SKIPPED
    return CaseResult.FAILED if isinstance(reply, Failed) else CaseResult.MISBEHAVED


def alike(one: ScenarioJudgement, other: ScenarioJudgement) -> bool:
    """Return whether two scenarios failed in the same way."""
    rules = [run.breach.rules[0] if run.breach else None for run in (one, other)]
    return one.standing is other.standing and rules[0] == rules[1]


def smallest(bad: ScenarioJudgement, judge: Callable[[Program], ScenarioJudgement]) -> ScenarioJudgement:
    """Remove steps and nodes until removing any more would change the failure."""

    def candidates(larger: ScenarioJudgement) -> Iterator[ScenarioJudgement]:
        return (_cut_at_failure(judge(program)) for program in _smaller(larger.program))

    return shrink(_cut_at_failure(bad), candidates, lambda judgement: alike(judgement, bad))


def outage_in(judgement: ScenarioJudgement, examination: Examination, guarantees: Guarantees) -> ScenarioJudgement:
    """Return the steps that lead to an outage. They are shrunk unless each attempt would wait for a window."""
    if guarantees.window:
        return _cut_at_failure(judgement)
    return smallest(judgement, lambda program: judge_program(program, examination, guarantees))


def _cut_at_failure(judgement: ScenarioJudgement) -> ScenarioJudgement:
    return judgement._replace(program=judgement.asked)


def _smaller(program: Program) -> Iterator[Program]:
    """Yield the programs with one step fewer, or without an unused last node."""
    scenario, steps = program
    for n in reversed(range(len(steps))):
        yield Program(scenario, steps[:n] + steps[n + 1 :])
    last = len(scenario.nodes) - 1
    if last and all(getattr(step, "node", -1) != last for step in steps):
        gone = scenario.pfs_nmasters - (scenario.nodes[last] == "master")
        yield Program(ScenarioQuestion(scenario.nodes[:last], gone), steps)


# ---- text output


def drawn_scenario(judgement: ScenarioJudgement) -> Iterator[str]:
    """Yield a table with steps as rows and nodes as columns, then the violation."""
    breach = judgement.breach
    yield f"{in_words(judgement.program.scenario)}: {judgement.standing.value}"
    drawn = [*rows(judgement.asked, judgement.replies)]
    columns = [f"node {n}" for n in range(len(judgement.program.scenario.nodes))]
    table = [("", *columns, ""), *((row.name, *row.cells, row.result) for row in drawn)]
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for n, line in enumerate(table):
        mark = ">" if n == len(drawn) else " "
        yield f"    {mark} {'  '.join(map(str.ljust, line, widths, strict=True))}".rstrip()
    if breach is None:
        yield f"    {came_in_words(judgement.reply)}"
        return
    yield f"    expected {breach.expected}, got {breach.got}"
    yield from (f"    violated: {rule}" for rule in breach.rules)


def in_words(scenario: ScenarioQuestion) -> str:
    """Describe an initial cluster."""
    slaves = len(scenario.nodes) - scenario.masters
    return ", ".join(
        [counted(scenario.masters, "master")]
        + ([counted(slaves, "slave")] if slaves else [])
        + ([f"pfs_nmasters {scenario.pfs_nmasters}"] if scenario.pfs_nmasters != scenario.masters else [])
    )


def step_in_words(step: Step) -> str:
    """Format a step, such as ``put a 'x1'``."""
    fields = msgspec.to_builtins(step)
    words = [fields.pop("do")]
    at = fields.pop("at", "now")
    client = fields.pop("client", 0)
    words += [repr(value) if name == "content" else str(value) for name, value in fields.items()]
    return " ".join(words) + ("" if at == "now" else f" at its next {at}") + (f", client {client}" if client else "")


def came_in_words(reply: Reply) -> str:
    """Format the result of a step."""
    if isinstance(reply, ProtocolError):
        return str(reply)
    if not isinstance(reply, StepResult):
        return reply.reason
    if reply.ended == "read":
        return "no file" if reply.content is None else f"{reply.content!r}"
    return "" if reply.ended in ("shown", "done") else reply.ended


class Row(NamedTuple):
    """The table row of one step."""

    name: str
    cells: list[str]
    """The actual or reported state of each node."""
    result: str
    wrong: int | None = None
    """The node whose reported status is wrong."""


def rows(program: Program, replies: Sequence[Reply]) -> Iterator[Row]:
    """Yield a row for each step."""
    ghost = ScenarioChecker(program.scenario, strict=False)
    for step, reply in zip(program.steps, replies, strict=True):
        before = list(ghost.presence)
        cells = list[str]()
        breach = None
        if isinstance(reply, StepResult):
            breach = ghost.judge(step, reply)
            cells += [] if isinstance(reply.nodes, UnsetType) else reply.nodes
        if not cells:
            for was, now in zip(before, ghost.presence, strict=True):
                cells.append("" if was is now is Presence.UP else now.value)
        if isinstance(step, Replace):
            cells[step.node] = "emptied"
        yield Row(step_in_words(step), cells, came_in_words(reply), breach.node if breach else None)
