"""The promise of the healer: once the faults have ended, every node catches up, and known damage is repaired.

This is a check of liveness. ``lag`` and ``damage`` read the simulated disks, and describe a problem that remains.
``System`` passes them to ``await_end_of``, which fails if the problem outlasts a limit of virtual time. Nodes that
cannot make room for the last version, or have corruption in arbitrary blocks, are exempt.
"""

from collections.abc import Callable
from typing import Final

from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("once the faults have ended, every node catches up, and known damage is repaired")
HEALING_SECONDS: Final = 120
"""Each stage of healing takes at most this virtual time."""


class Healing:
    """Waits for the disks to heal. The caller must end the faults first."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Check the healing in a world."""
        self._world: Final = world
        self._history: Final = history

    def healable_nodes(self) -> list[int]:
        """Return the nodes that are not corrupted and have space, or none if they are no majority of the masters."""
        world = self._world
        nodes = [n for n in world.nodes if n not in self._history.worn and self._can_make_room(n)]
        voters = [n for n in nodes if n in world.masters and world.disk(n).tid]
        return nodes if len(voters) >= world.majority and len(world.nodes) > 1 else []

    def _can_make_room(self, n: int) -> bool:
        """Return whether the last version fits beside a node's own, or in its place while the others can spare that.

        A soft master keeps its soft writes, and perhaps its whole version.
        """
        world = self._world
        newest = world.newest_version()
        own = world.disk(n).version
        if own.has_room_for(newest):
            return True
        if n == world.soft_node or own.tid == newest.tid:
            return False
        versions = (world.disk(master).version for master in world.masters if master not in self._history.worn)
        holders = [version for version in versions if version.tid == newest.tid and not version.damaged]
        return len(holders) >= world.majority and all(version.fits_in_place_of(own) for version in holders)

    def lag(self) -> str:
        """Return how a node that can be healed is behind, or the empty string."""
        versions = {n: self._world.current_version(n) for n in self.healable_nodes()}
        newest = max((version.tid for version in versions.values()), default=0)
        for n, version in versions.items():
            if version.tid < newest:
                return f"node {n} is at tid {version.tid}, not {newest}"
            if version.missing_snapshots and not self._history.is_beyond_tolerance:
                return f"node {n} lacks the snapshots {sorted(version.missing_snapshots)}"
        return ""

    def damage(self) -> str:
        """Return a damaged file on a node that can be healed, or the empty string."""
        for n in () if self._history.is_beyond_tolerance else self.healable_nodes():
            for key, data in self._world.current_version(n).seen.files.items():
                if data is None:
                    return f"node {n} has a damaged copy of {'/'.join(key)}"
        return ""

    def await_end_of(self, problem: Callable[[], str], situation: Rare | None = None) -> None:
        """Let time pass until a function finds no problem."""
        end = self._world.now + HEALING_SECONDS
        pause = 0.05
        while found := problem():
            PROMISE.require(self._world.now < end, f"not healed {HEALING_SECONDS} s after the last fault: {found}")
            self._world.wait(pause)
            pause = min(2 * pause, 4)
        if situation and pause > 1:
            self._world.events.met(situation)
