"""`hammer2-cluster prove --source FOLDER`: its output and exit status."""

import json
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_proofs.support.paths import PLAIN_PORT
from tests.support.port_kit import copy_of_the_port, replace_once


def prove(folder, *options):
    return CliRunner().invoke(main, ["prove", "--source", str(folder), *options])


@pytest.fixture
def wrong(tmp_path):
    folder = copy_of_the_port(tmp_path / "a name with spaces")
    replace_once(folder / "vote.py", "masters // 2 + 1", "(masters + 1) // 2")
    return folder


@pytest.mark.long
def test_a_pass_names_its_bound_and_the_code_that_it_does_not_cover():
    done = prove(PLAIN_PORT, "--slots", "1")
    assert done.exit_code == 0
    assert "writes.py" in done.stdout
    assert "--slots 1" in done.stdout.splitlines()[-1]


@pytest.mark.long
def test_a_refutation_names_the_line_of_its_theorem_and_can_be_reproduced(wrong):
    done = prove(wrong, "--json")
    last = json.loads(done.stdout)["results"][-1]
    file, _, line = last["place"].rpartition(":")
    assert (done.exit_code, last["status"], last["kind"]) == (1, "refuted", "postcondition")
    assert Path(file).read_text().splitlines()[int(line) - 1].startswith(f"def {last['theorem']}(")

    text = prove(wrong).stdout
    again = CliRunner().invoke(main, shlex.split(text.partition("Reproduce with: ")[2])[1:])
    assert (again.exit_code, last["place"] in again.stdout) == (1, True)


@pytest.mark.slow
def test_a_module_that_would_print_is_refused_before_it_runs(wrong):
    replace_once(wrong / "marks.py", "HARD = ", "print('hello')\nHARD = ")
    done = prove(wrong, "--json")
    assert (done.exit_code, done.stdout, "marks.py:" in done.stderr) == (2, "", True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "status", "shown"),
    [
        ("if slot in pfs.behind:", "if False:", 1, "run.take('flush')"),
        ("in sorted(masters):", "in iter(sorted(masters)):", 2, "failures.py:"),
    ],
)
def test_the_induction_refutes_or_refuses_a_flush_that_the_votes_do_not_reach(old, new, status, shown, tmp_path):
    folder = copy_of_the_port(tmp_path)
    replace_once(folder / "failures.py", old, new)
    done = prove(folder, "--slots", "2")
    assert (done.exit_code, shown in done.output) == (status, True)
    assert ("PYTHONPATH=" in done.output) == (status == 1)


@pytest.mark.slow
def test_a_solver_that_gives_up_leaves_the_proof_undecided():
    assert prove(PLAIN_PORT, "--timeout", "0.001").exit_code == 3


@pytest.mark.parametrize(
    "options",
    ["--semantics original", "--decision check", "--slots 0", "--define A", "--properties-only", "--list", "decide"],
)
def test_an_option_that_does_not_apply_is_refused(options):
    done = prove(PLAIN_PORT, *options.split())
    assert (done.exit_code, done.stdout, len(done.stderr.splitlines())) == (2, "", 1)


def test_a_file_of_the_port_or_an_empty_folder_is_refused(tmp_path):
    for source in (PLAIN_PORT / "vote.py", tmp_path):
        done = prove(source)
        assert (done.exit_code, done.stdout, len(done.stderr.splitlines())) == (2, "", 1)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["prove --slots 1 --source", "test"])
def test_a_copy_without_a_function_of_the_theorem_is_refused(command, tmp_path):
    folder = copy_of_the_port(tmp_path)
    replace_once(folder / "failures.py", "def resync(", "def repair(")
    done = CliRunner().invoke(main, [*command.split(), str(folder)])
    assert (done.exit_code, len(done.stderr.splitlines()), "resync" in done.stderr) == (2, 1, True)
