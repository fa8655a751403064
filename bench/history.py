"""The linearizability checker: growth with length, and the public histories.

HAMMER2_HISTORIES names the directory with public.tar.xz.
"""

import json
import os
import re
import statistics
import tarfile
import time
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from bench import Figure, not_compared
from bench._process import side_by_side, usage_of
from bench.command_line import COMMAND
from hammer2_oracle.history import check_history
from hammer2_oracle.history.simulation import simulate

RECORDED_PORCUPINE_SECONDS = 2.4
"""Porcupine 55508eb2 on the same files, with Go 1.26 and one thread, on the two-core development machine."""


def figures() -> Iterator[Figure]:
    """Measure simulated histories, and the public ones if they are available."""
    for clients in (5, 50):
        short = statistics.mean(_seconds(10_000, clients) for _ in range(10))  # one short run varies too much
        long = _seconds(100_000, clients)
        yield Figure(f"history of 100,000 operations, {clients} clients, 5% timeouts", long, "CPU-s")
        yield Figure(f"100,000 operations against 10,000, {clients} clients", long / short, "times", at_most=15)
    yield from _formats()
    if source := os.environ.get("HAMMER2_HISTORIES"):
        with TemporaryDirectory() as directory, tarfile.open(Path(source, "public.tar.xz")) as archive:
            archive.extractall(directory, filter="data")
            yield from _public(Path(directory))
    else:
        not_compared("the public histories", "HAMMER2_HISTORIES is not set")


def _formats() -> Iterator[Figure]:
    """Check one history with Jepsen's fields as JSON Lines and as EDN."""
    events = simulate(1, 50_000).events()
    for index, event in enumerate(events):
        event.update(time=index * 1009, index=index, **({"error": "no match"} if event["type"] == "fail" else {}))
    text = "".join(json.dumps(logged) + "\n" for logged in events)
    with TemporaryDirectory() as directory:
        Path(directory, "json").write_text(text)
        Path(directory, "edn").write_text(re.sub(r'"(\w+)":?', r":\1", text).replace("null", "nil"))
        as_json, as_edn = side_by_side(
            *((COMMAND, "check", "--failed-cas=compared", Path(directory, suffix)) for suffix in ("json", "edn")),
            rounds=3,
        )
    yield Figure("100,000 events as JSON Lines", as_json.cpu_seconds, "CPU-s")
    yield Figure("the same as EDN, against JSON Lines", as_edn.cpu_seconds / as_json.cpu_seconds, "times", at_most=2.5)


def _seconds(length: int, clients: int) -> float:
    history = simulate(1, length, clients, timeouts=0.05)
    started = time.process_time()
    if not check_history(history).linearizable:
        raise AssertionError("a linearizable history was not accepted")
    return time.process_time() - started


def _public(directory: Path) -> Iterator[Figure]:
    expected = json.loads((directory / "expected.json").read_text())
    files = [directory / name for name in expected]
    name = f"{len(expected)} public histories"
    ours = usage_of(COMMAND, "check", "--json", *files, status=1)
    if [history["linearizable"] for history in json.loads(ours.output)["histories"]] != list(expected.values()):
        raise AssertionError("a public history got the wrong verdict")
    yield Figure(f"{name}: time", ours.cpu_seconds, "CPU-s", at_most=RECORDED_PORCUPINE_SECONDS)
    yield Figure(f"{name}: memory", ours.megabytes, "MB", at_most=500)
