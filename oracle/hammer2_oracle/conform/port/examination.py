"""Send requests to an implementation, validate its replies, and restart it after a protocol error.

A *run number* ties each reply to its request. Calls of resolve are sent in batches for speed; a batch that breaks the
protocol is repeated case by case to find the cause. Restarts are limited, so that testing a port that always crashes or
hangs ends with ``GivenUp``.
"""

import secrets
import time
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import UNSET

from hammer2_cluster.core.nesting import shallow
from hammer2_oracle.conform.port.implementation import Implementation, ProtocolError, ProtocolErrorKind, shown
from hammer2_oracle.conform.port.log import PortLog
from hammer2_oracle.conform.port.messages import (
    ENDINGS,
    Answer,
    Answered,
    AskedCall,
    Done,
    Effects,
    Introduction,
    NemesisStep,
    OperationQuestion,
    Recovering,
    RecoveryQuestion,
    RunCheck,
    RunCollect,
    RunOperation,
    RunRecovery,
    RunResolve,
    RunScenario,
    RunStep,
    ScenarioQuestion,
    ShownMarks,
    Status,
    Step,
    Stepped,
    StepResult,
    Voted,
    question,
)
from hammer2_oracle.operations.recorded import Diverged
from hammer2_oracle.records.reading import key_twice
from hammer2_oracle.vote.records import answers_of, input_of
from hammer2_proofs.support.words import counted
from hammer2_proofs.upstream.vote.evaluation import Answers, Case, decision_of
from hammer2_spec.vote.configuration import Configuration

BATCH: Final = 256
"""Test cases in one request."""
AHEAD: Final = 4
"""Requests in flight."""
STRIDE: Final = 2**20
"""The largest increment between run numbers, which are random so that a port cannot predict them."""
RESTARTS: Final = 20
"""Restarts after which the test is abandoned."""
TIMEOUTS: Final = 3
"""Number of timeouts that end the test. Two are enough to find the input that causes an endless loop."""

DECODER: Final = msgspec.json.Decoder(Answered)
RECOVERY_DECODER: Final = msgspec.json.Decoder(Recovering)
STEP_DECODER: Final = msgspec.json.Decoder(Stepped)
VOTE_DECODER: Final = msgspec.json.Decoder(Voted)


class Skipped(NamedTuple):
    """The implementation does not support a request."""

    reason: str


class Failed(NamedTuple):
    """The implementation reported an error."""

    reason: str


type Reply = Answer | Skipped | Failed | ProtocolError
type Batch = Sequence[Configuration]
type Below = Callable[[AskedCall, ShownMarks], dict[str, Any]]
"""Returns the effects of a call on the chain layer. Raises Diverged for an unexpected call."""


class GivenUp(Exception):
    """The implementation was restarted or timed out too often."""


class Examination:
    """A connection to an implementation, which is restarted after each protocol error.

    Args:
        command: the program and its arguments.
        timeout: seconds to wait for each reply.
        stride: the largest increment between run numbers.

    Raises:
        ProtocolError: it cannot be started, or does not complete the handshake.
        GivenUp: from any request after too many restarts. All earlier replies have been delivered.
    """

    def __init__(self, command: Sequence[str], timeout: float, stride: int = STRIDE) -> None:
        self.command = command
        self.timeout = timeout
        self.stride = stride
        self.restarts = self._timeouts = 0
        self._number = 0
        self._deadlines: dict[int, float] = {}
        """For each concurrent step in flight, the time at which it times out."""
        self._log = PortLog()
        self._implementation = Implementation(command, timeout, self._log)
        self.introduction: Introduction = self._implementation.introduction

    def ask(self, configurations: Batch) -> list[Reply]:
        """Return the replies to some calls of resolve."""
        return [reply for _, reply in self.ask_all(configurations)]

    def ask_all(self, configurations: Iterable[Configuration]) -> Iterator[tuple[Configuration, Reply]]:
        """Yield the replies in order, pipelining batches. A batch that breaks the protocol is retried case by case."""
        rest = iter(configurations)
        batches: Iterator[Batch] = iter(lambda: list(islice(rest, BATCH)), [])
        in_flight: deque[tuple[int, Batch]] = deque()
        while True:
            for batch in islice(batches, AHEAD - len(in_flight)):
                in_flight.append((self._send(batch), batch))
            if not in_flight:
                return
            number, batch = in_flight.popleft()
            try:
                replies = self._receive(number, batch)
            except ProtocolError as misbehaved:
                self._restart()
                yield from self._one_by_one(batch, misbehaved)
                in_flight = deque((self._send(later), later) for _, later in in_flight)
            else:
                yield from zip(batch, replies, strict=True)

    def _one_by_one(self, batch: Batch, misbehaved: ProtocolError) -> Iterator[tuple[Configuration, Reply]]:
        """Find the case that broke the protocol. If none does so alone, attribute the error to the last."""
        if len(batch) == 1:
            yield batch[0], misbehaved
            return
        none_fails_alone = True
        for configuration in batch[:-1]:
            reply = self._ask_one(configuration)
            none_fails_alone &= not isinstance(reply, ProtocolError)
            yield configuration, reply
        reply = self._ask_one(batch[-1])
        if none_fails_alone and not isinstance(reply, ProtocolError):
            detail = f"{misbehaved.detail}; in a batch of {counted(len(batch), 'case')}, none of which fails alone"
            reply = ProtocolError(misbehaved.kind, detail, by_many=True)
        yield batch[-1], reply

    def _ask_one(self, configuration: Configuration) -> Reply:
        number = self._send([configuration])
        try:
            return self._receive(number, [configuration])[0]
        except ProtocolError as misbehaved:
            self._restart()
            return misbehaved

    def _send(self, batch: Batch) -> int:
        self._next_run_number()
        self._implementation.send(RunResolve(self._number, [question(case) for case in batch]))
        return self._number

    def _receive(self, number: int, batch: Batch) -> list[Reply]:
        answered = self._answered(number)
        misbehaved = self._implementation.misbehaved
        if isinstance(answered.skipped, str):
            return [Skipped(answered.skipped)] * len(batch)
        if isinstance(answered.error, str):
            return [Failed(answered.error)] * len(batch)
        if not isinstance(answered.result, list) or len(answered.result) != len(batch):
            got = len(answered.result) if isinstance(answered.result, list) else 0
            raise misbehaved(ProtocolErrorKind.WRONG_ANSWER, f"{got} results for {counted(len(batch), 'case')}")
        return list(answered.result)

    def _answered(self, number: int) -> Answered:
        return self._decoded(DECODER, [number])

    def _decoded[A: (Answered, Recovering, Stepped, Voted)](
        self, decoder: msgspec.json.Decoder[A], numbers: Collection[int]
    ) -> A:
        line = self._implementation.receive()
        misbehaved = self._implementation.misbehaved
        try:
            answered = decoder.decode(shallow(line))
            key = key_twice(line)
        except msgspec.ValidationError as error:
            raise misbehaved(ProtocolErrorKind.WRONG_ANSWER, f"{error}: {shown(line)}") from None
        except msgspec.DecodeError, UnicodeDecodeError:
            raise misbehaved(ProtocolErrorKind.GARBLED, shown(line)) from None
        if key is not None:
            raise misbehaved(ProtocolErrorKind.KEY_TWICE, f"{key!r} in {shown(line)}")
        if answered.run not in numbers:
            expected = " or ".join(map(str, numbers)) or "no answer"
            raise misbehaved(ProtocolErrorKind.WRONG_NUMBER, f"run {answered.run}, expected {expected}")
        return answered

    # ---- check and collect

    def vote(self, cases: Sequence[Case]) -> list[Answers] | Skipped | Failed | ProtocolError:
        """Send one batch of calls or runs. Raise GivenUp after too many timeouts."""
        self._next_run_number()
        request = RunCheck if decision_of(cases[0]) == "check" else RunCollect
        inputs: list[Any] = list(map(input_of, cases))
        try:
            self._implementation.send(request(self._number, inputs))
            voted = self._decoded(VOTE_DECODER, [self._number])
        except ProtocolError as reply:
            self.replace_for_shrinking()
            return reply
        if voted.result is UNSET:
            return Failed(str(voted.error)) if voted.skipped is UNSET else Skipped(voted.skipped)
        if len(voted.result) != len(cases):
            return ProtocolError(
                ProtocolErrorKind.WRONG_ANSWER, f"{len(voted.result)} results for {counted(len(cases), 'case')}"
            )
        try:
            return list(map(answers_of, cases, voted.result, strict=True))
        except ValueError as error:
            return ProtocolError(ProtocolErrorKind.WRONG_ANSWER, str(error))

    # ---- operations

    def perform(self, asked: OperationQuestion, below: Below) -> Done | Skipped | Failed | ProtocolError | Diverged:
        """Run an operation, answering its chain-layer calls with ``below``. Raise GivenUp.

        If ``below`` refuses a call, the implementation is still waiting for an answer and is restarted.
        """
        try:
            answered = self.converse(asked, lambda said: below(said.call, said.behind))
        except (ProtocolError, Diverged) as reply:
            self._restart()
            return reply
        if isinstance(answered.skipped, str):
            return Skipped(answered.skipped)
        if isinstance(answered.error, str):
            return Failed(answered.error)
        if not isinstance(answered.result, Done):
            wrong = self._implementation.misbehaved(
                ProtocolErrorKind.WRONG_ANSWER, "a list of decisions, expected the result of an operation"
            )
            self._restart()
            return wrong
        return answered.result

    def converse(self, asked: OperationQuestion | RecoveryQuestion, answer: Callable[[Any], dict[str, Any]]) -> Any:  # noqa: ANN401 - Answered or Recovering, as the request is
        """Send a request, answer each reply that has a call, and return the last one. Raise GivenUp.

        After a ProtocolError, or an exception from ``answer``, the implementation must be replaced.
        """
        self._next_run_number()
        number = self._number
        decoder: Any
        if isinstance(asked, OperationQuestion):
            decoder = DECODER
            self._implementation.send(RunOperation(number, asked))
        else:
            decoder = RECOVERY_DECODER
            self._implementation.send(RunRecovery(number, asked))
        while True:
            said = self._decoded(decoder, [number])
            if said.call is UNSET:
                return said
            self._implementation.send(Effects(number, answer(said)))

    # ---- scenarios

    def take(self, step: ScenarioQuestion | Step, nodes: int) -> StepResult | Skipped | Failed | ProtocolError:
        """Start a scenario, or run one step of it on a cluster of ``nodes`` nodes. Raise GivenUp."""
        self._next_run_number()
        number = self._number
        run = RunScenario(number, step) if isinstance(step, ScenarioQuestion) else RunStep(number, step)
        try:
            self._implementation.send(run)
            return self._step_reply(step, self._decoded(STEP_DECODER, [number]), nodes)
        except ProtocolError as reply:
            self._restart()
            return reply

    def submit(self, step: Step | NemesisStep) -> int:
        """Send a step without waiting for its reply, and return its run number. Raise GivenUp."""
        self._next_run_number()
        self._deadlines[self._number] = time.monotonic() + self.timeout
        self._implementation.send(RunStep(self._number, step))
        return self._number

    def next_reply(
        self, pending: Mapping[int, Step | NemesisStep], seconds: float
    ) -> tuple[int, StepResult | Skipped | Failed] | None:
        """Wait up to some seconds for the reply to any submitted step. Raise ProtocolError."""
        for number, step in pending.items():
            if time.monotonic() > self._deadlines[number]:
                raise self._implementation.expired(
                    ProtocolErrorKind.SILENT, f"no reply to {step.__struct_config__.tag}"
                )
        if not self._implementation.has_output(seconds):
            return None
        stepped = self._decoded(STEP_DECODER, pending)
        del self._deadlines[stepped.run]
        return stepped.run, self._step_reply(pending[stepped.run], stepped, 0)

    def _step_reply(
        self, step: ScenarioQuestion | Step | NemesisStep, stepped: Stepped, nodes: int
    ) -> StepResult | Skipped | Failed:
        if isinstance(stepped.skipped, str):
            return Skipped(stepped.skipped)
        if isinstance(stepped.error, str):
            return Failed(stepped.error)
        assert isinstance(stepped.result, StepResult)  # noqa: S101 - validated on decoding
        self._check(step, stepped.result, nodes)
        return stepped.result

    def _check(self, step: ScenarioQuestion | Step | NemesisStep, result: StepResult, nodes: int) -> None:
        """Raise ProtocolError if the result does not fit the step."""
        endings = ENDINGS[type(step)]
        if result.ended not in endings:
            detail = f"{result.ended}, expected {' or '.join(endings)}"
            raise self._implementation.misbehaved(ProtocolErrorKind.WRONG_ANSWER, detail)
        if isinstance(step, Status) and result.nodes is not UNSET and len(result.nodes) != nodes:
            detail = f"the status of {counted(len(result.nodes), 'node')}, expected {nodes}"
            raise self._implementation.misbehaved(ProtocolErrorKind.WRONG_ANSWER, detail)

    def _next_run_number(self) -> None:
        self._require_restarts_left()
        self._number += 1 + secrets.randbelow(self.stride)

    def _restart(self) -> None:
        """Restart the implementation. Beyond the limits, the next request raises GivenUp instead."""
        self.restarts += 1
        self._timeouts += self._implementation.timed_out
        if self.restarts <= RESTARTS and self._timeouts < TIMEOUTS:
            self.renew()

    def _require_restarts_left(self) -> None:
        if self._timeouts >= TIMEOUTS:
            raise GivenUp(f"the implementation timed out {counted(TIMEOUTS, 'time')}")
        if self.restarts > RESTARTS:
            raise GivenUp(f"the implementation was restarted {counted(RESTARTS, 'time')}")

    def renew(self) -> None:
        """Replace the process with a fresh one."""
        self._implementation.end()
        self._implementation = Implementation(self.command, self.timeout, self._log)

    def replace_for_shrinking(self) -> None:
        """Restart the implementation. Only timeouts are limited, because shrinking a crash needs many restarts."""
        self._timeouts += self._implementation.timed_out
        self.renew()

    def start_over(self) -> None:
        """Start a fresh process that may crash as often as the first. The timeouts still count: each takes long."""
        self.restarts = 0
        self.renew()

    def stop(self) -> None:
        """Stop the implementation. Raise ProtocolError if it does not exit cleanly, or GivenUp."""
        self._require_restarts_left()
        self._implementation.stop()
        self._log.close()

    def close(self) -> None:
        """Kill the implementation."""
        self._implementation.end()
        self._log.close()
