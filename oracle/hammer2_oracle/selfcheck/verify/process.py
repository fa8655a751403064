"""Run one verification step in its own process group, with limits and orderly interruption.

A step is one or more commands, its *parts*. The exit status gives the result, and the last line of output the summary.
That of a failed step is its first broken rule.
The main limit is on CPU time, so that a busy machine does not change the result. A step that is stopped or killed from
outside is undecided, while one that crashes has failed.
"""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from hammer2_oracle.selfcheck.verify import evidence
from hammer2_oracle.selfcheck.verify.queue import JobQueue
from hammer2_oracle.selfcheck.verify.refutation import first_refutation
from hammer2_oracle.selfcheck.verify.step import WORDS, Result, Step
from hammer2_oracle.terminal.restrictions import QUALIFIED
from hammer2_proofs.support.command_lines import NAME
from hammer2_proofs.support.jobs import QUEUE
from hammer2_proofs.support.options import CORES
from hammer2_proofs.support.progress import NO_PROGRESS
from hammer2_proofs.support.status import ExitStatus

LIMIT_FACTOR = 10
"""A process is stopped, undecided, after this many times the step's CPU budget."""
MINIMUM_SECONDS = 120
DEADLOCK_FACTOR = 50
"""A deadlocked step uses no CPU time. It is stopped after this many times its limit in wall-clock time."""
GRACE_SECONDS = 10
"""Time that an interrupted step gets to report its partial results."""
LIMITED = ("/bin/sh", "-c", 'ulimit -c 0; ulimit -S -t "$0" 2>/dev/null; exec "$@"')
"""Runs a command without core dumps, and with its first argument as the limit of CPU seconds."""
GUARDED = (
    "/bin/sh",
    "-c",
    'exec 3<&0 </dev/null; (trap "" INT TERM HUP; (read _ <&3; kill -9 0) &) >/dev/null 2>&1; exec "$@" 3<&-',
    "sh",
)
"""Leaves a shell in the group that kills it when standard input ends, as it does however this process dies."""
ENVIRONMENT = {"PYTHONUNBUFFERED": "1", "REQUIRE_TOOLS": "1", "PYTHONOPTIMIZE": "", CORES: "1", NO_PROGRESS: "1"}
"""Neither a skipped test nor a disabled assertion may pass, and further cores come only from the queue.

A line of progress could be taken for the summary.
"""
FROM_OUTSIDE = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT)
"""Signals that say nothing about the step, unlike those of a crash."""


class Running:
    """A step's process group."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.why = ""
        """Why it is being stopped, if it is."""
        self._process = process

    def stop(self, number: signal.Signals, why: str) -> None:
        """Send a signal and keep the reason."""
        self.why = why
        self.send(number)

    def send(self, number: signal.Signals) -> None:
        """Send a signal to the group."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self._process.pid, number)


class Stopper:
    """Ends running steps when their time is up, or on Ctrl-C or SIGTERM. A second signal kills them."""

    def __init__(self) -> None:
        self.running: list[Running] = []
        self.interrupted = False
        self.is_settled = False
        """Whether a failure has made the other steps needless."""

    @contextlib.contextmanager
    def listening(self) -> Iterator[None]:
        """Handle the signals that request termination."""
        numbers = (
            signal.SIGINT,
            signal.SIGTERM,
            *([] if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else [signal.SIGHUP]),
        )
        before = [signal.signal(number, self.interrupt) for number in numbers]
        try:
            yield
        finally:
            for number, handler in zip(numbers, before, strict=True):
                signal.signal(number, handler)

    @contextlib.contextmanager
    def watching(self, process: subprocess.Popen[str], seconds: float) -> Iterator[Running]:
        """Limit a process to so many seconds, and kill its leftover children."""
        running = Running(process)
        self.running.append(running)
        timer = threading.Timer(seconds, running.stop, (signal.SIGKILL, f"stopped after {seconds:.0f} s"))
        timer.start()
        if self.interrupted:
            running.stop(signal.SIGINT, "interrupted")
        if self.is_settled:
            running.send(signal.SIGKILL)
        try:
            yield running
        finally:
            timer.cancel()
            running.send(signal.SIGKILL)
            self.running.remove(running)

    def interrupt(self, _number: int, _frame: object) -> None:
        """Interrupt the running steps, and kill them after the grace period or on a second call."""
        for running in list(self.running):
            running.stop(signal.SIGKILL if self.interrupted else signal.SIGINT, "interrupted")
        self.interrupted = True
        timer = threading.Timer(GRACE_SECONDS, self._end)
        timer.daemon = True
        timer.start()

    def settle(self) -> None:
        """Kill the running steps, whose results are no longer needed."""
        self.is_settled = True
        self._end()

    def _end(self) -> None:
        for running in list(self.running):
            running.send(signal.SIGKILL)


def run(step: Step, stopper: Stopper, say: Callable[[str], object], queue: JobQueue | None = None) -> Result:
    """Run the parts of a step until one does not pass. ``say`` gets each line of their output.

    Without a queue, the step has one job.
    """
    results: list[Result] = []
    killed: dict[str, list[str]] = {}
    for part in step.parts:
        with queue.serving(step) if queue else contextlib.nullcontext() as connection:
            results.append(_run_part(part, stopper, say, killed, connection))
        if results[-1].status:
            break
    last = results[-1]
    return Result(
        step,
        last.status,
        summary=last.summary if last.status else "; ".join(result.summary for result in results),
        output="".join(result.output for result in results),
        seconds=sum(result.seconds for result in results),
        cpu_seconds=sum(result.cpu_seconds for result in results),
        memory=max(result.memory for result in results),
        killed=killed,
        last_part=last.step,
    )


def _options_for_the_record(step: Step) -> list[str]:
    """Make ``prove`` name each obligation, as the reports and stored results of a step do."""
    return ["--verbose"] if step.command[:2] == (NAME, "prove") and "--source" not in step.command else []


def _run_part(
    step: Step, stopper: Stopper, say: Callable[[str], object], killed: dict[str, list[str]], connection: int | None
) -> Result:
    started = time.monotonic()
    limit = max(LIMIT_FACTOR * step.cpu_budget, MINIMUM_SECONDS)
    process = subprocess.Popen(  # noqa: S603 - our own commands
        [*GUARDED, *LIMITED, str(limit), *step.argv, *_options_for_the_record(step)],
        cwd=step.directory,
        env=os.environ | ENVIRONMENT | {QUEUE: f"{os.getpid()} {connection}" if connection else ""},
        pass_fds=[connection] if connection else [],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        process_group=0,
    )
    summary = ""
    output = list[str]()
    with process, ThreadPoolExecutor(1) as pool, stopper.watching(process, DEADLOCK_FACTOR * limit) as running:
        ended = pool.submit(os.wait4, process.pid, 0)
        # The workers of a killed step would keep its output open.
        ended.add_done_callback(lambda _: running.send(signal.SIGKILL))
        for line in process.stdout or ():
            output.append(line)
            evidence.note(line, killed)
            if line.strip() and not line.startswith("Reproduce with:") and not running.why:
                # Restrictions qualify the line before them, which has the counts.
                summary = f"{summary}, {line.strip()}" if summary and line.startswith(QUALIFIED) else line.strip()
            say(line)
        _, wait_status, usage = ended.result()
        process.returncode = code = os.waitstatus_to_exitcode(wait_status)
    if running.why or code == -signal.SIGXCPU:
        status = ExitStatus.UNDECIDED
        remark = running.why or f"stopped after {limit} s of CPU time"
    elif -code in FROM_OUTSIDE:
        cause = ", perhaps for lack of memory" if code == -signal.SIGKILL else ""
        status = ExitStatus.UNDECIDED
        remark = f"killed by {signal.Signals(-code).name}{cause}"
    else:
        status, remark = (ExitStatus(code), "") if code in WORDS else (ExitStatus.DIFFER, f"ended with {code}")
    if status is ExitStatus.DIFFER and (refutation := first_refutation("".join(output))):
        summary = refutation.rule
    return Result(
        step,
        status,
        summary=": ".join(filter(None, [remark, summary])),
        output="".join(output),
        seconds=time.monotonic() - started,
        cpu_seconds=usage.ru_utime + usage.ru_stime,
        memory=usage.ru_maxrss * (1 if sys.platform == "darwin" else 1024),
        killed=killed,
    )
