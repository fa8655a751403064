"""Novelty-guided random runs: each continues from an abstract state that few runs have reached.

This finds a chain of unlikely events one event at a time (Go-Explore, Ecoffet et al. 2021). Moves are then chosen by
priorities that seldom change, so that a node can lag for long (PCT, Burckhardt et al. 2010).
"""

import random
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterator
from itertools import islice
from typing import Final, NamedTuple

from hammer2_proofs.store.schedules.search import Counterexample, what_breaks
from hammer2_proofs.store.schedules.walks import make_or_step
from hammer2_proofs.store.schedules.world import FAULTS, Move, Scenario, World
from hammer2_spec.replication.protocol.state import State

MAX_MOVES: Final = 80
"""Moves after the starting state: about one session and one write."""
NEW_ORDER: Final = (0.03, 0.1, 0.3)
FAULT: Final = (0.0, 0.1, 0.3)
"""Probabilities of new priorities, and of a fault, after a protocol action. Each run draws one of each."""


def situation(state: State) -> Hashable:
    """Abstract a control state: which nodes are ahead, lack known writes, have unknown ones, or are blank."""
    epoch, tid = max(node.promised for node in state.nodes), max(node.durable_tid for node in state.nodes)

    def beside_the_known(content: int) -> tuple[bool, bool]:
        return bool(state.known & ~content), bool(content & ~state.known)

    nodes = [
        (
            node.promised == epoch,
            node.durable_tid == tid,
            beside_the_known(node.durable_content),
            node.blank,
            node.media_lost,
        )
        for node in state.nodes
    ]
    clients = [(client.phase, client.epoch >= epoch, beside_the_known(client.content)) for client in state.clients]
    return tuple(sorted(nodes)), tuple(sorted(clients))


class _Path(NamedTuple):
    """A path to an abstract state."""

    spent: tuple[int, int]
    """Faults and operations used. With fewer, more can happen from there."""
    moves: tuple[Move, ...]


def guided(
    scenario: Scenario, seed: int, note: Callable[[World], None] = lambda _: None
) -> Iterator[Counterexample | None]:
    """Yield each run's violation or None, endlessly and reproducibly. ``note`` is called after every new step."""
    chance = random.Random(seed)  # noqa: S311 - reproducible, not secret
    ways: dict[Hashable, _Path] = {"the beginning": _Path((0, 0), ())}
    visits = Counter[Hashable]()

    def remember(world: World) -> Hashable:
        now = situation(world.judge.state)
        way = _Path((scenario.faults - world.left_faults, len(world.judge.outcomes)), tuple(world.moves_made))
        before = ways.setdefault(now, way)
        if way.spent < before.spent:
            visits[now] = 0
        ways[now] = min(before, way, key=lambda path: (path.spent, len(path.moves)))
        return now

    def go_on(world: World) -> None:
        [start] = chance.choices([*ways], [(1 + visits[key]) ** -2 for key in ways])
        for move in ways[start].moves:
            world.make(move, judged=False)
        visits[start] += 1
        met = set()
        for move in islice(_by_priority(world, chance), MAX_MOVES):
            before = world.judge.state
            make_or_step(world, move)
            note(world)
            if world.judge.state is not before:
                met.add(remember(world))
        visits.update(met)
        if not world.moves():
            world.end()

    while True:
        yield what_breaks(World(scenario), go_on)


def _by_priority(world: World, chance: random.Random) -> Iterator[Move]:
    """Yield moves by priority. The caller makes each before asking for the next."""
    priority = defaultdict[Move, float](chance.random)
    new_order, fault = chance.choice(NEW_ORDER), chance.choice(FAULT)
    actions = 0
    while moves := world.moves():
        if len(moves) == 1:
            yield moves[0]
            continue
        has_acted = len(world.control.actions) > actions
        actions = len(world.control.actions)
        if has_acted and chance.random() < new_order:
            priority.clear()
        plain = [move for move in moves if move.what not in FAULTS]
        faults = [move for move in moves if move.what in FAULTS and (has_acted or move.what == "late")]
        if faults and chance.random() < fault:
            yield chance.choice(faults)
        else:
            yield max(plain or moves, key=priority.__getitem__)
