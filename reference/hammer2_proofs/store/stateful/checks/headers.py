"""The promise of a flush: a header reaches a disk only after its whole tree, and follows the header before it.

A volume header points to the tree of one version, and is written in two copies. This checker sees each write to a
simulated disk, and compares it with the content that is already synced. It thus finds a missing sync even in a run
without a power loss. It also checks that the epoch which a disk has promised never falls.
"""

from typing import Final

from hammer2_cluster.storage.device.crash import Write
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, HEADER_COUNT, NODE_OFFSET, PROMISE_OFFSET, header_offset
from hammer2_cluster.storage.tree.promises import promised_in
from hammer2_cluster.storage.tree.volume_header import VolumeHeader
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.simulator.audit import Disk, Version
from hammer2_proofs.store.stateful.simulator.drives import Drive
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("a header follows its whole tree and the header before it, and a promise never goes back")


class Headers:
    """Follows the writes of volume headers and promises, and announces each new version as ``prepared``."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        world.events.written.listeners.append(self._written)
        world.events.synced.listeners.append(self._synced)
        world.events.struck.listeners.append(lambda drive, _: self._struck(drive))

    def _written(self, drive: Drive, write: Write) -> None:
        if write.offset == PROMISE_OFFSET:
            self._check_promise(drive, promised_in(write.data))
        elif write.offset < NODE_OFFSET:
            place = write.offset // HEADER_BYTES
            block = drive.cache.get(header_offset(place), HEADER_BYTES)
            header = VolumeHeader.unpack(block)
            if header and (node := self._world.site.node_of(drive)) is not None and node not in self._history.worn:
                self._check_copies(node, drive, place)
                synced = [drive.disk.image.get(header_offset(slot), HEADER_BYTES) for slot in range(HEADER_COUNT)]
                if block not in synced:
                    self._check_new_header(node, drive, header)

    def _check_promise(self, drive: Drive, epoch: int) -> None:
        node = self._world.site.node_of(drive)
        before = drive.disk.promise or 0
        if before and node not in self._history.suspects:  # a promise whose write has failed binds no node
            min_epoch = before if self._history.has_had_faults else before + 1
            PROMISE.require(epoch >= min_epoch, f"node {node} has promised epoch {before}, and promises {epoch}")

    def _check_copies(self, node: int, drive: Drive, place: int) -> None:
        other = header_offset(place ^ 1)  # the two copies of a header are neighbours
        is_other_safe = drive.cache.get(other, HEADER_BYTES) == drive.disk.image.get(other, HEADER_BYTES)
        PROMISE.require(is_other_safe, f"a power loss could tear both copies of a header of node {node}")

    def _check_new_header(self, node: int, drive: Drive, header: VolumeHeader) -> None:
        last = drive.disk.headers.newest.generation if drive.disk.headers else 0
        PROMISE.require(header.generation == last + 1, f"node {node} gets generation {header.generation} after {last}")
        version = Version(drive.disk.image, header)
        PROMISE.require(
            drive.has_durable_name or not version.tid, f"node {node} is filled before its file name is durable"
        )
        if any(block.entry.check == GIVEN_UP_CHECK for block in version.damaged):
            self._check_given_up(node, drive.disk.version, version)
            return
        for block in version.damaged:
            is_synced = block.data == drive.cache.get(block.entry.offset, len(block.data))
            place = f"block {block.entry.offset:#x} of its tree"
            PROMISE.require(is_synced, f"node {node} gets a header before {place} is synced")
            PROMISE.require(node in self._history.damaged, f"node {node} gets a header although {place} is damaged")
        self._world.events.prepared(node, version)

    def _check_given_up(self, node: int, before: Version, version: Version) -> None:
        """Its files count as damaged until the copy is complete."""
        world = self._world
        PROMISE.require(version.tid == before.tid, f"node {node} gets a new tid without a version")
        if not any(block.entry.check == GIVEN_UP_CHECK for block in before.damaged):
            newer = [other for other in world.masters if world.disk(other).tid > version.tid]
            is_spare = len(newer) >= world.majority or bool(self._history.restored)
            PROMISE.require(is_spare, f"node {node} gives up its version, but only masters {newer} have a newer one")
        self._history.damaged.add(node)

    def _synced(self, drive: Drive, before: Disk) -> None:
        if before.image.get(0, NODE_OFFSET) != drive.disk.image.get(0, NODE_OFFSET):
            old = before.headers
            new = drive.disk.headers
            if old and new and new.newest.generation < old.newest.generation:
                self._world.events.met(Rare.ROLLBACK)
            elif old and new and len(new.bad) > len(old.bad):
                self._world.events.met(Rare.TORN_HEADER)

    def _struck(self, drive: Drive) -> None:
        if drive.disk.headers and not drive.disk.headers.is_confirmed:
            self._world.events.met(Rare.FAULT_WHILE_PREPARED)
