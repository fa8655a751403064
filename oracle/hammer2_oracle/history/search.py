"""Decide whether the operations of one key are linearizable.

A beam search sweeps over the completions and keeps only a few configurations, so its cost is linear. Reaching the
end proves linearizability. Running out of configurations refutes it only if none was ever left out. Otherwise the
search tries to refute a window before the obstacle from an unknown state, then backs up further with a wider beam.
In the limit it is exhaustive.
"""

from collections.abc import Sequence
from typing import Final

from hammer2_oracle.history.budget import Budget
from hammer2_oracle.history.frontier import Configuration, advance
from hammer2_oracle.history.model import Operation
from hammer2_oracle.history.plan import ANY, Plan

WIDTH: Final = 2
"""The width of the beam while nothing is in its way."""
STRIDE: Final = 8
"""Steps between checkpoints."""
ALL: Final = -1


def obstacle(operations: Sequence[Operation], budget: Budget) -> int | None:
    """Return None if the operations are linearizable, else an event near the violation. Raise LimitReached."""
    budget.spend(len(operations))
    plan = Plan(operations)
    if plan.unexplained:
        return plan.unexplained
    frontier: list[Configuration] = [(plan.state(None), plan.initial, 0, 0, 0)]
    checkpoints: list[tuple[list[Configuration], bool]] = []
    exact, at, furthest, level, calm = True, 0, -1, 0, 0
    while at < len(plan.steps):
        if at % STRIDE == 0:
            checkpoints[at // STRIDE :] = [(frontier, exact)]
        if level and at > calm:
            level -= 1
            calm = at + _reach(level)
        after, complete = advance(plan, plan.steps[at], frontier, WIDTH << level, ALL, budget)
        exact &= complete
        if after:
            frontier, at = after, at + 1
            continue
        level = level + 1 if at <= furthest else max(level, 1)
        furthest = max(furthest, at)
        if exact or _refuted_locally(plan, furthest, level, _exhausted(plan, at, frontier), budget):
            return plan.steps[furthest].pending[0].end
        calm = furthest + STRIDE
        at = max(0, at - _reach(level)) // STRIDE * STRIDE
        frontier, exact = checkpoints[at // STRIDE]
    return None


def _reach(level: int) -> int:
    """Return the number of steps by which the search backs up."""
    return STRIDE << level


def _exhausted(plan: Plan, at: int, frontier: list[Configuration]) -> int:
    """Return the timed-out actions of each effect that some configuration has used up."""
    offered = (1 << plan.steps[at].timeouts) - 1
    return sum(bits for bits in plan.timeouts_by_effect.values() if any(not bits & offered & ~it[4] for it in frontier))


def _refuted_locally(plan: Plan, last: int, level: int, scarce: int, budget: Budget) -> bool:
    """Try windows of growing length. Not counting the plentiful timeouts keeps their frontiers small."""
    starts = sorted({max(0, last - (1 << 2 * it)) for it in range(level + 1)}, reverse=True)
    for counted in sorted({0, scarce}):
        for first in starts:
            refuted = window_refuted(plan, first, last, 4 * WIDTH << level, counted, budget)
            if refuted:
                return True
            if refuted is None:
                break
    return False


def window_refuted(plan: Plan, first: int, last: int, width: int, counted: int, budget: Budget) -> bool | None:
    """Return whether some steps are impossible whatever came before them, or None if the width is too small."""
    frontier: list[Configuration] = [(ANY if first else plan.state(None), None, 0, 0, 0)]
    for at in range(first, last + 1):
        frontier, complete = advance(plan, plan.steps[at], frontier, width, counted, budget)
        if not complete:
            return None
        if not frontier:
            return True
    return False
