"""A client's session: it recovers the last version, and commits new ones on a majority (L79-91).

The protocol fixes the order of actions. The session runs each promise, delivery and flush as a step at its node, after
all steps that it sent there before.
"""

from collections.abc import Awaitable, Callable, Collection, Coroutine
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from hammer2_cluster.core import contracts
from hammer2_cluster.core.errors import FilesystemError, QuorumLostError, UnavailableError
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.replication.failure import replacements
from hammer2_cluster.replication.failure.failures import Failures
from hammer2_cluster.replication.session import flushing, reading
from hammer2_cluster.replication.session.opening import Opener
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.session.turn_taking import turn
from hammer2_cluster.replication.session.writing import WriteKind, Writer
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.contracts import is_durable, is_promised
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.node import Fenced
from hammer2_cluster.storage.files.voted import Vote
from hammer2_cluster.storage.tree.write_digest import NOTHING, Journal
from hammer2_models.replication.protocol.state import Client, Phase


class Unwritten(FilesystemError):
    """Raised when a write was not acknowledged and may still take effect. It is not retried automatically."""


class Doubtful(Unwritten):
    """Raised when too few masters have flushed a write. The client can learn the outcome once a quorum is back."""


LOST: Final = (UnavailableError, Doubtful)
"""The errors of a lost quorum, after which ``Session.writing`` may be attempted again."""


@dataclass(frozen=True, slots=True)
class _Performed[Result]:
    """A change that was performed as version ``tid``, but may not be committed."""

    tid: int
    result: Result


@dataclass(slots=True)
class _PendingWrite[Result]:
    """A write, kept from one attempt to the next until its outcome is known (L1416-1418)."""

    change: Callable[[], Awaitable[Result]]
    performed: _Performed[Result] | None = None
    original_tids: dict[int, int] = field(default_factory=dict)
    """The original tid of each version that later sessions restamped, even if they failed to open."""

    @property
    def recovered_tid(self) -> int:
        """The original tid of the version that the latest session has recovered."""
        return self.original_tids[max(self.original_tids)]


class Session:
    """The successive sessions of one client.

    A session is opened when a read or a write needs one. It ends whenever the nodes' memory may differ from its last
    committed version, so that all recovery takes one path: the next ``open``.
    """

    def __init__(
        self, on: FrontEnd, c: int, root: Cluster, journal: Journal, control: Control, failures: Failures, grace: int
    ) -> None:
        """Create a client without a session.

        Args:
            on: the client's runner, on top of the journal.
            c: the client's number in the control state.
            root: the PFS root, which the runner keeps.
            journal: the chain layer that records the client's changes.
            control: the cluster's control state.
            failures: receives reports of failed nodes.
            grace: ticks after which a node that has not taken a write is evicted.
        """
        self._on: Final = on
        self._c: Final = c
        self._root: Final = root
        self._control: Final = control
        self._context: Final = SessionContext(on, c, root, control, failures, grace)
        self._opener: Final = Opener(self._context)
        self._writer: Final = Writer(self._context, journal)
        on.longest_step = self._context.recovery_ticks

    @property
    def client(self) -> Client:
        """The control state of the client."""
        return self._control.state.clients[self._c]

    # ---- opening

    @contracts.require(lambda self: self._root.refs > 0, "the client holds the root")
    @contracts.ensure(lambda self: is_promised(self._control, self._c), "a majority has promised the epoch")
    @contracts.ensure(lambda self: is_durable(self._control, self._c), "the recovered version is on a majority")
    async def open(self, brought: dict[int, int] | None = None) -> None:
        """Collect promises from a majority, and restamp the last version with the new epoch. Raises UnavailableError.

        brought: gains an entry from the version's new tid to its tid before any restamping.
        """
        self._forget_marks()
        await self._opener.win_election()
        if brought is not None:
            client = self._context.client
            brought[client.tid] = brought.get(client.prior_tid, client.prior_tid)
        await self._opener.restamp()

    def end(self) -> None:
        """End the session. A write in progress may or may not take effect."""
        self._context.end()

    def _forget_marks(self) -> None:
        """Remove the client's marks, which last for one transaction (finding F47).

        A commit or an abandoned write disables every node whose memory differs, so the tids tell the truth again. The
        set is replaced, because a late step of the last write may still add to it.
        """
        deref(self._root.pmp).behind = set()

    async def _reopen(self) -> None:
        self.end()
        await self.open()

    # ---- reading

    async def read[Result](self, look: Callable[[], Awaitable[Result]]) -> Result:
        """Run read-only operations on a version that can no longer be lost, and return their result (finding P06).

        Raises UnavailableError, Cancelled, or an error of ``look``.
        """
        context = self._context
        async with turn(context):
            writes_before = reading.writes_begun(self._control)
            start = self._on.clock()
            if not reading.is_safe(context):  # the nodes' memory may hold an undecided write
                await self._reopen()
            if not await reading.take_read(context):
                await self._reopen()
                if not await reading.take_read(context):
                    raise QuorumLostError("too few masters have the last version")

            def require_no_new_write() -> None:
                if reading.writes_begun(self._control) != writes_before:
                    raise QuorumLostError("other clients keep writing")

            held = self._on.held()
            self._forget_marks()
            with self._on.as_long_as(require_no_new_write):
                found = await look()
            self._on.release_since(held)  # an unfinished listing or read still holds locks
            require_no_new_write()
            if self._on.clock() - start > context.grace:  # its extended grace period was enough, so reset it
                self._control.queue.completed(self._c)
            return found

    async def read_before_a_retry[Result](self, look: Callable[[], Awaitable[Result]]) -> Result:
        """Read, for a caller that waits for the quorum if this fails. Raises as ``read`` does.

        A read needs no session, but the repair of a read error does. Without one, the caller would wait for ever.
        """
        held = self._on.held()
        try:
            return await self.read(look)
        except UnavailableError:
            self._on.release_since(held)
            await self.record_replacements()
            raise

    async def vote_without_session(self) -> Vote:
        """Return a version to read although no session can open, and its holders. Raises UnavailableError."""
        async with turn(self._context):
            return await reading.vote_without_session(self._context)

    # ---- writing

    async def write[Result](self, change: Callable[[], Awaitable[Result]]) -> Result:
        """Perform a change, commit it on a majority of the masters, and return its result.

        Raises Unwritten if the outcome is unknown. After UnavailableError or an error of ``change``, it has no effect.
        """
        return await self.writing(change)()

    def writing[Result](self, change: Callable[[], Awaitable[Result]]) -> Callable[[], Coroutine[Any, Any, Result]]:
        """Return a function that attempts a write, and may be called again while it raises one of LOST.

        The change is kept until its outcome is known (L1416-1418). It is performed again only if a new session recovers
        the version before it.
        """
        return partial(self._attempt, _PendingWrite(change))

    async def _attempt[Result](self, pending: _PendingWrite[Result]) -> Result:
        try:
            async with turn(self._context):
                if (committed := await self._learn_outcome(pending)) is not None:
                    result = committed.result
                else:
                    await self._record_new_disks()
                    result = await self._run_and_commit(partial(self._perform, pending), WriteKind.CHANGE)
                self._control.queue.completed(self._c)
                return result
        except UnavailableError as error:
            if pending.performed is not None:
                raise Doubtful(f"{error}; the outcome is unknown") from error
            raise

    async def _perform[Result](self, pending: _PendingWrite[Result]) -> Result:
        result = await pending.change()
        pending.performed = _Performed(self._context.client.tid, result)
        return result

    async def _learn_outcome[Result](self, pending: _PendingWrite[Result]) -> _Performed[Result] | None:
        """Return an earlier attempt if it has taken effect, or None if none has or ever will. Raises Unwritten."""
        performed = pending.performed
        if performed is None:
            return None
        await self.open(pending.original_tids)
        pending.performed = None
        if pending.recovered_tid > performed.tid:
            raise Unwritten("another client has written since; the outcome is unknown")
        if pending.recovered_tid == performed.tid:
            return performed
        return None

    async def _run_and_commit[Result](self, change: Callable[[], Awaitable[Result]], kind: WriteKind) -> Result:
        """Begin a write, perform the change, and commit it."""
        writer = self._writer
        await writer.wait_for_last_write(kind)
        if not writer.may_begin(kind):  # too few nodes have the last version; a new session recovers
            await self._reopen()
        await writer.begin(kind)
        held = self._on.held()
        try:
            self._on.may_join = False
            self._forget_marks()
            result = await change()
            self._on.release_since(held)  # as in read
        except Cancelled:
            writer.abandon()
            raise
        except Fenced as fenced:
            writer.abandon()
            raise QuorumLostError(str(fenced)) from None
        except ordinary(Exception) as error:
            self._on.release_since(held)  # before the flush, which locks the parents
            if isinstance(error, UnavailableError) and writer.is_superseded():
                writer.abandon()
                raise QuorumLostError("another session has begun") from error
            if kind is WriteKind.CHANGE and await writer.has_changed_nothing():
                await self._commit(NOTHING)  # an empty write keeps the session open
            else:
                writer.abandon()
            raise
        finally:
            self._on.may_join = True
            self._forget_marks()
        await self._commit(await writer.majority_digest())
        return result

    @contracts.require(lambda self: self.client.phase in (Phase.WRITE, Phase.IDLE), "a write has begun, or was cut off")
    @contracts.ensure(lambda self: is_durable(self._control, self._c), "an acknowledged write is on a majority")
    async def _commit(self, decided: bytes | None) -> None:
        """Commit the write on the nodes whose journal has the decided digest. Raises Doubtful."""
        await self._writer.deliver(decided, until=self._may_acknowledge)
        if not await self._context.take_durably(Action.ACKNOWLEDGE):
            self.end()
            raise Doubtful("too few masters have written it; the outcome is unknown")

    def _may_acknowledge(self, _answered: Collection[int]) -> bool:
        return self._context.may(Action.ACKNOWLEDGE)

    async def leave_receipts(self) -> None:
        """Tell the nodes that the session's version is committed, without waiting for them."""
        client = self._context.client
        if client.phase is Phase.READY:
            await self._on.tell(self._root, partial(flushing.write_receipt, self._context, client.tid))

    # ---- replacing

    async def record_replacements(self) -> None:
        """Record any new disks in the replicated tree. Raises UnavailableError, Cancelled."""
        async with turn(self._context):
            await self._record_new_disks()

    async def _record_new_disks(self) -> None:
        """Open a session if there is none, and commit the records that must precede any other write."""
        self._control.attempt(Action.GIVE_UP, self._c)
        if self.client.phase == Phase.IDLE:
            await self.open()
        while replacements.is_pending(self._control, self._c):
            try:
                disks = await self._run_and_commit(self._write_records, WriteKind.NEW_DISKS)
            except Unwritten as error:
                raise QuorumLostError(f"a new medium could not be recorded: {error}") from None
            self._context.failures.successors.learn(self._context.client.tid, disks)

    async def _write_records(self) -> dict[int, bytes]:
        """Record the disks that were new when the write began. A later replacement is left to the next write."""
        nodes = replacements.to_record(self.client, self._control)
        disks = {node: self._context.failures.root(node).volume.header.volume_id for node in nodes}
        await replacements.record(self._on, self._root, disks)
        return disks
