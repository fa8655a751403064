"""Counterexamples in the ITF format that Apalache and Quint write and read.

ITF, the Informal Trace Format, is a list of states in JSON. A *lasso* refutes liveness: it is a trace followed by a
cycle that never reaches the goal.
"""

from enum import IntEnum
from typing import Any

from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer.trace import Trace

EXACT = 2**53
"""Above this, a reader that parses JSON numbers as floats may round an integer."""


def value(thing: object, exact: int = EXACT) -> object:
    """Convert a value of a state to JSON. Integers from ``exact`` on become #bigint; ITF requires that of all."""
    if isinstance(thing, bool):
        return thing
    if isinstance(thing, IntEnum):
        return thing.name
    if isinstance(thing, int):
        return thing if abs(thing) < exact else {"#bigint": str(thing)}
    if hasattr(thing, "_fields"):
        return {name: value(inner, exact) for name, inner in zip(thing._fields, thing, strict=True)}  # type: ignore[call-overload]  # a NamedTuple
    if isinstance(thing, tuple):
        return [value(inner, exact) for inner in thing]
    raise TypeError(f"{thing!r} is no value of a state")


def export(model: Model[Any, Any], invariant: str, trace: Trace, cycle: Trace | None = None) -> dict[str, object]:
    """Return a counterexample as an ITF object. For a lasso, ``loop`` is the index of the repeated state."""
    names = list(type(trace.initial)._fields)
    steps = [*trace.steps, *(cycle.steps[:-1] if cycle else ())]
    states = [{"#meta": {"index": 0}, "action": "init", **_state(trace.initial)}]
    for number, step in enumerate(steps, start=1):
        states.append({"#meta": {"index": number}, "action": step.title, **_state(step.state)})
    return {
        "#meta": {
            "format": "ITF",
            "description": f"{model.name}: {invariant}",
            "bounds": dict(model.bounds),
            "switches": list(model.switches),
            "setup": value(model.setup),
        },
        "params": [],
        "vars": ["action", *names],
        "states": states,
        **({"loop": len(trace.steps)} if cycle else {}),
    }


def _state(state: Any) -> dict[str, object]:  # noqa: ANN401  # a state of any model
    return {name: value(inner, 0) for name, inner in zip(state._fields, state, strict=True)}
