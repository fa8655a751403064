"""The source of a release, as a peer for benchmarks."""

import subprocess
import tarfile
from pathlib import Path

from bench import ROOT, not_compared


def unpack_release(release: str, directory: Path, *packages: str) -> bool:
    """Put these directories of a release's commit into a directory. Return False, and say so, if that is impossible."""
    archive = ["git", "-C", str(ROOT), "archive", "-o", str(directory / "release.tar"), release, *packages]
    if subprocess.run(archive, check=False, capture_output=True).returncode:
        not_compared(release, "the checkout lacks that commit")
        return False
    with tarfile.open(directory / "release.tar") as packed:
        packed.extractall(directory, filter="data")
    return True
