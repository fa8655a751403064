"""The simulation with all contracts on, beside that of a release, and the CPU time of an idle cluster."""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import hammer2_cluster
from bench import ROOT, Figure
from bench._nodes import served
from bench._release import unpack_release

PACKAGES = ("spec", "impl", "proofs")
PROGRAM = """
import logging, time
from random import Random
from hammer2_proofs.stateful.programs import SMALL, Program  # the path that the release has too
logging.disable()
layouts = "local", "network", "mixed"
runs = [Program((3, 0, seed, layouts[seed % 3]), tuple(Random(seed).choices(SMALL, k=14))) for seed in range(30)]
began = time.process_time()
assert not any(run.failure() for run in runs)
print(sum(len(run.steps) for run in runs) / (time.process_time() - began))
"""
IDLE_SECONDS = 20

RELEASE = "4852325"


def _steps_per_second(root: Path) -> float:
    paths = os.pathsep.join(str(root / package) for package in PACKAGES)
    environment = os.environ | {"ICONTRACT_SLOW": "1", "PYTHONPATH": paths}
    return float(subprocess.check_output([sys.executable, "-c", PROGRAM], env=environment))


def _idle_percent(store: Path) -> float:
    with hammer2_cluster.open(store) as cluster:
        cluster.put("file", b"content")
        time.sleep(5)  # the search for damage that follows a change
        began = time.process_time()
        time.sleep(IDLE_SECONDS)
        return 100 * (time.process_time() - began) / IDLE_SECONDS


def figures() -> Iterator[Figure]:
    """Run the same random programs on both."""
    speed = _steps_per_second(ROOT)
    yield Figure("random programs of all layouts", speed, "steps/CPU-s")
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        if unpack_release(RELEASE, directory, *PACKAGES):
            yield Figure(f"the same beside {RELEASE}", speed / _steps_per_second(directory), "times", at_least=0.65)
        hammer2_cluster.create(directory / "store").close()
        yield Figure("an idle cluster on images", _idle_percent(directory / "store"), "% of a core", at_most=1)
        with served(directory / "served"):
            yield Figure(
                "an idle cluster on the network", _idle_percent(directory / "served"), "% of a core", at_most=1
            )
