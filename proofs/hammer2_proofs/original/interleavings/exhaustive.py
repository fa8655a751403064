"""Take the machine's steps in every order, breadth first, so that the first failure is a shortest one.

A running cluster consists of coroutines, which cannot be copied. So the search stores the steps that lead to a state,
replays them once, and tries each next step in a forked process.
"""

import gc
from collections.abc import Hashable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from hammer2_cluster.reference.arguments import check_number
from hammer2_proofs.original.interleavings.abstraction import summary
from hammer2_proofs.original.interleavings.bounds import MAX_STEPS, Bounds
from hammer2_proofs.original.interleavings.machine import InterleavingMachine
from hammer2_proofs.original.interleavings.rules import Step
from hammer2_proofs.support.isolation import in_subprocess
from hammer2_proofs.support.progress import progress_display


class SearchResult(NamedTuple):
    """The end of a search. Printing it gives the counts, or the failure with its program."""

    depth: int
    """The length up to which all sequences are covered, or the length of the failing one."""
    states: int
    steps: int
    """The number of steps that were taken and checked."""
    is_fixed_point: bool = False
    """Whether no longer sequence reaches a new state."""
    error: str = ""
    """The violated invariant or contract, or the crash. Empty if there is none."""
    program: str = ""
    """Python source that repeats the error."""

    def __str__(self) -> str:
        if self.error:
            return f"{self.error} after {self.depth} steps:\n{self.program}"
        reach = "a fixed point at depth" if self.is_fixed_point else "every sequence to depth"
        return f"{reach} {self.depth}, {self.states:,} states, {self.steps:,} steps"


class _Path(NamedTuple):
    """A run that the search will continue."""

    steps: tuple[Step, ...]
    state: Hashable
    merges: int = 0
    """How many of its states another run has reached first."""


class _Failure(NamedTuple):
    error: str
    program: str


def search(
    bounds: Bounds | None = None, semantics: str = "repaired-2", *, depth: int | None = None, lookahead: int = 0
) -> SearchResult:
    """Check the invariants of ``InterleavingMachine`` after every sequence of its rules.

    Args:
        bounds: by default three masters, two clients, one write and one fault.
        semantics: the repairs of the operations, as for ``ReferenceCluster``.
        depth: the longest sequence. None goes on until no new state appears.
        lookahead: how many steps to go beyond a known state, to check that both runs have the same successors.
            With 1, every merging of two states is checked. With ``depth``, nothing is merged: the search is exact.

    Raises:
        TypeError: an argument has the wrong type.
        ValueError: an argument is out of range.
    """
    check_number("depth", depth or 0, 0, MAX_STEPS)
    check_number("lookahead", lookahead, 0, MAX_STEPS)
    replay = partial(_replay, Bounds() if bounds is None else bounds, semantics)
    with replay(()) as machine:
        frontier = [_Path((), summary(machine))]
    seen = {frontier[0].state}
    expanded: dict[Hashable, tuple[_Path, set[Hashable]]] = {}
    reached_depth = steps_taken = 0

    while frontier and reached_depth != depth:
        reached_depth += 1
        following = []
        for path in _with_progress(frontier, reached_depth):
            successors: set[Hashable] = set()
            with replay(path.steps) as machine:
                for step, state in _try_each_step(machine):
                    steps_taken += 1
                    if isinstance(state, _Failure):
                        return SearchResult(reached_depth, len(seen), steps_taken, False, *state)
                    successors.add((step.rule, state))
                    merges = path.merges + (state in seen)
                    seen.add(state)
                    if merges <= lookahead:
                        following.append(_Path((*path.steps, step), state, merges))
            first_path, expected = expanded.setdefault(path.state, (path, successors))
            if successors != expected:
                return SearchResult(len(path.steps), len(seen), steps_taken, False, *_unsound_merge(first_path, path))
        frontier = following
    return SearchResult(reached_depth, len(seen), steps_taken, is_fixed_point=not frontier)


@contextmanager
def _replay(bounds: Bounds, semantics: str, steps: Sequence[Step]) -> Iterator[InterleavingMachine]:
    machine = InterleavingMachine(semantics)
    machine.start(bounds)
    with machine.cluster:
        for step in steps:
            machine.take(step)
        yield machine


def _try_each_step(machine: InterleavingMachine) -> Iterator[tuple[Step, Hashable]]:
    """Yield each enabled step with the summary of its state, or with a _Failure. The last step uses the machine up."""
    *others, last = machine.enabled_steps()
    for step in others:
        yield step, in_subprocess(partial(_try_in_child, machine, step))
    yield last, _try(machine, last)


def _try_in_child(machine: InterleavingMachine, step: Step) -> Hashable:
    gc.disable()  # a collection would touch, and so copy, every page of the parent
    return _try(machine, step)


def _try(machine: InterleavingMachine, step: Step) -> Hashable:
    try:
        machine.take(step)
        machine.check()
    except Exception as error:  # noqa: BLE001 - a crash of the code under test is a failure too
        return _Failure(f"{type(error).__name__}: {error}", machine.program())
    return summary(machine)


def _unsound_merge(one: _Path, other: _Path) -> _Failure:
    runs = "\n".join(f"# {'; '.join(map(str, path.steps))}" for path in (one, other))
    return _Failure("two runs were merged, but have different successors", runs)


def _with_progress(frontier: Sequence[_Path], depth: int) -> Iterator[_Path]:
    with progress_display(f"interleavings of {depth} steps", len(frontier)) as update:
        for path in frontier:
            yield path
            update(1)
