"""`make verify`, `make verify-quick` and `make test` beside 0.11.0, and the first one's pieces. It takes 15 minutes."""

import heapq
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

import psutil

from bench import ROOT, Figure
from bench._process import Command
from bench._release import checkout_of, pythons

PEER = "0.11.0"
QUICK_CHECKS_PASSED = "the quick checks have passed"
SAMPLE_SECONDS = 0.2


class Measured(NamedTuple):
    """The CPU seconds of a run with one job."""

    steps: dict[str, float]
    own: float
    """Of `verify` itself, which stores the results."""
    pieces: list[float]
    """Of each other process, in the order of their start."""
    quick_end: float
    """The share of the wall time that had passed when the quick checks ended."""

    @property
    def total(self) -> float:
        """The CPU seconds of all processes."""
        return sum(self.steps.values()) + self.own


def measure(python: Command) -> Measured:
    """Run `verify original`, and sample its processes. Raise CalledProcessError unless it passes."""
    used: dict[psutil.Process, float] = {}
    started = quick_end = time.monotonic()
    with tempfile.TemporaryDirectory() as directory:
        log, report = Path(directory, "log"), Path(directory, "report.json")
        command = [*python, "-m", "hammer2_oracle", "verify", "original", "--jobs=1", f"--json={report}"]
        with log.open("w") as output, subprocess.Popen(command, cwd=ROOT, stdout=output, stderr=output) as child:
            verify = psutil.Process(child.pid)
            while child.poll() is None:
                with suppress(psutil.NoSuchProcess):
                    for process in (verify, *verify.children(recursive=True)):
                        times = process.cpu_times()
                        used[process] = times.user + times.system
                if QUICK_CHECKS_PASSED not in log.read_text():
                    quick_end = time.monotonic()
                time.sleep(SAMPLE_SECONDS)
        if child.returncode:
            raise subprocess.CalledProcessError(child.returncode, command, stderr=log.read_text())
        steps = {step["name"]: step["cpu_seconds"] for step in json.loads(report.read_text())["steps"]}
    own = used.pop(verify)
    return Measured(steps, own, [*used.values()], (quick_end - started) / (time.monotonic() - started))


def _cpu_seconds_of(checkout: Path, target: str) -> float:
    """Run a target of make. Raise CalledProcessError unless it passes."""
    command = ["make", "-C", str(checkout), target, "ARGS="]  # it would inherit those of `make bench`
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr) as child:
        _, status, usage = os.wait4(child.pid, 0)
    if status:
        raise subprocess.CalledProcessError(os.waitstatus_to_exitcode(status), command)
    return usage.ru_utime + usage.ru_stime


def _duration(pieces: Sequence[float], cores: int) -> float:
    """Return the end of the last piece, if each in turn takes the first free core."""
    ends = [0.0] * cores
    for seconds in pieces:
        heapq.heapreplace(ends, ends[0] + seconds)
    return max(ends)


def figures() -> Iterator[Figure]:
    """Run both versions at the same time, because the speed of a shared machine changes."""
    with ThreadPoolExecutor() as pool:
        present, *peers = pool.map(measure, pythons(PEER))
    print("CPU-seconds of the pieces:", *(f"{seconds:.1f}" for seconds in present.pieces), file=sys.stderr)
    yield Figure("verify original", present.total, "CPU-s")
    for peer in peers:
        yield Figure(f"beside {PEER}", present.total / peer.total, "times", at_most=1.1)
        yield Figure(f"storing the results ({present.own:.0f} CPU-s) beside {PEER}", present.own / peer.own, "times")
        for name, seconds in present.steps.items():
            if name in peer.steps:
                yield Figure(f"{name} ({seconds:.0f} CPU-s) beside {PEER}", seconds / peer.steps[name], "times")
    yield Figure("the longest piece", 100 * max(present.pieces) / present.total, "% of the CPU", at_most=8)
    yield Figure("the end of the quick checks", 100 * present.quick_end, "% of the run", at_most=33.3)
    for cores in (4, 8, 16):
        yield Figure(f"on {cores} cores, computed", _duration([present.own, *present.pieces], cores), "s")
    for target, at_most in ("verify-quick", 0.6), ("test", 1.1):
        with ThreadPoolExecutor() as pool:
            checkouts = [ROOT, *(checkout_of(PEER) for _ in peers)]
            own, *released = pool.map(partial(_cpu_seconds_of, target=target), checkouts)
        for seconds in released:
            yield Figure(f"make {target} ({own:.0f} CPU-s) beside {PEER}", own / seconds, "times", at_most=at_most)
