"""Reconstruct the trace from an initial state to a numbered state, in plain Python.

The search stores one parent per state and no action, so the model's own functions are run to find each step. This also
checks the compiled kernels: a step that Python cannot take is an internal error, not a counterexample.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import product
from typing import TYPE_CHECKING, Any

from hammer2_models.transition_system import Model, StepInvariant

if TYPE_CHECKING:  # stored traces are shown without numpy
    from hammer2_proofs.engines.explorer.search import Found


class ReplayMismatch(Exception):
    """Raised when compiled code took a step that plain Python cannot take: a bug in the explorer."""


@dataclass(frozen=True)
class Step:
    """An action, its indices with their domains, and the next state.

    If normalization changed that state, ``made`` is the action's own result and ``state`` the normalized one.
    """

    action: str
    index: tuple[tuple[str, int], ...]
    state: Any
    made: Any = None

    @property
    def title(self) -> str:
        """The action as stored in files: ModifyNode(0)."""
        return f"{self.action}({', '.join(str(i) for _, i in self.index)})" if self.index else self.action

    @property
    def told(self) -> str:
        """The action as shown to users: Deliver(client 0, node 1)."""
        return titled(self.action, self.index)


@dataclass(frozen=True)
class Trace:
    """An initial state and the steps from it."""

    initial: Any
    steps: tuple[Step, ...]


ONE_OF = {"masters": "node", "soft": "soft master", "masks": "set of leaves"}
"""Irregular names for one member of a domain. Masters are the first nodes."""


def member(domain: str, index: int) -> str:
    """Name a member of a domain or a record of a state, such as "node 1"."""
    return f"{ONE_OF.get(domain, domain.removesuffix('s'))} {index}"


def titled(action: str, index: Sequence[tuple[str, int]]) -> str:
    """Format an action for users."""
    return f"{action}({', '.join(member(domain, i) for domain, i in index)})" if index else action


def trace_to(found: "Found", state: int) -> Trace:
    """Return a shortest trace to a numbered state.

    Raises:
        ReplayMismatch: plain Python cannot take one of the steps.
    """
    way = [state]
    while (state := found.parent(state)) >= 0:
        way.append(state)
    targets = [found.words(number) for number in reversed(way)]
    model = found.model
    layout = found.layout
    alike = found.kernels.alike if found.symmetry else ()
    starts = [_normal(model, start) for start in model.initial]
    current = next(start for start in starts if layout.pack(start, alike) == targets[0])
    return Trace(current, follow(found, current, targets[1:]))


def follow(
    found: "Found",
    current: Any,  # noqa: ANN401  # a state of any model
    targets: Sequence[tuple[int, ...]],
    *,
    faults: bool = True,
) -> tuple[Step, ...]:
    """Return the steps from a state through these packed states, with or without faults.

    Raises:
        ReplayMismatch: plain Python cannot take one of the steps.
    """
    model = found.model
    layout = found.layout
    alike = found.kernels.alike if found.symmetry else ()
    steps = []
    for target in targets:
        normal = ((step, _normal(model, step.state)) for step in _possible(model, current, faults=faults))
        within = ((step, after) for step, after in normal if after is not None)
        taken = next(((step, after) for step, after in within if layout.pack(after, alike) == target), None)
        if taken is None:
            raise ReplayMismatch(f"no action leads from {current} to {layout.unpack(target)}")
        # Under symmetry the stored state is a permutation of this one. Keep the nodes' identities for the reader.
        step, current = taken
        steps.append(Step(step.action, step.index, current, step.state if step.state != current else None))
    return tuple(steps)


def trace_of_step(found: "Found", state: int, broken: StepInvariant[Any, Any]) -> Trace:
    """Return the trace to a state, extended by the step that violates a step invariant, even beyond the bounds.

    Raises:
        ReplayMismatch: plain Python cannot take one of the steps, or finds no violation.
    """
    trace = trace_to(found, state)
    last = trace.steps[-1].state if trace.steps else trace.initial
    for step in _possible(found.model, last):
        if broken.covers(step.action) and not broken.holds(found.model.setup, last, step.state):
            return Trace(trace.initial, (*trace.steps, step))
    raise ReplayMismatch(f"no action breaks it in {last}")


def _normal(model: Model[Any, Any], state: Any) -> Any:  # noqa: ANN401  # a state of any model
    return state if model.normalize is None else model.normalize(model.setup, state)


def _possible(model: Model[Any, Any], state: Any, *, faults: bool = True) -> list[Step]:  # noqa: ANN401  # a state of any model
    steps = []
    for action in model.actions:
        if action.fault and not faults:
            continue
        for index in product(*(range(model.sizes[domain]) for domain in action.over)):
            after = action.step(model.setup, state, *index)
            if after is not None:
                steps.append(Step(action.name, tuple(zip(action.over, index, strict=True)), after))
    return steps


def fields(state: Any) -> dict[str, object]:  # noqa: ANN401  # a state of any model
    """Return every field of a state by its path, such as ``nodes[0].tid``."""
    result: dict[str, object] = {}
    for name, value in zip(state._fields, state, strict=True):
        if isinstance(value, tuple):
            for index, record in enumerate(value):
                for inner, number in zip(record._fields, record, strict=True):
                    result[f"{name}[{index}].{inner}"] = number
        else:
            result[name] = value
    return result


def changes(before: Any, after: Any) -> dict[str, tuple[object, object]]:  # noqa: ANN401  # states of any model
    """Return the fields that differ, with their old and new values."""
    old, new = fields(before), fields(after)
    return {path: (old[path], new[path]) for path in old if old[path] != new[path]}


def shown(model: Model[Any, Any], path: str, value: object) -> str:
    """Format the value of a field."""
    write = model.shown.get(re.sub(r"\[\d+\]", "", path))
    if write is not None and isinstance(value, int):
        return write(model.setup, value)
    if isinstance(value, bool):
        return "yes" if value else "no"
    name = getattr(value, "name", None)
    return name.lower() if isinstance(name, str) else str(value)
