"""When a version may be read, and from which members: step 5 of the protocol."""

from functools import partial

from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.locking import lock, tid_of, unlock
from hammer2_cluster.original.membership import believed
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.store.files.directory import wrong_with
from hammer2_cluster.store.files.voted import Vote
from hammer2_cluster.store.replication.session.session_context import SessionContext
from hammer2_cluster.store.replication.state.actions import Action
from hammer2_cluster.store.replication.state.control import Control
from hammer2_cluster.store.runners.front_end import FrontEnd
from hammer2_cluster.store.tree.promises import EPOCH_BITS
from hammer2_spec.store.protocol.reading import quorum_answers
from hammer2_spec.store.protocol.state import Phase
from hammer2_spec.vocabulary import Resolve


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


async def vote_on_root(on: FrontEnd, root: Cluster) -> Vote:
    """Lock and resolve the root, and return the decision. Raises QuorumLostError.

    The vote compares the tids in the nodes' memory, so it needs no block and waits for no device.
    """

    async def answer(_node: int) -> None:
        """Runs at the node, after its lock."""

    if await lock(on, root, Resolve.NEVER | Resolve.SHARED):
        raise QuorumLostError(wrong_with(root))
    # A lock returns as soon as a quorum agrees. The other members are wanted too, in case the focus is slow or damaged.
    async for _ in on.ask(root, answer, slots=root.late()):
        pass
    focus = root.slot_of(root.focus)
    vote = None if focus is None else Vote(tid_of(on, deref(root.focus)), focus, tuple(believed(on, root)))
    await unlock(on, root)
    if vote is None:
        raise QuorumLostError("a node failed during the vote")
    return vote


def writes_begun(control: Control) -> int:
    """Return how many writes have begun. A read of the nodes' memory is valid only while this stays the same."""
    return sum(control.taken[action] for action in (Action.BEGIN, Action.BEGIN_AGAIN, Action.BEGIN_REPLACEMENT))
