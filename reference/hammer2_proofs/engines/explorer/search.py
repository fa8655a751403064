"""Breadth-first search, level by level, by threads that share the states or by machines that partition them.

No worker starts a level before all have finished the previous one, so counts, depth and the length of a shortest
counterexample do not depend on the number of workers. Which of the shortest counterexamples is found does.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import TYPE_CHECKING, Any

import numpy as np

from hammer2_cluster.core.outcomes import deref
from hammer2_models.transition_system import Action, Model, name_in_words
from hammer2_proofs.engines.explorer.dialect.signatures import setup_vector
from hammer2_proofs.engines.explorer.generate import (
    LOG_CULPRIT,
    LOG_FAILED,
    LOG_OUTSIDE,
    LOG_OVERFLOW,
    Kernels,
)
from hammer2_proofs.engines.explorer.layout import FieldOverflow, Layout
from hammer2_proofs.engines.explorer.pool import FULLEST, Notes, Numbers, Plan, Pool, Tally
from hammer2_proofs.engines.explorer.workers import Threads, Workers

if TYPE_CHECKING:
    from hammer2_proofs.engines.explorer.machine import Machine


MEBIBYTE = 2**20
BUFFER = 2**16
"""Successors per batch of a thread. Machines use larger batches, because they wait for each other after each."""
FEW = 20_000
"""States that are explored with unoptimised code, which compiles faster."""
WORD = 2**64
INDEX_LIMIT = int(FULLEST * 2**32)
"""States per pool: a table entry has 32 bits."""
MAX_WORKERS = 256
"""No more workers are used: a parent's owner is stored in one byte."""


@dataclass(frozen=True)
class Progress:
    """The progress of a search."""

    states: int
    transitions: int
    depth: int
    frontier: int
    seconds: float
    bytes: int

    @property
    def rate(self) -> float:
        """States per second so far."""
        return self.states / self.seconds if self.seconds > 0 else 0.0


@dataclass
class Found:
    """The result of a search: counts, and the first state of each violation and witness.

    A state's number is index * workers + worker. ``stopped`` says why the search is incomplete, or is empty.
    """

    model: Model[Any, Any]
    layout: Layout
    kernels: Kernels
    machine: "Machine"
    workers: int
    symmetry: bool
    setup: Numbers
    pools: list[Pool] = field(default_factory=list)
    """Empty if the states are on other machines."""
    states: int = 0
    transitions: int = 0
    depth: int = 0
    frontier: int = 0
    """States that were found but not expanded; 0 in a complete search."""
    outside: int = 0
    hash: int = 0
    seconds: float = 0.0
    stopped: str = ""
    actions: dict[str, int] = field(default_factory=dict)
    broken: dict[str, int] = field(default_factory=dict)
    stepped: dict[str, int] = field(default_factory=dict)
    reached: dict[str, int | None] = field(default_factory=dict)
    stored_bytes: int = 0
    exchanged_bytes: int = 0
    group: Workers | None = None

    @property
    def complete(self) -> bool:
        """Whether every reachable state was visited."""
        return not self.stopped

    @property
    def never(self) -> list[str]:
        """The actions that were never enabled and the witnesses never reached. Empty for an incomplete search."""
        if not self.complete:
            return []
        return [name for name, count in self.actions.items() if count == 0] + [
            name for name, state in self.reached.items() if state is None
        ]

    def words(self, state: int) -> tuple[int, ...]:
        """Return the packed form of a numbered state."""
        index, worker = divmod(state, self.workers)
        return deref(self.group).row(worker, index)[0]

    def parent(self, state: int) -> int:
        """Return the state from which a state was first reached, or -1 for an initial state."""
        index, worker = divmod(state, self.workers)
        return deref(self.group).row(worker, index)[1]


def most_states(layout: Layout, workers: int, memory: int) -> int:
    """Return how many states each of so many pools may hold, sharing the memory, even if its table has just doubled."""
    each = 8 * layout.words + 4 + (workers > 1) + 4 / (FULLEST / 2)
    return min(int(memory / each / workers), INDEX_LIMIT)


def search(  # noqa: PLR0913 - keyword options
    model: Model[Any, Any],
    *,
    symmetry: bool = False,
    workers: int = 1,
    memory: int = 8 * 1024 * MEBIBYTE,
    depth: int | None = None,
    progress: Callable[[Progress], None] | None = None,
    kernels: Kernels | None = None,
    keep_going: bool = False,
    few: int = FEW,
    remote: Callable[[Plan], Workers] | None = None,
) -> Found:
    """Visit every reachable state, breadth first.

    Args:
        model: the model, with its bounds.
        symmetry: whether to identify states that differ by a permutation of interchangeable nodes.
        workers: the number of threads, or of partitions with ``remote``.
        memory: bytes for states, parents and hash table. When they run out, the search checks the rest of the level,
            and ends undecided with the states up to that level.
        depth: the deepest level to expand; None for all.
        progress: called several times a second.
        kernels: prebuilt kernels.
        keep_going: whether to continue beyond the depth of the first violation.
        few: the number of states after which optimised code is compiled.
        remote: starts the partitions on other machines.

    Raises:
        ValueError: the memory cannot be allocated, or workers is not positive.
        FieldOverflow: a field left its declared range.
        NotInDialect: the model cannot be compiled, or in some state it would raise or exceed 64 bits.
    """
    if workers < 1:
        raise ValueError(f"workers is {workers}: expected a positive number")
    workers = min(workers, MAX_WORKERS)
    kernels = kernels or Kernels(model)
    setup = np.array([*setup_vector(model.setup)[1], 0], dtype=np.int64)
    found = Found(model, kernels.layout, kernels, kernels.begin() if few else kernels.load(), workers, symmetry, setup)
    most = most_states(kernels.layout, workers if remote else 1, memory)
    batch = min(BUFFER * (16 if remote else 1), most // 16)
    plan = Plan(model, symmetry, workers, most, max(batch, kernels.instances), few)
    try:
        found.group = remote(plan) if remote else Threads(plan, kernels)
    except MemoryError:
        raise ValueError(f"{memory // MEBIBYTE} MiB cannot be allocated; give a smaller memory limit") from None
    if isinstance(found.group, Threads):
        found.pools = [found.group.pool]
    run = _Run(found, progress)
    try:
        while found.frontier and not found.stopped:
            if depth is not None and found.depth >= depth:
                found.stopped = f"depth {depth} reached"
                break
            run.level()
            if run.broken() and not keep_going and not found.stopped:
                found.stopped = "an invariant is broken"
    except KeyboardInterrupt:
        found.stopped = "interrupted"
    finally:
        found.group.close()
    found.machine = kernels.begin()
    _conclude(found, run.tallies, run.began)
    return found


class _Run:
    """The rounds of one search."""

    def __init__(self, found: Found, progress: Callable[[Progress], None] | None) -> None:
        self.found = found
        self.progress = progress
        self.began = self.shown = time.perf_counter()
        self._round(next_level=False)

    def broken(self) -> bool:
        """Return whether any invariant is violated so far."""
        return any((tally.notes.broken >= 0).any() or (tally.notes.stepped >= 0).any() for tally in self.tallies)

    def level(self) -> None:
        """Expand one level."""
        found = self.found
        before = found.states, found.frontier, found.hash
        self._round(next_level=True)
        self._show()
        while any(tally.busy for tally in self.tallies):
            self._round(next_level=False)
            self._show()
        if found.stopped:  # the stored part of the next level depends on the workers, and is unchecked
            found.states, found.frontier, found.hash = before
        elif found.frontier:
            found.depth += 1

    def _round(self, *, next_level: bool) -> None:
        found = self.found
        self.tallies: Sequence[Tally] = deref(found.group).step(next_level)
        for worker, tally in enumerate(self.tallies):
            found.kernels.raise_failure(tally.notes.log[LOG_FAILED])
            if tally.notes.log[LOG_OVERFLOW] >= 0:
                raise FieldOverflow(_overflow(found, worker, tally.notes))
            if tally.full:
                found.stopped = "out of memory"
        found.states = sum(tally.known for tally in self.tallies)
        found.frontier = sum(tally.known - tally.done for tally in self.tallies)
        found.hash = sum(tally.hash for tally in self.tallies) % WORD
        found.stored_bytes = sum(tally.bytes for tally in self.tallies)

    def _show(self) -> None:
        found = self.found
        now = time.perf_counter()
        if self.progress and now - self.shown >= 0.1:
            self.shown = now
            transitions = sum(int(tally.notes.counts.sum()) for tally in self.tallies)
            self.progress(
                Progress(found.states, transitions, found.depth, found.frontier, now - self.began, found.stored_bytes)
            )


def _overflow(found: Found, worker: int, note: Notes) -> str:
    """Identify the field that left its range, by repeating the action in plain Python."""
    state = found.layout.unpack(found.words(int(note.log[LOG_OVERFLOW])))
    action: Action[Any, Any] = found.model.actions[int(note.log[LOG_CULPRIT])]
    for after in successors(found.model, action, state):
        try:
            found.layout.pack(after)
        except FieldOverflow as error:
            return f"{action.name}: {error}"
    return f"{action.name}: a field left its range (worker {worker})"


def indices(model: Model[Any, Any], over: Sequence[str]) -> list[tuple[int, ...]]:
    """Return all index tuples of an action, with the last index varying fastest."""
    return list(product(*(range(model.sizes[domain]) for domain in over)))


def successors(model: Model[Any, Any], action: Action[Any, Any], state: Any) -> list[Any]:  # noqa: ANN401  # a state of any model
    """Return the normalized successors under one action that are within the bounds."""
    result = []
    for index in indices(model, action.over):
        after = action.step(model.setup, state, *index)
        if after is not None and model.normalize is not None:
            after = model.normalize(model.setup, after)
        if after is not None:
            result.append(after)
    return result


def _conclude(found: Found, tallies: Sequence[Tally], began: float) -> None:
    model = found.model
    notes = [tally.notes for tally in tallies]
    found.seconds = time.perf_counter() - began
    found.exchanged_bytes = sum(tally.exchanged for tally in tallies)
    found.transitions = sum(int(note.counts.sum()) for note in notes)
    found.outside = sum(int(note.log[LOG_OUTSIDE]) for note in notes)
    for number, action in enumerate(model.actions):
        found.actions[action.name] = sum(int(note.counts[number]) for note in notes)

    def first(arrays: list[Numbers], number: int) -> int | None:
        """Return the shallowest of the states that the workers recorded."""
        states = [int(array[number]) for array in arrays if array[number] >= 0]
        return min(states, key=lambda state: (_distance(found, state), state), default=None)

    for number, invariant in enumerate(model.invariants):
        state = first([note.broken for note in notes], number)
        if state is not None:
            found.broken[name_in_words(invariant)] = state
    for number, step in enumerate(model.step_invariants):
        state = first([note.stepped for note in notes], number)
        if state is not None:
            found.stepped[name_in_words(step.holds)] = state
    for number, witness in enumerate(model.witnesses):
        found.reached[name_in_words(witness)] = first([note.reached for note in notes], number)


def _distance(found: Found, state: int) -> int:
    steps = 0
    while (state := found.parent(state)) >= 0:
        steps += 1
    return steps
