"""Compare the code with the protocol model: which actions it takes, and which states it visits.

The schedule explorer runs the store's own code, and collects the protocol states that it passes through, its
*abstract* states. Results about the model apply to the code only if the model reaches all of these. Before the
comparison, tids are replaced by their ranks and interchangeable nodes are put in one order. ``never_done`` and
``never_taken`` show what the scenarios leave untested.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from hammer2_proofs.engines.explorer.search import search as explore
from hammer2_proofs.store.schedules.judge import SPECIFIED, Outcome
from hammer2_proofs.store.schedules.search import Found
from hammer2_proofs.store.schedules.world import World
from hammer2_spec.replication.protocol.model import SPACE, protocol
from hammer2_spec.replication.protocol.ranks import ranked
from hammer2_spec.replication.protocol.state import Setup, State

MEMORY: Final = 4 << 30
"""Bytes for the model checker."""


@dataclass(frozen=True)
class Visited:
    """The abstract states of a scenario, compared with those of the model within the same bounds."""

    elections: int
    faults: int
    code: int
    """States that the code visits, up to symmetry."""
    explored: int
    outside: int
    """States that only the code visits. There must be none."""
    undecided: str
    """Why the model checker did not finish; empty if it did."""


def visited(found: Found) -> Visited:
    """Compare the visited states with all that the model reaches with as many writes, elections and faults."""
    world = World(found.scenario)
    elections = max(state.elections for state in found.abstract)
    faults = max(state.faults for state in found.abstract)
    setup = world.judge.setup._replace(elections=elections, faults=faults)
    if not found.taken["BeginAgain"]:
        setup = setup._replace(endless=False)
        if not setup.losses:  # their content bits follow those of the writes
            setup = setup._replace(writes=max(1, *(state.begun for state in found.abstract)))
    if not {action.name for action in SPACE} & found.taken.keys():
        setup = setup._replace(space=False)
    model = replace(protocol(setup, found.scenario.slaves, warm=False), initial=(world.judge.state,))
    explored = explore(model, symmetry=True, memory=MEMORY)
    alike = explored.kernels.alike
    code = {explored.layout.pack(_ranked(setup, state), alike) for state in found.abstract}
    width = explored.layout.words
    outside = set(code)
    first_words = np.array([words[0] for words in code], dtype=np.uint64)
    for pool in explored.pools:
        known = pool.store[: pool.known * width].reshape(-1, width)
        outside -= set(map(tuple, known[np.isin(known[:, 0], first_words)].tolist()))  # a few out of millions
    return Visited(elections, faults, len(code), explored.states, len(outside), explored.stopped)


def _ranked(setup: Setup, state: State) -> State:
    after = ranked(setup, state)
    if after is None:
        raise ValueError("a state of the code is beyond the numbers of the protocol")
    return after


# ---- actions


def never_done(found: Found) -> list[str]:
    """Return the operations that succeed in no schedule, and are therefore not checked."""
    heard = {text for end in found.ends for text in end}
    every = [f"{c}: {operation}" for c, program in enumerate(found.scenario.programs) for operation in program]
    labels = [f"{operation} {number}" for number, operation in enumerate(every)]
    return [operation for operation in labels if f"{operation} {Outcome.DONE.value}" not in heard]


def never_taken(runs: Sequence[Found]) -> list[str]:
    """Return the protocol actions that the code takes in none of these searches."""
    taken = {action for found in runs for action in found.taken}
    return [action for action in SPECIFIED if action not in taken]
