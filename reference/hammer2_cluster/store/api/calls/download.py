"""Read one version of a file, however slow the consumer is, while other threads and clients go on."""

from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from hammer2_cluster.replication.errors import DamagedError, NoQuorumError, NotFoundError
from hammer2_cluster.storage.device.frozen_queue import FrozenDevice, lost_views
from hammer2_cluster.storage.files.blocks import identity
from hammer2_cluster.storage.files.replicas import Copies, Layout, leading
from hammer2_cluster.storage.files.view import View, copy_file
from hammer2_cluster.storage.files.voted import VotedReader
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.diagnosis import warning
from hammer2_cluster.store.api.client.long_work import frozen, volumes_on
from hammer2_cluster.store.api.client.operation import Operation
from hammer2_cluster.store.api.client.quorum_wait import VersionGoneError
from hammer2_cluster.store.api.monitoring.node_health import Problem
from hammer2_cluster.store.api.storage import notes
from hammer2_cluster.store.network.read_ahead import Lookup

SMALL_FILE_BYTES: Final = 1 << 17
"""A file up to this size is read in one turn. A larger one is read from frozen views."""
_MAX_IDLE_ATTEMPTS: Final = 5
"""A download ends if it loses its views so many times in a row without delivering a byte."""


class _ViewsLostError(NoQuorumError):
    """The frozen views have ended early: their nodes were restarted or replaced, or needed them for other clients."""


class _Found(NamedTuple):
    """The file of a download, as one version has it."""

    file: Copies
    pieces: list[bytes] | None
    """The content of a small file."""


class Download:
    """One file on its way to a consumer.

    Every piece is delivered once, and all pieces belong to one version of the file. A new attempt therefore checks that
    the file is unchanged, and skips the pieces that were delivered before.
    """

    def __init__(self, name: bytes, label: bytes | None, write: Callable[[bytes], object]) -> None:
        """Prepare to pass a live file, or one in a snapshot, to ``write``."""
        self._name: Final = name
        self._label: Final = label
        self._write: Final = write
        self._delivered = 0
        """The number of pieces that ``write`` has got."""
        self._version: object = None
        """The identity of the file that those pieces belong to."""
        self.layout: Layout | None = None
        """That of the file, once it has been read to its end."""

    def run(self, operation: Operation) -> list[bytes]:
        """Deliver a large file. Return the pieces of a small one, which the caller delivers after the operation.

        After a NoQuorumError, another operation may run it again. It then goes on behind the delivered pieces.
        """
        while True:
            reader, found = self._find(operation.connection)
            if found.pieces is not None:
                return found.pieces
            if operation.reserve_views():
                self._deliver(operation, reader, found.file)
                return []

    def _find(self, connection: Connection) -> tuple[VotedReader, _Found]:
        def look(view: View) -> _Found:
            file = self._find_again(view) if self._delivered else view.find(self._name, self._label)
            if view.size_of(file) > SMALL_FILE_BYTES:
                return _Found(file, None)
            pieces: list[bytes] = []
            self.layout = copy_file(view.replicas, file, pieces.append)
            return _Found(file, pieces)

        connection.nodes.members(Lookup(self._name, SMALL_FILE_BYTES) if self._label is None else None)
        reader = connection.reader()
        return reader, reader.read(connection.volumes(reader.vote.tid), look)

    def _deliver(self, operation: Operation, reader: VotedReader, file: Copies) -> None:
        """Read frozen views. If they are lost, go on with new ones, unless the file has changed meanwhile."""
        idle_attempts = 0
        while True:
            self._version = identity(leading(file))
            delivered_before = self._delivered
            try:
                self._read_frozen(operation, reader, file.keys())
            except _ViewsLostError as error:
                lost = NoQuorumError(str(error))
            else:
                return
            idle_attempts = idle_attempts + 1 if self._delivered == delivered_before else 0
            if idle_attempts == _MAX_IDLE_ATTEMPTS:
                raise lost
            operation.enter()
            reader, (file, _) = self._find(operation.connection)

    def _find_again(self, view: View) -> Copies:
        """Return the version of the file that is being read. Raises VersionGoneError."""
        with suppress(NotFoundError):
            file = view.find(self._name, self._label)
            if identity(leading(file)) == self._version:
                return file
        raise VersionGoneError(
            "the version being read is gone: the file was overwritten or removed, "
            "and no node has kept a view of it; download it again"
        )

    def _read_frozen(self, operation: Operation, reader: VotedReader, holders: Collection[int]) -> None:
        connection = operation.connection
        headers = volumes_on(connection.devices, connection.volumes(reader.vote.tid))
        connection.require_quorum()
        with frozen(operation, returns=False) as devices:
            volumes = volumes_on(devices, headers)
            views = {
                number: volume.device for number, volume in volumes.items() if isinstance(volume.device, FrozenDevice)
            }

            def is_spare(node: int) -> bool:
                return any(not views[other].lost for other in holders if other in views and other != node)

            for node, view in views.items():
                view.is_spare = partial(is_spare, node)
            try:
                reader.read(volumes, self._copy_rest)
            except DamagedError:
                if causes := [f"node {number}: {view.cause}" for number, view in lost_views(devices).items()]:
                    raise _ViewsLostError(f"no quorum: {'; '.join(causes)}") from None
                raise
            finally:
                errors = {number: volume.unreadable for number, volume in volumes.items() if volume.unreadable}
                connection.media.note(notes.UNREADABLE, errors)
                connection.warnings.update(
                    {number: warning(Problem.DAMAGED, cause) for number, cause in errors.items()}
                )
                connection.warnings.update(
                    {number: warning(Problem.ABSENT, view.cause) for number, view in lost_views(devices).items()}
                )

    def _copy_rest(self, view: View) -> None:
        """Pass on the pieces that no earlier attempt has delivered."""
        pieces_read = 0

        def deliver(piece: bytes) -> None:
            nonlocal pieces_read
            pieces_read += 1
            if pieces_read > self._delivered:
                self._write(piece)
                self._delivered = pieces_read

        self.layout = copy_file(view.replicas, view.find(self._name, self._label), deliver)
