"""The promise of the store: every majority of the masters' disks, alone, yields each known file and each snapshot.

A file is *known* once it was acknowledged or read. ``Seen`` holds the files that a mount reads, by snapshot label and
name, with None for a damaged one. A ``Version`` lists in ``missing_snapshots`` those of which its node has no copy.
"""

from collections import Counter
from collections.abc import Hashable
from contextlib import closing
from itertools import combinations
from operator import attrgetter
from typing import Final

from hammer2_cluster.replication.errors import ClusterError
from hammer2_cluster.storage.tree.promises import EPOCH_BITS
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.model import READ, Change
from hammer2_proofs.store.stateful.simulator.audit import Disk, Version
from hammer2_proofs.store.stateful.simulator.contents import Seen, read_all
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.images import Image
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("every majority of the masters holds all that was acknowledged or read")


def mount_cold(images: list[Image | None]) -> Seen:
    """Open copies of these disks as a store, and read everything. Raises ClusterError."""
    with closing(Connection(Devices([image and image.copy() for image in images]))) as connection:
        return read_all(connection.view())


def _rescued(versions: list[Version]) -> Seen:
    """Return the files of the last version, and the snapshots that it lacks from the earlier ones."""
    newest = [version for version in versions if version.tid == versions[-1].tid]
    missing = {label for version in newest for label in version.missing_snapshots}
    files: dict[tuple[str, str], bytes | None] = {}
    for version in versions:
        files |= {key: data for key, data in version.seen.files.items() if version in newest or key[0] in missing}
    return Seen(files)


def _summary(disk: Disk) -> Hashable:
    """Return the facts about a disk that decide what a mount makes of it."""
    version = disk.version
    prepared = disk.prepared
    return version.tid, prepared and prepared.tid, version.missing_snapshots, frozenset(version.seen.files.items())


class Majorities:
    """Checks the synced content of the disks after each acknowledgement and read, also while other calls run.

    Any majority may be all that survives a crash, so each must hold contents that the model allows. Mounting is
    costly, so majorities whose disks have the same summaries share one mount.
    """

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        self._mount_results: Final[dict[Hashable, Seen]] = {}
        """The result of each mount, by the summaries of its disks."""
        world.events.answered.listeners.append(self._answered)
        world.events.prepared.listeners.append(self._prepared)

    def _answered(self, request: Change) -> None:
        self.check()
        if request.kind != READ:
            self._check_promises()

    def _prepared(self, node: int, version: Version) -> None:
        before = self._world.disk(node).version
        if before.tid == version.tid and version.missing_snapshots > before.missing_snapshots:
            self._world.events.met(Rare.DROPPED_SNAPSHOT)

    def _trusted_masters(self) -> dict[int, Disk]:
        """Return the disks of the masters, without those that are new, restored from a backup or damaged."""
        disks = {node: self._world.disk(node) for node in self._world.masters}
        return {
            node: disk
            for node, disk in disks.items()
            if disk.tid and node not in self._history.restored | self._history.damaged
        }

    def check(self) -> None:
        """Require that each majority yields contents which the answers so far allow."""
        disks = self._trusted_masters()
        possible = self._world.model.possible()
        summaries = {node: _summary(disk) for node, disk in disks.items()}
        checked: set[Hashable] = set()
        for masters in combinations(disks, self._world.majority):
            if (summary_counts := frozenset(Counter(summaries[node] for node in masters).items())) not in checked:
                checked.add(summary_counts)
                majority = {node: disks[node] for node in masters}
                seen = self._files_after_mount(majority, summary_counts)
                if seen.files not in possible:
                    differences = ([*seen.differences(contents)] for contents in possible)
                    nearest = min(sorted(differences), key=len)
                    raise PROMISE.broken(f"on the disks of masters {masters} alone, {'; '.join(nearest[:3])}")

    def _files_after_mount(self, majority: dict[int, Disk], summary_counts: frozenset[Hashable]) -> Seen:
        """Return the files that a mount of these disks reads. If it has no space to recover, rescue them."""
        first = next(iter(majority.values()))
        if len(summary_counts) == 1 and first.prepared is None:
            return first.version.seen
        if summary_counts not in self._mount_results:
            self._world.events.met(Rare.UNEQUAL_MAJORITY)
            try:
                self._mount_results[summary_counts] = mount_cold(
                    [majority[node].image if node in majority else None for node in self._world.nodes]
                )
            except ClusterError as error:
                versions = sorted((disk.prepared or disk.version for disk in majority.values()), key=attrgetter("tid"))
                is_full = not all(version.has_room_for(versions[-1]) for version in versions)
                PROMISE.require(is_full, f"the disks of masters {tuple(majority)} cannot be mounted: {error}")
                self._mount_results[summary_counts] = _rescued(versions)
        return self._mount_results[summary_counts]

    def _check_promises(self) -> None:
        """No later session may reuse the epoch of a version that a majority holds."""
        disks = [*self._trusted_masters().values()]
        if len(disks) == len(self._world.masters):
            epoch = sorted(disk.tid for disk in disks)[-self._world.majority] >> EPOCH_BITS
            promises = sum((disk.promise or 0) >= epoch for disk in disks)
            PROMISE.require(
                promises >= self._world.majority, f"acknowledged, and no majority has promised epoch {epoch}"
            )
