"""The decision in CPython and in machine code, and `check` against a bare JSON parser."""

import lzma
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import islice

from bench import ROOT, Figure
from bench._process import side_by_side
from bench._release import beside_release
from bench.command_line import COMMAND
from hammer2_cluster.original.resolve import resolve
from hammer2_oracle.decision.kind import KIND
from hammer2_proofs.original.decision.enumeration import compare
from hammer2_proofs.original.decision.kernel import decide_all
from hammer2_spec.original.decision.configuration import Configuration
from hammer2_spec.original.semantics import REPAIRED, SEED, Semantics

GOLDEN = "data/golden/resolve-public.jsonl.xz"
ROWS = 90_992
PARSE_ONLY = f"import json, lzma\nfor line in lzma.open({GOLDEN!r}): json.loads(line)"
SAMPLE = 20_000
KINDS_OF_FIRST_SLOT = 20


def cpu_seconds(function: Callable[[], object], runs: int = 3) -> float:
    """Return the minimum CPU time of a call."""
    times = []
    for _ in range(runs):
        started = time.process_time()
        function()
        times.append(time.process_time() - started)
    return min(times)


def count_of_search(semantics: Semantics) -> int:
    """Enumerate part of the four-slot configurations, and return their number."""
    found = islice(compare(4, (0, 1), semantics), KINDS_OF_FIRST_SLOT)
    return sum(count for count in found if isinstance(count, int))


def figures() -> Iterator[Figure]:
    """Measure with warm caches."""
    yield from _checking()
    yield from _deciding()


def _checking() -> Iterator[Figure]:
    markers = {"check": b"\n", "collect": b'"collect"'}
    recordings = {name: f"data/golden/{name}-public.jsonl.xz" for name in markers}
    checks = ((COMMAND, "check", "--semantics=upstream", recording) for recording in (GOLDEN, *recordings.values()))
    runs = side_by_side((sys.executable, "-c", PARSE_ONLY), *checks, rounds=3)
    parse, check, *others = (run.cpu_seconds for run in runs)
    yield Figure(f"check of {ROWS:,} recorded calls of resolve", check, "CPU-s")
    yield Figure("the same, beside a process that only parses the JSON", check / parse, "x")
    yield from beside_release("the same", "check", GOLDEN)
    for (name, marker), seconds in zip(markers.items(), others, strict=True):
        calls = lzma.decompress((ROOT / recordings[name]).read_bytes()).count(marker)
        yield Figure(f"time per recorded {name}, beside resolve", seconds / calls / (check / ROWS), "x", at_most=2)


def _deciding() -> Iterator[Figure]:
    with lzma.open(ROOT / GOLDEN) as file:
        configurations: list[Configuration] = [KIND.decode(line).configuration for line in islice(file, SAMPLE)]
    interpreted = SAMPLE / cpu_seconds(lambda: [resolve(*configuration, SEED) for configuration in configurations])
    yield Figure("resolve by CPython", interpreted, "calls/CPU-s")
    decide_all(configurations[:1], SEED)
    converted = SAMPLE / cpu_seconds(lambda: decide_all(configurations, SEED))
    yield Figure("resolve in machine code, conversion from Python included", converted, "calls/CPU-s")
    yield Figure("the same, beside CPython", converted / interpreted, "x")

    for name, semantics in (("seed", SEED), ("repaired", REPAIRED)):
        search = partial(count_of_search, semantics)
        count = search()
        rate = 2 * count / cpu_seconds(search, runs=2)
        yield Figure(f"exhaustive search, decision and naive reference, {name}", rate, "calls/CPU-s")
        yield Figure("the same, beside CPython", rate / interpreted, "x")
