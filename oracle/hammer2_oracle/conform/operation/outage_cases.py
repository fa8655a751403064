"""The cases in which each call of each write meets each outage, on every node of some small clusters.

A node disconnects in its own call, or in that of a later node. If it went earlier, a correct port could write to it or
leave it out, so the exact comparison would have no right answer. The sequences of the recovery have that order too.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import product
from random import Random
from typing import Final

from hammer2_oracle.conform.operation.calls import CALLS
from hammer2_oracle.conform.operation.case import ModelledCase
from hammer2_oracle.conform.operation.generation import (
    SOFT_MASTER,
    SOFT_SLAVE,
    SUPER_ROOTS,
    THREE_MASTERS,
    Setting,
    if_defined,
)
from hammer2_oracle.conform.operation.outages import Outage, Write
from hammer2_oracle.conform.operation.worlds import Faults
from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.search import World
from hammer2_spec.semantics import Semantics, keeps_one_file
from hammer2_spec.vocabulary import PfsType

WRITES: Final[dict[str, tuple[Write, ...]]] = {
    "delete": ("delete",),
    "create": ("create", "modify", "delete"),
    "rename": ("rename", "modify"),
    "resize": ("resize",),
    "modify": ("modify",),
    "modify_ip": ("modify",),
}
"""The calls of each write that wait for a node. modsync makes none, and meets the marks of earlier disconnects."""
SLAVE: Final = NodeSpec(type=PfsType.SLAVE)
WORLDS: Final = (
    World((*THREE_MASTERS.specs, SLAVE), 3),
    World((NodeSpec(), SLAVE), 1),
    World((NodeSpec(), replace(NodeSpec(), indirect=True)), 2),
    World((SOFT_MASTER, SOFT_MASTER, SOFT_SLAVE, NodeSpec()), 1),
    SUPER_ROOTS,
)
REFUSALS: Final = Faults(0.5, ("no space",))
"""A creation deletes only if it is refused."""
CASES: Final = 2
ATTEMPTS: Final = 12
"""Each outage gets so many cases, within so many runs. A run may miss it, for example if that node is unreachable."""


def outage_cases(
    semantics: Semantics,
    operations: Collection[str] = CALLS,
    *,
    with_disconnects: bool = True,
    worlds: Sequence[World] = WORLDS,
) -> Iterator[ModelledCase]:
    """Yield the cases of these operations. Only a port with the recovery can be told of a disconnect."""
    if not keeps_one_file(semantics):
        return
    for world, (operation, calls) in product(worlds, WRITES.items()):
        for outage in (each for call in calls for each in _outages(world, call)) if operation in operations else ():
            if with_disconnects or not outage.disconnects:
                yield from _cases_that_meet(outage, operation, world, semantics)


def _outages(world: World, call: Write) -> Iterator[Outage]:
    for node, spec in enumerate(world.specs):
        if spec.type in (PfsType.SLAVE, PfsType.SOFT_SLAVE):
            continue
        if call in ("create", "rename", "delete"):
            yield Outage(call, node, damage="before the change")
            yield Outage(call, node, damage="after the change")
        if spec.type != PfsType.SUPROOT:  # a super-root has no marks
            yield from (Outage(call, node, (gone,)) for gone in range(node + 1))
            if call == "resize":
                yield Outage(call, node, (node,), "after the change")


def _cases_that_meet(outage: Outage, operation: str, world: World, semantics: Semantics) -> Iterator[ModelledCase]:
    setting = Setting(operation, world, outages=(outage,))
    if (operation, outage.call) == ("create", "delete"):
        setting = setting._replace(during=REFUSALS)
    found = 0
    for attempt in range(ATTEMPTS):
        for case in if_defined(setting, semantics, Random(f"{outage} {attempt}")):  # noqa: S311 - not a secret
            found += 1
            yield case
        if found == CASES:
            return
