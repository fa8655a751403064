"""The promises of the freemap: it counts exactly the references of its tree, and no block in use is overwritten.

An *undercount* is a block in use whose space could be handed out again, and is never permitted. A *leak* is space that
is counted but not in use. It is permitted on a ``leaky`` node, which may have freed a table that it could not read. An
overwrite is permitted on a ``worn`` node, which has corruption in arbitrary blocks.
"""

from typing import Final

from hammer2_cluster.storage.device.crash import Write
from hammer2_cluster.storage.tree.layout import NODE_OFFSET, ZONE_BYTES
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.simulator.audit import Version
from hammer2_proofs.store.stateful.simulator.drives import Drive
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("the freemap counts exactly the references, and no block in use is overwritten")
SHARING: Final = Promise("a new snapshot shares the tables that an earlier one has for the same files")


class Freemaps:
    """Follows every write, and every new version."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        world.events.written.listeners.append(self._written)
        world.events.prepared.listeners.append(self._prepared)

    def _written(self, drive: Drive, write: Write) -> None:
        start = write.offset
        end = write.offset + len(write.data)
        if start < NODE_OFFSET or write.data == drive.disk.image.get(start, len(write.data)):
            return
        for version in filter(None, (drive.disk.version, drive.disk.prepared)):
            if any(start < extent.stop and extent.start < end for extent in version.good_extents):
                node = self._world.site.node_of(drive)
                PROMISE.require(
                    node in self._history.worn, f"block {start:#x} of node {node} is overwritten while it is in use"
                )

    def _prepared(self, node: int, version: Version) -> None:
        if max(version.blocks, default=0) >= ZONE_BYTES:
            self._world.events.met(Rare.SECOND_ZONE)
        problem = version.undercount or ("" if node in self._history.leaky else version.leak)
        PROMISE.require(not problem, f"node {node} gets a wrong freemap: {problem}")
        if version.snapshots and not (node in self._history.suspects or self._history.has_copied_files):
            self._check_sharing(node, self._world.disk(node).version, version)

    def _check_sharing(self, node: int, before: Version, version: Version) -> None:
        """The live tree may have written an equal table for itself, and a snapshot may take that one."""
        tables = version.tables_of_snapshots
        kept = {table for offset, table in before.tables_of_snapshots.items() if tables.get(offset) == table}
        for offset, table in tables.items():
            is_for_one_root = offset not in before.blocks and version.references[offset] == 1
            SHARING.require(not (is_for_one_root and table in kept), f"node {node} gets a second copy of a table")
