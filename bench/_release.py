"""The source of a release, as a peer for benchmarks."""

import subprocess
import tarfile
from pathlib import Path

from bench import ROOT, not_compared

RELEASE = "cda4b16"


def unpack_release(directory: Path, *packages: str) -> bool:
    """Put these directories of the release into a directory. Return False, and say so, if that is impossible."""
    archive = ["git", "-C", str(ROOT), "archive", "-o", str(directory / "release.tar"), RELEASE, *packages]
    if subprocess.run(archive, check=False, capture_output=True).returncode:
        not_compared(RELEASE, "the checkout lacks that commit")
        return False
    with tarfile.open(directory / "release.tar") as packed:
        packed.extractall(directory, filter="data")
    return True
