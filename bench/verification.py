"""The CPU time of `verify original` and of the full run, beside the full run of a release. It takes half an hour."""

import sys
from collections.abc import Iterator

from bench import Cost, Figure, cost_of
from bench._process import Command
from bench._release import BASELINE, python_of


def _verify(python: Command, *arguments: str) -> Cost:
    return cost_of([*python, "-m", "hammer2_oracle", "verify", *arguments], runs=1)


def figures() -> Iterator[Figure]:
    """Run each once, with the default number of jobs."""
    original = _verify([sys.executable], "original")
    yield Figure("verify original", original.cpu_seconds, "CPU-s")
    yield Figure("verify original, by the clock", original.seconds, "s")
    python = python_of(BASELINE)
    released = _verify(python) if python else None
    full = _verify([sys.executable])
    yield Figure("verify", full.cpu_seconds, "CPU-s")
    if released:
        yield Figure(f"verify of {BASELINE}", released.cpu_seconds, "CPU-s")
        yield Figure("verify original beside that", original.cpu_seconds / released.cpu_seconds, "times", at_most=0.75)
        yield Figure("verify beside that", full.cpu_seconds / released.cpu_seconds, "times", at_most=1.4)
