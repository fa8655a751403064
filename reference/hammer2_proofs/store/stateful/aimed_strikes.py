"""The faults that ``fuzz`` aims at the places of the store, in one step of the simulation."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final
from unittest.mock import patch

from hammer2_cluster.storage.device.queued import QueuedDevice
from hammer2_proofs.common.aiming import Aim, Sort, Subject
from hammer2_proofs.store.stateful.scenarios import Step
from hammer2_proofs.store.stateful.simulator.points import READS, Point
from hammer2_proofs.store.stateful.system import System

CALLS: Final = frozenset(
    {"change", "start", "write", "rename", "read", "look", "download", "idle", "restart"}
    | {"resync", "replace", "soft_write", "soft_read", "rival_put", "merge"}
)
"""The rules that get such faults. The others end faults, need to know all that are still to come, or make so many
writes at once that the model could not follow all their unknown outcomes."""
_THE_STORE: Final = Subject(("hammer2_cluster.",))
_OF_DISK_READS: Final = (Point.HEADER_READ, Point.BLOCK_READ)
_ANYWHERE: Final = {"error": Sort.SINGLE, "two errors": Sort.REPEATED, "errors": Sort.LASTING, "power": Sort.OUTAGE}
_ON_A_NETWORK: Final = {"crash": Sort.OUTAGE, "cut": Sort.OUTAGE}
_SORTS: Final = {**_ANYWHERE, **_ON_A_NETWORK, "flip": Sort.SINGLE}


@contextmanager
def aimed_strikes(aim: Aim, system: System, rule: str, steps: list[Step]) -> Iterator[None]:
    """Let the block be one step. Add the steps to the list that would cause its faults, if they came before it."""
    passes = Counter[tuple[int, Point]]()

    readers: dict[int, str] = {}
    queued_read = QueuedDevice.read

    async def read(queue: QueuedDevice, offset: int, length: int) -> bytes:
        """The queue's thread makes the call, so its stack lacks the reader."""
        readers.update(dict.fromkeys(system.world.nodes, _THE_STORE.stack()))
        return await queued_read(queue, offset, length)

    def on_point(node: int, point: Point) -> None:
        possible = dict(_ANYWHERE)
        if point in READS:
            possible["flip"] = _SORTS["flip"]
        if node in system.site.served:
            possible |= _ON_A_NETWORK
        if system.history.damaged or system.history.restored:  # the store would not tolerate a further fault
            possible = {}
        if any(_SORTS[str(arguments[-1])] is Sort.OUTAGE for _, arguments in steps):  # each adds unknown outcomes
            possible = {strike: sort for strike, sort in possible.items() if sort is not Sort.OUTAGE}
        stack = readers.pop(node, None) if point in _OF_DISK_READS else None
        if strike := aim.choose(stack or _THE_STORE.stack(), f"{point}, in a {system.aims.activity}", possible):
            steps.append(("fault_at", (node, point.value, passes[node, point], strike)))
            system.fault_at(node, point, 0, strike)
        passes[node, point] += 1

    aim.begin_step(rule)
    system.aims.on_point = on_point
    try:
        with patch.object(QueuedDevice, "read", read):
            yield
    finally:
        system.aims.on_point = lambda _node, _point: None
