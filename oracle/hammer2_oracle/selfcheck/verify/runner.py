"""Run verification steps in parallel and store their results for the claims ledger.

Each step runs in a child process, which a thread waits for. Its result is stored with hashes of its inputs. The
*ledger*, which the command ``claims`` shows, uses them to tell whether a result is still current, and ``verify
--changed`` to skip a step that has already passed.
"""

import sys
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from importlib.metadata import version

import click

from hammer2_cluster.core.program import NAME
from hammer2_oracle.selfcheck.claims import evidence
from hammer2_oracle.selfcheck.verify import process
from hammer2_oracle.selfcheck.verify.remote import run_on
from hammer2_oracle.selfcheck.verify.step import NEEDS_CHECKOUT, WORDS, Result, Step
from hammer2_oracle.terminal.restrictions import Restriction, is_most, restricted
from hammer2_oracle.terminal.status import ExitStatus, worst
from hammer2_proofs.support.dask_cluster import DaskCluster
from hammer2_proofs.support.progress import progress_display


@dataclass(frozen=True)
class Run:
    """The results of one invocation."""

    results: Sequence[Result]
    not_run: Mapping[Step, str]
    """Requested steps that did not run, with the reasons."""
    seconds: float
    left_out: Sequence[Step] = ()
    """Steps that ``--quick`` excluded."""
    chosen: Sequence[Restriction] = ()
    """The restrictions that the arguments impose."""

    @property
    def restrictions(self) -> list[Restriction]:
        """What the run left out, apart from the steps that make it undecided in any case."""
        missing = sum(reason == NEEDS_CHECKOUT for reason in self.not_run.values())
        requested = len(self.results) + len(self.not_run)
        what = f"{missing} of {requested} steps need a checkout"
        if is_most(missing, requested):
            return [*self.chosen, Restriction(what, "the names of the other steps", accepted=False)]
        return [*self.chosen, Restriction(what)] if missing else [*self.chosen]

    @property
    def status(self) -> ExitStatus:
        """The worst status. A missing step makes the run undecided, unless no installed package has that step."""
        complete = self.results and set(self.not_run.values()) <= {NEEDS_CHECKOUT}
        status = restricted(ExitStatus.AGREE if complete else ExitStatus.UNDECIDED, self.restrictions)
        return worst(*(result.status for result in self.results), status)

    @property
    def cpu_seconds(self) -> float:
        """The CPU time of all steps."""
        return sum(result.cpu_seconds for result in self.results)

    def passed(self, name: str) -> bool:
        """Return whether the named step ran and passed."""
        return any(result.step.name == name and result.status is ExitStatus.AGREE for result in self.results)


def run_steps(
    steps: Sequence[Step],
    jobs: int = 1,
    say: Callable[[Step, str], object] = lambda *_: None,
    *,
    keep: bool = False,
    cluster: DaskCluster | None = None,
    changed: bool = False,
) -> Run:
    """Run the steps until Ctrl-C, passing each line of their output to ``say``.

    ``keep`` stores the results for a release. ``changed`` reuses the result of each step that has passed on its inputs.
    """
    started = time.monotonic()
    stopper = process.Stopper()
    done: dict[Step, Result] = {}
    if changed:
        for step in steps:
            if result := _reused(step, keep=keep):
                done[step] = result
    runnable = [step for step in steps if not step.obstacle and step not in done]
    if jobs > 1:
        runnable.sort(key=lambda step: -step.cpu_budget)  # so that all jobs end at about the same time

    def perform(step: Step) -> Result | None:
        if stopper.interrupted:
            return None
        text = evidence.text_of(step.command)
        run = partial(run_on, cluster) if cluster and not step.needs_checkout else process.run
        result = run(step, stopper, lambda line: say(step, line))
        sources = evidence.sources_of(step.command)
        # If the inputs were edited during the run, the result is evidence for neither version.
        if evidence.text_of(step.command) == text and not stopper.interrupted:
            _store(result, sources, text, keep=keep)
        return result

    reused = len(done)
    click.echo(f"verify: running {len(runnable)} of {len(steps)} steps, {jobs} at a time", err=True)
    with stopper.listening(), progress_display("steps", len(runnable)) as update, ThreadPoolExecutor(jobs) as pool:
        for future in as_completed([pool.submit(perform, step) for step in runnable]):
            if result := future.result():
                done[result.step] = result
                print(f"[{len(done) - reused}/{len(runnable)}] {result.step.name}: {result.word}", file=sys.stderr)
                update(1)
    not_run = {step: step.obstacle or "interrupted" for step in steps if step not in done}
    return Run([done[step] for step in steps if step in done], not_run, time.monotonic() - started)


def _reused(step: Step, *, keep: bool) -> Result | None:
    if not step.reusable or (record := evidence.last_pass(step.name, step.command)) is None:
        return None
    if keep:
        evidence.write(record, evidence.KEPT)
    killed = {check: [*mutants] for check, mutants in record.noticed.items()}
    return Result(step, ExitStatus.AGREE, record.said, "", 0, 0, 0, killed, record.date)


def _store(result: Result, sources: str, text: str, *, keep: bool) -> None:
    step = result.step
    date = datetime.now(UTC).isoformat(timespec="seconds")
    record = evidence.Record(
        step.name,
        step.command,
        date,
        sources,
        WORDS[result.status],
        result.summary,
        round(result.cpu_seconds, 1),
        result.killed,
        evidence.environment(),
        text,
        version(NAME),
        evidence.commit() if keep else "",
    )
    if keep:
        evidence.write(record, evidence.KEPT)
    else:
        with suppress(OSError):  # without a writable cache, `claims` shows the step as not run
            evidence.write(record, evidence.LAST)
