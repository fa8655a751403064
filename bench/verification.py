"""The CPU time of `verify original` and of the full run, beside the full run of a release. It takes half an hour."""

import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from bench import ROOT, Cost, Figure, cost_of
from bench._release import unpack_release

RELEASE = "d5ebfae"
PACKAGES = ("spec", "impl", "proofs", "oracle")


def _verify(root: Path, *arguments: str) -> Cost:
    paths = os.pathsep.join(str(root / package) for package in PACKAGES)
    return cost_of(["env", f"PYTHONPATH={paths}", sys.executable, "-m", "hammer2_oracle", "verify", *arguments], runs=1)


def figures() -> Iterator[Figure]:
    """Run each once, with the default number of jobs."""
    original = _verify(ROOT, "original")
    yield Figure("verify original", original.cpu_seconds, "CPU-s")
    yield Figure("verify original, by the clock", original.seconds, "s")
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        released = _verify(directory) if unpack_release(RELEASE, directory) else None
    full = _verify(ROOT)
    yield Figure("verify", full.cpu_seconds, "CPU-s")
    if released:
        yield Figure(f"verify of {RELEASE}", released.cpu_seconds, "CPU-s")
        yield Figure("verify original beside that", original.cpu_seconds / released.cpu_seconds, "times", at_most=0.3)
        yield Figure("verify beside that", full.cpu_seconds / released.cpu_seconds, "times", at_most=1.4)
