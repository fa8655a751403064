"""The soft members of a connection. A local image is used without a word to any other node."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import ClusterError, DamagedError, NoSpaceError, StoreError, UnknownOutcomeError
from hammer2_cluster.replication.failure.restores import TOO_OLD
from hammer2_cluster.replication.outbox.batches import MemberError
from hammer2_cluster.replication.outbox.marks import Mark, read_mark
from hammer2_cluster.replication.outbox.member import Member, Merge, Mount, Purpose, flushed_volume
from hammer2_cluster.replication.outbox.memory import Seen
from hammer2_cluster.replication.outbox.writing import NewFile
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.files.directory import about, with_name
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import confirmed_tid, generations
from hammer2_cluster.store.api.client.long_work import Worked, await_queues, catch_up
from hammer2_cluster.store.api.client.nodes import Mode
from hammer2_cluster.store.api.client.operation import Operation, SharedConnection, Turn
from hammer2_cluster.store.api.client.space import with_all_space


class SoftOperation(Operation):
    """A call that uses one soft member alone."""

    def __init__(self, shared: SharedConnection, node: int, *, is_urgent: bool) -> None:
        """A read is not urgent, because a program that polls for a merge would keep that from ever ending."""
        super().__init__(shared, Mode.PATIENT)
        if is_urgent:
            self.displaces_at = host.now() + timing.GIVE_WAY_SECONDS
        self._node: Final = node

    def enter(self) -> None:
        """Wait for this thread's turn, and try the node again if it has failed."""
        self._shared.lock.acquire(self.ticket)
        self.connection.begin_alone(self._node)


class ConnectedMember(Member):
    """A soft member, for one turn of a connection."""

    def __init__(self, turn: Turn, node: int, worked: Worked = lambda _: None) -> None:
        super().__init__(node)
        self._turn: Final = turn
        self._worked: Final = worked
        self._connection: Final = turn.connection
        self.lag = ""
        """Why the node could not follow in the last merge, or the empty string."""

    def _device(self) -> Device:
        device, cause = self._connection.nodes.device_alone(self.node)
        if device is None:
            raise MemberError(with_name(f"node {self.node}", cause))
        return device

    def _look[Result](self, work: Callable[[Volume], Result]) -> Result:
        return work(at_once(flushed_volume(self._device(), self.node)))

    @contextmanager
    def _alone(self) -> Iterator[Mount]:
        nodes = self._connection.nodes
        self._connection.diagnosis.take_notes()
        nodes.unmount(only_cache_of=self.node)
        device = self._device()
        mode = nodes.mode
        nodes.set_mode(Mode.REWRITING if mode is Mode.HEALING else Mode.PATIENT)
        try:
            yield partial(_mount, device, self.node)
        finally:
            nodes.set_mode(mode)

    def _require_quorum(self) -> None:
        self._connection.view()
        if self._connection.engine.is_too_old(self.node):
            raise MemberError(f"node {self.node}: {TOO_OLD}")

    def _committed_mark(self) -> Mark | Unknown | None:
        view = self._connection.view()
        return at_once(read_mark(view.replicas, view.live, self.node))

    def _commit(self, merge: Merge) -> None:
        async def change(filesystem: Filesystem) -> None:
            with self._disk_errors():  # opened for each attempt, because a compaction between two moves the blocks
                volume = await flushed_volume(self._device(), self.node)
            await merge(volume, filesystem)

        with_all_space(self._connection, lambda: self._connection.write(change))

    def _follow(self) -> None:
        try:
            catch_up(self._turn, self._worked)
            engine = self._connection.engine
            await_queues(engine)
            engine.failures.evict_failed_queues()
        except ClusterError as error:
            self.lag = str(error)
            raise
        self.lag = "" if engine.is_in_sync(self.node) else about(f"node {self.node}", engine.why(self.node))

    def write(self, name: bytes, file: NewFile | None, seen: Seen) -> int:
        """See ``Member.write``. Raises UnknownOutcomeError."""
        try:
            return super().write(name, file, seen)
        except Unwritten as error:
            raise UnknownOutcomeError(*error.args) from None


def merge_all(
    turn: Turn, nodes: Iterable[int], worked: Worked = lambda _: None, *, must_follow: bool = False
) -> dict[int, str]:
    """Merge the writes of soft members as part of a repair, and return the cause of each failure.

    Raises NoQuorumError, TimedOutError.
    """
    causes = {}
    for node in sorted(nodes):
        try:
            member = ConnectedMember(turn, node, worked)
            member.merge(Purpose.AUTOMATIC)
            if must_follow and member.lag:
                causes[node] = member.lag
        except (StoreError, DamagedError, NoSpaceError, UnknownOutcomeError) as error:
            causes[node] = about(f"node {node}", error)
            turn.connection.nodes.unmount()
    return causes


async def _mount(device: Device, node: int) -> Volume:
    return await open_volume(device, node, confirmed_tid=confirmed_tid([await generations(device)]))
