"""A soft master or soft slave of an open store."""

from collections.abc import Callable
from contextlib import ExitStack
from typing import Final, NamedTuple

from hammer2_cluster.core.deadline import Deadline
from hammer2_cluster.replication.outbox import marks
from hammer2_cluster.replication.outbox.batches import SoftView
from hammer2_cluster.replication.outbox.memory import SharedMemory, copy_and_remember
from hammer2_cluster.replication.outbox.writing import NewFile
from hammer2_cluster.storage.files.directory import check_name
from hammer2_cluster.store.api.client.operation import Operation, SharedConnection
from hammer2_cluster.store.api.client.soft_access import ConnectedMember, SoftOperation
from hammer2_cluster.store.api.content import Content, files_of
from hammer2_cluster.store.api.reader import Name, Reader, decoded, encoded, sought
from hammer2_cluster.store.api.storage.records import SeenFile


class Conflict(NamedTuple):
    """A soft write that a merge did not apply, because the quorum had changed the file too."""

    name: str
    """The file that keeps the quorum's content, or stays removed."""
    copy: str | None
    """The new file with the soft content. None if the soft write was a removal."""

    def __str__(self) -> str:
        return str(marks.Conflict(encoded(self.name), None if self.copy is None else encoded(self.copy)))


class SoftMember(Reader):
    """One node of an open cluster, from ``Cluster.soft``. Only ``merge`` needs a quorum. Threads may share it.

    It shows the last version that the node has received, which may be stale, with the node's own writes on top.
    Every method raises StoreError if the node cannot be used, and TimedOutError after its timeout.

    Examples:
        >>> import hammer2_cluster
        >>> with hammer2_cluster.create(soft_masters=1, size=1 << 20) as cluster:
        ...     soft = cluster.soft(3)
        ...     soft.put("draft", b"written offline")
        ...     soft.pending(), cluster.names(), soft.merge(), cluster.names()
        (['draft'], [], [], ['draft'])
    """

    def __init__(
        self,
        shared: SharedConnection,
        node: int,
        deadline: Callable[[float | None], Deadline],
        with_quorum: Callable[[float | None, Callable[[Operation], list[Conflict]]], list[Conflict]],
        timeout: float | None,
    ) -> None:
        """Use a cluster's connection, its default timeout, and its way to run a change. Raises StoreError."""
        self.node: Final = node
        """The node's number."""
        self._shared: Final = shared
        self._deadline: Final = deadline
        self._with_quorum: Final = with_quorum
        if not (
            node in shared.memory.soft_nodes and shared.is_healing
        ):  # neither wait for the healer, nor end its work
            self._read(timeout, lambda _: None, is_urgent=True)
        self._seen: Final = SharedMemory(shared.memory, node, SeenFile(shared.connection.media, node))

    def close(self) -> None:
        """Do nothing. The images stay open until the cluster is closed."""

    def _read[Result](
        self, timeout: float | None, look: Callable[[SoftView], Result], *, is_urgent: bool = False
    ) -> Result:
        def read() -> Result:
            operation = SoftOperation(self._shared, self.node, is_urgent=is_urgent)
            return operation.read(lambda turn: ConnectedMember(turn, self.node).read(look))

        return self._deadline(timeout).run(read)

    def _copy(self, name: bytes, write: Callable[[bytes], None], label: bytes | None, timeout: float | None) -> None:
        if label is None:
            self._read(timeout, lambda view: copy_and_remember(view, name, write, self._seen))
        else:
            super()._copy(name, write, label, timeout)

    def _write(self, name: bytes, file: NewFile | None) -> None:
        operation = SoftOperation(self._shared, self.node, is_urgent=True)
        operation.write(lambda turn: ConnectedMember(turn, self.node).write(name, file, self._seen))

    def put(
        self, name: Name, data: Content, *, timeout: float | None = None, progress: Callable[[int], None] | None = None
    ) -> None:
        """Store a file atomically and durably, on this node alone.

        A merge lets it replace only its base: the content that this object, or else another of the same cluster, last
        read or wrote under the name. A later change through the cluster itself takes the place of both; after a partial
        ``write``, no content counts until the file is read again. Without any of these, the base is the content that
        the cluster has last read, or else the last that a program or command in the same directory has read or
        written on this node. Without a base, it replaces no file.

        Args:
            name: as for ``Cluster.put``.
            data: as for ``Cluster.put``.
            timeout: the limit in seconds, or None for the default.
            progress: called with the length of each piece written.

        Raises:
            StoreError: the node is a soft slave, or the cluster is read-only.
            NoSpaceError: the node cannot hold its pending writes twice, which it must until it has followed the merge.
            UnknownOutcomeError: the disk failed while the write became durable.
        """
        check_name(stored_name := encoded(name))

        def put() -> None:
            with ExitStack() as stack:
                (file,) = files_of({stored_name: data}, progress, stack)
                self._write(stored_name, NewFile(file.pieces(), file.size, file.hole_bytes))

        self._deadline(timeout).run(put)

    def remove(self, name: Name, *, timeout: float | None = None) -> None:
        """Remove a file, on this node alone. A merge removes only its base; see ``put``.

        Args:
            name: the file's name.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: the node shows no such file.
            StoreError: the node is a soft slave, or the cluster is read-only.
            UnknownOutcomeError: the disk failed while the removal became durable.
        """
        stored_name = sought(name)
        self._deadline(timeout).run(lambda: self._write(stored_name, None))

    def pending(self, *, timeout: float | None = None) -> list[str]:
        """Return the sorted names whose writes or removals the node does not know to be merged.

        Args:
            timeout: the limit in seconds, or None for the default.
        """
        return [*map(decoded, self._read(timeout, SoftView.pending_names))]

    def merge(self, *, timeout: float | None = None) -> list[Conflict]:
        """Commit all pending writes as one version, and let the node catch up. It can be repeated after any error.

        The node catches up even without pending writes. If it cannot, ``Cluster.warnings`` gives the cause.

        A write takes effect if the quorum still has its base; see ``put``. Otherwise the quorum's file stays,
        and the written content is stored as ``NAME.conflict-ID``.

        Args:
            timeout: the limit in seconds, or None for the default.

        Returns:
            The conflicts, after those of the automatic merges since the last call.

        Raises:
            NoQuorumError: too few masters are usable. The errors of ``Cluster`` apply too.
            NoSpaceError: too few masters have space. Remove files there, or make pending ones smaller.
            DamagedError: some pending writes cannot be read, and stay pending. So do all writes that would replace or
                remove a file. The others are merged.
        """

        def merge(turn: Operation) -> list[Conflict]:
            member = ConnectedMember(turn, self.node)
            with turn.connection.nodes.relying_on(self.node):
                conflicts = member.merge()
            if member.lag and turn.has_turn:
                turn.connection.diagnosis.take_notes()
                turn.connection.nodes.unmount()  # so that the warning stays
            turn.connection.diagnosis.left_behind({self.node: member.lag} if member.lag else {})
            return [Conflict(decoded(name), None if copy is None else decoded(copy)) for name, copy in conflicts]

        return self._with_quorum(timeout, merge)
