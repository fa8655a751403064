"""Explain why the operations of one key are not linearizable.

The explanation names the first completion after which no linearization exists, the values that the key could have had,
and a reduced history. Dropping a write could itself make a read look wrong, so a reduction keeps every change that
could explain a result that it keeps.
"""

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
        operation if operation.end <= last else operation._replace(outcome="info", end=NEVER, end_line=None)
        for operation in operations
        if operation.end <= last or (operation.start < last and operation.mutates)
    ]


def first_unplaceable(operations: Sequence[Operation], near: int, budget: Budget, initial: Value = None) -> Operation:
    """Find the end of the shortest prefix that is not linearizable, galloping from an event. Raise LimitReached."""
    observers = sorted(
        (operation for operation in operations if operation.certain and operation.f in {"read", "cas"}),
        key=lambda operation: operation.end,
    )
    good = -1
    bad = len(observers) - 1
    probe = min(bisect_left(observers, near, key=lambda operation: operation.end), bad - 1)
    stride = 1
    while bad - good > 1:
        if not good < probe < bad:
            probe = (good + bad) // 2
        if obstacle(prefix(operations, observers[probe].end), budget, initial=initial):
            bad = probe
            probe = probe - stride
        else:
            good = probe
            probe = probe + stride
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
            if not obstacle(
                [read if operation == culprit else operation for operation in operations], budget, initial=initial
            ):
                possible.append(value)
    except LimitReached:
        exhaustive = False
    return Violation(culprit, sorted(possible, key=lambda value: (str(type(value)), value)), exhaustive, reduced)


class _Visibility:
    """Tells which changes an observer may have seen."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self._changes = sorted(
            (operation for operation in operations if operation.mutates), key=lambda change: change.deadline
        )
        self._deadlines = [change.deadline for change in self._changes]
        self._horizons = [
            0,
            *accumulate((0 if change.f == "append" else change.start for change in self._changes), max),
        ]
        self.appends = any(change.f == "append" for change in self._changes)

    def horizon(self, start: int) -> int:
        """Return an event such that all changes before it are overwritten by ``start``, or 0."""
        return self._horizons[bisect_left(self._deadlines, start)]

    def visible(self, start: int, end: int) -> list[Operation]:
        """Return the changes that may make up the value between two events."""
        return [
            change
            for change in self._changes[bisect_left(self._deadlines, self.horizon(start)) :]
            if change.start < end
        ]

    def closure(self, seeds: Sequence[Operation], budget: Budget) -> list[Operation]:
        """Add every change that could explain a kept result, so that dropping the rest creates no violation."""
        kept = set(seeds)
        work = [(operation, operation.start, operation.end) for operation in seeds if operation.f in {"read", "cas"}]
        seen = set(work)
        while work:
            observer, start, end = work.pop()
            changes = self.visible(start, end)
            budget.spend(len(changes) + len(self._changes) // 100)
            for change in changes:
                if self._explains(change, observer):
                    kept.add(change)
                    span = (
                        (change, change.start, change.end)
                        if change.certain
                        else (change, max(change.start, self.horizon(start)), end)
                    )
                    if change.f == "cas" and span not in seen:
                        seen.add(span)
                        work.append(span)
        return sorted(kept, key=lambda operation: operation.start)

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
    others = sorted(
        (operation for operation in operations if operation.certain and operation != culprit),
        key=lambda operation: -operation.end,
    )
    wanted = culprit.value if culprit.f == "read" else culprit.expected
    # A stale read is easier to recognise beside the write that it returned.
    fixed = [
        culprit,
        *islice((operation for operation in others if operation.mutates and operation.value == wanted), 1),
    ]
    size = 1
    while not obstacle(part := visibility.closure(fixed + others[:size], budget), budget, initial=initial):
        size *= 2
    yield part
    # Observers come last and so are dropped first: each brings its possible sources along.
    seeds = sorted(
        (operation for operation in part if operation.certain and operation not in fixed),
        key=lambda operation: (operation.f in {"read", "cas"}, operation.end),
    )
    size = 2 << len(seeds).bit_length()
    while size := size // 2:
        for position in reversed(range(0, len(seeds), size)):
            smaller = visibility.closure(fixed + seeds[:position] + seeds[position + size :], budget)
            if len(smaller) < len(part) and obstacle(smaller, budget, initial=initial):
                kept = set(part := smaller)
                seeds = [operation for operation in seeds if operation in kept]
                yield part


def _candidates(operations: list[Operation], culprit: Operation, initial: Value) -> tuple[list[Value], bool]:
    """Return values that the key may have had during an operation, and whether there can be no others."""
    visibility = _Visibility(operations)
    changes = [change for change in visibility.visible(culprit.start, culprit.end) if change != culprit]
    bases = [(change.value, change.start, change.deadline) for change in changes if change.f != "append"]
    if not visibility.horizon(culprit.start):
        bases.append((initial, 0, 0))
    reads = [operation for operation in operations if operation.f == "read" and operation != culprit]
    if last := next((read for read in reversed(reads) if read.end < culprit.start), None):
        bases = [(last.value, last.start, last.end), *(base for base in bases if base[2] > last.start)]
    values = [read.value for read in reads if read.end > culprit.start]
    exhaustive = True
    for value, start, end in bases:
        appends = [change for change in changes if change.f == "append" and change.deadline > start]
        required = sum(append.start > end and append.deadline < culprit.start for append in appends)
        likely = "".join(
            as_text(append.value)
            for append in appends
            if append.certain and as_text(append.value) not in as_text(value)
        )
        values.insert(0, as_text(value) + likely if likely else value)
        orders = (order for count in range(required, len(appends) + 1) for order in permutations(appends, count))
        tried = islice(orders, max(1, CANDIDATES // 4 // len(bases)))
        values += [
            as_text(value) + "".join(as_text(operation.value) for operation in order) if order else value
            for order in tried
        ]
        exhaustive &= next(orders, None) is None
    values = list(dict.fromkeys(values))
    return values[:CANDIDATES], exhaustive and len(values) <= CANDIDATES
