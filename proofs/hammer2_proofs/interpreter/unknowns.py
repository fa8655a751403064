"""Make the unknowns of a symbolic argument or state."""

import z3

from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, atom, both
from hammer2_proofs.interpreter.values import Choice, Collection, Number, Value, Word, new_list, new_set


class Unknowns:
    """Two instances make the same unknowns in the same order."""

    def __init__(self) -> None:
        self.bits: list[Condition] = []
        self.numbers: list[Number] = []

    def bit(self) -> Condition:
        """Return any condition."""
        self.bits.append(atom(z3.Bool(f"bit{len(self.bits)}")))
        return self.bits[-1]

    def number(self) -> Number:
        """Return any integer."""
        self.numbers.append(Number(z3.Int(f"number{len(self.numbers)}")))
        return self.numbers[-1]

    def word(self, width: int) -> Word:
        """Return any flags."""
        return Word([*(self.bit() for _ in range(width)), FALSE])

    def one_of(self, *leaves: Value) -> Value:
        """Return any of these leaves."""
        found, rest = [], TRUE
        for leaf in leaves[:-1]:
            bit = self.bit()
            found.append((both(rest, bit), leaf))
            rest = both(rest, -bit)
        return Choice([*found, (rest, leaves[-1])]) if found else leaves[0]

    def subset(self, elements: range) -> Collection:
        """Return any set of these numbers."""
        return new_set({element: self.bit() for element in elements})

    def beginning(self, items: list[Value]) -> Collection:
        """Return a list of the first of these items, of any length."""
        present = [TRUE]
        for _ in items:
            present.append(both(present[-1], self.bit()))
        return new_list(zip(present[1:], items, strict=True))
