"""Symbolic numbers and flag words. CrossHair would try flag values one by one, so here each bit is a Boolean."""

from collections.abc import Callable, Sequence
from functools import cache
from typing import Any, Final

import z3
from crosshair import NoTracing, SymbolicFactory, realize
from crosshair.libimpl.builtinslib import SymbolicInt

WORD_BITS: Final = 32


class Bits(tuple[Any, ...]):
    """Boolean terms, lowest first.

    Every path needs the same terms, and z3 builds them slowly, so they are cached. They are compared by identity,
    because z3's ``==`` builds another term.
    """

    __slots__ = ()
    __hash__ = object.__hash__

    def __eq__(self, other: object) -> bool:
        return self is other


@cache
def _known_bit(is_set: bool) -> z3.BoolRef:
    return z3.BoolVal(is_set)


@cache
def _unknown_bits(name: str, width: int) -> Bits:
    return Bits(z3.Bool(f"{name}.{k}") for k in range(width))


@cache
def _unknown_number(name: str, low: int, high: int) -> tuple[z3.ArithRef, z3.BoolRef]:
    variable = z3.Int(name)
    return variable, z3.And(variable >= low, variable <= high)


@cache
def _known_bits(number: int) -> Bits:
    return Bits(_known_bit(number >> k & 1 == 1) for k in range(number.bit_length()))


@cache
def _combined(
    operator: Callable[[Any, Any], Any], left: tuple[Bits, bool], right: tuple[Bits, bool]
) -> tuple[Bits, bool]:
    """Apply a bitwise operator. Each number is given as its bits and whether it is negative."""
    words = FlagWord(*left), FlagWord(*right)
    width = max(len(word.bits) for word in words) + 1
    pairs = zip(*(word.padded(width) for word in words), strict=True)
    *bits, sign = (z3.simplify(operator(*pair)) for pair in pairs)
    return Bits(bits), z3.is_true(sign)


@cache
def _value_of(bits: Bits, negative: bool) -> z3.ArithRef:
    above = -(1 << len(bits)) if negative else 0
    return z3.Sum([z3.IntVal(above), *(z3.If(bit, 1 << k, 0) for k, bit in enumerate(bits) if not z3.is_false(bit))])


class FlagWord(SymbolicInt):
    """A number held bit by bit, lowest first. ``&``, ``|``, ``^``, ``~`` and ``<<`` preserve that form."""

    def __init__(self, bits: Sequence[Any], negative: bool = False) -> None:
        self.bits = bits if isinstance(bits, Bits) else Bits(bits)
        self.negative = negative
        """Whether all higher bits are set, as in two's complement."""
        super().__init__(_value_of(self.bits, negative))

    def __copy__(self) -> "FlagWord":
        return self

    def __deepcopy__(self, _memo: object) -> "FlagWord":
        return self

    def padded(self, width: int) -> list[Any]:
        """Return the bits, sign-extended to ``width``."""
        return [*self.bits, *[_known_bit(self.negative)] * (width - len(self.bits))]

    def _with(self, other: object, operator: Callable[[Any, Any], Any]) -> Any:  # noqa: ANN401 - CrossHair has no types
        """Combine bitwise with another number. Values that are not FlagWords are enumerated."""
        with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
            word = other if isinstance(other, FlagWord) else constant(int(realize(other)))
            return FlagWord(*_combined(operator, (self.bits, self.negative), (word.bits, word.negative)))

    def __and__(self, other: object) -> Any:  # noqa: ANN401 - as above
        return self._with(other, z3.And)

    def __or__(self, other: object) -> Any:  # noqa: ANN401 - as above
        return self._with(other, z3.Or)

    def __xor__(self, other: object) -> Any:  # noqa: ANN401 - as above
        return self._with(other, z3.Xor)

    def __invert__(self) -> Any:  # noqa: ANN401 - as above
        return self._with(-1, z3.Xor)

    def __lshift__(self, other: object) -> Any:  # noqa: ANN401 - as above
        with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
            return FlagWord([*[_known_bit(False)] * int(realize(other)), *self.bits], self.negative)

    __rand__ = __and__
    __ror__ = __or__
    __rxor__ = __xor__


def constant(number: int) -> FlagWord:
    """Return a concrete flag word."""
    return FlagWord(_known_bits(number), number < 0)


def flag_word(make: SymbolicFactory, bits: int, name: str) -> Any:  # noqa: ANN401 - as number
    """Return a symbolic flag word of the given width."""
    return FlagWord(_unknown_bits(make.get_suffixed_varname(name), bits))


def number(make: SymbolicFactory, high: int, name: str, low: int = 0) -> Any:  # noqa: ANN401 - behaves as an int
    """Return a symbolic number from ``low`` to ``high``."""
    variable, is_in_range = _unknown_number(make.get_suffixed_varname(name), low, high)
    make.space.add(is_in_range)
    return SymbolicInt(variable)
