"""When a version may be read, and from which members: step 5 of the protocol."""

from functools import partial

from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.locking import lock, tid_of, unlock
from hammer2_cluster.original.membership import believed
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import wait_for
from hammer2_cluster.replication.session.planning import masters_of
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.storage.files.directory import wrong_with
from hammer2_cluster.storage.files.voted import Vote
from hammer2_cluster.storage.tree.promises import EPOCH_BITS
from hammer2_models.replication import recovery
from hammer2_models.replication.protocol.reading import quorum_answers
from hammer2_models.replication.protocol.state import Phase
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
    await wait_for(on.ask(root, answer, slots=root.late()))
    focus = root.slot_of(root.focus)
    vote = None if focus is None else Vote(tid_of(on, deref(root.focus)), focus, tuple(believed(on, root)))
    await unlock(on, root)
    if vote is None:
        raise QuorumLostError("a node failed during the vote")
    return vote


def readable_masters(masters: tuple[recovery.Master, ...], committed: int) -> list[int]:
    """Return the masters whose version can be read without a session."""
    return [node for node in range(len(masters)) if recovery.is_readable(masters, committed, node)]


async def vote_without_session(context: SessionContext) -> Vote:
    """Return the version that ``recovery.is_readable`` allows, and its holders. Raises QuorumLostError.

    A session would first wait for a master with a newer version. Without a session that version cannot win, and it was
    never acknowledged, or a receipt would contradict the majority's.
    """
    control = context.control
    if control.taken[Action.ELECT]:  # the nodes' memory may differ from their disks
        raise QuorumLostError("a session has begun")
    masters = tuple(master._replace(is_seen=master.votes) for master in masters_of(context))
    readable = readable_masters(masters, context.failures.evidence.committed)
    if not readable:
        raise QuorumLostError("too few masters have the last version")
    focus = max(readable, key=lambda node: masters[node].tid)
    version = masters[focus]
    holders = tuple(
        node
        for node, master in enumerate(masters)
        if master.is_seen and (master.tid == version.tid or master.last_write == version.last_write != 0)
    )
    if not await context.is_synced(lambda state, node: node in holders and state.nodes[node].connected):
        raise QuorumLostError("too few masters have synced the last version")
    control.attempt(Action.READ)
    return Vote(version.tid, focus, holders)


def writes_begun(control: Control) -> int:
    """Return how many writes have begun. A read of the nodes' memory is valid only while this stays the same."""
    return sum(control.taken[action] for action in (Action.BEGIN, Action.BEGIN_AGAIN, Action.BEGIN_REPLACEMENT))
