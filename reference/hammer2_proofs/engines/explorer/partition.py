"""One partition of a search across machines: the states whose hash it owns, which it alone stores and expands.

Equal states have the same owner, so duplicates are found without a shared table. A batch that is sent in one round is
inserted in the next, in the order of the senders, so the numbering of states does not depend on network timing. Across
partitions, a state's number is its index times the number of workers, plus its owner.
"""

from collections.abc import Callable
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from hammer2_proofs.engines.explorer.generate import Kernels, mix, owner_of
from hammer2_proofs.engines.explorer.pool import NO_PARENT, Expander, Links, Plan, Pool, Tally, Words, initial_rows


class Batch(NamedTuple):
    """Successors on their way to their owner."""

    round: int
    sender: int
    rows: Words
    parents: Links


class Partition:
    """Runs the rounds of one worker."""

    def __init__(self, plan: Plan, number: int, kernels: Kernels) -> None:
        self.pool = Pool(kernels.layout, plan.most, kernels.instances)
        self._plan = plan
        self._number = number
        self._kernels = kernels
        self._machine = kernels.begin() if plan.few else kernels.load()
        self._expander = Expander(plan, kernels, plan.workers, number)
        self._parent_owners = np.zeros(plan.most, dtype=np.uint8)
        self._inbox: dict[int, list[Batch]] = {}
        self._round = self._exchanged = 0
        self._full = False
        initial = initial_rows(plan, kernels)
        owned_rows = initial[[owner_of(mix(row), plan.workers) == number for row in initial.tolist()]]
        self._insert(Batch(0, 0, owned_rows, np.full(len(owned_rows), NO_PARENT, dtype=np.uint32)))

    def receive(self, batch: Batch) -> None:
        """Queue a batch for the next round. Any thread may call this."""
        self._inbox.setdefault(batch.round, []).append(batch)

    def step(self, next_level: bool, send: Callable[[int, Batch], object]) -> Tally:
        """Insert the batches of the last round, expand more of the level, and send the successors to their owners."""
        pool = self.pool
        expander = self._expander
        for batch in sorted(self._inbox.pop(self._round, ()), key=lambda received: received.sender):
            self._insert(batch)
        self._round += 1
        if pool.known * self._plan.workers > self._plan.few:
            self._machine = self._kernels.load()
        if next_level:
            expander.last = pool.known
        busy = expander.first < expander.last
        if busy:
            self._route(*expander.expand(self._machine, pool), send)
        stored = pool.bytes()
        if self._plan.workers > 1:
            stored += pool.known  # one byte for the owner of each state's parent
        return Tally(
            expander.notes, pool.known, expander.first, busy, self._full, int(pool.total[0]), stored, self._exchanged
        )

    def row(self, index: int) -> tuple[tuple[int, ...], int]:
        """Return a packed state and the number of its parent, which is -1 for an initial state."""
        words, parent = self.pool.row(index)
        return words, -1 if parent < 0 else parent * self._plan.workers + int(self._parent_owners[index])

    def _insert(self, batch: Batch) -> None:
        pool = self.pool
        before = self.pool.known
        count = len(batch.parents)
        if before + count > pool.most:
            self._full = True
            return
        pool.make_room(self._machine, count)
        pool.insert(self._machine, batch.rows, batch.parents)
        self._parent_owners[before : pool.known] = batch.sender

    def _route(self, successors: Words, sources: Links, send: Callable[[int, Batch], object]) -> None:
        rows = np.empty_like(successors)
        parents = np.empty_like(sources)
        workers = self._plan.workers
        owners, ends = np.empty(len(sources), dtype=np.int64), np.empty(workers, dtype=np.int64)
        self._machine.route(successors, sources, len(sources), workers, owners, rows, parents, ends)
        for owner, (start, end) in enumerate(pairwise([0, *ends.tolist()])):
            if start < end:
                batch = Batch(self._round, self._number, rows[start:end], parents[start:end])
                if owner == self._number:
                    self.receive(batch)
                else:
                    self._exchanged += batch.rows.nbytes + batch.parents.nbytes
                    send(owner, batch)
