"""Decisions and operations that an implementation is asked over a pipe and judged for, beside bare pipes."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from itertools import islice
from pathlib import Path
from typing import NamedTuple

import msgspec

from bench import ROOT, Figure
from hammer2_oracle.conform import campaigns
from hammer2_oracle.conform.examination import BATCH, Examination
from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.messages import ASKED, PROTOCOL, Answered, Introduction, RunResolve, Started, question
from hammer2_oracle.conform.operation_case import OperationCase
from hammer2_oracle.conform.operation_questions import DRAWERS, fault_free_cases
from hammer2_oracle.conform.operations import judge_performance
from hammer2_oracle.conform.report import Report
from hammer2_oracle.conform.run import Plan, run_conformance
from hammer2_spec.semantics import REPAIRED

DECISIONS_PER_SECOND = 20_000
PLAN = Plan(slots=3, lives=0)
BUILD = 'cc -O2 -I oracle/hammer2_oracle/harnesses -o "$0" tests/ports/port.c $(pkg-config --cflags --libs json-c) >&2'


OPERATIONS_PER_SECOND = 2_000
PROGRAMS = 300
TAPE = """
import sys
said = open(sys.argv[1], "rb").read().splitlines(keepends=True)
for line in said:
    sys.stdin.buffer.readline()
    sys.stdout.buffer.write(line)
    sys.stdout.buffer.flush()
sys.stdin.buffer.readline()
"""
"""An implementation that is fast enough: it has its answers ready, and does not even look at what it is asked."""


def figures() -> Iterator[Figure]:
    """Measure both."""
    yield from decisions()
    yield from operations()


class Spent(NamedTuple):
    """CPU seconds, which are the same on a busy machine."""

    here: float
    started: float
    """By the processes that were started, and have ended."""


def spent(work: Callable[[], object]) -> Spent:
    """What some work takes."""
    before = os.times()
    work()
    now = os.times()
    here, started = (
        now[i] + now[i + 1] - before[i] - before[i + 1] for i in (0, 2)
    )  # user and system, of this process, then of its children
    return Spent(here, started)


def operations() -> Iterator[Figure]:
    """Measure on operations of the repaired semantics, each call of theirs a question and an answer.

    Whoever asks and whoever answers take turns. The operations are drawn meanwhile, by DRAWERS other processes.
    """
    asked: list[OperationCase] = []
    drawing = spent(lambda: asked.extend(fault_free_cases(REPAIRED, PROGRAMS)))
    yield Figure(
        f"conform, operations drawn by {DRAWERS} processes",
        DRAWERS * len(asked) / drawing.here,
        "steps/s",
        at_least=OPERATIONS_PER_SECOND,
    )
    with tempfile.TemporaryDirectory() as directory:
        tape = Path(directory) / "tape"
        tape.write_bytes(b"".join(said_of(asked)))
        command = [sys.executable, "-c", TAPE, str(tape)]
        asking = sum(spent(lambda: ask(asked, command)))
        yield Figure("the same, asked and judged", len(asked) / asking, "steps/s", at_least=OPERATIONS_PER_SECOND)
        yield Figure("the same, all of it on two cores", 2 * len(asked) / (drawing.here + asking), "steps/s")
        bare = sum(spent(lambda: through_bare_pipes(command, tape.read_bytes().count(b"\n"))))
        yield Figure("the same, beside bare pipes", asking / bare, "x slower")


def ask(asked: Iterable[OperationCase], command: Sequence[str]) -> None:
    """Ask and judge them."""
    with closing(Examination(command, 60, stride=1)) as examination:
        standings = {judge_performance(performance, examination).standing for performance in asked}
        examination.stop()
    if standings != {CaseResult.AGREES}:
        raise AssertionError(standings)


def through_bare_pipes(command: Sequence[str], lines: int) -> None:
    """Have as many lines said as there are, and look at none."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as bare:
        assert bare.stdin  # noqa: S101 - for the type checker
        assert bare.stdout  # noqa: S101 - for the type checker
        for _ in range(lines):
            bare.stdin.write(b"{}\n")
            bare.stdin.flush()
            bare.stdout.readline()


def said_of(asked: Sequence[OperationCase]) -> Iterator[bytes]:
    """What a right implementation says, line by line."""
    encode = msgspec.json.Encoder().encode
    yield encode(Started(Introduction(PROTOCOL, "tape", "none", "1", ["operations"], "repaired"))) + b"\n"
    for run, performance in enumerate(asked, 1):
        for call in performance.calls:
            fields = {name: getattr(call, name) for name in call.__struct_fields__ if name != "fx"}
            yield encode(Answered(run, call=ASKED[type(call)](**fields))) + b"\n"
        yield encode(Answered(run, result=performance.expected)) + b"\n"


def decisions() -> Iterator[Figure]:
    """Measure on all clusters of up to three members; nothing where the port cannot be built."""
    with tempfile.TemporaryDirectory() as directory:
        port = Path(directory) / "port"
        if subprocess.run(["sh", "-c", BUILD, str(port)], cwd=ROOT, check=False, capture_output=True).returncode:
            print("bench: conform is not measured: it takes a C compiler and json-c", file=sys.stderr)
            return
        reports: list[Report] = []
        seconds = max(spent(lambda: reports.append(run_conformance([str(port)], PLAN))))  # both work at the same time
    [report] = reports
    decisions = report.tally.counts.total()
    if report.tally.counts[CaseResult.AGREES] != decisions:
        raise AssertionError(report.sentence)
    yield Figure("conform, a port in C", decisions / seconds, "decisions/s", at_least=DECISIONS_PER_SECOND)
    yield Figure("the same, beside a bare pipe", seconds / max(spent(through_cat)), "x slower")


def through_cat() -> None:
    """The same questions pass through a process that only copies them."""
    questions = map(question, campaigns.small(PLAN.slots))
    encode, decode = msgspec.json.Encoder().encode, msgspec.json.Decoder(RunResolve).decode
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as cat:
        assert cat.stdin  # noqa: S101 - for the type checker
        assert cat.stdout  # noqa: S101 - for the type checker
        while batch := list(islice(questions, BATCH)):
            cat.stdin.write(encode(RunResolve(1, batch)) + b"\n")
            cat.stdin.flush()
            decode(cat.stdout.readline())
