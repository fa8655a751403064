"""Count slots in a form that z3 can reason about quickly.

Comparing two sums of eight conditions takes z3 hundreds of cases. Each count therefore becomes a variable, and the
solver is given the laws that relate the variables. The laws are proof obligations themselves.
"""

from collections.abc import Sequence
from itertools import permutations
from typing import NamedTuple

import z3

from hammer2_proofs.smt.lift import DECLINED
from hammer2_proofs.smt.values import Number, Truth, conjunction, count, disjunction, is_truth, negation
from hammer2_spec.vocabulary import MAXCLUSTER


class Count(NamedTuple):
    """A set of slots and its size."""

    members: Sequence[Truth]
    size: Number


class Counts:
    """A stand-in for the specification's ``count``. The same conditions, in any order, get the same variable."""

    def __init__(self, size: int = MAXCLUSTER) -> None:
        """Stand in for the sets of so many slots, of which the laws are proved."""
        self._size = size
        self.known: dict[tuple[int, ...], Count] = {}

    def __call__(self, members: Sequence[Truth]) -> Number:
        """Return the variable for the number of conditions that hold."""
        if not (isinstance(members, tuple) and len(members) == self._size and all(map(is_truth, members))):
            return DECLINED
        key = tuple(sorted(-1 - member if isinstance(member, bool) else member.get_id() for member in members))
        return self.known.setdefault(key, Count(members, z3.Int(f"count{len(self.known)}"))).size

    def definitions(self) -> Truth:
        """Equate each variable with its sum."""
        return conjunction(*(counted.size == count([*counted.members]) for counted in self.known.values()))


def laws(counts: Sequence[Count]) -> Truth:
    """State that only an empty set has size 0, that a subset is no larger, and that a proper subset is smaller."""
    outside = [list(map(negation, counted.members)) for counted in counts]
    pairs = list(permutations(range(len(counts)), 2))
    exceeds = {(a, b): disjunction(*map(conjunction, counts[a].members, outside[b], strict=True)) for a, b in pairs}
    at_most = {(a, b): counts[a].size <= counts[b].size for a, b in pairs}
    return conjunction(
        *(
            conjunction(
                counted.size >= 0,
                counted.size <= len(counted.members),
                (counted.size > 0) == disjunction(*counted.members),
            )
            for counted in counts
        ),
        *(disjunction(exceeds[pair], at_most[pair]) for pair in pairs),
        *(disjunction(exceeds[a, b], negation(exceeds[b, a]), negation(at_most[b, a])) for a, b in pairs),
    )
