"""Test one operation, answering its chain-layer calls over the pipe.

Each operation of a trace becomes a test case with its own initial state, so one failure does not affect the next. The
port sends each call of the chain layer as a message, and ``Below`` answers it from the recording.
"""

import math
import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Annotated, Any, Final, NamedTuple, cast

import msgspec
from msgspec import UNSET, Meta, structs

from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.operation.case import (
    MAX_CALLS,
    MAX_LOST,
    NOTHING,
    ModelledCase,
    OperationCase,
    with_undefined_values,
)
from hammer2_oracle.conform.operation.hypotheses import Transcript, like, normalized_reply, predicts
from hammer2_oracle.conform.operation.notices import Notices
from hammer2_oracle.conform.operation.states import changes_in, compare_states, compare_values
from hammer2_oracle.conform.port.examination import Examination, Failed, Skipped
from hammer2_oracle.conform.port.implementation import ProtocolError
from hammer2_oracle.conform.port.messages import (
    ASKED,
    AskedCall,
    Done,
    GivenWorld,
    Message,
    OperationQuestion,
    ShownMarks,
)
from hammer2_oracle.decision.missing_repairs import missing_repairs
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.kind import in_json
from hammer2_oracle.operations.picture import flag_names
from hammer2_oracle.operations.recorded import Diverged
from hammer2_oracle.terminal.restrictions import Gap
from hammer2_spec.semantics import Semantics

type OperationReply = Done | Skipped | Failed | ProtocolError | Diverged


class BrokenClause(Message):
    """The clause that a port breaks."""

    name: str
    subject: Annotated[str, Meta(description="the field or the call that is wrong")]
    found: str
    allowed: Annotated[str, Meta(description="the allowed values, and the reason for them")]
    text: Annotated[str, Meta(description="the whole rule, with its exceptions")]
    entry: Annotated[str, Meta(description="its place in the manual")]


class OperationJudgement(NamedTuple):
    """An operation's test case and its result."""

    performance: OperationCase
    reply: OperationReply
    standing: CaseResult
    field: str = ""
    """The first field that differs."""
    expected: Any = None
    got: Any = None
    has_notices: bool = False
    unchecked: Sequence[Gap] = ()
    """The parts of the operation that the port has not shown."""
    made: Sequence[records.AnyCall] = ()
    """The port's own calls with their effects, if the model has answered them."""
    ending: Sequence[str] = ()
    """The lines that describe how such a run has ended."""
    clause: BrokenClause | None = None
    in_the_reference: Sequence[str] | None = None
    """The parts in which the reference's answer differs from that run's, if the run has an answer."""
    transcript: Transcript | None = None
    """The port's calls and result, if it has finished and they differ."""

    @property
    def like(self) -> tuple[str, ...] | None:
        """The known semantics that would give this reply. None if it agrees or did not finish."""
        return None if self.transcript is None else like(self.performance, self.transcript)

    def missing(self, semantics: Semantics) -> Iterator[str]:
        """Yield a line that names the repairs whose absence would explain this reply."""
        if self.transcript:
            yield from missing_repairs(semantics, partial(predicts, self.performance, self.transcript))

    def is_answer_of(self, semantics: Semantics) -> bool:
        """Return whether the reference gives this differing reply under other repairs."""
        return self.transcript is not None and predicts(self.performance, self.transcript, semantics)

    @property
    def is_real(self) -> bool:
        """Whether the case can occur in a PFS that can be set up."""
        return self.performance.is_real

    @property
    def size(self) -> tuple[object, ...]:
        """The sort key, which puts operations after decisions, and real configurations first."""
        return (math.inf, not self.is_real, *self.performance.size)

    @property
    def kind(self) -> tuple[object, ...]:
        """The failure class: the operation and the field without its indices, or the protocol error."""
        where = re.sub(r"\[\d+\]", "", self.field)
        return self.performance.question.op, self.standing, where, getattr(self.reply, "kind", None)


class ContractJudgement(OperationJudgement):
    """The result of a case under the contracts. ``field`` is the broken clause, and ``got`` says how."""

    @property
    def case(self) -> ModelledCase:
        """The test case."""
        return cast(ModelledCase, self.performance)

    @property
    def size(self) -> tuple[object, ...]:
        """The sort key, which prefers fewer faults."""
        *of_the_world, calls = super().size
        return (*of_the_world, len(self.case.layer.faults), calls)


def performances(trace: records.Trace) -> Iterator[OperationCase]:
    """Yield each operation of a trace as a test case with its own initial state."""
    world = trace.world
    pmps = [*world.pmps]
    inodes = [*world.inodes]
    chains = [*world.chains]
    clusters = dict(enumerate(world.clusters))
    following = len(world.clusters)
    for step in trace.steps:
        op = str(type(step).__struct_config__.tag)
        if op != "env" and step.outcome != "uaf":
            given = GivenWorld([*pmps], [*inodes], [*chains], dict(clusters), following)
            args = {name: msgspec.to_builtins(value) for name, value in structs.asdict(step.args).items()}
            result = getattr(step, "result", UNSET)
            expected = Done(step.outcome, UNSET if result is UNSET else msgspec.to_builtins(result), step.state)
            yield OperationCase(OperationQuestion(op, args, given), step.calls, expected)
        for n, change in sorted((step.state.chains or {}).items()):
            fields = {name: value for name, value in structs.asdict(change).items() if value is not UNSET}
            if n == len(chains):
                chains.append(records.ChainRecord(**fields))
            else:
                chains[n] = structs.replace(chains[n], **fields)
        for n, flags in (step.state.inodes or {}).items():
            inodes[n] = structs.replace(inodes[n], flags=flags)
        for n, marks in (step.state.behind or {}).items():
            pmps[n] = structs.replace(pmps[n], behind=marks or UNSET)
        clusters |= step.state.clusters or {}
        for n in step.state.freed or ():
            clusters.pop(n, None)
        following += sum(_allocates(call) for call in step.calls)
        if op == "env":
            for change in getattr(step.args, "pmp", None) or ():
                pmps[change.pmp] = structs.replace(pmps[change.pmp], types=change.types, nmasters=change.nmasters)


def _allocates(call: records.AnyCall) -> bool:
    """Return whether a call allocates a cluster number."""
    return isinstance(call, records.Kmalloc) or (isinstance(call, records.InodeCreate) and call.fx.cluster is not None)


def call_of(question: OperationQuestion) -> str:
    """Format an operation with its arguments."""
    arguments = (f"{name} {_with_flag_names(question.op, name, value)}" for name, value in question.args.items())
    return f"{question.op}({', '.join(arguments)})"


def value_of(path: str, value: object, calls: Sequence[records.AnyCall]) -> str:
    """Format the value of a differing field, such as ``calls[0].how``. ``calls`` are the expected calls."""
    owner, _, field = path.rpartition(".")
    names = {f"calls[{n}]": wire_format(call)["f"] for n, call in enumerate(calls)}
    return _with_flag_names(names.get(owner, owner), field, value)


def _with_flag_names(owner: str, field: str, value: object) -> str:
    names = flag_names(owner, field, value) if isinstance(value, int) and value > 0 else []
    return " ".join([in_json(value), *names])


SAID: Final = {said: call for call, said in ASKED.items()}


class Below:
    """A chain layer that expects a given sequence of calls.

    After the first unexpected call, lookups find nothing and calls have no effect, so that the operation can finish.
    """

    def __init__(self, calls: Sequence[records.AnyCall]) -> None:
        self.calls = calls
        self.answered = 0
        self._lost = 0
        self.said: Final[list[AskedCall]] = []
        """The calls received."""
        self.diverged: Diverged | None = None
        """The first unexpected call."""
        self.notices: Final = Notices()
        self._messages = 0

    def __call__(self, said: AskedCall, behind: ShownMarks = UNSET) -> dict[str, Any]:
        """Return a call's effects. Raise Diverged after too many unexpected calls."""
        self._messages += 1
        if self._messages > len(self.calls) + MAX_CALLS:
            raise Diverged("outcome", "an end", f"more than {MAX_CALLS:,} calls")
        if (effects := self.notices.answer(said, behind)) is not None:
            return effects
        self.said.append(said)
        if self.diverged is None:
            try:
                return self._answer(said)
            except Diverged as at:
                self.diverged = at
        self._lost += 1
        if self._lost > MAX_LOST:
            raise self.diverged
        return NOTHING.get(SAID[type(said)], {})

    def _answer(self, said: AskedCall) -> dict[str, Any]:
        at = self.answered
        if at >= len(self.calls):
            raise Diverged(f"calls[{at}]", None, msgspec.to_builtins(said))
        right = self.calls[at]
        if type(said) is not ASKED[type(right)]:
            raise Diverged(f"calls[{at}]", wire_format(right), msgspec.to_builtins(said))
        for name in said.__struct_fields__:
            compare_values(f"calls[{at}].{name}", getattr(right, name), getattr(said, name))
        self.answered += 1
        fx = getattr(right, "fx", UNSET)
        return {} if fx is UNSET else msgspec.to_builtins(fx)

    def finish(self) -> None:
        """Raise Diverged if an expected call is missing."""
        if self.answered < len(self.calls):
            raise Diverged(f"calls[{self.answered}]", wire_format(self.calls[self.answered]), None)


def wire_format(call: AskedCall) -> dict[str, Any]:
    """Convert a call to wire format, without its effects."""
    said: dict[str, Any] = msgspec.to_builtins(call)
    said.pop("fx", None)
    return said


def judge_performance(
    performance: OperationCase, examination: Examination, semantics: Semantics | None = None
) -> OperationJudgement:
    """Run an operation and check it. Its notices are checked only with ``semantics``. Raise GivenUp."""
    below = Below(performance.calls)
    return judged(performance, examination.perform(performance.question, below), below, semantics)


def judged(
    performance: OperationCase, reply: OperationReply, below: Below, semantics: Semantics | None = None
) -> OperationJudgement:
    """Check an operation's reply and the calls that ``below`` received."""
    said: OperationReply | None = reply
    reply = below.diverged or reply  # an unexpected call takes precedence
    if isinstance(reply, Skipped):
        return OperationJudgement(performance, reply, CaseResult.SKIPPED)
    if isinstance(reply, Done):
        try:
            compare_reply(performance, reply, below)
            said = None  # a later difference is in the notices, which ``like`` does not predict
            if semantics is not None:
                below.notices.compare(performance, reply, semantics)
        except Diverged as at:
            reply = at
        else:
            unchecked = below.notices.unchecked(performance.question.op, semantics) if semantics else ()
            return OperationJudgement(performance, reply, CaseResult.AGREES, unchecked=unchecked)
    if performance.asserts:
        return OperationJudgement(performance, reply, CaseResult.UNDEFINED)
    if isinstance(reply, Diverged):
        transcript = normalized_reply(below.said, said, performance.question.world) if isinstance(said, Done) else None
        return OperationJudgement(
            performance,
            reply,
            CaseResult.DIFFERS,
            reply.field,
            reply.expected,
            reply.got,
            below.notices.has_any,
            transcript=transcript,
        )
    return OperationJudgement(
        performance, reply, CaseResult.FAILED if isinstance(reply, Failed) else CaseResult.MISBEHAVED
    )


def compare_reply(performance: OperationCase, done: Done, below: Below) -> None:
    """Compare a reply that follows only expected calls. Raise Diverged."""
    expected = performance.expected
    if done.outcome != expected.outcome:
        raise Diverged("outcome", expected.outcome, done.outcome)
    below.finish()
    compare_values("result", expected.result, with_undefined_values(expected, done).result)
    if done.state != expected.state:
        before = performance.question.world
        compare_states(before, *(changes_in(reply.state, before, below.said) for reply in (expected, done)))
