"""Explain why the operations of one key are not linearizable."""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import accumulate, islice, permutations
from typing import Final, NamedTuple

from hammer2_oracle.history.budget import Budget, LimitReached
from hammer2_oracle.history.model import NEVER, Operation, Value, as_text
from hammer2_oracle.history.search import obstacle

CANDIDATES: Final = 64
"""The largest number of values that are tried in place of the observed one."""


class Violation(NamedTuple):
    """The first completion after which a history is not linearizable."""

    operation: Operation
    possible: list[Value]
    """Values that a read in place of the operation could have returned."""
    exhaustive: bool
    """Whether no other value was possible."""
    reduced: list[Operation]
    """A part of the history that is not linearizable either."""


def prefix(operations: Sequence[Operation], last: int) -> list[Operation]:
    """Cut the history after an event. Changes that are in progress then may or may not have taken effect."""
    return [
        it if it.end <= last else it._replace(outcome="info", end=NEVER, end_line=None)
        for it in operations
        if it.end <= last or (it.start < last and it.mutates)
    ]


def first_unplaceable(operations: Sequence[Operation], near: int, budget: Budget, initial: Value = None) -> Operation:
    """Find the end of the shortest prefix that is not linearizable, galloping from an event. Raise LimitReached."""
    observers = sorted((it for it in operations if it.certain and it.f in {"read", "cas"}), key=lambda it: it.end)
    good, bad = -1, len(observers) - 1
    probe, stride = min(bisect_left(observers, near, key=lambda it: it.end), bad - 1), 1
    while bad - good > 1:
        if not good < probe < bad:
            probe = (good + bad) // 2
        if obstacle(prefix(operations, observers[probe].end), budget, initial=initial):
            bad, probe = probe, probe - stride
        else:
            good, probe = probe, probe + stride
        stride *= 2
    return observers[bad]


def explain(operations: Sequence[Operation], culprit: Operation, budget: Budget, initial: Value = None) -> Violation:
    """Find the possible values and a reduced history, as far as the budget allows."""
    operations = reduced = prefix(operations, culprit.end)
    with suppress(LimitReached):
        for smaller in _reductions(operations, culprit, budget.part(budget.remaining / 2), initial):
            reduced = smaller
    candidates, exhaustive = _candidates(operations, culprit, initial)
    possible = []
    try:
        for value in candidates:
            read = culprit._replace(f="read", value=value, outcome="ok")
            if not obstacle([read if it == culprit else it for it in operations], budget, initial=initial):
                possible.append(value)
    except LimitReached:
        exhaustive = False
    return Violation(culprit, sorted(possible, key=lambda it: (str(type(it)), it)), exhaustive, reduced)


class _Visibility:
    """Tells which changes an observer may have seen."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self._changes = sorted((it for it in operations if it.mutates), key=lambda it: it.deadline)
        self._deadlines = [it.deadline for it in self._changes]
        self._horizons = [0, *accumulate((0 if it.f == "append" else it.start for it in self._changes), max)]
        self.appends = any(it.f == "append" for it in self._changes)

    def horizon(self, start: int) -> int:
        """Return an event such that all changes before it are overwritten by ``start``, or 0."""
        return self._horizons[bisect_left(self._deadlines, start)]

    def visible(self, start: int, end: int) -> list[Operation]:
        """Return the changes that may make up the value between two events."""
        return [it for it in self._changes[bisect_left(self._deadlines, self.horizon(start)) :] if it.start < end]

    def closure(self, seeds: Sequence[Operation], budget: Budget) -> list[Operation]:
        """Add every change that could explain a kept result, so that dropping the rest creates no violation."""
        kept = set(seeds)
        work = [(it, it.start, it.end) for it in seeds if it.f in {"read", "cas"}]
        seen = set(work)
        while work:
            observer, start, end = work.pop()
            changes = self.visible(start, end)
            budget.spend(len(changes) + len(self._changes) // 100)
            for it in changes:
                if self._explains(it, observer):
                    kept.add(it)
                    span = (it, it.start, it.end) if it.certain else (it, max(it.start, self.horizon(start)), end)
                    if it.f == "cas" and span not in seen:
                        seen.add(span)
                        work.append(span)
        return sorted(kept, key=lambda it: it.start)

    def _explains(self, change: Operation, observer: Operation) -> bool:
        wanted = observer.value if observer.f == "read" else observer.expected
        if observer.outcome == "mismatch":
            return True
        if change.f == "append":
            return as_text(change.value) in as_text(wanted)
        return as_text(wanted).startswith(as_text(change.value)) if self.appends else change.value == wanted


def _reductions(
    operations: list[Operation], culprit: Operation, budget: Budget, initial: Value
) -> Iterator[list[Operation]]:
    """Yield ever smaller parts that are not linearizable: first a suffix, then by delta debugging."""
    visibility = _Visibility(operations)
    others = sorted((it for it in operations if it.certain and it != culprit), key=lambda it: -it.end)
    wanted = culprit.value if culprit.f == "read" else culprit.expected
    # A stale read is easier to recognise beside the write that it returned.
    fixed = [culprit, *islice((it for it in others if it.mutates and it.value == wanted), 1)]
    size = 1
    while not obstacle(part := visibility.closure(fixed + others[:size], budget), budget, initial=initial):
        size *= 2
    yield part
    # Observers come last and so are dropped first: each brings its possible sources along.
    seeds = sorted(
        (it for it in part if it.certain and it not in fixed), key=lambda it: (it.f in {"read", "cas"}, it.end)
    )
    size = 2 << len(seeds).bit_length()
    while size := size // 2:
        for at in reversed(range(0, len(seeds), size)):
            smaller = visibility.closure(fixed + seeds[:at] + seeds[at + size :], budget)
            if len(smaller) < len(part) and obstacle(smaller, budget, initial=initial):
                kept = set(part := smaller)
                seeds = [it for it in seeds if it in kept]
                yield part


def _candidates(operations: list[Operation], culprit: Operation, initial: Value) -> tuple[list[Value], bool]:
    """Return values that the key may have had during an operation, and whether there can be no others."""
    visibility = _Visibility(operations)
    changes = [it for it in visibility.visible(culprit.start, culprit.end) if it != culprit]
    bases = [(it.value, it.start, it.deadline) for it in changes if it.f != "append"]
    if not visibility.horizon(culprit.start):
        bases.append((initial, 0, 0))
    reads = [it for it in operations if it.f == "read" and it != culprit]
    if last := next((it for it in reversed(reads) if it.end < culprit.start), None):
        bases = [(last.value, last.start, last.end), *(it for it in bases if it[2] > last.start)]
    values = [it.value for it in reads if it.end > culprit.start]
    exhaustive = True
    for value, start, end in bases:
        appends = [it for it in changes if it.f == "append" and it.deadline > start]
        required = sum(it.start > end and it.deadline < culprit.start for it in appends)
        likely = "".join(as_text(it.value) for it in appends if it.certain and as_text(it.value) not in as_text(value))
        values.insert(0, as_text(value) + likely if likely else value)
        orders = (order for count in range(required, len(appends) + 1) for order in permutations(appends, count))
        tried = islice(orders, max(1, CANDIDATES // 4 // len(bases)))
        values += [as_text(value) + "".join(as_text(it.value) for it in order) if order else value for order in tried]
        exhaustive &= next(orders, None) is None
    values = list(dict.fromkeys(values))
    return values[:CANDIDATES], exhaustive and len(values) <= CANDIDATES
