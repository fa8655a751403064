"""Begin, deliver and acknowledge a write: steps 3 and 4 of the protocol."""

from collections import Counter
from collections.abc import Callable, Collection
from enum import Enum
from functools import partial
from typing import Final

from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.original.runner import wait_for
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.session import flushing
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.storage.tree.promises import EPOCH_BITS
from hammer2_cluster.storage.tree.write_digest import NOTHING, SPOILED, Journal
from hammer2_models.replication.protocol.state import Phase, majority


class WriteKind(Enum):
    """The kinds of write, each with the actions that may begin it. The last action has the weakest guard."""

    CHANGE = (Action.BEGIN, Action.BEGIN_AGAIN)
    NEW_DISKS = (Action.BEGIN_REPLACEMENT,)


class Writer:
    """The phases of one client's writes.

    The protocol delivers a write as one message, but the client performs it as many operations on each node, and any
    of them can fail. So the journal keeps a digest of the changes at each node. A node delivers the write only if its
    digest is that of a majority of the masters. Any other node is disabled, which discards its part of the write.
    """

    def __init__(self, context: SessionContext, journal: Journal) -> None:
        self._context: Final = context
        self._journal: Final = journal
        journal.may_change = self._may_change

    # ---- before the change

    def may_begin(self, kind: WriteKind) -> bool:
        """Return whether the session is ready, and enough nodes have its last version."""
        return self._context.may(kind.value[-1])

    async def wait_for_last_write(self, kind: WriteKind) -> None:
        """Wait until all nodes in sync have taken the last write. Evict those that exceed the grace period."""
        context = self._context
        is_over = partial(context.holds_or_is_hopeless, lambda: self.may_begin(kind) or self._has_passed_over_a_node())
        with context.on.at_most(context.on.spare(context.grace)):
            await context.on.wait(is_over, "the last write to reach all nodes")
        if is_over():
            return
        for node in context.root.late():
            state = context.control.now.node(node)
            if state.eligible and state.volatile_tid != context.client.tid:
                context.failures.disconnected(node, Cause.STALL)

    def _has_passed_over_a_node(self) -> bool:
        """Return whether a node in sync lacks the last version, and no step will bring it. Only a new session helps.

        A restamp passes over a node of whose return the client has not yet heard.
        """
        context = self._context
        idle = [node for node, item in enumerate(context.root.array[: len(context.failures.devices)]) if not item.owes]
        return any(context.may(Action.DELIVER, node) for node in idle)

    async def begin(self, kind: WriteKind) -> None:
        """Begin a new version on the nodes that have the last one (L1397-1401). Raises QuorumLostError."""
        context = self._context
        root = context.root
        if context.control.take_first(*((action, context.number) for action in kind.value)) is None:
            raise QuorumLostError("too few masters are in sync")
        if context.on.semantics.believed_writes:  # the original writes to slaves too (F20)
            for slave in range(context.control.setup.masters, root.nchains):
                context.failures.left_behind(context.number, slave)
        client = context.client
        self._journal.forget()  # a node that misses the begin step must show no changes
        context.on.join(range(root.nchains))
        await context.on.tell(root, partial(self._begin_at, client.epoch, client.prior_tid), fills=root)

    async def _begin_at(self, epoch: int, prior_tid: int, node: int) -> None:
        """Start the node's journal, and leave the node out unless it has the preceding version. Runs at the node."""
        context = self._context
        self._journal.begin(node, epoch)
        state = context.control.now.node(node)
        if not (state.eligible and state.volatile_tid == prior_tid):
            context.on.chains.drop(context.root_on(node))
            context.root.array[node].chain = None

    # ---- during the change

    def _may_change(self, node: int, epoch: int) -> bool:
        """Return whether a write begun in an epoch may still change a node.

        An ineligible node may be the target of a resync, where a late change would become part of the copy.
        """
        now = self._context.control.now
        client = now.client(self._context.number)
        state = now.node(node)
        is_open = client.phase in (Phase.READY, Phase.WRITE) and client.epoch == epoch
        return is_open and state.eligible and state.promised <= epoch

    def is_superseded(self) -> bool:
        """Return whether a majority has promised a later epoch."""
        setup = self._context.control.setup
        now = self._context.control.now
        epoch = now.client(self._context.number).epoch
        return sum(now.node(master).promised > epoch for master in range(setup.masters)) >= majority(setup)

    def _takes_part(self, node: int) -> bool:
        """Return whether a node takes part in this write: it was neither remounted nor restamped by a later session."""
        now = self._context.control.now
        state = now.node(node)
        return state.eligible and state.volatile_tid >> EPOCH_BITS <= now.client(self._context.number).epoch

    def abandon(self) -> None:
        """Discard the write by disabling the nodes that hold part of it, and end the session.

        A node that a later session has restamped no longer holds any of it; one that has only promised may.
        """
        context = self._context
        for node in range(context.root.nchains):
            if self._takes_part(node) and self._journal.digest(node) != NOTHING:
                context.failures.write_failed(context.number, node)
        context.end()

    # ---- after the change

    async def majority_digest(self) -> bytes | None:
        """Return the journal digest that a majority of the masters shares, or None."""
        return await self._majority_of(self._journal.final_digest)

    async def has_changed_nothing(self) -> bool:
        """Return whether a majority of the masters is unchanged."""
        return await self._majority_of(self._journal.digest) == NOTHING

    async def _majority_of(self, digest_of: Callable[[int], bytes]) -> bytes | None:
        context = self._context
        votes: Counter[bytes] = Counter()
        needed = majority(context.control.setup)

        async def digest_at(node: int) -> bytes:
            return digest_of(node)

        def is_decided(_answered: Collection[int]) -> bool:
            return max(votes.values(), default=0) >= needed

        async for node, digest in context.on.ask(context.root, digest_at, until=is_decided):
            if node < context.control.setup.masters and digest != SPOILED:
                votes[digest] += 1
        return next((digest for digest, count in votes.items() if count >= needed), None)

    async def deliver(self, decided: bytes | None, until: Callable[[Collection[int]], bool]) -> None:
        """Deliver and flush on the nodes with the decided digest, and wait until enough have answered."""
        context = self._context
        client = context.client
        sent_to = tuple(filter(self._takes_part, range(context.control.setup.masters)))
        deliver = partial(self._deliver_at, client.epoch, client.tid, decided, sent_to)
        await wait_for(context.on.ask(context.root, deliver, until=until))

    async def _deliver_at(
        self, epoch: int, tid: int, decided: bytes | None, sent_to: Collection[int], node: int
    ) -> None:
        """Accept and flush the write, or disable the node. Runs at the node."""
        context = self._context
        if not self._takes_part(node):
            return
        if decided is None or self._journal.final_digest(node) != decided:
            context.failures.write_failed(context.number, node)
        elif context.control.attempt(Action.DELIVER, context.number, node, when=lambda: context.client.epoch == epoch):
            await flushing.write_version(context, node, tid, sent_to)
        elif decided != NOTHING:  # the session has ended, so its changes must be discarded
            context.failures.disconnected(node, Cause.STALL)
