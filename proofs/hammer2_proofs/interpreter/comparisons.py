"""Truth, comparisons, and the items that a loop gets: all the ways to look at a value without changing it."""

import operator
from collections.abc import Callable
from dataclasses import fields
from enum import Enum, EnumType
from functools import partial
from itertools import zip_longest
from typing import Any, Final

from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, atom, both, either, implies, same
from hammer2_proofs.interpreter.classes import is_plain
from hammer2_proofs.interpreter.runs import SET_ORDER, Runs
from hammer2_proofs.interpreter.values import (
    CONSTANT,
    NUMBERS,
    SETS,
    Bytes,
    Collection,
    Items,
    Number,
    Unusable,
    Value,
    View,
    Word,
    any_of,
    at_least,
    cells_of,
    count,
    distinct_columns,
    guarded,
    has_identity,
    identity,
    is_object,
    is_prefix,
    kind_of,
    leaves,
    merged,
    options,
    term_of,
)

type Relation = Callable[[Any, Any], Any]
"""``operator.eq``, ``le``, ``lt`` or ``is_``."""

FAMILIES: Final = ((tuple,), (bytes, bytearray), SETS, (list,), (dict,), NUMBERS, CONSTANT)
"""Values of different families are never equal."""


class Comparisons(Runs):
    """The layer that reads values."""

    def __init__(self) -> None:
        super().__init__()
        self._atoms: dict[tuple[object, object], tuple[Condition, Value, Value]] = {}

    def described(self, leaf: Value) -> str:
        """Name the class of a leaf for a message."""
        return "int" if isinstance(leaf, (Number, Word)) else kind_of(leaf).__name__

    def usable(self, value: Value) -> Value:
        """Return the content of a variable or a field, and refuse the runs in which it must not be read."""
        if any(type(leaf) is Unusable for _, leaf in options(value)):
            return self.each(lambda leaf: self.refuse(leaf.cause) if type(leaf) is Unusable else leaf, value)
        return value

    def truth(self, value: Value) -> Condition:
        """Return ``bool(value)``."""
        return self.holds_of(self._truth, value)

    def _truth(self, leaf: Value) -> Condition:
        if isinstance(leaf, (CONSTANT, tuple)):
            return TRUE if leaf else FALSE
        if isinstance(leaf, (Collection, View)):
            return any_of(self.items(leaf))
        if isinstance(leaf, Number):
            return -self._compare_numbers(operator.eq, leaf, 0)
        if isinstance(leaf, Word):
            return either(*leaf.bits)
        if isinstance(leaf, Bytes):
            return TRUE if leaf.cells else FALSE
        return TRUE if is_object(leaf) and is_plain(type(leaf)) else self.refuse(f"the truth of {self.described(leaf)}")

    def items(self, value: Value) -> Items:
        """Return what a loop over a value gets, in an order that holds only if ``is_ordered``."""
        cases = [case for when, leaf in options(value) for case in self.under(when, self._items, leaf)]
        return [item for when, items in cases for item in (items if when == TRUE else guarded(when, items))]

    def _items(self, leaf: Value) -> Items:
        if isinstance(leaf, View):
            pairs = zip(self._items(leaf.owner), leaf.owner.values, strict=True)
            return [(when, {"keys": key, "values": item}.get(leaf.name, (key, item))) for (when, key), item in pairs]
        if isinstance(leaf, Collection):
            for watch in self._watches:
                watch.read.add(id(leaf))
            self.require_length(len(leaf.entries))
            return leaf.entries
        if isinstance(leaf, range):
            self.require_length(abs((leaf.stop - leaf.start) // leaf.step))
        if isinstance(leaf, (tuple, range, bytes, Bytes, EnumType)):
            return [(TRUE, item) for item in cells_of(leaf)]
        if leaf is None or isinstance(leaf, NUMBERS):
            self.fail(f"TypeError: {self.described(leaf)} has no items")
        return self.refuse(f"the items of {self.described(leaf)}")

    def is_ordered(self, value: Value) -> bool:
        """Return whether CPython's order of the items is known."""
        owners = [leaf.owner if isinstance(leaf, View) else leaf for _, leaf in options(value)]
        return all(not isinstance(each, Collection) or each.is_ordered or len(each.entries) < 2 for each in owners)

    def sequence(self, leaf: Value) -> Items:
        """Return the items by their index, so that only the last ones can be absent."""
        items = self.items(leaf)
        conditions = [when for when, _ in items]
        if not self.is_ordered(leaf):
            self.refuse_if(at_least(conditions)[2] if items else FALSE, SET_ORDER)
        if is_prefix(conditions):
            return items
        self.spend(len(items) ** 3)
        return self.placed([(when, count(conditions[:place]), item) for place, (when, item) in enumerate(items)])

    def placed(self, items: list[tuple[Condition, Value, Value]]) -> Items:
        """Return a sequence from the condition, the index and the value of each item."""
        cases: list[Items] = [[] for _ in items]
        for when, index, item in items:
            for also, place in guarded(when, options(index)):
                cases[place].append((also, item))
        found, present = [], TRUE
        for candidates in filter(None, cases):
            present = both(present, any_of(candidates))
            found.append((present, merged(candidates)))
        return found

    def compare(self, relation: Relation, one: Value, other: Value) -> Condition:
        """Return ``one is other``, ``one == other``, ``one <= other`` or ``one < other``."""
        return self.holds_of(partial(self._compare, relation), one, other)

    def _compare(self, relation: Relation, one: Value, other: Value) -> Condition:
        if relation is operator.is_:
            if not (_is_unique(one) or _is_unique(other)):
                self.refuse(f"the identity of {self.described(one)}; use ==")
            return TRUE if one is other else FALSE
        if isinstance(one, CONSTANT) and isinstance(other, CONSTANT):
            return TRUE if self.natively(relation, one, other) else FALSE
        if isinstance(one, NUMBERS) and isinstance(other, NUMBERS):
            return self._compare_numbers(relation, one, other)
        family, other_family = self._family(one), self._family(other)
        if family != other_family:
            if relation is operator.eq:
                return FALSE
            self.fail(f"TypeError: no order of {self.described(one)} and {self.described(other)}")
        if tuple in family or bytes in family:
            return self._compare_cells(relation, cells_of(one), cells_of(other))
        if set in family:
            is_part = self.is_subset(one, other)
            if relation is operator.le:
                return is_part
            return both(is_part, self.is_subset(other, one) * (1 if relation is operator.eq else -1))
        if relation is operator.eq and list in family:
            pairs = zip_longest(self.sequence(one), self.sequence(other), fillvalue=(FALSE, None))
            return both(*[self._are_equal_entries(*mine, *theirs) for mine, theirs in pairs])
        if relation is operator.eq and is_object(one):
            return self._are_equal_objects(one, other)
        return self.refuse(f"this comparison of {self.described(one)} and {self.described(other)}")

    def _family(self, leaf: Value) -> tuple[type, ...]:
        if is_object(leaf) and is_plain(type(leaf)):
            return (object,)
        kind = kind_of(leaf)
        for family in FAMILIES:
            if issubclass(kind, family):
                return family
        return self.refuse(f"a comparison of {self.described(leaf)}")

    def _are_equal_entries(self, when: Condition, item: Value, also: Condition, other: Value) -> Condition:
        return either(both(-when, -also), self.provided(both(when, also), self.compare, operator.eq, item, other))

    def _are_equal_objects(self, one: Value, other: Value) -> Condition:
        if one is other or type(one) is not type(other) or "__eq__" not in vars(type(one)):
            return TRUE if one is other else FALSE
        names = [each.name for each in fields(one) if each.compare]
        rows = [[self.usable(vars(each)[name]) for name in names] for each in (one, other)]
        return self._compare_cells(operator.eq, *rows)

    def _compare_cells(self, relation: Relation, one: list[Value], other: list[Value]) -> Condition:
        """The first unequal pair decides. A pair that was equal before is equal again."""
        self.require_length(len(one))
        equal, decided = TRUE, FALSE
        for mine, theirs in distinct_columns(one, other).cells.values():
            if mine is not theirs:
                is_equal = self.provided(equal, self.compare, operator.eq, mine, theirs)
                if relation is not operator.eq:
                    is_less = self.provided(both(equal, -is_equal), self.compare, relation, mine, theirs)
                    decided = either(decided, is_less)
                equal = is_equal
        return either(decided, equal) if relation(len(one), len(other)) else decided

    def _compare_numbers(self, relation: Relation, one: Value, other: Value) -> Condition:
        if relation is operator.lt:
            return -self._is_at_most(other, one)
        if relation is operator.le:
            return self._is_at_most(one, other)
        if Number in (type(one), type(other)):
            return both(self._is_at_most(one, other), self._is_at_most(other, one))
        return both(*map(same, *aligned(one, other), strict=True))

    def _is_at_most(self, one: Value, other: Value) -> Condition:
        """This is the only form of a comparison, so that z3 gets few atoms."""
        key = identity(one), identity(other)
        if key[0] == key[1]:
            return TRUE
        if key not in self._atoms:
            self.spend(20)
            self._atoms[key] = atom(term_of(one) <= term_of(other)), one, other
        return self._atoms[key][0]

    def is_identical(self, one: Value, other: Value) -> Condition:
        """Return the condition that nothing in the dialect can tell two values apart."""

        def of_leaves(mine: Value, theirs: Value) -> Condition:
            if _is_unique(mine) or _is_unique(theirs):
                return TRUE if mine is theirs else FALSE
            if isinstance(mine, tuple):
                is_alike = type(mine) is type(theirs) and len(mine) == len(theirs)
                return both(*map(self.is_identical, mine, theirs, strict=True)) if is_alike else FALSE
            return FALSE if is_object(mine) else self._compare(operator.eq, mine, theirs)

        return self.holds_of(of_leaves, one, other)

    def require_key(self, value: Value, *, is_stored: bool) -> None:
        """Refuse what cannot be hashed. A stored key is no bool, because equal keys must be interchangeable."""
        for when, leaf in options(value):
            if type(leaf) is tuple or (is_object(leaf) and not has_identity(leaf) and is_plain(type(leaf))):
                for item in leaf if isinstance(leaf, tuple) else vars(leaf).values():
                    self.under(when, partial(self.require_key, is_stored=is_stored), item)
            elif not isinstance(leaf, (Number, Word, CONSTANT)) or (is_stored and type(leaf) is bool):
                self.refuse_if(when, f"{self.described(leaf)} in a set, or as a key")

    def membership(self, items: Items) -> Callable[[Value], Condition]:
        """Return the test whether a value equals one of these items."""
        constants: dict[Value, Condition] = {}
        others = []
        self.spend(len(items) // 4)
        for when, item in items:
            if isinstance(item, CONSTANT):
                constants[item] = either(constants[item], when) if item in constants else when
            else:
                others.append((when, item))

        def has(leaf: Value) -> Condition:
            found, rest = (constants.get(leaf, FALSE), others) if isinstance(leaf, CONSTANT) else (FALSE, items)
            return either(found, *[self.provided(when, self.compare, operator.eq, leaf, item) for when, item in rest])

        return partial(self.holds_of, has)

    def is_subset(self, part: Value, whole: Value) -> Condition:
        """Return whether each item of one container is in another."""
        has = self.membership(self.items(whole))
        return both(*[implies(when, has(item)) for when, item in leaves(self.items(part))])

    def contains(self, container: Value, item: Value) -> Condition:
        """Return ``item in container``."""

        def of_leaf(leaf: Value) -> Condition:
            if isinstance(leaf, (str, bytes, Bytes, type)):
                self.refuse(f"a search in {self.described(leaf)}")
            if isinstance(leaf, range) and leaf.step == 1 and all(isinstance(x, NUMBERS) for _, x in options(item)):
                return both(self.compare(operator.le, leaf.start, item), self.compare(operator.lt, item, leaf.stop))
            if kind_of(leaf) in (dict, *SETS) or (isinstance(leaf, View) and leaf.name != "values"):
                self.require_key(item, is_stored=False)
            return self.membership(self.items(leaf))(item)

        return self.holds_of(of_leaf, container)


def _is_unique(leaf: Value) -> bool:
    """Return whether ``is`` has a meaning for this leaf that does not depend on CPython's caches."""
    is_member = isinstance(leaf, Enum) and not isinstance(leaf, int)
    return leaf is None or type(leaf) is bool or is_member or has_identity(leaf)


def aligned(*numbers: int | Word) -> list[list[Condition]]:
    """Return the bits of words and constants, all of one width."""
    width = max(len(each.bits) if isinstance(each, Word) else each.bit_length() + 1 for each in numbers)
    return [
        each.bits + each.bits[-1:] * (width - len(each.bits))
        if isinstance(each, Word)
        else [TRUE if each >> place & 1 else FALSE for place in range(width)]
        for each in numbers
    ]
