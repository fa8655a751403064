"""Run one operation for ``Lock.call``, and do around it the work that the original leaves to its callers."""

import inspect
from collections.abc import Callable
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.membership import believed, recheck, remove, remove_late
from hammer2_cluster.original.modifying import TABLE
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Runner, wait_for
from hammer2_cluster.reference import operations
from hammer2_cluster.reference.deadlocks import check_order
from hammer2_cluster.reference.links.engine import at_its_node
from hammer2_cluster.reference.peeking import flushed_table_of
from hammer2_cluster.reference.targets import check_key_is_free, is_in_a_wrong_slot
from hammer2_cluster.reference.transaction import Transaction
from hammer2_cluster.storage.tree.deletion import destroy
from hammer2_cluster.storage.tree.inode_data import is_direct
from hammer2_spec.cluster_rules import is_locked, is_same_pfs
from hammer2_spec.vocabulary import BrefType, ChainFlag, Resolve

_MAKING_WRITABLE: Final = (
    operations.modify,
    operations.modify_ip,
    operations.resize,
    operations.rename,
    operations.create,
)
"""The operations that make their cluster writable."""
USING_TABLES: Final = (
    operations.lookup,
    operations.next,
    operations.create,
    operations.rename,
    operations.delete,
    operations.resize,
    operations.snapshot,
)


async def run(transaction: Transaction, operation: Callable[..., Any], bound: inspect.BoundArguments) -> object:
    """Return the result of an operation. Raises ValueError, WouldBlockError, or the operation's error."""
    on = transaction.on
    arguments = bound.arguments
    cluster = arguments.get("cluster") or arguments.get("ocluster") or arguments.get("supplied")
    focus = cluster and (cluster.focus or cluster.lost_focus)
    check_key_is_free(transaction.engine, operation.__name__, arguments)
    check_order(transaction, operation.__name__, arguments)
    if cluster and operation in _MAKING_WRITABLE:
        await _wait_for_readers(on, cluster)
    if cluster and operation is operations.resize and on.semantics.believed_writes:
        await _join_the_tree_of(on, arguments["cparent"], cluster)
    result: Any
    if cluster and operation is operations.snapshot:
        result = await _snapshot_of_the_last_commit(transaction, cluster, arguments["name"])
    else:
        result = operation(*bound.args, **bound.kwargs)
        result = await result if inspect.iscoroutine(result) else result
    if operation is operations.modsync and not result:
        transaction.edits.note_modsync(deref(cluster), deref(focus))
        await discard_replaced_tables(on, deref(cluster))
    if result and operation in (operations.wdata, operations.modify_ip):
        transaction.edits.show_in(result)
    if operation is operations.from_chain and not is_in_a_wrong_slot(result):
        own_pfs = deref(transaction.cluster).pmp
        if is_same_pfs(result.pmp, own_pfs):  # chains are shared, so theirs lacks this client's marks
            result.pmp = own_pfs
        # It takes over a lock, and the cluster that has supplied the chain keeps its own.
        await on.tell(result, lambda _: on.chains.lock(arguments["chain"], Resolve.NEVER | Resolve.SHARED))
    if operation is operations.parent:
        await _leave_out_stale_nodes(on, result, deref(cluster))
    return result


async def discard_replaced_tables(on: Runner, cluster: Cluster) -> None:
    """Drop the indirect blocks that some nodes still have below embedded data. They would be part of a new table."""

    async def discard_at(i: int) -> None:
        chain = deref(cluster.array[i].chain)
        if chain.bref.type != BrefType.INODE or chain.data is None or not is_direct(chain.data):
            return
        for child in at_its_node(chain).children.all():
            if all(below.bref.type == BrefType.INDIRECT and not below.locks for below in child.subtree()):
                destroy(child)

    await on.tell(cluster, discard_at)


async def _wait_for_readers(on: Runner, cluster: Cluster) -> None:
    """A write assumes an exclusive lock. With a shared one, a node on which another client reads becomes late."""
    if not is_locked(cluster) or all(at_its_node(chain).lock.is_exclusive for _, chain in cluster.members()):
        return

    async def lock_member(i: int) -> None:
        chain = deref(cluster.array[i].chain)
        await on.chains.lock(chain, Resolve.NEVER)
        on.chains.unlock(chain)

    await wait_for(on.ask(cluster, lock_member, until=on.quorum_of(cluster)))
    await recheck(on, cluster)


async def _join_the_tree_of(on: Runner, parent: Cluster | None, cluster: Cluster) -> None:
    """A move into or out of a snapshot leaves each cluster of the element with its former PFS, against L632."""
    if parent is not None and cluster.pmp is not parent.pmp and is_locked(cluster):
        cluster.pmp = parent.pmp
        await recheck(on, cluster)


async def _snapshot_of_the_last_commit(transaction: Transaction, source: Cluster, name: str) -> int:
    """``snapshot`` assumes a sync, and copies the table in memory. Give it the flushed table for that time.

    A changed table is no version: it has lost its deleted and moved entries, and gets its new ones only at the flush.
    """
    on = transaction.on
    changed_tables: dict[int, bytearray] = {}

    async def show_flushed_table(i: int) -> None:
        chain = deref(source.array[i].chain)
        if chain.bref.type != BrefType.INODE:  # it was late, so the check of the arguments has not seen it
            on.left(chain)
        elif chain.flags & ChainFlag.MODIFIED and chain.data is not None:
            changed_tables[i] = chain.data[TABLE]
            chain.data[TABLE] = flushed_table_of(transaction.engine.disks, at_its_node(chain)) or changed_tables[i]

    async def show_changed_table(i: int) -> None:
        data = deref(source.array[i].chain).data
        if i in changed_tables and data is not None:
            data[TABLE] = changed_tables[i]

    await on.tell(source, show_flushed_table)
    error = await operations.snapshot(on, source, name)
    await on.tell(source, show_changed_table)
    return error


async def _leave_out_stale_nodes(on: Runner, parent: Cluster, child: Cluster) -> None:
    """Super-roots have no common tid, so no vote above the root or inside a snapshot would reject a stale node."""
    if parent.pmp is not None or child.pmp is None:
        return
    trusted = believed(on, child)
    stale = [node for node, _ in parent.members() if node not in trusted and node not in child.late()]
    remove_late(on, parent, lambda node: child.array[node].chain is None)
    for node in stale:
        await remove(on, parent, node, is_known=False)
    if stale and not parent.error:
        await recheck(on, parent)
