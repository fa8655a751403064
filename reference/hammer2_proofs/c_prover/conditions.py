"""Evaluate the expression of an ``#if`` without a compiler. All its numbers have 64 bits.

The built-in preprocessor in ``directives`` calls ``holds`` after it has replaced all names by numbers. The parser uses
precedence climbing. Its argument ``ahead`` is a stack of the remaining tokens, with the next one last and an empty
string for the end. Both sides of ``&&``, ``||`` and ``?:`` are evaluated, so either may raise Uncertain.
"""

import operator
import re
from typing import Final, NamedTuple

from hammer2_proofs.c_prover.program import LONG, ULONG

LEVELS: Final = ("||", "&&", "|", "^", "&", "== !=", "< > <= >=", "<< >>", "+ -", "* / %")
PRECEDENCE: Final = {name: level for level, names in enumerate(LEVELS) for name in names.split()}
COMPARISONS: Final = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    ">": operator.gt,
    "<=": operator.le,
    ">=": operator.ge,
}
ARITHMETIC: Final = {
    "+": operator.add,
    "-": operator.sub,
    "*": operator.mul,
    "/": operator.floordiv,
    "%": operator.mod,
    "&": operator.and_,
    "|": operator.or_,
    "^": operator.xor,
    "<<": operator.lshift,
    ">>": operator.rshift,
}
NUMBER: Final = re.compile(r"(0x[\da-f]{1,40}|0[0-7]{0,40}|[1-9]\d{0,40})(u?l{0,2}|l{1,2}u)")


class Uncertain(Exception):
    """The expression is malformed, or its value depends on the compiler."""


class _Number(NamedTuple):
    value: int
    unsigned: bool = False


def holds(texts: list[str]) -> bool:
    """Evaluate an expression of numbers and operators. Raise Uncertain."""
    ahead = ["", *texts[::-1]]
    result = _conditional(ahead)
    _expect(ahead, "")
    return result.value != 0


def _fitted(value: int, *, unsigned: bool) -> _Number:
    """Wrap an unsigned value around, and refuse a signed one that overflows."""
    if not unsigned and not LONG.low <= value <= LONG.high:
        raise Uncertain("it overflows")
    return _Number(value % 2**64 if unsigned else value, unsigned)


def _expect(ahead: list[str], text: str) -> None:
    if ahead.pop() != text:
        raise Uncertain("it is malformed")


def _conditional(ahead: list[str]) -> _Number:
    test = _binary(ahead, 0)
    if ahead[-1] != "?":
        return test
    ahead.pop()
    yes = _conditional(ahead)
    _expect(ahead, ":")
    no = _conditional(ahead)
    return _fitted((yes if test.value else no).value, unsigned=yes.unsigned or no.unsigned)


def _binary(ahead: list[str], lowest: int) -> _Number:
    """Evaluate operators from left to right, until one has a precedence below ``lowest``."""
    left = _operand(ahead)
    while PRECEDENCE.get(ahead[-1], -1) >= lowest:
        name = ahead.pop()
        left = _applied(name, left, _binary(ahead, PRECEDENCE[name] + 1))
    return left


def _applied(name: str, left: _Number, right: _Number) -> _Number:
    if name in ("&&", "||"):
        return _Number(int((all if name == "&&" else any)((left.value, right.value))))
    if name in ("<<", ">>"):
        if left.value < 0 or not 0 <= right.value < LONG.width:
            raise Uncertain("it shifts a negative number, or too far")
        return _fitted(ARITHMETIC[name](left.value, right.value), unsigned=left.unsigned)
    unsigned = left.unsigned or right.unsigned
    a, b = (_fitted(operand.value, unsigned=unsigned).value for operand in (left, right))
    if name in COMPARISONS:
        return _Number(int(COMPARISONS[name](a, b)))
    if name in ("/", "%") and (a < 0 or b <= 0):
        raise Uncertain("it divides by zero, or with a negative number")
    return _fitted(ARITHMETIC[name](a, b), unsigned=unsigned)


def _operand(ahead: list[str]) -> _Number:
    text = ahead.pop()
    if text == "(":
        inner = _conditional(ahead)
        _expect(ahead, ")")
        return inner
    if text in ("+", "-", "~", "!"):
        value, unsigned = _operand(ahead)
        if text == "!":
            return _Number(int(not value))
        return _fitted({"+": value, "-": -value, "~": ~value}[text], unsigned=unsigned)
    number = NUMBER.fullmatch(text.lower())
    if not number:
        raise Uncertain(f"it has `{text}` in place of a number")
    digits, suffix = number.groups()
    value = int(digits, 8 if digits.isdigit() and digits[0] == "0" else 0)
    if value > (ULONG.high if "u" in suffix or digits[0] == "0" else LONG.high):
        raise Uncertain(f"{text} fits no type")
    return _Number(value, "u" in suffix or value > LONG.high)
