"""One partition of a search: the states whose hash it owns, which it alone stores and expands."""

from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from hammer2_proofs.explorer.dialect.signatures import setup_vector
from hammer2_proofs.explorer.generate import (
    LOG_OUTSIDE,
    LOG_ROWS,
    LOG_STEPS,
    MOST_STEP_INVARIANTS,
    Kernels,
    mix,
    owner_of,
    recent_size,
    vector_size,
)
from hammer2_proofs.explorer.layout import Layout
from hammer2_spec.transition_system import Model

if TYPE_CHECKING:
    from hammer2_proofs.explorer.machine import Machine

FIRST_TABLE: Final = 2**16
FULLEST: Final = 0.4
NO_PARENT: Final = 2**32 - 1

Words = npt.NDArray[np.uint64]
Links = npt.NDArray[np.uint32]
Numbers = npt.NDArray[np.int64]
Values = npt.NDArray[np.int16]


class Pool:
    """Packed states in the order of their discovery, their parents, and a hash table of their indices."""

    def __init__(self, layout: Layout, most: int, instances: int) -> None:
        self.words, self.most = layout.words, most
        # The system commits this memory only as it is written.
        self.store: Words = np.empty(most * self.words, dtype=np.uint64)
        self.parents: Links = np.empty(most, dtype=np.uint32)
        self.table: Links = np.zeros(FIRST_TABLE, dtype=np.uint32)
        self.total: Words = np.zeros(1, dtype=np.uint64)
        self.known = self.done = self.level = 0
        # Scratch space for one state and its successors.
        self.vector: Values = np.zeros(vector_size(layout), dtype=np.int16)
        self.next: Values = np.zeros((instances + 1) * vector_size(layout), dtype=np.int16)
        self.rows: Words = np.zeros(instances * self.words, dtype=np.uint64)

    def bytes(self) -> int:
        """Return the memory in use."""
        return self.known * (8 * self.words + 4) + self.table.nbytes

    def make_room(self, machine: "Machine", coming: int) -> None:
        """Double the table until that many more states fit."""
        size = len(self.table)
        while self.known + coming > FULLEST * size:
            size *= 2
        if size > len(self.table):
            self.table = np.zeros(size, dtype=np.uint32)
            machine.refill(self.table, size, self.store, self.known)


class Notes:
    """Counts per action, and the first state that violates each invariant or reaches each witness."""

    def __init__(self, model: Model[Any, Any], instances: int) -> None:
        self.counts: Numbers = np.zeros(len(model.actions), dtype=np.int64)
        self.broken: Numbers = np.full(len(model.invariants) + 1, -1, dtype=np.int64)
        self.reached: Numbers = np.full(len(model.witnesses) + 1, -1, dtype=np.int64)
        self.log: Numbers = np.full(LOG_ROWS + 2 * (instances + 1), -1, dtype=np.int64)
        self.log[LOG_OUTSIDE] = 0
        if len(model.step_invariants) > MOST_STEP_INVARIANTS:
            raise ValueError(f"{len(model.step_invariants)} step invariants: expected at most {MOST_STEP_INVARIANTS}")

    @property
    def stepped(self) -> Numbers:
        """For each step invariant, the first state from which a step violates it, or -1."""
        return self.log[LOG_STEPS:LOG_ROWS]


@dataclass(frozen=True)
class Plan:
    """The parameters that all partitions of a search share."""

    model: Model[Any, Any]
    symmetry: bool
    workers: int
    most: int
    """States that one partition may own."""
    batch: int
    """Successors that one partition generates per round."""
    few: int
    """States that run on unoptimised machine code, which compiles faster."""


class Batch(NamedTuple):
    """Successors on their way to their owner."""

    round: int
    sender: int
    rows: Words
    parents: Links


class Tally(NamedTuple):
    """The state of a partition after a round."""

    notes: Notes
    known: int
    done: int
    busy: bool
    """Whether it has states of this level left to expand, or has sent some."""
    full: bool
    hash: int
    bytes: int
    exchanged: int
    """Bytes sent to other partitions so far."""


class Partition:
    """Runs the rounds of one worker."""

    def __init__(self, plan: Plan, number: int, kernels: Kernels) -> None:
        self.pool = Pool(kernels.layout, plan.most, kernels.instances)
        self._plan, self._number, self._kernels = plan, number, kernels
        self._machine = kernels.begin() if plan.few else kernels.load()
        self._notes = Notes(plan.model, kernels.instances)
        self._setup = np.array([*setup_vector(plan.model.setup)[1], 0], dtype=np.int64)
        self._parent_owners = np.zeros(plan.most, dtype=np.uint8)
        self._inbox: dict[int, list[Batch]] = {}
        self._round = self._exchanged = 0
        self._full = False
        # Receivers read one round's batches while the next are written, so two sets alternate. The third is unsorted.
        self._rows = np.empty((3, plan.batch, self.pool.words), dtype=np.uint64)
        self._parents = np.empty((3, plan.batch), dtype=np.uint32)
        initial = _initial_rows(plan, kernels)
        self._hashes = np.zeros(max(plan.batch, len(initial)), dtype=np.uint64)
        self._recent = np.tile(np.array(initial[:1], dtype=np.uint64), recent_size(kernels.layout))
        own = np.array([it for it in initial if owner_of(mix(it), plan.workers) == number], dtype=np.uint64)
        self._insert(Batch(0, 0, own, np.full(len(own), NO_PARENT, dtype=np.uint32)))

    def receive(self, batch: Batch) -> None:
        """Queue a batch for the next round. Any thread may call this."""
        self._inbox.setdefault(batch.round, []).append(batch)

    def step(self, next_level: bool, send: Callable[[int, Batch], object]) -> Tally:
        """Insert the batches of the last round, expand more of the level, and send the successors to their owners."""
        pool = self.pool
        for batch in sorted(self._inbox.pop(self._round, ()), key=lambda it: it.sender):
            self._insert(batch)
        self._round += 1
        if pool.known * self._plan.workers > self._plan.few:
            self._machine = self._kernels.load()
        if next_level:
            pool.level = pool.known
        busy = pool.done < pool.level and not self._full
        if busy:
            self._expand(send)
        stored = pool.bytes() + pool.known * (self._plan.workers > 1)
        return Tally(self._notes, pool.known, pool.done, busy, self._full, int(pool.total[0]), stored, self._exchanged)

    def row(self, index: int) -> tuple[tuple[int, ...], int]:
        """Return a packed state and the number of its parent, which is -1 for an initial state."""
        pool, parent = self.pool, int(self.pool.parents[index])
        number = -1 if parent == NO_PARENT else parent * self._plan.workers + int(self._parent_owners[index])
        return tuple(pool.store[index * pool.words : (index + 1) * pool.words].tolist()), number

    def _insert(self, batch: Batch) -> None:
        pool, before, count = self.pool, self.pool.known, len(batch.parents)
        if before + count > pool.most:
            self._full = True
            return
        pool.make_room(self._machine, count)
        pool.known = self._machine.insert(
            pool.table, len(pool.table), pool.store, pool.parents, before,
            batch.rows, self._hashes, batch.parents, count, pool.total,
        )  # fmt: skip
        if batch.sender:
            self._parent_owners[before : pool.known] = batch.sender

    def _expand(self, send: Callable[[int, Batch], object]) -> None:
        plan, pool, notes = self._plan, self.pool, self._notes
        rows, parents, ends = self._rows[2], self._parents[2], np.zeros(plan.workers, dtype=np.int64)
        pool.done = self._machine.expand(
            self._setup, pool.store, pool.done, pool.level, plan.workers, self._number, plan.symmetry, plan.batch,
            pool.vector, pool.next, pool.rows, notes.log, self._recent, rows, parents, ends,
            notes.counts, notes.broken, notes.reached,
        )  # fmt: skip
        if plan.workers > 1:
            rows, parents = self._rows[self._round % 2], self._parents[self._round % 2]
            self._machine.route(
                self._rows[2], self._parents[2], int(ends[0]), plan.workers, self._hashes, rows, parents, ends
            )
        for owner, (start, end) in enumerate(pairwise([0, *ends.tolist()])):
            if start < end:
                batch = Batch(self._round, self._number, rows[start:end], parents[start:end])
                if owner == self._number:
                    self.receive(batch)
                else:
                    self._exchanged += batch.rows.nbytes + batch.parents.nbytes
                    send(owner, batch)


def _initial_rows(plan: Plan, kernels: Kernels) -> list[tuple[int, ...]]:
    model, alike = plan.model, kernels.alike if plan.symmetry else ()
    normal = (it if model.normalize is None else model.normalize(model.setup, it) for it in model.initial)
    return [kernels.layout.pack(it, alike) for it in normal]
