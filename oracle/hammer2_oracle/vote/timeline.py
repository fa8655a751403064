"""A scan as a table for the HTML reports: time runs down, with a column for each node and one for the caller."""

from typing import NamedTuple

from hammer2_models.upstream.vote.calls import Collected, Event, Run
from hammer2_models.upstream.vote.constants import OK, TOP, WAITALL
from hammer2_models.upstream.vote.notation import code_name
from hammer2_proofs.upstream.vote.evaluation import Answers
from hammer2_spec.vote.notation import type_name


class Timeline(NamedTuple):
    """The headings, and the cells of each event."""

    columns: list[str]
    rows: list[list[str]]


def timeline(run: Run, answers: Answers | None) -> Timeline:
    """Draw a run with the answers to its collects, if there are any."""
    rest = iter(answers or ())
    rows = []
    running = [True] * len(run.types)
    for event in run.events:
        cells = ["│" if is_running else "" for is_running in running]
        if event.kind == "collect":
            answer = next(rest, None)
            result = f" → {_answer(answer)}" if isinstance(answer, Collected) else ""
            cells.append(f"collect{' all' if event.mode & WAITALL else ''}{result}")
        else:
            cells[event.slot] = _event(event)
            cells.append("")
            running[event.slot] &= event.kind != "done"
        rows.append(cells)
    return Timeline([*(f"{type_name(kind)} {i}" for i, kind in enumerate(run.types)), "caller"], rows)


def _number(value: int | None) -> str:
    return "max" if value == TOP else str(value)


def _event(event: Event) -> str:
    chain, error = event.entry
    if event.kind == "done":
        return "leaves"
    text = "end mark" if chain.key is None else f"key {_number(chain.key)}, tid {chain.tid}"
    return f"{text}, {code_name(error or chain.error)}" if error or chain.error else text


def _answer(answer: Collected) -> str:
    entry = f", key {_number(answer.key)} from node {answer.focus}" if answer.code == OK else ""
    return f"{code_name(answer.code)}{entry}, cursor {_number(answer.cursor)}"
