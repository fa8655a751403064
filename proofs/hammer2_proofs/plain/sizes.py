"""Sums of eight conditions make z3 slow. So ``len`` of a set is lifted to a variable that obeys the laws of sizes."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

import z3

from hammer2_proofs.engines.smt.lift import Stand
from hammer2_proofs.engines.smt.obligations import Obligation
from hammer2_proofs.engines.smt.values import Members, Number, Truth, Value, conjunction, count, equal
from hammer2_proofs.original.decision.counting import (
    a_set_is_empty_or_has_an_element,
    formula,
    implies,
    large_parts_overlap,
)
from hammer2_proofs.plain.lifter import PortLifter
from hammer2_spec.vocabulary import MAXCLUSTER


class Sized(NamedTuple):
    """A set, as one condition for each slot, and its size."""

    elements: Sequence[Truth]
    size: Number


def laws(new: Sized, others: Sequence[Sized], masters: Sequence[Truth]) -> Iterator[Truth]:
    """Yield the laws that relate a set to the earlier ones."""
    yield a_set_is_empty_or_has_an_element(*new)
    for other in others:
        is_part = conjunction(*map(implies, new.elements, other.elements))
        is_whole = conjunction(*map(implies, other.elements, new.elements))
        yield implies(is_part, conjunction(new.size <= other.size, equal(new.size >= other.size, is_whole)))
        yield implies(is_whole, conjunction(new.size >= other.size, equal(new.size <= other.size, is_part)))
        yield large_parts_overlap(*new, *other, masters)


def the_laws_hold() -> Obligation:
    """Return the obligation that the laws hold of the real sizes of any sets of slots."""
    one, other, masters = ([z3.Bool(f"{name}{slot}") for slot in range(MAXCLUSTER)] for name in "abc")
    goal = conjunction(*laws(Sized(one, count(one)), [Sized(other, count(other))], masters))
    return Obligation("the laws of the sizes of sets", (), goal)


class SizeLifter(PortLifter):
    """A lifter that collects the laws in ``laws``. A counterexample must also meet the ``definitions``."""

    def __init__(self, stubs: Mapping[Callable[..., object], Stand], masters: Members) -> None:
        super().__init__(stubs)
        self._masters = [masters.has(slot) for slot in range(MAXCLUSTER)]
        self._sets: dict[tuple[int, ...], Sized] = {(): Sized(self._masters, count(self._masters))}
        self.laws: list[Truth] = []
        self.definitions: list[Truth] = []

    def size_of(self, members: Members) -> Value:
        """Return the variable of a set of slots. Any other set is counted."""
        elements = [members.has(slot) for slot in range(MAXCLUSTER)]
        if all(isinstance(each, bool) for each in elements) or not members.holds.keys() <= {*range(MAXCLUSTER)}:
            return super().size_of(members)
        key = tuple(formula(element).get_id() for element in elements)
        if key not in self._sets:
            new = Sized(elements, z3.Int(f"size{len(self._sets)}"))
            self.laws += laws(new, list(self._sets.values()), self._masters)
            self.definitions.append(new.size == count(elements))
            self._sets[key] = new
        return self._sets[key].size
