"""The values that the plain port has beyond the lifter's dialect: objects with fields, and lists.

None of them is a tuple, so the lifter refuses everything that would tell a tuple from the real object.
"""

from dataclasses import dataclass
from itertools import product

from hammer2_proofs.engines.smt.values import (
    Members,
    Number,
    Truth,
    Unbounded,
    Unliftable,
    Value,
    choose,
    conjunction,
    contains,
    disjunction,
    equal,
    kind,
    negation,
    optional,
)


class Opaque(Unbounded):
    """A value without operators."""

    def operate(self, operator: str, x: Value, y: Value) -> Value:
        """Refuse."""
        del operator, x, y
        raise Unliftable(f"{self!r} used as a condition or an operand")

    def choose(self, condition: Truth, x: Value, y: Value) -> Value:
        """Refuse."""
        del condition
        raise Unliftable(f"{kind(x)} on one path, {kind(y)} on another")


class Reference(Opaque):
    """A pointer to one of several instances."""

    def targets(self) -> list[tuple[Truth, "Instance"]]:
        """Return each instance, with the condition that this points to it. Exactly one condition holds."""
        raise NotImplementedError

    def choose(self, condition: Truth, x: Value, y: Value) -> Value:
        """Return a pointer that depends on the condition."""
        if isinstance(x, Reference) and isinstance(y, Reference):
            return Either(condition, x, y)
        return super().choose(condition, x, y)


@dataclass(frozen=True, eq=False, repr=False)
class Instance(Reference):
    """An instance of a class of structures.py, with the fields that a vote may use."""

    class_name: str
    fields: dict[str, Value]

    def targets(self) -> list[tuple[Truth, "Instance"]]:
        """Return this instance."""
        return [(True, self)]

    def __repr__(self) -> str:
        return f"a {self.class_name}"


@dataclass(frozen=True, eq=False, repr=False)
class Either(Reference):
    """``if_true if condition else if_false``."""

    condition: Truth
    if_true: Reference
    if_false: Reference

    def targets(self) -> list[tuple[Truth, Instance]]:
        """Return the instances of both sides."""
        sides = ((self.condition, self.if_true), (negation(self.condition), self.if_false))
        return [(conjunction(side, when), target) for side, pointer in sides for when, target in pointer.targets()]

    def __repr__(self) -> str:
        return repr(self.if_true)


def is_the_same(x: Value, y: Value) -> Truth:
    """Return ``x == y``, in which pointers are equal if they point to one instance. Only a theorem may ask that."""
    one, other = optional(x), optional(y)
    if not isinstance(one.value, Reference) or not isinstance(other.value, Reference):
        return equal(x, y)
    pairs = product(one.value.targets(), other.value.targets())
    same = disjunction(*(conjunction(when, also) for (when, target), (also, twin) in pairs if target is twin))
    return conjunction(negation(one.none), negation(other.none), same)


@dataclass(frozen=True, eq=False, repr=False)
class Array(Opaque):
    """A list by slot, of which only the first ``length`` entries exist."""

    entries: tuple[Value, ...]
    length: Number

    def items(self) -> list[tuple[Truth, Value]]:
        """Return each entry, with the condition that it exists."""
        return [(slot < self.length, entry) for slot, entry in enumerate(self.entries)]

    def operate(self, operator: str, x: Value, y: Value) -> Value:
        """Support ``in``."""
        if operator == "in":
            return disjunction(*(conjunction(exists, equal(x, entry)) for exists, entry in self.items()))
        return super().operate(operator, x, y)

    def __repr__(self) -> str:
        return "a list"


@dataclass(frozen=True, eq=False, repr=False)
class Sorted(Opaque):
    """The list that ``sorted`` makes of a set."""

    members: Members

    def items(self) -> list[tuple[Truth, Value]]:
        """Return each number in order, with the condition that the list has it."""
        return [(is_member, number) for number, is_member in sorted(self.members.holds.items())]

    def operate(self, operator: str, x: Value, y: Value) -> Value:
        """Support ``in``, and ``==`` with another such list."""
        if operator == "in":
            return contains(self.members, x)
        if operator == "==" and isinstance(x, Sorted) and isinstance(y, Sorted):
            return equal(x.members, y.members)
        return super().operate(operator, x, y)

    def choose(self, condition: Truth, x: Value, y: Value) -> Value:
        """Merge two such lists."""
        if isinstance(x, Sorted) and isinstance(y, Sorted):
            merged = choose(condition, x.members, y.members)
            assert isinstance(merged, Members)  # noqa: S101 - for the type checker
            return Sorted(merged)
        return super().choose(condition, x, y)

    def __repr__(self) -> str:
        return "a sorted list"


@dataclass(frozen=True, eq=False, repr=False)
class Answer(Opaque):
    """A node's answer to a search, which a vote may only compare with another."""

    identity: Value

    def operate(self, operator: str, x: Value, y: Value) -> Value:
        """Support ``==``."""
        if operator == "==" and isinstance(x, Answer) and isinstance(y, Answer):
            return equal(x.identity, y.identity)
        return super().operate(operator, x, y)

    def choose(self, condition: Truth, x: Value, y: Value) -> Value:
        """Merge two answers."""
        if isinstance(x, Answer) and isinstance(y, Answer):
            return Answer(choose(condition, x.identity, y.identity))
        return super().choose(condition, x, y)

    def __repr__(self) -> str:
        return "an answer"
