"""A property that leaves the dialect gets its line, the cause and exit status 2."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

EXPLORE = (
    "reference/hammer2_models/replication/protocol/invariants.py",
    "the_focus_is_valid",
    "hammer2_oracle explore protocol",
)
RESOLVE = "spec/hammer2_spec/vote/properties.py", "the_past_plays_no_part"


@pytest.mark.long
@pytest.mark.parametrize(
    ("file", "function", "command", "statement"),
    [
        (*EXPLORE, "some = {1, 2}"),
        (*EXPLORE, "some = len({it.tid for it in s.clients})"),
        (*EXPLORE, "some = s.clients[0].no_such_field"),
        (*RESOLVE, "hammer2_oracle prove properties:_the_past", "some = [1]"),
        (*RESOLVE, "hammer2_proofs.original.decision.matrix --write", "some = [1]"),
        (
            "reference/hammer2_models/upstream/vote/check.py",
            "quorums_overlap",
            "hammer2_oracle prove --decision check quorums_overlap",
            "some = [1]",
        ),
    ],
)
def test_the_error_names_the_line(tmp_path, file, function, command, statement):
    home, package, *_ = file.split("/")
    shutil.copytree(ROOT / home / package, tmp_path / home / package, ignore=shutil.ignore_patterns("__pycache__"))
    path = tmp_path / file
    lines = path.read_text().splitlines()
    start = next(i for i, line in enumerate(lines) if line.startswith(f"def {function}("))
    body = next(i for i in range(start, len(lines)) if lines[i].endswith('"""')) + 1
    path.write_text("\n".join([*lines[:body], f"    {statement}", *lines[body:]]))
    words = [word.replace(":_", ": ") for word in command.split()]
    environment = os.environ | {"PYTHONPATH": str(tmp_path / home)}
    done = subprocess.run([sys.executable, "-m", *words], env=environment, capture_output=True, text=True, check=False)
    [line] = done.stderr.splitlines()
    assert done.returncode == 2
    assert f"outside the dialect: {path}:{body + 1}:" in line
