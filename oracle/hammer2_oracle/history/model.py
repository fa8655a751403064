"""Histories of a key-value store: operations, faults, and the recorder that pairs events into them.

This is the input of the linearizability checker. The terms are those of Jepsen, a tool that tests distributed systems:
a *process* is a client with one operation at a time, ``f`` is the kind of operation, and *cas* is compare-and-set. Only
the order of events matters, so time is a counter. An operation with an unknown outcome may take effect at any later
time, or never.
"""

import json
import sys
import threading
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

Value = int | str | None
"""The value of a key. None means that the key is absent."""
Process = int | str

NEMESIS: Final = "nemesis"
"""The process whose events are faults."""
FUNCTIONS: Final = ("read", "write", "cas", "append", "remove")
NEVER: Final = sys.maxsize
TOKEN_LIMIT: Final = 1_000_000
"""The most tokens in one event."""
NESTING_LIMIT: Final = 256
DIGIT_LIMIT: Final = 4300
_new: Final = tuple.__new__  # three times as fast as the constructor of a named tuple


@dataclass(frozen=True)
class Opaque:
    """An EDN value that no register can hold, such as a set, a symbol or a fraction."""

    text: str

    def __str__(self) -> str:
        return self.text


class MalformedEvent(ValueError):
    """An event is invalid, or does not fit the events before it."""


class Operation(NamedTuple):
    """An invocation and its completion. ``start`` and ``end`` number the events of the history from 1."""

    process: Process
    f: str
    key: str
    value: Value
    """The value that was read, written or appended; the new value of a cas."""
    expected: Value
    outcome: str
    """``ok``, ``info`` (unknown), ``fail`` (no effect) or ``mismatch`` (a cas that found another value)."""
    start: int
    end: int
    """NEVER if the history ends first."""
    line: int
    end_line: int | None

    @property
    def deadline(self) -> int:
        """The event before which the operation takes effect."""
        return NEVER if self.outcome == "info" else self.end

    @property
    def mutates(self) -> bool:
        """Whether the operation may have changed the value."""
        return self.f != "read" and self.outcome in {"ok", "info"}

    @property
    def observes(self) -> bool:
        """Whether the operation's answer says something about the value."""
        return self.certain and self.f in {"read", "cas"}

    @property
    def certain(self) -> bool:
        """Whether every linearization must contain the operation."""
        return self.outcome in {"ok", "mismatch"}

    def __str__(self) -> str:
        if self.f == "cas":
            return f"cas {literal(self.expected)} to {literal(self.value)}"
        if self.f == "remove" or (self.f == "read" and self.outcome != "ok"):
            return self.f
        return f"{self.f} {literal(self.value)}"


class Fault(NamedTuple):
    """An action of the fault injector. It appears in timelines and does not affect the verdict."""

    f: str
    detail: str
    at: int
    line: int


def literal(value: object) -> str:
    """Format a value as JSON."""
    return value.text if isinstance(value, Opaque) else json.dumps(value, ensure_ascii=False, default=str)


def as_text(value: Value) -> str:
    """Return the text that an append extends."""
    return "" if value is None else str(value)


def events_of(operations: Iterable[Operation], faults: Iterable[Fault] = ()) -> list[dict[str, Any]]:
    """Return JSON events in real-time order, in the format that ``check`` reads."""
    events: dict[int, dict[str, Any]] = {
        fault.at: {"process": NEMESIS, "type": "info", "f": fault.f, "value": fault.detail} for fault in faults
    }
    for operation in operations:
        value = [operation.expected, operation.value] if operation.f == "cas" else operation.value
        event = {"process": operation.process, "type": "invoke", "f": operation.f, "key": operation.key, "value": value}
        events[operation.start] = event | {"value": None} if operation.f == "read" else event
        if operation.end != NEVER:
            events[operation.end] = event | {"type": "fail" if operation.outcome == "mismatch" else operation.outcome}
            if (operation.f, operation.outcome) == ("cas", "fail"):
                events[operation.end]["compared"] = False
    return [events[at] for at in sorted(events)]


@dataclass
class History:
    """Operations and faults in real-time order. Threads may record into one history.

    Call ``invoke`` before sending a request and ``complete`` after its response. An operation that is never completed
    counts as timed out. ``line`` is the event's place in a file, and defaults to its number.
    """

    operations: list[Operation] = field(default_factory=list, init=False)
    faults: list[Fault] = field(default_factory=list, init=False)
    initial: Value = None
    """The value of every key before the first operation."""
    misordered: tuple[int, int] | None = field(default=None, init=False)
    """Two lines of the file, an invocation and a completion, that its field ``time`` puts in the other order."""
    unreadable_time: int | None = field(default=None, init=False)
    """The first line whose ``time`` could affect the verdict, and cannot be read."""

    def __post_init__(self) -> None:
        _value(self.initial)
        self._open: dict[Process, int] = {}
        self._clock = 0
        self._lock = threading.Lock()

    def invoke(self, process: Process, f: str, key: str, value: object = None, *, line: int = 0) -> None:
        """Record the start of an operation. The value of a cas is ``(expected, new)``. Raise MalformedEvent."""
        new, expected = arguments(f, value)
        with self._lock:
            if process in self._open:
                earlier = self.pending(process)
                raise MalformedEvent(f"process {process} has not completed its {earlier.f} of line {earlier.line}")
            self._clock = now = self._clock + 1
            self._open[process] = len(self.operations)
            self.operations.append(
                _new(Operation, (process, f, key, new, expected, "info", now, NEVER, line or now, None))
            )

    def pending(self, process: Process) -> Operation:
        """Return the operation that a process has in progress. Raise MalformedEvent."""
        try:
            return self.operations[self._open[process]]
        except KeyError:
            raise MalformedEvent(f"process {process} has no operation in progress; expected an invoke first") from None

    def complete(self, process: Process, outcome: str, value: object = None, *, line: int = 0) -> None:
        """Record the ``Operation.outcome`` of a process's operation, and a read's result. Raise MalformedEvent."""
        with self._lock:
            _, f, key, result, expected, _, start, _, start_line, _ = self.pending(process)
            if outcome not in {"ok", "fail", "info"} and (f, outcome) != ("cas", "mismatch"):
                raise MalformedEvent(f"a {f} cannot end with {literal(outcome)}; expected ok, fail or info")
            if f == "read" and outcome == "ok":
                result = _value(value)
            self._clock = now = self._clock + 1
            done = process, f, key, result, expected, outcome, start, now, start_line, line or now
            self.operations[self._open.pop(process)] = _new(Operation, done)

    def fault(self, f: str, detail: str = "", *, line: int = 0) -> None:
        """Record a fault or its repair, such as ``fault("partition", "n1 | n2 n3")``."""
        with self._lock:
            self._clock += 1
            self.faults.append(Fault(f, detail, self._clock, line or self._clock))

    def events(self) -> list[dict[str, Any]]:
        """Return the history as JSON events."""
        with self._lock:
            return events_of(self.operations, self.faults)

    def by_key(self) -> dict[str, list[Operation]]:
        """Group the operations that can affect the verdict by key, in order of invocation."""
        groups: dict[str, list[Operation]] = {}
        for operation in self.operations:
            if operation.outcome != "fail" and (operation.certain or operation.mutates):
                groups.setdefault(operation.key, []).append(operation)
        return groups


def arguments(f: str, value: object) -> tuple[Value, Value]:
    """Return the new and the expected value of an invocation. Raise MalformedEvent."""
    if f in {"read", "remove"}:
        return None, None
    if f == "write" or (f == "append" and isinstance(value, str)):
        return _value(value), None
    if f == "cas":
        match value:
            case [expected, new]:
                return _value(new), _value(expected)
        raise MalformedEvent(f"the value of a cas is {literal(value)}; expected [expected, new]")
    if f == "append":
        raise MalformedEvent(f"the value of an append is {literal(value)}; expected a string")
    raise MalformedEvent(f"f is {literal(f)}; expected one of {', '.join(FUNCTIONS)}")


def _value(value: object) -> Value:
    if value is None or (isinstance(value, (int, str)) and not isinstance(value, bool)):
        return value
    raise MalformedEvent(f"the value is {literal(value)}; expected an integer, a string or null")
