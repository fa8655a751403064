"""Compact the fragmented nodes of a running cluster, in one client's turn.

Nothing else may use a volume while its blocks move. So the client takes the node out of service, and the node's resync
worker, which alone mounts it again, compacts it first. The protocol sees only a disconnect and a reconnect. Other
clients wait for their turn meanwhile, and so do not find the quorum lost.
"""

from collections.abc import Awaitable, Callable, Collection
from functools import partial

from hammer2_cluster.core.errors import NoSpaceError, TimedOutError
from hammer2_cluster.replication.failure.failures import Failures
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.session.turn_taking import turn
from hammer2_cluster.storage.files.file_data import is_fragmented


async def with_room[Result](context: SessionContext, attempt: Callable[[], Awaitable[Result]]) -> Result:
    """Attempt a write, and once more if it lacked space and some nodes were fragmented."""
    try:
        return await attempt()
    except NoSpaceError:
        if not await compact_fragmented(context):
            raise
    return await attempt()


async def compact_fragmented(context: SessionContext) -> bool:
    """Compact the fragmented nodes, and return whether there were any.

    After TimedOutError or Cancelled, the workers stop at the next block. Their completed rounds are kept.
    """
    failures = context.failures
    async with turn(context):
        nodes = await _fragmented(context)
        if not nodes:
            return False
        context.end()  # only a new session takes the nodes back in without a resync
        try:
            for node in nodes:
                failures.take_out_for_compaction(node)
            await _wait_for_workers(context, nodes)
        finally:
            for node in nodes:
                failures.end_compaction(node)
    return True


async def _fragmented(context: SessionContext) -> list[int]:
    on = context.on
    failures = context.failures
    nodes = range(len(failures.devices))

    def are_mounted() -> bool:
        return all(failures.is_mounted(node) or node in failures.away | failures.lent for node in nodes)

    async def look(node: int) -> bool:
        """Runs at the node."""
        volume = failures.root(node).volume
        return volume.failed is None and is_fragmented(volume)

    with on.at_most(on.spare(context.grace)):
        await on.wait(are_mounted, "the nodes that discard a refused write")
    with on.at_most(on.spare(context.grace)):
        return [node async for node, answer in on.ask(context.root, look, even_empty=True) if answer]


async def _wait_for_workers(context: SessionContext, nodes: Collection[int]) -> None:
    """Wait for as long as some worker makes progress. Raises TimedOutError at the operation's deadline."""
    on = context.on
    failures = context.failures
    are_done = partial(_are_done, failures, nodes)
    while not are_done():
        if on.is_past_deadline():
            raise TimedOutError("timed out while compacting the nodes; allow more time")
        steps_before = [*failures.compaction_steps]
        with on.at_most(context.recovery_ticks):
            await on.wait(are_done, "the compaction of nodes")
        if failures.compaction_steps == steps_before and not on.is_past_deadline():
            return  # the remaining nodes hang, and the write may not need them


def _are_done(failures: Failures, nodes: Collection[int]) -> bool:
    return not any(map(failures.is_compacting, nodes))
