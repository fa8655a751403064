"""Sequences of rules: their arguments, and how to enumerate, draw, run, shrink and print them."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import product
from random import Random
from typing import Final, NamedTuple

from hammer2_proofs.stateful.deployment import LAYOUTS
from hammer2_proofs.stateful.system import System

SHAPES: Final = ((3, 0), (3, 0), (3, 1), (4, 0), (2, 1), (5, 0), (1, 1))
"""Masters and slaves."""
_NAMES, _NODES, _EITHER = ("aa", "bb"), range(5), (False, True)
_KINDS = ("put", "snapshot", "remove", "delete_snapshot")
_SIZES = (700, 8, 3000, 66_000)
_ALL_BUT_ONE = (0b11110, 0b11101, 0b11011)
"""Sets of nodes whose damage leaves a single good copy."""

Rules = dict[str, tuple[Sequence[object], ...]]

LOCAL_RULES: Final[Rules] = {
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
"""The rules that need one client and no network."""
_CLIENTS, _WAITS = range(3), (0, 0.0005, 0.002, 0.01, 0.05, 0.3, 30)
_MOST_SIZES = (*_SIZES, 700, 140_000)
RULES: Final[Rules] = LOCAL_RULES | {
    "change": (("put", *_KINDS), _NAMES, _MOST_SIZES, _CLIENTS),
    "read": (_CLIENTS,),
    "cut_power": (range(80), _EITHER),
    "resync": (_CLIENTS, (1e9, 1e9, *_WAITS)),
    "replace": (_NODES, _CLIENTS, (1e9, 1e9, *_WAITS)),
    "start": (_CLIENTS, ("get", "remove", "put", *_KINDS), _NAMES, _MOST_SIZES, _WAITS, (None, None, 0.003, 0.05, 1)),
    "burst": (_CLIENTS, (700, 700, 8), _WAITS),
    "churn": (_CLIENTS,),
    "download": (_CLIENTS, _NAMES, (0, 0.01, 3), _WAITS),
    "status": (_CLIENTS,),
    "command": (_CLIENTS, ("fsck", "fsck", "list", "rescue")),
    "idle": ((0.001, 0.1, 2.5, 5),),
    "slow_disk": (_NODES, (0.01, 0.01, 0.7, 12), _EITHER),
    "crash": (_NODES, ("power", "power", "kill", "protocol"), (0, 0, 0.002, 3)),
    "restart_nodes": (_EITHER,),
    "away": (_NODES,),
    "reopen": (_CLIENTS, _EITHER),
    "pause": (_NODES, _EITHER, (0.3, 2.5, 2.5, 15)),
    "skew": (range(8), (0.25, 0.9, 4)),
    "link": (_CLIENTS, (1, 2, 4, 3, 5, 6, 31), ("requests", "replies", "lossy", "slow", "fine")),
    "swap": (_NODES, _NODES),
    "attach": (),
    "rot_block": (_NODES, ("header", "reserved", "tree", "tree"), range(64)),
    "recover": (),
    "stall": (_CLIENTS, range(48), (0.3, 2.5, 5, 15)),
    "echo": (_CLIENTS,),
    "squeeze": (_NODES,),
    "delete_image": (_NODES, _CLIENTS, _EITHER),
}
"""The methods of ``System``, each with the values of its arguments."""
_WORK: Final = ("change", "change", "start", "start", "burst", "read", "download")
_UPKEEP: Final = ("replace", "replace", "resync", "fail", "cut_power", "status", "command")
_DISK_FAULTS: Final = ("fail", "glitch", "slow_disk", "cut_power", "restart", "reopen", "pause", "rot")
_NETWORK: Final = ("crash", "restart_nodes", "away", "link", "swap", "attach")
_STAGED: Final = ("stall", "echo", "squeeze", "delete_image")
"""Faults that show only beside certain work, so they are left to ``collisions``."""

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
"""The local rules with fixed arguments, for the exhaustive search."""


class Program(NamedTuple):
    """One run of the machine."""

    setup: tuple[int, int, int] | tuple[int, int, int, str] | tuple[int, int, int, str, bool]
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
    """Return a random program for a local store, from a random subset of the local rules."""
    chance = Random(seed)  # noqa: S311 - reproducible, not secret
    rules = ["change", "change", "change", "fail", *chance.sample([*LOCAL_RULES], 6)]
    steps = tuple((rule, tuple(map(chance.choice, LOCAL_RULES[rule]))) for rule in chance.choices(rules, k=length))
    return Program((*chance.choice(SHAPES), seed), steps)


def swarm(seed: int, length: int = 16) -> Program:
    """Return a random program for any layout. The seed chooses the faults that are on, so rare ones get their turn."""
    chance = Random(seed)  # noqa: S311 - reproducible, not secret
    layout = chance.choice(("network", "network", *LAYOUTS))
    is_large = chance.random() < (0.04 if layout == "network" else 0.25)
    usable = [it for it in RULES if it not in (*_NETWORK, *_STAGED)]
    usable += [*_NETWORK] * {"local": 0, "mixed": 1, "network": 3}[layout]
    rules = [*chance.sample(_WORK, 4), "change", chance.choice(_UPKEEP), *chance.sample(usable, chance.randint(2, 6))]
    rules = [it for it in rules if it != "churn" or chance.random() < 0.3]
    steps: tuple[Step, ...] = (("read", (1,)),) * chance.randrange(2)  # a client starts with or without caches
    steps += tuple((rule, tuple(map(chance.choice, RULES[rule]))) for rule in chance.choices(rules, k=length))
    steps = steps[: length // 2] if is_large else steps
    return Program((*chance.choice((*SHAPES, *SHAPES, (3, 0), (1, 0))), seed, layout, is_large), steps)


def episodes(seed: int) -> Program:
    """Return a random program in which each fault strikes between the work of two clients on one file.

    Independent steps seldom meet on the same file and node, which most failures need.
    """
    chance = Random(seed)  # noqa: S311 - reproducible, not secret
    layout = chance.choice(("network", "network", *LAYOUTS))
    faults = (*_DISK_FAULTS, *_NETWORK * 2 * (layout == "network"), *["timeout"] * 4 * (layout != "network"))
    steps: list[Step] = []
    for _ in range(3):
        one, other = chance.sample(range(2), 2)
        focus: dict[Sequence[object], object] = {it: chance.choice(it) for it in (_NAMES, _NODES, _MOST_SIZES)}
        for client, rules in (
            (one, ("read", "read", "change", "download", "start")),
            (other, ("change", "change", "start", "burst")),
            (one, faults),
            (one, ("read", "read", "change", "change", *_UPKEEP)),
        ):
            if (rule := chance.choice(rules)) == "timeout":
                steps.append(("start", (one, "put", focus[_NAMES], max(_MOST_SIZES), 0, chance.choice((0.003, 0.05)))))
            else:
                given = focus | {_CLIENTS: client}
                values = (
                    given[it] if it in given and chance.random() < 0.8 else chance.choice(it) for it in RULES[rule]
                )
                steps.append((rule, tuple(values)))
        if seed % 3:  # a write or a repair would replace a stale view before any read shows it
            steps.insert(-1, ("read", (one,)))
    is_large = layout != "network" and chance.random() < 0.4
    return Program((*chance.choice(SHAPES), seed, layout, is_large), tuple(steps))


class _Scene:
    """Steps that meet: they share a file and two nodes. The arguments that a situation leaves open are random."""

    def __init__(self, chance: Random, nodes: int, *, is_served: bool) -> None:
        self._chance, self._nodes, self._is_served = chance, nodes, is_served
        self._one, self._other = chance.sample(range(2), 2)
        self._pair = [it % nodes for it in chance.sample(range(max(nodes, 2)), 2)]
        self._name, self._kind = chance.choice(_NAMES), chance.choice(("put", "remove", "remove", *_KINDS))
        self.steps: Final[list[Step]] = []

    def _add(self, rules: Sequence[str], *first: object, client: int | None = None, node: int | None = None) -> None:
        """Add one of these rules. ``first`` are its first arguments."""
        rule = self._chance.choice(rules)
        given: dict[int, object] = {id(_NAMES): self._name, id(_CLIENTS): self._one if client is None else client}
        nodes = iter(self._pair if node is None else [node])
        values = [next(nodes) if it is _NODES else given.get(id(it), self._chance.choice(it)) for it in RULES[rule]]
        self.steps.append((rule, (*first, *values[len(first) :])))

    def race(self) -> None:
        """One client stalls in the middle of a change, while another changes the same file."""
        self._add(["change"], "put", self._name, 700, client=self._chance.randrange(2))
        self._add(["read"])
        requests_per_node = self._chance.choice((2, 3, 8))
        self._add(["stall"], self._one, self._chance.randrange(requests_per_node * self._nodes), 4)
        self._add(["start"], self._one, self._kind, self._name, self._chance.choice(_SIZES), 0.3, None)
        self._add(["change"], self._chance.choice((self._kind, self._kind, *_KINDS)), client=self._other)
        self._add(["idle"], 4)
        self._add(["read"], client=self._other)

    def outage(self) -> None:
        """Disks fail in the same way on top of another fault, and an operator attends to both nodes."""
        others = ("rot", "swap", "swap", "echo", "echo") if self._is_served else ("rot", "slow_disk")
        if (other := self._chance.choice(others)) == "rot":
            self._add(["rot"], self._name, 31 & ~(1 << self._pair[0]))
        else:
            self._add([other])
        self._add(("read", "change"))
        how = self._chance.choice(("read", "read", "write", "full"))
        for node in self._pair[: self._chance.choice((0, 1, 2, 2))]:
            self._add(["fail"], node, how, self._chance.choice((0, 0, 0, self._chance.randrange(30))))
        if self._chance.random() < 0.3:
            self._add(["status"])
        else:
            for node in self._pair:
                self._add(["replace"], node, self._one, 1e9)

    def lost_image(self) -> None:
        """An image is deleted under a client that has it open, just after a call, whose writes may still be queued."""
        self._add(("read", "change", "start"), client=self._other)
        self._add(["delete_image"])
        self._add(["read"], client=self._other)

    def long_read(self) -> None:
        """A slow download lasts while its file is changed many times."""
        self._add(["change"], "put", self._name, size := self._chance.choice((66_000, 140_000, 140_000)))
        self._add(["download"], self._one, self._name, 3, 0.3)
        for _ in range(self._chance.randrange(1, 9)):
            self._add(["change"], self._chance.choice(("put",) * 8 + _KINDS), self._name, size, client=self._other)
        self._add(["idle"], 7)

    def broken_write(self) -> None:
        """A change is cut short, ever later, and the store is read at once. Another may have timed out before it."""
        fault, size = self._chance.choice(("kill", "glitch", "power")), self._chance.choice(_SIZES)
        for node in self._pair * (fault == "power"):
            self._add(["slow_disk"], node, 0.7, False)
        first, stride = self._chance.randrange(12), 1 if fault == "glitch" else 4
        for after in range(first, first + 6 * stride, stride):
            if fault == "power":
                self._add(["change"], "put")
                self._add(["start"], self._one, "put", self._name, size, 30, 0.3)
            if fault == "glitch":
                for node in self._pair:
                    self._add(["squeeze"], node)
                self._add(["glitch"], self._pair[0], "write", after)
            else:
                self._add(["cut_power"], after, fault == "kill")
            self._add(["change"], "put", self._name, size)
            self._add(["read"])


def collisions(seed: int) -> Program:
    """Return a random program of situations in which several faults or calls overlap. All faults end after each."""
    chance = Random(seed)  # noqa: S311 - reproducible, not secret
    layout = chance.choice(("network", "network", "local"))
    masters, slaves = chance.choice((*SHAPES, (5, 0), (3, 2)) if layout == "network" else (*SHAPES, (2, 0), (2, 0)))
    situations = [_Scene.race, _Scene.outage] if layout == "network" else [_Scene.broken_write] * 2
    steps: list[Step] = []
    chosen = chance.choices([*situations * 2, _Scene.outage, _Scene.long_read], k=3)
    for situation in chosen + [_Scene.lost_image] * (seed % 2):
        situation(scene := _Scene(chance, masters + slaves, is_served=layout == "network"))
        steps += [*scene.steps, ("heal", ())]
    return Program((masters, slaves, seed, layout), tuple(steps[:-1]))


def mixed(seed: int) -> Program:
    """Return a program of ``swarm``, ``episodes`` or ``collisions``, in turn."""
    return (swarm, episodes, collisions)[seed % 3](seed // 3)
