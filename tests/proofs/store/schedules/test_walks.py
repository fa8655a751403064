"""Random runs of the store, far beyond the exhaustive bounds, checked after every step."""

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hammer2_proofs.store.schedules.counterexample import command, run
from hammer2_proofs.store.schedules.injected_bugs import PLANTS
from hammer2_proofs.store.schedules.scenarios import WALKS
from hammer2_proofs.store.schedules.walks import MAX_CHOICES, MAX_STEPS, MAX_TURNS, Turn, drawn, walk
from hammer2_proofs.store.schedules.world import Move, Scenario, World

PROFILE = settings.get_profile("default") if settings.default is None else settings.default
RUNS = PROFILE.max_examples if PROFILE.max_examples > 1000 else 25
TURNS = st.lists(
    st.builds(Turn, st.integers(0, MAX_STEPS), st.integers(0, MAX_CHOICES - 1)), min_size=1, max_size=MAX_TURNS
)


@pytest.mark.slow
@settings(max_examples=RUNS, deadline=None)
@given(st.sampled_from(WALKS), TURNS)
def test_random_walk_finds_no_violation(scenario: Scenario, turns: list[Turn]) -> None:
    wrong = walk(scenario, turns)
    if wrong is not None:
        pytest.fail(f"after {len(wrong.moves)} steps: {wrong.what}\ndrawn by: {command(scenario, wrong.moves)}")


@pytest.mark.slow
def test_walk_finds_an_injected_bug_and_its_steps_replay() -> None:
    plant = PLANTS["early-acknowledgement"]
    with plant.apply():
        found = ((scenario, walk(scenario, drawn(random.Random(seed)))) for seed in range(20) for scenario in WALKS)
        scenario, wrong = next((scenario, wrong) for scenario, wrong in found if wrong is not None)
        again = run(scenario, [Move.read(str(move)) for move in wrong.moves])
    assert again == wrong
    assert f" -m hammer2_proofs.store.schedules {scenario.name} --steps " in command(scenario, wrong.moves)


def test_equal_seeds_give_equal_walks() -> None:
    def way() -> list[Move]:
        moves: list[Move] = []
        walk(WALKS[0], drawn(random.Random(7)), lambda world: moves.append(world.moves_made[-1]))
        return moves

    assert way() == way()
    assert any(not str(move).isdigit() for move in way())


@pytest.mark.long
def test_walks_inject_every_kind_of_fault() -> None:
    met: set[str] = set()

    def note(world: World) -> None:
        met.add(world.moves_made[-1].what)

    for seed in range(120):
        walk(WALKS[seed % len(WALKS)], drawn(random.Random(seed)), note)
    assert {"late", "gone", "back", "write-error", "sync-error", "full", "cancel", "tick"} <= met
