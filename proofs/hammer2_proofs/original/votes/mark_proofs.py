"""The obligations of the family ``node-marks``: an induction over the events of ``mark_model``.

The nodes are any subset of eight slots, so one query covers the smaller clusters too.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, Final

import z3

from hammer2_proofs.engines.smt.lift import Lifter
from hammer2_proofs.engines.smt.obligations import MOSTLY_BOOLEAN, Obligation, Read, Wanted, anything
from hammer2_proofs.engines.smt.values import Truth, conjunction
from hammer2_proofs.original.votes import mark_model
from hammer2_proofs.original.votes.inputs import any_set, any_slot
from hammer2_proofs.original.votes.obligations import confirmed, counterexample, plain
from hammer2_spec.original.votes.marks import PROPERTIES, Event, Kind, Property, State, is_possible, name_of
from hammer2_spec.vocabulary import MAXCLUSTER

FAMILY: Final = "node-marks"
ONLY_MODELLED: Final = (
    "the calls of to_mark by a write, a late member and an undone create, "
    "and each mount, disconnect, failed flush and resync"
)
_WRITES: Final = (Kind.ACCEPTED_WRITE, Kind.REFUSED_WRITE, Kind.UNDONE_CREATE)


def obligations(wanted: Wanted = anything) -> Iterator[Obligation]:
    """Yield the properties by event."""
    for kind in Kind:
        step = _Step(kind, MAXCLUSTER)
        for prop in PROPERTIES:
            if kind in prop.kinds and wanted(_name(kind, prop)):
                smallest = partial(counterexample, partial(_of_size, kind, prop))
                yield replace(step.obligation(prop), illustrate=smallest)


def _name(kind: Kind, prop: Property) -> str:
    return f"{name_of(kind)}: {prop.holds.__name__}"


def _of_size(kind: Kind, prop: Property, count: int) -> Obligation:
    return _Step(kind, count).obligation(prop)


class _Step:
    """Any event of one kind, in any state of so many slots. Its properties share the lifted model."""

    def __init__(self, kind: Kind, count: int) -> None:
        def sets(*names: str) -> list[Any]:
            return [any_set(count, name) for name in names]

        old, new, turns = (tuple(z3.IntVector(name, count)) for name in ("old", "new", "turn"))
        self._kind = kind
        self._before = State._make([*sets("nodes", "marked", "marking"), old, *sets("current")])
        behaviour = sets("involved", "whole", "damaged", "late")
        self._event = Event._make([int(kind), *behaviour, turns, new, any_slot(count, "source")])
        self._lifter = Lifter()

    @cached_property
    def _lifted(self) -> tuple[Truth, Any, Truth]:
        """The hypothesis, the state after the event, and the condition that neither raises."""
        possible, is_stated = self._lifter.lift_partial(is_possible, self._before, self._event)
        after, is_defined = self._lifter.lift_partial(mark_model.after, self._before, self._event)
        return possible, after, conjunction(is_stated, is_defined)

    def obligation(self, prop: Property) -> Obligation:
        """Return the obligation of one property."""
        possible, after, is_defined = self._lifted
        goal = conjunction(is_defined, *self._lifter.lift_partial(prop.holds, self._before, self._event, after))

        def reproduce(read: Read) -> str:
            before = State._make(plain(read(field)) for field in self._before)
            event = Event._make(plain(read(field)) for field in self._event)
            text = f"{prop.holds.__doc__}\n{_described(before, event)}"
            return confirmed(lambda: prop.holds(before, event, mark_model.after(before, event)), text)

        return Obligation(_name(self._kind, prop), (possible,), goal, reproduce, z3_options=MOSTLY_BOOLEAN)


# ---- counterexamples


def _described(before: State, event: Event) -> str:
    head = f"{name_of(event.kind)}, in the model with the running to_mark"
    try:
        after = mark_model.after(before, event)
    except Exception as error:  # noqa: BLE001 - a wrong rule can raise anything
        return f"{head}, raises {error!r} for {before} and {event}"
    contents = [*dict.fromkeys(before.contents + after.contents)]
    lines = [
        f"  node {i}: {_node(before, i, contents)}; it {_behaviour(event, i)}; then {_node(after, i, contents)}"
        for i in sorted(after.nodes)
    ]
    return "\n".join([head, *lines])


def _node(state: State, slot: int, contents: list[int]) -> str:
    mark = "about to mark itself" if slot in state.marking else "unmarked"
    letter = chr(ord("A") + contents.index(state.contents[slot]))
    loss = "" if slot in state.current else ", which lacks an accepted write"
    return f"{'marked' if slot in state.marked else mark} with content {letter}{loss}"


def _behaviour(event: Event, slot: int) -> str:
    if event.kind == Kind.RESYNC and slot == event.source:
        return "is the source"
    if slot not in event.nodes:
        return "takes no part"
    if event.kind not in _WRITES:
        return "takes part"
    effect = "is damaged" if slot in event.damaged else "stays unchanged"
    return "is late, and " * (slot in event.late) + ("has the whole write" if slot in event.whole else effect)
