"""The verdicts on the safety and the availability of a whole cluster.

*Safety* means that no answer was wrong, and *availability* that the cluster served when it had to. Both combine the
sequential scenarios with the concurrent test. A cluster that stores nothing or skips every fault gives no wrong answer
either, so such a run is undecided instead of passed.
"""

from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hammer2_oracle.conform.cluster import saved_history
from hammer2_oracle.conform.cluster.concurrent import ConcurrentResult
from hammer2_oracle.conform.cluster.scenario_checker import Guarantees
from hammer2_oracle.conform.cluster.scenarios import ScenarioJudgement
from hammer2_oracle.history.report import Report as HistoryReport
from hammer2_oracle.terminal.words import counted

PASSED, FAILED, UNDECIDED = "passed", "failed", "undecided"
STEPS = (
    *("put", "get", "remove", "reconnect", "resync", "status"),
    *("fail", "fail at flush", "fail at resync", "crash", "crash at flush", "crash at resync"),
)
"""The steps that need no capability."""


@dataclass
class ClusterReport:
    """Totals of the sequential scenarios, and the result of the concurrent test."""

    guarantees: Guarantees
    scenarios: int = 0
    faults_applied: int = 0
    acknowledged: int = 0
    stored: bool = False
    """Whether any put of a scenario was acknowledged."""
    unsafe: bool = False
    unavailable: bool = False
    concurrent: ConcurrentResult | None = None
    history_file: Path | None = None
    delayed_a_fault: bool = False
    performed: set[str] = field(default_factory=set)
    """The kinds of step that the cluster did not skip."""

    def note(self, judgement: ScenarioJudgement) -> None:
        """Count a scenario."""
        self.scenarios += 1
        self.faults_applied += judgement.faults_applied
        self.acknowledged += judgement.acknowledged
        self.delayed_a_fault |= judgement.delays_a_fault
        self.performed |= judgement.performed
        self.stored |= judgement.keeps_something
        self.unavailable |= judgement.unavailable
        self.unsafe |= judgement.breach is not None and not judgement.unavailable

    def unanswered_steps(self, capabilities: Collection[str]) -> list[str]:
        """Name the kinds of step that the scenarios never asked for, or that the cluster always skipped."""
        steps = [*STEPS, *{"replace"}.intersection(capabilities)] if self.scenarios else []
        return [step for step in steps if step not in self.performed]

    @property
    def inconclusive(self) -> str:
        """The reason why the absence of violations proves nothing, or the empty string."""
        if self.scenarios and not self.stored:
            return "no put was acknowledged, so safety was not tested"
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
        otherwise = PASSED if complete and not self.inconclusive else UNDECIDED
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
