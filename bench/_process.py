"""Measure the CPU time and peak memory of commands."""

import os
import signal
import statistics
import subprocess
import sys
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import NamedTuple

from bench import ROOT

Command = Sequence[str | os.PathLike[str]]

# A child inherits its parent's peak memory, so a small launcher starts the command.
LAUNCHER = """import os, sys
if hasattr(os, "sched_setaffinity"):
    os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
_, status, usage = os.wait4(os.spawnvp(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss, file=sys.stderr)
sys.exit(os.waitstatus_to_exitcode(status))"""
POLL_SECONDS = 0.05


class Usage(NamedTuple):
    """The cost and output of a run."""

    cpu_seconds: float
    megabytes: float
    output: str


def usage_of(*command: str | os.PathLike[str], status: int = 0) -> Usage:
    """Return the median of three runs. Raise CalledProcessError unless each ends with the status."""
    return side_by_side(command, rounds=3, status=status)[0]


def side_by_side(*commands: Command, rounds: int = 1, status: int = 0) -> list[Usage]:
    """Run commands at the same time on one core, and return the median run of each.

    A shared machine changes its speed within seconds, so the times of consecutive runs cannot be compared. These
    commands take turns every few milliseconds. Each is repeated until the slowest has ended ``rounds`` times, so none
    runs alone. Raise CalledProcessError unless each run ends with the status.
    """
    runs: list[list[Usage]] = [[] for _ in commands]
    is_over = threading.Event()

    def repeat(command: Command, own_runs: list[Usage]) -> None:
        try:
            while min(map(len, runs)) < rounds and (usage := _run(command, status, is_over)):
                own_runs.append(usage)
        finally:
            is_over.set()

    with ThreadPoolExecutor(len(commands)) as pool:
        try:
            [*pool.map(repeat, commands, runs)]
        finally:
            is_over.set()  # Ctrl-C does not reach the commands, which have sessions of their own
    return [statistics.median_low(own_runs) for own_runs in runs]  # a first run may have filled caches


def _run(command: Command, status: int, is_over: threading.Event) -> Usage | None:
    """Run a command, or kill it and return None once the measurement is over."""
    launcher = [sys.executable, "-Sc", LAUNCHER, *command]
    pipe = subprocess.PIPE
    with subprocess.Popen(
        launcher, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe, text=True, start_new_session=True
    ) as process:
        while not is_over.is_set():
            with suppress(subprocess.TimeoutExpired):
                output, errors = process.communicate(timeout=POLL_SECONDS)
                if process.returncode != status:
                    raise subprocess.CalledProcessError(process.returncode, command, stderr=errors)
                seconds, peak = map(float, errors.split()[-2:])
                return Usage(seconds, peak / (2**20 if sys.platform == "darwin" else 2**10), output)
        os.killpg(process.pid, signal.SIGKILL)
    return None
