"""The CPU time of each call of the example real_disks, among a usual number of files and among ten times as many."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from bench import Figure
from hammer2_proofs.plain.disks.example import real_disks

USUAL = 100
FILE_BYTES = 100_000
LARGE_MIB = 32
ROUNDS = 15

CALLS: dict[str, Callable[[Any], object]] = {
    "put": lambda files: files.put("all/new", bytes(FILE_BYTES)),
    "get": lambda files: files.get("all/new"),
    "flush": lambda files: files.flush(),
    "mkdir": lambda files: files.mkdir("all/few"),
    "move of a file": lambda files: files.move("all/new", "all/few/new"),
    "list": lambda files: files.list("all/few"),
    "remove": lambda files: files.remove("all/few", recursive=True),
    "move of all files": lambda files: (files.move("all", "other"), files.move("other", "all")),
    "flush of that": lambda files: files.flush(),
    "heal without a mark": lambda files: files.heal(),
    "restart": lambda files: files.restart(),
}
"""In this order, they leave the files as they were."""


def cpu_seconds(call: Callable[..., object], *arguments: object) -> float:
    """Time a call, with the threads of the nodes."""
    began = time.process_time()
    call(*arguments)
    return time.process_time() - began


def filled(folder: Path, count: int) -> Any:  # noqa: ANN401 - the example is loaded from a folder
    """Return three images with so many files in one directory."""
    files = real_disks.Images.create(folder, size=256 << 20)
    files.mkdir("all")
    for number in range(count):
        files.put(f"all/{number}", os.urandom(FILE_BYTES))
    files.flush()
    return files


def figures() -> Iterator[Figure]:
    """The two sizes take turns."""
    with TemporaryDirectory() as home, ExitStack() as opened:
        both = [opened.enter_context(filled(Path(home, str(count)), count)) for count in (USUAL, 10 * USUAL)]
        times: dict[str, tuple[list[float], list[float]]] = {name: ([], []) for name in CALLS}
        for _ in range(ROUNDS):
            for size, files in enumerate(both):
                for name, call in CALLS.items():
                    times[name][size].append(cpu_seconds(call, files))
        for name, (usual, large) in times.items():
            yield Figure(f"real_disks: {name}, among {USUAL} files", 1000 * median(usual), "CPU-ms")
            yield Figure("the same among ten times as many", median(large) / median(usual), "x", at_most=2)

        usual_resync, large_resync = (cpu_seconds(files.resync, 0) for files in both)
        mebibytes = 10 * USUAL * FILE_BYTES / 2**20
        yield Figure("resync of a node that has all files", mebibytes / large_resync, "MiB/CPU-s")
        yield Figure("the same, beside a tenth of the files", large_resync / usual_resync, "x", at_most=15)
        Path(home, str(10 * USUAL), "0.img").unlink()
        both[1].replace(0)
        yield Figure("resync of a blank image", mebibytes / cpu_seconds(both[1].heal), "MiB/CPU-s")
        data = os.urandom(LARGE_MIB << 20)
        yield Figure(f"put of {LARGE_MIB} MiB", LARGE_MIB / cpu_seconds(both[0].put, "large", data), "MiB/CPU-s")
        yield Figure("get of it", LARGE_MIB / cpu_seconds(both[0].get, "large"), "MiB/CPU-s")
