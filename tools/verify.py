"""Run every check of the project, one after another, and sum them up in one table: `make verify`.

A step is a command of its own that ends with exit status 0 (holds), 1 (refuted), 2 (bad usage or input) or
3 (undecided), and whose last line on standard output says what came of it. To add a check, add a line to STEPS,
or to DEEP_STEPS when it takes too long for every day, or to NIGHTLY_STEPS when it takes hours.

What came of each is kept for the ledger of claims, with the mutants of which a line says "noticed by CHECK: MUTANT".
"""

import contextlib
import dataclasses
import json
import os
import shlex
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from queue import SimpleQueue
from typing import NamedTuple, TextIO

import click
from rich.console import Console
from rich.table import Table
from rich.text import Text

from hammer2_oracle.claims import evidence
from hammer2_oracle.claims.evidence import Record

ROOT = Path(__file__).resolve().parent.parent

PASSED, FAILED, BROKEN, UNDECIDED = 0, 1, 2, 3
WORDS = {PASSED: "passed", FAILED: "failed", BROKEN: "broken", UNDECIDED: "undecided"}
STYLES = {PASSED: "green", FAILED: "red", BROKEN: "red", UNDECIDED: "yellow"}
WORST_FIRST = (BROKEN, FAILED, UNDECIDED, PASSED)

PATIENCE = 10  # a step is stopped, undecided, after this many times its CPU budget in real time,
MINIMUM_SECONDS = 60  # but not before that
GRACE_SECONDS = 10  # what an interrupted step gets to say what it had found by then


class Step(NamedTuple):
    """One check: its name, a command of `.venv`, and the CPU seconds that it may take on two cores."""

    name: str
    command: tuple[str, ...]
    cpu_budget: int

    @property
    def program(self) -> Path:
        """The program that the command starts, beside the Python that runs this."""
        return Path(sys.executable).with_name(self.command[0])

    @property
    def shown(self) -> str:
        """The command as one pastes it into a shell at the root of the project."""
        program = self.program
        shown = program.relative_to(ROOT) if program.is_relative_to(ROOT) else program
        return shlex.join([str(shown), *self.command[1:]])


PYTEST = ("python", "-m", "pytest", "-q")
CHECK = ("hammer2-cluster", "check", "--records")
STEPS: tuple[Step, ...] = (
    Step("recorded-calls", (*CHECK, "90992", "data/golden/resolve-public.jsonl.xz"), 5),
    Step("recorded-traces", (*CHECK, "3120", "data/golden/traces-public.jsonl.xz"), 5),
    Step("every-small-configuration", ("python", "-m", "hammer2_proofs.decision.enumeration"), 45),
    Step("proofs", ("hammer2-cluster", "prove", "equivalence", "induction", "counting", "sizes", "completeness"), 110),
    Step("properties", ("python", "-m", "hammer2_proofs.decision.matrix"), 60),
    Step("teeth", ("hammer2-cluster", "prove", "--teeth"), 90),
    Step("operations", ("python", "-m", "hammer2_proofs.operations"), 110),
    Step("contracts", ("python", "tools/contracts.py"), 45),
    Step("calibration", ("python", "-m", "hammer2_proofs.protocol.verification", "calibration"), 8),
    Step("protocol", ("python", "-m", "hammer2_proofs.protocol.verification", "protocol", "tree"), 180),
    Step("schedules", ("python", "-m", "hammer2_proofs.schedules"), 120),
    Step(
        "tested-claims",
        (*PYTEST, "-n", "auto", "-m", "claims and not hypothesis", "--ignore", "tests/cluster/test_service.py"),
        120,
    ),
)

STORE_TESTS = [
    "tests/cluster/filesystem/test_crash.py",
    "tests/cluster/filesystem/test_damage.py",
    "tests/oracle/store/test_kills.py",
    "tests/stateful/test_store_commands.py",
    "tests/stateful/test_store_model.py",
    "tests/stateful/test_stored_beside_model.py",
]
"""Crashes, kills, corruption and state machines: under this profile more of everything."""

TEETH = ("python", "-m", "hammer2_proofs.protocol.mutation")
VECTORS = ("hammer2-cluster", "vectors", "--out", "build/vectors", "--strength")
DEEP_STEPS: tuple[Step, ...] = (
    Step("operations-deep", ("python", "-m", "hammer2_proofs.operations", "2", "1"), 300),
    Step("protocol-findings", ("python", "-m", "hammer2_proofs.protocol.ablations", "--again"), 400),
    Step("needs", ("python", "tools/needs.py", "--check"), 300),
    Step("protocol-decisions", ("python", "-m", "hammer2_proofs.protocol.decisions"), 300),
    Step("protocol-proofs", ("hammer2-cluster", "prove", "protocol"), 150),
    Step("protocol-deep", ("python", "-m", "hammer2_proofs.protocol.verification", "--deep"), 900),
    Step("contracts-teeth", ("python", "tools/mutate_contracts.py", "--most", "12"), 240),
    Step("protocol-teeth", (*TEETH, "protocol", "--sample", "120", "--seed", "1"), 300),
    Step("tree-teeth", (*TEETH, "tree", "--least", "80"), 200),
    Step("every-configuration-deep", ("python", "-m", "hammer2_proofs.decision.enumeration", "--deep"), 400),
    Step("store", (*PYTEST, "--hypothesis-profile=fuzz", *STORE_TESTS), 1000),
    Step("vectors-teeth", (*VECTORS, "--every", "10", "--least", "75"), 120),
    Step("claims-teeth", ("python", "tools/mutate_claims.py"), 200),
    Step("failures-teeth", ("python", "tools/mutate_store.py", "--of", "failures", "--sample", "120"), 1200),
)

NIGHTLY = (*PYTEST, "--hypothesis-profile=nightly")
OPERATIONS = ("python", "tools/mutate_operations.py")
SCHEDULES = ("python", "-m", "hammer2_proofs.schedules", "--jobs", "2")
NIGHTLY_STEPS: tuple[Step, ...] = (
    Step("schedules-complete", (*SCHEDULES, "--seconds", "3000", "--complete"), 3600),
    Step("schedules-deep", (*SCHEDULES, "--deep"), 5700),
    Step("schedules-teeth", ("python", "-m", "hammer2_proofs.schedules.ablation"), 2400),
    Step("survivors", ("python", "tools/hunt_survivors.py", "--seconds", "2", "--days", "50"), 3600),
    Step("operations-teeth", (*OPERATIONS, "properties", "--sample", "300"), 1500),
    Step("replay-teeth", (*OPERATIONS, "replay", "--sample", "300"), 1500),
    Step("days", (*NIGHTLY, "-n", "auto", "tests/stateful/test_cluster_machine.py"), 12000),
    Step("hostile-day", (*NIGHTLY, "tests/cluster/test_service.py"), 900),
    Step("vectors-all-mutants", (*VECTORS, "--least", "75"), 1500),
    Step("failures-all-mutants", ("python", "tools/mutate_store.py", "--of", "failures"), 20000),
)

LEDGER = Step("claims", ("python", "tools/claims.py", "--check"), 2)
"""The last of every run: a claim that nothing checks is a failure."""


@dataclasses.dataclass(frozen=True)
class Result:
    """What came of one step; `memory` is that of its largest process, in bytes."""

    name: str
    command: str
    status: int
    said: str
    seconds: float
    cpu_seconds: float
    cpu_budget: int
    memory: int
    noticed: dict[str, list[str]]
    """For each check that noticed mutants, which."""

    @property
    def over_budget(self) -> bool:
        """Whether the step took more CPU time than it may."""
        return self.cpu_seconds > self.cpu_budget


class Running:
    """A step's process, with all that it has started."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.why = ""
        """Why it is being stopped, if it is."""
        self._process = process

    def stop(self, number: signal.Signals, why: str) -> None:
        """Send a signal and keep the reason."""
        self.why = why
        self.send(number)

    def send(self, number: signal.Signals) -> None:
        """Send a signal to all of it."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, number)


class Stopper:
    """Ends running steps when their time is up, or on Ctrl-C or SIGTERM; a second one does not wait any longer."""

    def __init__(self) -> None:
        self.running: list[Running] = []
        self.interrupted = False

    @contextlib.contextmanager
    def listening(self) -> Iterator[None]:
        """Take the signals that mean: come to an end."""
        numbers = (signal.SIGINT, signal.SIGTERM)
        before = [signal.signal(number, self.interrupt) for number in numbers]
        try:
            yield
        finally:
            for number, handler in zip(numbers, before, strict=True):
                signal.signal(number, handler)

    @contextlib.contextmanager
    def watching(self, process: subprocess.Popen[str], seconds: float) -> Iterator[Running]:
        """Give a process that many seconds, and end what it leaves running."""
        running = Running(process)
        self.running.append(running)
        timer = threading.Timer(seconds, running.stop, (signal.SIGKILL, f"stopped after {seconds:.0f} s"))
        timer.start()
        if self.interrupted:
            running.stop(signal.SIGINT, "interrupted")
        try:
            yield running
        finally:
            timer.cancel()
            running.send(signal.SIGKILL)
            self.running.remove(running)

    def interrupt(self, _number: int, _frame: object) -> None:
        """Let the running steps come to an end within the seconds of grace, or at once when asked again."""
        for running in list(self.running):
            running.stop(signal.SIGKILL if self.interrupted else signal.SIGINT, "interrupted")
        self.interrupted = True
        timer = threading.Timer(GRACE_SECONDS, self._end)
        timer.daemon = True
        timer.start()

    def _end(self) -> None:
        for running in list(self.running):
            running.send(signal.SIGKILL)


def run(step: Step, stopper: Stopper, say: Callable[[str], object]) -> Result:
    """Run one step and pass on its output, line by line."""
    started = time.monotonic()
    process = subprocess.Popen(
        [step.program, *step.command[1:]],
        cwd=ROOT,
        env=os.environ | {"PYTHONUNBUFFERED": "1"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        text=True,
        errors="replace",
        process_group=0,
    )
    said, noticed = "", dict[str, list[str]]()
    with stopper.watching(process, max(PATIENCE * step.cpu_budget, MINIMUM_SECONDS)) as running:
        assert process.stdout is not None
        with process.stdout as lines:
            for line in lines:
                say(line)
                evidence.note(line, noticed)
                if line.strip() and not line.startswith("Reproduce with:"):
                    said = line.strip()
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # not reaped: the group's number is still its own
    _, wait_status, usage = os.wait4(process.pid, 0)
    process.returncode = status = os.waitstatus_to_exitcode(wait_status)
    remarks = [running.why, "" if running.why or status in WORDS else f"ended with {status}", said]
    return Result(
        name=step.name,
        command=step.shown,
        status=UNDECIDED if running.why else status if status in WORDS else FAILED,
        said=": ".join(filter(None, remarks)),
        seconds=time.monotonic() - started,
        cpu_seconds=usage.ru_utime + usage.ru_stime,
        cpu_budget=step.cpu_budget,
        memory=usage.ru_maxrss * (1 if sys.platform == "darwin" else 1024),
        noticed=noticed,
    )


def keep(step: Step, result: Result, sources: str, directory: Path) -> None:
    """Keep what came of a step there, unless its sources have changed meanwhile: nobody knows what it speaks of."""
    if evidence.sources_of(step.command) == sources:
        date = datetime.now(UTC).isoformat(timespec="seconds")
        outcome, cpu_seconds = WORDS[result.status], round(result.cpu_seconds, 1)
        evidence.write(
            Record(step.name, step.command, date, sources, outcome, result.said, cpu_seconds, result.noticed), directory
        )


def run_all(steps: Sequence[Step], console: Console, jobs: int, directory: Path) -> list[Result]:
    """Run the steps, so many at once, up to an interrupt, and keep there what came of each.

    What they print comes in their order.
    """
    results: list[Result] = []
    stopper = Stopper()

    def perform(step: Step, lines: "SimpleQueue[str | None]") -> Result | None:
        try:
            if stopper.interrupted:
                return None
            lines.put(step.shown)
            sources = evidence.sources_of(step.command)
            result = run(step, stopper, lines.put)
            keep(step, result, sources, directory)
            return result
        finally:
            lines.put(None)

    with stopper.listening(), ThreadPoolExecutor(jobs) as pool:
        printed: list[SimpleQueue[str | None]] = [SimpleQueue() for _ in steps]
        begun = [pool.submit(perform, step, lines) for step, lines in zip(steps, printed, strict=True)]
        for number, (step, lines, result) in enumerate(zip(steps, printed, begun, strict=True), start=1):
            if (command := lines.get()) is None:
                break
            console.rule(f"{number}/{len(steps)}  {step.name}", align="left")
            console.print(command, style="dim", markup=False, highlight=False, soft_wrap=True)
            for line in iter(lines.get, None):
                print(line, end="", flush=True)
            if (ended := result.result()) is not None:
                results.append(ended)
    return results


def worst(statuses: Iterable[int]) -> int:
    """Return the exit status that stands for all of them; nothing at all is bad usage, not success."""
    present = set(statuses)
    return next((status for status in WORST_FIRST if status in present), BROKEN)


def duration(seconds: float) -> str:
    """Write a duration with its units: 4.2 s, 3 min 07 s."""
    return f"{seconds:.1f} s" if seconds < 60 else f"{seconds // 60:.0f} min {seconds % 60:02.0f} s"


def table_of(results: Sequence[Result], not_run: Sequence[Step]) -> Table:
    """Sum up: one row for each step, those that were not run included."""
    table = Table(box=None, pad_edge=False, header_style="bold")
    table.add_column("step", no_wrap=True)
    table.add_column("result", no_wrap=True)
    table.add_column("time", justify="right", no_wrap=True)
    table.add_column("CPU of budget", justify="right", no_wrap=True)
    table.add_column("memory", justify="right", no_wrap=True)
    table.add_column("what it said", overflow="fold")
    for result in results:
        cpu = f"{duration(result.cpu_seconds)} of {result.cpu_budget} s"
        table.add_row(
            result.name,
            Text(WORDS[result.status], STYLES[result.status]),
            duration(result.seconds),
            Text(cpu, "yellow" if result.over_budget else ""),
            f"{result.memory / 2**20:.0f} MiB",
            Text(result.said),
        )
    for step in not_run:
        table.add_row(step.name, Text("not run", "yellow"), "", f"- of {step.cpu_budget} s", "", "")
    return table


def count(statuses: Sequence[int], not_run: int) -> str:
    """Say how many steps ended how: 5 passed, 1 failed, 2 not run."""
    counts = [(statuses.count(status), word) for status, word in WORDS.items()] + [(not_run, "not run")]
    return ", ".join(f"{number} {word}" for number, word in counts if number)


def selected(steps: Sequence[Step], names: Sequence[str]) -> list[Step]:
    """Return the named steps, all of them when none is named."""
    known = [step.name for step in steps]
    for name in names:
        if name not in known:
            raise click.UsageError(f"no step is called {name!r}; there are: {', '.join(known)}")
    return [step for step in steps if step.name in names or not names]


def verify(steps: Sequence[Step], report: TextIO | None, console: Console, jobs: int = 1, *, kept: bool = False) -> int:
    """Run the steps, sum them up, write the report if one is wanted, and return the worst exit status.

    kept: what came of each is kept where git has it.
    """
    started = time.monotonic()
    results = run_all(steps, console, jobs, evidence.KEPT if kept else evidence.LAST)
    not_run = steps[len(results) :]
    status = worst([result.status for result in results] + [UNDECIDED] * len(not_run))
    seconds, cpu_seconds = time.monotonic() - started, sum(result.cpu_seconds for result in results)

    console.rule("summary", align="left")
    console.print(table_of(results, not_run))
    if late := [result.name for result in results if result.over_budget]:
        why = "; steps at once slow each other down" if jobs > 1 else ""
        console.print(f"Over their CPU budgets{why}: {', '.join(late)}", style="yellow", highlight=False)
    for result in results:
        if result.status != PASSED:
            console.print(f"Reproduce with: {result.command}", markup=False, highlight=False, soft_wrap=True)
    said = count([result.status for result in results], len(not_run))
    took = f"{duration(seconds)} ({duration(cpu_seconds)} CPU of {sum(step.cpu_budget for step in steps)} s)"
    console.print(f"verify: {said} in {took}", style="bold", highlight=False)
    if report:
        document = {
            "status": status,
            "seconds": seconds,
            "cpu_seconds": cpu_seconds,
            "steps": [dataclasses.asdict(result) | {"over_budget": result.over_budget} for result in results],
            "not_run": [step.name for step in not_run],
        }
        report.write(json.dumps(document, indent=2) + "\n")
    return status


@click.command()
@click.argument("names", metavar="[STEP]...", nargs=-1)
@click.option("--deep", is_flag=True, help="The steps to larger bounds too (about an hour).")
@click.option("--nightly", is_flag=True, help="Those that take hours as well.")
@click.option("--list", "list_only", is_flag=True, help="Show the steps and their commands, run nothing.")
@click.option("--jobs", type=click.IntRange(min=1), default=1, help="Steps at once; some of the deeper use all cores.")
@click.option("--json", "report", type=click.File("w", lazy=False), help="Write a report there.")
@click.option("--keep", "kept", is_flag=True, help=f"Keep what comes of each in {evidence.KEPT}, for git.")
def main(
    names: Sequence[str], deep: bool, nightly: bool, list_only: bool, jobs: int, report: TextIO | None, kept: bool
) -> None:
    """Run every check, or only the named ones; the exit status is the worst of theirs."""
    known = (*STEPS, *DEEP_STEPS * (deep or nightly), *NIGHTLY_STEPS * nightly, LEDGER)
    steps = selected(known, names)
    if list_only:
        for step in steps:
            print(f"{step.name:24} {step.cpu_budget:>5} CPU-s  {step.shown}")
        return
    console = Console(width=None if sys.stdout.isatty() else 120)
    sys.exit(verify(steps, report, console, jobs, kept=kept))


if __name__ == "__main__":
    main()
