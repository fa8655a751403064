"""Time and memory of the image commands on the sparse 8 GB samples, including start-up."""

import tarfile
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from bench import ROOT, Figure
from bench._process import usage_of
from bench.command_line import COMMAND


def figures() -> Iterator[Figure]:
    """Measure fsck of each image, and a comparison in which nearly every path differs."""
    with TemporaryDirectory() as directory:
        for packed in (ROOT / "tests/oracle/image/samples").glob("*.tar.xz"):
            with tarfile.open(packed) as archive:
                archive.extractall(directory, filter="data")
        images = {it.stem: it for it in Path(directory).iterdir()}
        checks = [usage_of(COMMAND, "image", "fsck", it, status=name.startswith("bad")) for name, it in images.items()]
        comparison = usage_of(COMMAND, "image", "compare", images["mx1"], images["mx2"], status=1)
    for name, runs in ((f"image fsck, worst of {len(checks)}", checks), ("image compare of two", [comparison])):
        yield Figure(f"{name}: time", max(it.cpu_seconds for it in runs), "CPU-s", at_most=1)
        yield Figure(f"{name}: memory", max(it.megabytes for it in runs), "MB", at_most=100)
