"""When a version may be read: step 5 of the protocol."""

from functools import partial

from hammer2_cluster.replication.actions import Action
from hammer2_cluster.replication.control import Control
from hammer2_cluster.replication.session_context import SessionContext
from hammer2_cluster.store.promises import EPOCH_BITS
from hammer2_spec.protocol.reading import quorum_answers
from hammer2_spec.protocol.state import Phase


def is_safe(context: SessionContext) -> bool:
    """Return whether a majority of the masters has flushed one version, and no write is in progress."""
    now = context.control.now
    evidence = context.failures.evidence
    tid = now.agreed_tid(context.control.setup)
    if tid is None or tid < max(evidence.newest, evidence.committed) or context.control.is_half_done:
        return False
    return not any(client.phase is Phase.WRITE and client.epoch >= tid >> EPOCH_BITS for client in now.clients())


async def take_read(context: SessionContext) -> bool:
    """Take the protocol's step for a read, once a majority has really synced the version. It is known from then."""
    control = context.control
    is_synced = await context.is_synced(partial(quorum_answers, control.setup))
    return is_synced and (control.attempt(Action.READ) or control.attempt(Action.READ_AGAIN))


def writes_begun(control: Control) -> int:
    """Return how many writes have begun. A read of the nodes' memory is valid only while this stays the same."""
    return sum(control.taken[action] for action in (Action.BEGIN, Action.BEGIN_AGAIN, Action.BEGIN_REPLACEMENT))
