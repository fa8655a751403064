"""Advance a set of partial linearizations past one completion.

This is Lowe's just-in-time linearization: actions are placed only when a completion forces it, and equal
configurations are merged. These reductions lose no linearization:

- A read or a mismatch is placed as soon as the state allows it.
- A write *hides* the pending writes and appends. They could have come just before it, so they become optional.
- Of interchangeable actions, only the one that completes first is tried.
- A write never follows actions that no observer needed, because hiding them is at least as good.
- A pinned setter is not overwritten before its observers are placed.
- All values that no observer in reach names are one state, UNSEEN.
- A configuration is dropped if another has the same state and a subset of its debts.

A *setter* replaces the value of the key, and an *observer* depends on it. A *mismatch* is a compare-and-set that found
another value. An observer *pins* a setter that is its only possible source. The *target* is the action that completes
at this step. A pending action is *owed* while it must still be placed, and a mutation is *spent* once it is placed; a
hidden one is neither. The state ANY is an unknown value, which satisfies every read.
"""

from bisect import bisect_left
from collections.abc import Iterator
from heapq import heappop, heappush
from typing import Final, NamedTuple

from hammer2_oracle.history.budget import Budget
from hammer2_oracle.history.model import NEVER, as_text
from hammer2_oracle.history.plan import ANY, APPEND, CAS, MISMATCH, READ, UNSEEN, WRITE, Action, Plan, State, Step

EFFORT: Final = 3
"""Configurations that a step expands per unit of width, once it has a result."""

Configuration = tuple[State, Action | None, int, int, int]
"""The state, the last setter if it is pinned, and three bit sets of debts: the pending actions that are still *owed*,
those that are *spent*, and the timed-out actions that are *used*."""


class Beam(NamedTuple):
    """How thoroughly a step searches."""

    width: int
    """The number of configurations to keep."""
    counted: int = -1
    """Timed-out actions outside this bit set may take effect any number of times."""
    scarce: int = 0
    """Timed-out actions to save for later if possible."""

    def cost(self, used: int) -> int:
        """Weigh the timed-out actions that a configuration has used."""
        return used.bit_count() + 4 * (used & self.scarce).bit_count()


def advance(
    plan: Plan, step: Step, frontier: list[Configuration], beam: Beam, budget: Budget
) -> tuple[list[Configuration], bool]:
    """Return the configurations after the step, and whether none had to be left out."""
    target = step.pending[0]
    width = beam.width
    bit = target.bit
    done: list[Configuration] = []
    unfinished: list[Configuration] = []
    for state, owner, before, spent, used in frontier:
        owed = before
        for action in step.invoked:
            if not _satisfied(action, state):
                owed |= action.bit
        if not owed & bit:
            done.append((state, owner, owed, spent & ~bit, used))
        if owed & bit or (target.kind >= WRITE and not spent & bit):
            unfinished.append((state, owner, owed, spent, used))
    budget.spend(len(frontier))
    complete = not unfinished or _Moves(plan, step, beam).explore(unfinished, done, budget)
    if len(done) > 1 and (unfinished or len(done) > width):
        done = _best(done, beam, plan, step, budget)
    return done[:width], complete and len(done) <= width


def _satisfied(action: Action, state: State) -> bool:
    if action.kind == READ:
        return state == action.expected or state is ANY
    if action.kind == MISMATCH:
        return state != action.expected
    return action.kind == APPEND and (state is UNSEEN or state is ANY)


def _leads_to(state: State, value: State) -> bool:
    return state == value or (
        isinstance(value, str) and isinstance(state, str | None) and value.startswith(state or "")
    )


def _best(found: list[Configuration], beam: Beam, plan: Plan, step: Step, budget: Budget) -> list[Configuration]:
    """Return the most promising configurations that no other one dominates, spread over many states."""
    slots = plan.slots
    risks = plan.risks(step) if len(found) > beam.width else []

    def rank(ranked: Configuration) -> tuple[int, int]:
        state, _, owed, spent, used = ranked
        starved = {  # each of these values will cost a timed-out action
            value
            for value, bit, sources, visible in risks
            if not (sources & ~spent or bit & ~owed or (visible and _leads_to(state, value)))
        }
        return beam.cost(used) + len(starved), 2 * owed.bit_count() + spent.bit_count()

    kept: list[tuple[int, int, Configuration]] = []
    rivals: dict[tuple[State, Action | None], list[int]] = {}
    for configuration in sorted(found, key=rank):
        debts = (configuration[4] << slots | configuration[3]) << slots | configuration[2]
        group = rivals.setdefault(configuration[:2], [])
        if len(group) > beam.width:
            continue
        budget.spend(len(group) >> 5)
        for other in group:
            if other & debts == other:
                break
        else:
            group.append(debts)
            kept.append((len(group), len(kept), configuration))
    return [survivor for _, _, survivor in sorted(kept)]


class _Moves:
    """The ways to extend a configuration at one step."""

    def __init__(self, plan: Plan, step: Step, beam: Beam) -> None:
        self.plan = plan
        self.beam = beam
        self.target = step.pending[0]
        self.offered = (1 << step.timeouts) - 1
        self.expired = step.expired
        self.demand = plan.demand(step)
        self.mutators: list[Action] = []
        self.flips: dict[State, int] = {}
        """XOR with ``mismatches`` gives the actions that a state satisfies."""
        self.pins: dict[Action, int] = {}
        self.mismatches = self.hidden = 0
        self.finished: list[Action] = []
        """Pinned writes whose readers have all begun, and can be hidden together with them."""
        for action in step.pending:
            if action.source:
                self.pins[action.source] = self.pins.get(action.source, 0) | action.bit
            if action.kind < WRITE:
                self.flips[action.expected] = self.flips.get(action.expected, 0) | action.bit
                if action.kind == MISMATCH:
                    self.mismatches |= action.bit
                continue
            self.mutators.append(action)
            if action.kind == APPEND:
                self.flips[UNSEEN] = self.flips.get(UNSEEN, 0) | action.bit
            if action.kind != CAS and not action.pinned_until:
                self.hidden |= action.bit
            elif action.kind == WRITE and plan.last_read.get(plan.root(action.value), NEVER) < self.target.end:
                self.finished.append(action)

    def explore(self, starts: list[Configuration], done: list[Configuration], budget: Budget) -> bool:
        """Add the extensions that place the target to ``done``, cheapest first. Return whether all were tried."""
        bit = self.target.bit
        mutates = self.target.kind >= WRITE
        seen = set(starts)
        queue = sorted(
            (self.beam.cost(configuration[4]), 0, order, False, configuration)
            for order, configuration in enumerate(starts)
        )
        # Appends form long chains before the target can be placed.
        expanded = 0
        effort = self.beam.width * (EFFORT + 2 * self.flips.get(UNSEEN, 0).bit_count())
        while queue:
            expanded += 1
            if expanded > (effort if done else 16 * effort):
                return False
            budget.spend(4)
            cost, depth, _, idle, parent = heappop(queue)
            for child, useless in self._children(parent, idle):
                state, owner, owed, spent, used = child
                if spent & bit or parent[2] & ~owed & bit:
                    done.append((state, owner, owed, spent & ~bit, used))
                if (owed & bit or (mutates and not spent & bit)) and child not in seen:
                    seen.add(child)
                    heappush(
                        queue,
                        (cost if used == parent[4] else self.beam.cost(used), depth + 1, len(seen), useless, child),
                    )
        return True

    def _candidates(self, parent: Configuration, may_write: bool) -> Iterator[tuple[Action, int]]:
        """Yield one applicable action of each effect, with the timed-out actions that are then used."""
        state, _, owed, spent, used = parent
        plan = self.plan
        tried = set()
        for action in self.mutators:
            if spent & action.bit or (action.kind == CAS and state != action.expected and state is not ANY):
                continue
            effect = action.effect if action.kind == WRITE or owed & action.bit else ~action.effect
            if effect not in tried and (may_write or action.kind != WRITE):
                tried.add(effect)
                yield action, used
        free = self.offered & ~used
        expired = free & self.expired
        free ^= expired & (expired - 1)  # all but the first
        if state is not ANY:
            free &= plan.unconditional_timeouts | plan.timeouts_expecting.get(state, 0)
        while free:
            lowest = free & -free
            action = plan.timeouts[lowest.bit_length() - 1]
            free &= ~plan.timeouts_by_effect[action.effect]
            if action.effect not in tried and (may_write or action.kind != WRITE):
                yield action, used | lowest & self.beam.counted

    def _children(self, parent: Configuration, idle: bool) -> Iterator[tuple[Configuration, bool]]:
        """Yield each extension by one action, and whether that action served no observer."""
        state, owner, owed, spent, _ = parent
        waiting = 0  # the observers that pin the last setter; all bits if some have yet to begin
        if owner:
            waiting = -1 if owner.pinned_until > self.target.end else owed & self.pins.get(owner, 0)
        for action, used in self._candidates(parent, not (idle or waiting)):
            if action.kind != APPEND:
                if waiting & ~action.bit:
                    continue
                after = action.result
                setter = action if action.pinned_until else None
            elif state is UNSEEN or state is ANY:
                continue
            else:
                after = as_text(state) + as_text(action.value)
                setter = owner
            if after not in self.demand and after not in self.plan.standing:
                after = UNSEEN
                if (waiting and action.kind == APPEND) or not (action.bit or self._may_mismatch(action, owed)):
                    continue
            left = owed & ~(action.bit | self.mismatches ^ self.flips.get(after, 0))
            useless = not (action.pinned_until or (owed ^ left) & ~self.hidden)
            if action.kind == WRITE:
                left &= ~self.hidden
                if self.finished:
                    fewer, more, safe = self._hide_finished(left, spent | action.bit)
                    yield (after, setter, fewer, more, used), useless
                    if safe:
                        continue
            yield (after, setter, left, spent | action.bit, used), useless

    def _may_mismatch(self, timeout: Action, owed: int) -> bool:
        """Tell whether a mismatch may need a timed-out action now. Nothing else has use for an UNSEEN result."""
        return bool(owed & self.mismatches) or (timeout.kind != WRITE and bool(self.plan.mismatches))

    def _hide_finished(self, owed: int, spent: int) -> tuple[int, int, bool]:
        """Place the finished writes and their readers. That is safe unless a later mismatch might need such a write."""
        last = 0
        for action in self.finished:
            if not spent & action.bit:
                owed &= ~(action.bit | self.mismatches ^ self.flips.get(action.result, 0))
                spent |= action.bit
                last = action.end
        starts = self.plan.mismatches
        return owed, spent, bisect_left(starts, last) <= bisect_left(starts, self.target.end)
