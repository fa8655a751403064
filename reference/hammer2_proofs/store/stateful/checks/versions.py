"""The promise of resync and its checkpoints: a tid means the same content on every disk, at all times.

The vote and resync compare tids instead of data, so two contents under one tid would go unnoticed. This checker
remembers the first content that it sees for each tid of a file or directory, and compares every new version on any disk
with it. A *checkpoint* is the partial tree that an unfinished resync has saved.
"""

from collections.abc import Hashable
from typing import Final

from hammer2_cluster.storage.files import file_data
from hammer2_cluster.storage.files.blocks import UNDER_WAY
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.simulator.audit import Block, Version
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World
from hammer2_spec.vocabulary import DIRHASH_VISIBLE

PROMISE: Final = Promise("a tid means the same content on every disk")


class Versions:
    """Compares each new version with all that any disk has held."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        self._known: Final[dict[Hashable, object]] = {}
        world.events.prepared.listeners.append(self._prepared)
        for node in world.masters[:1]:
            self._prepared(node, world.disk(node).version)

    def _agrees(self, identity: Hashable, value: object) -> bool:
        """Return whether a value equals the first one seen for this identity. Record it if it is the first."""
        return self._known.setdefault(identity, value) == value

    def _prepared(self, node: int, version: Version) -> None:
        if version.live is not None and version.tid:
            self._check_directory(node, version.live)
            PROMISE.require(
                self._agrees(version.tid, {*version.snapshots}), f"node {node} gets other snapshots for a known tid"
            )
        for root in filter(None, version.snapshots.values()):
            self._check_directory(node, root)
        if version.checkpoint is not None:
            self._check_checkpoint(node, version.checkpoint)

    def _check_directory(self, node: int, root: Block) -> None:
        name = InodeData.read(root.data).name
        tid = root.entry.mirror_tid
        files = {(inode.entry.key, inode.entry.mirror_tid) for inode in root.files()}
        # Beyond the tolerance, a placeholder may hide the files below a table.
        is_same = self._history.is_beyond_tolerance or self._agrees((name, tid), files)
        PROMISE.require(is_same, f"node {node} gets other files for {name!r} at tid {tid} than another disk has")
        for inode in root.files():
            self._check_file(node, inode)

    def _check_file(self, node: int, inode: Block) -> None:
        if (content := inode.content()) is not None:
            name = InodeData.read(inode.data).name
            tid = inode.entry.mirror_tid
            is_same = self._agrees((inode.entry.key, tid), (name, content))
            PROMISE.require(
                is_same, f"node {node} gets another content for {name!r} at tid {tid} than another disk has"
            )
            if len(content) > file_data.RUN_BLOCKS * file_data.BLOCK_BYTES:
                self._world.events.met(Rare.SEVERAL_RUNS)

    def _check_checkpoint(self, node: int, checkpoint: Block) -> None:
        """A resync skips the files that a checkpoint calls complete."""
        for key, inode in checkpoint.inodes().items():
            if inode.entry.mirror_tid & UNDER_WAY:
                self._world.events.met(Rare.CHECKPOINT_IN_FILE)
            elif key & DIRHASH_VISIBLE:
                self._check_file(node, inode)
