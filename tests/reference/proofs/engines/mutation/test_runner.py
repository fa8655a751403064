"""The driver counts only a failed check as a kill, and keeps its results when a run ends early."""

import os
import signal

import click
import pytest

from hammer2_proofs.engines.mutation import driver, runner
from hammer2_proofs.engines.mutation.mutants import Mutant
from hammer2_proofs.engines.mutation.score import Judgement, MutationScore, Outcome
from hammer2_proofs.support.workers import in_workers

MUTANT = Mutant("f:1:test:1", "f", 1, "test", "a mutant", runner.__name__, "changed")


def loop():
    while True:
        pass


@pytest.mark.slow
@pytest.mark.parametrize(
    ("check", "outcome"),
    [
        (lambda: Judgement(Outcome.KILLED), Outcome.KILLED),
        (loop, Outcome.TIMED_OUT),
        (lambda: os._exit(1), Outcome.CRASHED),
        pytest.param(lambda: 1 / 0, Outcome.CRASHED, id="raises"),
    ],
)
def test_a_check_without_a_verdict_kills_nothing(check, outcome, monkeypatch):
    monkeypatch.setattr(driver, "CPU_SECONDS", 0.2)
    score = driver.measure([MUTANT], lambda mutant: check() if mutant == MUTANT else Judgement(Outcome.SURVIVED))
    assert score.results == [(MUTANT, Judgement(outcome))]


@pytest.mark.parametrize("outcome", [Outcome.KILLED, Outcome.UNDECIDED])
def test_the_check_must_pass_on_the_unchanged_module(outcome):
    with pytest.raises(click.UsageError, match="unchanged"):
        driver.measure([MUTANT], lambda _: Judgement(outcome))


def test_ctrl_c_keeps_the_results_so_far_and_is_undecided():
    def interrupt(*_):
        raise KeyboardInterrupt

    score = driver.measure([MUTANT] * 3, lambda _: Judgement(Outcome.SURVIVED), report=interrupt)
    assert (score.mutants, score.status(0)) == (1, 3)


@pytest.mark.parametrize(("least", "status"), [(25, 0), (26, 3), (75, 3), (76, 1)])
def test_a_run_is_undecided_if_its_open_mutants_could_reach_the_minimum(least, status):
    outcomes = [Outcome.KILLED, Outcome.SURVIVED, Outcome.TIMED_OUT, Outcome.UNDECIDED]
    assert MutationScore(4, [(MUTANT, Judgement(outcome)) for outcome in outcomes]).status(least) == status


def test_a_sample_depends_only_on_its_seed():
    assert (
        driver.draw_sample(range(99), 5, 1)
        == driver.draw_sample(range(99), 5, 1)
        != driver.draw_sample(range(99), 5, 2)
    )


def killed_at_one(number):
    if number == 1:
        signal.raise_signal(signal.SIGKILL)
    return number


@pytest.mark.slow
@pytest.mark.parametrize("processes", [1, 2])
def test_a_killed_worker_loses_only_its_own_result(processes):
    assert list(in_workers(killed_at_one, range(4), processes, lambda _: "lost")) == [0, "lost", 2, 3]


def test_a_killed_worker_leaves_a_mutation_run_incomplete():
    assert runner.run_mutants(in_workers(killed_at_one, range(4), 1), 4) == [0]


def test_the_error_of_a_worker_reaches_the_caller():
    with pytest.raises(ValueError, match="invalid literal"):
        list(in_workers(int, ["1", "x"], 2))
