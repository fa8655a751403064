"""Bugs that ``fuzz`` must find. Each is a small edit of the store, and is stored with a program that exposes it.

These bugs test the simulation's checkers. injected_bugs.toml defines the edits, which are applied to the loaded
functions and not to their files. tools/find_injected_bugs.py searches for a failing program for each bug. Storing that
program lets a test replay it without repeating the search.
"""

import json
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_proofs.engines.mutation.injection import read_bugs
from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.scenarios import Setup
from hammer2_proofs.store.stateful.system import System
from hammer2_proofs.support.paths import RESULTS

BUGS: Final = read_bugs(Path(__file__).with_name("injected_bugs.toml"))
SIMULATED: Final = tuple(name for name, bug in BUGS.items() if not bug.check)
"""The others need more damage than random programs do, and name a written test."""
STORED: Final = RESULTS / "injected_bugs.json"
SCHEDULES: Final = 4
"""A stored program is tried with so many schedules, because a harmless change of the store may shift its own."""


class Exposure(NamedTuple):
    """How ``fuzz`` has found a bug."""

    seed: int
    cpu_seconds: int
    program: Program
    """The failing program, after shrinking."""


def stored() -> dict[str, Exposure]:
    """Return the stored exposures by bug."""
    return {
        bug: Exposure(seed, seconds, Program(Setup(*setup), tuple((rule, tuple(values)) for rule, values in steps)))
        for bug, (seed, seconds, (setup, steps)) in json.loads(STORED.read_bytes()).items()
    }


def store(exposures: dict[str, Exposure]) -> None:
    """Store the exposures, one on each line."""
    lines = [f"{json.dumps(bug)}: {json.dumps(exposures[bug])}" for bug in SIMULATED if bug in exposures]
    STORED.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def injected(bug: str) -> AbstractContextManager[None]:
    """Inject a bug for the duration of a ``with`` block. Raises ValueError if an edit no longer fits the code."""
    return BUGS[bug].injected()


def exposes(program: Program, bug: str) -> bool:
    """Return whether a program fails with a bug, and gets at least as far without it."""
    System(*program.setup).close()  # caches the first images before the bug can affect them
    with injected(bug):
        error, steps_done = program.outcome()
    if isinstance(error, NameError | SyntaxError | TypeError | AttributeError):
        raise error  # the edit is broken
    return error is not None and program.outcome(most_steps=steps_done + 1).error is None


def is_still_exposed(bug: str, program: Program) -> bool:
    """Return whether a stored program exposes its bug, with its own schedule or one of the next."""
    setup = Setup(*program.setup)
    schedules = range(setup.schedule, setup.schedule + SCHEDULES)
    return any(exposes(program._replace(setup=setup._replace(schedule=schedule)), bug) for schedule in schedules)
