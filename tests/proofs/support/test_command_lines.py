"""Printed commands name the program so that the shell finds it from the present directory."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hammer2_proofs.support.command_lines import pasted, program, python
from tests.support.paths import TESTS

INSTALLED = Path(sys.executable).with_name("hammer2-cluster")
CHECK = "check --semantics repaired -"
ROW = '{"k":"a","m":2,"f":516,"p":0,"s":[[8,2,0]],"o":"ok","F":0,"e":0,"g":0}'


@pytest.fixture
def clone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Enter a directory that has a .venv, as a clone does, with .venv/bin not on PATH."""
    (tmp_path / ".venv").symlink_to(INSTALLED.parents[1])
    (tmp_path / "src").mkdir()
    monkeypatch.chdir(tmp_path)
    path = [entry for entry in os.environ["PATH"].split(":") if not (Path(entry) / INSTALLED.name).exists()]
    monkeypatch.setenv("PATH", ":".join(path))
    return tmp_path


def reproduction(command: str) -> str:
    """Return the "Reproduce with" command of a run that finds a difference."""
    finished = subprocess.run(
        ["/bin/bash", "-c", command], input=ROW, capture_output=True, text=True, check=False
    )  # fmt: skip
    assert finished.returncode == 1, finished.stderr
    return finished.stdout.splitlines()[-1].removeprefix("Reproduce with: ")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("directory", "started"),
    [
        (".", ".venv/bin/hammer2-cluster"),
        (".", "./.venv/bin/hammer2-cluster"),
        ("src", "../.venv/bin/hammer2-cluster"),
        (".", str(INSTALLED)),
        (".venv/bin", "./hammer2-cluster"),
    ],
)
@pytest.mark.usefixtures("clone")
def test_printed_command_names_the_program_as_it_was_invoked(directory: str, started: str) -> None:
    os.chdir(directory)
    line = reproduction(f"{started} {CHECK}")
    assert line.endswith(f"| {started} {CHECK}")
    assert reproduction(line) == line


@pytest.mark.slow
def test_printed_command_uses_the_bare_name_if_it_is_on_path(clone: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{clone}/.venv/bin:{os.environ['PATH']}")
    line = reproduction(f"hammer2-cluster {CHECK}")
    assert line.endswith(f"| hammer2-cluster {CHECK}")
    assert reproduction(line) == line


def test_script_prints_the_program_next_to_its_interpreter(clone: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["/some/where/bulk.py"])
    monkeypatch.setattr(sys, "executable", f"{clone}/.venv/bin/python")
    assert program() == ".venv/bin/hammer2-cluster"
    assert python() == ".venv/bin/python"
    assert pasted("resolve", "*slave:1") == ".venv/bin/hammer2-cluster resolve '*slave:1'"
    monkeypatch.chdir(TESTS)
    assert program() == f"{clone}/.venv/bin/hammer2-cluster"


def test_deleted_working_directory_does_not_crash(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    gone = tmp_path / "gone"
    gone.mkdir()
    monkeypatch.chdir(gone)
    gone.rmdir()
    monkeypatch.setattr(sys, "argv", [str(INSTALLED)])
    assert Path(program()).name == "hammer2-cluster"


@pytest.mark.slow
@pytest.mark.usefixtures("clone")
def test_usage_error_prints_a_runnable_help_command() -> None:
    finished = subprocess.run(
        [".venv/bin/hammer2-cluster", "resolve"], capture_output=True, text=True, check=False
    )  # fmt: skip
    assert finished.stderr.endswith("(see .venv/bin/hammer2-cluster resolve --help)\n")
