"""A replicated store of named files."""

import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from hammer2_cluster.api.connection import Change, Connection
from hammer2_cluster.api.content import Content, measured
from hammer2_cluster.api.errors import (
    ClusterError,
    DamagedError,
    ExistsError,
    NoSpaceError,
    NotFoundError,
    StoreError,
    TimedOutError,
)
from hammer2_cluster.api.health import COMMIT_SECONDS, Status, observed
from hammer2_cluster.api.line import GROUP_FILE_BYTES, Line, Put
from hammer2_cluster.api.pacing import STEPS_AT_CLOSE, STEPS_PER_BLOCK, STEPS_PER_WRITE, Pacer
from hammer2_cluster.api.reader import Name, Reader, encoded
from hammer2_cluster.api.repair import NodeReport, Repair
from hammer2_cluster.api.timed_device import deadline
from hammer2_cluster.filesystem.directory import check_name
from hammer2_cluster.filesystem.file_data import BLOCK_BYTES, must_fit
from hammer2_cluster.filesystem.filesystem import Filesystem
from hammer2_cluster.filesystem.replicas import leading
from hammer2_cluster.filesystem.view import View
from hammer2_spec.protocol.state import majority

Progress = Callable[[list[NodeReport]], None]


def check_timeout(seconds: float | None) -> None:
    """Raise ValueError unless this is a timeout."""
    if seconds is not None and not seconds >= 0:
        raise ValueError(f"a timeout is a number of seconds from 0 up, or None, not {seconds}")


class _Limit(NamedTuple):
    seconds: float
    end: float

    def poll(self) -> None:
        if time.monotonic() >= self.end:
            raise TimedOutError(f"timed out after {self.seconds:g} s")


class Cluster(Reader):
    """An open store, from ``open`` or ``create``. Threads may share it; small puts that wait are committed together.

    A change is durable on a majority of the masters when its method returns. Every ``timeout`` is in seconds, includes
    the wait for other threads, and defaults to the cluster's. All failures of the store are ClusterErrors.
    """

    def __init__(self, connection: Connection, *, timeout: float | None = None, auto_resync: bool = True) -> None:
        """Take over a connection. With ``auto_resync``, lagging nodes catch up after each write."""
        self._connection: Final = connection
        self._timeout: Final = timeout
        self._auto_resync: Final = auto_resync
        self._line: Final = Line()
        self._pacer: Final = Pacer()
        self._is_busy = self._is_closed = False

    def close(self) -> None:
        """Wait for the running operation and for lagging nodes, and release the images."""
        with self._line.turn(math.inf):
            try:
                if self._pacer.has_deferred_work:
                    with suppress(ClusterError), self._busy(self._limit(None)):
                        self._catch_up(STEPS_AT_CLOSE)
            finally:
                self._is_closed = True
                self._connection.close()

    @property
    def warnings(self) -> dict[int, str]:
        """For each node that the last operation had to do without: the reason."""
        return dict(sorted(self._connection.warnings.copy().items()))

    def _limit(self, timeout: float | None) -> _Limit:
        check_timeout(timeout)
        seconds = next(it for it in (timeout, self._timeout, math.inf) if it is not None)
        return _Limit(seconds, time.monotonic() + seconds)

    @contextmanager
    def _operation(self, timeout: float | None, *, writes: bool = True) -> Iterator[Connection]:
        limit = self._limit(timeout)
        with self._line.turn(limit.seconds), self._busy(limit, writes=writes):
            yield self._connection

    @contextmanager
    def _busy(self, limit: _Limit, *, writes: bool = True) -> Iterator[None]:
        connection = self._connection
        if self._is_closed:
            raise StoreError("the cluster is closed")
        if writes and connection.read_only:
            raise StoreError("the cluster was opened read-only")
        self._is_busy, is_clean, connection.poll = True, False, limit.poll
        try:
            with deadline(limit.end), connection.operation():
                yield
                if not writes:
                    connection.require_quorum()
            is_clean = True
        except (NotFoundError, ExistsError, DamagedError) as error:
            connection.require_quorum()
            is_clean = not isinstance(error, DamagedError)
            raise
        finally:
            self._is_busy = False
            connection.take_notes()
            if not is_clean or time.monotonic() >= limit.end:  # a timeout may have cut a step short
                connection.reset()

    @contextmanager
    def _view(self, timeout: float | None) -> Iterator[View]:
        with self._operation(timeout, writes=False) as connection:
            yield connection.view()

    def _commit(self, change: Change) -> None:
        self._connection.write(change)
        self._catch_up()

    def _catch_up(self, steps: int = STEPS_PER_WRITE) -> None:
        if self._auto_resync:
            try:
                self._pacer.catch_up(self._connection.engine, steps)
            except TimedOutError:  # the write is acknowledged; the next one resumes the copy from its checkpoint
                self._connection.reset()

    def put(
        self, name: Name, data: Content, *, timeout: float | None = None, progress: Callable[[int], None] | None = None
    ) -> None:
        """Store bytes, a binary file or an iterable of bytes under a name, atomically replacing any file there.

        progress: called with the length of each piece written.
        """
        check_name(key := encoded(name))
        with measured(data, progress) as (size, pieces):
            put = Put(key, size, pieces, isinstance(data, bytes) and size <= GROUP_FILE_BYTES and progress is None)
            limit = self._limit(timeout)
            with self._line.turn(limit.seconds, put) as is_my_turn:
                if is_my_turn:
                    with self._busy(limit):
                        with self._line.group(put) as group:
                            self._put_group(group)
                        blocks = sum(1 + it.size // BLOCK_BYTES for it in group)
                        self._catch_up(STEPS_PER_WRITE + STEPS_PER_BLOCK * blocks)

    def _put_group(self, group: list[Put]) -> None:
        """Commit puts as one version. If one of them is refused, leave the others to their own turns."""
        try:
            self._put_all(group)
        except (NoSpaceError, DamagedError):
            if len(group) == 1:
                raise
            del group[1:]
            self._connection.reset()
            self._put_all(group)

    def _put_all(self, group: list[Put]) -> None:
        view, damaged = self._connection.view(), []
        for put in group:
            with suppress(NotFoundError):
                if not view.is_intact(old := view.find(put.name)):
                    damaged.append(leading(old).key)
        self._check_room(sum(put.size for put in group))

        async def change(files: Filesystem) -> None:
            for key in damaged:  # a put would have to read the inode to find it
                await files.replace_entry(key)
            for put in group:
                await files.put(put.name, put.pieces(), put.size)

        self._connection.write(change)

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
        if not self._is_busy:
            self._connection.settle(briefly=True)
        with observed(self._connection.media, pause=COMMIT_SECONDS * self._is_busy) as (_, status):
            return status

    def resync(self, *, timeout: float | None = None, progress: Progress | None = None) -> list[NodeReport]:
        """Bring every node present up to date, check every block, and repair damage."""
        with self._operation(timeout) as connection, connection.writing_through():
            return Repair(connection, progress).resync()

    def replace(
        self, node: int, *, size: int | None = None, timeout: float | None = None, progress: Progress | None = None
    ) -> list[NodeReport]:
        """Give a node a new image and fill it. The old image is kept until the new one is complete."""
        with self._operation(timeout) as connection, connection.writing_through():
            repair = Repair(connection, progress)
            repair.swap(node, size)
            return repair.resync()
