"""Check every property in every run within some bounds, on the code that runs.

The subject is the Python model of upstream's resynchronization thread. Each small cluster from ``worlds`` runs in every
order in which the nodes' results can arrive. Each run then yields new cases with one more disturbance, at the points
that it has reached. The arguments of ``Bounds`` are the masters, the slaves, the pairs of old and new trees, the faults
and the disturbances.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from hammer2_models.upstream.sync.assumptions import assumed
from hammer2_models.upstream.sync.repairs import Repairs
from hammer2_models.upstream.sync.runs import Case
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.upstream.sync.evaluation import at_once, history_of, violated_in
from hammer2_proofs.upstream.sync.orders import every_order
from hammer2_proofs.upstream.sync.worlds import (
    ALL,
    CREATED,
    FEW,
    FLAT,
    PAIR,
    SMALL_FILES,
    WIDE,
    Bounds,
    disturbed,
    worlds,
)

MOUNTED: Final = Bounds(1, 1, FEW[:2], 0, 1, mounted=True)
BOUNDS: Final = (
    Bounds(1, 1, ALL, 1, 0),
    Bounds(1, 1, WIDE, 0, 0),
    Bounds(1, 1, FEW, 0, 1),
    Bounds(1, 1, FEW[1:2], 1, 1),
    Bounds(1, 2, (*FEW, *CREATED), 1, 0),
    Bounds(2, 0, FLAT, 1, 0),
    Bounds(2, 1, (*FEW, *SMALL_FILES), 1, 0),
    Bounds(2, 1, FLAT[:1], 0, 1),
    Bounds(3, 0, FEW, 2, 0),
    Bounds(3, 0, SMALL_FILES, 0, 1),
    Bounds(3, 0, FLAT[:1], 1, 1),
    Bounds(3, 1, FEW[:2], 1, 0),
    Bounds(4, 0, FLAT, 1, 0),
    MOUNTED,
)
DEEP_BOUNDS: Final = (
    Bounds(1, 1, PAIR, 0, 2),
    Bounds(1, 1, WIDE, 0, 1),
    Bounds(1, 1, FEW, 1, 1),
    Bounds(2, 1, FLAT, 1, 1),
    Bounds(3, 0, FEW, 0, 1),
    Bounds(3, 1, FEW, 1, 0),
    Bounds(3, 1, FLAT, 0, 1),
    Bounds(3, 1, FLAT[:1], 1, 1),
    Bounds(4, 0, FEW, 1, 0),
    Bounds(4, 0, FLAT, 0, 1),
    Bounds(4, 1, FLAT, 1, 0),
    Bounds(1, 1, ALL, 1, 0, mounted=True),
    Bounds(3, 0, FEW[:2], 0, 1, mounted=True),
)
SMALL_BOUNDS: Final = (
    Bounds(1, 1, (*ALL, *WIDE), 0, 0),
    Bounds(1, 1, (*FEW, ("last entry", "last entry")), 1, 0),
    Bounds(1, 1, (*FEW[:2], FLAT[0]), 0, 1),
    Bounds(1, 2, (*FEW[:2], *CREATED), 1, 0),
    Bounds(2, 0, SMALL_FILES, 0, 0),
    Bounds(2, 1, (*FEW[:2], *SMALL_FILES), 1, 0),
    Bounds(3, 0, FEW[:2], 1, 0),
    Bounds(3, 0, SMALL_FILES, 0, 1),
    Bounds(3, 1, FEW[:1], 1, 0),
    MOUNTED,
)
"""For the quick check of the three patches, which explores once for each."""


class Explored(NamedTuple):
    """The number of runs, and the first counterexample of each violated property."""

    runs: int
    counterexamples: dict[str, Case]


def runs(bounds: Bounds, repairs: Repairs) -> Iterator[tuple[Case, set[str]]]:
    """Yield each distinct run that meets the assumptions, with the properties that it violates."""
    cases = dict.fromkeys(worlds(bounds))
    for remaining in reversed(range(bounds.disturbances + 1)):
        later: dict[Case, None] = {}
        for case in cases:
            batch = history_of(case, repairs)
            if not assumed(batch):
                continue
            for history in every_order(case, repairs):
                yield history.case, violated_in(history, batch)
                if remaining:
                    later |= dict.fromkeys(map(at_once, disturbed(history, long_writes=bounds.disturbances == 1)))
        cases = later


def explore(bounds: Bounds, repairs: Repairs) -> Explored:
    """Check every property in every run."""
    found: dict[str, Case] = {}
    count = 0
    with progress_display(str(bounds)) as update:
        for count, (case, names) in enumerate(runs(bounds, repairs), 1):
            found |= dict.fromkeys(sorted(names - found.keys()), case)
            if count % 200 == 0:
                update(text=f"{bounds}: {count:,} runs")
    return Explored(count, found)
