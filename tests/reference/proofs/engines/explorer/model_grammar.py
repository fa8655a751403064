"""A grammar of small models, inside the explorer's dialect and just outside it.

``<name>`` is a nonterminal. The first rule of each is the simplest, and leads to no recursion.
"""

import re
import textwrap
from random import Random

PRELUDE = """
from enum import IntEnum, IntFlag
from typing import NamedTuple
from hammer2_models.transition_system import replaced

LIMIT = 5

class Level(IntEnum):
    LOW = 1
    HIGH = 2

class Bits(IntFlag):
    ONE = 1
    TWO = 2

class Setup(NamedTuple):
    size: int = 3
    on: bool = True
    weights: tuple[int, ...] = (4, -7, 0)
    half: float = 0.5

class Item(NamedTuple):
    value: int = 2
    on: bool = False

class State(NamedTuple):
    items: tuple[Item, ...]
    total: int = 0
    other: int = 0

def grown(item: Item, amount: int) -> Item:
    return item._replace(value=(item.value + amount) % 11, on=not item.on)

def counted(s: State) -> State:
    return s._replace(total=(s.total + 1) % 11)
"""

PROGRAM = """
def number(m: Setup, s: State, x: int, y: int, item: Item) -> int:
    <statement>
    return (x + 3 * y + item.value + <reduction>) % 997

def step(m: Setup, s: State) -> State | None:
    x, y, item = s.total, s.other - 3, s.items[1]
    if x == 1 and <bool>:
        return None
    y = number(m, s, <int>, y, <item>)
    <change>
    return s._replace(other=(s.other + x + 3 * y + item.value) % 997)
"""

INSIDE = {
    "int": [
        *("x", "y", "item.value", "s.total", "s.other", "<constant>", "<item>.value", "m.weights[<index>]"),
        *("(<int> <operator> <int>)", "(<int> <division> (<int> | 1))", "(<int> <division> <constant>)"),
        *("(<int> % 9 * <int>)", "(<int> << (<int> & 3))", "(<int> >> (<int> & 63))", "(-<int>)", "(~<int>)"),
        *("(<int>).bit_count()", "int(<bool>)", "<extreme>(<int>, <int>)", "<reduction>"),
    ],
    "constant": ["1", "4", "-3", "LIMIT", "Level.HIGH", "m.size"],
    "operator": ["+", "-", "&", "|", "^"],
    "division": ["//", "%"],
    "extreme": ["max", "min"],
    "order": ["<", "<=", "==", "!=", ">", ">="],
    "index": ["0", "2", "<int> % 3"],
    "reduction": ["sum(<int> <clauses>)", "<extreme>((<int> <clauses>), default=<int>)"],
    "clauses": [
        "for item in s.items<filters>",
        "for x, item in enumerate(s.items)<filters>",
        "for x in range(y % 4)<filters>",
        "for x in range(3) if x != s.total for y in range(x, 6, 2)<filters>",
    ],
    "filters": ["", " if <bool>", " if <bool> if <bool>"],
    "bool": [
        *("item.on", "m.on", "False", "<item>.on", "(not <bool>)", "(<int> <order> <int>)", "(<bool> <order> <bool>)"),
        *("(<int> <order> <int> <order> <int>)", "(<bool> and <bool>)", "(<bool> or <bool> or <bool>)"),
        *("(<int> in (1, <int>))", "(<int> not in (<int>,))", "any(<bool> <clauses>)", "all(<bool> <clauses>)"),
        # These would raise if they were not lazy.
        *("(0 <= x < 3 and grown(s.items[x], <int>).on)", "(y == 0 or <int> // y > 0)", "(0 < x < 9 // x)"),
        "any(6 // (2 - k) > 3 for k in range(3))",
    ],
    "item": [
        *("item", "s.items[<index>]", "Item(on=<bool>)", "grown(<item>, <int>)"),
        "<item>._replace(value=<int> % 11, on=<bool>)",
    ],
    "statement": [
        *("x = <int> % 97", "y: int = <int> % -97", "y <operator>= <int> % 7", "item = <item>", "x, y = s.other, 2"),
        "<statement>\n<statement>",
        "if <bool>:\n    <statement>\nelif <bool>:\n    return <int> % 97\nelse:\n    <statement>",
        "if <bool>:\n    z = <int>\nelse:\n    z = 1\nx = z % 97",
        "for <loop>:\n    <statement>",
        "for <loop>:\n    if <bool>:\n        <jump>\n    <statement>",
        "match <int>:\n    case 0 | -1:\n        <statement>\n    case <pattern>:\n        <statement>",
    ],
    "loop": ["item in s.items", "x, item in enumerate(s.items)", "x in range(<int> % 4)", "y in range(-1, x % 6, 2)"],
    "jump": ["continue", "break", "return x % 97"],
    "pattern": ["_", "Level.LOW", "item.value"],
    "change": [
        *("s = <state>", "s = <state>\n<change>", "if <bool>:\n    return <state>"),
        *("if <bool>:\n    <change>\nelse:\n    <change>", "for x in range(s.total % 3):\n    <change>"),
    ],
    "state": [
        *("counted(s)", "counted(s)._replace(other=x)", "s._replace(total=<int> % 97, other=s.total)"),
        *("s._replace(items=<items>, total=<int> % 97)", "s._replace(total=<int> % 97, items=<items>)"),
    ],
    "items": [
        "replaced(s.items, <index>, <item>)",
        "replaced(replaced(s.items, <index>, <item>), 0, s.items[<index>])",
        "tuple(grown(each, s.total + place) for place, each in enumerate(s.items))",
        "tuple(Item(value=int(each.on), on=each.value > x) for each in s.items)",
    ],
}
"""Every program of these rules compiles, and never raises."""

OUTSIDE = {
    "int": [
        *("(<int> <division> <int>)", "(<int> << y % 99 - 3)", "(1 << x % 9 + 60)", "(<int> >> <int>)", "(x >> 64)"),
        *(f"(<int> * {2**62})", f"(<int> <operator> {2**63 - 1})", f"(-{2**63 - 1} - 1) // (y | -1)", str(2**64 + 1)),
        *("(<int> or <int>)", "(<bool> + <int>)", "(x if <bool> else y)", "(x ** 2)", "(z := <int>)", "(~Bits.ONE)"),
        *("max(x, y, 3)", "min(x, y, key=abs)", "int(m.half * 4)", "z", "int(Item(value=1 // x).on)"),
    ],
    "index": ["<int>", "-1", "3", "<bool>"],
    "reduction": [
        *("sum((<int> <clauses>), 2)", "sum((<int> <clauses>), start=2)", "max(<int> <clauses>)"),
        *("max((<int> <clauses>), default=0, key=abs)", "sum([<int> <clauses>])", f"sum({2**62} <clauses>)"),
    ],
    "clauses": ["for <loop><filters>", "for x in range(y % 3) for y in range(2)", "for _result in range(3)"],
    "bool": ["<int>", "(x is y)", "(<bool> == <int>)", "(x in ())", "(x in (x, 1 // y))", "(item == <item>)"],
    "item": ["Item(1, True)", "grown(amount=1, item=item)", "Item(value=<int> * 65536)"],
    "statement": [
        *("x, y = y, x", "x = y = 1", "x, (y, z) = 1,", "x = LIMIT\nLIMIT = 1", "max = 1", "item__value = 7"),
        *("if <bool>:\n    z = 1\nx = z", "for z in range(x % 2):\n    pass\ny = z", "unused = s.items[x]"),
        *("for <loop>:\n    <jump>\nelse:\n    <statement>", "assert <bool>", "return 1\nyield"),
    ],
    "loop": [
        *("x, item in enumerate(s.items, start=1)", "x, item in enumerate(s.items, 1)", "x in range(3, 0, -1)"),
        *("x in range(3, step=2)", "x in range(0, 3, 1, 1)", "x in (k for k in range(3) if k != 1)", "x in s.items"),
    ],
    "pattern": ["x", "1 as y", "_ if <bool>", "True"],
    "change": [
        *("<change>\nif <bool>:\n    return None", "old = s\n<change>\nx = old.total"),
        "for x in range(2):\n    if x == 1:\n        return None\n    <change>",
        "for item in s.items:\n    <change>",
    ],
    "state": ["<state>._replace(other=s.total)", "counted(<state>)", "s._replace(other=<int> * 9999)"],
    "items": [
        *("tuple(<item> <clauses>)", "tuple(<item> for each in s.items<filters>)"),
        "replaced(<items>, <index>, <item>)",
    ],
}
"""Rules that leave the dialect, always or for some values."""

NONTERMINAL = re.compile(r"( *)<([a-z]+)>")
DEPTH = 4


class Derivation:
    """Expands nonterminals at random, and uses at most ``outside`` rules that leave the dialect."""

    def __init__(self, rng: Random, outside: int) -> None:
        self.rng = rng
        self.outside = outside

    def expanded(self, text: str = PROGRAM, depth: int = 0) -> str:
        def replacement(found: re.Match[str]) -> str:
            spaces, name = found.groups()
            return textwrap.indent(self.expanded(self._rule(name, depth), depth + 1), spaces)

        return NONTERMINAL.sub(replacement, text)

    def _rule(self, name: str, depth: int) -> str:
        if depth >= DEPTH:
            return INSIDE[name][0]
        # Expressions are many, and would otherwise take nearly all turns.
        odds = 30 if name in ("int", "bool", "item") else 8
        if self.outside and name in OUTSIDE and self.rng.randrange(odds) == 1:
            self.outside -= 1
            return self.rng.choice(OUTSIDE[name])
        return self.rng.choice(INSIDE[name])
