"""Bugs that ``fuzz`` must find. Each is a small edit of the store, and is stored with a program that exposes it.

These bugs test the simulation's checkers. injected_bugs.toml defines the edits, which are applied to the loaded
functions and not to their files. tools/find_injected_bugs.py searches for a failing program for each bug. Storing that
program lets a test replay it without repeating the search.
"""

import json
import tomllib
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from pkgutil import resolve_name
from typing import Final, NamedTuple

from hammer2_proofs.engines.mutation.injection import rewritten, with_source
from hammer2_proofs.store.stateful.programs import Program, drawn
from hammer2_proofs.store.stateful.scenarios import Setup
from hammer2_proofs.store.stateful.system import System
from hammer2_proofs.support.paths import RESULTS

DEFINED: Final = Path(__file__).with_name("injected_bugs.toml")
STORED: Final = RESULTS / "injected_bugs.json"
SCHEDULES: Final = 4
"""A stored program is tried with so many schedules, because a harmless change of the store may shift its own."""


class Edit(NamedTuple):
    """A change of one function."""

    function: str
    """As ``module:Class.method`` or ``module:function``."""
    old: str
    new: str


BUGS: Final = {
    bug: tuple(Edit(*edit) for edit in edits) for bug, edits in tomllib.loads(DEFINED.read_text("utf-8")).items()
}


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
    lines = [f"{json.dumps(bug)}: {json.dumps(exposures[bug])}" for bug in BUGS if bug in exposures]
    STORED.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def _with_edits(edits: Iterable[Edit], source: str) -> str:
    for edit in edits:
        source = rewritten(source, edit.old, edit.new)
    return source


@contextmanager
def injected(bug: str) -> Iterator[None]:
    """Inject a bug for the duration of a ``with`` block. Raises ValueError if an edit no longer fits the code."""
    with ExitStack() as stack:
        for function in dict.fromkeys(edit.function for edit in BUGS[bug]):
            edits = [edit for edit in BUGS[bug] if edit.function == function]
            module, _, path = function.partition(":")
            class_name, _, name = path.rpartition(".")
            try:
                owner = resolve_name(f"{module}:{class_name}")
                stack.enter_context(with_source(owner, name, partial(_with_edits, edits)))
            except (ValueError, ImportError, AttributeError) as error:
                raise ValueError(f"the bug {bug!r} in {DEFINED.name} no longer fits: {error}") from None
        yield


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


# ---- released names

FOUND_BY: Final = {bug: exposure.seed for bug, exposure in stored().items()}


def first_failure(bug: str, seeds: Iterable[int]) -> Program | None:
    """Return the first random program that exposes a bug."""
    return next((program for program in map(drawn, seeds) if exposes(program, bug)), None)
