"""An unbounded sequence of slots: functions of the index, quantifiers and counts.

A bound may be an int or a term. With an int, quantifiers and counts are unrolled, so the same code serves both fixed
and unbounded sizes.
"""

import ast
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from typing import Final, TypeAlias

import z3

from hammer2_proofs.engines.smt import values
from hammer2_proofs.engines.smt.expressions import Here
from hammer2_proofs.engines.smt.lift import Lifter
from hammer2_proofs.engines.smt.values import Number, Truth, Value, conjunction, disjunction, negation
from hammer2_proofs.original.decision.counting import formula
from hammer2_spec.original.decision.configuration import Slot

Kind: TypeAlias = Callable[[Number], Truth]
"""A predicate on slot indices."""

INT, BOOL = z3.IntSort(), z3.BoolSort()
PRESENT: Final = z3.Function("present", INT, BOOL)
TYPE: Final = z3.Function("type", INT, INT)
TID: Final = z3.Function("tid", INT, INT)
ERROR: Final = z3.Function("error", INT, INT)


@cache
def slot(i: Number) -> Slot:
    """Return the symbolic slot at an index."""
    return Slot._make([PRESENT(i), TYPE(i), TID(i), ERROR(i)])


@dataclass(frozen=True, eq=False)
class Slots:
    """A symbolic sequence whose element i is ``slot(i)``, for 0 <= i < length."""

    length: Number


class SlotsLifter(Lifter):
    """A lifter that also supports ``len`` of an unbounded sequence of slots."""

    def value(self, node: ast.expr, here: Here) -> Value:
        """Evaluate an expression, including the length of such a sequence."""
        match node:
            case ast.Call(func=ast.Name() as function, args=[ast.Name(id=name)], keywords=[]):
                slots: object = here.names.get(name)
                if isinstance(slots, Slots) and self.look_up(function, here) is len:
                    return slots.length
        return super().value(node, here)


# Quantifiers. Each has a fresh variable, to avoid capture.


def every(bound: Number, holds: Kind) -> Truth:
    """State that all slots below the bound are of a kind."""
    if isinstance(bound, int):
        return conjunction(*(holds(j) for j in range(bound)))
    j = z3.FreshInt("j")
    return z3.ForAll([j], z3.Implies(z3.And(j >= 0, j < bound), formula(holds(j))))


def some(bound: Number, holds: Kind) -> Truth:
    """State that some slot below the bound is of a kind."""
    if isinstance(bound, int):
        return disjunction(*(holds(j) for j in range(bound)))
    j = z3.FreshInt("j")
    return z3.Exists([j], z3.And(j >= 0, j < bound, formula(holds(j))))


def none(bound: Number, holds: Kind) -> Truth:
    """State that no slot below the bound is of a kind."""
    return every(bound, lambda j: negation(holds(j)))


def implies(condition: Truth, conclusion: Truth) -> Truth:
    """Return the implication."""
    return disjunction(negation(condition), conclusion)


def at(bound: Number, i: Number, holds: Kind) -> Truth:
    """State that i is below the bound and of a kind."""
    if isinstance(bound, int):
        return disjunction(*(conjunction(i == j, holds(j)) for j in range(bound)))
    return conjunction(i >= 0, i < bound, holds(i))


def first(bound: Number, kind: Kind, i: Number) -> Truth:
    """State that i is the first slot of a kind below the bound."""
    return at(bound, i, lambda i: conjunction(kind(i), every(bound, lambda j: implies(kind(j), i <= j))))


def last(bound: Number, kind: Kind, i: Number) -> Truth:
    """State that i is the last slot of a kind below the bound."""
    return at(bound, i, lambda i: conjunction(kind(i), every(bound, lambda j: implies(kind(j), j <= i))))


@dataclass(frozen=True, eq=False)
class Count:
    """The number of slots of a kind below a bound. The kind may have one parameter, a tid."""

    name: str
    holds: Callable[..., Truth]
    """Takes an index and the parameter, if there is one."""
    depends: bool = False
    opaque: bool = False
    """Whether it is never unrolled, so that the proof holds for any function."""

    @property
    def function(self) -> z3.FuncDeclRef:
        """The function symbol of the count."""
        return z3.Function(self.name, *([INT, INT] if self.depends else [INT]), INT)

    def before(self, bound: Number, *of: Number) -> Number:
        """Return the count of the slots below the bound."""
        if isinstance(bound, int) and not self.opaque:
            return values.count([self.holds(j, *of) for j in range(bound)])
        return self.function(bound, *of)

    def for_all(self, bound: Number, says: Callable[..., Truth]) -> Truth:
        """Quantify a statement about the count over its parameter."""
        if not self.depends:
            return says()
        t = z3.FreshInt("t")
        patterns = [] if isinstance(bound, int) else [self.function(bound, t)]
        return z3.ForAll([t], formula(says(t)), patterns=patterns)

    def step(self, i: z3.ArithRef) -> Truth:
        """Return the recursive case of the count's definition. ``before`` has the base case."""
        return self.for_all(
            i + 1, lambda *of: self.before(i + 1, *of) == self.before(i, *of) + z3.If(self.holds(i, *of), 1, 0)
        )
