"""The promise of repairs: with a sound majority, nothing readable becomes unreadable unless it is deleted.

Here a master is *sound* if no damage was injected into its blocks. Each block of a test file starts with a *marker*,
which identifies it on any disk. While the outcome of a change is open, the model allows several contents; a file is
protected only if all of them agree on it.
"""

from collections.abc import Iterable
from typing import Final

from hammer2_proofs.store.stateful.model import Promise, shown_file
from hammer2_proofs.store.stateful.simulator.audit import Disk
from hammer2_proofs.store.stateful.simulator.contents import markers_of
from hammer2_proofs.store.stateful.simulator.drives import Drive
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("with a sound majority, nothing readable becomes unreadable unless it is deleted")


def _good_blocks(disks: Iterable[Disk]) -> set[bytes]:
    """Return the markers of the file blocks that have an intact copy on some disk."""
    versions = (version for disk in disks for version in (disk.version, disk.prepared) if version)
    return {marker for version in versions for marker in version.markers}


class LastCopies:
    """Follows each change that the store makes to a disk, while any disk is damaged.

    Without damage, ``Majorities`` requires more: a copy on every majority.
    """

    def __init__(self, world: World, history: FaultHistory) -> None:
        self._world: Final = world
        self._history: Final = history
        world.events.synced.listeners.append(self._synced)

    def _synced(self, drive: Drive, before: Disk) -> None:
        world = self._world
        has_sound_majority = len({*world.masters} - self._history.decayed) >= world.majority
        if not (self._history.has_damage and has_sound_majority) or (node := world.site.node_of(drive)) is None:
            return
        remaining = _good_blocks(world.disks())
        dropped = _good_blocks([before]) - remaining
        if not dropped:
            return
        first, *others = world.model.possible()
        for key, data in first.items():
            blocks = {*markers_of(data)}
            was_readable = blocks <= remaining | dropped
            may_be_deleted = any(contents.get(key) != data for contents in others)
            if was_readable and not may_be_deleted:
                PROMISE.require(
                    blocks <= remaining,
                    f"node {node} has dropped the last good copy of a block of {shown_file(key)}; "
                    "it had to keep that copy until another node had one",
                )
