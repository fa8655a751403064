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
from bench._release import RELEASE, unpack_release

PACKAGES = ("spec", "impl", "proofs")
PROGRAM = """
import sys, time
from hammer2_proofs.stateful import programs
runs = [*map(getattr(programs, sys.argv[1]), range(40))]
began = time.process_time()
assert not any(it.failure() for it in runs)
print(sum(len(it.steps) for it in runs) / (time.process_time() - began))
"""
IDLE_SECONDS = 20


def _steps_per_second(root: Path, generator: str) -> float:
    paths = os.pathsep.join(str(root / it) for it in PACKAGES)
    environment = os.environ | {"ICONTRACT_SLOW": "1", "PYTHONPATH": paths}
    return float(subprocess.check_output([sys.executable, "-c", PROGRAM, generator], env=environment))


def _idle_percent(store: Path) -> float:
    with hammer2_cluster.open(store) as cluster:
        cluster.put("file", b"content")
        time.sleep(5)  # the search for damage that follows a change
        began = time.process_time()
        time.sleep(IDLE_SECONDS)
        return 100 * (time.process_time() - began) / IDLE_SECONDS


def figures() -> Iterator[Figure]:
    """Run the same random programs on both, and then those that use the network."""
    local = _steps_per_second(ROOT, "drawn")
    yield Figure("the release's random programs", local, "steps/CPU-s")
    yield Figure("random programs of all layouts", _steps_per_second(ROOT, "mixed"), "steps/CPU-s")
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        if unpack_release(directory, *PACKAGES):
            yield Figure(
                f"the first beside {RELEASE}", local / _steps_per_second(directory, "drawn"), "times", at_least=5
            )
        hammer2_cluster.create(directory / "store").close()
        yield Figure("an idle cluster on images", _idle_percent(directory / "store"), "% of a core", at_most=1)
        with served(directory / "served"):
            yield Figure(
                "an idle cluster on the network", _idle_percent(directory / "served"), "% of a core", at_most=1
            )
