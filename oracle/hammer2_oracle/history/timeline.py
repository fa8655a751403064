"""Draw histories as one self-contained HTML page, with a row for each client process."""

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
        finalize=lambda it: escaped(it) if isinstance(it, str) else it,
    )
    sections = [(report, _timelines(report, history)) for report, history in histories]
    return environment.get_template("timeline.html").render(sections=sections, described=described, outcomes=OUTCOMES)


def _timelines(report: Report, history: History) -> list[dict[str, Any]]:
    operations, timelines, culprit, first = history.operations, [], None, 0
    if violation := report.verdict.violation:
        culprit, reduced = violation.operation, violation.reduced[-DRAWN:]
        timelines.append(_layout("Reduced history", reduced, _during(history.faults, reduced), culprit))
        first = max(0, min(operations.index(culprit) - DRAWN * 3 // 4, len(operations) - DRAWN))
    if len(operations) <= DRAWN:
        return [*timelines, _layout("Whole history", operations, history.faults, culprit)]
    part, title = operations[first : first + DRAWN], f"Operations {first + 1:,} to {first + DRAWN:,}"
    return [*timelines, _layout(title, part, _during(history.faults, part), culprit)]


def _during(faults: list[Fault], operations: list[Operation]) -> list[Fault]:
    """Return the faults among some operations, and the last one before them, which may still be in force."""
    times, last = [it.at for it in faults], max(it.end if it.end_line else it.start for it in operations)
    return faults[max(0, bisect_left(times, operations[0].start) - 1) : bisect_left(times, last)]


def _layout(title: str, operations: list[Operation], faults: list[Fault], culprit: Operation | None) -> dict[str, Any]:
    faults = faults[-DRAWN:]
    events = sorted({at for it in operations for at in (it.start, it.end)} | {it.at for it in faults})
    return {
        "title": title,
        "column": {at: column for column, at in enumerate(events)},
        "rows": _rows(operations),
        "faults": faults,
        "culprit": culprit,
        "keyed": len({it.key for it in operations}) > 1,
    }


def _rows(operations: list[Operation]) -> list[list[Operation]]:
    processes: dict[Process, list[Operation]] = {}
    for it in operations:
        processes.setdefault(it.process, []).append(it)
    return sorted(processes.values(), key=lambda row: (isinstance(row[0].process, str), row[0].process))
