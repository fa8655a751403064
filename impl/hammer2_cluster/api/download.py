"""Read one version of a file, however slow the consumer is, while other threads and clients go on."""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from hammer2_cluster.api import notes
from hammer2_cluster.api.diagnosis import warning
from hammer2_cluster.api.errors import DamagedError, NoQuorumError, NotFoundError
from hammer2_cluster.api.long_work import frozen, volumes_on
from hammer2_cluster.api.node_health import Problem
from hammer2_cluster.api.operation import Operation
from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.device.frozen_queue import FrozenDevice, lost_views
from hammer2_cluster.filesystem.replicas import Copies, Replicas, identity, leading
from hammer2_cluster.filesystem.view import View, copy_file

SMALL_FILE_BYTES: Final = 1 << 17
"""A file up to this size is read in one turn. A larger one is read from frozen views."""
_MOST_IDLE_ATTEMPTS: Final = 5
"""A download ends if it loses its views so many times in a row without delivering a byte."""


class _ViewsLostError(NoQuorumError):
    """The frozen views have ended early: their nodes were restarted or replaced, or needed them for other clients."""


class Download:
    """One file on its way to a consumer."""

    def __init__(self, name: bytes, label: bytes | None, write: Callable[[bytes], object]) -> None:
        """Prepare to pass a live file, or one in a snapshot, to ``write``."""
        self._name: Final = name
        self._label: Final = label
        self._write: Final = write
        self._delivered = 0
        """The number of pieces that ``write`` has got."""

    def run(self, operation: Operation) -> list[bytes]:
        """Deliver a large file. Return the pieces of a small one, which the caller delivers after the operation."""
        while True:
            view = operation.connection.view()
            file = view.find(self._name, self._label)
            if view.size_of(file) <= SMALL_FILE_BYTES:
                pieces: list[bytes] = []
                copy_file(view.replicas, file, pieces.append)
                return pieces
            if operation.reserve_views():
                self._deliver(operation, view, file)
                return []

    def _deliver(self, operation: Operation, view: View, file: Copies) -> None:
        """Read frozen views. If they are lost, go on with new ones, unless the file has changed meanwhile."""
        version = identity(leading(file))
        idle_attempts = 0
        while True:
            before = self._delivered
            try:
                self._read_frozen(operation, view.tid, file)
            except _ViewsLostError as error:
                lost = NoQuorumError(str(error))
            else:
                return
            idle_attempts = idle_attempts + 1 if self._delivered == before else 0
            if idle_attempts == _MOST_IDLE_ATTEMPTS:
                raise lost
            operation.enter()
            view = operation.connection.view()
            file = {}
            with suppress(NotFoundError):
                file = view.find(self._name, self._label)
            if not file or identity(leading(file)) != version:
                raise NoQuorumError(
                    "the version being read is gone: the file was overwritten or removed, "
                    "and no node has kept a view of it; download it again"
                ) from lost

    def _read_frozen(self, operation: Operation, tid: int, file: Copies) -> None:
        connection = operation.connection
        live = connection.volumes(tid)
        headers = volumes_on(connection.devices, {n: live[n] for n in file if n in live})
        connection.require_quorum()
        pieces_read = 0

        def deliver(piece: bytes) -> None:
            nonlocal pieces_read
            pieces_read += 1
            if pieces_read > self._delivered:
                self._write(piece)
                self._delivered = pieces_read

        with frozen(operation, returns=False) as devices:
            volumes = volumes_on(devices, headers)
            views = {n: volume.device for n, volume in volumes.items() if isinstance(volume.device, FrozenDevice)}
            for view in views.values():
                view.is_spare = lambda: sum(not other.lost for other in views.values()) > 1
            try:
                copy_file(Replicas.of(volumes, check_deadline), {n: file[n] for n in file if n in volumes}, deliver)
            except DamagedError:
                if causes := [f"node {n}: {view.cause}" for n, view in lost_views(devices).items()]:
                    raise _ViewsLostError(f"no quorum: {'; '.join(causes)}") from None
                raise
            finally:
                errors = {n: volume.unreadable for n, volume in volumes.items() if volume.unreadable}
                connection.media.note(notes.UNREADABLE, errors)
                connection.warnings.update({n: warning(Problem.DAMAGED, why) for n, why in errors.items()})
                connection.warnings.update(
                    {n: warning(Problem.ABSENT, view.cause) for n, view in lost_views(devices).items()}
                )
