"""Lemmas on the sizes of sets, such as "two quorums meet". Without them, z3 would try each subset of the nodes.

A set is one condition for each slot. The lemmas hold for any conditions, so adding them excludes no run.
"""

from collections.abc import Iterator, Sequence
from itertools import combinations, product
from typing import Final, TypeAlias

from hammer2_proofs.engines.interpreter.circuit import Condition, both, either, implies
from hammer2_proofs.engines.interpreter.unknowns import Unknowns
from hammer2_proofs.engines.interpreter.values import at_least

Slots: TypeAlias = Sequence[Condition]


def is_part(part: Slots, whole: Slots) -> Condition:
    """Return whether one set is a subset of another."""
    return both(*map(implies, part, whole))


def a_part_is_no_larger(part: Slots, whole: Slots) -> Condition:
    """Return the lemma by which a quorum stays one."""
    return implies(is_part(part, whole), both(*map(implies, at_least(part), at_least(whole))))


def large_parts_meet(one: Slots, other: Slots, masters: Slots) -> Condition:
    """Return the lemma that two sets of masters which are together larger than all have a common element."""
    mine, theirs, all_sizes = at_least(one), at_least(other), at_least(masters)
    fit = [implies(both(mine[i], theirs[j]), all_sizes[min(i + j, len(masters) + 1)]) for i, j in _sizes(len(masters))]
    are_apart = both(is_part(one, masters), is_part(other, masters), -either(*map(both, one, other)))
    return implies(are_apart, both(*fit))


def _sizes(slots: int) -> Iterator[tuple[int, int]]:
    return product(range(1, slots + 1), repeat=2)


def lemmas(of_the_theorem: list[Slots], of_the_port: list[Slots], masters: Slots) -> Iterator[Condition]:
    """Relate the sets that the theorem has counted to each other, and to those that the port has counted."""
    for one, other in combinations(of_the_theorem, 2):
        yield large_parts_meet(one, other, masters)
    for one, other in [*combinations(of_the_theorem, 2), *product(of_the_theorem, of_the_port)]:
        yield a_part_is_no_larger(one, other)
        yield a_part_is_no_larger(other, one)


def a_lemma_fails(slots: int) -> Condition:
    """Return the condition that a lemma is false of any three sets. The proof shows that it cannot hold."""
    unknowns = Unknowns()
    one, other, masters = ([unknowns.bit() for _ in range(slots)] for _ in range(3))
    return -both(*lemmas([one, other], [], masters))
