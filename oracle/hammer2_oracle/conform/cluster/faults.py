"""The faults of a concurrent test, drawn from a seed."""

import random
from collections.abc import Collection, Iterator, Sequence
from itertools import cycle, islice, permutations
from typing import NamedTuple

from hammer2_oracle.conform.port.messages import Crash, Heal, NemesisStep, Partition, Pause, Reconnect, Resume


class Phase(NamedTuple):
    """Steps that change the state of the cluster, which is then kept for a while under load."""

    name: str
    steps: Sequence[NemesisStep]
    available: bool
    """Whether a majority can communicate afterwards, so that the cluster must serve."""


def schedule(nodes: int, capabilities: Collection[str], rounds: int, seed: int) -> Iterator[list[Phase]]:
    """Yield rounds, each a fault and its repair. Every supported kind of fault occurs once before any repeats."""
    chance = random.Random(seed)  # noqa: S311 - reproducible, not secret
    count = len(_kinds(0, nodes, capabilities))
    for kind in islice(cycle(range(count)), rounds):
        yield _kinds(chance.randrange(nodes), nodes, capabilities)[kind]


def _kinds(n: int, nodes: int, capabilities: Collection[str]) -> list[list[Phase]]:
    everyone = range(nodes)
    others = [node for node in everyone if node != n]
    outgoing = [(n, node) for node in others]
    incoming = [(node, n) for node in others]

    def partition(name: str, cut: list[tuple[int, int]], *, available: bool = False) -> list[Phase]:
        return [Phase(name, [Partition(cut)], available), Phase("heal the network", [Heal()], True)]

    kinds = [
        partition(f"isolate node {n}", outgoing + incoming, available=True),
        [
            Phase(f"crash node {n}", [Crash(n)], True),
            Phase(f"crash the others, restart node {n}", [*map(Crash, others), Reconnect(n)], False),
            Phase("restart the others", [*map(Reconnect, others)], True),
        ],
        [Phase(f"pause node {n}", [Pause(n)], True), Phase(f"resume node {n}", [Resume(n)], True)],
        # A one-way partition may stall a leader-based protocol for as long as it lasts.
        partition(f"node {n} cannot receive", incoming),
        [
            Phase("crash all nodes", [*map(Crash, everyone)], False),
            Phase("restart all nodes", [*map(Reconnect, everyone)], True),
        ],
        partition(f"node {n} cannot send", outgoing),
        partition("isolate all nodes", [(a, b) for a, b in permutations(everyone, 2)]),
    ]
    needs: dict[type, str] = {Partition: "partition", Pause: "pause", Crash: "concurrent"}
    return [phases for phases in kinds if needs[type(phases[0].steps[0])] in capabilities]
