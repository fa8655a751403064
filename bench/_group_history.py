"""Check a history of a small group of files, with renames and partial writes.

``check_history`` takes one key at a time, and assumes that a write hides the writes before it. A rename touches two
names, and both a rename and a partial write pass old content on, so here the state is the whole group. The search is
the just-in-time linearization of ``frontier``, without the reductions for registers. It suits a few clients.

The model includes the store's promise that a change with an unknown outcome cannot take effect after a later change
has been acknowledged. Without that promise, each such change would double the search for the rest of the history.
"""

import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Final, Literal, NamedTuple

from hammer2_oracle.history.budget import Budget
from hammer2_oracle.history.model import Fault

Content = tuple[int, ...]
"""The cells of a file. A cell stands for a range of bytes, and holds the number of the change that wrote it."""
Files = frozenset[tuple[str, Content]]
Result = Content | dict[str, int] | None
"""What a call returns: a file's content, the number of cells of each file, or nothing."""
Outcome = Literal["ok", "missing", "fail", "info"]
"""``missing``: there was no such file. ``fail``: the call has no effect. ``info``: its outcome is unknown."""

HOLE: Final = 0
"""A cell that was never written."""
CHANGES: Final = ("put", "write", "rename")


class Request(NamedTuple):
    """The arguments of a call."""

    kind: Literal["get", "list", "put", "write", "rename"]
    name: str = ""
    cells: Content = ()
    """The data of a put or a write."""
    offset: int = 0
    """Of a write, in cells."""
    new_name: str = ""


class Call(NamedTuple):
    """A request and its end. ``start`` and ``end`` number the events of the history."""

    request: Request
    outcome: Outcome
    result: Result
    start: int
    end: int


class GroupHistory:
    """Calls and faults in real-time order. Threads may record into one history."""

    def __init__(self) -> None:
        """Start without files."""
        self.calls: Final[list[Call]] = []
        self.faults: Final[list[Fault]] = []
        self._clock = 0
        self._lock: Final = threading.Lock()

    def record(self, request: Request, perform: Callable[[Request], tuple[Outcome, Result]]) -> None:
        """Perform a request, and record it."""
        start = self._next_event()
        outcome, result = perform(request)
        self.calls.append(Call(request, outcome, result, start, self._next_event()))

    def fault(self, name: str) -> None:
        """Record a fault. It does not affect the verdict."""
        event = self._next_event()
        self.faults.append(Fault(name, "", event, event))

    def _next_event(self) -> int:
        with self._lock:
            self._clock += 1
            return self._clock


def apply(request: Request, files: Files) -> tuple[Outcome, Result, Files]:
    """Return the outcome and the result of a request that runs alone, and the files afterwards."""
    contents = dict(files)
    if request.kind == "list":
        return "ok", {name: len(content) for name, content in files}, files
    if request.kind != "put" and request.name not in contents:
        return "missing", None, files
    if request.kind == "get":
        return "ok", contents[request.name], files
    if request.kind == "put":
        contents[request.name] = request.cells
    elif request.kind == "rename":
        contents[request.new_name] = contents.pop(request.name)
    elif request.cells:
        old = contents[request.name]
        gap = (HOLE,) * (request.offset - len(old))
        end = request.offset + len(request.cells)
        contents[request.name] = old[: request.offset] + gap + request.cells + old[end:]
    return "ok", None, frozenset(contents.items())


class Unexplained(NamedTuple):
    """The first call after whose end a history is not linearizable."""

    call: Call
    states: set[Files]
    """What the files can have been, apart from changes that were in progress."""


class _Configuration(NamedTuple):
    """The end of a partial linearization."""

    files: Files
    unplaced: frozenset[int]
    """The indexes of the calls that have begun, and can still take effect."""


def first_unexplained(calls: Sequence[Call], budget: Budget) -> Unexplained | None:
    """Return None if the calls on an empty group are linearizable, and else the violation. Raises LimitReached."""
    events = []
    for index, call in enumerate(calls):
        if call.outcome in {"ok", "missing"}:
            events += [(call.start, index), (call.end, index)]
        elif call.outcome == "info" and call.request.kind in CHANGES:
            events.append((call.start, index))  # it need never be placed, so its end demands nothing
    frontier = {_Configuration(frozenset(), frozenset())}
    for event, index in sorted(events):
        if event == calls[index].start:
            frontier = {_Configuration(files, unplaced | {index}) for files, unplaced in frontier}
        elif successors := _with_call_placed(calls, index, frontier, budget):
            frontier = successors
        else:
            return Unexplained(calls[index], {configuration.files for configuration in frontier})
    return None


def _with_call_placed(
    calls: Sequence[Call], index: int, frontier: set[_Configuration], budget: Budget
) -> set[_Configuration]:
    """Return every way to extend the configurations until one call is placed."""
    seen = set(frontier)
    work = list(frontier)
    while work:
        configuration = work.pop()
        if index in configuration.unplaced:
            budget.spend(len(configuration.unplaced))
            extensions = set(_extensions(calls, configuration)) - seen
            seen |= extensions
            work += extensions
    return {configuration for configuration in seen if index not in configuration.unplaced}


def _extensions(calls: Sequence[Call], configuration: _Configuration) -> Iterator[_Configuration]:
    """Yield the configuration after each call that can take effect next."""
    for index in configuration.unplaced:
        call = calls[index]
        outcome, result, files = apply(call.request, configuration.files)
        if call.outcome != "info" and (outcome, result) != (call.outcome, call.result):
            continue
        unplaced = configuration.unplaced - {index}
        if call.outcome == "ok" and call.request.kind in CHANGES:
            # The calls that had ended unplaced have an unknown outcome, and this change settles them.
            unplaced = frozenset(other for other in unplaced if calls[other].end > call.start)
        yield _Configuration(files, unplaced)
