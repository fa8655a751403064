"""The damage that the store tolerates, and the guards that keep a random program within it.

The store tolerates damage on one node, if it has three or more masters with equal disks and no other node has a fault.
Every block then has a good copy within reach, so the damage excuses no failure. Faults are unlimited while no disk is
damaged.

With ``damage="tolerated"``, as in random programs, a fault or damage that would go beyond this is left out. With
``damage="any"``, it takes effect, and from then on the checkers permit every error and all loss of data.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import Final

from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World

LEAST_MASTERS: Final = 3


class Damage(StrEnum):
    """The damage that a program may do."""

    TOLERATED = "tolerated"
    ANY = "any"


class Tolerance:
    """Decides whether a rule may take effect."""

    def __init__(self, world: World, history: FaultHistory, damage: Damage) -> None:
        self._world: Final = world
        self._history: Final = history
        self.damage: Final = damage
        self.admissions: Final[list[bool]] = []
        """Whether each rule that has asked could take effect. A replay with other answers is another program."""

    def admits(self, *, is_tolerated: bool) -> bool:
        """Return whether a rule may take effect, and record it if that exceeds the tolerance."""
        if not is_tolerated and self.damage is Damage.ANY:
            self._history.exceed_tolerance()
        self.admissions.append(is_tolerated or self.damage is Damage.ANY)
        return self.admissions[-1]

    def admits_fault(self, nodes: Iterable[int]) -> bool:
        """Return whether a fault may keep clients from these nodes."""
        damaged = self._history.damaged
        return self.admits(is_tolerated=not damaged or damaged.issuperset(nodes))

    def admits_damage(self, nodes: Iterable[int], *, has_faults: bool) -> bool:
        """Return whether these nodes may be damaged. A soft master has the only copy of its own writes."""
        world = self._world
        disks = world.disks()
        victims = self._history.damaged.union(nodes)
        is_redundant = len(world.masters) >= LEAST_MASTERS and len({disk.image.size for disk in world.first_disks}) == 1
        is_whole = all(disk.tid for disk in disks) and not (has_faults or self._history.restored)
        return self.admits(
            is_tolerated=is_redundant and is_whole and len(victims) <= 1 and world.soft_node not in victims
        )
