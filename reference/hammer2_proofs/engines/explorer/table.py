"""Format a counterexample as a table, with a column per record and a row per step.

A state is flattened to fields with paths such as ``nodes[0].durable_tid``. The part before the last dot names the
record, and so the column; fields of no record go into the column "cluster". If the model renumbers tids after a step,
that gets a row of its own, so that it is not mistaken for an effect of the action.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer.trace import Trace, changes, fields, member, shown

RENUMBERED = "tids renumbered"
"""The label of the row for the changes made by normalizing tids."""

VERSIONS = ("durable", "volatile", "snapshot", "read")
"""Fields whose tid and content are shown together. A client's are unrelated during an election."""

ALWAYS = ("durable tid", "volatile tid")
"""Fields that the last row shows even when they are zero."""


def columns(trace: Trace) -> list[str]:
    """Return the column headings: number, action, each record, and the other fields."""
    return ["", "action", *(_heading(record) for record in _records(trace))]


def rows(model: Model[Any, Any], trace: Trace) -> Iterator[list[str]]:
    """Yield a row with the initial non-zero fields, then a row with each step's changes."""
    records = _records(trace)
    start = {path: value for path, value in fields(trace.initial).items() if value}
    yield ["0", "at first", *_cells(model, records, start, trace.initial)]
    before = trace.initial
    for number, step in enumerate(trace.steps, start=1):
        after_action = step.state if step.made is None else step.made
        yield [
            str(number),
            step.told.replace("(", "\n("),
            *_cells(model, records, _changed_fields(before, after_action), after_action),
        ]
        if step.made is not None:
            yield [
                "",
                f"({RENUMBERED})",
                *_cells(model, records, _changed_fields(after_action, step.state), step.state),
            ]
        before = step.state


def whole(model: Model[Any, Any], trace: Trace) -> list[str]:
    """Return a row for the last state: the fields that are or were non-zero, and each node's versions."""
    last = trace.steps[-1].state if trace.steps else trace.initial
    first = fields(trace.initial)
    visible = {path: value for path, value in fields(last).items() if value or first[path] or _label(path) in ALWAYS}
    return ["", "all of it now", *_cells(model, _records(trace), visible, last)]


def _records(trace: Trace) -> list[str]:
    return list(dict.fromkeys(_column(path) for path in fields(trace.initial)))


def _changed_fields(before: Any, after: Any) -> dict[str, object]:  # noqa: ANN401  # states of any model
    return {path: new for path, (_, new) in changes(before, after).items()}


def _column(path: str) -> str:
    return path.rpartition(".")[0] or "cluster"


def _heading(record: str) -> str:
    match = re.fullmatch(r"(\w+)\[(\d+)\]", record)
    return member(match[1], int(match[2])) if match else record


def _cells(model: Model[Any, Any], records: list[str], values: Mapping[str, object], state: Any) -> list[str]:  # noqa: ANN401  # of any model
    """Format the fields in ``values`` as one cell for each record."""
    all_fields = fields(state)
    cells = []
    for record in records:
        lines = [_format_field(model, path, all_fields) for path in values if _column(path) == record]
        cells.append("\n".join(dict.fromkeys(lines)))  # a version's tid and content give the same line
    return cells


def _format_field(model: Model[Any, Any], path: str, state: Mapping[str, object]) -> str:
    """Format a field. A tid is shown together with its content."""
    record, _, name = path.rpartition(".")
    version, _, part = name.rpartition("_")
    if version in VERSIONS and part in ("tid", "content"):
        both = [f"{record}.{version}_{suffix}".lstrip(".") for suffix in ("tid", "content")]
        if all(field in state for field in both) and model.shown:
            return " ".join([version, *(shown(model, field, state[field]) for field in both)])
    words = _label(path)
    if isinstance(state[path], bool):
        return words if state[path] else f"not {words}"
    return f"{words} {shown(model, path, state[path])}"


def _label(path: str) -> str:
    return path.rpartition(".")[2].replace("_", " ")
