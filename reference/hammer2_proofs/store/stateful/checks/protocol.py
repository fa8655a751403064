"""The promise of the proof: the disks, acknowledgements and reads of all processes are a run of ``survival.py``."""

from typing import Final

from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.lineage import last_write
from hammer2_models.replication.survival import Epoch
from hammer2_proofs.replication.traces import (
    Flushed,
    Observation,
    PageRun,
    Promised,
    Replaced,
    decision_of,
    tid_of,
)
from hammer2_proofs.store.stateful.simulator.audit import Disk
from hammer2_proofs.store.stateful.simulator.drives import Drive
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World


def _flushed(n: int, disk: Disk) -> Flushed:
    version = disk.version
    inodes = version.live.inodes() if version.live else {}
    names = (InodeData.read(inode.data).name for key, inode in inodes.items() if key < version.header.nodes)
    records = frozenset(bytes.fromhex(name.decode()) for name in names)
    return Flushed(n, tid_of(version.tid), tid_of(last_write(version.header.lineage)), records)


class Page:
    """Follows a world until a disk is restored or corrupted, which the theorem excludes."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        self._volume_ids: Final = [world.disk(n).version.header.volume_id for n in world.masters]
        first = world.disk(0)
        self._run: PageRun | None = PageRun(len(world.masters), _flushed(0, first), Epoch(first.promise or 0))
        world.events.acted.listeners.append(self._acted)
        world.events.synced.listeners.append(self._synced)
        world.events.restarted.listeners.append(self._restarted)

    def _restarted(self) -> None:
        if self._history.restored or self._history.worn:
            self._run = None

    def _observe(self, observation: Observation) -> None:
        if self._run is not None:
            self._run.follow(observation)

    def _synced(self, drive: Drive, before: Disk) -> None:
        disk = drive.disk
        if self._run is None or (disk.promise, disk.tid) == (before.promise, before.tid):
            return
        if (n := self._world.site.node_of(drive)) is None or n not in self._world.masters:
            return
        self._notice_new_disks()
        if disk.tid < before.tid:
            self._world.events.met(Rare.UNDONE_FLUSH)
            self._run = self._run.without_flush(n, tid_of(before.tid))
        promise = Promised(n, Epoch(disk.promise or 0)) if disk.promise != before.promise else None
        if promise and promise.epoch <= tid_of(disk.tid).epoch:
            self._observe(promise)
        if disk.tid > before.tid:
            self._observe(_flushed(n, disk))
        if promise and promise.epoch > tid_of(disk.tid).epoch:
            self._observe(promise)

    def _notice_new_disks(self) -> None:
        """The protocol knows a disk by its volume id, which a copy to a larger image keeps."""
        for n in self._world.masters:
            if (volume_id := self._world.disk(n).version.header.volume_id) != self._volume_ids[n]:
                self._volume_ids[n] = volume_id
                self._observe(Replaced(n, volume_id))

    def _acted(self, control: Control, action: str, indices: tuple[int, ...]) -> None:
        """Observe the actions with which the simulated clients acknowledge and read."""
        if decision := decision_of(control, action, indices):
            self._observe(decision)
