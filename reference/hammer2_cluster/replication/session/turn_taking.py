"""How a client waits for its turn, and when it preempts another."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.state.writer_queue import Copying, Turn
from hammer2_models.replication.protocol.state import Phase

OPENING: Final = 3
"""The time for opening a session while other clients wait, as a multiple of the grace period."""
DOUBLINGS: Final = 8
"""How often the grace period doubles for a client that is preempted repeatedly."""
DOUBLINGS_OF_A_COPY: Final = 3
"""The same for a resync. It is lower, because the waiting writes do not need the resync's node."""


@asynccontextmanager
async def turn(context: SessionContext) -> AsyncIterator[None]:
    """Wait for the client's turn. Turns go in order of arrival, and one that exceeds its grace period is preempted.

    The period doubles with each preemption, so that small writes cannot starve a large one.
    """
    try:
        await _wait_until_first(context)
        yield
    except Cancelled:
        if context.client.phase is not Phase.READY:
            context.end()  # or other clients would wait for an abandoned write
        raise
    finally:
        context.control.queue.leave(context.number)


async def _wait_until_first(context: SessionContext) -> None:
    queue = context.control.queue
    while (first := queue.first) != context.number:
        if first is None or context.number not in queue:  # this client has just arrived, or was preempted
            queue.join(context.number)
            continue
        preemptions = queue.preemptions[first]
        is_opening = _is_opening(context, first)
        has_advanced = partial(_has_advanced, context, first, is_opening)
        with context.on.at_most(_grace_period(context, first, preemptions, is_opening)):
            await context.on.wait(has_advanced, "the writes of others")
        if context.on.is_past_deadline() and queue.first != context.number:
            raise QuorumLostError("timed out behind other clients")
        if not (has_advanced() or context.failures.compacting):  # no session could use those nodes
            queue.preempt(first, preemptions)


def _grace_period(context: SessionContext, first: Turn, preemptions: int, is_opening: bool) -> int:
    """Return how many ticks to wait for the present turn."""
    if isinstance(first, Copying):
        return context.on.spare(context.grace << min(preemptions, DOUBLINGS_OF_A_COPY), context.control.queue.copies)
    if is_opening:
        return OPENING * context.grace
    return context.grace << min(preemptions, DOUBLINGS)


def _is_opening(context: SessionContext, first: Turn) -> bool:
    """Return whether a turn is that of a client that is opening its session, which slow nodes delay."""
    return isinstance(first, int) and context.control.state.clients[first].phase in (Phase.ELECT, Phase.RECOVER)


def _has_advanced(context: SessionContext, first: Turn, was_opening: bool) -> bool:
    return context.control.queue.first != first or _is_opening(context, first) != was_opening
