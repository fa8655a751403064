"""A grammar of small functions, inside the lifter's dialect and just outside it.

In a production, ``$symbol`` is expanded in turn. ``$variable`` is a new name, which the expansion of a ``$_symbol`` may
use. The first production of a symbol without leaves must end the recursion.
"""

import re
import textwrap
from random import Random

PRELUDE = """\
from enum import IntEnum, IntFlag
from typing import NamedTuple
class Kind(IntEnum):
    RED = 1
    BLUE = 2
class Flag(IntFlag):
    LOW = 1
    HIGH = 2
class Point(NamedTuple):
    x: int
    y: int = 2
class Equal(NamedTuple):
    x: int
    def __eq__(self, other): return True
class Vector(NamedTuple):
    x: int
    def __add__(self, other): return (self.x + other.x,)
LOW, ORIGIN, EQUAL, NOTHING = Flag.LOW, Point(0, 0), Equal(0), None
def minus(left, right): return left - right
def with_default(left, right=1): return left - right
def negated(number): return -number
def apply(function, number): return function(number)
def first_above(numbers, limit):
    for position, number in enumerate(numbers):
        if number > limit:
            return position
    return None
"""

LEAVES = {
    "int": ["n", "total", "total", "0", "1", "3", "(-2)", "Kind.BLUE", "word"],
    "bool": ["p", "p", "(n > 0)", "(total < 2)", "True", "False"],
    "bits": ["word", "word", "5", "(-3)"],
    "optional": ["maybe", "None"],
    "triple": ["triple", "triple", "(2, 0, 2)"],
    "set": ["members", "{1, 1, 2}", "set()"],
    "point": ["Point(n)", "ORIGIN"],
    "iterable": ["triple", "triple", "range(2)", "range(3, 0, -2)", "()"],
    "statement": ["total += $int", "total = $int - total"],
}

INSIDE = {
    "int": [
        "($int + $int)", "($int - $int)", "($int * -2)", "($int // 2)", "($int % 3)", "(-$int)", "(~$int)",
        "($int & 5)", "($int | -3)", "(6 ^ $int)", "($int >> 1)", "($int << (word & 1))", "$bits",
        "($bits & 7).bit_count()", "($int if $test else $int)", "$triple[$int % 3]", "$point.x", "$point.y",
        "len($set)", "len($tuple)", "sum($collection)", "sum($generator)", "max($collection)", "min($int, $int)",
        "min($collection, default=$int)", "minus($int, $int)", "minus(right=$int, left=$int)", "apply(negated, $int)",
        "($optional + 1)", "($point if $test else None).x", "(late if $test else $int)",
        "sum($_optional for $variable in $iterable if $_test)",
        "max(($_optional for $variable in $iterable if $_test), default=$int)",
    ],
    "bool": [
        "($int $comparison $int)", "($int $comparison $int)", "($point $comparison $point)", "($bool == $bool)",
        "($bool and $bool)", "($bool or $bool or $bool)", "(not $test)", "bool($test)", "($optional is None)",
        "(maybe is not None and maybe > $int)", "($optional == $optional)", "($tuple != $tuple)", "($set <= $set)",
        "($set == $set)", "($optional in $set)", "($int not in $tuple)", "any($collection)", "all($collection)",
        "any($_test for $variable in $collection if $_test)", "all($_test for $variable in $collection if $_test)",
    ],
    "comparison": ["<", "<=", ">", ">=", "==", "!="],
    "test": ["$bool", "$bool", "($int $comparison $int)", "$int", "$set", "($test and $test)", "($test or $test)"],
    "bits": [
        "($bits & $bits)", "($bits | $bits)", "($bits ^ $bits)", "(~$bits)", "($bits >> 2)", "($bits << 1)",
        "($bits if $test else $bits)",
    ],
    "optional": ["$int", "($optional if $test else $optional)", "first_above($tuple, $int)"],
    "triple": ["($int, $int, $int)", "($triple if $test else $triple)", "(*$triple[1:], $int)"],
    "tuple": ["$triple", "$tuple[1:]", "$tuple[:2]", "($tuple + $tuple)", "tuple($iterable)", "(*$iterable, $int)",
              "tuple($_int for $variable in $iterable)"],
    "set": [
        "{word, 1}", "($set | $set)", "($set & $set)", "($set - $set)", "($set if $test else $set)",
        "{$variable // 2 for $variable in range(3) if $_test}",
        "frozenset({$variable for $variable in $set if $_test})",
    ],
    "point": ["Point($int, $int)", "Point(y=$int, x=$int)", "$point._replace(y=$int)",
              "($point if $test else $point)"],
    "iterable": ["$tuple", "$point"],
    "collection": ["$iterable", "$set", "$generator"],
    "generator": [
        "($_int for $variable in $iterable if $_test)", "($_int for $variable in $collection)",
        "($_int for $variable in $collection if $_test if $_test)",
        "($variable - $variable_b for $variable in $iterable if $_test for $variable_b in ($_int, 1) if $variable_b)",
        "($_int + $variable_b for $variable_b, $variable in enumerate($tuple))",
        "($_int - $variable_b for $variable_b, $variable in zip($triple, $triple, strict=True))",
    ],
    "statement": [
        "n, total = $int, $int", "late: int = $int", "p = $bool", "maybe = $optional", "triple = $triple",
        "members = $set", "pass", "if $test:\n    return $result", "if $test:\n$block",
        "if $test:\n$block\nelif $test:\n$block\nelse:\n$block",
        "match $optional:\n  case 0 | -2:\n$block\n  case $pattern:\n$block", "$loop", "$loop", "$loop",
    ],
    "loop": [
        "for $variable in $iterable:\n$_block",
        "for $variable in $iterable:\n    if $_test:\n        continue\n$_block",
        "for late in $iterable:\n$block", "for n, $variable in enumerate($tuple):\n$_block",
    ],
    "pattern": ["_", "Kind.RED", "3"],
    "block": ["$statement", "$statement\n$statement"],
    "result": ["$int, total, n, p, maybe, triple, members"],
}  # fmt: skip

OUTSIDE = {
    "int": [
        "$anything", "($anything $operator $anything)", "($int $operator $int)", "$builtin($anything)",
        "$builtin($anything, $anything)", "$anything[$int]", "$tuple[-1]", "(+$int)", "(~LOW)", "with_default($int)",
        "sum($collection, start=$int)", "max($collection, key=negated)", "minus(*$point)",
        "($anything >> (word >> 2))", "sum(n for n in $iterable)",
    ],
    "bool": ["($int < $int < $int)", "($anything $comparison $anything)", "($anything $operator $anything)",
             "(EQUAL == EQUAL._replace(x=$int))", "($set < $set)"],
    "test": ["$anything"],
    "tuple": ["$tuple[::2]", "$tuple[$int:]", "(Vector($int) + Vector($int))", "$tuple._replace()", "(*$generator,)"],
    "set": ["{$int, $anything}", "{*$collection}", "set($collection)", "($set ^ $set)"],
    "iterable": [
        "$generator", "$generator", "$generator", "$set", "range(0, $int, $int)",
        "tuple($variable for $variable, _ in enumerate($tuple, start=1))",
        "tuple($variable for $variable, _ in zip($tuple, $tuple, strict=$anything))",
    ],
    "statement": [
        "n = total = $int", "alias = members\nalias |= $set", "once = $generator\ntotal = sum(once) + sum(once)",
        "n, *_ = $tuple", "n, total = $anything", "max = min", "assert $test", "del n", "triple = (*$generator,)",
        "n = (total := $int) + total",
    ],
    "loop": ["$loop\nelse:\n$block", "$loop\n    if $test:\n        break"],
    "pattern": ["n", "1 if $test", "None", "True", "ORIGIN.x", "NOTHING.x", "maybe.x", "1 as total"],
    "anything": ["$int", "$bool", "$optional", "$tuple", "$set", "$point", "($anything,)",
                 "($anything if p else None)"],
    "operator": ["+", "-", "*", "//", "%", ">>", "&", "|", "^", "and", "or", "is", "in"],
    "builtin": ["all", "any", "bool", "frozenset", "len", "max", "min", "set", "sum", "tuple", "Kind", "Point"],
}  # fmt: skip

DEPTH = 4
SYMBOL = re.compile(r"\$(_?)([a-z]+)")


class Writer:
    """Writes one function. It leaves the dialect at most once, since one refusal would hide every other construct."""

    def __init__(self, rng: Random, *, may_leave_dialect: bool) -> None:
        self.rng = rng
        self.may_leave_dialect = may_leave_dialect
        self.is_in_dialect = True
        self.variables = 0

    def function(self) -> str:
        """Return the body of a function of the arguments that ``differential`` gives."""
        start = "total = 0\nmembers = {word, 2}\nif n != 1:\n    late = 1\n"
        statements = self._filled("$statement\n$statement\n", DEPTH, [])
        return start + statements + self._filled("return $result", DEPTH, [])

    def _filled(self, production: str, depth: int, scope: list[str]) -> str:
        self.variables += 1
        variable = f"x{self.variables}"

        def expanded(found: re.Match[str]) -> str:
            sees_variable, symbol = found.groups()
            if symbol == "variable":
                return variable
            visible = [*scope, variable] if sees_variable else scope
            text = self._filled(self._production(symbol, depth, visible), depth - 1, visible)
            return textwrap.indent(text, "    ") if symbol == "block" else text

        return SYMBOL.sub(expanded, production)

    def _production(self, symbol: str, depth: int, scope: list[str]) -> str:
        if symbol not in INSIDE:
            return self.rng.choice(OUTSIDE[symbol])
        odds = 2 if symbol in ("iterable", "pattern") else 12  # these symbols are rare
        if self.may_leave_dialect and self.is_in_dialect and symbol in OUTSIDE and self.rng.randrange(odds) == 1:
            self.is_in_dialect = False
            return self.rng.choice(OUTSIDE[symbol])
        if symbol in LEAVES and (depth <= 0 or self.rng.randrange(5) == 0):
            return self.rng.choice(LEAVES[symbol] + (scope * 6 if symbol == "int" else []))
        return INSIDE[symbol][0] if depth < -1 else self.rng.choice(INSIDE[symbol])
