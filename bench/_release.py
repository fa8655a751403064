"""The source of a release, as a peer for benchmarks."""

import subprocess
import sys
import tarfile
from pathlib import Path

from bench import ROOT

RELEASE = "cda4b16"


def unpack_release(directory: Path, *packages: str) -> bool:
    """Put these directories of the release into a directory. Return False, and say so, if that is impossible."""
    archive = ["git", "-C", str(ROOT), "archive", "-o", str(directory / "release.tar"), RELEASE, *packages]
    if subprocess.run(archive, check=False, capture_output=True).returncode:
        print(f"skipped the comparison with {RELEASE}: the checkout lacks that commit", file=sys.stderr)
        return False
    with tarfile.open(directory / "release.tar") as packed:
        packed.extractall(directory, filter="data")
    return True
