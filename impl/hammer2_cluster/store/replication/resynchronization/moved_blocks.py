"""Find the data of a renamed file on the target of a resync, so that it is neither copied nor stored twice."""

from collections.abc import Hashable, Mapping
from functools import partial
from typing import Final

from hammer2_cluster.store.device.device import DisconnectedError, ReadError
from hammer2_cluster.store.files.replicas import Block, Copies, Replicas, identity, super_root_entry
from hammer2_cluster.store.replication.resynchronization.node_steps import NodeSteps
from hammer2_cluster.store.tree.blockref import Entry
from hammer2_spec.vocabulary import BrefType


class MovedBlocks:
    """The data blocks of the target's old version, for one pass.

    That version stays on the disk until the flush that ends the pass, which counts the new references before it
    releases the old ones.
    """

    def __init__(self, steps: NodeSteps, files: Mapping[int, Copies]) -> None:
        """Prepare to look for the blocks of the sources' ``files``."""
        self._steps: Final = steps
        self._files: Final = files
        self._blocks: dict[Hashable, Entry] | None = None

    async def find(self, wanted: Entry) -> Entry | None:
        """Return the target's intact copy of an element of the sources, if it has one. Raises Interrupted."""
        if wanted.type != BrefType.DATA or wanted.mirror_tid > self._steps.root.bref.mirror_tid:
            return None
        if self._blocks is None:
            self._blocks = await self._list()
        entry = self._blocks.get(identity(wanted))
        if entry is None or not (await self._read(self._steps.target, entry)).is_good:
            return None
        return entry

    async def _list(self) -> dict[Hashable, Entry]:
        target = self._steps.target
        root = self._steps.root
        replicas = Replicas(self._read)
        old_root = (await replicas.roots({target: super_root_entry(root.volume)})).get(root.bref.key)
        if old_root is None:
            return {}
        return await replicas.movable_blocks(target, old_root[target], self._files)

    async def _read(self, _node: int, entry: Entry) -> Block:
        return await self._steps.at_target(partial(self._read_at_target, entry))

    async def _read_at_target(self, entry: Entry) -> Block:
        """Damage needs no note and no repair, because the pass replaces the old version."""
        try:
            data, error = await self._steps.root.volume.read(entry)
        except DisconnectedError:
            raise
        except ReadError:
            return Block(b"", False)
        return Block(bytes(data), not error)
