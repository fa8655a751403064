"""The states that a process has found, and the workers that expand them.

States are only appended, so the pool is both the set of visited states and the queue of the breadth-first search: a
level is a range of indices. Following the parents from a state gives its trace. Threads may insert concurrently, but
the machine code never grows the table, so callers make room beforehand, while no thread inserts.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer.dialect.signatures import setup_vector
from hammer2_proofs.engines.explorer.generate import (
    LOG_OUTSIDE,
    LOG_ROWS,
    LOG_STEPS,
    MAX_STEP_INVARIANTS,
    Kernels,
    recent_size,
    vector_size,
)
from hammer2_proofs.engines.explorer.layout import Layout

if TYPE_CHECKING:
    from hammer2_proofs.engines.explorer.machine import Machine

FIRST_TABLE: Final = 2**16
FULLEST: Final = 0.4
NO_PARENT: Final = 2**32 - 1
LINE_BYTES: Final = 128
"""A cache line and the neighbour that the processor fetches with it."""

Words = npt.NDArray[np.uint64]
Links = npt.NDArray[np.uint32]
Numbers = npt.NDArray[np.int64]
Values = npt.NDArray[np.int16]


def _cache_aligned(length: int, kind: type[np.integer[Any]], value: int = 0) -> npt.NDArray[Any]:
    """Return a vector that shares no cache line with another, so that writing it slows no other thread."""
    size = length * np.dtype(kind).itemsize
    space = np.empty(size + 2 * LINE_BYTES, dtype=np.uint8)
    vector = space[-space.ctypes.data % LINE_BYTES :][:size].view(kind)
    vector.fill(value)
    return vector


def _in_one_range(job: Callable[[int, int], object], count: int) -> None:
    job(0, count)


class Pool:
    """Packed states in the order of their discovery, their parents, and a hash table of their indices."""

    def __init__(self, layout: Layout, most: int, instances: int) -> None:
        self.words = layout.words
        self.most = most
        self.instances = instances
        # The system commits this memory only as it is written.
        self.store: Words = np.empty(most * self.words, dtype=np.uint64)
        self.parents: Links = np.empty(most, dtype=np.uint32)
        self.table: Links = np.zeros(FIRST_TABLE, dtype=np.uint32)
        self.total: Words = _cache_aligned(1, np.uint64)
        self._known: Numbers = _cache_aligned(1, np.int64)

    @property
    def known(self) -> int:
        """The number of states. While a thread inserts, the last ones may not be written yet."""
        return int(self._known[0])

    def bytes(self) -> int:
        """Return the memory in use."""
        return self.known * (8 * self.words + 4) + self.table.nbytes

    def has_room(self, coming: int) -> bool:
        """Return whether that many more states fit into the table."""
        return self.known + coming <= FULLEST * len(self.table)

    def make_room(
        self,
        machine: "Machine",
        coming: int,
        divide: Callable[[Callable[[int, int], object], int], None] = _in_one_range,
    ) -> None:
        """Double the table until that many more states fit. No thread may insert meanwhile.

        ``divide`` calls a function on ranges that cover a count.
        """
        if not self.has_room(coming):
            size = 2 * len(self.table)
            while self.known + coming > FULLEST * size:
                size *= 2
            self.table = np.zeros(size, dtype=np.uint32)
            divide(lambda first, last: machine.refill(self.table, size, self.store, first, last), self.known)

    def insert(self, machine: "Machine", rows: Words, parents: Links) -> None:
        """Add the new ones of these states, for which there must be room. Threads may call this at once."""
        machine.insert(
            self.table, len(self.table), self.store, self.parents, self._known,
            rows, np.empty(len(parents), dtype=np.uint64), parents, len(parents), self.total,
        )  # fmt: skip

    def row(self, index: int) -> tuple[tuple[int, ...], int]:
        """Return a packed state and the index of its parent, which is -1 for an initial state."""
        words = self.store[index * self.words : (index + 1) * self.words]
        parent = int(self.parents[index])
        return tuple(words.tolist()), -1 if parent == NO_PARENT else parent


class Notes:
    """Counts per action, and the first state that violates each invariant or reaches each witness."""

    def __init__(self, model: Model[Any, Any], instances: int) -> None:
        self.counts: Numbers = _cache_aligned(len(model.actions), np.int64)
        self.broken: Numbers = _cache_aligned(len(model.invariants) + 1, np.int64, -1)
        self.reached: Numbers = _cache_aligned(len(model.witnesses) + 1, np.int64, -1)
        self.log: Numbers = _cache_aligned(LOG_ROWS + 2 * (instances + 1), np.int64, -1)
        self.log[LOG_OUTSIDE] = 0
        if len(model.step_invariants) > MAX_STEP_INVARIANTS:
            raise ValueError(f"{len(model.step_invariants)} step invariants: expected at most {MAX_STEP_INVARIANTS}")

    @property
    def stepped(self) -> Numbers:
        """For each step invariant, the first state from which a step violates it, or -1."""
        return self.log[LOG_STEPS:LOG_ROWS]


@dataclass(frozen=True)
class Plan:
    """The parameters that all workers of a search share."""

    model: Model[Any, Any]
    symmetry: bool
    workers: int
    most: int
    """States that one pool may hold."""
    batch: int
    """Successors that a worker generates before it inserts or sends them."""
    few: int
    """States that run on unoptimised machine code, which compiles faster."""


class Tally(NamedTuple):
    """The state of a worker after a round."""

    notes: Notes
    known: int
    done: int
    busy: bool
    """Whether it has states of this level left to expand, or has sent some."""
    full: bool
    hash: int
    bytes: int
    exchanged: int
    """Bytes sent to other machines so far."""


def scratch(layout: Layout, instances: int) -> tuple[Values, Values, Words]:
    """Return space for one unpacked state, its unpacked successors, and its packed successors."""
    size = vector_size(layout)
    return (
        _cache_aligned(size, np.int16),
        _cache_aligned((instances + 1) * size, np.int16),
        _cache_aligned(instances * layout.words, np.uint64),
    )


def initial_rows(plan: Plan, kernels: Kernels) -> Words:
    """Return the packed initial states."""
    model = plan.model
    alike = kernels.alike if plan.symmetry else ()
    normal = (state if model.normalize is None else model.normalize(model.setup, state) for state in model.initial)
    return np.array([kernels.layout.pack(state, alike) for state in normal], dtype=np.uint64)


class Expander:
    """Checks and expands the states ``first`` to ``last`` of a pool, a batch at a time, on one thread.

    In its notes, the number of a state is index * stride + offset.
    """

    def __init__(self, plan: Plan, kernels: Kernels, stride: int = 1, offset: int = 0) -> None:
        self.notes = Notes(plan.model, kernels.instances)
        self.first = self.last = 0
        self._constants = stride, offset, plan.symmetry, plan.batch, *scratch(kernels.layout, kernels.instances)
        self._setup = np.array([*setup_vector(plan.model.setup)[1], 0], dtype=np.int64)
        self._recent = np.tile(initial_rows(plan, kernels)[:1], recent_size(kernels.layout))
        self._rows = np.empty((plan.batch, kernels.layout.words), dtype=np.uint64)
        self._parents = np.empty(plan.batch, dtype=np.uint32)
        self._filled = _cache_aligned(1, np.int64)

    def expand(self, machine: "Machine", pool: Pool) -> tuple[Words, Links]:
        """Advance ``first``, and return the successors and their parents, which are valid until the next call."""
        notes = self.notes
        self.first = machine.expand(
            self._setup, pool.store, self.first, self.last, *self._constants, notes.log, self._recent,
            self._rows, self._parents, self._filled, notes.counts, notes.broken, notes.reached,
        )  # fmt: skip
        return self._rows[: self._filled[0]], self._parents[: self._filled[0]]
