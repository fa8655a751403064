"""The soft members of a reference cluster: a lock on one node's file, which needs no quorum, and the merge."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Final, Self

from icontract import ViolationError

from hammer2_cluster.core.errors import NotFoundError, StoreError
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.reference.arguments import check_data
from hammer2_cluster.reference.contents import FILE_NAME
from hammer2_cluster.reference.status import Decision, decision_of
from hammer2_cluster.reference.stepping import Request, SteppedEngine
from hammer2_cluster.reference.transaction import LockState, Transaction
from hammer2_cluster.replication.errors import ClusterError, NoQuorumError, UnknownOutcomeError
from hammer2_cluster.replication.failure.failures import ROOT
from hammer2_cluster.replication.outbox.batches import MemberError, SoftView
from hammer2_cluster.replication.outbox.digests import Digest
from hammer2_cluster.replication.outbox.marks import Conflict
from hammer2_cluster.replication.outbox.member import Merge, Mount, Purpose, flushed_volume, mount_directly
from hammer2_cluster.replication.outbox.writing import NewFile
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.replication.soft import EngineMember
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import ClusterFlag


class SteppedMember(EngineMember):
    """A soft member of a stepped engine. ``begin`` locks the quorum's directory for a merge."""

    def __init__(self, engine: SteppedEngine, node: int, begin: Callable[[], Transaction]) -> None:
        super().__init__(engine, node)
        self._stepped: Final = engine
        self._begin: Final = begin
        self.follows = True
        """Whether a merge requests the node's resync."""
        self.seen: dict[bytes, bytes] = {}
        """What the client has read or written on this node, also under its earlier locks."""

    def _look[Result](self, work: Callable[[Volume], Result]) -> Result:
        volume = None
        try:
            volume = at_once(flushed_volume(self._stepped.disks[self.node], self.node))
            return work(volume)
        finally:
            if volume is not None and volume.unreadable:  # nothing else checks the blocks of a node that is in sync
                self._stepped.failures.cannot_be_read(self.node, ROOT)
            self._stepped.step()  # the node may have crashed

    @contextmanager
    def _alone(self) -> Iterator[Mount]:
        try:
            with super()._alone() as mount:
                self._stepped.step()
                yield mount
        finally:
            self._stepped.step()

    def _require_quorum(self) -> None:
        if not self._stepped.has_quorum():
            raise NoQuorumError("too few masters are connected")

    def _commit(self, merge: Merge) -> None:
        with self._disk_errors():
            volume = self._look(lambda volume: volume)
        transaction = self._begin()
        try:
            transaction.perform(partial(merge, volume, transaction.filesystem))
        except NoQuorumError as error:
            has_failed = bool(volume.unreadable) or not self._stepped.disks[self.node].has_power
            if has_failed and self._stepped.has_quorum():  # the masters are not to blame
                raise MemberError(*error.args) from None
            raise
        transaction.release()

    def _follow(self) -> None:
        if self.follows:
            self._stepped.resyncs[self.node].request = Request.WHOLE
            self._stepped.step()

    def _new_id(self) -> bytes:
        return self._stepped.chains.uuids(self.node, 0)

    def merge(self, purpose: Purpose = Purpose.REQUESTED) -> list[Conflict]:
        """See ``Member.merge``. Dropping the merged writes remounts the node, so it follows once more."""
        conflicts = super().merge(purpose)
        self._follow()
        return conflicts

    def vote(self, access: ClusterFlag) -> Decision:
        """Return the result of ``resolve`` on the member's root. Raises StoreError unless it grants this access."""
        with self._disk_errors():
            files = self._look(lambda volume: mount_directly(volume, SoftView(volume), access))
        return decision_of(files.root, REPAIRED)


def _data_in(view: SoftView) -> bytes:
    content = bytearray()
    try:
        view.copy(FILE_NAME, content.extend)
    except NotFoundError:
        raise NotFoundError("the file was deleted or renamed") from None
    return bytes(content)


def _digest_of(data: bytes) -> bytes:
    digest = Digest()
    digest.update(data)
    return digest.finish()


class SoftLock:
    """The result of ``ReferenceCluster.lock`` with ``soft``. As a context manager it works like a ``Lock``.

    An exclusive one keeps its node out of the replication, so that the content which it shows stays the same.
    """

    def __init__(self, engine: SteppedEngine, member: SteppedMember, client: int, *, shared: bool) -> None:
        self._engine: Final = engine
        self._member: Final = member
        self._decision: Final = member.vote(ClusterFlag.RDSOFT if shared else ClusterFlag.WRSOFT)
        self._data = member.read(_data_in)
        self._seen: Final = member.seen
        self._seen.setdefault(FILE_NAME, _digest_of(b""))  # every client knows the file of a new cluster
        self._is_modified = False
        self._awaits_unlock = True
        self._hold: Final = ExitStack()
        self.client: Final = client
        """The client that has asked for the lock."""
        self.shared: Final = shared
        """Whether the lock is shared, and so allows only reading."""
        self.node: Final = member.node
        """The soft member."""
        self.state = LockState.HELD
        """Whether the lock is held, released or failed."""
        self.error: Exception | None = None
        """The error that has ended the lock, if any."""
        self._watch: Final = _PowerWatch(engine, self)
        engine.observers.append(self._watch)
        if not shared:
            self._hold.enter_context(engine.lending(self.node))
            engine.step()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is not None:
            self.rollback()
        elif self.state is LockState.HELD:
            self.unlock()
        elif self.error is not None and self._awaits_unlock:
            raise self.error

    def __repr__(self) -> str:
        return f"client {self.client}: {'shared' if self.shared else 'exclusive'} lock, {self.state} (soft {self.node})"

    @property
    def decision(self) -> Decision:
        """The result of ``resolve`` on the member alone: no quorum, itself as the focus, and soft access."""
        return self._decision if self.state is LockState.HELD else Decision(quorum=(), focus=None, flags=())

    @property
    def focus(self) -> int | None:
        """The node that is read. None without the lock."""
        return self.decision.focus

    @property
    def flags(self) -> tuple[str, ...]:
        """The names of the flags that the same vote sets."""
        return self.decision.flags

    @property
    def data(self) -> bytes:
        """The member's last pending write, or else its copy of the file. Raises ViolationError without the lock."""
        self._require_lock("reading")
        if not self._is_modified:
            self._seen[FILE_NAME] = _digest_of(self._data)
        return self._data

    def modify(self, data: bytes, *, base: bytes | None = None) -> None:
        """Replace the content. It becomes durable at ``unlock``, on this node alone.

        Args:
            data: at most 512 bytes.
            base: the content that a merge may replace; by default the last that this client has read or written under
                a soft lock of this node, or else the empty file.

        Raises:
            ViolationError: the file is not locked, or its lock is shared.
        """
        check_data(data)
        self._require_lock("modify")
        if self.shared:
            raise ViolationError("modify requires an exclusive lock")
        if base is not None:
            check_data(base)
            self._seen[FILE_NAME] = _digest_of(base)
        self._data = bytes(data)
        self._is_modified = True

    def unlock(self) -> None:
        """Release the lock, and store its change.

        Raises:
            ViolationError: the lock is not held.
            StoreError: the node has failed before the write became durable.
            RestartedError: the client was restarted.
            UnknownOutcomeError: it has failed meanwhile. The write takes effect as a whole or not at all.
        """
        if self.error is not None:
            raise self.error
        self._require_lock("unlock")
        self._watch.stop()  # only the write knows the outcome of a crash inside it
        try:
            if self._is_modified:
                with self._engine.interruptible():
                    self._member.write(FILE_NAME, NewFile([self._data], len(self._data)), self._seen)
        except ClusterError as error:
            self._end(UnknownOutcomeError(*error.args) if isinstance(error, Unwritten) else error)
        self.rollback()
        if self.error is not None:
            raise self.error

    def rollback(self) -> None:
        """Release the lock, and discard its change. This does nothing to a lock that has ended."""
        self._awaits_unlock = False
        self._end(None)

    def _end(self, error: Exception | None) -> None:
        if self.state is LockState.HELD:
            with self._engine.interruptible():
                self._let_go(error)
                self._engine.step()

    def _let_go(self, error: Exception | None) -> None:
        self.error = error
        self.state = LockState.RELEASED if error is None else LockState.FAILED
        self._watch.stop()
        self._hold.close()

    def _require_lock(self, operation: str) -> None:
        if self.state is not LockState.HELD:
            violation = ViolationError(f"{operation} requires a locked cluster")
            if self.error is not None:
                violation.add_note(f"The lock has failed: {self.error}")
            raise violation


class _PowerWatch:
    """Ends a lock when its node fails, which a planned failure does inside any step."""

    def __init__(self, engine: SteppedEngine, lock: SoftLock) -> None:
        self._engine: Final = engine
        self._lock: Final = lock

    def before_a_step(self) -> None:
        if not self._engine.disks[self._lock.node].has_power:
            end_lock(self._lock, StoreError(f"node {self._lock.node} has failed"))

    def after_a_step(self) -> None:
        self.before_a_step()

    def stop(self) -> None:
        if self in self._engine.observers:
            self._engine.observers.remove(self)


def end_lock(lock: SoftLock, error: Exception) -> None:
    """Make a held lock fail, because its node or its client has. This takes no step."""
    lock._let_go(error)  # noqa: SLF001 - only the cluster may do this, so it is no public method
