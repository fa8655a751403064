"""Sequences of rules: their arguments, and how to enumerate, draw, run, shrink and print them."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import product
from random import Random
from typing import Final, NamedTuple

from hammer2_proofs.stateful.system import System

SHAPES: Final = ((3, 0), (3, 0), (3, 1), (4, 0), (2, 1), (5, 0), (1, 1))
"""Masters and slaves."""
_NAMES, _NODES, _EITHER = ("aa", "bb"), range(5), (False, True)
_KINDS = ("put", "snapshot", "remove", "delete_snapshot")
_SIZES = (700, 8, 3000, 66_000)
_ALL_BUT_ONE = (0b11110, 0b11101, 0b11011)
"""Sets of nodes whose damage leaves a single good copy."""

RULES: Final[dict[str, tuple[Sequence[object], ...]]] = {
    "change": (("put", *_KINDS), _NAMES, _SIZES),
    "begin": ((*_KINDS, "overwrite", "rename"), _NAMES, range(200), _SIZES),
    "lock": (_EITHER, range(40)),
    "unlock": (_EITHER,),
    "read": (),
    "fail": (_NODES, ("gone", "gone", "write", "full", "read"), range(30)),
    "glitch": (_NODES, ("write", "full", "read", "flip"), range(30)),
    "drop": (_NODES, _EITHER, range(80)),
    "cut_power": (range(80),),
    "restart": (),
    "rot": (_NAMES, (*range(1, 32), *_ALL_BUT_ONE * 10)),
    "back_up": (_NODES,),
    "restore": (_NODES,),
    "heal": (),
    "resync": (),
    "replace": (_NODES,),
}
"""The methods of ``System``, each with the values of its arguments."""

Step = tuple[str, tuple[object, ...]]

SMALL: Final[tuple[Step, ...]] = (
    *(("change", (kind, "aa")) for kind in _KINDS),
    ("begin", ("put", "aa", 70)),
    ("lock", (False,)),
    ("unlock", ()),
    ("read", ()),
    ("fail", (2, "gone")),
    ("fail", (0, "write", 12)),
    ("glitch", (1, "read", 3)),
    ("drop", (1, False, 20)),
    ("cut_power", (45,)),
    ("restart", ()),
    ("rot", ("aa", 0b011)),
    ("back_up", (1,)),
    ("restore", (1,)),
    ("heal", ()),
    ("resync", ()),
    ("replace", (2,)),
)
"""Every rule with fixed arguments, for the exhaustive search."""


class Program(NamedTuple):
    """One run of the machine."""

    setup: tuple[int, int, int]
    """The arguments of ``System``."""
    steps: tuple[Step, ...]

    def __str__(self) -> str:
        calls = [f"system.{rule}({', '.join(map(repr, arguments))})" for rule, arguments in self.steps]
        return "\n".join(
            [f"from {System.__module__} import System", f"system = System{self.setup}", *calls, "system.finish()"]
        )

    def failure(self) -> Exception | None:
        """Run it, and return the exception that ends it, if any."""
        try:
            with closing(System(*self.setup)) as system:
                for rule, arguments in self.steps:
                    getattr(system, rule)(*arguments)
                system.finish()
        except Exception as error:  # noqa: BLE001 - a crash of the store is a finding too
            return error
        return None

    def shrunk(self) -> "Program":
        """Drop steps from a failing program while it keeps failing."""
        best = self
        for at in reversed(range(len(self.steps))):
            if (shorter := best._replace(steps=best.steps[:at] + best.steps[at + 1 :])).failure():
                best = shorter
        return best if best == self else best.shrunk()


RESYNC_WITHOUT_SPACE: Final = Program(
    (3, 0, 0),
    (
        ("change", ("snapshot", "aa")),
        ("fail", (2, "gone")),
        ("change", ("delete_snapshot", "aa")),
        ("change", ("put", "bb")),
        ("heal", ()),
        ("glitch", (2, "full", 6)),
        ("resync", ()),
    ),
)
"""A resync must first free a deleted snapshot. Random programs seldom get there."""


def exhaustive(depth: int) -> Iterator[Program]:
    """Yield every sequence of up to ``depth`` steps from SMALL, on three masters."""
    for length in range(1, depth + 1):
        yield from (Program((3, 0, 0), steps) for steps in product(SMALL, repeat=length))


def drawn(seed: int, length: int = 14) -> Program:
    """Return a random program. It uses a random subset of the rules, so that rare combinations get their turn."""
    chance = Random(seed)  # noqa: S311 - reproducible, not secret
    rules = ["change", "change", "change", "fail", *chance.sample([*RULES], 6)]
    steps = tuple((rule, tuple(map(chance.choice, RULES[rule]))) for rule in chance.choices(rules, k=length))
    return Program((*chance.choice(SHAPES), seed), steps)
