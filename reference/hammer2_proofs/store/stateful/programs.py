"""Sequences of rules: how to enumerate, draw, run, shrink and print them.

A *rule* is a method of ``System``, such as a put or a power loss, and a *step* is its name with arguments. A *program*
is a setup, which includes the seeds, and a sequence of steps. The simulation is deterministic, so a program repeats its
failure. ``str(program)`` is Python source that does so.
"""

import inspect
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from functools import cache
from itertools import product
from random import Random
from typing import Final, NamedTuple

from hammer2_proofs.store.stateful.rules.tolerance import Damage
from hammer2_proofs.store.stateful.scenarios import (
    ANYWHERE,
    ON_A_NETWORK,
    Setup,
    Step,
    choose_setup,
    opening_steps,
    steps_of,
)
from hammer2_proofs.store.stateful.system import System
from hammer2_proofs.support.broken_rule import Identity, identity_of
from hammer2_proofs.support.shrinking import shrink, without_blocks

SCENARIOS_PER_PROGRAM: Final = 2

SMALL: Final[tuple[Step, ...]] = (
    *(("change", (kind, "aa")) for kind in ("put", "snapshot", "remove", "delete_snapshot")),
    ("begin", ("put", "aa", 70)),
    ("read", ()),
    ("fail", (2, "gone")),
    ("fail", (0, "write", 12)),
    ("glitch", (1, "read", 3)),
    ("drop", (1, False, 20)),
    ("cut_power", (45,)),
    ("restart", ()),
    ("rot", ("aa", 0b001)),
    ("back_up", (1,)),
    ("restore", (1,)),
    ("heal", ()),
    ("resync", ()),
    ("replace", (2,)),
)
"""Steps with fixed arguments that need no network, for the search of short sequences.

They use the API, snapshots and damaged disks. Locks are left to ``original.interleavings``, which goes deeper.
"""


class Outcome(NamedTuple):
    """The end of a run."""

    error: Exception | None
    steps_done: int

    @property
    def identity(self) -> Identity | None:
        """That of the failure, if there is one."""
        return None if self.error is None else identity_of(self.error)


class Program(NamedTuple):
    """One run of the machine."""

    setup: tuple[int, int, int] | tuple[int, int, int, str] | Setup
    """The arguments of ``System``."""
    steps: tuple[Step, ...]

    def __str__(self) -> str:
        start = [f"from {System.__module__} import System", f"system = System({_named(System, self.setup)})"]
        calls = [f"system.{rule}({_named(getattr(System, rule), arguments)})" for rule, arguments in self.steps]
        return "\n".join([*start, *calls, "system.finish()"])

    def outcome(self, most_steps: int | None = None, counts: Counter[str] | None = None) -> Outcome:
        """Run it, or only its first steps. ``finish`` is the last one. The run's counts are added to ``counts``."""
        steps_done = 0
        try:
            with closing(System(*self.setup)) as system:
                for rule, arguments in (*self.steps, ("finish", ()))[:most_steps]:
                    getattr(system, rule)(*arguments)
                    steps_done += 1
        except Exception as error:  # noqa: BLE001 - a crash of the store is a finding too
            return Outcome(error, steps_done)
        if counts is not None:
            counts.update(system.world.events.counts)
        return Outcome(None, steps_done)

    def failure(self) -> Exception | None:
        """Run it, and return the exception that ends it, if any."""
        return self.outcome().error

    def shrunk(self) -> "Program":
        """Drop steps from a failing program while it keeps failing in the same way."""
        outcome = self.outcome()
        steps_done = outcome.steps_done

        @cache
        def fails(steps: tuple[Step, ...]) -> bool:
            most_steps = None if steps_done == len(self.steps) else len(steps)  # finish costs most
            return self._replace(steps=steps).outcome(most_steps).identity == outcome.identity

        return self._replace(steps=shrink(self.steps[: steps_done + 1], without_blocks, fails, is_large=lambda _: True))


def _named(function: Callable[..., object], arguments: Iterable[object]) -> str:
    """Return the first arguments of a function or method as source text, each with its name."""
    names = (name for name in inspect.signature(function).parameters if name != "self")
    return ", ".join(f"{name}={value!r}" for name, value in zip(names, arguments, strict=False))


RESYNC_WITHOUT_SPACE: Final = Program(
    (3, 0, 0),
    (
        ("change", ("snapshot", "aa")),
        ("fail", (2, "gone")),
        ("change", ("delete_snapshot", "aa")),
        ("change", ("put", "bb")),
        ("away", (2,)),
        ("glitch", (2, "full", 6)),
        ("resync", ()),
    ),
)
"""A resync must first free a deleted snapshot. Random programs seldom get there."""
REBUILD_WITHOUT_SPACE: Final = Program(
    Setup(disks="one small"),
    (("change", ("put", "aa", 500_000)), ("fail", (2, "gone")), ("change", ("put", "aa", 500_000))),
)
"""The small node can catch up only if it gives up its version."""


def exhaustive(depth: int) -> Iterator[Program]:
    """Yield every sequence of up to ``depth`` steps from SMALL, on three masters."""
    for length in range(1, depth + 1):
        yield from (Program(Setup(damage=Damage.TOLERATED.value), steps) for steps in product(SMALL, repeat=length))


def drawn(seed: int, length: int | None = None) -> Program:
    """Return a program such as ``fuzz`` runs, with choices from a seed, and of at most ``length`` steps."""
    choose = Random(seed).choice  # noqa: S311 - reproducible, not secret
    setup = choose_setup(choose)
    steps = opening_steps(setup, choose)
    scenarios = ANYWHERE + ON_A_NETWORK if setup.layout == "network" else ANYWHERE
    for _ in range(SCENARIOS_PER_PROGRAM):
        steps += steps_of(choose(scenarios), setup, choose)
    return Program(setup, steps[:length])
