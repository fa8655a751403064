"""The values of a C program, and C's operators on them.

A value maps each alternative to its condition. The conditions are disjoint. An integer is its mathematical value, so
the reference's lifted values can be compared with it directly. Counters and pointers stay lists of constants, which
leaves the solver little arithmetic to do.

``x`` and ``y`` are operands, and ``a`` and ``b`` are single alternatives of them. An operator is applied to each pair
of alternatives, and its exact result is then fitted to the C type. A term's bounds must contain all its values, because
comparisons and overflow checks are decided from them without the solver.
"""

import operator
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum
from itertools import product
from typing import Final, cast

import z3

from hammer2_proofs.c_prover.program import BOOL, LONG, Address, Index, Integer
from hammer2_proofs.smt import values
from hammer2_proofs.smt.values import Bits, Number, Truth, choose_truth, conjunction, disjunction, negation


@dataclass(frozen=True)
class Term:
    """An integer term with bounds on its value."""

    identity: int
    low: int
    high: int
    term: z3.ArithRef = field(compare=False)


class Unset(Enum):
    """The content of an uninitialized object."""

    UNSET = "unset"


UNSET: Final = Unset.UNSET
Scalar = int | Term | Bits
type Alternative = Scalar | Address | Unset | None
type Word = dict[Alternative, Truth]
type Report = Callable[[Truth, str], None]
"""``report(condition, behaviour)`` records undefined behaviour."""

MAX_ALTERNATIVES: Final = 48
"""A number with more alternatives becomes one term."""

ARITHMETIC: Final = {"+": operator.add, "-": operator.sub, "*": operator.mul}
BITWISE: Final = {"&": values.bit_and, "|": values.bit_or, "^": values.bit_xor}


def bounded(x: Number, low: int, high: int) -> int | Term:
    """Attach bounds to a number."""
    return int(x) if isinstance(x, int) else Term(x.get_id(), low, high, x)


def word(alternatives: Iterable[tuple[Alternative, Truth]]) -> Word:
    """Collect alternatives. A flag word absorbs the constants and the other flag words."""
    grouped: dict[Alternative, list[Truth]] = {}
    for x, condition in alternatives:
        if condition is not False:
            grouped.setdefault(x, []).append(condition)
    return _compact({x: disjunction(*conditions) for x, conditions in grouped.items()})


def _compact(x: Word) -> Word:
    """Merge the flag words, and the numbers if there are too many. A single alternative needs no condition."""
    if len(x) > 1 and any(isinstance(option, Bits) for option in x):
        x = _joined_flags(x)
    numbers: Word = {option: when for option, when in x.items() if isinstance(option, Scalar)}
    if len(numbers) > MAX_ALTERNATIVES:
        ends = [end for number in numbers for end in _bounds(_scalar(number))]
        whole = bounded(as_number(numbers), min(ends), max(ends))
        x = {option: when for option, when in x.items() if option not in numbers} | {
            whole: disjunction(*numbers.values())
        }
    return dict.fromkeys(x, True) if len(x) == 1 else x


def _joined_flags(x: Word) -> Word:
    flags = [(_bits(option), when) for option, when in x.items() if isinstance(option, int | Bits)]
    if len(flags) < 2:
        return x
    whole, _ = flags[0]
    for flag_word, when in flags[1:]:
        whole = values.choose_bits(when, flag_word, whole)
    others: Word = {option: when for option, when in x.items() if not isinstance(option, int | Bits)}
    return others | {whole: disjunction(*(when for _, when in flags)) if others else True}


def choose(condition: Truth, x: Word, y: Word) -> Word:
    """Return ``condition ? x : y``."""
    if x is y or condition is True:
        return x
    merged = ((option, choose_truth(condition, x.get(option, False), y.get(option, False))) for option in x | y)
    return _compact({option: when for option, when in merged if when is not False})


def as_number(x: Word) -> Number:
    """Return the value of an integer as one term."""
    *others, (result, _) = ((_number(option), when) for option, when in x.items() if isinstance(option, Scalar))
    for number, when in others:
        result = z3.If(when, number, result)
    return result


def as_flags(x: Word) -> int | Bits:
    """Return the value of an integer bit by bit, unless it is a constant."""
    [whole] = _joined_flags({_bits(option): when for option, when in x.items() if isinstance(option, Scalar)})
    return _folded(_bits(_scalar(whole)))


def _scalar(x: Alternative) -> Scalar:
    if not isinstance(x, Scalar):
        raise TypeError(f"{x} is no integer")
    return x


def _number(x: Scalar) -> Number:
    return x.term if isinstance(x, Term) else values.number(x, values.no_precondition)


def _bounds(x: Scalar) -> tuple[int, int]:
    if isinstance(x, Bits):
        width = max(x.bit, default=-1) + 1
        low = 0 if x.sign is False else -(1 << width)
        high = sum(1 << k for k in range(width) if x.at(k) is not False)
        return low, high
    return (x, x) if isinstance(x, int) else (x.low, x.high)


def _bits(x: Scalar) -> Bits:
    if isinstance(x, Term):
        width = max(x.low.bit_length(), x.high.bit_length())
        return Bits({k: x.term / 2**k % 2 == 1 for k in range(width)}, x.low < 0 and x.term < 0)
    return x if isinstance(x, Bits) else Bits({k: bool(x >> k & 1) for k in range(x.bit_length())}, x < 0)


def _folded(x: Bits) -> int | Bits:
    """Keep constants concrete, so that a loop over a mask ends without the solver."""
    return int(_number(x)) if all(isinstance(bit, bool) for bit in (x.sign, *x.bit.values())) else x


def _pairs(x: Word, y: Word) -> Iterator[tuple[Alternative, Alternative, Truth]]:
    return ((a, b, conjunction(if_a, if_b)) for a, if_a in x.items() for b, if_b in y.items())


def _under(condition: Truth, report: Report) -> Report:
    return lambda when, behaviour: report(when is not False and conjunction(condition, when), behaviour)


# ---------------------------------------------------------------- comparisons


def _less(a: Scalar, b: Scalar) -> Truth:
    (a_low, a_high), (b_low, b_high) = _bounds(a), _bounds(b)
    if a == b or a_low >= b_high:
        return False
    return a_high < b_low or _number(a) < _number(b)


def _equal(a: Alternative, b: Alternative) -> Truth:
    if a == b or not isinstance(a, Scalar) or not isinstance(b, Scalar):
        return a == b
    (a_low, a_high), (b_low, b_high) = _bounds(a), _bounds(b)
    if a_high < b_low or b_high < a_low:
        return False
    if isinstance(a, Term) and isinstance(b, Term) and a.identity > b.identity:
        a, b = b, a
    return values.equal(*(operand.term if isinstance(operand, Term) else operand for operand in (a, b)))


def _holds(test: Callable[[Alternative, Alternative], Truth], x: Word, y: Word) -> Truth:
    table = [[test(a, b) for b in y] for a in x]
    if all(cell is True for row in table for cell in row):
        return True
    rows = (disjunction(*map(conjunction, y.values(), row, strict=True)) for row in table)
    return disjunction(*map(conjunction, x.values(), rows, strict=True))


def equal(x: Word, y: Word) -> Truth:
    """Return ``x == y`` for integers or pointers."""
    return _holds(_equal, x, y)


def less(x: Word, y: Word) -> Truth:
    """Return ``x < y`` for integers."""
    return _holds(lambda a, b: _less(_scalar(a), _scalar(b)), x, y)


def truth(x: Word) -> Truth:
    """Return the condition that a scalar is neither 0 nor null."""
    if x.keys() == {0, 1}:
        return x[1]
    return negation(_holds(lambda a, b: a is None or _equal(a, b), x, {0: True}))


def of_truth(condition: Truth) -> Word:
    """Return 1 or 0."""
    return word([(1, condition), (0, negation(condition))])


# ---------------------------------------------------------------- integers


def convert(x: Word, type: Integer) -> Word:
    """Convert an integer. A value that does not fit wraps around, as with GCC and Clang."""
    if type == BOOL:
        return of_truth(truth(x))
    if all(_fits(_scalar(option), type) for option in x):
        return x
    return word((_wrapped(_scalar(option), type), when) for option, when in x.items())


def _fits(x: Scalar, type: Integer) -> bool:
    low, high = _bounds(x)
    return type.low <= low and high <= type.high


def _wrapped(x: Scalar, type: Integer) -> Scalar:
    """Reduce an integer to the range of a type, modulo 2**width."""
    if _fits(x, type):
        return x
    if isinstance(x, Bits):
        return _folded(
            Bits({k: x.at(k) for k in range(type.width - type.signed)}, type.signed and x.at(type.width - 1))
        )
    number = _number(x)
    size = 1 << type.width
    if isinstance(x, Term) and type.low - size <= x.low and x.high <= type.high + size:
        # This is easier for the solver than a remainder.
        number = z3.If(number > type.high, number - size, z3.If(number < type.low, number + size, number))
    else:
        number = (number - type.low) % size + type.low
    return bounded(number, type.low, type.high)


def _result(x: Scalar, type: Integer, report: Report) -> Scalar:
    """Fit an exact result to its type."""
    if type.signed:
        report(disjunction(_less(x, type.low), _less(type.high, x)), "signed overflow")
    return _wrapped(x, type)


def _each(x: Word, count: int, report: Report, behaviour: str) -> Word:
    """List the values 0 to count - 1 of an integer, and report any other."""
    report(disjunction(less(x, {0: True}), less({count - 1: True}, x)), behaviour)
    return word((k, equal(x, {k: True})) for k in range(count))


def binary(name: str, x: Word, y: Word, type: Integer, report: Report) -> Word:
    """Apply an arithmetic, bitwise or shift operator in a type."""
    if name in ("<<", ">>"):
        y = _each(y, type.width, report, "a shift count out of range")
    elif name in BITWISE:
        x, y = _joined_flags(x), _joined_flags(y)
    pairs = _pairs(x, y)
    return word((_binary(name, _scalar(a), _scalar(b), type, _under(when, report)), when) for a, b, when in pairs)


def _binary(name: str, a: Scalar, b: Scalar, type: Integer, report: Report) -> Scalar:
    if name in BITWISE:
        return _bitwise(name, a, b, type)
    if name in ARITHMETIC:
        ends = [ARITHMETIC[name](p, q) for p in _bounds(a) for q in _bounds(b)]
        return _result(bounded(ARITHMETIC[name](_number(a), _number(b)), min(ends), max(ends)), type, report)
    if name in ("/", "%"):
        return _divided(name, a, b, type, report)
    count, (low, high) = int(_number(b)), _bounds(a)
    shift = values.shift_left if name == "<<" else values.shift_right
    x = shift(a.term if isinstance(a, Term) else a, count, values.no_precondition)
    if name == ">>":
        return _folded(x) if isinstance(x, Bits) else bounded(x, low >> count, high >> count)
    report(_less(a, 0), "a left shift of a negative number")
    return _result(x if isinstance(x, Bits) else bounded(x, low << count, high << count), type, report)


def _bitwise(name: str, a: Scalar, b: Scalar, type: Integer) -> Scalar:
    if isinstance(a, int):
        a, b = b, a
    if isinstance(b, int) and not isinstance(a, Bits):
        low, high = (0, b) if name == "&" and b >= 0 else (type.low, type.high)
        return bounded(BITWISE[name](_number(a), b, values.no_precondition), low, high)
    return _folded(cast("Bits", BITWISE[name](_bits(a), _bits(b), values.no_precondition)))


def _divided(name: str, a: Scalar, b: Scalar, type: Integer, report: Report) -> Scalar:
    """Divide the magnitudes and restore the sign, because C truncates towards zero and z3 does not."""
    report(_equal(b, 0), "division by zero")
    if type.signed:
        report(conjunction(_equal(a, type.low), _equal(b, -1)), "signed overflow")
    if b == 0:
        return 0
    a_is_negative, b_is_negative = _less(a, 0), _less(b, 0)
    dividend, divisor = _negated(a_is_negative, _number(a)), _negated(b_is_negative, _number(b))
    low, high = _bounds(a)
    max_magnitude = max(-low, high)
    if name == "%":
        return bounded(_negated(a_is_negative, dividend % divisor), -max_magnitude if low < 0 else 0, max_magnitude)
    sign = negation(values.same_truth(a_is_negative, b_is_negative))
    quotient = dividend // divisor if isinstance(dividend, int) and isinstance(divisor, int) else dividend / divisor
    return _wrapped(bounded(_negated(sign, quotient), 0 if sign is False else -max_magnitude, max_magnitude), type)


def _negated(condition: Truth, x: Number) -> Number:
    if isinstance(condition, bool):
        return -x if condition else x
    return z3.If(condition, -x, x)


# ---------------------------------------------------------------- pointers


def _position(address: Address) -> tuple[Address, Index]:
    """Return the array that an address points into. Any other object counts as an array of one element."""
    if address.path and isinstance(address.path[-1], Index):
        return Address(address.variable, address.path[:-1]), address.path[-1]
    return address, Index(0, 0)


def moved(pointer: Word, offset: Word, report: Report) -> Word:
    """Return ``pointer + offset``."""
    found: list[tuple[Alternative, Truth]] = []
    for address, condition in pointer.items():
        if not isinstance(address, Address):
            report(condition, "arithmetic on a null pointer")
            continue
        array, (position, length) = _position(address)
        wanted = binary("+", offset, {position: True}, Integer(2 * LONG.width, signed=True), report)
        for index, when in _each(
            wanted, length + 1, _under(condition, report), f"an index out of range of {array}"
        ).items():
            target = array.at(Index(int(_number(_scalar(index))), length)) if length else address
            found.append((target, conjunction(condition, when)))
    return word(found)


def distance(x: Word, y: Word, report: Report) -> Word:
    """Return ``x - y`` for pointers."""
    found: list[tuple[Alternative, Truth]] = []
    for a, b, condition in _pairs(x, y):
        if isinstance(a, Address) and isinstance(b, Address) and _position(a)[0] == _position(b)[0]:
            found.append((_position(a)[1].position - _position(b)[1].position, condition))
        else:
            report(condition, "the order or distance of pointers into different objects")
    return word(found)


def may_touch(x: Word, y: Word) -> Truth:
    """Return the condition that one pointer is past the end of an array, and the other is in another object."""
    found = []
    for a, b in product(x, y):
        if isinstance(a, Address) and isinstance(b, Address) and _position(a)[0] != _position(b)[0]:
            if any(0 < length == position for _, (position, length) in map(_position, (a, b))):
                found.append(conjunction(x[a], y[b]))
    return disjunction(*found)


def targets(pointer: Word, report: Report) -> list[tuple[Address, Truth]]:
    """List the objects that a pointer may point to, and report if there is none."""
    found = []
    for address, condition in pointer.items():
        if not isinstance(address, Address):
            report(condition, "a null dereference")
        elif 0 < _position(address)[1].length == _position(address)[1].position:
            report(condition, f"an index out of range of {_position(address)[0]}")
        else:
            found.append((address, condition))
    return found
