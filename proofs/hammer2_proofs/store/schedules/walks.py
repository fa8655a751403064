"""Random walks beyond the exhaustive bounds: default moves, with random choices in between.

A *move* is a step or a fault that a ``World`` offers, and the default is the first one. A walk is a list of ``Turn``,
each of which picks a move by its index modulo the number on offer. Any list is therefore a valid walk in any scenario.
After the last turn, default moves finish the run.
"""

# ruff: noqa: SLF001 - make_or_step finishes a move of World

import random
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from hammer2_proofs.store.schedules.scenarios import WALKS
from hammer2_proofs.store.schedules.search import Counterexample, must_end, what_breaks
from hammer2_proofs.store.schedules.world import Move, Scenario, Void, World

MAX_STEPS: Final = 12
"""The most default moves before a random one."""
MAX_TURNS: Final = 60
MAX_CHOICES: Final = 40


class Turn(NamedTuple):
    """Make ``after`` default moves, then the move with index ``choice``, modulo their number."""

    after: int
    choice: int


def drawn(chance: random.Random) -> list[Turn]:
    """Draw a walk."""
    most = chance.randint(0, MAX_STEPS)
    return [Turn(chance.randint(0, most), chance.randrange(MAX_CHOICES)) for _ in range(chance.randint(1, MAX_TURNS))]


def drawn_for(seconds: float, first: int) -> Iterator[tuple[Scenario, list[Turn]]]:
    """Yield the scenarios in turn, each with a walk, for so much CPU time. ``first`` is the first seed."""
    end = time.process_time() + seconds
    seed = first
    while time.process_time() < end:
        yield WALKS[seed % len(WALKS)], drawn(random.Random(seed))  # noqa: S311 - reproducible, not secret
        seed += 1


def walk(
    scenario: Scenario, turns: Sequence[Turn], note: Callable[[World], None] = lambda _: None
) -> Counterexample | None:
    """Run a walk to its end, and return its violation, if any. ``note`` is called after every step."""

    def go_on(world: World) -> None:
        left = list(turns)
        plain = 0
        while moves := world.moves():
            turns_now = bool(left) and plain == left[0].after
            move = moves[left.pop(0).choice % len(moves)] if turns_now else moves[0]
            plain = 0 if turns_now else plain + 1
            make_or_step(world, move)
            note(world)
            must_end(world)
        world.end()

    return what_breaks(World(scenario), go_on)


def make_or_step(world: World, move: Move) -> None:
    """Make a move. A device fault without effect counts as a plain step. Raise Violation or Void."""
    try:
        world.make(move)
    except Void:
        if move.what == "no-room":  # low free space may have changed the step
            raise
        world.devices[move.node].faults.clear()
        world.left_faults += 1
        world.moves_made[-1] = Move("step", move.node)
        world._raise_client_errors()
        world.judge.after()
