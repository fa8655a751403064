"""The read operations, shared by a cluster and by the rescue of one image."""

import io
import math
from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final, Self

from hammer2_cluster.core.deadline import Deadline, check_deadline
from hammer2_cluster.core.interruptions import is_interruption, ordinary
from hammer2_cluster.core.streams import Target, write_all
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import ClusterError, DamagedError, NotFoundError, StoreError
from hammer2_cluster.replication.outbox.batches import SoftView
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.file_data import Hole
from hammer2_cluster.storage.files.kept import RescueView
from hammer2_cluster.storage.files.view import Listing, View
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED, BadVolumeError, generations
from hammer2_cluster.store.api.arguments import check_name_length, within_memory
from hammer2_cluster.store.api.client.connection import peek
from hammer2_cluster.store.api.client.dropped import close_when_dropped
from hammer2_cluster.store.api.sparse import leave_hole
from hammer2_cluster.store.api.storage.addresses import NODE_FILE, remote_node
from hammer2_cluster.store.api.storage.timed_device import check_timeout
from hammer2_cluster.store.network.pinned import PinnedNode

Name = str | bytes
"""1 to 255 bytes without a zero byte. Text is stored as UTF-8."""


def encoded(name: Name) -> bytes:
    """Return a name as it is stored."""
    if not isinstance(name, str | bytes):
        raise TypeError(f"a name is str or bytes, not {type(name).__name__}")
    check_name_length(name, ClusterError)
    return name.encode("utf-8", "surrogateescape") if isinstance(name, str) else name


def sought(name: Name) -> bytes:
    """Return a name to look up. Raises NotFoundError if nothing can have it."""
    check_name_length(name, NotFoundError)
    return encoded(name)


def decoded(name: bytes) -> str:
    """Return a stored name as text, from which ``encoded`` gives the same bytes."""
    return name.decode("utf-8", "surrogateescape")


def _label(snapshot: Name | None) -> bytes | None:
    return None if snapshot is None else sought(snapshot)


class Reader(ABC):
    """Files and snapshots. Reads raise NotFoundError or DamagedError, and never return damaged data."""

    @abstractmethod
    def _read[Result](self, timeout: float | None, look: Callable[[View], Result]) -> Result:
        """Call a function with the version to read."""

    @abstractmethod
    def close(self) -> None:
        """Release the images."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def get(self, name: Name, *, snapshot: Name | None = None, timeout: float | None = None) -> bytes:
        """Return the content of a file. Use ``download`` for a large one.

        Args:
            name: the file's name.
            snapshot: the label of the snapshot to read, or None for the present files.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: there is no such file or snapshot.
            DamagedError: a block of the file has no good copy.
            StoreError: the file does not fit in memory.
        """
        stored_name = sought(name)
        gather = partial(self._gather, stored_name, _label(snapshot), timeout)
        return within_memory(gather, shown(stored_name), "use download")

    def _gather(self, name: bytes, label: bytes | None, timeout: float | None) -> bytes:
        """Return a file. A hole is allocated at once, so that a huge one fails before it has filled the memory."""
        content = io.BytesIO()

        def write(piece: bytes) -> None:
            if isinstance(piece, Hole):
                content.seek(len(piece), io.SEEK_CUR)
            else:
                content.write(piece)

        self._copy(name, write, label, timeout)
        if (size := content.tell()) > content.seek(0, io.SEEK_END):  # it ends in a hole
            content.seek(size - 1)
            content.write(b"\0")
        return content.getvalue()

    def download(
        self,
        name: Name,
        target: Target,
        *,
        snapshot: Name | None = None,
        timeout: float | None = None,
        progress: Callable[[int], None] | None = None,
    ) -> None:
        """Stream a file to any object with a binary ``write``, which may be unbuffered or non-blocking.

        Args:
            name: the file's name.
            target: receives the content. After an error, it may have received only the beginning. At the end of a
                regular file, holes stay holes.
            snapshot: the label of the snapshot to read, or None for the present files.
            timeout: the limit in seconds, or None for the default.
            progress: called with the length of each piece.

        Raises:
            NotFoundError: there is no such file or snapshot.
            DamagedError: a block of the file has no good copy.
            TypeError: the target has no ``write`` method.
        """
        if not hasattr(target, "write"):
            raise TypeError(f"the target is an open binary file, not {type(target).__name__}")

        def write(piece: bytes) -> None:
            if not (isinstance(piece, Hole) and leave_hole(target, len(piece))):
                write_all(target, bytes(piece))
            if progress is not None:
                progress(len(piece))

        self._copy(sought(name), write, _label(snapshot), timeout)

    def _copy(self, name: bytes, write: Callable[[bytes], None], label: bytes | None, timeout: float | None) -> None:
        self._read(timeout, lambda view: view.copy(name, write, label))

    def size(self, name: Name, *, snapshot: Name | None = None, timeout: float | None = None) -> int:
        """Return the size of a file in bytes.

        Args:
            name: the file's name.
            snapshot: the label of the snapshot to read, or None for the present files.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: there is no such file or snapshot.
            DamagedError: the file's inode has no good copy.
        """
        stored_name, label = sought(name), _label(snapshot)
        return self._read(timeout, lambda view: view.size(stored_name, label))

    def listing(self, *, snapshot: Name | None = None, timeout: float | None = None) -> Listing:
        """Return the sizes of the files, and the names of those whose inode is lost. Names are bytes here.

        Args:
            snapshot: the label of the snapshot to read, or None for the present files.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: there is no such snapshot.
        """
        label = _label(snapshot)
        return self._read(timeout, lambda view: view.listing(label))

    def names(self, *, snapshot: Name | None = None, timeout: float | None = None) -> list[str]:
        """Return the sorted names of all files, damaged ones included.

        Args:
            snapshot: the label of the snapshot to read, or None for the present files.
            timeout: the limit in seconds, or None for the default.

        Raises:
            NotFoundError: there is no such snapshot.
            DamagedError: some names cannot be read. ``listing`` shows the others, and a made-up name to ``remove``.
        """
        label = _label(snapshot)
        return sorted(map(decoded, self._read(timeout, lambda view: view.names(label))))

    def snapshots(self, *, timeout: float | None = None) -> list[str]:
        """Return the sorted labels of the snapshots.

        Args:
            timeout: the limit in seconds, or None for the default.

        Raises:
            DamagedError: the list cannot be read. The message has the labels that were found, which can still be read.
        """
        return [decoded(label) for label in self._read(timeout, View.labels)]


class _SoftRescueView(SoftView, RescueView):
    """The rescued files of a soft master, under its pending writes."""


def _view_of(volume: Volume, *, older_copies: bool) -> View:
    """Return the files of a volume, under any pending writes."""
    view = (RescueView if older_copies else View)({0: volume}, poll=check_deadline)
    soft_view = (_SoftRescueView if older_copies else SoftView)(volume)
    return soft_view if soft_view.batches else view


class Rescue(Reader):
    """One image, read without a quorum and never written. Its files may be stale, or never acknowledged."""

    def __init__(self, image: Path, *, older_copies: bool = True) -> None:
        """Open an image, or the node that an N.node file names. Raises StoreError."""
        try:
            is_remote = NODE_FILE.fullmatch(image.name)
            self._device: Final[Device] = (
                PinnedNode(remote_node(image, observing=True)) if is_remote else FileDevice(image, writable=False)
            )
        except DeviceError as error:
            raise StoreError(str(error)) from None
        self._cancel_finalizer: Final = close_when_dropped(self, self._device.close)
        try:
            if isinstance(self._device, PinnedNode):
                self._device.pin()
            self._volume: Final = peek(self._device, NOTHING_CONFIRMED)
            if not older_copies:
                at_once(generations(self._device)).require_certain()
            self._version: Final = self._undisturbed(lambda: _view_of(self._volume, older_copies=older_copies))
        except BaseException as error:
            self.close()
            if isinstance(error, BadVolumeError | DamagedError) and not is_interruption(error):
                raise StoreError(f"{image}: {error}") from None
            raise
        self.tid: Final = self._version.tid
        self.doubt: Final = self._volume.doubt
        """Why the image may have lost its last change, or the empty string."""

    def pending(self) -> list[str]:
        """Return the names that show the pending writes or removals of a soft master."""
        return self._read(
            None, lambda view: [*map(decoded, view.pending_names())] if isinstance(view, SoftView) else []
        )

    def recovered_snapshots(self) -> list[str]:
        """Return the labels of the snapshots that supply the files which the image's version lacks or cannot read."""
        return self._read(None, lambda view: [*map(decoded, view.kept_labels)] if isinstance(view, RescueView) else [])

    def _read[Result](self, timeout: float | None, look: Callable[[View], Result]) -> Result:
        check_timeout(timeout)
        deadline = Deadline.after(math.inf if timeout is None else float(timeout))
        return deadline.run(lambda: self._undisturbed(lambda: look(self._version)))

    def _undisturbed[Result](self, read: Callable[[], Result]) -> Result:
        """Call a function that reads. Raises StoreError if it has missed a block for another reason than damage."""
        if not isinstance(node := self._device, PinnedNode):  # an image is locked
            return read()

        def require_version() -> None:
            if node.lost:
                raise StoreError(f"the version being read is gone ({node.lost}); rescue it again") from None
            if self._volume.unreadable and node.may_be_overwritten():
                raise StoreError("another client has overwritten the version being read; rescue it again") from None

        node.lost = self._volume.unreadable = ""
        try:
            result = read()
        except ordinary(DamagedError):
            require_version()
            raise
        require_version()  # a listing returns the names that it cannot read
        return result

    def close(self) -> None:
        """Release the image."""
        self._device.close()
        self._cancel_finalizer()
