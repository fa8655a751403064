"""Check liveness: once faults stop, every state can reach the goal, and no fair behaviour avoids it forever.

Fairness is weak: a fair action that stays enabled is eventually taken, separately for each index of its fair domain.
Other actions, such as starting a write, may never be taken, so a state that only they leave is a dead end. It suffices
to check whole strongly connected components: if a component has a fair cycle, the cycle through all its edges is fair.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np

from hammer2_models.transition_system import name_in_words
from hammer2_proofs.engines.explorer.generate import LOG_FAILED
from hammer2_proofs.engines.explorer.graph import LABELS, Graph
from hammer2_proofs.engines.explorer.pool import Notes, scratch
from hammer2_proofs.engines.explorer.report import steps_of, violation
from hammer2_proofs.engines.explorer.search import Found
from hammer2_proofs.engines.explorer.trace import Trace, follow, trace_to

UNFAIR = -1
FAULT = -2
EDGES_PER_STATE = 8


class Failure(NamedTuple):
    """A liveness violation: the number of its states, the nearest one, and the cycle from there, if any."""

    what: str
    states: int
    first: int
    cycle: tuple[int, ...] = ()


@dataclass(frozen=True)
class Stuck:
    """A liveness violation, with the trace to its nearest state.

    ``cycle`` is a fair cycle from there, whose last state is its first, or None if the violation needs none.
    """

    what: str
    states: int
    trace: Trace
    cycle: Trace | None = None

    def as_object(self) -> dict[str, Any]:
        """Return the violation as a JSON object."""
        cycle = steps_of(self.cycle) if self.cycle else []
        return {"what": self.what, "states": self.states, **violation(self.what, self.trace), "cycle": cycle}


def check(found: Found) -> list[Stuck]:
    """Check progress toward the model's goal on the result of a complete search.

    Cycles are not checked under symmetry reduction, which hides the fairness of individual nodes.

    Raises:
        ValueError: the search is incomplete, omitted successors or ran on other machines, or the model has no goal.
    """
    if not found.complete or not found.pools or found.model.goal is None:
        raise ValueError("progress needs a model with a goal, completely searched on this machine")
    if found.outside:
        raise ValueError(f"progress needs all successors: {found.outside:,} are beyond the bounds")
    return [_followed(found, failure) for failure in failures(found)]


def _followed(found: Found, failure: Failure) -> Stuck:
    trace = trace_to(found, failure.first)
    if not failure.cycle:
        return Stuck(failure.what, failure.states, trace)
    start = trace.steps[-1].state if trace.steps else trace.initial
    along = follow(found, start, [found.words(state) for state in failure.cycle], faults=False)
    return Stuck(failure.what, failure.states, trace, Trace(start, along))


def failures(found: Found) -> Iterator[Failure]:
    """Yield each kind of liveness violation."""
    if found.model.goal is None:
        raise ValueError(f"{found.model.name} has no goal")
    goal = name_in_words(found.model.goal)
    starts, targets, labels, goals = edges(found)
    graph = Graph(starts, targets, goals)
    good = graph.reaching()
    dead = np.flatnonzero(good == 0)
    if len(dead):
        yield Failure(f"unreachable: {goal}", len(dead), int(dead[0]))
    if not found.symmetry:
        component, many = graph.components()
        bad = graph.fair_cycles(labels, component, many)
        if len(bad):
            members = np.flatnonzero(np.isin(component, bad))
            first = int(members[0])
            cycle = tuple(graph.fair_cycle(labels, component, first))
            yield Failure(f"{len(bad)} fair cycles never reach: {goal}", len(members), first, cycle)
    ends = graph.resting(labels)
    if len(ends):
        yield Failure(f"may stop before: {goal}", len(ends), int(ends[0]))


def edges(found: Found) -> tuple[Any, Any, Any, Any]:
    """Return the fault-free graph (starts, targets, fairness labels) and the goal states.

    Edges to states beyond the bounds are omitted.
    """
    label_of = []
    next_label = 0
    for action in found.model.actions:
        if action.fault or not action.fair:
            label_of.append(FAULT if action.fault else UNFAIR)
            continue
        label_of.append(next_label)
        next_label += found.model.sizes[action.fair_over] if action.fair_over else 1
    if next_label > LABELS:
        raise ValueError(f"{next_label} fair actions: expected at most {LABELS}")
    pool = found.pools[0]
    room = EDGES_PER_STATE * found.states + 2 * found.kernels.instances
    starts = np.zeros(found.states + 1, dtype=np.int64)
    targets = np.empty(room, dtype=np.uint32)
    labels = np.empty(room, dtype=np.uint8)
    goals = np.zeros(found.states, dtype=np.uint8)
    notes = Notes(found.model, found.kernels.instances)
    numbers = np.array(label_of, dtype=np.int64)
    done = 0
    while done < found.states:
        done = found.machine.edges(
            found.setup, pool.table, len(pool.table), pool.store, done, found.states, found.symmetry,
            *scratch(found.layout, pool.instances), notes.log,
            starts, targets, labels, numbers, goals, len(targets),
        )  # fmt: skip
        found.kernels.raise_failure(notes.log[LOG_FAILED])
        if done < found.states:
            targets = np.resize(targets, 2 * len(targets))
            labels = np.resize(labels, 2 * len(labels))
    return starts, targets, labels, goals
