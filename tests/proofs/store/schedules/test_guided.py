"""Guided random runs reach more states than plain ones, and find no violation."""

from collections.abc import Hashable
from dataclasses import replace
from itertools import islice

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from hammer2_proofs.store.schedules.counterexample import command, run, shortened
from hammer2_proofs.store.schedules.guided import MAX_MOVES, guided, situation
from hammer2_proofs.store.schedules.judge import Violation
from hammer2_proofs.store.schedules.scenarios import EVERY, GUIDED
from hammer2_proofs.store.schedules.search import Counterexample
from hammer2_proofs.store.schedules.world import Scenario, World

RUNS = 50 if settings.get_current_profile_name() == "test" else 2000
SEEDS = st.integers(0, 2**32).filter(bool)
"""Excludes the simplest seed, with which Hypothesis would begin every round."""


def first_violation(scenario: Scenario, seed: int, runs: int) -> Counterexample | None:
    return next(filter(None, islice(guided(scenario, seed), runs)), None)


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("scenario", GUIDED, ids=lambda scenario: scenario.name)
@settings(max_examples=1, phases=[Phase.reuse, Phase.generate])
@given(seed=SEEDS)
def test_guided_runs_find_no_violation(scenario: Scenario, seed: int) -> None:
    if wrong := first_violation(scenario, seed, RUNS):
        wrong = shortened(scenario, wrong)
        pytest.fail(f"after {len(wrong.moves)} steps: {wrong.what}\ndrawn by: {command(scenario, wrong.moves)}")


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_guided_runs_find_a_replayable_violation_without_replacement_records() -> None:
    weak = replace(EVERY["media-are-lost"], without="record_replacement")
    # A find takes thousands of runs on average, and any change in a node's steps gives each seed other runs.
    searches = (first_violation(weak, seed, 3000) for seed in range(1, 11))
    wrong = next(filter(None, searches), None)
    assert wrong is not None
    assert run(weak, wrong.moves) == wrong
    assert run(EVERY["media-are-lost"], wrong.moves) is None


@pytest.mark.slow
def test_guided_runs_extend_earlier_ones_and_are_reproducible() -> None:
    def met(seed: int) -> list[tuple[int, Hashable]]:
        found = []
        runs = guided(
            GUIDED[0], seed, lambda world: found.append((len(world.moves_made), situation(world.judge.state)))
        )
        assert not any(islice(runs, 8))
        return found

    first = met(1)
    assert first == met(1) != met(2)
    assert max(steps for steps, _ in first) > MAX_MOVES


def test_guided_run_checks_its_final_state(monkeypatch: pytest.MonkeyPatch) -> None:
    def end(_: World) -> None:
        raise Violation("something is left")

    monkeypatch.setattr(World, "end", end)
    wrong = first_violation(Scenario("", (("lock",),)), 0, 1)
    assert wrong is not None
    assert wrong.what == "something is left"
