"""The conditions under which execution reaches a point. When both sides of a branch meet again, its test drops out.

Symbolic execution follows both sides of a branch, and merges their states afterwards. A plain disjunction of their
conditions would grow with every ``if``. So each ``Side`` remembers its opposite and the guard before the branch, and
``union`` replaces two opposite sides by that guard.

A *guard* says how execution can reach a point, and a ``Truth`` is a bool or a z3 formula over the inputs. In the body
of ``if (a) if (b)``, the guard has one side, whose ``test`` is ``b`` and whose ``condition`` is ``a and b``.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import cache
from itertools import count
from typing import Final

from hammer2_proofs.smt.values import Truth, conjunction, disjunction, negation

_SERIALS: Final = count()


@dataclass(eq=False)
class Side:
    """One side of a branch."""

    before: "Guard"
    """The guard under which execution reaches the branch."""
    test: Truth
    """The test of this branch alone, negated for the side on which it fails."""
    condition: Truth
    """The whole condition: that of ``before``, and ``test``."""
    other: "Side | None" = None
    """The opposite side of the same branch."""
    serial: int = field(default_factory=_SERIALS.__next__)
    """The order of creation. A side is newer than all sides in its ``before``."""


type Guard = tuple[Side, ...]
"""Disjoint sides, oldest first. Execution is on one of them."""

ALWAYS: Final[Guard] = (Side((), test=True, condition=True),)


def condition_of(guard: Guard) -> Truth:
    """Return the condition on the inputs."""
    return disjunction(*(side.condition for side in guard))


def split(guard: Guard, test: Truth) -> tuple[Guard, Guard]:
    """Return the guards with and without a test."""
    yes, no = (Side(guard, branch, conjunction(condition_of(guard), branch)) for branch in (test, negation(test)))
    yes.other, no.other = no, yes
    return (yes,), (no,)


def union(guards: Iterable[Guard]) -> Guard:
    """Join disjoint guards."""
    ahead = [side for guard in guards for side in guard]
    sides = set[Side]()
    while ahead:
        side = ahead.pop()
        if side.other in sides:
            sides.remove(side.other)
            ahead += side.before
        else:
            sides.add(side)
    return tuple(sorted(sides, key=lambda side: side.serial))


def distinctions(guards: Sequence[Guard]) -> list[Truth]:
    """Return conditions that tell disjoint guards apart, without the tests that all of them share.

    Where paths meet, the machine merges each variable into "this value if the first path was taken, else that one".
    The shared tests hold on all these paths, so they would only make each merged value larger.
    """
    # The frontier is an ordered set of the ancestors reached so far. Each path goes through one of them.
    # Go back through the branches, newest first, until one common ancestor is left.
    frontier = dict.fromkeys(guards)
    while len(frontier) > 1:
        newest = max(frontier, key=lambda guard: guard[-1].serial)
        del frontier[newest]
        frontier |= dict.fromkeys(side.before for side in newest)

    @cache
    def relative(guard: Guard) -> Truth:
        """Return the condition for getting from the common ancestor to a guard."""
        return guard in frontier or disjunction(*(conjunction(relative(side.before), side.test) for side in guard))

    return list(map(relative, guards))
