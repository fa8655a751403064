"""The speed of replaying recorded operation traces, compared with only parsing them."""

import json
import lzma
import time
import timeit
from collections.abc import Callable, Iterator

from bench import ROOT, Figure
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.replay import check_trace

GOLDEN = "data/golden/traces-public.jsonl.xz"
EVERY = 4
STEPS_PER_CPU_SECOND = 5000


def cpu_seconds(function: Callable[[], object]) -> float:
    """Return the minimum CPU time of three calls."""
    return min(timeit.repeat(function, timer=time.process_time, repeat=3, number=1))


def figures() -> Iterator[Figure]:
    """Measure on every fourth public trace."""
    with lzma.open(ROOT / GOLDEN) as file:
        lines = file.read().splitlines()[::EVERY]
    traces = [decode(line) for line in lines]
    steps = sum(len(trace.steps) for trace in traces)
    replayed = steps / cpu_seconds(lambda: [check_trace(trace) for trace in traces])
    yield Figure("replay of operations", replayed, "steps/CPU-s", at_least=STEPS_PER_CPU_SECOND)
    read = steps / cpu_seconds(lambda: [check_trace(decode(line)) for line in lines])
    yield Figure("the same, reading the records too", read, "steps/CPU-s")
    parsed = steps / cpu_seconds(lambda: [json.loads(line) for line in lines])
    yield Figure("the same, compared with only parsing their JSON", parsed / read, "x slower")
