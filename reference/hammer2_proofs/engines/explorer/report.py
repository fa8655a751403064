"""The result of a search as JSON, in one format for all models.

A search notes only where an invariant failed: in a state (``Found.broken``) or, for an invariant of steps, in a
transition (``Found.stepped``). ``traces`` rebuilds the paths to those places. A path is written as its initial state
and the fields that each step changes.
"""

from typing import Any

from hammer2_models.transition_system import name_in_words
from hammer2_proofs.engines.explorer.itf import value
from hammer2_proofs.engines.explorer.search import Found
from hammer2_proofs.engines.explorer.trace import Trace, changes, trace_of_step, trace_to


def traces(found: Found) -> dict[str, Trace]:
    """Return the shortest counterexample of each violated invariant."""
    result = {name: trace_to(found, state) for name, state in found.broken.items()}
    for step in found.model.step_invariants:
        name = name_in_words(step.holds)
        if name in found.stepped:
            result[name] = trace_of_step(found, found.stepped[name], step)
    return result


def as_object(found: Found, broken: dict[str, Trace]) -> dict[str, Any]:
    """Return the result as a JSON object.

    ``witnesses`` gives the length of the shortest trace to each witness, or null.
    """
    return {
        "model": found.model.name,
        "bounds": dict(found.model.bounds),
        "switches": list(found.model.switches),
        "setup": value(found.model.setup),
        "symmetry": found.symmetry,
        "workers": found.workers,
        "states": found.states,
        "transitions": found.transitions,
        "depth": found.depth,
        "frontier": found.frontier,
        "hash": f"{found.hash:016x}",
        "complete": found.complete,
        "stopped": found.stopped,
        "outside": found.outside,
        "seconds": round(found.seconds, 3),
        "stored_bytes": found.stored_bytes,
        "exchanged_bytes": found.exchanged_bytes,
        "actions": found.actions,
        "never": found.never,
        "violations": [violation(name, trace) for name, trace in broken.items()],
        "witnesses": {
            name: None if state is None else len(trace_to(found, state).steps) for name, state in found.reached.items()
        },
    }


def violation(invariant: str, trace: Trace) -> dict[str, Any]:
    """Return a counterexample as JSON: the initial state and the steps."""
    return {"invariant": invariant, "initial": value(trace.initial), "steps": steps_of(trace)}


def steps_of(trace: Trace) -> list[dict[str, Any]]:
    """Return each step's action, indices and changes.

    ``renumbered`` holds the further changes made by normalizing the state.
    """
    steps = []
    before = trace.initial
    for step in trace.steps:
        made = step.state if step.made is None else step.made
        entry = {
            "action": step.title,
            "name": step.action,
            "index": dict(step.index),
            "changes": _changed(before, made),
        }
        if step.made is not None:
            entry["renumbered"] = _changed(made, step.state)
        steps.append(entry)
        before = step.state
    return steps


def _changed(before: Any, after: Any) -> dict[str, list[object]]:  # noqa: ANN401  # states of any model
    return {path: [value(old), value(new)] for path, (old, new) in changes(before, after).items()}
