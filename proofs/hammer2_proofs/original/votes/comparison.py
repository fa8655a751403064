"""In random situations, the real operations must keep the properties, and do as their outlines do."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import NamedTuple, TypeVar

from hammer2_proofs.original.votes.arguments import first_difference, recorded_decisions
from hammer2_proofs.original.votes.description import described, described_result
from hammer2_proofs.original.votes.drawing import situations
from hammer2_proofs.original.votes.outlines import OUTLINES
from hammer2_proofs.original.votes.replay import observable, replay
from hammer2_spec.original.votes.properties import OPERATIONS, PROPERTIES
from hammer2_spec.original.votes.situation import Call, Roster, Situation
from hammer2_spec.original.votes.terms import is_counted, is_possible

Item = TypeVar("Item")

RUNS = 2_000
OPERATION_OF = {call: name for name, calls in OPERATIONS.items() for call in calls}
OUTLINE = "The operation has the result of its outline, which is its order of calls in the proof (votes/outlines.py)."
ARGUMENTS = "The operation calls each decision with arguments that its outline passes too (votes/outlines.py)."
NO_EXCEPTION = "The real operation raises no exception."


class Failure(NamedTuple):
    """A broken rule, and the run that breaks it."""

    rule: str
    run: str


def broken_rule(situation: Situation) -> str:
    """Run the real operation, and return the first rule that it breaks, or the empty string."""
    operation = OPERATION_OF[Call(situation.call)]
    try:
        with recorded_decisions() as real:
            result = replay(situation)
    except Exception:  # noqa: BLE001 - a wrong operation can raise anything
        return NO_EXCEPTION
    for prop in PROPERTIES:
        if prop.second is None and operation in prop.operations and not prop.holds(situation, result):
            return prop.sentence
    try:
        with recorded_decisions() as outlined:
            expected = OUTLINES[operation](situation)
    except Exception:  # noqa: BLE001 - an outline calls the real decisions, also where its operation skips them
        return OUTLINE
    if result != observable(expected, situation.call):
        return OUTLINE
    return ARGUMENTS if first_difference(real, outlined, len(situation.nodes)) else ""


def _other_arguments(situation: Situation) -> str:
    with recorded_decisions() as real:
        replay(situation)
    with recorded_decisions() as outlined:
        OUTLINES[OPERATION_OF[Call(situation.call)]](situation)
    return first_difference(real, outlined, len(situation.nodes))


def failure_in(situation: Situation) -> Failure | None:
    """Return the failure of a situation, with as few nodes as still break the same rule."""
    rule = broken_rule(situation)
    if not rule:
        return None
    while smaller := next((each for each in _smaller(situation) if broken_rule(each) == rule), None):
        situation = smaller
    lines = [described(situation)]
    if rule == OUTLINE:
        lines.append(described_result(situation, OUTLINES[OPERATION_OF[Call(situation.call)]]))
    if rule == ARGUMENTS:
        lines.append(_other_arguments(situation))
    return Failure(rule, "\n".join(lines))


def first_failure(runs: int, seed: int) -> Failure | None:
    """Return the first failure in so many random situations."""
    return next(filter(None, map(failure_in, islice(situations(seed), runs))), None)


def _smaller(situation: Situation) -> Iterator[Situation]:
    """Yield the possible situations with one node fewer."""
    types, nmasters = situation.roster
    for i in range(len(types)) if len(types) > 1 else ():
        focus = situation.focus
        if focus is not None and focus >= i:
            focus = None if focus == i else focus - 1
        for count in (nmasters,) if nmasters is None else (nmasters - 1, nmasters):
            roster = Roster(_without(types, i), count)
            smaller = situation._replace(roster=roster, nodes=_without(situation.nodes, i), focus=focus)
            if is_counted(roster) and is_possible(smaller):
                yield smaller


def _without(items: Sequence[Item], i: int) -> tuple[Item, ...]:
    return *items[:i], *items[i + 1 :]
