"""The verdicts on the safety and the availability of a whole cluster.

*Safety* means that no answer was wrong, and *availability* that the cluster served when it had to. Both combine the
sequential scenarios with the concurrent test. A cluster that stores nothing or skips every fault gives no wrong answer
either, so such a run is undecided instead of passed. So is a run with a *gap*, such as no partition, until the user
accepts that gap by its name.
"""

from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hammer2_oracle.conform.cluster import saved_history
from hammer2_oracle.conform.cluster.concurrent import ConcurrentResult
from hammer2_oracle.conform.cluster.scenario_checker import Guarantees
from hammer2_oracle.conform.cluster.scenarios import Answer, ScenarioJudgement
from hammer2_oracle.conform.judging import GOOD
from hammer2_oracle.conform.port.messages import Crash, Get, Partition, Pause, Put
from hammer2_oracle.history.report import Report as HistoryReport
from hammer2_oracle.terminal.restrictions import Gap
from hammer2_proofs.support.words import counted

PASSED, FAILED, UNDECIDED = "passed", "failed", "undecided"
STEPS = (
    *("put", "get", "remove", "reconnect", "resync", "status"),
    *("fail", "fail at flush", "fail at resync", "crash", "crash at flush", "crash at resync"),
)
"""The steps that need no capability."""
SECOND_CLIENT = frozenset({Answer(Put, 1, "acknowledged"), Answer(Get, 1, "read")})


@dataclass
class ClusterReport:
    """Totals of the sequential scenarios, and the result of the concurrent test."""

    guarantees: Guarantees
    scenarios: int = 0
    faults_applied: int = 0
    acknowledged: int = 0
    answers: set[Answer] = field(default_factory=set)
    unsafe: bool = False
    unavailable: bool = False
    cut_short: bool = False
    """Whether a wrong answer or an error ended a scenario. The search for further failures then stops."""
    concurrent: ConcurrentResult | None = None
    history_file: Path | None = None
    performed: set[str] = field(default_factory=set)
    """The kinds of step that the cluster did not skip."""

    def note(self, judgement: ScenarioJudgement) -> None:
        """Count a scenario."""
        self.scenarios += 1
        self.faults_applied += judgement.faults_applied
        self.acknowledged += judgement.acknowledged
        self.performed |= judgement.performed
        self.answers |= judgement.answers
        self.unavailable |= judgement.unavailable
        self.unsafe |= judgement.breach is not None and not judgement.unavailable
        self.cut_short |= judgement.standing not in GOOD and not judgement.unavailable

    @property
    def stored(self) -> bool:
        """Whether any put of a scenario was acknowledged."""
        return any(answer.step is Put and answer.ended == "acknowledged" for answer in self.answers)

    def gaps(self, capabilities: Collection[str]) -> Iterator[tuple[str, Gap]]:
        """Yield what was never tried because of the adapter. What an option leaves out is the user's choice."""
        run = self.concurrent or ConcurrentResult()
        always_skipped = run.drawn_faults - run.applied_faults
        if "concurrent" not in capabilities:
            if not self.answers >= SECOND_CLIENT:
                yield "no second client wrote and read, which needs the capability clients", Gap.ONE_CLIENT
            yield "no operations overlapped, which needs the capability concurrent", Gap.NO_CONCURRENCY
        if Partition in always_skipped or not {"concurrent", "partition"} <= {*capabilities}:
            yield "no partition was applied, which needs the capabilities concurrent and partition", Gap.NO_PARTITION
        if "pause" in capabilities and (Pause in always_skipped or "concurrent" not in capabilities):
            yield "no node was paused, although the adapter declares pause", Gap.NO_PAUSE
        has_crashed = Crash in run.applied_faults or any(step.startswith("crash") for step in self.performed)
        if (self.scenarios or Crash in always_skipped) and not has_crashed:
            yield "no node crashed", Gap.NO_CRASH
        if self.scenarios:
            yield from self._gaps_of_the_scenarios(capabilities, run)

    def _gaps_of_the_scenarios(self, capabilities: Collection[str], run: ConcurrentResult) -> Iterator[tuple[str, Gap]]:
        if "replace" in capabilities and "replace" not in self.performed:
            yield "no disk was replaced, although the adapter declares replace", Gap.NO_REPLACE
        if self.performed.isdisjoint({"fail at flush", "crash at flush"}):
            # Only such a fault shows a change that is acknowledged too early.
            yield "no node failed during a flush", Gap.NO_DELAYED_FAULT
        if not (run.unknown_changes or any(answer.ended == "unknown" for answer in self.answers)):
            yield "no change had an unknown outcome, so none reached only a minority", Gap.NO_UNKNOWN_OUTCOME

    def unanswered_steps(self, capabilities: Collection[str]) -> list[str]:
        """Name the kinds of step that the scenarios never asked for, or that the cluster always skipped."""
        steps = [*STEPS, *{"replace"}.intersection(capabilities)] if self.scenarios else []
        return [step for step in steps if step not in self.performed]

    @property
    def inconclusive(self) -> str:
        """The reason why the absence of violations proves nothing, or the empty string."""
        if self.scenarios and not self.stored:
            return "no put was acknowledged, so safety was not tested"
        if self.scenarios and not any(answer.ended == "read" for answer in self.answers):
            return "no read was answered, so safety was not tested"
        if self.scenarios and not self.faults_applied:
            return "every fault was skipped; implement fail or crash"
        if self.concurrent and self.concurrent.inconclusive:
            return f"concurrent test: {self.concurrent.inconclusive}"
        return ""

    def verdicts(self, *, complete: bool) -> dict[str, str]:
        """Return both verdicts. Only a complete run can pass."""
        run = self.concurrent
        violated = {
            "safety": self.unsafe or (run is not None and run.verdict.linearizable is False),
            "availability": self.unavailable or (run is not None and bool(run.outages)),
        }
        otherwise = PASSED if complete and not (self.cut_short or self.inconclusive) else UNDECIDED
        return {name: FAILED if bad else otherwise for name, bad in violated.items()}

    def save_history(self, directory: Path, rerun: saved_history.Rerun) -> None:
        """Write the history of a concurrent test that did not pass. Raise OSError."""
        if (run := self.concurrent) and (not run.verdict.linearizable or run.outages or run.error):
            self.history_file = saved_history.save(run.history, rerun, directory)

    def lines(self) -> Iterator[str]:
        """Yield the counts, and the explanation of a failed concurrent test."""
        if self.scenarios:
            changes = counted(self.acknowledged, "change")
            faults = counted(self.faults_applied, "fault")
            yield f"{counted(self.scenarios, 'sequential scenario')}: {faults} applied, {changes} acknowledged"
        if run := self.concurrent:
            history = HistoryReport.of("concurrent test", run.history, run.verdict)
            yield history.headline()
            yield from (f"    {line}" for line in history.details())
            yield f"    {counted(run.faults_applied, 'fault')} applied; slowest recovery {run.slowest_recovery:.1f} s"
            yield from (f"    {count:,} skipped: {reason}" for reason, count in Counter(run.skipped).items())
            yield from (f"    unavailable: {outage}" for outage in run.outages)

    def commands(self) -> Iterator[str]:
        """Yield the line that checks the saved history again, if there is one."""
        if self.history_file:
            yield f"Check the saved history with: {saved_history.check_command(self.history_file)}"

    def as_json(self) -> dict[str, Any]:
        """Return the counts, as docs/reference/conform.md describes them."""
        run = self.concurrent
        return {
            "profile": "strict" if self.guarantees.strict else "cluster",
            "faults_applied": self.faults_applied + (run.faults_applied if run else 0),
            "acknowledged": self.acknowledged + (run.acknowledged if run else 0),
            "concurrent": run
            and {
                **HistoryReport.of("", run.history, run.verdict).as_json(),
                "file": self.history_file and str(self.history_file),
                "faults_applied": run.faults_applied,
                "skipped": run.skipped,
                "outages": run.outages,
                "slowest_recovery": run.slowest_recovery,
            },
        }
