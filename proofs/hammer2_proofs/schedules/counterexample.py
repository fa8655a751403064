"""A run that breaks something: made shorter, drawn with nodes as columns and steps as rows, and as it is made again."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import groupby, zip_longest
from shlex import quote
from textwrap import wrap
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.program import python
from hammer2_proofs.explorer.trace import changes
from hammer2_proofs.schedules.judge import Violation, shown
from hammer2_proofs.schedules.search import NO_END, Counterexample, must_end, what_breaks
from hammer2_proofs.schedules.world import STRIKES, Move, Scenario, Void, World
from hammer2_spec.protocol.notation import SHOWN, writes

WIDTH: Final = 24
"""Of the column of a node."""


def run(scenario: Scenario, wanted: Sequence[Move], *, to_the_end: bool = True) -> Counterexample | None:
    """What these moves break, those left out that cannot be made; then the plainest ones, to the end."""

    def go_on(world: World) -> None:
        left = list(wanted)
        while moves := world.moves():
            while left and left[0] not in moves:
                left.pop(0)
            if not left and not to_the_end:
                return
            world.make(left.pop(0) if left else moves[0])
            must_end(world)
        world.end()

    return what_breaks(World(scenario), go_on)


def first_impossible(scenario: Scenario, moves: Sequence[Move]) -> int | None:
    """Of moves that break nothing the number, from 1, of the first that cannot be made; nothing if all can."""
    with closing(World(scenario)) as world:
        for number, move in enumerate(moves, start=1):
            if move not in world.moves():
                return number
            try:
                world.make(move)
            except Void:
                return number
    return None


def shortened(scenario: Scenario, found: Counterexample) -> Counterexample:
    """A run of which no move can be left out, nor any few moves that follow each other.

    One without an end that does not stay at one move is left as it is: each try would take as long.
    """
    if len(found.moves) > NO_END:
        return found
    at_first, size = found, len(found.moves) // 2
    while size:
        at = 0
        while at < len(found.moves):
            shorter = run(scenario, found.moves[:at] + found.moves[at + size :])
            if shorter is not None and len(shorter.moves) < len(found.moves):
                found = shorter
            else:
                at += size
        size //= 2
    return found if found is at_first else shortened(scenario, found)  # what was needed before may not be now


class Row(NamedTuple):
    """One step."""

    move: str
    nodes: list[str]
    """What each node does, and what becomes of its part of the control state."""
    clients: list[str]
    """What becomes of each client's."""

    @property
    def is_quiet(self) -> bool:
        """Whether a node does something, and the control state stays as it was."""
        told = [cell for cell in (*self.nodes, *self.clients) if cell]
        return self.move.isdigit() and len(told) == 1 and "; " not in told[0]


def rows(scenario: Scenario, moves: Sequence[Move]) -> list[Row]:
    """Every step of a run, the one that breaks something last."""
    world, found = World(scenario), []
    for move in moves:
        before, heard = world.judge.state, len(world.judge.outcomes)
        does = _does(world, move)
        with suppress(Violation, Void):
            world.make(move)
        after, sizes = world.control.state, (len(world.media), len(scenario.programs))
        cells = _cells(world, changes(before, after._replace(elections=before.elections, faults=before.faults)))
        nodes = ["; ".join([*does.get(n, []), *cells.get(f"nodes[{n}]", [])]) for n in range(sizes[0])]
        clients = ["; ".join(cells.get(f"clients[{c}]", [])) for c in range(sizes[1])]
        for outcome in world.judge.outcomes[heard:]:
            clients[int(outcome.split(":")[0])] += f" -> {outcome.partition(': ')[2]}"
        found.append(Row(str(move), nodes, clients))
    world.close()
    return found


def folded(found: Iterable[Row]) -> Iterator[tuple[str, Row]]:
    """The rows with their numbers; what a node does in quiet steps that follow each other is one."""
    for _, group in groupby(enumerate(found, start=1), key=lambda it: it[1].move if it[1].is_quiet else it[0]):
        (first, row), *more = group
        if not more:
            yield f"{first}", row
            continue
        n = int(row.move)
        does = ", ".join([row.nodes[n], *(after.nodes[n].rpartition(": ")[2] for _, after in more)])
        yield f"{first}-{more[-1][0]}", row._replace(nodes=[*row.nodes[:n], does, *row.nodes[n + 1 :]])


def _does(world: World, move: Move) -> dict[int, list[str]]:
    if move.what == "step" or move.what in STRIKES:
        does = [] if move.what == "step" else [move.what.replace("-", " ").upper()]  # first: there it is never broken
        if (errand := world.sim.nodes[move.node].next_errand()) is not None:
            whom = f"client {errand.client}" if isinstance(errand.client, int) else errand.client
            does.append(f"{whom}: {_words(errand.step)}")
        return {move.node: does}
    if move.what in ("late", "gone", "back"):
        return {move.node: [move.what.upper()]}
    return {}


def _words(step: Any) -> str:  # noqa: ANN401 - a function, or a partial one
    """What a step is called; one that only carries another to the node has that one's name."""
    cells = [cell.cell_contents for cell in getattr(step, "__closure__", None) or ()]
    carried = next((it for it in cells if isinstance(it, partial)), step)
    function = carried.func if isinstance(carried, partial) else carried
    return str(function.__qualname__).rpartition(".")[2].strip("_").replace("_", " ")


def _cells(world: World, changed: Mapping[str, tuple[object, object]]) -> dict[str, list[str]]:
    cells: dict[str, list[str]] = {}
    for path, (_, new) in changed.items():
        record, _, field = path.rpartition(".")
        value = _value(world, f"{record.partition('[')[0]}.{field}", new)
        cells.setdefault(record, []).append(f"{field.replace('_', ' ')} {value}")
    return cells


def _value(world: World, field: str, new: object) -> str:
    write = SHOWN.get(field)
    if not write or not isinstance(new, int):
        return str(getattr(new, "name", new)).lower()
    if write is writes and new.bit_length() <= len(world.judge.bits):  # as the judge calls them, but for new media
        return shown(world.judge.as_writes(new))
    return write(world.judge.setup, new)


def picture(scenario: Scenario, moves: Sequence[Move]) -> list[str]:
    """The rows, as lines of text."""
    clients = range(len(scenario.programs))
    heads = ["", "step", *[f"node {n}" for n in range(scenario.masters + scenario.slaves)], *[f"client {c}" for c in clients]]
    table = [[numbers, row.move, *row.nodes, *row.clients] for numbers, row in folded(rows(scenario, moves))]
    widths = [min(WIDTH, max(len(line[i]) for line in [heads, *table])) for i in range(len(heads))]
    lines = []
    for row in [heads, ["-" * width for width in widths], *table]:
        columns = [wrap(cell, width) if cell else [] for cell, width in zip(row, widths, strict=True)]
        lines += [
            "  ".join(part.ljust(width) for part, width in zip(parts, widths, strict=True)).rstrip()
            for parts in zip_longest(*columns, fillvalue="")
        ]
    return lines


def command(scenario: Scenario, moves: Sequence[Move], plant: str = "") -> str:
    """What makes the run again."""
    steps = " ".join(map(str, moves))
    planted = f" --plant {quote(plant)}" if plant else ""
    return f"{quote(python())} -m hammer2_proofs.schedules {quote(scenario.name)}{planted} --steps {quote(steps)}"


def told(scenario: Scenario, found: Counterexample, plant: str = "") -> list[str]:
    """A counterexample for people: the program, the picture, what is broken, and how it is made again."""
    return [
        f"{scenario.bounds}:",
        *picture(scenario, found.moves),
        f"after {len(found.moves)} steps: {found.what}",
        f"Reproduce with: {command(scenario, found.moves, plant)}",
    ]


def as_object(scenario: Scenario, found: Counterexample, plant: str = "") -> dict[str, object]:
    """The same for machines."""
    return {
        "scenario": scenario.name,
        "programs": scenario.programs,
        "what": found.what,
        "steps": [str(move) for move in found.moves],
        "rows": [row._asdict() for row in rows(scenario, found.moves)],
        "reproduce": command(scenario, found.moves, plant),
    }
