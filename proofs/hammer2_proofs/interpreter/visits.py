"""The statements that the interpreter has visited, and those of them that a run can reach."""

from collections import defaultdict
from collections.abc import Container
from typing import NamedTuple

from hammer2_proofs.interpreter.circuit import Condition, Inquiry, both, either


class Statement(NamedTuple):
    """The place of a statement. A line can have several."""

    file: str
    line: int
    column: int


type Visits = list[tuple[Statement | Visits, Condition]]
"""Each statement with its path. A call that was run apart from its caller has its own visits, under the caller's."""


def reached(wanted: Container[Statement], visits: Visits, runs: Inquiry, seconds: float) -> set[Statement]:
    """Return the wanted statements that z3 finds a run for.

    The interpreter also visits branches that no run can take, and a proof says nothing about those.
    None of the runs may fail, because a path goes on behind a failure.
    """
    paths = _paths(wanted, visits, {})
    models = runs.models_for(sorted({*paths.values()}), seconds)
    return {statement for model in models for statement, path in paths.items() if model.holds(path)}


def _paths(
    wanted: Container[Statement], visits: Visits, of_calls: dict[int, dict[Statement, Condition]]
) -> dict[Statement, Condition]:
    if id(visits) not in of_calls:
        paths: defaultdict[Statement, list[Condition]] = defaultdict(list)
        for visited, path in visits:
            if isinstance(visited, list):
                for statement, inner in _paths(wanted, visited, of_calls).items():
                    paths[statement].append(both(path, inner))
            elif visited in wanted:
                paths[visited].append(path)
        of_calls[id(visits)] = {statement: either(*each) for statement, each in paths.items()}
    return of_calls[id(visits)]
