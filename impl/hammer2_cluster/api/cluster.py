"""A replicated store of named files."""

import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from hammer2_cluster.api.connection import Change, Connection
from hammer2_cluster.api.content import Content, measured
from hammer2_cluster.api.errors import (
    ExistsError,
    NoSpaceError,
    NotFoundError,
    StoreError,
    TimedOutError,
)
from hammer2_cluster.api.health import COMMIT_SECONDS, Status, observed
from hammer2_cluster.api.reader import Name, Reader, encoded
from hammer2_cluster.api.repair import NodeReport, Repair
from hammer2_cluster.api.timed_device import deadline
from hammer2_cluster.filesystem.directory import check_name
from hammer2_cluster.filesystem.file_data import must_fit
from hammer2_cluster.filesystem.filesystem import Filesystem
from hammer2_cluster.filesystem.replicas import leading
from hammer2_cluster.filesystem.view import View
from hammer2_spec.protocol.state import majority

Progress = Callable[[list[NodeReport]], None]


def check_timeout(seconds: float | None) -> None:
    """Raise ValueError unless this is a timeout."""
    if seconds is not None and not seconds >= 0:
        raise ValueError(f"a timeout is a number of seconds from 0 up, or None, not {seconds}")


class Cluster(Reader):
    """An open store, from ``open`` or ``create``. Threads may share it; their operations run one at a time.

    A change is durable on a majority of the masters when its method returns. Every ``timeout`` is in seconds, includes
    the wait for other threads, and defaults to the cluster's. All failures of the store are ClusterErrors.
    """

    def __init__(self, connection: Connection, *, timeout: float | None = None, auto_resync: bool = True) -> None:
        """Take over a connection. With ``auto_resync``, lagging nodes catch up after each write."""
        self._connection: Final = connection
        self._timeout: Final = timeout
        self._auto_resync: Final = auto_resync
        self._lock: Final = threading.RLock()
        self._is_busy = self._is_closed = False

    def close(self) -> None:
        """Wait for the running operation, and release the images."""
        with self._lock:
            self._is_closed = True
            self._connection.close()

    @property
    def warnings(self) -> dict[int, str]:
        """For each node that the last operation had to do without: the reason."""
        return dict(sorted(self._connection.warnings.copy().items()))

    @contextmanager
    def _operation(self, timeout: float | None, *, writes: bool = True) -> Iterator[Connection]:
        check_timeout(timeout)
        seconds = next(it for it in (timeout, self._timeout, math.inf) if it is not None)
        end, connection = time.monotonic() + seconds, self._connection

        def poll() -> None:
            if time.monotonic() >= end:
                raise TimedOutError(f"timed out after {seconds:g} s")

        if not self._lock.acquire(timeout=min(seconds, threading.TIMEOUT_MAX)):
            raise TimedOutError(f"timed out after {seconds:g} s while another thread used the cluster")
        try:
            if self._is_closed or self._is_busy:
                raise StoreError("the cluster is closed" if self._is_closed else "a callback cannot use its cluster")
            if writes and connection.read_only:
                raise StoreError("the cluster was opened read-only")
            connection.poll = poll
            with self._busy(end), deadline(end):
                yield connection
        finally:
            self._lock.release()

    @contextmanager
    def _busy(self, end: float) -> Iterator[None]:
        self._is_busy, is_clean = True, False
        try:
            yield
            is_clean = True
        except (NotFoundError, ExistsError):
            is_clean = True
            raise
        finally:
            self._is_busy = False
            self._connection.take_notes()
            if not is_clean or time.monotonic() >= end:  # a timeout may have cut a step short
                self._connection.reset()

    @contextmanager
    def _view(self, timeout: float | None) -> Iterator[View]:
        with self._operation(timeout, writes=False) as connection:
            yield connection.view()

    def _commit(self, change: Change) -> None:
        self._connection.write(change)
        if self._auto_resync:
            try:
                self._connection.engine.runner.catch_up()
            except TimedOutError:  # the write is acknowledged; the next one resumes the copy from its checkpoint
                self._connection.reset()

    def put(
        self, name: Name, data: Content, *, timeout: float | None = None, progress: Callable[[int], None] | None = None
    ) -> None:
        """Store bytes, a binary file or an iterable of bytes under a name, atomically replacing any file there.

        progress: called with the length of each piece written.
        """
        check_name(key := encoded(name))
        with measured(data, progress) as (size, pieces), self._operation(timeout) as connection:
            old = None
            with suppress(NotFoundError):
                old = leading(connection.view().find(key)).key
            self._check_room(size)

            async def change(files: Filesystem) -> None:
                if old is not None:  # by key, because its inode may be damaged
                    await files.replace_entry(old)
                await files.put(key, pieces(), size)

            self._commit(change)

    def _check_room(self, size: int) -> None:
        """Refuse a file that is too large before any image is written."""
        engine = self._connection.engine
        setup, refusals = engine.control.setup, []
        for volume in filter(None, engine.chains.volumes[: setup.masters]):
            try:
                must_fit(volume, size)
            except NoSpaceError as error:
                refusals.append(error)
        if setup.masters - len(refusals) < majority(setup):
            raise refusals[0]

    def remove(self, name: Name, *, timeout: float | None = None) -> None:
        """Remove a file, even a damaged one."""
        with self._operation(timeout) as connection:
            if (lost := connection.view().lost_range(encoded(name))) is not None:
                self._commit(lambda files: files.remove_lost_table(*lost))
                return
            key = leading(connection.view().find(encoded(name))).key
            self._commit(lambda files: files.replace_entry(key))

    def snapshot(self, label: Name, *, timeout: float | None = None) -> None:
        """Freeze the present files under a label. Raises ExistsError if the label is taken."""
        check_name(encoded(label))
        with self._operation(timeout):
            self._commit(lambda files: files.snapshot(encoded(label)))

    def delete_snapshot(self, label: Name, *, timeout: float | None = None) -> None:
        """Delete a snapshot."""
        with self._operation(timeout):
            self._commit(lambda files: files.remove_snapshot(encoded(label)))

    def status(self) -> Status:
        """Return the health of the store, without waiting for other operations."""
        with observed(self._connection.media, pause=COMMIT_SECONDS * self._is_busy) as (_, status):
            return status

    def resync(self, *, timeout: float | None = None, progress: Progress | None = None) -> list[NodeReport]:
        """Bring every node present up to date, check every block, and repair damage."""
        with self._operation(timeout) as connection:
            return Repair(connection, progress).resync()

    def replace(
        self, node: int, *, size: int | None = None, timeout: float | None = None, progress: Progress | None = None
    ) -> list[NodeReport]:
        """Give a node a new image and fill it. The old image is kept until the new one is complete."""
        with self._operation(timeout) as connection:
            repair = Repair(connection, progress)
            repair.swap(node, size)
            return repair.resync()
