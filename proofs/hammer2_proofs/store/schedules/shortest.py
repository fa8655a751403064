"""Find the shortest counterexample by breadth-first search, up to the length of a known one.

Shrinking by dropping moves gives only a local minimum. This search tries all shorter schedules, as far as its budget
allows. A ``World`` cannot be copied, so each candidate replays its path from the start, without repeating the checks on
it. States are recognized by their fingerprint and the number of delays that they have left.
"""

from collections import defaultdict
from functools import partial
from typing import NamedTuple

from hammer2_proofs.store.schedules.fingerprint import fingerprint
from hammer2_proofs.store.schedules.search import Choice, Counterexample, choices, what_breaks
from hammer2_proofs.store.schedules.world import Move, Scenario, World


class Shortest(NamedTuple):
    """The shortest counterexample found, and a lower bound on the length of any other."""

    found: Counterexample
    at_least: int
    """No run within the bounds has a violation in fewer steps."""

    @property
    def is_proved(self) -> bool:
        """Whether no counterexample is shorter."""
        return self.at_least >= len(self.found.moves)


def shortest(scenario: Scenario, known: Counterexample, most_runs: int) -> Shortest:
    """Search at most ``most_runs`` runs for a shorter counterexample, which may violate another property.

    Untried choices are queued by the length of the run that they make. Forced moves are taken at once, so a state can
    be reached again by a shorter path, and is then expanded again.
    """
    untried = defaultdict[int, list[tuple[tuple[Move, ...], Choice]]](list)
    reached: dict[tuple[bytes, int | None], int] = {}

    def arrive(world: World, delays: int | None) -> None:
        while len(moves := world.moves()) == 1 and len(world.moves_made) < len(known.moves):
            world.make(moves[0])
        if not moves:
            world.end()
        path = tuple(world.moves_made)
        state = (fingerprint(world), delays)
        if len(path) < reached.get(state, len(known.moves)):
            reached[state] = len(path)
            untried[len(path) + 1] += [(path, choice) for choice in choices(moves, delays)]

    def go(path: tuple[Move, ...], choice: Choice, world: World) -> None:
        for move in path:
            world.make(move, judged=False)
        world.make(choice.move)
        arrive(world, choice.delays)

    known = what_breaks(World(scenario), partial(arrive, delays=scenario.delays)) or known
    length = 0
    while length < len(known.moves):
        if not untried[length]:
            length += 1
            continue
        if not most_runs:
            break
        most_runs -= 1
        found = what_breaks(World(scenario), partial(go, *untried[length].pop(0)))
        if found is not None and len(found.moves) < len(known.moves):
            known = found
    return Shortest(known, length)
