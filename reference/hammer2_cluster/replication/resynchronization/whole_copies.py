"""Find the PFSs of which another node has every block, before the target of a resync does without its own."""

from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.replication.failure.failures import ROOT
from hammer2_cluster.replication.resynchronization.node_steps import NodeSteps
from hammer2_cluster.replication.resynchronization.sources import Sources
from hammer2_cluster.storage.device.queued import queue_of
from hammer2_cluster.storage.files.blocks import Block, Read, Unreadable
from hammer2_cluster.storage.files.pfs import Root
from hammer2_cluster.storage.files.replicas import Replicas, readable_part
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.volume import Volume, entries_in


async def durable_roots(
    steps: NodeSteps, node: int, keys: Collection[int], count: Callable[[int], None] = lambda _: None
) -> list[Root]:
    """Return those PFSs of which a node can read every block, and which it would still have after a power loss.

    Each block is a step of its own, so writes go on meanwhile. ``count`` gets its size. A node that fails has none.
    """
    source = Sources(replace(steps), node, {})  # a copy of the steps, so that it has a pin of its own

    async def read(node: int, entry: Entry) -> Block:
        count(entry.length)
        block = await source.read_quietly(node, entry)
        if isinstance(block, Unreadable) and steps.chains.content is Content.ANY_TREE:  # a store scrubs in its resync
            steps.failures.cannot_be_read(node, ROOT)
        return block

    try:
        volume = await source.pin_primary()
        roots = await _whole_roots(read, node, source.super_root, keys)
        return roots if await steps.at(node, partial(_is_durable, steps, volume)) else []
    except UnavailableError:
        return []
    finally:
        source.release()


async def _whole_roots(read: Read, node: int, super_root: Entry, keys: Collection[int]) -> list[Root]:
    intact: set[int] = set()

    async def is_whole(entry: Entry) -> bool:
        if entry.data_off in intact:
            return True
        if isinstance(block := await read(node, entry), Unreadable):
            return False
        for child in entries_in(entry.type, block):
            if not await is_whole(child):
                return False
        intact.add(entry.data_off)
        return True

    roots = []
    for key, copies in readable_part(await Replicas(read).roots({node: super_root})).items():
        if (
            key in keys
            and isinstance(content := await read(node, copies[node]), bytes)
            and await is_whole(copies[node])
        ):
            roots.append(Root(key, InodeData.read(content), copies[node].mirror_tid))
    return roots


async def _is_durable(steps: NodeSteps, volume: Volume) -> bool:
    """Return whether a node still has the volume that was read, and has stored all its writes. Runs at that node."""
    queue = queue_of(volume.device)
    is_synced = queue is None or (queue.drain() and queue.problem is None)
    return is_synced and volume.failed is None and steps.failures.root(volume.hmp).volume is volume
