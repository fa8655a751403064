"""Decide whether the operations of one key are linearizable.

A beam search sweeps over the completions and keeps only a few configurations, so its cost is linear. Reaching the
end proves linearizability. Running out of configurations refutes it only if none was ever left out. Otherwise the
search tries to refute a window before the obstacle from an unknown state, then backs up. It widens the beam
before the obstacle, and wherever it used a timed-out action that the obstacle needs. In the limit it is exhaustive.

A *configuration* is one way to have linearized the history so far, and the *frontier* holds those that are kept. An
*obstacle* is a step that none of them can take. A *block* is the run of steps from one checkpoint to the next. Each
failure at the same step raises its *level*, which doubles both the width and the distance to back up.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

from hammer2_oracle.history.budget import Budget
from hammer2_oracle.history.frontier import Beam, Configuration, advance
from hammer2_oracle.history.model import Operation, Value
from hammer2_oracle.history.plan import ANY, Plan

WIDTH: Final = 2
"""The width of the beam while nothing is in its way."""
STRIDE: Final = 8
"""Steps between checkpoints."""

Checkpoint = tuple[list[Configuration], bool]
"""A frontier, and whether no configuration was left out on the way to it."""


def obstacle(
    operations: Sequence[Operation],
    budget: Budget,
    progress: Callable[[float], None] = lambda _: None,
    initial: Value = None,
) -> int | None:
    """Return None if the operations are linearizable, else the number of an event near the violation.

    ``operations`` are those of one key, whose value starts as ``initial``. ``progress`` receives the fraction of
    the steps that lie behind the search, which falls when it backs up. Raises LimitReached if ``budget`` runs out.
    """
    budget.spend(len(operations))
    plan = Plan(operations, initial)
    if plan.unexplained:
        return plan.unexplained
    frontier: list[Configuration] = [(plan.state(plan.initial.value), plan.initial, 0, 0, 0)]
    checkpoints: list[Checkpoint] = []
    failures_by_step: Counter[int] = Counter()
    level_by_block: Counter[int] = Counter()  # each level doubles the width
    is_exhaustive = True
    position = 0
    scarce = 0  # a bit set of the timed-out actions that an obstacle needs
    beam = Beam(WIDTH)
    while position < len(plan.steps):
        block = position // STRIDE
        if position % STRIDE == 0:
            progress(position / len(plan.steps))
            checkpoints[block:] = [(frontier, is_exhaustive)]
            beam = Beam(WIDTH << level_by_block[block], scarce=scarce)
        successors, complete = advance(plan, plan.steps[position], frontier, beam, budget)
        is_exhaustive &= complete
        if successors:
            frontier = successors
            position += 1
            continue
        failures_by_step[position] += 1
        level = failures_by_step[position]
        target = plan.steps[position].pending[0]
        if is_exhaustive or (level > 1 and _refuted_locally(plan, position, level, frontier, budget)):
            return target.end
        blocks_to_widen = list(range(max(0, block - (1 << level)), block + 1))
        if level > 2:
            scarce = plan.suppliers(target, (level - 1) // 2)
            blocks_to_widen += _blocks_before_uses(checkpoints, scarce, 1 << (level - 2))
        for suspect in blocks_to_widen:
            level_by_block[suspect] = max(level_by_block[suspect], level)
        position = min(blocks_to_widen) * STRIDE
        frontier, is_exhaustive = checkpoints[min(blocks_to_widen)]
    return None


def _used_timeouts(configuration: Configuration) -> int:
    """Return the bit set of the timed-out actions that have taken effect in a configuration."""
    return configuration[4]


def _blocks_before_uses(checkpoints: list[Checkpoint], timeouts: int, count: int) -> list[int]:
    """Return the checkpoints shortly before the last few uses of some timed-out actions."""

    def used(checkpoint: Checkpoint) -> int:
        frontier, _ = checkpoint
        return min((_used_timeouts(configuration) & timeouts).bit_count() for configuration in frontier)

    ends = [bisect_left(checkpoints, uses + 1, key=used) for uses in range(used(checkpoints[-1]))[-count:]]
    return [block for end in ends for block in range(max(0, end - 4), end)]


def _exhausted(plan: Plan, position: int, frontier: list[Configuration]) -> int:
    """Return the timed-out actions of each effect that some configuration has used up."""
    offered = (1 << plan.steps[position].timeouts) - 1
    return sum(
        bits
        for bits in plan.timeouts_by_effect.values()
        if any(not bits & offered & ~_used_timeouts(configuration) for configuration in frontier)
    )


def _refuted_locally(plan: Plan, last: int, level: int, frontier: list[Configuration], budget: Budget) -> bool:
    """Try windows of growing length. Not counting the plentiful timeouts keeps their frontiers small."""
    starts = sorted({max(0, last - (2 << exponent)) for exponent in range(2 * level)}, reverse=True)
    for counted in sorted({0, _exhausted(plan, last, frontier) if level > 2 else 0}):
        for first in starts:
            refuted = window_refuted(plan, first, last, Beam((4 * WIDTH) << level, counted), budget)
            if refuted:
                return True
            if refuted is None:
                break
    return False


def window_refuted(plan: Plan, first: int, last: int, beam: Beam, budget: Budget) -> bool | None:
    """Return whether some steps are impossible whatever came before them, or None if the width is too small."""
    frontier: list[Configuration] = [(ANY if first else plan.state(plan.initial.value), None, 0, 0, 0)]
    for position in range(first, last + 1):
        frontier, complete = advance(plan, plan.steps[position], frontier, beam, budget)
        if not complete:
            return None
        if not frontier:
            return True
    return False
