"""Prepare the operations of one key for the search.

A *setter* (write, remove, successful cas) replaces the value. An *observer* (read, cas) depends on it. The *source*
of an observer is the last setter before it. An observer without a possible source refutes the history at once. One
with a single possible source *pins* it: no other setter may come between the two.
"""

from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from heapq import heappop, heappush
from itertools import pairwise
from operator import attrgetter
from typing import Final, NamedTuple

from hammer2_oracle.history.model import NEVER, Operation, Value, as_text

READ, MISMATCH, WRITE, CAS, APPEND = range(5)
KINDS: Final = {"read": READ, "write": WRITE, "remove": WRITE, "cas": CAS, "append": APPEND}
OBSERVERS: Final = (READ, MISMATCH, CAS)
LOOKAHEAD: Final = 100
"""The largest number of future observers that a step examines."""
BY_END: Final = attrgetter("end")


class Abstract(float, Enum):
    """States that stand for many values. They are fractions, which hash quickly and equal no value."""

    UNSEEN = 0.25
    """A value that no observer names, even after appends. All such values behave alike."""
    ANY = 0.75
    """The unknown value at the start of a window."""


UNSEEN: Final = Abstract.UNSEEN
ANY: Final = Abstract.ANY
State = Value | Abstract


@dataclass(slots=True, eq=False)
class Action:
    """An operation as the search sees it."""

    kind: int
    expected: Value
    value: Value
    start: int
    end: int
    result: State = None
    """The state that a setter leaves."""
    bit: int = 0
    effect: int = -1
    """Equal for interchangeable actions."""
    source: "Action | None" = None
    last_chance: int = NEVER
    """The last invocation of a completed setter that can be this observer's source."""
    pinned_until: int = 0
    """The last invocation of an observer that pins this setter, or 0."""


class Step(NamedTuple):
    """The moment before an action completes."""

    pending: tuple[Action, ...]
    """Earliest completion first."""
    invoked: tuple[Action, ...]
    """The actions that began since the previous step."""
    timeouts: int
    """The number of timed-out actions that have begun."""
    expired: int
    """The timed-out writes whose values no observer can use any more. They are interchangeable."""


class Demand:
    """The values that some observers name."""

    def __init__(self, observers: Sequence[Action], appends: bool) -> None:
        self._named = {observer.expected for observer in observers}
        self.texts = sorted(text for text in self._named if isinstance(text, str)) if appends else []

    def __contains__(self, state: State) -> bool:
        """Tell whether a state is named, or can be extended to a named value."""
        if state in self._named:
            return True
        if not self.texts or isinstance(state, Abstract):
            return False
        text = as_text(state)
        position = bisect_left(self.texts, text)
        return position < len(self.texts) and self.texts[position].startswith(text)


class _Supply:
    """The setters of one value that have begun."""

    __slots__ = ("_claimed", "_claimed_until", "_latest", "_timeouts", "last_start")

    def __init__(self) -> None:
        self._latest: list[Action] = []
        self._timeouts: list[Action] = []
        self._claimed = self._claimed_until = self.last_start = 0

    def add(self, setter: Action) -> None:
        if setter.end == NEVER:
            self._timeouts.append(setter)
        else:
            insort(self._latest, setter, key=BY_END)
            del self._latest[:-2]
            self.last_start = setter.start

    def sources(self, since: int) -> list[Action]:
        """Return enough setters that can take effect after an event to tell none, one and many apart."""
        return [action for action in self._latest if action.end >= since] + self._timeouts[:2]

    def claim(self, since: int, until: int) -> bool:
        """Require a setter between two events. Return False if such disjoint spans outnumber the timed-out setters."""
        if since > self._claimed_until and not (self._latest and self._latest[-1].end >= since):
            self._claimed = self._claimed + 1
            self._claimed_until = until
        return self._claimed <= len(self._timeouts)


class Plan:
    """The steps of one key's history, and the tables that the search consults."""

    def __init__(self, operations: Sequence[Operation], initial: Value = None) -> None:
        actions = [_action(operation) for operation in operations if operation.certain or operation.mutates]
        self._appends = any(action.kind == APPEND for action in actions)
        self._lengths = sorted(
            {0, len(as_text(initial))}
            | {len(as_text(action.value)) for action in actions if action.kind in {WRITE, CAS}}
        )
        self.initial = Action(WRITE, None, initial, 0, 0)
        self.last_read: dict[Value, int] = {}
        """For each root, the last invocation that observes it; NEVER if a cas or an append builds on it."""
        self.unexplained = 0
        """The first completion of an observer without a source, or 0."""
        self.steps: list[Step] = []
        self.timeouts: list[Action] = []
        self.slots = 0
        """The largest number of pending actions."""
        self.timeouts_by_effect: dict[int, int] = defaultdict(int)
        self.timeouts_expecting: dict[State, int] = defaultdict(int)
        self.unconditional_timeouts = 0
        self._horizons: dict[Action, int] = {}
        """For each action, the event before which every change is overwritten when the action begins."""
        redundant = self._find_sources(actions)
        actions = [action for action in actions if action not in redundant]
        self.mismatches = [action.start for action in actions if action.kind == MISMATCH]
        observers = [action for action in actions if action.kind in OBSERVERS]
        self._observers = [observer for observer in observers if observer.end != NEVER]
        self._whole = Demand(observers, self._appends)
        self.standing = Demand([observer for observer in observers if observer.end == NEVER], self._appends)
        """The demand of timed-out actions, which never ends."""
        if not self.unexplained:
            self._schedule(self._classify(actions))

    def state(self, value: Value) -> State:
        """Return the value, or UNSEEN if it cannot matter."""
        return value if value in self._whole else UNSEEN

    def demand(self, step: Step) -> Demand:
        """Return the demand of the observers that can see the value of a step before it is overwritten."""
        now = step.pending[0].end
        first = bisect_left(self._observers, now, key=attrgetter("start"))
        last = bisect_left(self._observers, now, first, key=self._horizons.__getitem__)
        if last - first > LOOKAHEAD:
            return self._whole
        return Demand(
            [action for action in step.pending if action.kind in OBSERVERS] + self._observers[first:last], self._appends
        )

    def risks(self, step: Step) -> list[tuple[Value, int, int, bool]]:
        """List the nearby observers that no later invocation can serve.

        Each has its value, its bit (0 if it has not begun), the bits of its pending sources, and whether it can see
        the current state.
        """
        now = step.pending[0].end
        first = bisect_left(self._observers, now, key=attrgetter("start"))
        nearby = (*step.pending, *self._observers[first : first + 2 * len(step.pending)])
        if not (observers := [timeout for timeout in nearby if timeout.last_chance < now]):
            return []
        setters: dict[Value, list[Action]] = defaultdict(list)
        for action in step.pending[1:]:
            if action.kind in {WRITE, CAS}:
                setters[self.root(action.value)].append(action)
        risks = []
        for action in observers:
            since = self._horizons[action]
            bits = sum(
                setter.bit for root in self._roots(action.expected) for setter in setters[root] if setter.end >= since
            )
            risks.append((action.expected, action.bit if action.start < now else 0, bits, since < now))
        return risks

    def root(self, value: Value) -> Value:
        """Return the name under which setters of a value are looked up."""
        return as_text(value) if self._appends else value

    def _roots(self, value: Value) -> list[Value]:
        if self._appends and isinstance(value, str):
            return [value[:length] for length in self._lengths if length <= len(value)]
        return [self.root(value)]

    def suppliers(self, observer: Action, depth: int) -> int:
        """Return the timed-out actions that lead to an observer's value in at most ``depth`` moves."""
        wanted = {observer.expected}
        bits = 0
        for _ in range(depth):
            roots = {root for value in wanted for root in self._roots(value)}
            for position, timeout in enumerate(self.timeouts):
                if timeout.start < observer.end and timeout.kind != APPEND and self.root(timeout.value) in roots:
                    bits |= 1 << position
                    if timeout.kind == CAS:
                        wanted.add(timeout.expected)
        return bits

    def _find_sources(self, actions: list[Action]) -> set[Action]:
        """Pin the sources, and return the mismatches that hold in every order."""
        supplies: dict[Value, _Supply] = defaultdict(_Supply)
        supplies[self.root(self.initial.value)].add(self.initial)
        horizon = 0  # a setter that ended before this has been overwritten
        redundant = set()
        events = {candidate.start: candidate for candidate in actions} | {
            candidate.end: candidate for candidate in actions if candidate.end != NEVER
        }
        for now in sorted(events):
            action = events[now]
            roots = () if action.kind in {WRITE, APPEND} else self._roots(action.expected)
            if now == action.start:
                self._horizons[action] = horizon
                if action.kind in {WRITE, CAS}:
                    supplies[self.root(action.value)].add(action)
                for root in roots if action.kind != MISMATCH else ():
                    plain = action.kind == READ and root == action.expected
                    self.last_read[root] = max(self.last_read.get(root, 0), now if plain else NEVER)
                continue
            since = self._horizons[action]
            offers = [supplies[root] for root in roots if root in supplies]
            sources = [setter for supply in offers for setter in supply.sources(since)]
            if action.kind == MISMATCH:
                if not sources:
                    redundant.add(action)
            elif (roots and not sources) or (len(offers) == 1 and not offers[0].claim(since, now)):
                self.unexplained = now
                break
            elif len(sources) == 1:
                action.source = sources[0]
            elif sources:
                action.last_chance = max(supply.last_start for supply in offers)
            if action.kind in {WRITE, CAS}:
                horizon = max(horizon, action.start)
        for action, source, end in [
            (candidate, candidate.source, candidate.end) for candidate in actions if candidate.source
        ]:
            source.pinned_until = max(source.pinned_until, action.start)
            source.end = min(source.end, end)
        return redundant

    def _classify(self, actions: list[Action]) -> list[Action]:
        """Number the effects, and leave out the timed-out actions that cannot help any observer."""
        observed = "\n".join(text for text, after in pairwise([*self._whole.texts, ""]) if not after.startswith(text))
        effects: dict[object, int] = {}
        useful = []
        for action in actions:
            if action.kind >= WRITE:
                if action.kind == APPEND:
                    action.result = action.value if action.end != NEVER or as_text(action.value) in observed else UNSEEN
                else:
                    action.result = self.state(action.value)
                effect = action if action.pinned_until else (action.kind, action.expected, action.result)
                action.effect = effects.setdefault(effect, len(effects))
            if action.end != NEVER or (action.kind >= WRITE and (self.mismatches or action.result is not UNSEEN)):
                useful.append(action)
        return useful

    def _last_uses(self, actions: list[Action]) -> dict[Value, int]:
        """Return the last completion that can depend on each root, directly or through a timed-out cas."""
        inputs: dict[Value, list[Value]] = defaultdict(list)
        for action in actions:
            if action.kind == CAS and action.end == NEVER:
                inputs[self.root(action.value)] += self._roots(action.expected)
        last: dict[Value, int] = {}
        for action in sorted(self._observers, key=BY_END, reverse=True):
            roots = self._roots(action.expected)
            while roots:
                if (root := roots.pop()) not in last:
                    last[root] = action.end
                    roots += inputs.get(root, ())
        return last

    def _schedule(self, actions: list[Action]) -> None:
        """Give each action a bit, which is reused after its completion, and list the steps."""
        pending: list[Action] = []
        invoked: list[Action] = []
        free: list[int] = []
        last_use = self._last_uses(actions)
        expired = 0
        expiring: list[tuple[int, int]] = []

        def complete_before(now: int) -> None:
            nonlocal expired
            while pending and pending[0].end < now:
                while expiring and expiring[0][0] < pending[0].end:
                    expired |= 1 << heappop(expiring)[1]
                self.steps.append(Step(tuple(pending), tuple(invoked), len(self.timeouts), expired))
                invoked.clear()
                free.append(pending.pop(0).bit)

        for action in actions:
            complete_before(action.start)
            if action.end == NEVER:
                if action.kind == WRITE:
                    heappush(expiring, (last_use.get(self.root(action.value), 0), len(self.timeouts)))
                self._add_timeout(action)
                continue
            action.bit = free.pop() if free else 1 << len(pending)
            insort(pending, action, key=BY_END)
            invoked.append(action)
        complete_before(NEVER)
        self.slots = len(free)

    def _add_timeout(self, action: Action) -> None:
        bit = 1 << len(self.timeouts)
        self.timeouts.append(action)
        self.timeouts_by_effect[action.effect] |= bit
        if action.kind == CAS:
            self.timeouts_expecting[action.expected] |= bit
        else:
            self.unconditional_timeouts |= bit


def _action(operation: Operation) -> Action:
    if operation.outcome == "mismatch":
        return Action(MISMATCH, operation.expected, None, operation.start, operation.end)
    if operation.f == "read" or (operation.f == "cas" and operation.expected == operation.value):
        return Action(READ, operation.value, None, operation.start, operation.deadline)
    return Action(KINDS[operation.f], operation.expected, operation.value, operation.start, operation.deadline)
