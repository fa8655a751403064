"""A naive reference for the compiled search, in plain Python, for small bounds.

The search is breadth-first, and calls the model's own functions without translating them. A difference from the
compiled search therefore points to a bug in one of the two. ``hash`` is a sum over all states, so it compares the sets
of states regardless of the order of their discovery.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from hammer2_models.transition_system import Model, name_in_words
from hammer2_proofs.engines.explorer.generate import FIRST, SEED, mix
from hammer2_proofs.engines.explorer.layout import Layout, alike_keys
from hammer2_proofs.engines.explorer.search import indices

WORD = 2**64


@dataclass
class Reference:
    """The result of the reference search. The fields correspond to those of ``search.Found``."""

    states: int = 0
    transitions: int = 0
    depth: int = 0
    hash: int = 0
    outside: int = 0
    actions: dict[str, int] = field(default_factory=dict)
    broken: dict[str, int] = field(default_factory=dict)
    reached: dict[str, int | None] = field(default_factory=dict)


def explore(
    model: Model[Any, Any], *, symmetry: bool = False, depth: int | None = None, at_most: int = 100_000
) -> Reference:
    """Visit every reachable state. ``broken`` and ``reached`` give the depth of each first violation and witness.

    Args:
        model: the model, with its bounds.
        symmetry: whether to identify states that differ by a permutation of interchangeable nodes.
        depth: the deepest level to expand; None for all.
        at_most: the most states to visit.

    Raises:
        ValueError: the model has more than ``at_most`` states.
    """
    layout = Layout(model)
    alike = alike_keys(model, layout) if symmetry else ()
    result = Reference(actions={action.name: 0 for action in model.actions})
    result.reached = {name_in_words(witness): None for witness in model.witnesses}
    seen: set[tuple[int, ...]] = set()
    frontier = [_normal(model, state) for state in model.initial]
    level = _fresh(layout, alike, seen, frontier)
    while level and (depth is None or result.depth < depth):
        for state in level:
            _check_state(model, result, state)
        result.depth += 1
        # Expand each state in its stored form, in which symmetry may have permuted the nodes.
        kept = [layout.unpack(layout.pack(state, alike)) for state in level]
        after = [successor for state in kept for successor in _successors(model, result, state)]
        level = _fresh(layout, alike, seen, after)
        if len(seen) > at_most:
            raise ValueError(f"more than {at_most} states: use the compiled search")
    if not level:
        result.depth -= 1
    result.states = len(seen)
    result.hash = sum(contribution(mix(words)) for words in seen) % WORD
    return result


def _normal(model: Model[Any, Any], state: Any) -> Any:
    """Return the normal form of a state, or None if it is outside the model's bounds."""
    return state if model.normalize is None else model.normalize(model.setup, state)


def _fresh(
    layout: Layout, alike: Sequence[Sequence[int]], seen: set[tuple[int, ...]], states: Sequence[Any]
) -> list[Any]:
    fresh = []
    for state in states:
        words = layout.pack(state, alike)
        if words not in seen:
            seen.add(words)
            fresh.append(state)
    return fresh


def _check_state(model: Model[Any, Any], result: Reference, state: Any) -> None:
    for invariant in model.invariants:
        if not invariant(model.setup, state):
            result.broken.setdefault(name_in_words(invariant), result.depth)
    for witness in model.witnesses:
        if result.reached[name_in_words(witness)] is None and witness(model.setup, state):
            result.reached[name_in_words(witness)] = result.depth


def _successors(model: Model[Any, Any], result: Reference, state: Any) -> list[Any]:
    found = []
    for action in model.actions:
        for index in indices(model, action.over):
            after = action.step(model.setup, state, *index)
            if after is None:
                continue
            for step in model.step_invariants:
                if step.covers(action.name) and not step.holds(model.setup, state, after):
                    result.broken.setdefault(name_in_words(step.holds), result.depth)
            after = _normal(model, after)
            if after is None:
                result.outside += 1
                continue
            result.actions[action.name] += 1
            result.transitions += 1
            found.append(after)
    return found


def contribution(h: int) -> int:
    """Return the term that a state with this hash adds to the hash of the state set."""
    z = (h ^ SEED) * FIRST % WORD
    return z ^ z >> 31
