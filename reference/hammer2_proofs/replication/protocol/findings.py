"""Load the stored ablation results, and replay their counterexamples in plain Python.

The results are valid only for the sources whose hash they carry. A stored trace holds actions and indices; running the
specification recovers its states.

A *row* is the result of one ablation. ``without`` lists the disabled mechanisms, or "seed" for the original design, and
``instead`` the alternatives that replace them. ``standing`` is BROKEN if an invariant fails, STUCK if only liveness
does, and otherwise HOLDS. ``sentence`` names the violation, and ``steps`` leads to it. A STUCK row also has the
``cycle`` that avoids the goal, if there is one, and further violations in ``also``.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import product
from pathlib import Path
from typing import Any, Final

import click

from hammer2_models.replication import protocol
from hammer2_models.replication.protocol.findings import PROTOCOL_FINDINGS
from hammer2_models.transition_system import Model, name_in_words
from hammer2_proofs.common.source_hash import source_hash
from hammer2_proofs.replication.protocol.models import build
from hammer2_proofs.support.command_lines import python
from hammer2_proofs.support.paths import DATA
from hammer2_proofs.support.words import counted

STORED: Final = DATA / "findings" / "protocol.jsonl"
BROKEN, STUCK, HOLDS = "broken", "stuck", "holds"
ORIGINAL_DEPTH: Final = 10
"""The depth to which the original design is explored. Its violations are shallower."""


NOT_EXPLORED: Final = ("findings.py", "inductive.py", "notation.py")


@cache
def digest() -> str:
    """Hash the explored part of the protocol's specification."""
    return source_hash(
        path for path in Path(str(protocol.__file__)).parent.glob("*.py") if path.name not in NOT_EXPLORED
    )


def model_of(row: Mapping[str, Any]) -> Model[Any, Any]:
    """Build the model of a row."""
    return build(row["model"], row["bounds"], frozenset(row["switches"]))


def load() -> list[dict[str, Any]]:
    """Return the stored rows, current or not. Raise click.ClickException if there are none."""
    return _stored()[1:]


def is_current() -> bool:
    """Return whether the stored rows were computed from the current protocol."""
    return bool(_stored()[0]["sources"] == digest())


def _stored() -> list[dict[str, Any]]:
    try:
        return [*map(json.loads, STORED.read_text(encoding="utf-8").splitlines())]
    except FileNotFoundError:
        again = f"{python()} -m hammer2_proofs.replication.protocol.ablations --write"
        raise click.ClickException(f"{STORED} is missing: {again}") from None


def states(row: Mapping[str, Any]) -> list[Any]:
    """Return the states of a stored trace.

    Raises:
        ValueError: a step cannot be taken.
    """
    return followed(model_of(row), row["steps"])


def recurring(row: Mapping[str, Any]) -> list[Any]:
    """Return the states of the cycle after a stored trace, starting with the trace's last state.

    Raises:
        ValueError: a step cannot be taken.
    """
    model = model_of(row)
    steps = row["steps"]
    return followed(model, [*steps, *row.get("cycle", ())])[len(steps) :]


def followed(model: Model[Any, Any], steps: Sequence[tuple[str, Sequence[int]]]) -> list[Any]:
    """Return the states along these steps, starting with the initial state.

    Raises:
        ValueError: a step cannot be taken.
    """
    actions = {action.name: action for action in model.actions}
    found = [model.initial[0]]
    for name, index in steps:
        after = actions[name].step(model.setup, found[-1], *index)
        if after is None:
            raise ValueError(f"{name}{tuple(index)} cannot happen after {counted(len(found) - 1, 'step')}")
        found.append(after if model.normalize is None else model.normalize(model.setup, after))
    return found


def broken_by(model: Model[Any, Any], action: str, before: Any, after: Any) -> set[str]:  # noqa: ANN401  # states of any model
    """Return the invariants that a step violates."""
    found = {name_in_words(invariant) for invariant in model.invariants if not invariant(model.setup, after)}
    steps = (step for step in model.step_invariants if step.covers(action))
    return found | {name_in_words(step.holds) for step in steps if not step.holds(model.setup, before, after)}


def problems_of(row: Mapping[str, Any]) -> Iterator[str]:
    """Yield the problems of a row. Its trace must violate its invariant in the last step, and nothing earlier."""
    if row["standing"] == HOLDS:
        return
    model = model_of(row)
    if row["standing"] == STUCK:
        for way in ways(row):
            yield from _liveness_problems(way, model)
        return
    try:
        _, broken = _run(row, model)
    except ValueError as error:
        yield str(error)
        return
    if row["sentence"] not in broken[-1]:
        yield f"the last step breaks {sorted(broken[-1]) or 'nothing'}, not: {row['sentence']}"
    if row["sentence"] in {name for names in broken[:-1] for name in names}:
        yield "it is broken before the last step"


def ways(row: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield a row for each kind of liveness violation in a row, shortest first."""
    others: list[Mapping[str, Any]] = [{}, *row["also"]]
    for other in others:
        yield {**row, **other, "also": []}


def _run(row: Mapping[str, Any], model: Model[Any, Any]) -> tuple[Any, list[set[str]]]:
    """Return the last state of a trace, and the violations of each step."""
    along = states(row)
    pairs = zip(row["steps"], along, along[1:], strict=False)
    return along[-1], [broken_by(model, name, before, after) for (name, _), before, after in pairs]


def _liveness_problems(row: Mapping[str, Any], model: Model[Any, Any]) -> Iterator[str]:
    try:
        last, broken = _run(row, model)
    except ValueError as error:
        yield str(error)
        return
    if any(broken) or (model.goal is not None and model.goal(model.setup, last)):
        yield "a trace to a state without progress breaks nothing and does not end at the goal"
    if row["sentence"].startswith("may stop before") and (due := sorted(_enabled_fair_actions(model, last))):
        yield f"something has to happen: {', '.join(due)}"
    yield from _cycle_problems(row, model)


def _enabled_fair_actions(model: Model[Any, Any], state: Any) -> set[str]:  # noqa: ANN401  # a state of any model
    """Return the enabled fair actions."""
    return {
        action.name
        for action in model.actions
        if action.fair and not action.fault
        for index in product(*(range(model.sizes[domain]) for domain in action.over))
        if action.step(model.setup, state, *index) not in (None, state)
    }


def _cycle_problems(row: Mapping[str, Any], model: Model[Any, Any]) -> Iterator[str]:
    try:
        states = recurring(row)
    except ValueError as error:
        yield f"what recurs: {error}"
        return
    if states[0] != states[-1]:
        yield "the cycle does not return to its start"
    if any(model.goal is not None and model.goal(model.setup, state) for state in states):
        yield "the cycle reaches the goal"
    faults = {action.name for action in model.actions if action.fault}
    if faulty := sorted({name for name, _ in row.get("cycle", ())} & faults):
        yield f"the cycle contains faults: {', '.join(faulty)}"


def single_ablations(found: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the rows in which one mechanism is disabled, without an alternative."""
    return [row for row in found if len(row["without"]) == 1 and not row["instead"] and row["without"] != ["seed"]]


def shortest(found: Sequence[dict[str, Any]], ingredient: str) -> dict[str, Any] | None:
    """Return the shortest counterexample without a mechanism, preferring safety to liveness violations."""
    its = [row for row in single_ablations(found) if row["without"] == [ingredient] and row["standing"] != HOLDS]
    return min(its, key=lambda row: (row["standing"] == STUCK, len(row["steps"])), default=None)


def format_row(row: Mapping[str, Any]) -> str:
    """Format a row as one line."""
    what = {HOLDS: f"holds ({row.get('states', 0):,} states)", STUCK: "no progress", BROKEN: "broken"}[row["standing"]]
    traces = [] if row["standing"] == HOLDS else [row, *row.get("also", ())]
    ends = (f" after {counted(len(trace['steps']), 'step')}: {trace['sentence']}" for trace in traces)
    return f"{describe_ablation(row)}: {what}{';'.join(ends)}"


def describe_ablation(row: Mapping[str, Any]) -> str:
    """Describe a row's disabled mechanisms, alternatives and situation."""
    without = f"without {', '.join(row['without'])}" if row["without"] else ""
    instead = f"with {', '.join(row['instead'])}" if row["instead"] else ""
    what = " but ".join(filter(None, (without, instead)))
    return f"{what}, {row['situation']}".replace("without seed", "the original")


def all_problems(found: Sequence[dict[str, Any]]) -> Iterator[str]:
    """Yield the problems of the stored results."""
    for row in found:
        for problem in problems_of(row):
            yield f"{format_row(row)}: {problem}"
    for number, finding in PROTOCOL_FINDINGS.items():
        if shortest(found, finding.repair) is None:
            yield f"{number}: nothing breaks without {finding.repair}"
    needed = {row["without"][0] for row in single_ablations(found) if row["standing"] != HOLDS}
    for name in sorted(needed - {finding.repair for finding in PROTOCOL_FINDINGS.values()}):
        yield f"{name} is needed, and no finding says so"
