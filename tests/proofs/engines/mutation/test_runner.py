"""A time budget ends a mutation run, and a mutant that times out or crashes is not killed."""

import itertools
import signal
from dataclasses import replace

import pytest

import mutant_tests
from hammer2_cluster.upstream import cluster_check
from hammer2_proofs.engines.mutation import runner
from hammer2_proofs.engines.mutation.runner import Draw
from hammer2_proofs.engines.mutation.score import MutantResult, Outcome, measure
from hammer2_proofs.support.workers import in_workers
from hammer2_proofs.upstream.vote import mutation as vote

UNCHANGED = mutant_tests.unchanged(cluster_check.__name__)


@pytest.mark.slow
@pytest.mark.parametrize("run", [list, lambda draw: list(in_workers(int, draw, 2))])
def test_a_budget_tries_a_prefix_of_the_seeded_order(run, monkeypatch):
    monkeypatch.setattr(runner, "cpu_seconds", itertools.count().__next__)
    short, long = Draw(range(50), None, 7, 3), Draw(range(50), None, 7, 10)
    tried = run(short)
    assert tried == run(long)[:3] != [0, 1, 2]
    assert (short.count, short.summary(3)) == (3, "3 of 50 tried (a budget of 3 CPU-seconds, seed 7)")


def test_timeouts_and_crashes_have_their_own_counts():
    outcomes = [Outcome.TIMED_OUT, Outcome.TIMED_OUT, Outcome.CRASHED]
    score = measure("it", [MutantResult(UNCHANGED, outcome) for outcome in outcomes], 3)
    assert score.summary == "0 of 3 mutants of it killed, 0 survive, 2 timed out, 1 crashed"
    assert (score.status(3), score.status(4)) == (1, 3)


@pytest.mark.slow
def test_a_looping_mutant_of_the_vote_times_out(monkeypatch):
    monkeypatch.setattr(vote, "CPU_SECONDS", 0.1)
    monkeypatch.setattr(vote, "_expected", lambda *_: [(None, ())])
    looping = replace(UNCHANGED, text="def check(*_):\n    while True:\n        pass\n")
    assert vote.result_of(looping).outcome is Outcome.TIMED_OUT


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "outcome"),
    [
        ("pass", Outcome.SURVIVED),
        ("assert False", Outcome.KILLED),
        ("time.sleep(100)", Outcome.TIMED_OUT),
        ("os.kill(os.getpid(), 9)", Outcome.CRASHED),
    ],
)
def test_only_a_failed_test_kills_a_mutant_of_the_store(body, outcome, tmp_path, monkeypatch):
    (tmp_path / "test_it.py").write_text(f"import os, time\ndef test_it():\n    {body}\n")
    monkeypatch.setattr(mutant_tests, "ROOT", tmp_path)
    monkeypatch.setattr(mutant_tests, "TEST_SECONDS", 0.2 if outcome is Outcome.TIMED_OUT else 100)
    assert mutant_tests.judge(UNCHANGED, ["test_it.py"]).outcome is outcome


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
