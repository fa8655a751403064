"""Divide a campaign into rounds, and a round's time among the machines.

A turn ends with the run that is in progress, so it overruns its time. Later rounds give that machine less.
"""

import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import deepcopy
from typing import Final, NamedTuple

from hammer2_oracle.selfcheck.fuzz.registry import WEIGHTS
from hammer2_proofs.common.aiming import Places, merge

TURN_SECONDS: Final = 30
"""The usual turn of the machine with the largest share."""
_LEAST_SECONDS: Final = 0.001


class Round(NamedTuple):
    """Turns with one seed."""

    seed: int
    turns: dict[str, float | None]
    """The seconds of each machine, or None for a fixed number of runs."""
    places: Mapping[str, Places] = {}
    """For each machine, those of the turns that have ended. Its turn adds to them."""


class Schedule:
    """Hands out rounds to the jobs, which are threads. None waits for another."""

    def __init__(self, names: Sequence[str], seeds: Iterable[int], left: Callable[[], float] | None) -> None:
        """Give a round to each seed. With ``left``, which returns the remaining seconds, end when they are used up."""
        self._names = [*names]
        self._seeds: Final = iter(seeds)
        self._left: Final = left
        self._lock: Final = threading.Lock()
        self._places: Final[dict[str, Places]] = {}

    def next_round(self, spent: Mapping[str, float]) -> Round | None:
        """Return a round for a job that has spent so many seconds on each machine. Its first is never too late."""
        with self._lock:
            if not self._names or (spent and self._left and not self._left()):
                return None
            if (seed := next(self._seeds, None)) is None:
                return None
            if self._left is None:
                return Round(seed, dict.fromkeys(self._names))  # without places, or it would depend on the other jobs
            weights = [WEIGHTS[name] for name in self._names]
            seconds = min(self._left(), TURN_SECONDS * sum(weights) / max(weights))
            return Round(seed, divided(self._names, seconds, spent), deepcopy(self._places))

    def note_places(self, name: str, places: Places) -> None:
        """Pass the places of a turn on to the later rounds of all jobs."""
        with self._lock:
            merge(self._places.setdefault(name, {}), places)

    def note_failure(self, name: str) -> None:
        """Under a time limit a machine that fails drops out, because it would find the same defect again."""
        with self._lock:
            if self._left and name in self._names:
                self._names.remove(name)


def divided(names: Sequence[str], seconds: float, spent: Mapping[str, float]) -> dict[str, float | None]:
    """Divide a round so that the machines' totals approach their weights. One that is far ahead sits it out."""
    seconds = max(_LEAST_SECONDS, seconds)
    seconds_per_weight = (seconds + sum(spent.get(name, 0) for name in names)) / sum(WEIGHTS[name] for name in names)
    owed = {name: max(0, WEIGHTS[name] * seconds_per_weight - spent.get(name, 0)) for name in names}
    return {name: seconds * owed[name] / sum(owed.values()) for name in names if owed[name]}
