"""A command judges a mutant in a copy of the project, and the proof of resolve refutes wrong mutants."""

import json
import shlex
import subprocess
import sys

import pytest

from hammer2_cluster.original import resolve
from hammer2_oracle.cli.reports import mutation as proof
from hammer2_oracle.mutation import judge_by_command
from hammer2_proofs.engines.mutation.mutants import mutate
from hammer2_proofs.engines.mutation.score import Judgement, Outcome

DRIVER = (sys.executable, "-m", "hammer2_oracle.mutation")
MODULE = "hammer2_proofs.support.status"
CHECK = f"from {MODULE} import worst; assert (worst(), worst(0, 3)) == (0, 3)"


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("script", "timeout", "outcome"),
    [("exit 3", 600, Outcome.UNDECIDED), ("exit 2", 600, Outcome.CRASHED), ("sleep 600", 0.1, Outcome.TIMED_OUT)],
)
def test_a_command_without_a_verdict_kills_nothing(script, timeout, outcome, tmp_path):
    [mutant, *_] = mutate(sys.modules[MODULE])
    assert judge_by_command(["sh", "-c", script], str(tmp_path), timeout, mutant).outcome is outcome
    assert not [*tmp_path.iterdir()]


@pytest.mark.long
def test_the_command_sees_the_mutant_and_the_last_line_reproduces_a_survivor():
    killed = run(*DRIVER, MODULE, "--sample", "1", "--", "python", "-c", CHECK)
    assert (killed.returncode, killed.stdout.count("killed: ")) == (0, 1)
    first = run(*DRIVER, MODULE, "--sample", "1", "--", "true")
    again = run(*shlex.split(first.stdout.splitlines()[-1].removeprefix("Reproduce with: ")))
    assert (first.returncode, again.returncode) == (1, 1)
    assert first.stdout.splitlines()[1:] == again.stdout.splitlines()[1:]


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments", [("json", "true"), (f"{MODULE}_", "true"), (MODULE, "--mutant", "none", "true"), (MODULE, "false")]
)
def test_bad_input_and_a_command_that_fails_anyway_give_no_score(arguments):
    done = run(*DRIVER, *arguments)
    assert (done.returncode, "killed" in done.stdout) == (2, False)


@pytest.mark.long
def test_the_proof_kills_a_wrong_mutant_and_not_an_equivalent_one():
    def outcome(change):
        return proof.judge_by_proof(next(each for each in mutants if each.description.endswith(change))).outcome

    mutants = mutate(resolve)
    assert outcome("`nmasters >= nquorum` became `nmasters > nquorum`") is Outcome.KILLED
    assert outcome("`focus_type != PfsType.SUPROOT` became `focus_type == PfsType.SUPROOT`") is Outcome.KILLED
    assert outcome("`focus_type != PfsType.SUPROOT` became `focus_type < PfsType.SUPROOT`") is Outcome.SURVIVED


@pytest.mark.long
def test_a_proof_that_notices_nothing_fails(monkeypatch, capsys):
    monkeypatch.setattr(proof, "judge_by_proof", lambda _: Judgement(Outcome.SURVIVED))
    assert proof.run_mutation_testing(as_json=True, sample=proof.LEAST_SAMPLE) == 1
    assert json.loads(capsys.readouterr().out)["passed"] is False
