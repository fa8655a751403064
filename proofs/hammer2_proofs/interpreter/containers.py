"""Read and change single items of lists, tuples, bytes, sets and dictionaries."""

import operator
from functools import partial

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, both, either
from hammer2_proofs.interpreter.comparisons import Comparisons
from hammer2_proofs.interpreter.values import (
    CONSTANT,
    NUMBERS,
    Bytes,
    Collection,
    Items,
    Number,
    Value,
    Word,
    any_of,
    cells_of,
    choose,
    count,
    guarded,
    identity,
    kind_of,
    leaves,
    merged_cells,
    new_list,
    options,
)

GROWTH = "(growth)"
"""The change to a set whose order does not matter."""
SMALL = range(-1, 17)
"""The values that an unknown number can have where a constant is needed."""


class Containers(Comparisons):
    """The layer of subscripts. Its methods take leaves for the container."""

    def small(self, value: Value, use: str = "an unknown index, length or shift") -> Value:
        """Turn the unknown numbers of a value into choices among constants."""

        def of_leaf(leaf: Value) -> Value:
            if not isinstance(leaf, (Number, Word)):
                return leaf
            cases = [(self.compare(operator.eq, leaf, number), number) for number in SMALL]
            self.refuse_if(-any_of(cases), f"{use} outside {SMALL[0]} to {SMALL[-1]}")
            return self.join(cases)

        return self.each(of_leaf, value)

    def as_tuple(self, value: Value) -> Value:
        """Return ``tuple(value)``, which is a choice among its lengths."""

        def of_leaf(leaf: Value) -> Value:
            items = self.sequence(leaf)
            cells = tuple(item for _, item in items)
            return self.each(lambda length: cells[:length], count([when for when, _ in items]))

        return self.each(of_leaf, value)

    # Sets

    def distinct(self, items: Items) -> Items:
        """Return the elements of a set of these items. Integers come in ascending order."""
        groups: dict[object, tuple[Condition, Value]] = {}
        self.require_length(len(items))
        for when, leaf in leaves(items):
            if type(leaf) is not int:
                self.under(when, partial(self.require_key, is_stored=True), leaf)
            key = (None, leaf) if isinstance(leaf, CONSTANT) and type(leaf) is not bool else identity(leaf)
            groups[key] = either(groups[key][0], when) if key in groups else when, leaf
        found = [*groups.values()]
        if all(isinstance(leaf, int) for _, leaf in found):
            return sorted(found, key=operator.itemgetter(1))
        if sum(not isinstance(leaf, CONSTANT) for _, leaf in found) > limits.UNKNOWN_ELEMENTS:
            self.refuse(f"a set of more than {limits.UNKNOWN_ELEMENTS} unknown values")
        return [
            (self.provided(when, lambda earlier, new: -self.membership(earlier)(new), found[:place], leaf), leaf)
            for place, (when, leaf) in enumerate(found)
        ]

    def set_of(self, items: Items, kind: type = set) -> Value:
        """Return a new set."""
        return self.new(Collection(self.distinct(items), kind, is_ordered=False))

    def filtered(self, items: Items, others: Items, *, is_among: bool) -> Items:
        """Return the items that are among some others, or that are not."""
        has, sign = self.membership(others), 1 if is_among else -1
        return leaves((self.provided(when, lambda leaf: sign * has(leaf), item), item) for when, item in items)

    def insert(self, target: Collection, items: Items) -> None:
        """Add items to a set."""
        added = guarded(self.changing(target, GROWTH), items)
        with self.on_all_paths():
            target.entries = self.distinct(target.entries + added)

    def discard(self, target: Collection, items: Items) -> None:
        """Remove items from a set."""
        removed = guarded(self.changing(target), items)
        with self.on_all_paths():
            target.entries = self.filtered(target.entries, removed, is_among=False)

    # Dictionaries

    def matches(self, table: Collection, key: Value) -> Items:
        """Return the places of the entries that can have a key."""
        self.require_key(key, is_stored=False)
        found = [self.provided(when, self.compare, operator.eq, key, other) for when, other in self.items(table)]
        return [(when, place) for place, when in enumerate(found) if when != FALSE]

    def looked_up(self, table: Collection, key: Value, *default: Value) -> Value:
        """Return the value of a key, or else the default if there is one."""
        cases = [(when, table.values[place]) for when, place in self.matches(table, key)]
        if not default:
            self.fail_if(-any_of(cases), "KeyError")
        return self.join(cases + [(-any_of(cases), each) for each in default])

    def store(self, table: Collection, key: Value, value: Value, when: Condition) -> None:
        """Set the value of a key under a condition. A key that was absent comes last, even if it has an entry."""
        self.require_key(key, is_stored=True)
        places = self.matches(table, key)
        for found, place in places:
            table.values[place] = choose(both(when, found), value, table.values[place])
        if (is_new := both(when, -any_of(places))) != FALSE:
            table.entries = [*table.entries, (is_new, key)]
            table.values.append(value)

    # Subscripts

    def _places(self, items: Items, index: Value) -> Value:
        """Return the place in a sequence that an index means."""
        if not isinstance(index, int):
            if index is None:
                self.fail("TypeError: None is no index")
            self.refuse(f"{self.described(index)} as an index")
        if not -len(items) <= index < len(items):
            self.fail("IndexError")
        self.fail_if(-items[index if index >= 0 else -index - 1][0], "IndexError")
        if index >= 0:
            return index
        return self.each(lambda length: max(length + index, 0), count([when for when, _ in items]))

    def get_item(self, container: Value, index: Value) -> Value:
        """Return ``container[index]``."""
        kind = kind_of(container)
        if kind is dict:
            return self.looked_up(container, index)
        if container is None or isinstance(container, NUMBERS) or kind is set:
            self.fail(f"TypeError: {self.described(container)} has no subscripts")
        if kind is list:
            return self.each(partial(self._list_item, self.sequence(container)), self.small(index))
        if not isinstance(container, (tuple, range, bytes, Bytes)):
            self.refuse(f"a subscript of {self.described(container)}")
        return self.each(partial(self._cell, container), self.small(index))

    def _list_item(self, items: Items, index: Value) -> Value:
        if not isinstance(index, slice):
            return self.each(lambda place: items[place][1], self._places(items, index))
        if index.step is None and (index.start or 0) >= 0 and (index.stop or 0) >= 0:
            return self.new(new_list(items[index]))
        lengths = options(count([when for when, _ in items]))
        slices = [(when, self.natively(operator.getitem, items[:length], index)) for when, length in lengths]
        return self.new(new_list((when, item) for when, found in slices for _, item in found))

    def _cell(self, container: Value, index: Value) -> Value:
        if not isinstance(index, (CONSTANT, slice)):
            self.refuse(f"{self.described(index)} as an index")
        if not isinstance(container, Bytes):
            return self.natively(operator.getitem, container, index)
        found = self.natively(operator.getitem, container.cells, index)
        return self.new(Bytes(found, container.kind)) if isinstance(index, slice) else found

    def set_item(self, container: Value, index: Value, value: Value) -> None:
        """Perform ``container[index] = value``."""
        kind = kind_of(container)
        if kind is dict:
            self.store(container, index, value, self.changing(container))
        elif kind is list:
            container.entries = [*self.sequence(container)]
            places = self.each(partial(self._places, container.entries), self.small(index))
            self.each(partial(self._replace_entry, container, value), places)
        elif kind is bytearray:
            self.each(partial(self._overwrite, container), self.small(index), value)
        elif isinstance(container, (CONSTANT, tuple, Bytes)):
            self.fail(f"TypeError: {self.described(container)} cannot be changed")
        else:
            self.refuse(f"an assignment to a part of {self.described(container)}")

    def _replace_entry(self, target: Collection, value: Value, place: int) -> None:
        present, old = target.entries[place]
        target.entries[place] = present, choose(self.changing(target), value, old)

    def pop(self, target: Collection, index: Value) -> Value:
        """Remove an item from a list, and return it."""

        def take(place: int) -> Value:
            present, item = target.entries[place]
            target.entries[place] = both(present, -self.changing(target)), item
            return item

        items = self.sequence(target)
        target.entries = [*items]
        return self.each(take, self.each(partial(self._places, items), self.small(index)))

    def _overwrite(self, target: Bytes, index: Value, source: Value) -> None:
        if isinstance(index, int):
            place = self.natively(operator.getitem, range(len(target.cells)), index)
            index, cells = slice(place, place + 1), [self.byte(source)]
        elif isinstance(index, slice) and isinstance(source, (bytes, Bytes)):
            cells = cells_of(source)
        else:
            self.refuse("this assignment to a bytearray")
        old = self.natively(operator.getitem, target.cells, index)
        if len(old) != len(cells):
            self.refuse("an assignment that changes the length of a bytearray")
        self.require_length(len(cells))
        when = self.changing(target)
        target.cells[index] = merged_cells([(when, cells), (-when, old)])

    def byte(self, value: Value) -> Value:
        """Return a value as a cell of bytes."""

        def of_leaf(leaf: Value) -> Value:
            if not isinstance(leaf, NUMBERS):
                self.refuse(f"{self.described(leaf)} as a byte")
            is_byte = self.contains(range(256), leaf)
            if is_byte != TRUE:
                self.fail_if(-is_byte, "ValueError: a byte must be in range(0, 256)")
            return int(leaf) if isinstance(leaf, int) else leaf

        return self.each(of_leaf, value)
