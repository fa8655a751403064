"""The commands for port authors work with only the packages of requirements-oracle.txt."""

import os
import pty
import shlex
import subprocess
import sys
from importlib import metadata

import pytest
from packaging.requirements import Requirement

from hammer2_proofs.support.optional import FULL_INSTALL_ONLY
from hammer2_proofs.support.paths import HOMES
from tests.project.test_packaging import PYPROJECT
from tests.support.paths import PORTS, ROOT

LINES = (ROOT / "requirements-oracle.txt").read_text().splitlines()
SMALL = [line for line in LINES if not line.startswith(("#", "-"))]
LIMIT_BYTES = 44_300_000
"""With bytecode for every module. The documented install compiles only those that a command imports."""
BYTECODE_FACTOR = 2.6
"""A source file and its bytecode together, relative to the source."""

PYTHON = shlex.quote(sys.executable)
COMMANDS = {
    "harness c-port-example": 0,
    "harness c-operations --source example_cluster.c": 0,
    f"conform --decision check --slots 1 --examples 2 --junit j.xml --html c.html "
    f"-- {PYTHON} {PORTS}/vote_port.py repaired": 1,
    f"conform --slots 0 -- {PYTHON} {PORTS}/faulty_port.py wrong": 1,
    f"replay divergences -- {PYTHON} {PORTS}/faulty_port.py wrong": 1,
    "check vectors.jsonl": 0,
    **{f"check --semantics upstream {path.name}": 0 for path in ROOT.glob("data/golden/*.xz")},
    **{f"findings {arguments}": 0 for arguments in ("", "--json", "Q01", "S01", "F03", "P01")},
    "store init s": 2,
    "image info vectors.jsonl": 2,
}
RUN_COMMANDS = """
import lzma, shlex, sys
from itertools import islice
from pathlib import Path
from click.testing import CliRunner
from hammer2_oracle.cli import main

for path in Path(sys.argv[1]).glob("*.xz"):
    with lzma.open(path) as records:
        Path(path.name).write_bytes(lzma.compress(b"".join(islice(records, 20))))
for line in sys.argv[2:]:
    done = CliRunner().invoke(main, shlex.split(line))
    print(done.exit_code, repr(done.stderr))
"""
SHOW_PROGRESS = """
from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.support import progress

progress.REDRAW_SECONDS = 0
with progress.progress_display("reading", 4) as update:
    update(1)
Screen().line("done", "bold")
"""


def test_each_dependency_is_in_the_small_install_or_named_when_it_is_missing():
    full = [*PYPROJECT["project"]["dependencies"], *PYPROJECT["project"]["optional-dependencies"]["provers"]]
    assert set(SMALL) <= set(full)
    assert {Requirement(requirement).name for requirement in full if requirement not in SMALL} == set(
        FULL_INSTALL_ONLY.values()
    )


@pytest.mark.slow
def test_the_small_install_stays_within_its_size():
    files = {path for root in (*HOMES, "data") for path in (ROOT / root).rglob("*")}
    pending = [Requirement(requirement) for requirement in SMALL]
    while pending:
        requirement = pending.pop()
        if requirement.marker is None or requirement.marker.evaluate({"extra": ""}):
            files |= {file.locate() for file in metadata.files(requirement.name)}
            pending += map(Requirement, metadata.requires(requirement.name) or ())
    sources = [file for file in files if file.is_file() and "__pycache__" not in file.parts]
    assert (
        sum(source.stat().st_size * (BYTECODE_FACTOR if source.suffix == ".py" else 1) for source in sources)
        < LIMIT_BYTES
    )


@pytest.mark.slow
def test_a_command_works_or_names_the_missing_package(small, tmp_path):
    vector = '{"k":"a","m":1,"f":5892,"p":1,"s":[[16,3,0],[6,2,0],[5,3,0]],"o":"ok","F":2,"e":0,"g":16132}\n'
    (tmp_path / "vectors.jsonl").write_text(vector * 501)  # enough for the compiled path
    command = [sys.executable, "-c", RUN_COMMANDS, ROOT / "data/golden", *COMMANDS]
    answers = subprocess.check_output(command, text=True, **small).splitlines()
    for (line, status), answer in zip(COMMANDS.items(), answers, strict=True):
        assert answer.startswith(f"{status} "), (line, answer)
        assert ("which is not installed" in answer) == (status == 2), (line, answer)


@pytest.mark.slow
def test_a_terminal_shows_progress_without_rich(small):
    ours, theirs = pty.openpty()
    with os.fdopen(ours, "rb", buffering=0) as terminal, os.fdopen(theirs, "wb") as output:
        subprocess.run([sys.executable, "-c", SHOW_PROGRESS], stdout=output, stderr=output, check=True, **small)
        shown = b""
        while b"done" not in shown:
            shown += terminal.read(4096)
    assert b"reading, 25%" in shown
