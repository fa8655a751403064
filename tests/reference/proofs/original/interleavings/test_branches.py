"""The step `real-cluster` of `make verify` reaches the share of the branches that the manual states."""

import json
import re
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

STEP = """
from collections import Counter
from hammer2_proofs.original.interleavings.__main__ import STANDARD, OnCluster, sample_and_rest, subject_of

for part in STANDARD:
    if isinstance(part, OnCluster) and subject_of(part) == "original":
        for piece in sum(sample_and_rest(part), []):
            piece.run(Counter())
"""
FOLDERS = ("reference", "runners", "replication")


def measured_files(folder):
    """A new process has no cached results, which would hide branches."""
    (folder / "step.py").write_text(STEP)
    included = ",".join(f"*/hammer2_cluster/{name}/*" for name in FOLDERS)
    for arguments in (["run", "--branch", f"--include={included}", "step.py"], ["json"]):
        subprocess.run([sys.executable, "-m", "coverage", *arguments], cwd=folder, check=True)
    return json.loads((folder / "coverage.json").read_text())["files"]


def branches_in(files, folder):
    """Return the reached branches and all. The store's code counts only in the functions that the reference enters."""
    counted = [
        function["summary"]
        for path, file in files.items()
        if f"hammer2_cluster/{folder}/" in path and not path.endswith("reference/arguments.py")
        for function in file["functions"].values()
        if function["executed_lines"] or folder == "reference"
    ]
    return sum(each["covered_branches"] for each in counted), sum(each["num_branches"] for each in counted)


@pytest.mark.long
@pytest.mark.timeout(3600)  # tracing makes the step about three times slower
def test_the_manual_states_the_share_of_the_branches_that_are_reached(tmp_path):
    manual = (ROOT / "docs/explanation/interleavings.md").read_text()
    stated = {
        folder: int(share) for folder, share in re.findall(r"^\| `([\w/]+)/` \|.* (\d+)% \|", manual, re.MULTILINE)
    }
    files = measured_files(tmp_path)
    counts = {folder: branches_in(files, folder) for folder in FOLDERS}
    assert all(100 * reached >= stated[folder] * total > 0 for folder, (reached, total) in counts.items()), counts
