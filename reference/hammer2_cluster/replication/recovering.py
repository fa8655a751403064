"""Make the masters fit for a write that has found too few of them whole and in sync."""

from collections.abc import Collection, Sequence

from hammer2_cluster.replication.failure.failures import ROOT
from hammer2_cluster.replication.resynchronization.resync import is_out_of_sync
from hammer2_cluster.replication.resynchronization.resync_worker import SynchronizationThread
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.session.sessions import Session


async def recover(
    context: SessionContext, session: Session, workers: Sequence[SynchronizationThread], damaged: Collection[int]
) -> None:
    """Open a session, copy its version to the lagging masters, and then repair the damaged ones. Raises as ``open``.

    The laggards come first, because a repair needs another node in sync. A damaged master leaves service even if the
    others are no majority: it is of no use to a write as it is.
    """
    failures = context.failures
    masters = range(context.control.setup.masters)

    async def let_workers_finish() -> None:
        failures.another_chance()
        with context.on.at_most(context.recovery_ticks):
            await context.on.wait(lambda: all(workers[node].is_idle for node in masters), "the resyncs of the masters")

    await session.record_replacements()
    await let_workers_finish()
    for node in masters:
        in_sync = {
            other for other in masters if failures.is_mounted(other) and not is_out_of_sync(context.control, other)
        }
        if (node in damaged or node in failures.unreadable) and in_sync > {node}:
            failures.take_out_for_repair(node, failures.unreadable.get(node, ROOT))
            await let_workers_finish()
