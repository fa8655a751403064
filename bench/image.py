"""Time and memory of the image commands, including start-up."""

import tarfile
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from bench import ROOT, Figure
from bench._process import side_by_side, usage_of
from bench._release import beside_release
from bench._volume import write_volume
from bench.command_line import COMMAND


def figures() -> Iterator[Figure]:
    """Measure the samples, and volumes of many files."""
    yield from _samples()
    with TemporaryDirectory() as directory:
        yield from _many_files(Path(directory))


def _many_files(directory: Path) -> Iterator[Figure]:
    for name, files, snapshots in (("small", 30_000, 0), ("large", 300_000, 0), ("snapshots", 30_000, 40)):
        write_volume(directory / name, files, snapshots)
    small, large, shared = side_by_side(
        *((COMMAND, "image", "fsck", directory / size) for size in ("small", "large", "snapshots"))
    )
    yield Figure("image fsck of 30,000 files: time", small.cpu_seconds, "CPU-s")
    yield Figure("image fsck of 30,000 files: memory", small.megabytes, "MB", at_most=100)
    yield Figure("300,000 files against 30,000", large.cpu_seconds / small.cpu_seconds, "times", at_most=10)
    yield Figure("image fsck of 300,000 files: memory", large.megabytes, "MB", at_most=100)
    yield Figure("40 unchanged snapshots against none", shared.cpu_seconds / small.cpu_seconds, "times", at_most=2)
    fsck = "image", "fsck", directory / "small"
    yield from beside_release("image fsck of 30,000 files", *fsck, version="0.2.0", at_most=0.35)


def _samples() -> Iterator[Figure]:
    """Measure fsck of each image, and a comparison in which nearly every path differs."""
    with TemporaryDirectory() as directory:
        for packed in (ROOT / "tests/oracle/image/samples").glob("*.tar.xz"):
            with tarfile.open(packed) as archive:
                archive.extractall(directory, filter="data")
        images = {image.stem: image for image in Path(directory).iterdir()}
        checks = [
            usage_of(COMMAND, "image", "fsck", image, status=name.startswith("bad")) for name, image in images.items()
        ]
        comparison = usage_of(COMMAND, "image", "compare", images["mx1"], images["mx2"], status=1)
    for name, runs in ((f"image fsck, worst of {len(checks)}", checks), ("image compare of two", [comparison])):
        yield Figure(f"{name}: time", max(usage.cpu_seconds for usage in runs), "CPU-s", at_most=1)
        yield Figure(f"{name}: memory", max(usage.megabytes for usage in runs), "MB", at_most=100)
