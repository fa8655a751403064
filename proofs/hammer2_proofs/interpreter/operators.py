"""The unary and binary operators."""

import operator
from collections.abc import Callable
from functools import partial
from typing import Any, Final

import z3

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.circuit import FALSE, Condition, atom, both, either, same
from hammer2_proofs.interpreter.comparisons import aligned
from hammer2_proofs.interpreter.containers import Containers
from hammer2_proofs.interpreter.values import (
    NUMBERS,
    SETS,
    Bytes,
    Collection,
    Items,
    Number,
    Value,
    Word,
    cells_of,
    guarded,
    kind_of,
    new_list,
    options,
    term_of,
)

type Operator = Callable[[Any, Any], Any]

ON_BITS: Final[dict[Operator, Callable[[Condition, Condition], Condition]]] = {
    operator.or_: either,
    operator.and_: both,
    operator.xor: lambda one, other: -same(one, other),
}
ON_SETS: Final = (*ON_BITS, operator.sub)


class Operators(Containers):
    """The layer of arithmetic."""

    def operate(self, function: Operator, one: Value, other: Value) -> Value:
        """Return the result of a binary operator."""
        kinds, other_kinds = ({kind_of(leaf) for _, leaf in options(each)} for each in (one, other))
        if function in ON_SETS and len(kinds) == 1 and kinds | other_kinds <= {*SETS}:
            return self.set_of(self.combine(function, self.items(one), self.items(other)), *kinds)
        if function in ON_BITS and Word in kinds | other_kinds and bool not in kinds & other_kinds:
            cases = options(one), options(other)
            if all(isinstance(leaf, (int, Word)) for side in cases for _, leaf in side):
                return Word([*map(ON_BITS[function], *aligned(*map(_as_word, cases)), strict=True)])
        return self.each(partial(self._operate, function), one, other)

    def combine(self, function: Operator, one: Items, other: Items) -> Items:
        """Return the items of a union, an intersection or a difference."""
        if function is operator.or_:
            return one + other
        found = self.filtered(one, other, is_among=function is operator.and_)
        return found + self.filtered(other, one, is_among=False) if function is operator.xor else found

    def update(self, function: Operator, target: Collection, other: Items) -> None:
        """Change a set as an augmented assignment does."""
        if function is operator.or_:
            self.insert(target, other)
        elif function is operator.sub:
            self.discard(target, other)
        else:
            old = self.items(target)
            added = self.filtered(other, old, is_among=False) if function is operator.xor else []
            self.discard(target, self.filtered(old, other, is_among=function is operator.xor))
            self.insert(target, added)

    def extend(self, target: Collection, source: Value) -> None:
        """Append the items of a value to a list."""
        target.entries = target.entries + guarded(self.changing(target), self.items(source))
        target.is_ordered &= self.is_ordered(source)

    def in_place(self, function: Operator, old: Value, operand: Value) -> Value:
        """Return the value that an augmented assignment stores."""

        def of_leaf(leaf: Value) -> Value:
            if kind_of(leaf) is list and function is operator.add:
                self.extend(leaf, operand)
            elif kind_of(leaf) is set and function in ON_SETS:
                for when, other in options(operand):
                    self.refuse_if(FALSE if kind_of(other) in SETS else when, f"a set and {self.described(other)}")
                self.update(function, leaf, self.items(operand))
            elif kind_of(leaf) in (list, dict, bytearray):
                self.refuse(f"this augmented assignment to {self.described(leaf)}")
            else:
                return self.operate(function, leaf, operand)
            return leaf

        if all(isinstance(leaf, NUMBERS) for _, leaf in options(old)):
            return self.operate(function, old, operand)
        return self.each(of_leaf, old)

    def _operate(self, function: Operator, one: Value, other: Value) -> Value:
        if isinstance(one, int) and isinstance(other, int):
            return self._on_constants(function, one, other)
        if isinstance(one, NUMBERS) and isinstance(other, NUMBERS):
            return self._on_numbers(function, one, other)
        kind = tuple if isinstance(one, tuple) else kind_of(one)
        if function in ON_SETS and kind in SETS and kind_of(other) in SETS:
            return self.operate(function, one, other)
        if function is operator.add and kind is list and kind_of(other) is list:
            is_ordered = self.is_ordered(one) and self.is_ordered(other)
            return self.new(new_list(self.items(one) + self.items(other), is_ordered=is_ordered))
        if function is operator.add and kind in (tuple, bytes, bytearray) and issubclass(kind_of(other), kind):
            return self._from_cells(kind, cells_of(one) + cells_of(other))
        if function is operator.mul and kind in (list, tuple, bytes, bytearray) and isinstance(other, NUMBERS):
            return self.each(partial(self._repeat, kind), self.as_tuple(one), self.small(other))
        if (one is None or other is None) and kind not in (str, bytes, bytearray):
            self.fail(f"TypeError: {function.__name__} of {self.described(one)} and {self.described(other)}")
        return self.refuse(f"{function.__name__} of {self.described(one)} and {self.described(other)}")

    def _repeat(self, kind: type, cells: tuple[Value, ...], times: int) -> Value:
        self.require_length(max(len(cells), 1) * abs(times))
        return self._from_cells(kind, [*cells] * times)

    def _from_cells(self, kind: type, cells: list[Value]) -> Value:
        self.require_length(len(cells))
        if kind is tuple:
            return tuple(cells)
        return self.new(new_list(self.items(tuple(cells))) if kind is list else Bytes(cells, kind))

    def _on_constants(self, function: Operator, one: int, other: int) -> Value:
        if function is operator.pow and other < 0:
            self.refuse("a negative power")
        if function not in (operator.pow, operator.lshift) or other <= limits.BITS:
            result = self.natively(function, one, other)
            if result.bit_length() <= limits.BITS:
                return result
        return self.refuse(f"a number of more than {limits.BITS} bits")

    def _on_numbers(self, function: Operator, one: Value, other: Value) -> Value:
        self.spend(20)
        if function in (operator.add, operator.sub):
            return Number(function(term_of(one), term_of(other)))
        if function in ON_BITS and Number not in (type(one), type(other)):
            return self.operate(function, one, other)
        if isinstance(one, int) and (function in ON_BITS or function is operator.mul):
            one, other = other, one
        if not isinstance(other, int):
            use = f"the operator {function.__name__.rstrip('_')} with an unknown right side"
            return self.each(partial(self._operate, function), one, self.small(other, use))
        if function in ON_BITS:
            return self._masked(function, one, int(other))
        if function is operator.mul:
            return Number(term_of(one) * int(other))
        if function in (operator.lshift, operator.rshift):
            factor = self._on_constants(operator.lshift, 1, other)
            if isinstance(one, Word):
                is_left = function is operator.lshift
                return Word([FALSE] * other + one.bits if is_left else one.bits[other:] or one.bits[-1:])
            return self._on_numbers(operator.mul if function is operator.lshift else operator.floordiv, one, factor)
        if function is operator.pow or other < 0:
            self.refuse("a power of an unknown number, or its division by a negative one")
        if other == 0:
            self.fail("ZeroDivisionError")
        # For a positive divisor, z3 rounds as Python does.
        return Number(term_of(one) / int(other) if function is operator.floordiv else term_of(one) % int(other))

    def _masked(self, function: Operator, number: Number, mask: int) -> Value:
        """Return a bitwise operation on an unbounded number and a constant."""
        if function is not operator.and_:
            common = term_of(self._masked(operator.and_, number, mask))
            return Number(number.term + mask - (common if function is operator.or_ else 2 * common))
        if mask < 0:
            return Number(number.term - term_of(self._masked(operator.and_, number, ~mask)))
        if mask > 0xFF and not mask & (mask + 1):
            return Number(number.term % (mask + 1))
        # One division, and then subtractions. With a division for each bit, z3 may not see that equal numbers agree.
        bits, rest = [FALSE], number.term % (1 << mask.bit_length())
        for place in reversed(range(mask.bit_length())):
            is_set = rest >= 1 << place
            bits.insert(0, atom(is_set) if mask >> place & 1 else FALSE)
            rest = z3.If(is_set, rest - (1 << place), rest)
        return Word(bits)

    def invert(self, value: Value) -> Value:
        """Return ``~value``."""

        def of_leaf(leaf: Value) -> Value:
            return (
                Word([-bit for bit in leaf.bits]) if isinstance(leaf, Word) else self._operate(operator.sub, -1, leaf)
            )

        return self.each(of_leaf, value)


def _as_word(cases: Items) -> Word:
    """Return a choice among words and constants as one word."""
    conditions = [when for when, _ in cases]
    columns = zip(*aligned(*[leaf for _, leaf in cases]), strict=True)
    return Word(
        [bits[0] if len({*bits}) == 1 else either(*map(both, conditions, bits, strict=True)) for bits in columns]
    )
