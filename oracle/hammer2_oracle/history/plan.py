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


class Demand:
    """The values that some observers name."""

    def __init__(self, observers: Sequence[Action], appends: bool) -> None:
        self._named = {it.expected for it in observers}
        self.texts = sorted(it for it in self._named if isinstance(it, str)) if appends else []

    def __contains__(self, state: State) -> bool:
        """Tell whether a state is named, or can be extended to a named value."""
        if state in self._named:
            return True
        if not self.texts or isinstance(state, Abstract):
            return False
        text = as_text(state)
        at = bisect_left(self.texts, text)
        return at < len(self.texts) and self.texts[at].startswith(text)


class Plan:
    """The steps of one key's history, and the tables that the search consults."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        actions = [_action(it) for it in operations if it.certain or it.mutates]
        self._appends = any(it.kind == APPEND for it in actions)
        self._lengths = sorted({0} | {len(as_text(it.value)) for it in actions if it.kind in {WRITE, CAS}})
        self.initial = Action(WRITE, None, None, 0, 0)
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
        actions = [it for it in actions if it not in redundant]
        self.mismatches = [it.start for it in actions if it.kind == MISMATCH]
        observers = [it for it in actions if it.kind in OBSERVERS]
        self._observers = [it for it in observers if it.end != NEVER]
        self._whole = Demand(observers, self._appends)
        self.standing = Demand([it for it in observers if it.end == NEVER], self._appends)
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
        return Demand([it for it in step.pending if it.kind in OBSERVERS] + self._observers[first:last], self._appends)

    def root(self, value: Value) -> Value:
        """Return the name under which setters of a value are looked up."""
        return as_text(value) if self._appends else value

    def _roots(self, value: Value) -> list[Value]:
        if self._appends and isinstance(value, str):
            return [value[:length] for length in self._lengths if length <= len(value)]
        return [self.root(value)]

    def _find_sources(self, actions: list[Action]) -> set[Action]:
        """Pin the sources, and return the mismatches that hold in every order."""
        latest = {self.root(None): [self.initial]}  # for each root, the two setters that end last
        horizon = 0  # a setter that ended before this has been overwritten
        redundant = set()
        events = {it.start: it for it in actions} | {it.end: it for it in actions if it.end != NEVER}
        for now in sorted(events):
            it = events[now]
            roots = () if it.kind in {WRITE, APPEND} else self._roots(it.expected)
            if now == it.start:
                self._horizons[it] = horizon
                if it.kind in {WRITE, CAS}:
                    root = self.root(it.value)
                    latest[root] = sorted([*latest.get(root, ()), it], key=BY_END)[-2:]
                for root in roots if it.kind != MISMATCH else ():
                    plain = it.kind == READ and root == it.expected
                    self.last_read[root] = max(self.last_read.get(root, 0), now if plain else NEVER)
                continue
            since = self._horizons[it]
            sources = [setter for root in roots for setter in latest.get(root, ()) if setter.end >= since]
            if it.kind == MISMATCH:
                if not sources:
                    redundant.add(it)
            elif len(sources) == 1:
                it.source = sources[0]
            elif roots and not sources:
                self.unexplained = now
                break
            if it.kind in {WRITE, CAS}:
                horizon = max(horizon, it.start)
        for it, source, end in [(it, it.source, it.end) for it in actions if it.source]:
            source.pinned_until = max(source.pinned_until, it.start)
            source.end = min(source.end, end)
        return redundant

    def _classify(self, actions: list[Action]) -> list[Action]:
        """Number the effects, and leave out the timed-out actions that cannot help any observer."""
        observed = "\n".join(it for it, after in pairwise([*self._whole.texts, ""]) if not after.startswith(it))
        effects: dict[object, int] = {}
        useful = []
        for it in actions:
            if it.kind >= WRITE:
                if it.kind == APPEND:
                    it.result = it.value if it.end != NEVER or as_text(it.value) in observed else UNSEEN
                else:
                    it.result = self.state(it.value)
                effect = it if it.pinned_until else (it.kind, it.expected, it.result)
                it.effect = effects.setdefault(effect, len(effects))
            if it.end != NEVER or (it.kind >= WRITE and (self.mismatches or it.result is not UNSEEN)):
                useful.append(it)
        return useful

    def _schedule(self, actions: list[Action]) -> None:
        """Give each action a bit, which is reused after its completion, and list the steps."""
        pending: list[Action] = []
        invoked: list[Action] = []
        free: list[int] = []

        def complete_before(now: int) -> None:
            while pending and pending[0].end < now:
                self.steps.append(Step(tuple(pending), tuple(invoked), len(self.timeouts)))
                invoked.clear()
                free.append(pending.pop(0).bit)

        for it in actions:
            complete_before(it.start)
            if it.end == NEVER:
                self._add_timeout(it)
                continue
            it.bit = free.pop() if free else 1 << len(pending)
            insort(pending, it, key=BY_END)
            invoked.append(it)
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


def _action(it: Operation) -> Action:
    if it.outcome == "mismatch":
        return Action(MISMATCH, it.expected, None, it.start, it.end)
    if it.f == "read" or (it.f == "cas" and it.expected == it.value):
        return Action(READ, it.value, None, it.start, it.deadline)
    return Action(KINDS[it.f], it.expected, it.value, it.start, it.deadline)
