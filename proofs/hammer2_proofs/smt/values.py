"""The values of a lifted program, and Python's operators on them.

A value is concrete (a bool, int, None or tuple) or symbolic (a z3 term, or one of the classes below). Every operation
folds concrete operands, is exact on symbolic ones, and otherwise raises ``Unliftable``. Integers are unbounded, as in
Python. Flag words are held bit by bit.

Every proof that uses the lifter rests on one invariant: applying an operator here and then substituting values for the
variables gives the same as substituting first and applying Python's operator. Where Python would raise, the operator
passes its precondition to the ``demand`` callback. ``x`` and ``y`` are the operands, and ``k`` is the position of a bit
or an element of a set.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any, Final

import z3

type Truth = bool | z3.BoolRef
type Number = int | z3.ArithRef


@dataclass(frozen=True, eq=False)
class Bits:
    """An int known bit by bit, in two's complement: bit k is ``bit[k]``, or ``sign`` where it is not listed."""

    bit: Mapping[int, Truth]
    sign: Truth = False

    def at(self, k: int) -> Truth:
        """Return bit k."""
        return self.bit.get(k, self.sign)


@dataclass(frozen=True, eq=False)
class Optional:
    """None if ``none``, else ``value``, which is never None itself."""

    none: Truth
    value: "Value"


@dataclass(frozen=True, eq=False)
class Members:
    """A set of concrete ints: k is an element iff ``holds[k]``; numbers not listed are not."""

    holds: Mapping[int, Truth]

    def has(self, k: int) -> Truth:
        """Return the condition under which k is an element."""
        return self.holds.get(k, False)


class Unbounded(ABC):
    """A value over a domain of unknown size, defined in ``unbounded``. The operators of this module defer to it."""

    @abstractmethod
    def operate(self, operator: str, x: "Value", y: "Value") -> "Value":
        """Return ``x operator y``, where this value is one of the operands."""

    @abstractmethod
    def choose(self, condition: Truth, x: "Value", y: "Value") -> "Value":
        """Return ``x if condition else y``, where this value is x or y."""


type Value = Truth | Number | Bits | Optional | Members | Unbounded | tuple["Value", ...] | None

MAX_SHIFT_BIT: Final = 6
"""The highest bit of a symbolic shift count, which allows shifts up to 127."""

SHIFT_BELOW_0: Final = "a shift by less than 0"

type Demand = Callable[[Truth, str], None]
"""``demand(condition, otherwise)`` records that CPython raises unless the condition holds."""


class Unliftable(Exception):
    """The operation is outside the dialect; the interpreter adds the place."""


class Undefined(Exception):
    """CPython always raises here, so there is no value. The condition has already been recorded."""


# ---------------------------------------------------------------- truth values


def conjunction(*conditions: Truth) -> Truth:
    """Return the conjunction of the conditions."""
    if any(condition is False for condition in conditions):
        return False
    symbolic = [condition for condition in conditions if condition is not True]
    if not symbolic:
        return True
    return symbolic[0] if len(symbolic) == 1 else _joined(z3.Z3_mk_and, symbolic)


def disjunction(*conditions: Truth) -> Truth:
    """Return the disjunction of the conditions."""
    if any(condition is True for condition in conditions):
        return True
    symbolic = [condition for condition in conditions if condition is not False]
    if not symbolic:
        return False
    return symbolic[0] if len(symbolic) == 1 else _joined(z3.Z3_mk_or, symbolic)


def _joined(make: Callable[..., z3.Ast], conditions: Sequence[z3.BoolRef]) -> z3.BoolRef:
    """Build an And or Or without z3py's sort checks, which would double the time of lifting."""
    context = z3.main_ctx()
    terms = (z3.Ast * len(conditions))(*(condition.as_ast() for condition in conditions))
    return z3.BoolRef(make(context.ref(), len(conditions), terms), context)


def negation(condition: Truth) -> Truth:
    """Return the negation of a condition."""
    if isinstance(condition, bool):
        return not condition
    if z3.is_not(condition):
        return condition.arg(0)
    return z3.BoolRef(z3.Z3_mk_not(condition.ctx_ref(), condition.as_ast()), condition.ctx)


def _if(condition: z3.BoolRef, x: z3.ExprRef, y: z3.ExprRef) -> z3.Ast:
    """Build an If without z3py's coercions, as ``_joined`` does. z3 itself still checks the sorts."""
    return z3.Z3_mk_ite(condition.ctx_ref(), condition.as_ast(), x.as_ast(), y.as_ast())


@cache
def _numeral(value: int) -> z3.ArithRef:
    return z3.IntVal(value)


def _number_term(value: Number) -> z3.ArithRef:
    return _numeral(value) if isinstance(value, int) else value


def _if_else_number(condition: z3.BoolRef, x: Number, y: Number) -> z3.ArithRef:
    return z3.ArithRef(_if(condition, _number_term(x), _number_term(y)), condition.ctx)


def _same_number(x: Number, y: Number) -> Truth:
    """Return ``x == y`` without z3py's coercions. As in z3py, a constant goes to the right."""
    if isinstance(x, int):
        return x == y if isinstance(y, int) else _same_number(y, x)
    return z3.BoolRef(z3.Z3_mk_eq(x.ctx_ref(), x.as_ast(), _number_term(y).as_ast()), x.ctx)


def choose_truth(condition: Truth, x: Truth, y: Truth) -> Truth:
    """Return ``x if condition else y`` for bools."""
    if x is y:  # true of most flag bits, and avoids building a term
        return x
    if isinstance(condition, bool):
        return x if condition else y
    if isinstance(x, bool):
        return disjunction(condition, y) if x else conjunction(negation(condition), y)
    if isinstance(y, bool):
        return disjunction(negation(condition), x) if y else conjunction(condition, x)
    return x if x.eq(y) else z3.BoolRef(_if(condition, x, y), x.ctx)


def same_truth(x: Truth, y: Truth) -> Truth:
    """Return ``x == y`` for bools."""
    if isinstance(x, bool):
        return y if x else negation(y)
    return same_truth(y, x) if isinstance(y, bool) else x == y


# ---------------------------------------------------------------- kinds of values


def is_truth(x: Value) -> bool:
    """Return whether x stands for a bool."""
    return isinstance(x, bool) or z3.is_bool(x)


def is_number(x: Value) -> bool:
    """Return whether x stands for an int that is not a bool."""
    return (isinstance(x, int) and not isinstance(x, bool)) or isinstance(x, z3.ArithRef | Bits)


def kind(x: Value) -> str:
    """Describe the kind of x for a message."""
    if x is None:
        return "None"
    if is_truth(x):
        return "a bool"
    if is_number(x):
        return "an int"
    if isinstance(x, Optional):
        return f"{kind(x.value)} or None"
    if isinstance(x, Members):
        return "a set"
    if isinstance(x, tuple):
        return f"a {type(x).__name__}"
    return f"{x!r}"


def lifted_constant(x: object) -> Value:
    """Return the value of a global or a default that ``is_constant`` accepts."""
    if isinstance(x, frozenset):
        return Members(dict.fromkeys(x, True))
    if isinstance(x, tuple):
        parts = [lifted_constant(part) for part in x]
        return x if all(old is new for old, new in zip(x, parts, strict=True)) else rebuilt(x, parts)
    return x


def _unbounded(x: Value, y: Value) -> Unbounded | None:
    """Return the first operand that is unbounded, if any."""
    if isinstance(x, Unbounded):
        return x
    return y if isinstance(y, Unbounded) else None


def number(x: Value, demand: Demand) -> Number:
    """Convert x to a number, and require that it is not None."""
    if x is None:
        demand(False, "None where a number is needed")
        raise Undefined
    if isinstance(x, Optional):
        demand(negation(x.none), "None where a number is needed")
        return number(x.value, demand)
    if not is_number(x):
        raise Unliftable(f"{kind(x)} where a number is needed")
    if isinstance(x, Bits):
        width = max(x.bit, default=-1) + 1
        terms = [(x.at(k), 2**k) for k in range(width)] + [(x.sign, -(2**width))]
        return sum((_if_number(bit, weight) for bit, weight in terms if bit is not False), start=0)
    return int(x) if isinstance(x, int) else x


def _if_number(condition: Truth, weight: int) -> Number:
    return weight if condition is True else _if_else_number(condition, weight, 0)


def bits(x: Value) -> Bits | None:
    """Return the bits of x if it is a flag word, a constant or a choice between those. Otherwise return None."""
    if isinstance(x, Bits):
        return x
    if is_number(x) and isinstance(x, int):
        return Bits({k: bool(x >> k & 1) for k in range(x.bit_length())}, x < 0)
    return None


def truth(x: Value) -> Truth:
    """Return Python's truth value of a bool, an int or a set."""
    if is_truth(x):
        return x
    if isinstance(x, Bits):
        return disjunction(*x.bit.values(), x.sign)
    if isinstance(x, Members):
        return disjunction(*x.holds.values())
    if isinstance(x, Unbounded):
        return negation(x.operate("<=", x, Members({})))
    if is_number(x):
        return bool(x) if isinstance(x, int) else x != 0
    raise Unliftable(f"{kind(x)} used as a condition (compare it explicitly: 0 and None are different things)")


# ---------------------------------------------------------------- merging and equality


def choose_bits(condition: Truth, x: Bits, y: Bits) -> Bits:
    """Return ``x if condition else y`` bit by bit."""
    return _bitwise(lambda a, b: choose_truth(condition, a, b), x, y)


def _bitwise(operation: Callable[[Truth, Truth], Truth], x: Bits, y: Bits) -> Bits:
    return Bits({k: operation(x.at(k), y.at(k)) for k in sorted({*x.bit, *y.bit})}, operation(x.sign, y.sign))


def choose(condition: Truth, x: Value, y: Value) -> Value:
    """Return ``x if condition else y``. Both must be of one kind, except that either may be None."""
    if isinstance(condition, bool):
        return x if condition else y
    if x is y:
        return x
    if x is None or y is None or isinstance(x, Optional) or isinstance(y, Optional):
        return _choose_optional(condition, optional(x), optional(y))
    if unbounded := _unbounded(x, y):
        return unbounded.choose(condition, x, y)
    if is_truth(x) and is_truth(y):
        return choose_truth(condition, x, y)
    if isinstance(x, Members) and isinstance(y, Members):
        return Members({k: choose_truth(condition, x.has(k), y.has(k)) for k in {*x.holds, *y.holds}})
    if isinstance(x, tuple) and isinstance(y, tuple) and type(x) is type(y) and len(x) == len(y):
        return rebuilt(x, [choose(condition, left, right) for left, right in zip(x, y, strict=True)])
    if is_number(x) and is_number(y):
        return _choose_number(condition, x, y)
    raise Unliftable(f"{kind(x)} on one path, {kind(y)} on another")


def _choose_optional(condition: Truth, x: Optional, y: Optional) -> Optional:
    if x.none is True:
        value = y.value
    elif y.none is True:
        value = x.value
    else:
        value = choose(condition, x.value, y.value)
    return Optional(choose_truth(condition, x.none, y.none), value)


def _choose_number(condition: Truth, x: Value, y: Value) -> Value:
    """Choose bit by bit where possible, so that the result still supports every bit operation."""
    if isinstance(x, int) and isinstance(y, int) and x == y:
        return int(x)
    if (x_bits := bits(x)) and (y_bits := bits(y)):
        return choose_bits(condition, x_bits, y_bits)
    left, right = number(x, no_precondition), number(y, no_precondition)
    return left if is_same_term(left, right) else _if_else_number(condition, left, right)


def is_same_term(left: Truth | Number, right: Truth | Number) -> bool:
    """Return whether two values are the same constant or the same term."""
    if isinstance(left, int) or isinstance(right, int):
        return isinstance(left, int) and isinstance(right, int) and left == right
    return bool(left.eq(right))


def optional(x: Value) -> Optional:
    """View x as an Optional."""
    return x if isinstance(x, Optional) else Optional(x is None, x)


def rebuilt(like: tuple[Value, ...], values: list[Value]) -> tuple[Value, ...]:
    """Return a tuple of the same class with other values."""
    make = getattr(type(like), "_make", tuple)
    result: tuple[Value, ...] = make(values)
    return result


def equal(x: Value, y: Value) -> Truth:
    """Return ``x == y``. Operands of different kinds are refused, unless one is None."""
    if x is None or y is None or isinstance(x, Optional) or isinstance(y, Optional):
        x_optional, y_optional = optional(x), optional(y)
        both_none = conjunction(x_optional.none, y_optional.none)
        if x_optional.none is True or y_optional.none is True:
            return both_none
        return disjunction(
            both_none,
            conjunction(
                negation(x_optional.none), negation(y_optional.none), equal(x_optional.value, y_optional.value)
            ),
        )
    if unbounded := _unbounded(x, y):
        return unbounded.operate("==", x, y)
    if is_truth(x) and is_truth(y):
        return same_truth(x, y)
    if isinstance(x, Members) and isinstance(y, Members):
        return conjunction(*(same_truth(x.has(k), y.has(k)) for k in sorted({*x.holds, *y.holds})))
    if isinstance(x, tuple) and isinstance(y, tuple) and type(x) is type(y):
        return len(x) == len(y) and conjunction(*(equal(left, right) for left, right in zip(x, y, strict=True)))
    if is_number(x) and is_number(y):
        if not _constants(x, y) and (x_bits := bits(x)) and (y_bits := bits(y)):
            same = _bitwise(same_truth, x_bits, y_bits)
            return conjunction(*same.bit.values(), same.sign)
        return _same_number(number(x, no_precondition), number(y, no_precondition))
    raise Unliftable(f"{kind(x)} compared with {kind(y)}")


def no_precondition(condition: Truth, otherwise: str) -> None:
    """Serve as the ``Demand`` for a value that is known to be a number, and so has no precondition."""
    raise AssertionError(f"demanded of a value that is a number: {otherwise} unless {condition}")


# ---------------------------------------------------------------- numbers


def add(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x + y`` for numbers or tuples."""
    if isinstance(x, tuple) and isinstance(y, tuple):
        return tuple(x) + tuple(y)
    return number(x, demand) + number(y, demand)


def subtract(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x - y`` for numbers or sets."""
    if unbounded := _unbounded(x, y):
        return unbounded.operate("-", x, y)
    if isinstance(x, Members) and isinstance(y, Members):
        return Members({k: conjunction(is_member, negation(y.has(k))) for k, is_member in x.holds.items()})
    return number(x, demand) - number(y, demand)


def multiply(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x * y``, where one factor is a constant."""
    left, right = number(x, demand), number(y, demand)
    if not isinstance(left, int) and not isinstance(right, int):
        raise Unliftable("the product of two numbers that are not constant")
    return left * right


def _divisor(y: Value) -> int:
    if not isinstance(y, int) or isinstance(y, bool) or y < 1:
        raise Unliftable("a divisor that is no constant of at least 1")
    return int(y)


def floor_divide(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x // y`` for a positive constant y, for which z3 rounds down as Python does."""
    dividend = number(x, demand)
    divisor = _divisor(y)
    return dividend // divisor if isinstance(dividend, int) else dividend / divisor


def modulo(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x % y`` for a positive constant y."""
    return number(x, demand) % _divisor(y)


def shift_left(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x << y`` for a y that is constant or has few bits."""
    if isinstance(y, Bits):
        return _shifted_by_bits(shift_left, x, y, demand)
    distance = _distance(y, demand)
    if isinstance(x, Bits):
        return Bits(
            {**dict.fromkeys(range(distance), False), **{k + distance: bit for k, bit in x.bit.items()}}, x.sign
        )
    return number(x, demand) * 2**distance


def shift_right(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x >> y`` for a y that is constant or has few bits."""
    if isinstance(y, Bits):
        return _shifted_by_bits(shift_right, x, y, demand)
    distance = _distance(y, demand)
    if isinstance(x, Bits):
        return Bits({k - distance: bit for k, bit in x.bit.items() if k >= distance}, x.sign)
    return floor_divide(x, 2**distance, demand)


def _distance(y: Value, demand: Demand) -> int:
    if not isinstance(y, int) or isinstance(y, bool):
        raise Unliftable(f"a shift by {kind(y)} that is neither constant nor known bit by bit")
    if y < 0:
        demand(False, SHIFT_BELOW_0)
        raise Undefined
    return int(y)


def _shifted_by_bits(shift: Callable[[Value, Value, Demand], Value], x: Value, y: Bits, demand: Demand) -> Value:
    """Shift x by 2**k for each set bit k of y."""
    if max(y.bit, default=0) > MAX_SHIFT_BIT:
        raise Unliftable("a shift by a number of that many bits")
    demand(negation(y.sign), SHIFT_BELOW_0)
    if not is_number(x):  # y may have no bits, and then no shift would check x
        x = number(x, demand)
    for k, bit in sorted(y.bit.items()):
        x = choose(bit, shift(x, 2**k, demand), x)
    return x


def bit_and(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x & y`` for flag words, constants or sets, or for any number and a constant."""
    if unbounded := _unbounded(x, y):
        return unbounded.operate("&", x, y)
    if isinstance(x, Members) and isinstance(y, Members):
        return Members({k: conjunction(is_member, y.has(k)) for k, is_member in x.holds.items()})
    if not _constants(x, y) and (x_bits := bits(x)) and (y_bits := bits(y)):
        return _bitwise(conjunction, x_bits, y_bits)
    return _masked(number(x, demand), number(y, demand))


def _constants(x: Value, y: Value) -> bool:
    return isinstance(x, int) and isinstance(y, int)


def bit_or(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x | y`` for flag words, constants or sets, or for any number and a constant."""
    if unbounded := _unbounded(x, y):
        return unbounded.operate("|", x, y)
    if isinstance(x, Members) and isinstance(y, Members):
        return Members({k: disjunction(x.has(k), y.has(k)) for k in {*x.holds, *y.holds}})
    if not _constants(x, y) and (x_bits := bits(x)) and (y_bits := bits(y)):
        return _bitwise(disjunction, x_bits, y_bits)
    left, right = number(x, demand), number(y, demand)
    return left + right - _masked(left, right)


def bit_xor(x: Value, y: Value, demand: Demand) -> Value:
    """Return ``x ^ y`` for flag words or constants, or for any number and a constant."""
    if not _constants(x, y) and (x_bits := bits(x)) and (y_bits := bits(y)):
        return _bitwise(lambda x_bit, y_bit: negation(same_truth(x_bit, y_bit)), x_bits, y_bits)
    left, right = number(x, demand), number(y, demand)
    return left + right - 2 * _masked(left, right)


def bit_not(x: Value, demand: Demand) -> Value:
    """Return ``~x``."""
    if isinstance(x, Bits):
        return Bits({k: negation(bit) for k, bit in x.bit.items()}, negation(x.sign))
    return -1 - number(x, demand)


def bit_count(x: Value) -> Value:
    """Return ``x.bit_count()`` for a flag word or a constant."""
    known = bits(x)
    if known is None or known.sign is not False:
        raise Unliftable(f"the bits of {kind(x)} that is not known bit by bit, or may be less than 0")
    return count([bit for _, bit in sorted(known.bit.items())])


def _masked(x: Number, y: Number) -> Number:
    """Return ``x & y`` where one is a constant. Each run of ones from bit a to bit b keeps x % 2**b - x % 2**a."""
    if not isinstance(y, int):
        x, y = y, x
    if not isinstance(y, int):
        raise Unliftable("a bit operation on two numbers that are not known bit by bit")
    if y < 0:
        return x - _masked(x, ~y)
    kept: Number = 0
    for k in range(y.bit_length()):
        if not y >> k & 1:
            continue
        ends_run = not y >> (k + 1) & 1
        starts_run = k == 0 or not y >> (k - 1) & 1
        if ends_run:
            kept = kept + x % 2 ** (k + 1)
        if starts_run:
            kept = kept - x % 2**k
    return kept


def less(x: Value, y: Value, demand: Demand) -> Truth:
    """Return ``x < y`` for numbers, or for records of numbers in lexicographic order."""
    if unbounded := _unbounded(x, y):
        return unbounded.operate("<", x, y)
    if _are_records(x, y):
        return _lexicographic(x, y, False, demand)
    return number(x, demand) < number(y, demand)


def _are_records(x: Value, y: Value) -> bool:
    return hasattr(x, "_fields") and type(x) is type(y)


def _lexicographic(x: Any, y: Any, if_equal: Truth, demand: Demand) -> Truth:  # noqa: ANN401 - records of one class
    if not all(map(is_number, (*x, *y))):
        raise Unliftable(f"the order of {kind(x)} whose fields are not all numbers")
    for left, right in reversed(list(zip(x, y, strict=True))):
        if_equal = disjunction(less(left, right, demand), conjunction(equal(left, right), if_equal))
    return if_equal


def less_or_equal(x: Value, y: Value, demand: Demand) -> Truth:
    """Return ``x <= y`` for numbers or records of numbers, or the subset relation for sets."""
    if unbounded := _unbounded(x, y):
        return unbounded.operate("<=", x, y)
    if _are_records(x, y):
        return _lexicographic(x, y, True, demand)
    if isinstance(x, Members) and isinstance(y, Members):
        return conjunction(*(disjunction(negation(is_member), y.has(k)) for k, is_member in sorted(x.holds.items())))
    return number(x, demand) <= number(y, demand)


def contains(container: Value, x: Value) -> Truth:
    """Return ``x in container`` for a set or a tuple."""
    if isinstance(container, Unbounded):
        return container.operate("in", x, container)
    if isinstance(container, Members):
        if isinstance(optional(x).value, tuple):  # even an empty set raises if the tuple cannot be hashed
            raise Unliftable(f"{kind(x)} looked up in a set of numbers")
        return disjunction(*(conjunction(is_member, equal(x, k)) for k, is_member in sorted(container.holds.items())))
    if isinstance(container, tuple):
        return disjunction(*(equal(x, y) for y in container))
    raise Unliftable(f"membership in {kind(container)}")


def count(conditions: list[Truth]) -> Number:
    """Count the conditions that hold."""
    certain = sum(condition is True for condition in conditions)
    symbolic = [_if_else_number(condition, 1, 0) for condition in conditions if not isinstance(condition, bool)]
    return z3.Sum([*symbolic, certain]) if symbolic else certain


def concrete(x: Value, evaluate: Callable[[z3.ExprRef], z3.ExprRef]) -> Value:
    """Return the Python value of x in the model ``evaluate``. Sets stay Members."""
    if isinstance(x, Bits):
        known = Bits(
            {k: concrete_truth(condition, evaluate) for k, condition in x.bit.items()}, concrete_truth(x.sign, evaluate)
        )
        return number(known, no_precondition)
    if isinstance(x, Optional):
        return None if concrete_truth(x.none, evaluate) else concrete(x.value, evaluate)
    if isinstance(x, Members):
        return Members({k: concrete_truth(condition, evaluate) for k, condition in x.holds.items()})
    if isinstance(x, tuple):
        return rebuilt(x, [concrete(y, evaluate) for y in x])
    if is_truth(x):
        return concrete_truth(x, evaluate)
    if not z3.is_expr(x):
        return x
    result: int = evaluate(x).as_long()
    return result


def concrete_truth(x: Truth, evaluate: Callable[[z3.ExprRef], z3.ExprRef]) -> bool:
    """Return the Python value of a condition in the model ``evaluate``."""
    return x if isinstance(x, bool) else bool(z3.is_true(evaluate(x)))
