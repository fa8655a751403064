"""Replay, shrink and draw counterexamples, with a column per node and a row per step.

A counterexample is a list of *moves*: the steps and faults that the schedule explorer chose. A ``World`` is
deterministic, so it is shrunk and drawn by replaying moves on a new one. Dropping a move can make later ones
impossible, which is why ``run`` skips those. The *control state* is the protocol's state as the store keeps it, and
``plant`` names an injected bug.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import groupby, zip_longest
from shlex import quote
from textwrap import wrap
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.program import python
from hammer2_proofs.engines.explorer.trace import changes
from hammer2_proofs.store.schedules.judge import Violation, shown
from hammer2_proofs.store.schedules.search import NO_END, Counterexample, must_end, what_breaks
from hammer2_proofs.store.schedules.world import STRIKES, Move, Scenario, Void, World
from hammer2_proofs.support.words import counted
from hammer2_spec.replication.protocol.notation import SHOWN, writes

WIDTH: Final = 24
"""The width of a column."""


def run(scenario: Scenario, wanted: Sequence[Move], *, to_the_end: bool = True) -> Counterexample | None:
    """Make these moves, skipping impossible ones, then default moves to the end. Return the violation, if any."""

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
    """Return the number, from 1, of the first impossible move of a run without a violation, or None."""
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
    """Shrink a counterexample until no move or block of moves can be dropped.

    An endless run is returned unchanged, because each attempt would take as long.
    """
    if len(found.moves) > NO_END:
        return found
    at_first = found
    size = len(found.moves) // 2
    while size:
        position = 0
        while position < len(found.moves):
            shorter = run(scenario, found.moves[:position] + found.moves[position + size :])
            if shorter is not None and len(shorter.moves) < len(found.moves):
                found = shorter
            else:
                position += size
        size //= 2
    return found if found is at_first else shortened(scenario, found)  # more moves may have become redundant


class Row(NamedTuple):
    """One step of a drawing."""

    move: str
    nodes: list[str]
    """For each node, its step and the changes to its control state."""
    clients: list[str]
    """For each client, the changes to its control state."""

    @property
    def is_quiet(self) -> bool:
        """Whether the step runs on one node and leaves the control state unchanged."""
        filled_cells = [cell for cell in (*self.nodes, *self.clients) if cell]
        return self.move.isdigit() and len(filled_cells) == 1 and "; " not in filled_cells[0]


def rows(scenario: Scenario, moves: Sequence[Move]) -> list[Row]:
    """Return a row for each step of a run."""
    world = World(scenario)
    found = []
    for move in moves:
        before = world.judge.state
        heard = len(world.judge.outcomes)
        does = _does(world, move)
        with suppress(Violation, Void):
            world.make(move)
        after = world.control.state
        sizes = (len(world.media), len(scenario.programs))
        cells = _cells(world, changes(before, after._replace(elections=before.elections, faults=before.faults)))
        nodes = ["; ".join([*does.get(n, []), *cells.get(f"nodes[{n}]", [])]) for n in range(sizes[0])]
        clients = ["; ".join(cells.get(f"clients[{c}]", [])) for c in range(sizes[1])]
        for outcome in world.judge.outcomes[heard:]:
            clients[int(outcome.split(":")[0])] += f" -> {outcome.partition(': ')[2]}"
        found.append(Row(str(move), nodes, clients))
    world.close()
    return found


def folded(found: Iterable[Row]) -> Iterator[tuple[str, Row]]:
    """Number the rows, and merge consecutive quiet steps of one node."""
    for _, group in groupby(
        enumerate(found, start=1), key=lambda numbered: numbered[1].move if numbered[1].is_quiet else numbered[0]
    ):
        (first, row), *more = group
        if not more:
            yield f"{first}", row
            continue
        n = int(row.move)
        does = ", ".join([row.nodes[n], *(after.nodes[n].rpartition(": ")[2] for _, after in more)])
        yield f"{first}-{more[-1][0]}", row._replace(nodes=[*row.nodes[:n], does, *row.nodes[n + 1 :]])


def _does(world: World, move: Move) -> dict[int, list[str]]:
    if move.what == "step" or move.what in STRIKES:
        does = [] if move.what == "step" else [move.what.replace("-", " ").upper()]  # first, so that it is not wrapped
        if (errand := world.sim.nodes[move.node].next_errand()) is not None:
            whom = f"client {errand.client}" if isinstance(errand.client, int) else errand.client
            does.append(f"{whom}: {_words(errand.step)}")
        return {move.node: does}
    if move.what in ("late", "gone", "back"):
        return {move.node: [move.what.upper()]}
    return {}


def _words(step: Any) -> str:  # noqa: ANN401 - a function, or a partial one
    """Name a step. A wrapper takes the name of the step that it carries."""
    cells = [cell.cell_contents for cell in getattr(step, "__closure__", None) or ()]
    carried = next((content for content in cells if isinstance(content, partial)), step)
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
    if write is writes and new.bit_length() <= len(world.judge.bits):  # not for the bits of replaced media
        return shown(world.judge.as_writes(new))
    return write(world.judge.setup, new)


def picture(scenario: Scenario, moves: Sequence[Move]) -> list[str]:
    """Draw a run as lines of text."""
    clients = range(len(scenario.programs))
    heads = [
        "",
        "step",
        *[f"node {n}" for n in range(scenario.masters + scenario.slaves)],
        *[f"client {c}" for c in clients],
    ]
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
    """Return the command that replays a run."""
    steps = " ".join(map(str, moves))
    planted = f" --inject {quote(plant)}" if plant else ""
    return f"{quote(python())} -m hammer2_proofs.store.schedules {quote(scenario.name)}{planted} --steps {quote(steps)}"


def told(scenario: Scenario, found: Counterexample, plant: str = "") -> list[str]:
    """Return the report of a counterexample: bounds, drawing, violation and replay command."""
    return [
        f"{scenario.bounds}:",
        *picture(scenario, found.moves),
        f"after {counted(len(found.moves), 'step')}: {found.what}",
        f"Reproduce with: {command(scenario, found.moves, plant)}",
    ]


def as_object(scenario: Scenario, found: Counterexample, plant: str = "") -> dict[str, object]:
    """Return a counterexample as a JSON object."""
    return {
        "scenario": scenario.name,
        "programs": scenario.programs,
        "what": found.what,
        "steps": [str(move) for move in found.moves],
        "rows": [row._asdict() for row in rows(scenario, found.moves)],
        "reproduce": command(scenario, found.moves, plant),
    }
