"""Every command that the manual of a release has given is still accepted, with its arguments."""

import ast
import shlex
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from hammer2_oracle.cli import main
from tests.released.parsing import Accepted, stop_before_the_work
from tests.support.optional_packages import needs_packages
from tests.support.paths import ROOT

LINES = Path(__file__).with_name("commands.txt").read_text(encoding="utf-8").splitlines()
WITHOUT_CLICK = ("tests.project.test_check_lists", "tools/properties.py", "tools/store_findings.py")
"""These take no arguments, and would do their work."""
NEEDS = {"hammer2_oracle.selfcheck.fuzz.ports": ["pysat"], "hammer2_proofs.bulk": ["numba"]}
"""The optional packages that a module imports."""


def commands_of(program):
    return [line for line in LINES if line.startswith(f"{program} ")]


def problem_with(command):
    program = "import sys; from tests.released import parsing; parsing.parse_as_python_would(sys.argv[1:])"
    words = [sys.executable, "-c", program, *shlex.split(command)[1:]]
    finished = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    return finished.stderr if finished.returncode else ""


def test_every_line_is_a_command_of_a_known_kind():
    assert len([*commands_of("make"), *commands_of("hammer2-cluster"), *commands_of("python")]) == len(LINES) - 1


@pytest.mark.parametrize("command", commands_of("make"))
def test_make_has_the_target(command):
    subprocess.run([*shlex.split(command), "-n"], cwd=ROOT, capture_output=True, check=True)


@pytest.mark.parametrize("command", commands_of("hammer2-cluster"))
def test_the_command_line_accepts(command, monkeypatch):
    stop_before_the_work(monkeypatch.setattr)
    with pytest.raises(Accepted):
        main(shlex.split(command)[1:])


@pytest.mark.slow
@pytest.mark.parametrize("command", commands_of("python"))
def test_the_module_or_script_accepts(command):
    _, *words = shlex.split(command)
    needs_packages(*(package for word in words for package in NEEDS.get(word, ())))
    if words[-1] in WITHOUT_CLICK:
        file = find_spec(words[-1]).origin if words[0] == "-m" else ROOT / words[-1]
        last_statement = ast.parse(Path(file).read_text(encoding="utf-8")).body[-1]
        assert ast.unparse(last_statement.test) == "__name__ == '__main__'"
    else:
        assert problem_with(command) == ""


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        "python -m hammer2_proofs.vote mutilate",
        "python -m hammer2_proofs.contracts.gone",
        "python -m hammer2_proofs.store.stateful.programs",
        "python tools/mutate_store.py --unknown",
        "python tools/verify.py no-such-step",
    ],
)
def test_a_lost_command_is_detected(command):
    assert problem_with(command)


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    ["hammer2_proofs.vote mutate --sample 2", "hammer2_proofs.contracts.mutation store.layout.zones --most 2"],
)
def test_the_released_mutation_commands_give_a_score(command):
    printed = subprocess.check_output([sys.executable, "-m", *command.split()], text=True)
    assert " of 2 mutants" in printed.splitlines()[-1]
