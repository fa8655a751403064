"""An abstraction of vote counting for the proofs about the decision.

Sums of many conditions make the proofs slow. ``Counts`` replaces ``votes_at`` with an uninterpreted function of the tid
that obeys three laws of finite sets. The laws are proved here for arbitrary sets, so their consequences hold of real
counts.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import z3

from hammer2_proofs.smt.lift import DECLINED
from hammer2_proofs.smt.obligations import Obligation
from hammer2_proofs.smt.values import (
    Members,
    Number,
    Truth,
    conjunction,
    count,
    disjunction,
    equal,
    is_number,
    is_same_term,
    negation,
)
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType
from hammer2_spec.vote.configuration import Slot


def implies(condition: Truth, then: Truth) -> Truth:
    """Return the implication."""
    return disjunction(negation(condition), then)


def formula(condition: Truth) -> z3.BoolRef:
    """Convert a condition to a z3 term."""
    return z3.BoolVal(condition) if isinstance(condition, bool) else condition


# The laws. A set of slots is one condition per slot, and ``size`` is its abstract cardinality.


def a_set_is_empty_or_has_an_element(elements: Sequence[Truth], size: Number) -> Truth:
    """A size is not negative, and it is at least 1 iff there is an element."""
    return conjunction(size >= 0, equal(size >= 1, disjunction(*elements)))


def a_part_is_no_larger(part: Sequence[Truth], size: Number, whole: Sequence[Truth], whole_size: Number) -> Truth:
    """A subset has at most as many elements."""
    return implies(conjunction(*map(implies, part, whole, strict=True)), size <= whole_size)


def large_parts_overlap(
    one: Sequence[Truth], size: Number, other: Sequence[Truth], other_size: Number, whole: Sequence[Truth]
) -> Truth:
    """Two subsets with more elements together than the whole have one in common."""
    within = conjunction(*map(implies, one, whole, strict=True), *map(implies, other, whole, strict=True))
    return implies(
        conjunction(within, size + other_size > count(list(whole))),
        disjunction(*map(conjunction, one, other, strict=True)),
    )


def laws(slots: int = MAXCLUSTER) -> Iterator[Obligation]:
    """Yield the obligations that the laws hold of real cardinalities."""
    a, b, c = ([z3.Bool(f"{name}{i}") for i in range(slots)] for name in "abc")
    m, n = count(list(a)), count(list(b))
    yield Obligation("a set is empty or has an element", (), a_set_is_empty_or_has_an_element(a, m))
    yield Obligation("a part is no larger than the whole", (), a_part_is_no_larger(a, m, b, n))
    yield Obligation("parts that are large together overlap", (), large_parts_overlap(a, m, b, n, c))


class Tally(NamedTuple):
    """A set of voters, whose count at each tid is an uninterpreted function."""

    slots: Sequence[Slot]
    voters: Members
    size: z3.FuncDeclRef

    def at(self, tid: Number) -> list[Truth]:
        """Return, for each slot, the condition that it votes for this tid."""
        return [conjunction(self.voters.has(i), equal(slot.tid, tid)) for i, slot in enumerate(self.slots)]

    def is_of(self, slots: Sequence[Slot], voters: Members) -> bool:
        """Return whether this tally counts exactly these voters."""
        return len(slots) == len(self.slots) and all(
            is_same_term(mine.tid, its.tid) and is_same_term(self.voters.has(i), voters.has(i))
            for i, (mine, its) in enumerate(zip(self.slots, slots, strict=True))
        )


class Counts:
    """A stub for ``votes_at`` during lifting, and the facts known about its results."""

    def __init__(self) -> None:
        self._tallies: list[Tally] = []

    def votes_at(self, slots: Sequence[Slot], voters: Members, tid: Number) -> Number:
        """Return the abstract count of the voters at a tid, unless a voter has no slot or the tid is no number."""
        if not (voters.holds.keys() <= {*range(len(slots))} and is_number(tid)):
            return DECLINED
        known = [tally for tally in self._tallies if tally.is_of(slots, voters)]
        if not known:
            size = z3.Function(f"votes{len(self._tallies)}", z3.IntSort(), z3.IntSort())
            known.append(Tally(slots, voters, size))
            self._tallies += known
        votes: Number = known[0].size(tid)
        return votes

    def facts(self) -> Iterator[Truth]:
        """Instantiate the laws for the voters at each slot's tid."""
        for tally in self._tallies:
            for slot in tally.slots:
                yield a_set_is_empty_or_has_an_element(tally.at(slot.tid), tally.size(slot.tid))
        for one in self._tallies:
            for other in self._tallies:
                yield from _facts_of_two(one, other)


def _facts_of_two(one: Tally, other: Tally) -> Iterator[Truth]:
    if one is not other:
        for mine in one.slots:
            here = one.at(mine.tid)
            m = one.size(mine.tid)
            yield a_part_is_no_larger(here, m, other.at(mine.tid), other.size(mine.tid))
    if all(is_same_term(mine.type, its.type) for mine, its in zip(one.slots, other.slots, strict=True)):
        masters = [equal(slot.type, PfsType.MASTER) for slot in one.slots]  # both views are of the same nodes
        for i, mine in enumerate(one.slots):
            here = one.at(mine.tid)
            m = one.size(mine.tid)
            for its in other.slots[i + 1 :] if one is other else other.slots:
                yield large_parts_overlap(here, m, other.at(its.tid), other.size(its.tid), masters)
