"""The code of a release, as a peer for benchmarks."""

import atexit
import compileall
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path

from bench import ROOT, Figure, not_compared
from bench._process import Command, side_by_side
from hammer2_proofs.support.paths import HOMES

COMMITS = {
    "0.2.0": "cda4b16",
    "0.6.0": "d5ebfae",
    "0.8.0": "60f7fa0",
    "0.9.0": "32d4cb0",
    "0.11.0": "ef6ff98",
    "0.12.0": "086ab12",
}
BASELINE = "0.6.0"
"""It stays when a new version is released, so that small losses cannot add up unnoticed."""
MOST_TIMES_BASELINE = 1.2


@cache
def python_of(version: str) -> Command | None:
    """Return the command of a Python that imports a release. Return None, and say so, if the checkout lacks it."""
    directory = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, directory)
    archive = ["git", "-C", str(ROOT), "archive", "-o", str(directory / "release.tar"), COMMITS[version]]
    if subprocess.run(archive, check=False, capture_output=True).returncode:
        not_compared(version, f"the checkout lacks the commit {COMMITS[version]}")
        return None
    with tarfile.open(directory / "release.tar") as packed:
        packed.extractall(directory, filter="data")
    paths = [str(directory / package) for package in HOMES if (directory / package).is_dir()]
    for path in paths:
        compileall.compile_dir(path, quiet=1)
    return "env", f"PYTHONPATH={os.pathsep.join(paths)}", sys.executable


def checkout_of(version: str) -> Path:
    """Return a new checkout of a release, with its own tools installed and its tests compiled."""
    directory = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, directory)
    for command in (
        ["git", "clone", "--quiet", "--no-checkout", str(ROOT), "."],
        ["git", "checkout", "--quiet", COMMITS[version]],
        ["make", "test", "ARGS=--collect-only", f"PYTHON={sys.executable}"],
    ):
        subprocess.run(command, cwd=directory, check=True, stdout=subprocess.DEVNULL)
    return directory


def pythons(version: str = BASELINE) -> list[Command]:
    """Return the command of a Python with the checkout's code, and then that of a release if it is available."""
    released = python_of(version)
    return [(sys.executable,), released] if released else [(sys.executable,)]


def compared(
    name: str, costs: Sequence[float], version: str = BASELINE, at_most: float = MOST_TIMES_BASELINE
) -> Iterator[Figure]:
    """Yield the ratio of the CPU times that ``pythons`` took, unless the release was missing."""
    own, *released = costs
    for cost in released:
        yield Figure(f"{name}: CPU time beside {version}", own / cost, "times", at_most=at_most)


def beside_release(
    name: str, *arguments: str | Path, version: str = BASELINE, at_most: float = MOST_TIMES_BASELINE
) -> Iterator[Figure]:
    """Compare the CPU time of a command line that changes no file with the same in a release."""
    runs = side_by_side(*((*python, "-m", "hammer2_oracle", *arguments) for python in pythons(version)), rounds=3)
    return compared(name, [run.cpu_seconds for run in runs], version, at_most)
