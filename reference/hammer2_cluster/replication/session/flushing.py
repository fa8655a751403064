"""Make a node's memory durable as a version, for a write or a restamp. Everything here runs at the node."""

from collections.abc import Collection

from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree import flush, lineage
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_cluster.storage.tree.modification import modify
from hammer2_cluster.storage.tree.volume import Volume


async def write_version(context: SessionContext, node: int, tid: int, sent_to: Collection[int]) -> None:
    """Flush a delivered write as version ``tid``. ``sent_to`` has the masters that take part in it."""
    chain = context.root_on(node)
    async with to_be_flushed(chain):
        if _is_restamped(context, node, tid):
            return
        await write_blocks(chain, tid)
        if chain.bref.key == dirhash(LABEL):
            chain.volume.header.lineage = lineage.after_write(chain.volume.header.lineage, tid, sent_to)
    await write_headers(context, node, chain.volume, tid)


async def write_blocks(chain: StoredChain, tid: int) -> None:
    """Write the modified blocks. They count only once a header leads to them."""
    await modify(chain)
    await flush.flush(chain, tid)


async def write_headers(context: SessionContext, node: int, volume: Volume, tid: int) -> None:
    """Write the headers, and take the Flush action unless a later session has restamped the node."""

    def is_latest() -> bool:
        return not _is_restamped(context, node, tid)

    async with volume.settling():
        await flush.sync(volume, tid)
        if volume.failed is not None:
            context.failures.flush_failed(node)
        elif not context.control.attempt(Action.FLUSH, node, when=is_latest) and is_latest():
            context.failures.disconnected(node, Cause.STALL)  # evicted or being copied to: undo the flush


async def write_receipt(context: SessionContext, tid: int, node: int) -> None:
    """Note on a node that version ``tid`` of the live PFS is committed."""
    chain = context.root_on(node)
    if chain.bref.key == dirhash(LABEL) and (receipt := await lineage.write_receipt(chain.volume, tid)):
        context.failures.note_receipt(node, receipt)


def _is_restamped(context: SessionContext, node: int, tid: int) -> bool:
    """Return whether a later session has restamped a node, and will flush it."""
    state = context.control.now.node(node)
    return state.eligible and state.volatile_tid > tid
