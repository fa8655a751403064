"""Lemmas on the sizes of sets, such as "two quorums meet". Without them, z3 would try each subset of the nodes.

A set is one condition for each slot. The lemmas hold for any conditions, so adding them excludes no run.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import combinations, product
from typing import Any

from hammer2_proofs.interpreter.circuit import Condition, both, either, implies
from hammer2_proofs.interpreter.messages import Counters, Messages
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_proofs.interpreter.values import Value, at_least, kind_of
from hammer2_proofs.theorem import theorem

type Slots = Sequence[Condition]


def is_part(part: Slots, whole: Slots) -> Condition:
    """Return whether one set is a subset of another."""
    return both(*map(implies, part, whole, strict=True))


def a_part_is_no_larger(part: Slots, whole: Slots) -> Condition:
    """Return the lemma by which a quorum stays one."""
    return implies(is_part(part, whole), both(*map(implies, at_least(part), at_least(whole), strict=True)))


def large_parts_meet(one: Slots, other: Slots, masters: Slots) -> Condition:
    """Return the lemma that two sets of masters which are together larger than all have a common element."""
    mine, theirs, all_sizes = at_least(one), at_least(other), at_least(masters)
    sizes = product(range(1, len(masters) + 1), repeat=2)
    fit = [implies(both(mine[i], theirs[j]), all_sizes[min(i + j, len(masters) + 1)]) for i, j in sizes]
    are_apart = both(is_part(one, masters), is_part(other, masters), -either(*map(both, one, other, strict=True)))
    return implies(are_apart, both(*fit))


class Counting(Messages):
    """An interpreter that notes the sets of slots whose size it takes."""

    def __init__(self, stubs: Mapping[Any, Callable[..., Value]], counters: Counters, slots: int) -> None:
        super().__init__(stubs, counters)
        self._slots = slots
        self.of_the_theorem: dict[Slots, None] = {}
        self._of_the_port: dict[Slots, None] = {}

    def length(self, leaf: Value) -> Value:
        """Return ``len(leaf)``."""
        if kind_of(leaf) in (set, dict) and len(leaf.entries) == self._slots:
            counted = self.of_the_theorem if self.frame.file == theorem.__file__ else self._of_the_port
            counted[tuple(when for when, _ in leaf.entries)] = None
        return super().length(leaf)

    def lemmas(self, masters: Slots) -> Iterator[Condition]:
        """Relate the sets that the theorem has counted to each other, and to those that the port has counted."""
        pairs = [*combinations(self.of_the_theorem, 2)]
        for one, other in pairs:
            yield large_parts_meet(one, other, masters)
        for one, other in [*pairs, *product(self.of_the_theorem, self._of_the_port)]:
            yield both(a_part_is_no_larger(one, other), a_part_is_no_larger(other, one))


def a_lemma_fails(slots: int) -> Condition:
    """Return the condition that a lemma is false of any three sets. The proof shows that it cannot hold."""
    unknowns = Unknowns()
    one, other, masters = ([unknowns.bit() for _ in range(slots)] for _ in range(3))
    return -both(a_part_is_no_larger(one, other), large_parts_meet(one, other, masters))
