"""Sums of eight conditions make z3 slow. So the size of a set of slots is an unknown that obeys the laws of sizes."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import z3

from hammer2_proofs.interpreter.circuit import FALSE, Condition, atom, both, either, implies, same, term
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_spec.vocabulary import MAXCLUSTER


class Sized(NamedTuple):
    """A set, as one condition for each slot, and its size."""

    elements: Sequence[Condition]
    size: z3.ArithRef


def real_size(elements: Sequence[Condition]) -> z3.ArithRef:
    """Return the number of the conditions that hold."""
    return z3.Sum([z3.If(term(each), 1, 0) for each in elements])


def laws(new: Sized, others: Sequence[Sized], masters: Sized) -> Iterator[Condition]:
    """Yield the laws that relate a set to the earlier ones."""
    yield both(atom(new.size >= 0), atom(new.size <= MAXCLUSTER), same(atom(new.size >= 1), either(*new.elements)))
    for other in others:
        is_part, is_whole = _is_part(new, other), _is_part(other, new)
        at_most, at_least = atom(new.size <= other.size), atom(other.size <= new.size)
        yield implies(is_part, both(at_most, same(at_least, is_whole)))
        yield implies(is_whole, both(at_least, same(at_most, is_part)))
        are_large = both(_is_part(new, masters), _is_part(other, masters), atom(new.size + other.size > masters.size))
        yield implies(are_large, either(*map(both, new.elements, other.elements, strict=True)))


def _is_part(one: Sized, other: Sized) -> Condition:
    return both(*map(implies, one.elements, other.elements, strict=True))


def a_law_is_broken() -> Condition:
    """Return the condition that the real sizes of some sets of slots break a law."""
    unknowns = Unknowns()
    sets = [[unknowns.bit() for _ in range(MAXCLUSTER)] for _ in range(3)]
    one, other, masters = (Sized(each, real_size(each)) for each in sets)
    return -both(*laws(one, [other], masters))


class Sizes:
    """The sets whose sizes have been taken. A counterexample must also meet the ``definitions``."""

    def __init__(self, masters: dict[int, Condition]) -> None:
        self.laws: list[Condition] = []
        self.definitions: list[Condition] = []
        self._sets: dict[tuple[Condition, ...], Sized] = {}
        self.of(masters)

    def of(self, elements: dict[int, Condition]) -> z3.ArithRef:
        """Return the size of a set of slots."""
        key = tuple(elements.get(slot, FALSE) for slot in range(MAXCLUSTER))
        if key not in self._sets:
            new, others = Sized(key, z3.Int(f"size{len(self._sets)}")), [*self._sets.values()]
            self.laws += laws(new, others, others[0] if others else new)
            self.definitions.append(atom(new.size == real_size(key)))
            self._sets[key] = new
        return self._sets[key].size
