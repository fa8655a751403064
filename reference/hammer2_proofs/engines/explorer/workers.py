"""The workers of a search as a group, and the threads of this process as such a group.

The search is breadth-first, and a *level* is the set of states at one depth. Workers expand a level in one or more
*rounds*, and report their counts in a ``Tally`` after each. The *pool* stores the states found so far, and the
*kernels* are the model's compiled functions. ``dask_workers`` implements the same interface across machines.
"""

import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Final, Protocol

import numpy as np

from hammer2_proofs.engines.explorer.generate import Kernels
from hammer2_proofs.engines.explorer.pool import NO_PARENT, Expander, Plan, Pool, Tally, initial_rows

ROUND_SECONDS: Final = 0.2
SMALLEST_SLICE: Final = 512
MAX_SPARE: Final = 2**20
"""The most states that all threads together insert at once."""


class Workers(Protocol):
    """Runs all workers of one search, wherever they are."""

    def step(self, next_level: bool) -> Sequence[Tally]:
        """Run one round on every worker, and return when all its successors are delivered. The tallies add up."""

    def row(self, worker: int, index: int) -> tuple[tuple[int, ...], int]:
        """Return the packed state with the number index * workers + worker, and its parent's number or -1."""

    def close(self) -> None:
        """Finish the current round. Rows stay readable."""


class Threads:
    """Threads that share one pool. The kernels run without the interpreter lock.

    Each thread takes contiguous slices of the level, because neighbouring states have many successors in common, which
    its filter of recent successors then drops. The table grows between rounds.
    """

    def __init__(self, plan: Plan, kernels: Kernels) -> None:
        self.pool = Pool(kernels.layout, plan.most, kernels.instances)
        self._plan = plan
        self._kernels = kernels
        self._machine = kernels.begin() if plan.few else kernels.load()
        # Every thread may insert a batch after it saw the pool below the limit. The space for that is the same for any
        # number of threads, so that they all run out of memory at the same depth.
        least = max(kernels.instances, 1)
        spare = max(min(plan.most // 16, MAX_SPARE), least)
        threads = min(plan.workers, spare // least)
        batch = min(plan.batch, spare // threads)
        self._limit = plan.most - spare
        self._coming = threads * batch
        """The most states that the threads may insert before they check for free space again."""
        self._expanders = [Expander(replace(plan, batch=batch), kernels) for _ in range(threads)]
        self._threads = ThreadPoolExecutor(threads)
        self._slicing = threading.Lock()
        self._taken = self._level = 0
        initial = initial_rows(plan, kernels)
        self._fits = len(initial) <= plan.most
        if self._fits:
            self.pool.make_room(self._machine, len(initial))
            self.pool.insert(self._machine, initial, np.full(len(initial), NO_PARENT, dtype=np.uint32))

    def step(self, next_level: bool) -> Sequence[Tally]:
        """Expand states until the level ends, the table must grow, or it is time to show progress."""
        pool = self.pool
        if pool.known > self._plan.few:  # the search is now large enough to be worth optimized code
            self._machine = self._kernels.load()
        if next_level:
            self._level = pool.known
        if not self._full():
            pool.make_room(self._machine, self._coming, self._divide)
        end = time.monotonic() + ROUND_SECONDS
        self._on_all(lambda number: self._work(self._expanders[number], end))
        done = self._taken - sum(expander.last - expander.first for expander in self._expanders)
        # The caller adds the tallies, so only the first one carries the figures of the shared pool.
        first, *others = (expander.notes for expander in self._expanders)
        return [
            Tally(first, pool.known, done, done < self._level, self._full(), int(pool.total[0]), pool.bytes(), 0),
            *(Tally(notes, known=0, done=0, busy=False, full=False, hash=0, bytes=0, exchanged=0) for notes in others),
        ]

    def _full(self) -> bool:
        return self.pool.known > self._limit or not self._fits

    def _work(self, own: Expander, end: float) -> None:
        pool = self.pool
        machine = self._machine
        while (pool.has_room(self._coming) or self._full()) and (own.first < own.last or self._take_slice(own)):
            rows, parents = own.expand(machine, pool)
            if not self._full():
                pool.insert(machine, rows, parents)
            if time.monotonic() > end:
                return

    def _take_slice(self, own: Expander) -> bool:
        """Give a thread more of the level, if any is left. Slices get shorter, so that all threads end together."""
        with self._slicing:
            size = max((self._level - self._taken) // (2 * len(self._expanders) - 1), SMALLEST_SLICE)
            own.first = self._taken
            own.last = self._taken = min(own.first + size, self._level)
        return own.first < own.last

    def _divide(self, job: Callable[[int, int], object], count: int) -> None:
        parts = len(self._expanders)
        self._on_all(lambda number: job(count * number // parts, count * (number + 1) // parts))

    def _on_all(self, job: Callable[[int], object]) -> None:
        """Call a function with the number of each thread. The calling thread is the first."""
        others = [self._threads.submit(job, number) for number in range(1, len(self._expanders))]
        job(0)
        for other in others:
            other.result()

    def row(self, worker: int, index: int) -> tuple[tuple[int, ...], int]:
        """Return a packed state and its parent. A state's number is its index in the pool."""
        return self.pool.row(index * self._plan.workers + worker)

    def close(self) -> None:
        """Wait for the threads."""
        self._threads.shutdown()
