"""make in a fresh clone: a clear error for an unsuitable Python, and `.venv` created when needed."""

import importlib.util
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

import environment
from hammer2_oracle.cli import COMMANDS
from tests.support.paths import ROOT

TARGETS = ["verify", "verify-deep", "test", "lint", "format", "pages", "docs", "fuzz", "bench", "lock"]


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    """Return a directory with what make needs before there is a `.venv`."""
    for name in ("Makefile", "pyproject.toml", "requirements-dev.lock", "tools"):
        copy = shutil.copytree if (ROOT / name).is_dir() else shutil.copy
        copy(ROOT / name, tmp_path / name)
    return tmp_path


def script(path: Path, text: str) -> Path:
    """Write an executable shell script."""
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


def make(directory: Path, *arguments: str, path: Path | None = None) -> subprocess.CompletedProcess[str]:
    """Run make in a directory, as from a shell: the make that runs these tests is not its parent."""
    inherited = {name: value for name, value in os.environ.items() if name not in {"MAKEFLAGS", "MAKELEVEL", "PYTHON"}}
    search = f"{path}{os.pathsep}{inherited['PATH']}" if path else inherited["PATH"]
    command = ["make", *arguments]
    return subprocess.run(
        command, cwd=directory, env=inherited | {"PATH": search}, capture_output=True, text=True, check=False
    )


def python_with_version(version: str) -> str:
    """Return a script that runs Python but reports another version."""
    numbers = tuple(int(part) for part in version.split("."))
    pretend = (
        f"import sys, platform; sys.version_info = {numbers}; platform.python_version = lambda: {version!r}; "
        "exec(sys.argv[2])"
    )
    return f'exec "{sys.executable}" -c "{pretend}" "$@"'


def test_make_enables_bytecode_caching_despite_the_environment(clone: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    python = script(clone / "bin" / "python3", 'echo "told: <$PYTHONDONTWRITEBYTECODE>"')
    assert "told: <>" in make(clone, "environment", f"PYTHON={python}").stdout


@pytest.mark.slow
@pytest.mark.parametrize("target", TARGETS)
def test_a_python_that_is_too_old_gets_one_clear_line(clone: Path, target: str) -> None:
    old = script(clone / "bin" / "python3.9", python_with_version("3.9.18"))
    finished = make(clone, target, f"PYTHON={old}")
    assert finished.returncode == 2
    assert finished.stdout == ""
    assert finished.stderr.count("\n") == 1
    assert f'needs Python 3.11 or newer, and "{old}" is Python 3.9.18: try make PYTHON=' in finished.stderr
    assert not (clone / ".venv").exists()


def test_a_missing_python_gets_one_clear_line(clone: Path) -> None:
    finished = make(clone, "test", "PYTHON=no-such-python")
    assert (finished.returncode, finished.stdout) == (2, "")
    assert finished.stderr.count("\n") == 1
    assert 'needs Python 3.11 or newer, and "no-such-python" is not there' in finished.stderr


def test_python3_is_the_default_interpreter(clone: Path) -> None:
    script(clone / "bin" / "python3", python_with_version("3.10.2"))
    finished = make(clone, "test", path=clone / "bin")
    assert 'and "python3" is Python 3.10.2' in finished.stderr


def test_the_python_in_a_broken_environment_is_not_used(clone: Path) -> None:
    broken = clone / ".venv" / "bin" / "python"
    broken.parent.mkdir(parents=True)
    broken.symlink_to("/nonexistent/python3.11")
    script(clone / "bin" / "python3", python_with_version("3.10.2"))
    assert 'and "python3" is Python 3.10.2' in make(clone, "test", path=clone / "bin").stderr


def test_help_needs_no_python_and_names_every_target(clone: Path) -> None:
    finished = make(clone, "PYTHON=no-such-python")
    assert finished.returncode == 0
    for target in TARGETS:
        assert f"make {target} " in finished.stdout


@pytest.mark.parametrize("target", TARGETS)
def test_every_program_that_a_target_runs_exists(target: str) -> None:
    dry = make(ROOT, "--dry-run", target, f"PYTHON={sys.executable}").stdout
    steps = [line for line in dry.splitlines() if line.startswith(".venv/bin/")]
    assert steps, f"make {target} runs nothing"
    for step in steps:
        program, *words = step.split()
        if program == ".venv/bin/hammer2-cluster":
            assert words[0] in COMMANDS, step
        if program != ".venv/bin/python":
            assert Path(sys.executable).with_name(Path(program).name).exists(), step
            continue
        module = words[1] if words[0] == "-m" else None
        assert importlib.util.find_spec(module) if module else (ROOT / words[0]).exists(), step


@pytest.fixture
def commands(clone: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Record the commands that would create the environment in a copy of the project."""
    ran: list[str] = []

    def pretend(command: list[str | Path], **_: object) -> None:
        ran.append(" ".join(str(part) for part in command))
        if "venv" in command:
            (clone / ".venv").mkdir(exist_ok=True)

    monkeypatch.setattr(subprocess, "run", pretend)
    monkeypatch.setattr(environment, "ROOT", clone)
    monkeypatch.setattr(environment, "ENVIRONMENT", clone / ".venv")
    monkeypatch.setattr(environment, "STAMP", clone / ".venv" / "stamp")
    monkeypatch.setattr(environment, "LOCK_FILE", clone / "requirements-dev.lock")
    return ran


def kinds(commands: list[str]) -> list[str]:
    """Summarize each command in one word."""
    words = {"venv --clear": "make", "--require-hashes": "install", "--editable": "link"}
    return [next(word for part, word in words.items() if part in command) for command in commands]


def test_a_missing_environment_is_made_and_a_current_one_left_alone(commands: list[str]) -> None:
    assert environment.main() == 0
    assert kinds(commands) == ["make", "install", "link"]
    commands.clear()
    assert environment.main() == 0
    assert commands == []


@pytest.mark.parametrize("name", ["requirements-dev.lock", "pyproject.toml"])
def test_a_dependency_change_updates_the_environment(commands: list[str], clone: Path, name: str) -> None:
    environment.main()
    commands.clear()
    with (clone / name).open("a") as file:
        file.write("# changed\n")
    environment.main()
    assert kinds(commands) == ["install", "link"]


def change_python(_: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "version_info", (3, 99, 0))


def remove_stamp(clone: Path, _: pytest.MonkeyPatch) -> None:
    (clone / ".venv" / "stamp").unlink()


def move_directory(clone: Path, _: pytest.MonkeyPatch) -> None:
    stamp = clone / ".venv" / "stamp"
    stamp.write_text(stamp.read_text().replace(str(clone), "/elsewhere"))


@pytest.mark.parametrize("change", [change_python, remove_stamp, move_directory])
def test_an_environment_that_cannot_be_updated_is_recreated(
    commands: list[str],
    clone: Path,
    monkeypatch: pytest.MonkeyPatch,
    change: Callable[[Path, pytest.MonkeyPatch], None],
) -> None:
    environment.main()
    commands.clear()
    change(clone, monkeypatch)
    environment.main()
    assert kinds(commands) == ["make", "install", "link"]


def fail(command: list[str], **_: object) -> None:
    raise subprocess.CalledProcessError(1, command)


def test_a_failed_installation_says_so_and_is_repeated_next_time(
    commands: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with monkeypatch.context() as broken:
        broken.setattr(subprocess, "run", fail)
        assert environment.main() == 1
    assert "Could not make .venv: this command failed:" in capsys.readouterr().err
    assert environment.main() == 0
    assert kinds(commands) == ["make", "install", "link"]


def test_a_failed_update_invalidates_the_environment(
    commands: list[str], clone: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    environment.main()
    lock_file = clone / "requirements-dev.lock"
    before = lock_file.read_text()
    lock_file.write_text(before + "# changed\n")
    with monkeypatch.context() as broken:
        broken.setattr(subprocess, "run", fail)
        environment.main()
    lock_file.write_text(before)
    commands.clear()
    environment.main()
    assert kinds(commands) == ["make", "install", "link"]


def test_the_workflow_runs_the_same_make_commands_as_the_script() -> None:
    script_commands = re.findall(r"(?m)^(make .*?)(?: #.*)?$", (ROOT / ".ci/run").read_text())
    workflow_commands = re.findall(r"run: (make .*)", (ROOT / ".github/workflows/ci.yml").read_text())
    assert sorted(workflow_commands) == sorted(script_commands) != []


def test_ci_runs_lint_and_verify_and_test_and_stops_at_the_first_failure(tmp_path: Path) -> None:
    (tmp_path / ".ci").mkdir()
    shutil.copy(ROOT / ".ci" / "run", tmp_path / ".ci" / "run")
    bin_directory = script(tmp_path / "bin" / "make", 'echo "$1"; test "$1" != "$BAD"').parent
    for bad, expected in {
        "": ["lint", "verify", "fuzz", "test"],
        "lint": ["lint"],
        "verify": ["lint", "verify"],
        "test": ["lint", "verify", "fuzz", "test"],
    }.items():
        finished = subprocess.run(
            [tmp_path / ".ci" / "run"],
            env={"PATH": f"{bin_directory}{os.pathsep}{os.environ['PATH']}", "BAD": bad},
            capture_output=True,
            text=True,
            check=False,
        )
        assert (finished.stdout.split(), finished.returncode != 0) == (expected, bad != "")
