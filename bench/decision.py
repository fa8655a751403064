"""`check` on recorded calls, beside a bare JSON parser and an earlier release."""

import lzma
import sys
from collections.abc import Iterator

from bench import ROOT, Figure
from bench._process import side_by_side
from bench._release import beside_release
from bench.command_line import COMMAND

GOLDEN = "data/golden/resolve-public.jsonl.xz"
ROWS = 90_992
PARSE_ONLY = f"import json, lzma\nfor line in lzma.open({GOLDEN!r}): json.loads(line)"


def figures() -> Iterator[Figure]:
    """Measure with warm caches."""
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
