"""Symbolic values. Objects are real instances, whose fields hold these values.

A *leaf* is a constant, a tuple, an object, or any ``Symbolic`` but a ``Choice``, which is one of several leaves. An
operator takes each pair of leaves in turn, so that CPython itself computes with all constants.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from enum import Enum
from functools import reduce
from itertools import pairwise
from types import BuiltinFunctionType, FunctionType, ModuleType, NoneType
from typing import Any, Final, NamedTuple

import z3

from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, Model, both, either, parts, term

type Value = Any
type Items = list[tuple[Condition, Value]]
"""Values, each with the condition that it is there."""

CONSTANT: Final = (int, str, bytes, NoneType, Enum, range)
CODE: Final = (type, FunctionType, BuiltinFunctionType, ModuleType)
SETS: Final = (set, frozenset)
MOST_NUMBERS: Final = 40
"""A choice among more numbers becomes one term, so that a sum has no exponential size."""


class Symbolic:
    """Code that is not interpreted may store such a value, but cannot look at it."""

    __slots__ = ()

    def __bool__(self) -> bool:
        raise TypeError("a symbolic value is used outside the interpreter")

    def __eq__(self, other: object) -> bool:
        return bool(self)

    def __hash__(self) -> int:
        return id(self)


@dataclass(eq=False, slots=True)
class Choice(Symbolic):
    """One of several leaves. In a run that gets this value and has not ended, exactly one condition holds."""

    options: Items


@dataclass(eq=False, slots=True)
class Number(Symbolic):
    """An integer without a bound. It is never a bool, and the dialect cannot tell an IntEnum from its value."""

    term: z3.ArithRef


@dataclass(eq=False, slots=True)
class Word(Symbolic):
    """Such an integer in two's complement, for flags. Its last bit is the sign."""

    bits: list[Condition]


@dataclass(eq=False, slots=True)
class Bytes(Symbolic):
    """A ``bytes`` or a ``bytearray`` of a known length. The work on it grows with the number of distinct cells."""

    cells: list[Value]
    kind: type


@dataclass(eq=False, slots=True)
class Collection(Symbolic):
    """A list, a set, a frozenset or a dictionary. The present elements of a set, or keys of a dictionary, differ."""

    entries: Items
    kind: type
    values: list[Value] = field(default_factory=list)
    """For each key of a dictionary."""
    is_ordered: bool = True
    """False for a set, and for whatever has been filled in the order of one."""


@dataclass(eq=False, slots=True)
class View(Symbolic):
    """The ``keys``, ``values`` or ``items`` of a dictionary."""

    owner: Collection
    name: str


@dataclass(eq=False, slots=True)
class Method(Symbolic):
    """A function, or the name of a built-in method, with its first argument."""

    owner: Value
    function: FunctionType | str


@dataclass(eq=False, slots=True)
class Unusable(Symbolic):
    """The content of a variable or a field that must not be read."""

    cause: str


NUMBERS: Final = (int, Number, Word)


def options(value: Value) -> Items:
    """Return the leaves of a value, with their conditions."""
    return value.options if type(value) is Choice else [(TRUE, value)]


def takes_its_first(value: Value) -> Condition:
    """Return the condition that a value is its first leaf."""
    (condition, _), *_ = options(value)
    return condition


def takes_its_last(value: Value) -> Condition:
    """Return the condition that a value is its last leaf."""
    *_, (condition, _) = options(value)
    return condition


def leaves(items: Iterable[tuple[Condition, Value]]) -> Items:
    """Replace each choice by its leaves."""
    found = [(both(when, also), leaf) for when, item in items for also, leaf in options(item)]
    return [item for item in found if item[0] != FALSE]


def guarded(condition: Condition, items: Items) -> Items:
    """Return items that are there only under a further condition."""
    return [(present, item) for when, item in items if (present := both(condition, when)) != FALSE]


def any_of(items: Items) -> Condition:
    """Return the condition that there is an item."""
    return either(*[when for when, _ in items])


def identity(leaf: Value) -> object:
    """Return a key that two leaves share only if nothing can tell them apart."""
    if isinstance(leaf, CONSTANT):
        return type(leaf), leaf
    return (Number, leaf.term.get_id()) if type(leaf) is Number else id(leaf)


def merged(cases: Items) -> Value:
    """Return the value of the one case whose condition holds."""
    cases = [case for case in cases if case[0] != FALSE] or cases
    values = [value for _, value in cases]
    first = values[0]
    if all(value is first for value in values):
        return first
    groups: dict[object, Items] = {}
    for when, leaf in leaves(cases):
        groups.setdefault(_shape(leaf), []).append((when, leaf))
    found = [(either(*[when for when, _ in group]), _merged_alike(group)) for group in groups.values()]
    if len(found) <= 1:
        return found[0][1] if found else first
    return fused(Choice(found)) if sum(type(leaf) is Number for _, leaf in found) > MOST_NUMBERS else Choice(found)


def _shape(leaf: Value) -> object:
    """Return a key that leaves share if one leaf can stand for them all. Tuples and bytes are merged cell by cell."""
    if isinstance(leaf, tuple) or kind_of(leaf) is bytes:
        return "cells", kind_of(leaf), len(leaf.cells if type(leaf) is Bytes else leaf)
    return identity(leaf)


def _merged_alike(cases: Items) -> Value:
    first = cases[0][1]
    if all(leaf is first for _, leaf in cases):
        return first
    if isinstance(first, tuple):
        return tuple.__new__(type(first), merged_cells(cases))
    if kind_of(first) is bytes:
        return Bytes(merged_cells([(when, cells_of(leaf)) for when, leaf in cases]), bytes)
    return first


def merged_cells(cases: Items) -> list[Value]:
    """Merge sequences of one length. Places that have the same cells in all cases get the same cell."""
    keys, columns = distinct_columns(*[row for _, row in cases])
    conditions = [when for when, _ in cases]
    cells = {key: merged([*zip(conditions, column, strict=True)]) for key, column in columns.items()}
    return [*map(cells.__getitem__, keys)]


class Columns(NamedTuple):
    """The columns of some rows, in which equal ones count once."""

    keys: list[tuple[int, ...]]
    """One for each place of the shortest row."""
    cells: dict[tuple[int, ...], tuple[Value, ...]]
    """Those of each key, in the order of their first use."""


def distinct_columns(*rows: Sequence[Value]) -> Columns:
    """Group the columns that have the same cells."""
    keys = [*zip(*[map(id, row) for row in rows], strict=False)]
    return Columns(keys, dict(zip(keys, zip(*rows, strict=False), strict=True)))


def fused(value: Value) -> Value:
    """Turn a choice among numbers into one term."""
    if type(value) is not Choice or not all(is_number(leaf) for _, leaf in value.options):
        return value
    *others, (_, last) = value.options
    return Number(reduce(lambda rest, case: z3.If(term(case[0]), term_of(case[1]), rest), others, term_of(last)))


def term_of(leaf: int | Number | Word) -> z3.ArithRef:
    """Return a number as a term."""
    if isinstance(leaf, Word):
        *digits, sign = [z3.If(term(bit), 1 << place, 0) for place, bit in enumerate(leaf.bits)]
        return z3.Sum(*digits, -sign)
    return leaf.term if isinstance(leaf, Number) else z3.IntVal(int(leaf))


def choose(condition: Condition, if_true: Value, if_false: Value) -> Value:
    """Return ``if_true if condition else if_false``."""
    return merged([(condition, if_true), (-condition, if_false)])


def boolean(condition: Condition) -> Value:
    """Return a condition as a ``bool``."""
    return condition == TRUE if abs(condition) == TRUE else Choice([(condition, True), (-condition, False)])


def at_least(conditions: Sequence[Condition]) -> list[Condition]:
    """Return the conditions that at least 0, 1, 2, ... of these hold. The last one is false."""
    if is_prefix(conditions):
        return [TRUE, *conditions, FALSE]
    reached = [TRUE, FALSE]
    for condition in conditions:
        reached = [TRUE, *[either(before, both(condition, less)) for less, before in pairwise(reached)], FALSE]
    return reached


def is_prefix(conditions: Sequence[Condition]) -> bool:
    """Return whether each condition plainly implies the one before it."""
    return all(earlier == later or parts(earlier) <= parts(later) for earlier, later in pairwise(conditions))


def count(conditions: Sequence[Condition]) -> Value:
    """Return how many of these hold."""
    return merged([(both(reached, -more), size) for size, (reached, more) in enumerate(pairwise(at_least(conditions)))])


def new_list(items: Iterable[tuple[Condition, Value]], *, is_ordered: bool = True) -> Collection:
    """Return a list of those items whose conditions hold."""
    return Collection([item for item in items if item[0] != FALSE], list, is_ordered=is_ordered)


def new_set(elements: dict[Any, Condition], kind: type = set) -> Collection:
    """Return a set of those constants whose conditions hold."""
    return Collection([(when, key) for key, when in elements.items() if when != FALSE], kind, is_ordered=False)


def kind_of(leaf: Value) -> type:
    """Return the class of a container, or of any other leaf."""
    return leaf.kind if isinstance(leaf, (Collection, Bytes)) else type(leaf)


def cells_of(leaf: Value) -> list[Value]:
    """Return the items of a tuple, a range or bytes."""
    return [*(leaf.cells if isinstance(leaf, Bytes) else leaf)]


def is_number(leaf: Value) -> bool:
    """Return whether a leaf is an integer, and no bool."""
    return isinstance(leaf, NUMBERS) and type(leaf) is not bool


def is_object(leaf: Value) -> bool:
    """Return whether this is an instance with fields."""
    return not isinstance(leaf, (Symbolic, tuple, *CONSTANT, *CODE)) and hasattr(leaf, "__dict__")


def is_frozen(leaf: Value) -> bool:
    """Return whether this is an instance of a frozen dataclass."""
    return hasattr(leaf, "__dataclass_params__") and leaf.__dataclass_params__.frozen


def has_identity(leaf: Value) -> bool:
    """Return whether it matters who else has this leaf: it can be changed, or it equals only itself."""
    if is_object(leaf):
        return not is_frozen(leaf) or not leaf.__dataclass_params__.eq
    return kind_of(leaf) in (list, set, dict, bytearray)


def adopted(value: Value, seen: dict[int, tuple[Value, Value]]) -> Value:
    """Replace every container that can be reached from a value by a symbolic one. Objects are changed in place."""
    if id(value) in seen:
        return seen[id(value)][1]
    result, kind = value, type(value)
    if isinstance(value, tuple):
        result = tuple.__new__(kind, [adopted(item, seen) for item in value])
    elif kind in (list, dict, *SETS):
        result = Collection([(TRUE, item) for item in value], kind, is_ordered=kind not in SETS)
        result.values = [*value.values()] if kind is dict else []
    elif kind is bytearray:
        result = Bytes([*value], bytearray)
    seen[id(value)] = seen[id(result)] = value, result
    if isinstance(result, Choice):
        result.options = [(when, adopted(leaf, seen)) for when, leaf in result.options]
    elif isinstance(result, Collection):
        result.entries = [(when, adopted(item, seen)) for when, item in result.entries]
        result.values = [adopted(item, seen) for item in result.values]
    elif is_object(result):
        result.__dict__.update({name: adopted(content, seen) for name, content in vars(result).items()})
    return result


def concrete(value: Value, model: Model, seen: dict[int, Value]) -> Value:
    """Return a copy of a value, and of all that it reaches, as ordinary Python values."""
    if id(value) in seen:
        return seen[id(value)]
    result = value
    if isinstance(value, Choice):
        result = concrete(next(leaf for when, leaf in value.options if model.holds(when)), model, seen)
    elif isinstance(value, Number):
        result = model.number(value.term)
    elif isinstance(value, Word):
        result = sum(model.holds(bit) << place for place, bit in enumerate(value.bits))
        result -= model.holds(value.bits[-1]) << len(value.bits)
    elif isinstance(value, tuple):
        result = tuple.__new__(type(value), [concrete(item, model, seen) for item in value])
    elif isinstance(value, Bytes):
        result = value.kind(concrete(cell, model, seen) for cell in value.cells)
    elif isinstance(value, Collection):
        present = [place for place, (when, _) in enumerate(value.entries) if model.holds(when)]
        items = [concrete(value.entries[place][1], model, seen) for place in present]
        if value.kind is dict:
            items = [*zip(items, [concrete(value.values[place], model, seen) for place in present], strict=True)]
        result = value.kind(items)
    elif is_object(value):
        result = seen[id(value)] = object.__new__(type(value))
        result.__dict__.update({name: concrete(content, model, seen) for name, content in vars(value).items()})
    return seen.setdefault(id(value), result)
