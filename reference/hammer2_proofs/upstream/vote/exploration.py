"""Explore every interleaving of feed, end, done and collect, breadth first, on the code that runs.

The compiled explorer cannot hold queues, so this search runs in Python.
"""

from collections.abc import Hashable, Iterator
from functools import cache
from typing import Final, NamedTuple

from hammer2_cluster.upstream import xop
from hammer2_models.upstream.vote.calls import COLLECT, Chain, Entry, Event, Run
from hammer2_models.upstream.vote.collect import (
    PROPERTIES,
    History,
    arrival_order_is_irrelevant,
    empty_history,
    in_one_batch,
)
from hammer2_models.upstream.vote.constants import ECHECK, EIO, ENOENT, MASTER, SLAVE, TOP
from hammer2_models.upstream.vote.repairs import Repairs
from hammer2_proofs.common.breadth_first import breadth_first
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.upstream.vote.evaluation import histories


class Bounds(NamedTuple):
    """A cluster, the keys that a healthy node delivers, and the number of faults on all nodes together.

    A fault is a stale, damaged or missing copy, an end mark with an error, or leaving without an end mark.
    """

    types: tuple[int, ...]
    nmasters: int
    keys: tuple[int, ...]
    faults: int

    def __str__(self) -> str:
        masters, slaves = self.types.count(MASTER), self.types.count(SLAVE)
        return f"masters {masters} of {self.nmasters}, slaves {slaves}, keys {len(self.keys)}, faults {self.faults}"


BOUNDS: Final = (
    Bounds((MASTER,), 1, (1, TOP), 3),
    Bounds((MASTER,), 2, (1,), 2),
    Bounds((MASTER,) * 2, 2, (1, 2), 6),
    Bounds((MASTER,) * 2, 3, (1,), 4),
    Bounds((MASTER,) * 3, 3, (1,), 6),
    Bounds((MASTER,) * 4, 4, (1,), 2),
    Bounds((MASTER, MASTER, MASTER, SLAVE), 3, (1, 2), 1),
)


class Explored(NamedTuple):
    """The number of states, and the shortest counterexample of each violated property."""

    states: int
    counterexamples: dict[str, Run]


@cache
def moves(slot: int, fed: tuple[Entry, ...], keys: tuple[int, ...]) -> list[tuple[Event, int]]:
    """List the next events of a running node, each with the number of faults that it adds."""
    last = fed[-1].chain.key if fed else -1
    if last is None:
        return [(Event("done", slot), 0)]
    ahead = [key for key in keys if key > last]
    entries = [(Entry(error=ENOENT), len(ahead)), (Entry(error=EIO), 1)]
    for missing, key in enumerate(ahead):
        entries.append((Entry(Chain(key, tid=2)), missing))
        entries += [(Entry(chain), missing + 1) for chain in (Chain(key, tid=1), Chain(key, tid=2, error=ECHECK))]
    return [*((Event("feed", slot, entry), cost) for entry, cost in entries), (Event("done", slot), 1)]


def enabled(history: History, bounds: Bounds, budget: int) -> Iterator[tuple[Event, int]]:
    """Yield the next events that the remaining faults allow, each with its cost."""
    # A scan that repeats a key violates keys_ascend, and is not followed further.
    if history.ending is None and len(history.returned) <= len(bounds.keys):
        yield COLLECT, 0
    for slot, fed in enumerate(history.feeds):
        if slot not in history.done:
            yield from (move for move in moves(slot, fed, bounds.keys) if move[1] <= budget)


class _Point(NamedTuple):
    """A state of the search, and the events that lead to it."""

    events: tuple[Event, ...]
    state: xop.Xop
    history: History
    faults_left: int


def reachable(bounds: Bounds, repairs: Repairs, *, merge: bool = True) -> Iterator[tuple[Run, History]]:
    """Yield each reachable state, as a shortest run and its history.

    With ``merge``, states are equal if their histories and cursors are. The rest of an operation cannot affect later
    codes or entries, because collect refills every slot up to the cursor before it votes.
    """

    def successors(point: _Point) -> Iterator[_Point]:
        events, state, history, faults_left = point
        for event, cost in enabled(history, bounds, faults_left):
            after = xop.step(state, event, repairs)
            yield _Point((*events, event), after, history.after(event, after.answer), faults_left - cost)

    def key(point: _Point) -> Hashable:
        return point.history, point.state.cursor if merge else point.state

    empty = Run(bounds.types, bounds.nmasters)
    start = _Point((), xop.start(bounds.types, bounds.nmasters), empty_history(empty), bounds.faults)
    for point in breadth_first([start], successors, key):
        yield Run(bounds.types, bounds.nmasters, point.events), point.history


def explore(bounds: Bounds, repairs: Repairs) -> Explored:
    """Check every property of collect in every reachable state."""
    found: dict[str, Run] = {}
    order = arrival_order_is_irrelevant.__name__
    states = 0
    with progress_display(str(bounds)) as update:
        for states, (run, history) in enumerate(reachable(bounds, repairs), 1):
            found |= {prop.__name__: run for prop in PROPERTIES if prop.__name__ not in found and not prop(history)}
            if history.ending is not None and order not in found:
                batch = in_one_batch(run)
                if not arrival_order_is_irrelevant(history, list(histories(batch, xop.play(batch, repairs)))[-1]):
                    found[order] = run
            if states % 1000 == 0:
                update(text=f"{bounds}: {states:,} states")
    return Explored(states, found)
