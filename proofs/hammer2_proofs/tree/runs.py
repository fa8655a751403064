"""Draw random runs from a seed, and shrink the first one that breaks a rule."""

from collections.abc import Callable, Iterator
from functools import partial
from random import Random
from typing import Final, NamedTuple

from hammer2_proofs.support.cpu_timer import cpu_limit
from hammer2_proofs.support.shrinking import shrink, without_blocks
from hammer2_proofs.threads.interleave import Call
from hammer2_proofs.threads.tree import NO_ROOM, Node
from hammer2_proofs.tree.calls import FURTHER, OF_THE_CALLERS, Model
from hammer2_proofs.tree.faults import (
    DISCONNECTS,
    DISK_FAILS,
    FILLED_UP,
    FULL,
    UNFILLED,
    UNREADABLE,
    UNWRITABLE,
    Fault,
)
from hammer2_proofs.tree.rules import Broken, Callers, Client, Step
from hammer2_spec.vocabulary import Lookup, PfsType

RUNS: Final = 300
"""The runs of one piece."""
DEEP_PIECES: Final = 20
STEPS: Final = 25
"""No indirect block is ever removed, so longer runs would have few further splits."""
STEP_SECONDS: Final = 5

ROLES: Final = {"M": PfsType.MASTER, "S": PfsType.SLAVE, "m": PfsType.SOFT_MASTER, "s": PfsType.SOFT_SLAVE}
CLUSTERS: Final = ("M", "MM", "MM", "MMM", "MMM", "MMM", "MMM", "SMM", "MMSMM", "m", "mm", "smm")
CAPACITIES: Final = (2, 2, 3, 3, 9)
FUNCTIONS: Final = (*OF_THE_CALLERS, *FURTHER, "scan", "add", "unlink", *["rename"] * 5)
INSERTIONS: Final = ("create", "add", "rename")

Rates = dict[str, float]
"""The probability of each kind of fault at one chance. Most steps have one kind, which can strike several nodes."""
IN_A_SEARCH: Final = f"{DISCONNECTS} before the client searches"
MIXED: Final[Rates] = {UNREADABLE: 0.05, UNWRITABLE: 0.1, UNFILLED: 0.1, FULL: 0.3, FILLED_UP: 0.1, DISCONNECTS: 0.01}
IN_READS: Final[tuple[Rates, ...]] = ({}, {}, {UNREADABLE: 0.2}, {DISCONNECTS: 0.03}, {IN_A_SEARCH: 0.8})
IN_WRITES: Final[tuple[Rates, ...]] = ({}, {UNREADABLE: 0.25}, {UNREADABLE: 0.25}, {FILLED_UP: 0.5}, MIXED)
IN_CREATIONS: Final[tuple[Rates, ...]] = ({}, {}, {FULL: 0.4}, {UNFILLED: 0.4}, MIXED)
IN_MOVES: Final[tuple[Rates, ...]] = ({}, {FULL: 0.5}, {FULL: 0.5}, {DISCONNECTS: 0.03}, MIXED)
IN_THE_RECOVERY: Final[tuple[Rates, ...]] = ({}, {}, {}, {DISK_FAILS: 0.2, DISCONNECTS: 0.05})
RATES: Final = {
    **dict.fromkeys(("lookup", "lookup_both", "load", "walk", "scan"), IN_READS),
    **dict.fromkeys(("write", "resize", "delete", "unlink"), IN_WRITES),
    **dict.fromkeys(("create", "add"), IN_CREATIONS),
    "rename": IN_MOVES,
    **dict.fromkeys(("flush", "resync", "mount", "disconnect"), IN_THE_RECOVERY),
}


class Failure(Exception):
    """A run has failed. The message gives the rule, and then the steps."""


class Program(NamedTuple):
    """The nodes, and the steps."""

    nodes: tuple[Node, ...]
    steps: tuple[Step, ...]

    def broken(self, callers: Callers) -> Broken | None:
        """Take the steps, and return the first failure."""
        client = Client(self.nodes, callers)
        try:
            for step in self.steps:
                client.take(step, step.faults.__contains__)
        except Broken as broken:
            return broken
        return None

    def simpler(self) -> Iterator["Program"]:
        """Yield the program with fewer steps, or with fewer faults or references in one step."""
        for steps in without_blocks(self.steps):
            yield self._replace(steps=steps)
        for position, step in enumerate(self.steps):
            others = [step._replace(faults=faults) for faults in without_blocks(step.faults)]
            if step.call.function in OF_THE_CALLERS:
                others.append(step._replace(references=1))
            for other in others:
                yield self._replace(steps=(*self.steps[:position], other, *self.steps[position + 1 :]))

    def __str__(self) -> str:
        nodes = [
            f"node {slot}: a {PfsType(node.role).name.lower()} whose tables are full at {node.capacity} entries"
            for slot, node in enumerate(self.nodes)
        ]
        return "\n".join([*nodes, *map(str, self.steps)])


def draw_step(random: Random, client: Client, earlier: list[Step]) -> Step:
    """Return a step. Marked nodes are soon repaired, because most calls would otherwise be refused."""
    number, marked = len(earlier) + 1, sorted(client.tree.pfs.behind)
    if not client.unmarked_masters():
        return Step(number, Call("mount", ()))
    if earlier and earlier[-1].call.function in INSERTIONS and client.has_quorum() and random.random() < 0.4:
        place = earlier[-1].call.arguments[-2:]  # it is not flushed yet, and may be in a new indirect block
        return Step(number, random.choice((Call("lookup", place), Call("lookup_both", (*place, 0)))), 2)
    if marked and random.random() < (0.5 if client.has_quorum() else 0.9):
        return Step(number, Call("resync", (random.choice(marked),)))
    if random.random() < 0.15:
        node = (random.choice(client.tree.slots),)
        calls = [*[Call("flush", ())] * 4, Call("mount", ()), Call("resync", node), Call("disconnect", node)]
        return Step(number, random.choice(calls))
    call = draw_call(random, client.model)
    return Step(number, call, 2 if call.function in FURTHER else random.choice((1, 2)))


def draw_call(random: Random, model: Model) -> Call:
    """Return a call that mostly fits the tree."""
    elements = model.elements()
    directories = [name for name in elements if name.isalpha()]
    files = [name for name in elements if not name.isalpha()]
    new_key = random.choice([*range(NO_ROOM), NO_ROOM, NO_ROOM])
    directory, key = random.choice(directories), random.randrange(NO_ROOM)
    if files and random.random() < 0.7:
        directory, _, text = random.choice(files).partition("/")
        key = int(text)
    elif elements[directory].entries and random.random() < 0.5:
        key = random.choice(sorted(elements[directory].entries))

    function = random.choice(FUNCTIONS)
    arguments: tuple[object, ...] = (directory, key)
    match function:
        case "write" | "unlink":
            return Call(function, (random.choice(files),)) if files else Call("add", arguments)
        case "walk":
            arguments = ([random.choice(sorted(elements["root"].entries) or [key]), key],)
        case "scan":
            arguments = directory, random.choice((0, key)), int(random.choice((0, Lookup.SHARED, Lookup.NOLOCK)))
        case "create" | "add":
            arguments = directory, new_key
        case "rename":
            arguments = directory, key, random.choice((directory, random.choice(directories))), new_key
        case "resize":
            arguments = directory, key, random.randint(1, 3)
        case "lookup_both":
            arguments = directory, key, random.randrange(NO_ROOM)
    return Call(function, arguments)


def draw_fault(random: Random, rates: Rates, fault: Fault) -> bool:
    """Return whether a fault occurs."""
    return any(kind in fault.text and random.random() < rate for kind, rate in rates.items())


def run(random: Random, callers: Callers) -> None:
    """Draw one run while it is taken. Raises Failure."""
    nodes = tuple(Node(ROLES[letter], random.choice(CAPACITIES)) for letter in random.choice(CLUSTERS))
    client = Client(nodes, callers)
    steps: list[Step] = []
    for _ in range(STEPS):
        step = draw_step(random, client, steps)
        try:
            client.take(step, partial(draw_fault, random, random.choice(RATES[step.call.function])))
        except Broken as broken:
            steps.append(step._replace(faults=tuple(client.faults.occurred)))
            raise Failure(report(Program(nodes, tuple(steps)), broken, callers)) from None
        steps.append(step._replace(faults=tuple(client.faults.occurred)))


def report(program: Program, broken: Broken, callers: Callers) -> str:
    """Return the rule, and the shortest program that breaks it."""

    def fails(candidate: Program) -> bool:
        other = candidate.broken(callers)
        return other is not None and other.rule == broken.rule

    if not isinstance(broken.__cause__, TimeoutError):  # each try would take as long again
        program = shrink(program, Program.simpler, fails)
        broken = program.broken(callers) or broken
    return "\n".join([broken.rule, str(program), *broken.details])


def run_piece(seed: int, callers: Callers, piece: int) -> str:
    """Take the runs of one piece, and return a line for the user. Raises Failure."""
    numbers = range(piece * RUNS + 1, (piece + 1) * RUNS + 1)
    with cpu_limit(STEP_SECONDS):
        for number in numbers:
            run(Random(f"{seed}, run {number}"), callers)  # noqa: S311 - it is no secret
    return f"Tested on a tree: runs {numbers[0]:,} to {numbers[-1]:,}, of {STEPS} steps each, with seed {seed}"


def tree_checks(seed: int, deep: bool, callers: Callers) -> list[Callable[[], str]]:
    """Return the pieces."""
    return [partial(run_piece, seed, callers, piece) for piece in range(DEEP_PIECES if deep else 1)]
