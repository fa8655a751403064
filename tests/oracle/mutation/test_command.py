"""The mutation command takes its defaults from the table of targets, and fails when a target's checks are too weak."""

import subprocess
import sys

import pytest
from click.testing import CliRunner

from hammer2_oracle.mutation.__main__ import main
from hammer2_oracle.mutation.targets import TARGETS
from hammer2_proofs.engines.mutation.mutants import Mutant, Mutation
from hammer2_proofs.engines.mutation.score import MutantResult
from hammer2_proofs.upstream.vote import mutation as vote
from tests.support.paths import ROOT


@pytest.fixture
def half_killed(monkeypatch):
    """Give the vote 1,000 mutants, of which those on even lines are killed."""
    mutants = tuple(Mutant("", "", line, "", f"line {line}", "", "") for line in range(500))
    monkeypatch.setattr(vote, "mutate", lambda _: Mutation(mutants, 0, 0, 0))
    monkeypatch.setattr(vote, "result_of", lambda mutant: MutantResult.of(mutant, "" if mutant.line % 2 else "a_rule"))


@pytest.mark.usefixtures("half_killed")
@pytest.mark.parametrize(
    ("options", "status", "expected"),
    [
        ("", 1, "than chance explains\nReproduce with: "),
        ("--least 55", 1, "300 of 1000 tried (seed 20150330)\nReproduce with: "),
        ("--sample 0 --least 50", 0, "500 killed by a property; 1000 of 1000 tried\n"),
        ("--sample 0 --least 51", 1, "noticed by a_rule: line 0\nsurvives: line 1\n"),
        ("check", 2, "vote has no parts"),
    ],
)
def test_options_override_the_table(options, status, expected):
    result = CliRunner().invoke(main, ["vote", *options.split()])
    assert result.exit_code == status
    assert expected in result.output


@pytest.mark.usefixtures("half_killed")
def test_a_failed_requirement_of_a_target_fails_whatever_the_score(monkeypatch):
    experiment = vote.experiment
    monkeypatch.setattr(vote, "experiment", lambda options: experiment(options)._replace(passed=False))
    assert CliRunner().invoke(main, ["vote", "--sample", "0", "--least", "50"]).exit_code == 1


@pytest.mark.slow
@pytest.mark.parametrize("module", sorted({target.module for target in TARGETS.values()}))
def test_every_target_has_an_experiment(module):
    subprocess.run([sys.executable, "-c", f"from {module} import experiment"], cwd=ROOT / "tools", check=True)
