"""Run verification steps in parallel and store their results for the claims ledger.

Each step runs in a child process, when ``queue`` gives it a job. Its result is stored with hashes of its inputs. The
*ledger*, which the command ``claims`` shows, uses them to tell whether a result is still current, and ``verify
--changed`` to skip a step that has already passed.
"""

import sys
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from importlib.metadata import version
from threading import Lock
from typing import Final

import click

from hammer2_oracle.selfcheck.verify import evidence, process
from hammer2_oracle.selfcheck.verify.queue import JobQueue
from hammer2_oracle.selfcheck.verify.quick_checks import QuickChecks
from hammer2_oracle.selfcheck.verify.remote import run_on
from hammer2_oracle.selfcheck.verify.step import NEEDS_CHECKOUT, WORDS, Result, Step
from hammer2_oracle.terminal.restrictions import Restriction, is_most, restricted
from hammer2_proofs.common.dask_cluster import DaskCluster
from hammer2_proofs.support.broken_rule import BROKEN_RULE
from hammer2_proofs.support.command_lines import NAME
from hammer2_proofs.support.progress import REDRAW_SECONDS, progress_display
from hammer2_proofs.support.status import ExitStatus, worst
from hammer2_proofs.support.words import counted

NOT_KEPT: Final = "its pass was not stored, because its inputs were edited or the run was interrupted; run it again"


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
    repeated: Sequence[Result] = ()
    """The results of the steps that ``--changed`` would have skipped."""
    own_cpu_seconds: float = 0
    """The CPU time of `verify` itself, most of which goes into hashing the inputs of the steps."""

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
        """The CPU time of all steps, and of `verify` itself."""
        return self.own_cpu_seconds + sum(result.cpu_seconds for result in self.results)

    def passed(self, name: str) -> bool:
        """Return whether the whole step of that name ran and passed."""
        steps = (result.step for result in self.results if result.status is ExitStatus.AGREE)
        return any(step.name == name and not (step.is_narrowed or step.is_sample) for step in steps)


def run_steps(
    steps: Sequence[Step],
    jobs: int = 1,
    say: Callable[[Step, str], object] = lambda *_: None,
    *,
    keep: bool = False,
    cluster: DaskCluster | None = None,
    changed: bool = False,
    ends_at_a_failure: bool = False,
    announce: Callable[[Result, str], object] = lambda *_: None,
) -> Run:
    """Run the steps until Ctrl-C, passing each line of their output to ``say``.

    ``keep`` stores the results for a release. ``changed`` reuses the result of each step that has passed on its inputs.
    ``announce`` gets each result at once, with a count such as "3/9".
    """
    started = time.monotonic()
    cpu_at_start = time.process_time()
    stopper = process.Stopper()
    done: dict[Step, Result] = {}
    if changed:
        for step in steps:
            if result := _reused(step, keep=keep):
                done[step] = result
    runnable = [step for step in dict.fromkeys(steps) if not step.obstacle and step not in done]
    quick_checks = QuickChecks(runnable)
    queue = JobQueue(runnable, jobs, show_failure, quick_checks.note_sample)
    repeated: list[Result] = []
    ended: set[Step] = set()  # such a step keeps its job while its result is stored
    reused = len(done)
    announcing = Lock()

    def report(step: Step, result: Result) -> None:
        with announcing:
            done[step] = result
            announce(result, f"{len(done) - reused}/{len(runnable)}")
            quick_checks.note_end(step, has_passed=result.status is ExitStatus.AGREE)
            update(1)

    def store(result: Result, before: Mapping[str, object]) -> bool:
        if stopper.interrupted:
            return False
        if _reused(result.step, keep=False):
            repeated.append(result)
        return _store(result, before, keep=keep)

    def perform(step: Step) -> None:
        before = evidence.file_versions(step.inputs)
        if cluster and not step.needs_checkout:
            result = run_on(cluster, step, stopper, partial(say, step))
        else:
            result = process.run(step, stopper, partial(say, step), queue)
        with announcing:
            if stopper.is_settled:
                return
            if ends_at_a_failure and result.status is ExitStatus.DIFFER:
                stopper.settle()
        ended.add(step)
        is_stored = store(result, before)
        report(step, _as_kept(result, is_stored=is_stored) if keep else result)

    def perform_in_turn(step: Step) -> None:
        with queue.turn_of(step):
            if not (stopper.interrupted or stopper.is_settled):
                perform(step)

    def show_progress() -> None:
        names = ", ".join(step.name for step in queue.busy if step not in ended)
        work = f"now running {names}" if names else "storing results"
        with announcing:
            update(0, f"{work} ({counted(queue.started, 'task')} started so far)")

    share = "" if len(runnable) == len(steps) else f"{len(runnable)} of "
    click.echo(f"verify: running {share}{counted(len(steps), 'step')}, {counted(jobs, 'task')} at a time", err=True)
    threads = ThreadPoolExecutor(len(runnable) or 1)
    with stopper.listening(), progress_display("steps", len(runnable)) as update, threads:
        _await([threads.submit(perform_in_turn, step) for step in runnable], show_progress)
    cause = "another step has failed" if stopper.is_settled else "interrupted"
    not_run = {step: step.obstacle or cause for step in steps if step not in done}
    results = [done[step] for step in steps if step in done]
    own_cpu_seconds = time.process_time() - cpu_at_start
    return Run(results, not_run, time.monotonic() - started, repeated=repeated, own_cpu_seconds=own_cpu_seconds)


def show_failure(step: Step, rule: str) -> None:
    """Print the rule that a running step has found broken. Its counterexample follows when the step ends."""
    print(f"{step.name}: found a failure: {rule.removeprefix(BROKEN_RULE)}\n", end="", file=sys.stderr, flush=True)


def _await(futures: Sequence[Future[None]], show_progress: Callable[[], object]) -> None:
    while wait(futures, REDRAW_SECONDS).not_done:
        show_progress()
    for future in futures:
        future.result()


def _reused(step: Step, *, keep: bool) -> Result | None:
    record = evidence.last_pass(step.record_name, step.command, step.inputs) if step.reusable else None
    if record is None:
        return None
    if keep:  # the pass of an ordinary run has no commit, but its inputs are those of the present one
        evidence.write(record._replace(commit=record.commit or evidence.commit()), evidence.KEPT)
    killed = {check: [*mutants] for check, mutants in record.noticed.items()}
    return Result(step, ExitStatus.AGREE, record.said, "", 0, 0, 0, killed, record.date)


def _as_kept(result: Result, *, is_stored: bool) -> Result:
    """Return the result for a release, where a pass counts only if it is on record."""
    if is_stored or result.status is not ExitStatus.AGREE:
        return result
    return replace(result, status=ExitStatus.UNDECIDED, summary=NOT_KEPT)


def _store(result: Result, before: Mapping[str, object], *, keep: bool) -> bool:
    """Store a result, given the versions of the files at its start. Return False if its inputs have changed since."""
    step = result.step
    try:
        sources = evidence.sources_of(step.inputs)
    except FileNotFoundError:  # a file has been removed meanwhile
        return False
    if evidence.file_versions(step.inputs) != before:  # then the result is evidence for neither version
        return False
    date = datetime.now(UTC).isoformat(timespec="seconds")
    record = evidence.Record(
        step.record_name,
        step.command,
        date,
        sources,
        WORDS[result.status],
        result.summary,
        round(result.cpu_seconds, 1),
        result.killed,
        evidence.environment(),
        version(NAME),
        evidence.commit() if keep else "",
    )
    if keep:
        evidence.write(record, evidence.KEPT)
    else:
        with suppress(OSError):  # without a writable cache, `claims` shows the step as not run
            evidence.write(record, evidence.LAST)
    return True
