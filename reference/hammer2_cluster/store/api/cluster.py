"""A replicated store of named files."""

import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, nullcontext, suppress
from functools import partial
from typing import Final

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import Deadline, check_deadline
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.replication.errors import ClusterError, NotFoundError, StoreError
from hammer2_cluster.replication.outbox.digests import NO_FILE, Digest, base_after_reading
from hammer2_cluster.replication.outbox.memory import ClusterMemory
from hammer2_cluster.storage.files.directory import check_name, shown
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.store.api.arguments import check_integer, within_memory
from hammer2_cluster.store.api.calls.changes import (
    commit_deletion,
    commit_group,
    commit_removal,
    commit_rename,
    commit_snapshot,
    commit_write,
)
from hammer2_cluster.store.api.calls.download import Download
from hammer2_cluster.store.api.client import fair_lock
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.dropped import close_when_dropped
from hammer2_cluster.store.api.client.nodes import Mode
from hammer2_cluster.store.api.client.operation import Operation, SharedConnection
from hammer2_cluster.store.api.client.pacing import AutoResync
from hammer2_cluster.store.api.client.quorum_wait import QuorumWait
from hammer2_cluster.store.api.content import Content, File, files_of
from hammer2_cluster.store.api.maintenance.healing import Healer
from hammer2_cluster.store.api.maintenance.repair import NodeReport, Repair
from hammer2_cluster.store.api.monitoring.health import Status, look_at
from hammer2_cluster.store.api.reader import Name, Reader, encoded, sought
from hammer2_cluster.store.api.soft import SoftMember
from hammer2_cluster.store.api.storage.timed_device import check_timeout
from hammer2_spec.vocabulary import MAXCLUSTER

Progress = Callable[[list[NodeReport]], None]

MAX_FILES: Final = 1000
"""The limit of ``put_many``. Other writers wait for the whole commit."""


class Cluster(Reader):
    """An open store, from ``open`` or ``create``. Threads may share it; small puts that wait are committed together.

    A change is durable on a majority of the masters when its method returns. Every ``timeout`` is in seconds, includes
    the wait for other threads, and defaults to the cluster's. All failures of the store are ClusterErrors.

    Every method that reads or changes files can raise these errors, in addition to those that it lists:

    - NoQuorumError: too few masters are usable.
    - TimedOutError: the timeout has passed.
    - DamagedError: too few masters can read the directory.
    - DivergedError: an image was restored from a backup.
    - StoreError: the cluster is closed, or it is read-only and the call is a change.
    - UnknownOutcomeError: a commit was not acknowledged. Only after this error can a change still take effect.
    - TypeError, ValueError: a name has the wrong type, or a timeout is invalid.

    Examples:
        >>> import hammer2_cluster
        >>> with hammer2_cluster.create() as cluster:
        ...     cluster.put("greeting", b"hello")
        ...     cluster.snapshot("monday")
        ...     cluster.write("greeting", 0, b"j")
        ...     cluster.rename("greeting", "dessert")
        ...     cluster.get("dessert"), cluster.get("greeting", snapshot="monday")
        (b'jello', b'hello')
    """

    def __init__(
        self,
        connection: Connection,
        *,
        timeout: float | None = None,
        auto_resync: bool = True,
        wait_for_quorum: bool = False,
    ) -> None:
        """Take over a connection. See ``open`` for the options."""
        shared = SharedConnection(connection)
        self._connection: Final = connection
        self._timeout: Final = math.inf if timeout is None else timeout
        self._shared: Final = shared
        self._auto_resync: Final = AutoResync(connection) if auto_resync else None
        self._closing: Final = host.current().event()
        connection.quorum_wait = QuorumWait(self._closing) if wait_for_quorum else None
        # Neither the finalizer nor the healer may refer to the cluster, or a dropped one would never be collected.
        close = partial(_close, shared, self._closing, float(self._timeout))
        self._cancel_finalizer: Final = close_when_dropped(self, close) if connection.media.is_shared else None
        if auto_resync and _may_need_healing(connection):
            try:
                Healer(connection.media, lambda: nullcontext(shared), self._closing).start()
            except BaseException:
                self.close()
                raise

    def close(self) -> None:
        """Wait for running operations and for nodes that make progress, and release the images.

        The wait for the nodes ends at the cluster's timeout, without an error. A node that is left behind appears in
        ``warnings``. In a forked child, this does not affect the parent.

        Raises:
            StoreError: the caller is a callback of one of this cluster's operations.
        """
        _close(self._shared, self._closing, float(self._timeout), self._finish_copies)
        if self._cancel_finalizer is not None:
            self._cancel_finalizer()

    def _finish_copies(self) -> None:
        if self._auto_resync is not None:
            with suppress(ClusterError):
                self._auto_resync.finish()

    @property
    def warnings(self) -> dict[int, str]:
        """For each node that the last operation had to do without: the reason."""
        return dict(sorted(self._connection.warnings.copy().items()))

    def _deadline(self, timeout: float | None) -> Deadline:
        check_timeout(timeout)
        self._shared.require_own()
        return Deadline.after(float(self._timeout if timeout is None else timeout))

    def _with_quorum[Result](self, attempt: Callable[[], Result]) -> Result:
        """Call a function that runs a new operation. A cluster that waits calls it until there is a quorum."""
        if (wait := self._connection.quorum_wait) is None:
            return attempt()
        return wait.repeat(attempt, prepare=self._retry_nodes)

    def _retry_nodes(self) -> None:
        Operation(self._shared).read(lambda _: self._connection.nodes.retry())

    # ---- reading

    def _read[Result](self, timeout: float | None, look: Callable[[View], Result]) -> Result:
        def attempt() -> Result:
            return Operation(self._shared).read(lambda _: self._connection.read(look))

        return self._deadline(timeout).run(lambda: self._with_quorum(attempt))

    def _copy(self, name: bytes, write: Callable[[bytes], None], label: bytes | None, timeout: float | None) -> None:
        memory = self._shared.memory
        last_piece = b""

        def deliver(piece: bytes) -> None:
            nonlocal last_piece
            write(piece)
            last_piece = piece

        download = Download(name, label, deliver)  # one for all attempts, so that no piece is delivered twice

        def copy() -> None:
            for piece in self._with_quorum(lambda: Operation(self._shared).read(download.run)):
                deliver(piece)

        try:
            self._deadline(timeout).run(copy)
        except NotFoundError:
            if label is None and memory.is_recording:
                memory.read(name, NO_FILE)
            raise
        if label is None and memory.is_recording:
            memory.read(name, base_after_reading(deref(download.layout), last_piece))

    def status(self) -> Status:
        """Return the health of the store, without waiting for other operations.

        Raises:
            StoreError: the directory no longer holds this store, or the cluster was opened before a fork.
        """
        self._shared.require_own()
        is_busy = self._shared.lock.holder is not None
        if not is_busy:
            self._connection.nodes.drain()
        may_commit = is_busy or self._connection.nodes.has_remote_nodes
        return look_at(self._connection.media, pause=timing.COMMIT_SECONDS if may_commit else 0).status

    # ---- writing

    def put(
        self, name: Name, data: Content, *, timeout: float | None = None, progress: Callable[[int], None] | None = None
    ) -> None:
        """Store bytes, a binary file or an iterable of bytes under a name, atomically replacing any file there.

        Args:
            name: 1 to 255 bytes without a zero byte. Text is stored as UTF-8.
            data: the content. A file is read from its present position. The holes of a sparse file take no space.
            timeout: the limit in seconds, or None for the default.
            progress: called with the length of each piece written.

        Raises:
            ClusterError: the name is invalid.
            NoSpaceError: too few masters have space for the content.
            TypeError: the content is text.
        """
        self._deadline(timeout).run(lambda: self._put({encoded(name): data}, progress))

    def put_many[AnyName: Name](
        self,
        files: Mapping[AnyName, Content],
        *,
        timeout: float | None = None,
        progress: Callable[[int], None] | None = None,
    ) -> None:
        """Store up to 1,000 files in one commit: all of them, or none. Each is given as for ``put``.

        Args:
            files: the contents by name. An object that is given for several names is read once, and all of them get its
                content.
            timeout: the limit in seconds, or None for the default.
            progress: called with the length of each piece written.

        Raises:
            ClusterError: a name is invalid.
            NoSpaceError: too few masters have space for all files.
            TypeError: ``files`` is not a mapping, or a content is text.
            ValueError: there are too many files, two keys are the same name, or two files read one pipe.
        """
        if not isinstance(files, Mapping):
            raise TypeError(f"the files are a mapping from names to contents, not {type(files).__name__}")
        if len(files) > MAX_FILES:
            raise ValueError(f"put_many stores at most {MAX_FILES} files, not {len(files)}")
        contents: dict[bytes, Content] = {}
        for name, data in files.items():
            if encoded(name) in contents:
                raise ValueError(f"the name {shown(encoded(name))} is given twice")
            contents[encoded(name)] = data
        if contents:
            self._deadline(timeout).run(lambda: self._put(contents, progress))
        else:
            self._run(timeout, lambda _: None)

    def _put(self, contents: Mapping[bytes, Content], progress: Callable[[int], None] | None) -> None:
        for name in contents:
            check_name(name)
        with ExitStack() as stack:
            files = files_of(contents, progress, stack)
            check_deadline()  # a source may have been slow
            digests: dict[bytes, Digest] = {}
            files = [file._replace(pieces=partial(_digested, file, digests, self._shared.memory)) for file in files]
            may_join = (
                progress is None
                and all(isinstance(data, bytes) for data in contents.values())
                and sum(file.size for file in files) <= fair_lock.GROUP_FILE_BYTES
                and not host.current().gets_signals()  # Ctrl-C would leave the other puts in doubt
            )
            self._with_quorum(lambda: Operation(self._shared, files=files, may_join=may_join).put(self._commit_puts))
        for name, digest in digests.items():
            self._shared.memory.changed(name, digest.finish())

    def _commit_puts(self, operation: Operation) -> None:
        files = commit_group(self._connection, self._shared.lock, operation.ticket)
        self._catch_up(blocks=sum(1 + (file.size - file.hole_bytes) // BLOCK_BYTES for file in files))

    def _catch_up(self, blocks: int = 0) -> None:
        if self._auto_resync is not None and not self._shared.is_copying:
            self._auto_resync.after_write(blocks)

    def _run[Result](
        self, timeout: float | None, work: Callable[[Operation], Result], mode: Mode = Mode.USUAL
    ) -> Result:
        def attempt() -> Result:
            return Operation(self._shared, mode).write(work)

        return self._deadline(timeout).run(lambda: self._with_quorum(attempt))

    def _change(self, timeout: float | None, commit: Callable[[Connection], None], blocks: int = 0) -> None:
        def work(_: Operation) -> None:
            commit(self._connection)
            self._catch_up(blocks)

        self._run(timeout, work)

    def write(
        self, name: Name, offset: int, data: bytes | bytearray | memoryview, *, timeout: float | None = None
    ) -> None:
        """Overwrite a part of a file atomically, and extend the file if the data ends behind it.

        Args:
            name: the name of an existing file.
            offset: in bytes. A gap behind the old end reads as zeros.
            data: the new bytes. If there are none, the file stays as it is.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: there is no such file.
            NoSpaceError: too few masters have space, or the data would end beyond 8 GiB.
            DamagedError: the file's inode, its table or a block that is only partly overwritten has no good copy.
            TypeError: the offset is not an int, or the data is not bytes-like.
            ValueError: the offset is negative.
        """
        if not isinstance(offset, int):
            raise TypeError(f"an offset is an int, not {type(offset).__name__}")
        if offset < 0:
            raise ValueError(f"an offset is 0 or more, not {offset}")
        try:
            buffer = data if type(data) is bytes else memoryview(data)
        except ordinary(TypeError):
            raise TypeError(f"the data is bytes, or an object like them, not {type(data).__name__}") from None
        content = within_memory(partial(bytes, buffer), "a copy of the data", "write it in parts")
        commit = partial(commit_write, sought(name), offset, content)
        self._change(timeout, commit, blocks=1 + len(content) // BLOCK_BYTES)
        if content:
            self._shared.memory.changed(encoded(name), None)

    def rename(self, old: Name, new: Name, *, timeout: float | None = None) -> None:
        """Give the file ``old`` the name ``new``, atomically replacing any file there, even a damaged one.

        Args:
            old: the present name.
            new: a name as for ``put``. If it equals ``old``, the file stays as it is.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: there is no file ``old``.
            NoSpaceError: too few masters have space for the change.
            DamagedError: the inode of ``old`` has no good copy.
        """
        check_name(encoded(new))
        source, target = sought(old), encoded(new)
        self._change(timeout, partial(commit_rename, source, target))
        if source != target:
            memory = self._shared.memory
            memory.changed(target, memory.last_seen(source))
            memory.changed(source, NO_FILE)

    def remove(self, name: Name, *, timeout: float | None = None) -> None:
        """Remove a file, even a damaged one.

        Args:
            name: the file's name.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: there is no such file.
            NoSpaceError: the store is full, and a snapshot keeps the file.
        """
        self._change(timeout, partial(commit_removal, sought(name)))
        self._shared.memory.changed(encoded(name), NO_FILE)

    def snapshot(self, label: Name, *, timeout: float | None = None) -> None:
        """Freeze the present files under a label.

        Args:
            label: the snapshot's name, under the same rules as a file's.
            timeout: the limit in seconds, or None for the default.

        Raises:
            ExistsError: the label is taken.
            NoSpaceError: too few masters have space for the snapshot.
        """
        check_name(name := encoded(label))
        self._change(timeout, partial(commit_snapshot, name))

    def delete_snapshot(self, label: Name, *, timeout: float | None = None) -> None:
        """Delete a snapshot.

        Args:
            label: the snapshot's name.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: there is no such snapshot.
        """
        name = sought(label)
        self._change(timeout, partial(commit_deletion, name))

    # ---- without a quorum

    def soft(self, node: int, *, timeout: float | None = None) -> SoftMember:
        """Return a soft master or soft slave, to use it without a quorum. The cluster's own methods never do that.

        Args:
            node: the node's number. Soft members come after the masters and the slaves.
            timeout: the limit in seconds for finding out the node's type, or None for the default.

        Raises:
            StoreError: the node is no soft member, or cannot be used.
            TypeError: the node is not an int.
        """
        check_integer(node, "a node's number")
        if not 0 <= node < MAXCLUSTER:
            raise StoreError(f"there is no node {node}")
        return SoftMember(self._shared, node, self._deadline, self._run, timeout)

    # ---- repairing

    def resync(self, *, timeout: float | None = None, progress: Progress | None = None) -> list[NodeReport]:
        """Merge soft writes, bring every node present up to date, check every block, and repair damage.

        Args:
            timeout: the limit in seconds, or None for the default.
            progress: called now and then with the reports so far.

        Returns:
            A report for each node. A node that could not be repaired is reported there, and raises no error.
        """
        return self._run(timeout, lambda turn: Repair(self._connection, progress, turn=turn).resync(), Mode.PATIENT)

    def replace(
        self, node: int, *, size: int | None = None, timeout: float | None = None, progress: Progress | None = None
    ) -> list[NodeReport]:
        """Give a node a new image and fill it. The old image is kept until the new one is complete.

        A soft member keeps its type, and its pending writes are merged first. A master that has lost its root or its
        freemap needs no quorum, if a whole master has the same tid.

        Args:
            node: the node's number, from 0.
            size: the size of the new image in bytes; by default that of another node in sync.
            timeout: the limit in seconds, or None for the default.
            progress: called now and then with the reports so far.

        Returns:
            A report for each node, as from ``resync``.

        Raises:
            StoreError: there is no such node, the size is invalid or too small, the new image cannot be made, or the
                other nodes need this one for a quorum or for the only good copy of a file, or its soft writes
                cannot be merged. Or the file to replace belongs to another store, or is no image.
            TypeError: the node or the size is not an int.
        """
        check_integer(node, "a node's number")
        if size is not None:
            check_integer(size, "a size in bytes")
        has_new_image = False

        def work(turn: Operation) -> list[NodeReport]:
            nonlocal has_new_image
            repair = Repair(self._connection, progress, turn=turn)
            if not has_new_image:  # after a wait for a quorum, only the filling is left
                repair.replace(node, size)
                has_new_image = True
            return repair.resync()

        return self._run(timeout, work, Mode.PATIENT)


def _digested(file: File, digests: dict[bytes, Digest], memory: ClusterMemory) -> Iterator[bytes]:
    """Read a file, and keep its digest if the mount has shown a need. Each attempt of a commit reads it again."""
    if not memory.is_recording:
        return iter(file.pieces())
    digests[file.name] = Digest()
    return digests[file.name].passing(file.pieces())


def _may_need_healing(connection: Connection) -> bool:
    """Return whether a node can fall behind and return while a connection can write. One node cannot (C08)."""
    found = [] if connection.nodes.has_remote_nodes else connection.nodes.members().found
    is_alone = len(found) == 1 and found[0] is not None  # only its header tells that no image is missing
    return connection.media.is_shared and not connection.read_only and not is_alone


def _close(
    shared: SharedConnection, closing: host.Event, seconds: float, last_work: Callable[[], None] = lambda: None
) -> None:
    if shared.is_inherited:
        shared.connection.media.disown()
    else:
        shared.close(closing.set, last_work, seconds)
