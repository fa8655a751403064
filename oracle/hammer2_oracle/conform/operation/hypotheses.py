"""Predict the calls and the result of an operation under a given set of repairs.

The reference runs against the test case's recorded calls, as a port would. With other repairs it may make a call that
the recording lacks. From then on its calls get empty answers, up to ``MAX_LOST`` of them, so that it can still finish.
"""

from typing import Any, Final, NamedTuple, Self

import msgspec
from msgspec import UNSET, structs

from hammer2_oracle.conform.operation.case import (
    MAX_LOST,
    NOTHING,
    OK,
    OperationCase,
    is_undefined,
    with_undefined_values,
    world_of,
)
from hammer2_oracle.conform.operation.states import changes_in
from hammer2_oracle.conform.port.messages import ASKED, AskedCall, Done, GivenWorld
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.recorded import Diverged, Recorded, RecordedWorld
from hammer2_oracle.operations.replay import Replay
from hammer2_spec.semantics import REPAIRED, SEED, Semantics

SWITCHES: Final = frozenset(Semantics._fields)
UNDEFINED: Final = 0.9999
"""The likeness of any reply to a case that a semantics leaves undefined. One that predicts the reply fits better."""
_NO_OBJECTS: Final = GivenWorld([], [], [], {}, 0)


class Transcript(NamedTuple):
    """The calls and the result of one operation."""

    calls: list[AskedCall]
    done: Done | None
    """None if the operation did not finish."""


def normalized_reply(calls: list[AskedCall], done: Done, before: GivenWorld = _NO_OBJECTS) -> Transcript:
    """Normalize a reply, so that two are equal if they lead from the state ``before`` to the same one."""
    return Transcript(calls, Done(done.outcome, done.result, changes_in(done.state, before, calls)))


def likeness(one: Transcript, other: Transcript) -> float:
    """Return how well a prediction explains another reply: 1 if they match, and at least UNDEFINED if that is allowed.

    Otherwise, return the share of calls that match before the first difference.
    """
    if _matches(one, other):
        return 1.0
    if one.done and is_undefined(one.done, one.calls):
        both_stop = other.done is not None and OK not in (one.done.outcome, other.done.outcome)
        return 1.0 if both_stop else UNDEFINED
    longer = max(len(one.calls), len(other.calls))
    same = 0
    for mine, theirs in zip(one.calls, other.calls, strict=False):
        if mine != theirs:
            break
        same += 1
    return same / (longer + 1)


def _matches(predicted: Transcript, said: Transcript) -> bool:
    if predicted.done and said.done:
        said = said._replace(done=with_undefined_values(predicted.done, said.done))
    return predicted == said


class Watched(Semantics):
    """Semantics that record which repairs were consulted."""

    read: set[str]

    def __new__(cls, *switches: bool) -> Self:
        """Create semantics with these repairs."""
        watched = super().__new__(cls, *switches)
        watched.read = set()
        return watched

    def __getattribute__(self, name: str) -> Any:  # noqa: ANN401 - any attribute
        """Return an attribute, recording it if it is a repair."""
        if name in SWITCHES:
            self.read.add(name)
        return super().__getattribute__(name)


class Listening(Recorded):
    """A chain layer that answers like ``Below`` and records the calls."""

    def __init__(self, world: RecordedWorld) -> None:
        super().__init__(world)
        self.said: Final[list[AskedCall]] = []
        self.answered: Final[list[records.AnyCall]] = []
        """The same calls with their effects."""
        self._lost = 0

    def _next(self, call: Any) -> Any:  # noqa: ANN401 - any call
        fields = structs.asdict(call)
        fields.pop("fx", None)
        self.said.append(ASKED[type(call)](**fields))
        call = self._with_effects(call)
        self.answered.append(call)
        return call

    def _with_effects(self, call: Any) -> Any:  # noqa: ANN401 - any call
        if not self._lost:
            try:
                return super()._next(call)
            except Diverged:
                pass
        self._lost += 1
        if self._lost > MAX_LOST:
            raise Diverged("calls", None, None)
        if (nothing := NOTHING.get(type(call))) is not None:
            call.fx = msgspec.convert(nothing, type(call.fx))
        return call


def predicted_reply(semantics: Semantics, performance: OperationCase) -> Transcript:
    """Predict a port's reply to a test case under some repairs."""
    layer, done = _performed(semantics, performance)
    return normalized_reply(layer.said, done, performance.question.world) if done else Transcript(layer.said, None)


def predicts(performance: OperationCase, said: Transcript, semantics: Semantics) -> bool:
    """Return whether the reference gives this reply under these repairs."""
    return _matches(predicted_reply(semantics, performance), said)


def like(performance: OperationCase, said: Transcript) -> tuple[str, ...]:
    """Return the known semantics that would give this reply."""
    known = {"the original": SEED, "the repaired operations": REPAIRED}
    return tuple(name for name, semantics in known.items() if predicts(performance, said, semantics))


def right_for(semantics: Semantics, performance: OperationCase) -> OperationCase | None:
    """Return the test case with the expectations of other repairs, or None if the operation does not finish."""
    layer, done = _performed(semantics, performance)
    return None if done is None else OperationCase(performance.question, layer.answered, done)


def _performed(semantics: Semantics, performance: OperationCase) -> tuple[Listening, Done | None]:
    question = performance.question
    world = world_of(question.world)
    layer = Listening(world)
    replay = Replay(world, semantics, layer, accepts_misuse=True)  # a port has no contracts
    args = records.decode_arguments(question.op, question.args)
    try:
        outcome, result = replay.perform(question.op, args, performance.calls)
    except Diverged:
        return layer, None
    written = UNSET if result is UNSET else msgspec.to_builtins(result)
    return layer, Done(outcome, written, replay.changes())
