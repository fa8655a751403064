"""Benchmarks. `make bench` runs `figures()` of every module here."""

import os
import resource
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
NOT_RUN: list[str] = []
"""The comparisons that were left out. The last line of a run names them."""


class Figure(NamedTuple):
    """One measured value, with its bounds if it has any. bench/README.md gives their reasons."""

    name: str
    value: float
    unit: str
    at_most: float | None = None
    at_least: float | None = None

    @property
    def kept(self) -> bool:
        """Whether the value is within its bounds."""
        return (self.at_most is None or self.value <= self.at_most) and (
            self.at_least is None or self.value >= self.at_least
        )


def not_compared(peer: str, remedy: str) -> None:
    """Record that a comparison could not run."""
    NOT_RUN.append(peer)
    print(f"not compared with {peer}: {remedy}", file=sys.stderr)


class Cost(NamedTuple):
    """A command's wall and CPU seconds, including its children's."""

    seconds: float
    cpu_seconds: float


def cost_of(command: Sequence[str | os.PathLike[str]], runs: int = 5) -> Cost:
    """Run a command in the project root several times, and return the minimum times.

    Raises:
        subprocess.CalledProcessError: the command failed.
    """
    costs = []
    for _ in range(runs):
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        started = time.monotonic()
        subprocess.run(command, cwd=ROOT, check=True, stdin=subprocess.DEVNULL, capture_output=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        seconds = time.monotonic() - started
        costs.append(Cost(seconds, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime))
    return Cost(min(cost.seconds for cost in costs), min(cost.cpu_seconds for cost in costs))
