"""Draw histories as one self-contained HTML page, with a row for each client process.

This module computes the layout, and the template timeline.html draws it. Each event gets one column, so the picture
shows the order of events and not their duration. The *culprit* is the first operation that fits no valid order. A long
history is cut to a window around it.
"""

from bisect import bisect_left
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from hammer2_oracle.history.model import Fault, History, Operation, Process
from hammer2_oracle.history.report import OUTCOMES, Report, described
from hammer2_oracle.terminal.words import escaped

DRAWN: Final = 2000
"""The largest number of operations, and of faults, in one timeline."""


def page(histories: Sequence[tuple[Report, History]]) -> str:
    """Return the page."""
    environment = Environment(
        loader=FileSystemLoader(Path(__file__).parent),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=lambda value: escaped(value) if isinstance(value, str) else value,
    )
    sections = [(report, _timelines(report, history)) for report, history in histories]
    return environment.get_template("timeline.html").render(sections=sections, described=described, outcomes=OUTCOMES)


def _timelines(report: Report, history: History) -> list[dict[str, Any]]:
    operations = history.operations
    timelines = []
    culprit = None
    first = 0
    if violation := report.verdict.violation:
        culprit = violation.operation
        reduced = violation.reduced[-DRAWN:]
        timelines.append(_layout("Reduced history", reduced, _during(history.faults, reduced), culprit))
        first = max(0, min(operations.index(culprit) - DRAWN * 3 // 4, len(operations) - DRAWN))
    if len(operations) <= DRAWN:
        return [*timelines, _layout("Whole history", operations, history.faults, culprit)]
    part = operations[first : first + DRAWN]
    title = f"Operations {first + 1:,} to {first + DRAWN:,}"
    return [*timelines, _layout(title, part, _during(history.faults, part), culprit)]


def _during(faults: list[Fault], operations: list[Operation]) -> list[Fault]:
    """Return the faults among some operations, and the last one before them, which may still be in force."""
    times = [fault.at for fault in faults]
    last = max(operation.end if operation.end_line else operation.start for operation in operations)
    return faults[max(0, bisect_left(times, operations[0].start) - 1) : bisect_left(times, last)]


def _layout(title: str, operations: list[Operation], faults: list[Fault], culprit: Operation | None) -> dict[str, Any]:
    faults = faults[-DRAWN:]
    events = sorted(
        {event_number for operation in operations for event_number in (operation.start, operation.end)}
        | {fault.at for fault in faults}
    )
    return {
        "title": title,
        "column": {event_number: column for column, event_number in enumerate(events)},
        "rows": _rows(operations),
        "faults": faults,
        "culprit": culprit,
        "keyed": len({operation.key for operation in operations}) > 1,
    }


def _rows(operations: list[Operation]) -> list[list[Operation]]:
    processes: dict[Process, list[Operation]] = {}
    for operation in operations:
        processes.setdefault(operation.process, []).append(operation)
    return sorted(processes.values(), key=lambda row: (isinstance(row[0].process, str), row[0].process))
