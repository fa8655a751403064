"""The simulation with all contracts on, and an idle cluster, each beside that of a release."""

import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import hammer2_cluster
from bench import Figure
from bench._nodes import served
from bench._process import side_by_side
from bench._release import compared, pythons
from hammer2_proofs.store.stateful.programs import SMALL

SIMULATION = f"""
import logging, time
from random import Random
from hammer2_proofs.store.stateful.programs import Program
logging.disable()
steps = {SMALL!r}
layouts = "local", "network", "mixed"
runs = [Program((3, 0, seed, layouts[seed % 3]), tuple(Random(seed).choices(steps, k=14))) for seed in range(30)]
began = time.process_time()
assert not any(run.failure() for run in runs)
print((time.process_time() - began) / sum(len(run.steps) for run in runs))
"""
"""Prints the CPU-seconds per step. Both versions get the steps of the checkout."""

IDLE_CLUSTER = """
import sys, time, hammer2_cluster
SECONDS = 20
with hammer2_cluster.open(sys.argv[1]) as cluster:
    cluster.put("file", b"content")
    time.sleep(5)  # the search for damage that follows a change
    began = time.process_time()
    time.sleep(SECONDS)
    print(100 * (time.process_time() - began) / SECONDS)
"""
"""Prints the percentage of a core that it takes."""


def _simulation() -> Iterator[Figure]:
    runs = side_by_side(*(("env", "ICONTRACT_SLOW=1", *python, "-c", SIMULATION) for python in pythons()))
    seconds = [float(run.output) for run in runs]
    yield Figure("random programs of all layouts", 1 / seconds[0], "steps/CPU-s")
    yield from compared("a step of those programs", seconds)


def _idle(name: str, *, is_served: bool) -> Iterator[Figure]:
    with ExitStack() as stack:
        commands = []
        for python in pythons():
            store = Path(stack.enter_context(tempfile.TemporaryDirectory()), "store")
            if is_served:
                stack.enter_context(served(store))
            else:
                hammer2_cluster.create(store).close()
            commands.append((*python, "-c", IDLE_CLUSTER, store))
        percents = [float(run.output) for run in side_by_side(*commands)]
    yield Figure(name, percents[0], "% of a core")
    yield from compared(name, percents, at_most=1.5)


def figures() -> Iterator[Figure]:
    """Run the same programs on both versions."""
    yield from _simulation()
    yield from _idle("an idle cluster on images", is_served=False)
    yield from _idle("an idle cluster on the network", is_served=True)
