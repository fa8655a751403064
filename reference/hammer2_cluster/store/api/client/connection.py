"""Read and write a store's versions. After a failed operation the engine is discarded and rebuilt, as after a crash."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple
from weakref import ReferenceType, ref

from hammer2_cluster.core.deadline import always, check_deadline
from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import FAIL
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks.scrub import Verified, scrub
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.errors import (
    ClusterError,
    NoQuorumError,
    NoSpaceError,
    TimedOutError,
    UnknownOutcomeError,
)
from hammer2_cluster.replication.session.reading import vote_on_root
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.device.response_times import slow_nodes
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.files.voted import Vote, VotedReader
from hammer2_cluster.storage.tree.lineage import last_write
from hammer2_cluster.storage.tree.members import members_of
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, generations
from hammer2_cluster.store.api.client.diagnosis import Diagnosis, agreed_version
from hammer2_cluster.store.api.client.nodes import Mode, NodeSet
from hammer2_cluster.store.api.client.quorum_wait import QuorumWait
from hammer2_cluster.store.api.monitoring.node_health import Problem
from hammer2_cluster.store.api.storage import notes
from hammer2_cluster.store.api.storage.media import Media
from hammer2_spec.semantics import REPAIRED, Semantics

Change = Callable[[Filesystem], Awaitable[None]]
Preparation = Callable[[Collection[int]], None]
"""Gets the nodes on which an attempt has met damage."""


def peek(device: Device, confirmed_tid: int, node: int = 0) -> Volume:
    """Return a volume for reading blocks, even if it is too damaged to mount. Raises BadVolumeError."""
    found = at_once(generations(device))
    volume = Volume(device, found.current(confirmed_tid), node)
    if not volume.header.generation:
        raise BadVolumeError("there is no super-root")
    volume.is_settled = not found.doubt
    volume.doubt = found.doubt
    return volume


class _LastVote(NamedTuple):
    """A vote, which stands while the engine, the version and its holders stay the same."""

    engine: ReferenceType[Engine[Inline]]
    holders: set[int]
    vote: Vote


async def _nothing() -> None:
    """A read that only passes the session's check that the version cannot be lost."""


class Connection:
    """The open disks of a store. Not thread-safe. Its waits end at the calling thread's deadline.

    An operation is repeated only if its failed attempt is known to have no effect. After a commit that fails halfway, a
    new session first decides whether the change has survived. Otherwise a change could be applied twice, or appear
    after it was reported as refused.
    """

    def __init__(
        self, media: Media, semantics: Semantics = REPAIRED, *, read_only: bool = False, clients: int = 1
    ) -> None:
        """Open and lock the media. Raises StoreError."""
        self.media: Final = media
        self.read_only: Final = read_only
        self.patience = FAIL
        """Bounds the wait for locks in simulated ticks, if the engine has other clients."""
        self.quorum_wait: QuorumWait | None = None
        """Set if operations wait for a lost quorum to return."""
        self.nodes: Final = NodeSet(media, semantics, read_only=read_only, clients=clients)
        self.diagnosis: Final = Diagnosis(self.nodes)
        self.warnings: Final = self.diagnosis.warnings
        self._holders: set[int] = set()
        """The nodes that had the version of the operation's last view."""
        self._last_vote: _LastVote | None = None
        self._sessionless: ReferenceType[Engine[Inline]] | None = None
        """An engine on which no session could open. Its reads do not try again."""
        try:
            self.nodes.open()
            if not self.nodes.has_remote_nodes:
                self.nodes.members()
        except BaseException:
            self.nodes.close()
            raise

    def close(self) -> None:
        """Release the media. A node whose queued writes cannot be completed gets a warning."""
        always(self._flush, self.nodes.release_media)

    def _flush(self) -> None:
        lagging = {node: queue for node, queue in self.nodes.queues.items() if queue.backlog and not queue.problem}
        self.nodes.flush()
        self.diagnosis.left_behind({node: str(queue.problem) for node, queue in lagging.items() if queue.problem})

    def begin(self, mode: Mode) -> None:
        """Begin an operation, and lock the remote nodes."""
        self._holders = set()
        self.nodes.begin(mode)

    def begin_alone(self, node: int) -> None:
        """Begin an operation on one soft member. Only a served one needs the locks."""
        self._holders = set()
        self.nodes.try_again(node)
        if self.nodes.is_remote(node):
            self.nodes.readmit(())  # another client may have written to it alone
            self.nodes.begin(Mode.USUAL)
            self.nodes.await_lock(node)
        self.nodes.set_mode(Mode.PATIENT)

    def end(self) -> None:
        """End an operation, and note the faults that it has met."""
        self.nodes.unlock()
        self.nodes.set_mode(Mode.USUAL)
        self.diagnosis.take_notes()

    def in_mode[Result](self, mode: Mode, work: Callable[[], Result]) -> Result:
        """Do a part of an operation in another mode."""
        previous_mode = self.nodes.mode
        self.nodes.set_mode(mode)
        try:
            return work()
        finally:
            self.nodes.set_mode(previous_mode)

    @property
    def engine(self) -> Engine[Inline]:
        """The engine, started if necessary. Raises UnavailableError."""
        return self.nodes.mount()

    @property
    def devices(self) -> list[Device | None]:
        """The device of each node, or None if the node takes no part."""
        return self.nodes.devices()

    def confirmed_tid(self) -> int:
        """Return the highest tid that a disk has confirmed."""
        return at_once(members_of(self.devices)).confirmed_tid

    # ---- reading

    def read[Result](self, look: Callable[[View], Result]) -> Result:
        """Call a function with the last committed version, as a user reads it. It may be called twice."""
        reader = self.reader()
        return reader.read(self.volumes(reader.vote.tid), look)

    def reader(self) -> VotedReader:
        """Return the choice of nodes for reading the last committed version. Raises UnavailableError."""
        vote = self._with_quorum(self._agree_on_vote)
        times = {node: queue.response_times for node, queue in self.nodes.queues.items() if not queue.problem}
        return VotedReader(vote, partial(slow_nodes, times, vote.accepted), check_deadline)

    def _agree_on_vote(self) -> Vote:
        tid = self._agree_on_version(self._vote_on_new_version)
        vote = deref(self._last_vote).vote
        if vote.tid != tid:
            raise QuorumLostError("a node failed during the vote")
        return vote

    async def _vote_on_new_version(self) -> None:
        """Lock and resolve the root, unless the last vote still stands."""
        engine = self.engine
        tid = self._note_version()
        last = self._last_vote
        if last is None or (last.engine(), last.vote.tid, last.holders) != (engine, tid, self._holders):
            client = engine.clients[0]
            self._last_vote = _LastVote(ref(engine), self._holders, await vote_on_root(client.on, client.root))

    def view(self) -> View:
        """Return the last committed version on all nodes, to plan a change or a repair. Raises UnavailableError."""
        tid = self._with_quorum(lambda: self._agree_on_version(_nothing))
        return View(self.volumes(tid), tid, check_deadline)

    def _agree_on_version(self, look: Callable[[], Awaitable[None]]) -> int:
        engine = self.engine
        if self._sessionless is not None and self._sessionless() is engine:
            with suppress(QuorumLostError):
                return self._agree_without_session()
        try:
            engine.read(0, look, self.patience)
        except QuorumLostError:  # no session can open, but a majority may still be readable
            if not engine.may_read_without_session(0):
                raise
            self.diagnosis.take_notes()
            self.nodes.unmount()
            return self._agree_without_session()
        return self._note_version()

    def _agree_without_session(self) -> int:
        engine = self.engine
        vote = engine.run(0, engine.clients[0].session.vote_without_session, self.patience)
        self._holders = {*vote.accepted}
        self._last_vote = _LastVote(ref(engine), self._holders, vote)
        self._sessionless = ref(engine)
        return vote.tid

    def _note_version(self) -> int:
        """Return the tid of the version that a quorum holds, and remember its holders."""
        if (tid := agreed_version(self.engine)) is None:
            raise QuorumLostError("a node failed during the read")  # a queued write can fail at any time
        states = self.engine.control.now.nodes()
        self._holders = {node for node, state in enumerate(states) if state.connected and state.durable_tid == tid}
        return tid

    def volumes(self, tid: int) -> dict[int, Volume]:
        """Return the members' volumes. Those that have failed are read as of their media."""
        volumes = {}
        for node, volume in enumerate(self.engine.chains.volumes):
            if volume is not None and not (node in self.nodes.queues and self.nodes.queues[node].problem):
                with suppress(BadVolumeError, DeviceError):
                    volumes[node] = peek(volume.device, tid, node) if volume.failed and volume.is_settled else volume
        return volumes

    def require_quorum(self) -> None:
        """Raise NoQuorumError if every node with the viewed version has dropped out, which would look like damage."""
        if self._holders and self._holders <= self.nodes.failed():
            raise NoQuorumError(f"no quorum: {self.diagnosis.causes()}")

    # ---- writing

    def open_session(self) -> None:
        """Settle the last version on a majority, and record any new media. Raises UnavailableError."""
        self._with_quorum(self._record_replacements)

    def _record_replacements(self) -> None:
        self.engine.run(0, self.engine.clients[0].session.record_replacements, self.patience)

    def base(self) -> int:
        """During a change: return the tid of the version that it builds on."""
        return self.engine.control.now.client(0).prior_tid

    def write(self, change: Change) -> None:
        """Commit a change. It may be run several times, and takes effect once. Raises ClusterError."""
        write = partial(self._write, change)
        try:
            self._with_quorum(write, before_repeating=self._recover)
        except NoSpaceError:
            # A master that the write went on without may have the space, and a finished copy pins no old version.
            engine = self.nodes.engine
            if engine is None or all(map(engine.is_in_sync, range(len(engine.devices)))):
                raise
            self._repeat_with_all_nodes(write, self._recover)
        self.media.note(notes.CAUSES, self.diagnosis.left_out())

    def _write(self, change: Change) -> None:
        engine = self.engine
        failed_before = self.nodes.failed()
        made_as: int | None = None
        """The tid of the version with the change, from the time that the commit begins."""

        async def make() -> None:
            nonlocal made_as
            tid = engine.control.now.client(0).tid
            await change(engine.clients[0].filesystem)
            made_as = tid

        try:
            try:
                engine.write(0, make, self.patience)
            except (Unwritten, TimedOutError) as error:
                cause = self.diagnosis.causes() if isinstance(error, Unwritten) else str(error)
                if made_as is None or not self._has_taken_effect(made_as, cause, failed_before):
                    if isinstance(error, Unwritten):
                        raise QuorumLostError(cause) from None  # the commit is known to have no effect
                    raise
            self.nodes.receipt.keep(deref(made_as))
        except KeyboardInterrupt as interrupt:
            if type(interrupt) is KeyboardInterrupt and not interrupt.args:  # otherwise it is a handler's own
                in_doubt = "during the commit: the change takes effect as a whole, or not at all"
                interrupt.args = ("nothing was changed" if made_as is None else in_doubt,)
            raise

    def _has_taken_effect(self, tid: int, cause: str, failed_before: Collection[int]) -> bool:
        """Settle a commit without a majority, with all nodes that can write. Raises UnknownOutcomeError.

        A node that the commit went on without may take the place of one that has failed in it. The new session commits
        a version in a later epoch, so a write that this version lacks can never appear.
        """
        with suppress(ClusterError):
            check_deadline()
            self.diagnosis.take_notes()
            self.nodes.readmit_all(but=self.diagnosis.health().nodes_with(Problem.UNWRITABLE).keys() - failed_before)
            self.nodes.unmount()
            self.nodes.set_mode(Mode.PATIENT)  # until the end of ``_with_quorum``
            recovered = self._await_last_write()
            if recovered <= tid:  # otherwise another client has written since
                return recovered == tid
        raise UnknownOutcomeError(f"unknown outcome, the change may still take effect: {cause}") from None

    def _await_last_write(self) -> int:
        """Recover the last write, after a wait for a quorum if operations wait. Raises ClusterError."""
        try:
            return self._recover_last_write()
        except QuorumLostError:
            if self.quorum_wait is None:
                raise

        def attempt() -> int:
            try:
                return self._with_quorum(self._recover_last_write)
            except NoQuorumError:
                self.nodes.unmount()
                self.nodes.unlock()  # another client may need these nodes for its quorum
                raise

        return self.quorum_wait.repeat(attempt, prepare=self.nodes.retry)

    def _recover_last_write(self) -> int:
        """Open a session, and return the tid of the last write in the version that it has committed."""
        engine = self.engine
        session = engine.clients[0].session
        engine.run(0, session.open, self.patience)
        tid = engine.control.now.client(0).tid
        engine.run(0, session.leave_receipts, self.patience)
        for volume in engine.chains.volumes:
            if volume is not None and volume.header.mirror_tid == tid:
                return last_write(volume.header.lineage)
        raise QuorumLostError("a node failed during the recovery")

    # ---- recovering

    def _with_quorum[Result](
        self, operation: Callable[[], Result], before_repeating: Preparation = lambda _: None
    ) -> Result:
        """Run an operation that has no effect if it fails. If it finds no quorum, repeat it once with all nodes."""
        mode = self.nodes.mode
        try:
            return operation()
        except QuorumLostError:
            check_deadline()  # a timeout is not a lost quorum
        finally:
            self.nodes.set_mode(mode)
        return self._repeat_with_all_nodes(operation, before_repeating)

    def _repeat_with_all_nodes[Result](self, operation: Callable[[], Result], prepare: Preparation) -> Result:
        """Run an operation with every node that answers in its full time. Raises the error that explains a failure."""
        self.diagnosis.take_notes()
        engine = self.nodes.engine
        damaged = engine.damaged_nodes() if engine else set()
        may_be_damage = engine is None or bool(damaged)

        def repeat() -> Result:
            self.nodes.readmit_all()
            self.nodes.unmount()
            if may_be_damage:
                self.scrub()  # a node whose root is damaged cannot even mount
            prepare(damaged)
            return operation()

        try:
            return self.in_mode(Mode.PATIENT, repeat)
        except QuorumLostError as error:
            check_deadline()
            raise self.diagnosis.refusal(str(error)) from None

    def _recover(self, damaged: Collection[int]) -> None:
        self.engine.recover(0, damaged, self.patience)

    def scrub(
        self,
        count: Callable[[int], None] = lambda _: None,
        verified: Mapping[int, Verified] | None = None,
        donors: Collection[Device] = (),
    ) -> int:
        """Rewrite damaged blocks from any image at hand, and return their number.

        count: gets the node of each block. Replaced images are numbered after the nodes.
        verified: for some nodes, the blocks that were just found good, and need not be read again.
        donors: further read-only images.
        """
        self.nodes.unmount()
        confirmed_tid = self.confirmed_tid()
        volumes: dict[int, Volume] = {}
        with self.media.old_devices() as old_devices:
            for node, device in enumerate((*self.devices, *old_devices, *donors)):
                if device is not None:
                    with suppress(BadVolumeError):
                        volumes[node] = peek(device, confirmed_tid)
            numbers = [*volumes]
            known = [(verified or {}).get(node, {}) for node in numbers]
            return at_once(scrub([*volumes.values()], check_deadline, lambda index: count(numbers[index]), known))
