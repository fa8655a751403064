"""Run overlapping clients against a cluster while injecting faults, and record the history.

Each round injects one fault and repairs it while the clients keep working. The history is then checked for
linearizability. Since a cluster that serves nothing violates nothing, a run can also be *inconclusive*.
"""

import random
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from hammer2_oracle.conform.cluster.faults import Phase, schedule
from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.port.examination import Examination, Failed, Skipped
from hammer2_oracle.conform.port.messages import Get, NemesisStep, Put, Remove, ScenarioQuestion, Step, StepResult
from hammer2_oracle.history import History, Verdict, check_history

CLUSTER: Final = ScenarioQuestion(["master"] * 3, 3)
KEYS: Final = "abc"
HOLD_SECONDS: Final = 0.5
"""The least duration of a phase."""
THINK_SECONDS: Final = 0.02
"""A client's longest delay between operations. It is five times as long after a failure."""
OUTCOMES: Final = {"acknowledged": "ok", "read": "ok", "refused": "fail", "unknown": "info"}


class Workload(NamedTuple):
    """The size of a concurrent test."""

    clients: int
    rounds: int
    window: float
    """Seconds in which a connected majority must acknowledge a write and a read."""
    seed: int


@dataclass
class ConcurrentResult:
    """The results of a concurrent test, valid at any point of the run."""

    history: History = field(default_factory=History)
    verdict: Verdict = field(default=Verdict(None))
    faults_applied: int = 0
    skipped: list[str] = field(default_factory=list)
    """The reason for each step that the cluster skipped."""
    drawn_faults: set[type[NemesisStep]] = field(default_factory=set)
    """The kinds of step with which the rounds began."""
    applied_faults: set[type[NemesisStep]] = field(default_factory=set)
    """Those of them whose round was completed at least once."""
    outages: list[str] = field(default_factory=list)
    """The phases in which the cluster did not recover within the window."""
    slowest_recovery: float = 0.0
    error: str = ""
    """An error that the cluster reported, which ends the test."""
    incomplete: str = ""
    """Why the test ended early without an error."""

    @property
    def acknowledged(self) -> int:
        """The number of acknowledged changes."""
        return sum(operation.mutates and operation.certain for operation in self.history.operations)

    @property
    def unknown_changes(self) -> int:
        """The number of changes with an unknown outcome."""
        return sum(operation.mutates and operation.outcome == "info" for operation in self.history.operations)

    @property
    def inconclusive(self) -> str:
        """The reason why the absence of violations proves nothing, or the empty string."""
        if reason := self.error or self.incomplete or self.verdict.limit:
            return reason
        if not self.acknowledged:
            return "no change was acknowledged, so safety was not tested"
        if not any(operation.observes for operation in self.history.operations):
            return "no read was answered, so safety was not tested"
        return "" if self.faults_applied else "every fault was skipped; implement crash, partition or pause"

    @property
    def case_result(self) -> CaseResult:
        """The result of the whole test as one test case."""
        if self.verdict.linearizable is False or self.outages:
            return CaseResult.DIFFERS
        if self.error:
            return CaseResult.FAILED
        return CaseResult.SKIPPED if self.inconclusive else CaseResult.AGREES


class _Aborted(Exception):
    """The cluster skipped or failed a step that the test cannot do without."""


def run_concurrent(
    examination: Examination, workload: Workload, result: ConcurrentResult, progress: Callable[[], None]
) -> None:
    """Run the test and fill in the result. Raise ProtocolError or GivenUp, after checking the history so far."""
    driver = _Driver(examination, workload, result)
    rounds = schedule(CLUSTER.masters, examination.introduction.capabilities, workload.rounds, workload.seed)
    try:
        with suppress(_Aborted):
            driver.require(examination.take(CLUSTER, CLUSTER.masters))
            driver.hold(Phase("start", [], available=True))
            for phases in rounds:
                progress()
                driver.run_round(phases)
        driver.drain()
    finally:
        result.verdict = check_history(result.history)


class _Driver:
    """An event loop in which each client has at most one operation in flight.

    An invocation is recorded before it is sent and a completion after it is received, so each recorded interval
    contains the real one.
    """

    def __init__(self, examination: Examination, workload: Workload, result: ConcurrentResult) -> None:
        self._examination = examination
        self._window = workload.window
        self._result = result
        self._history = result.history
        self._random = [random.Random(f"{workload.seed}/{client}") for client in range(workload.clients)]  # noqa: S311 - reproducible, not secret
        """One generator for each client, so that its choices do not depend on the order of the replies."""
        self._idle = dict.fromkeys(range(workload.clients), 0.0)
        """For each idle client, the time of its next operation."""
        self._clients = workload.clients
        self._pending: dict[int, Step | NemesisStep] = {}
        self._last_written = KEYS[0]
        self._frozen: str | None = None
        """A key that is only read while a majority may be missing, so that no new write hides a lost one."""
        self._removes = True
        self._nemesis_reply: StepResult | Skipped | Failed | None = None
        self._since = 0
        """The run number after which operations count for ``_served`` and ``_probed``."""
        self._latest = 0
        self._served: set[str] = set()
        self._probed: set[int] | None = None
        """While a phase ends: the clients that have tried a read."""

    def run_round(self, phases: list[Phase]) -> None:
        """Inject a fault and repair it. Leave the round out if the cluster skips its first step."""
        fault = type(phases[0].steps[0])
        self._result.drawn_faults.add(fault)
        for phase in phases:
            self._frozen = None if phase.available else self._last_written
            for step in phase.steps:
                reply = self._inject(step)
                if isinstance(reply, Skipped) and step is phases[0].steps[0]:
                    self._result.skipped.append(reply.reason)
                    return
                self.require(reply)
            self._history.fault(phase.name)
            self.hold(phase)
        self._result.faults_applied += 1
        self._result.applied_faults.add(fault)

    def require(self, reply: object) -> None:
        """Raise _Aborted unless a step was performed."""
        if isinstance(reply, Skipped):
            self._result.skipped.append(reply.reason)
            self._result.incomplete = f"a required step was skipped: {reply.reason}"
        elif not isinstance(reply, StepResult):
            self._result.error = reply.reason if isinstance(reply, Failed) else str(reply)
        if not isinstance(reply, StepResult):
            raise _Aborted

    def hold(self, phase: Phase) -> None:
        """Keep up the load until the cluster has recovered, if it must, and every client has tried a read."""
        start = time.monotonic()
        self._since = self._latest
        self._served = set()
        if phase.available and not self._result.outages:
            self._run_until(lambda: len(self._served) == 2, start + self._window)
            if len(self._served) == 2:
                self._result.slowest_recovery = max(self._result.slowest_recovery, time.monotonic() - start)
            else:
                missing = " or ".join(sorted({"read", "write"} - self._served))
                self._result.outages.append(f'no {missing} succeeded within {self._window:g} s after "{phase.name}"')
        self._run_until(lambda: False, time.monotonic() + HOLD_SECONDS)
        # Clients of a minority spend a phase waiting for timeouts. A last read by each exposes stale data.
        self._since = self._latest
        self._probed = set()
        self._run_until(lambda: len(self._probed or ()) == self._clients)
        self._probed = None

    def drain(self) -> None:
        """Wait for the operations in flight."""
        while self._pending:
            with suppress(_Aborted):
                self._receive()

    def _inject(self, step: NemesisStep) -> StepResult | Skipped | Failed | None:
        self._nemesis_reply = None
        self._send(step)
        self._run_until(lambda: self._nemesis_reply is not None)
        return self._nemesis_reply

    def _run_until(self, done: Callable[[], bool], deadline: float = float("inf")) -> None:
        while not done() and (now := time.monotonic()) < deadline:
            for client in [client for client, due in self._idle.items() if due <= now]:
                self._invoke(client)
            self._receive()

    def _invoke(self, client: int) -> None:
        del self._idle[client]
        key = self._random[client].choice(KEYS)
        draw = self._random[client].random()
        step: Step
        if self._probed is not None and client not in self._probed:
            step = Get(self._frozen or self._last_written, client)
        elif draw < 0.5 or key == self._frozen:
            step = Get(key, client)
        elif draw < 0.55 and self._removes:
            step = Remove(key, client)
        else:
            step = Put(key, f"{key}{len(self._history.operations)}", client)
        f = {Get: "read", Put: "write", Remove: "remove"}[type(step)]
        self._history.invoke(client, f, step.name, getattr(step, "content", None))
        self._send(step)

    def _send(self, step: Step | NemesisStep) -> None:
        self._latest = self._examination.submit(step)
        self._pending[self._latest] = step

    def _receive(self) -> None:
        if not (received := self._examination.next_reply(self._pending, THINK_SECONDS / 4)):
            return
        number, reply = received
        step = self._pending.pop(number)
        if not isinstance(step, Put | Get | Remove):
            self._nemesis_reply = reply
        elif isinstance(reply, StepResult):
            self._complete(step, OUTCOMES[reply.ended], reply.content, counts=number > self._since)
        else:
            self._complete(step, "fail" if isinstance(reply, Skipped) else "info", None, counts=False)
            if isinstance(step, Remove) and isinstance(reply, Skipped):
                self._removes = False
                self._result.skipped.append(reply.reason)
            else:
                self.require(reply)

    def _complete(self, step: Put | Get | Remove, outcome: str, content: object, *, counts: bool) -> None:
        self._history.complete(step.client, outcome, content)
        delay = self._random[step.client].uniform(0, THINK_SECONDS) * (1 if outcome == "ok" else 5)
        self._idle[step.client] = time.monotonic() + delay
        if outcome == "ok" and isinstance(step, Put):
            self._last_written = step.name
        if counts and outcome == "ok" and not isinstance(step, Remove):
            self._served.add("read" if isinstance(step, Get) else "write")
        if counts and self._probed is not None and isinstance(step, Get):
            self._probed.add(step.client)
