"""Test cases for operations: fixed ones in small worlds without faults, then random ones with faults.

A *world* is the set of nodes on which a ``Caller`` runs. Each run ends in one recorded call, which is the test case.
Operations and worlds take turns, so a smaller budget thins out all of them alike. Each operation has its own random
numbers, so a partial port gets the cases that a whole one gets.
"""

from collections.abc import Collection, Iterator
from contextlib import suppress
from math import ceil
from random import Random
from typing import Final

from hammer2_oracle.conform.operation.caller import Caller, DeadEnd
from hammer2_oracle.conform.operation.calls import CALLS, Call
from hammer2_oracle.conform.operation.case import OperationCase
from hammer2_oracle.conform.operation.worlds import random_world
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Case, World, cases
from hammer2_spec.original.semantics import Semantics

RATES_BEFORE_THE_CALL: Final = (0, 0.1, 0.2, 0.35)
RATES_IN_THE_CALL: Final = (0, 0.2, 0.5, 0.9)
"""The rates of faults. Many faults before the call would mostly keep the caller from reaching it."""


def every_case() -> list[Case]:
    """Return every checked program in every world."""
    return cases(PROGRAMS, WORLDS)


def fault_free_cases(semantics: Semantics, most: int, operations: Collection[str] = CALLS) -> Iterator[OperationCase]:
    """Yield the cases of ``most`` runs in the named worlds. A run that cannot reach its call has none."""
    names, worlds = [*CALLS], [*WORLDS.values()]
    for run in range(most):
        turn, position = divmod(run, len(names))
        if names[position] in operations:
            world = worlds[(turn + position) % len(worlds)]
            with suppress(DeadEnd):
                yield _case(CALLS[names[position]], world, semantics, Random(run))  # noqa: S311 - not a secret


def random_cases(
    semantics: Semantics, examples: int, seed: int, operations: Collection[str] = CALLS
) -> Iterator[OperationCase]:
    """Yield cases in random worlds with faults. One example suffices for a case of each operation."""
    streams = {name: _endless_cases(name, semantics, seed) for name in CALLS if name in operations}
    for example in range(examples):
        for name, stream in streams.items():
            weight = CALLS[name].weight
            for _ in range(ceil(example * weight), ceil((example + 1) * weight)):
                yield next(stream)


def _endless_cases(name: str, semantics: Semantics, seed: int) -> Iterator[OperationCase]:
    """Yield random cases of one operation. Those in which the original asserts are left out: no answer fails them."""
    random = Random(f"{seed} {name}")  # noqa: S311 - not a secret
    while True:
        rates = random.choice(RATES_BEFORE_THE_CALL), random.choice(RATES_IN_THE_CALL)
        with suppress(DeadEnd):
            case = _case(CALLS[name], random_world(random), semantics, random, *rates)
            if not case.asserts:
                yield case


def _case(
    call: Call, world: World, semantics: Semantics, random: Random, rate_before: float = 0, rate_during: float = 0
) -> OperationCase:
    caller = Caller(world, semantics, random)
    caller.faults.rate = rate_before
    arguments = call.arguments(caller)
    caller.faults.rate = rate_during
    return caller.recorded(call.operation, *arguments)
