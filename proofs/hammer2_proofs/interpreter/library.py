"""The built-in functions, and the methods of containers."""

import operator
from collections.abc import Callable
from functools import partial, reduce
from typing import Final

from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, both, either
from hammer2_proofs.interpreter.operators import Operators
from hammer2_proofs.interpreter.runs import SET_ORDER
from hammer2_proofs.interpreter.values import (
    NUMBERS,
    SETS,
    Bytes,
    Collection,
    Items,
    Value,
    View,
    any_of,
    boolean,
    cells_of,
    choose,
    count,
    guarded,
    is_number,
    kind_of,
    leaves,
    new_list,
    options,
)

COMBINING: Final = {
    "union": operator.or_,
    "intersection": operator.and_,
    "difference": operator.sub,
    "symmetric_difference": operator.xor,
}
UPDATING: Final = {"update": operator.or_, "intersection_update": operator.and_, "difference_update": operator.sub}


class Library(Operators):
    """The layer of CPython's own functions. A ``key`` is a native function of values."""

    def builtin(self, name: str, arguments: list[Value], keywords: dict[str, Value]) -> Value:
        """Call a built-in function."""
        match name, arguments, sorted(keywords):
            case "bool", [value], []:
                return boolean(self.truth(value))
            case "int", [value], []:
                return self.each(self._integer, value)
            case "abs", [value], []:
                number = self.each(self._integer, value)
                return choose(self.compare(operator.lt, number, 0), self.operate(operator.sub, 0, number), number)
            case "len", [value], []:
                return self.each(self.length, value)
            case "range", [_] | [_, _] | [_, _, _], []:
                bounds = [self.small(self.each(self._integer, each)) for each in arguments]
                return self.each(partial(self.natively, range), *bounds)
            case "any" | "all", [value], []:
                sign = 1 if name == "any" else -1
                tests = [self.provided(when, lambda x: sign * self.truth(x), item) for when, item in self.items(value)]
                return boolean(sign * either(*tests))
            case "sum", [value, *start], [] if len(start) <= 1:
                return reduce(self._add, self.items(value), self._summand(start[0] if start else 0))
            case ("min" | "max", [value], [] | ["default"] | ["key"] | ["default", "key"]):
                return self._extreme(value, name == "min", keywords)
            case "min" | "max", [_, _, *_], [] | ["key"]:
                return self._extreme(tuple(arguments), name == "min", keywords)
            case "sorted", [value], [] | ["key"] | ["reverse"] | ["key", "reverse"]:
                return self.new(new_list(self._sorted(value, keywords)))
            case "set" | "frozenset", [] | [_], []:
                return self.set_of(self.items(*arguments or [()]), set if name == "set" else frozenset)
            case "list", [] | [_], []:
                [value] = arguments or [()]
                return self.new(new_list(self.items(value), is_ordered=self.is_ordered(value)))
            case "tuple", [] | [_], []:
                return self.as_tuple(*arguments or [()])
            case "dict", [] | [_], []:
                return self.each(self._dictionary, *arguments or [()])
            case "bytes" | "bytearray", [value], []:
                return self.each(partial(self._bytes, bytes if name == "bytes" else bytearray), value)
        return self.refuse(f"this call of {name}")

    def length(self, leaf: Value) -> Value:
        """Return ``len(leaf)``."""
        if isinstance(leaf, (tuple, bytes, Bytes)):
            return len(cells_of(leaf))
        return self._count([when for when, _ in self.items(leaf)])

    def _count(self, conditions: list[Condition]) -> Value:
        self.spend(sum(when != TRUE for when in conditions) * len(conditions))
        return count(conditions)

    def _integer(self, leaf: Value) -> Value:
        if leaf is None:
            self.fail("TypeError: None is no number")
        if not isinstance(leaf, NUMBERS):
            self.refuse(f"{self.described(leaf)} as a number")
        return int(leaf) if isinstance(leaf, int) else leaf

    def _summand(self, value: Value) -> Value:
        self.each(self._integer, value)
        return value

    def _add(self, total: Value, entry: tuple[Condition, Value]) -> Value:
        when, item = entry
        added = self.under(when, lambda: self.operate(operator.add, total, self._summand(item)))
        return self.join([*added, (-when, total)])

    def _bytes(self, kind: type, leaf: Value) -> Value:
        if isinstance(leaf, (bytes, Bytes)):
            self.require_length(len(cells_of(leaf)))
            return self.new(Bytes(cells_of(leaf), kind))
        if isinstance(leaf, int):
            self.require_length(abs(leaf))
            return self._bytes(kind, self.natively(bytes, leaf))
        if isinstance(leaf, NUMBERS):
            return self.each(partial(self._bytes, kind), self.small(leaf))

        def from_cells(cells: tuple[Value, ...]) -> Value:
            checked = {key: self.byte(cell) for key, cell in dict(zip(map(id, cells), cells, strict=True)).items()}
            return self.new(Bytes([checked[id(cell)] for cell in cells], kind))

        return self.each(from_cells, self.as_tuple(leaf))

    def unpacked(self, value: Value, length: int) -> Value:
        """Return the tuple of a value's items, which must be so many."""

        def of_leaf(leaf: Value) -> Value:
            items = self.sequence(leaf)
            if len(items) < length:
                self.fail("ValueError: too few values to unpack")
            is_exact = both(*[when if place < length else -when for place, (when, _) in enumerate(items)])
            self.fail_if(-is_exact, "ValueError: another number of values to unpack")
            return tuple(item for _, item in items[:length])

        return self.each(of_leaf, value)

    def dictionary(self, pairs: Items, *, is_ordered: bool) -> Value:
        """Return a new dictionary. The last value of a key counts, so without an order each key may come only once."""
        table = self.new(Collection([], dict, is_ordered=is_ordered))

        def enter(when: Condition, pair: Value) -> None:
            key, value = self.unpacked(pair, 2)
            if not is_ordered:
                self.refuse_if(any_of(self.matches(table, key)), SET_ORDER)
            self.store(table, key, value, when)

        for when, pair in pairs:
            self.under(when, enter, when, pair)
        return table

    def _dictionary(self, leaf: Value) -> Value:
        pairs = self.items(View(leaf, "items") if kind_of(leaf) is dict else leaf)
        return self.dictionary(pairs, is_ordered=self.is_ordered(leaf))

    # Orders

    def _ranked(self, items: Items, key: Callable[[Value], Value] | None) -> list[tuple[Condition, Value, Value]]:
        """Return the condition, the key and the value of each item."""

        def rank(item: Value) -> Value:
            found = key(item) if key else item
            self._require_total_order(found)
            return found

        with self.watching("a key function that changes something"):
            return [(when, found, item) for when, item in items for _, found in self.under(when, rank, item)]

    def _require_total_order(self, value: Value) -> None:
        for when, leaf in options(value):
            if isinstance(leaf, tuple):
                self.under(when, lambda cells: [*map(self._require_total_order, cells)], leaf)
            elif not isinstance(leaf, (NUMBERS, bytes, Bytes)):
                self.refuse_if(when, f"the order of {self.described(leaf)}")

    def _extreme(self, value: Value, is_min: bool, keywords: dict[str, Value]) -> Value:
        ranked = self._ranked(self.items(value), keywords.get("key"))
        are_numbers = "key" not in keywords and all(is_number(x) for _, _, item in ranked for _, x in options(item))
        found, best, winner = FALSE, None, None
        for when, key, item in ranked:
            pair = (key, best) if is_min else (best, key)
            wins = either(both(when, -found), self.provided(both(when, found), self.compare, operator.lt, *pair))
            best, winner = (key, item) if found == FALSE else choose(wins, (key, item), (best, winner))
            found = either(found, when)
        if not are_numbers and not self.is_ordered(value):
            for when, key, item in ranked:
                self._refuse_a_tie(when, (key, item), (best, winner))
        if "default" in keywords:
            return choose(found, winner, keywords["default"])
        self.fail_if(-found, "ValueError: an empty sequence")
        return winner

    def _refuse_a_tie(self, when: Condition, one: tuple[Value, Value], other: tuple[Value, Value]) -> None:
        is_tie = self.provided(when, self.compare, operator.eq, one[0], other[0])
        self.refuse_if(both(is_tie, -self.provided(is_tie, self.is_identical, one[1], other[1])), SET_ORDER)

    def _sorted(self, value: Value, keywords: dict[str, Value]) -> Items:
        items, is_reversed = self.items(value), keywords.get("reverse", False)
        if type(is_reversed) is not bool:
            self.refuse("a value of reverse that is no constant bool")
        if "key" not in keywords and all(is_number(leaf) and isinstance(leaf, int) for _, leaf in leaves(items)):
            return sorted(leaves(items), key=operator.itemgetter(1), reverse=is_reversed)
        ranked = self._ranked(items, keywords.get("key"))
        self.spend(len(ranked) ** 3)
        before: list[list[Condition]] = [[] for _ in ranked]
        for place, (when, key, item) in enumerate(ranked):
            for earlier, (also, rival, other) in enumerate(ranked[:place]):
                pair = (rival, key) if is_reversed else (key, rival)
                overtakes = self.provided(both(when, also), self.compare, operator.lt, *pair)
                before[earlier].append(overtakes)
                before[place].append(both(also, -overtakes))
                if not self.is_ordered(value):
                    self._refuse_a_tie(both(when, also), (key, item), (rival, other))
        return self.placed([(when, count(ahead), item) for (when, _, item), ahead in zip(ranked, before, strict=True)])

    # Methods

    def method(self, owner: Value, name: str, arguments: list[Value], keywords: dict[str, Value]) -> Value:
        """Call a method of a container or a named tuple."""
        kind = kind_of(owner)
        if name == "_replace" and not arguments and keywords.keys() <= {*owner._fields}:
            return owner._replace(**keywords)
        if name == "sort" and not arguments and keywords.keys() <= {"key", "reverse"}:
            with self.watching("a key function that changes something") as watch:
                copy = new_list(owner.entries, is_ordered=owner.is_ordered)
                items = self._sorted(copy, keywords)
            if id(owner) in watch.read:
                self.refuse("a key function that reads the list which is being sorted")
            self._items(owner)
            when = self.changing(owner)
            owner.entries = guarded(-when, owner.entries) + guarded(when, items)
            owner.is_ordered |= when == TRUE
            return None
        if keywords:
            self.refuse(f"a keyword in this call of {name}")
        if kind in SETS:
            return self._set_method(owner, name, arguments)
        match "tuple" if isinstance(owner, tuple) else kind.__name__, name, arguments:
            case "list", "append", [item]:
                self.extend(owner, (item,))
            case "list", "extend", [source]:
                self.extend(owner, source)
            case "list", "pop", [] | [_]:
                return self.pop(owner, *arguments or [-1])
            case "list" | "dict", "clear", []:
                stays = -self.changing(owner)
                owner.entries = [(both(when, stays), item) for when, item in owner.entries]
            case "list" | "dict" | "bytearray", "copy", []:
                return self.builtin(kind.__name__, [owner], {})
            case "list" | "tuple", "count", [item]:
                items = self.items(owner)
                return self._count([self.provided(when, self.compare, operator.eq, item, x) for when, x in items])
            case "dict", "keys" | "values" | "items", []:
                return View(owner, name)
            case "dict", "get", [key, *default] if len(default) <= 1:
                return self.looked_up(owner, key, *default or [None])
            case "dict", "setdefault", [key, default]:
                self.store(owner, key, self.looked_up(owner, key, default), self.changing(owner))
                return self.looked_up(owner, key, default)
            case _:
                self.refuse(f"this call of {kind.__name__}.{name}")
        return None

    def _set_method(self, owner: Collection, name: str, arguments: list[Value]) -> Value:
        match name, arguments:
            case "add", [item]:
                self.insert(owner, [(TRUE, item)])
            case "discard" | "remove", [item]:
                self.require_key(item, is_stored=False)
                if name == "remove":
                    self.fail_if(-self.contains(owner, item), "KeyError")
                self.discard(owner, [(TRUE, item)])
            case "clear", []:
                owner.entries = guarded(-self.changing(owner), owner.entries)
            case "copy", []:
                return self.set_of(self.items(owner), owner.kind)
            case "issubset", [other]:
                return boolean(self.is_subset(owner, self.set_of(self.items(other))))
            case "issuperset", [other]:
                return boolean(self.is_subset(self.set_of(self.items(other)), owner))
            case "isdisjoint", [other]:
                return boolean(-any_of(self.combine(operator.and_, self.items(owner), self._elements(other))))
            case _, [other] if name in UPDATING:
                self.update(UPDATING[name], owner, self._elements(other))
            case _, [_, *others] if name in COMBINING and not (others and name == "symmetric_difference"):
                items = reduce(
                    partial(self.combine, COMBINING[name]), map(self._elements, arguments), self.items(owner)
                )
                return self.set_of(items, owner.kind)
            case _:
                self.refuse(f"this call of set.{name}")
        return None

    def _elements(self, value: Value) -> Items:
        return self.distinct(self.items(value))
