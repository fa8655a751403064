"""The directed cases, which every run under ``repaired`` has, whatever its seed.

Each operation has an endless list of *candidates*, in rare settings and in random ones. directed.toml has the numbers
of those that tell a wrong port from a right one, under the clause that decides, and of those that take every path of a
rare setting. tools/direct_cases.py chooses them. ``_edges`` has further cases, which every run gets.
"""

import tomllib
from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, Final

from hammer2_oracle.conform.operation import _edges, _rare_calls
from hammer2_oracle.conform.operation.by_contracts import WITH_CONTRACTS
from hammer2_oracle.conform.operation.calls import CALLS
from hammer2_oracle.conform.operation.case import ModelledCase
from hammer2_oracle.conform.operation.generation import (
    BESIDE_A_SLAVE,
    RIVALS,
    SOFT_MASTER,
    SOFT_SLAVE,
    SUPER_ROOTS,
    THREE_MASTERS,
    VOTING,
    WITH_DAMAGE,
    WITH_SOFT_MEMBERS,
    Setting,
    if_defined,
    random_setting,
    with_a_slave,
)
from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.programs import WORLDS
from hammer2_proofs.original.operations.search import World
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import BrefType

CHOSEN: Final = Path(__file__).with_suffix(".toml")
WITH_A_SLAVE: Final = 0.3

_OF_DATA: Final = NodeSpec(keys=(0, 4, 8), element=BrefType.DATA)
_ONE_DIFFERENCE: Final[tuple[dict[str, Any], ...]] = (
    {"bytes": 2048},
    {"element": BrefType.INODE},
    {"keybits": 1},
    {"keys": (1, 5, 9)},
    {"element_tid": 4},
)
_AT_TWO_TIDS: Final = [World((spec, replace(spec, tid=6), NodeSpec()), 1) for spec in (SOFT_MASTER, SOFT_SLAVE)]
SETTINGS: Final = (
    *BESIDE_A_SLAVE,
    *(
        Setting(name, World(specs, 3))
        for name in ("lookup", "next")
        for odd in (replace(_OF_DATA, **difference) for difference in _ONE_DIFFERENCE)
        for specs in ((odd, _OF_DATA, _OF_DATA), (_OF_DATA, _OF_DATA, odd))
    ),
    Setting(
        "next",
        World((_OF_DATA, _OF_DATA, replace(_OF_DATA, keys=(4, 8), keybits=1)), 3),
        arguments=_rare_calls.next_with_a_new_node,
    ),
    *(
        Setting(name, world, arguments=partial(_rare_calls.after_a_refusal, name))
        for name in ("load_async", "lookup_init", "lookup", "next", "modify", "create", "delete")
        for world in (THREE_MASTERS, WITH_SOFT_MEMBERS, RIVALS, SUPER_ROOTS)
    ),
    *(Setting("load_async", world, arguments=_rare_calls.load_without_a_focus) for world in _AT_TWO_TIDS),
    Setting("load_async", WORLDS["three masters of which none agree"], arguments=_rare_calls.load_after_a_search),
)
_AT_A_WIDE_DISTANCE: Final = World((NodeSpec(tid=5 + 2**32), *THREE_MASTERS.specs, NodeSpec(element_tid=5 + 2**63)), 5)
"""A port that cuts its tids to 32 bits, or drops their sign, takes these nodes for equal."""
TRIES_OF_THE_WIDE_TIDS: Final = 4


def rare_setting(operation: str, number: int) -> tuple[Setting | None, Random]:
    """Return the rare setting that every second candidate has, and the candidate's further random numbers."""
    random = Random(f"directed {operation} {number}")  # noqa: S311 - not a secret
    rare = [setting for setting in (*SETTINGS, *WITH_DAMAGE) if setting.operation == operation]
    return random.choice(rare) if rare and number % 2 else None, random


def candidate(operation: str, number: int, semantics: Semantics) -> Iterator[ModelledCase]:
    """Yield a candidate, unless its run cannot reach the call."""
    setting, random = rare_setting(operation, number)
    if setting is None:
        setting = random_setting(operation, random)
    elif setting in WITH_DAMAGE:
        if not semantics.marked_nodes:
            return
    elif setting.world is not SUPER_ROOTS and random.random() < WITH_A_SLAVE:
        setting = with_a_slave(setting, random)
    yield from if_defined(setting._replace(draws_as_with_marks=True), semantics, random)


def chosen_numbers() -> dict[str, dict[str, list[int]]]:
    """Return the numbers of the directed cases by operation and clause."""
    return tomllib.loads(CHOSEN.read_text(encoding="utf-8"))


def directed_cases(semantics: Semantics, operations: Collection[str] = CALLS) -> Iterator[ModelledCase]:
    """Yield the directed cases of these operations."""
    if semantics in WITH_CONTRACTS:
        yield from _chosen_cases(semantics, operations)
    for setting in _edges.settings(semantics):
        if setting.operation in operations:
            yield from if_defined(setting, semantics, Random(0))  # noqa: S311 - not a secret


def _chosen_cases(semantics: Semantics, operations: Collection[str]) -> Iterator[ModelledCase]:
    for operation, by_clause in chosen_numbers().items():
        if operation in operations:
            for number in sorted({number for numbers in by_clause.values() for number in numbers}):
                yield from candidate(operation, number, semantics)
            for number in range(TRIES_OF_THE_WIDE_TIDS if operation in VOTING else 0):
                yield from if_defined(Setting(operation, _AT_A_WIDE_DISTANCE), semantics, Random(number))  # noqa: S311 - not a secret
