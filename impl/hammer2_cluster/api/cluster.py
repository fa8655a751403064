"""A replicated store of named files."""

import math
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from typing import Final

from hammer2_cluster.api.connection import Change, Connection
from hammer2_cluster.api.content import Content, measured
from hammer2_cluster.api.errors import ClusterError, DamagedError, NoSpaceError, NotFoundError, TimedOutError
from hammer2_cluster.api.gate import Gate, Limit
from hammer2_cluster.api.healing import Healer
from hammer2_cluster.api.health import COMMIT_SECONDS, Status, observed
from hammer2_cluster.api.line import GROUP_FILE_BYTES, Put
from hammer2_cluster.api.pacing import (
    SECONDS_PER_STEP,
    STEPS_AT_CLOSE,
    STEPS_PER_BLOCK,
    STEPS_PER_WRITE,
    Pacer,
    save_progress,
)
from hammer2_cluster.api.reader import Name, Reader, encoded
from hammer2_cluster.api.repair import NodeReport, Repair
from hammer2_cluster.api.timed_device import check_timeout
from hammer2_cluster.core import host
from hammer2_cluster.filesystem.directory import check_name
from hammer2_cluster.filesystem.file_data import BLOCK_BYTES, must_fit
from hammer2_cluster.filesystem.filesystem import Filesystem
from hammer2_cluster.filesystem.replicas import leading
from hammer2_cluster.filesystem.view import View, copy_file
from hammer2_spec.protocol.state import majority

SMALL_FILE_BYTES: Final = 1 << 17
"""A file up to this size is read in one turn. A larger one is read from frozen views."""
Progress = Callable[[list[NodeReport]], None]


class Cluster(Reader):
    """An open store, from ``open`` or ``create``. Threads may share it; small puts that wait are committed together.

    A change is durable on a majority of the masters when its method returns. Every ``timeout`` is in seconds, includes
    the wait for other threads, and defaults to the cluster's. All failures of the store are ClusterErrors.
    """

    def __init__(self, connection: Connection, *, timeout: float | None = None, auto_resync: bool = True) -> None:
        """Take over a connection. With ``auto_resync``, nodes catch up after each write, and in the background."""
        self._connection: Final = connection
        self._timeout: Final = timeout
        self._auto_resync: Final = auto_resync
        self._gate: Final = Gate(connection)
        self._pacer: Final = Pacer()
        self._closing: Final = host.current().event()
        if auto_resync and connection.may_need_healing:
            gate = self._gate  # the thread must not keep an unclosed cluster alive
            healer = Healer(connection.media, lambda: nullcontext(gate), self._closing)
            host.current().start_thread(healer.run, "resync")
            weakref.finalize(self, self._gate.unless_inherited, self._closing.set)

    def close(self) -> None:
        """Wait for running operations and for nodes that make progress, and release the images.

        A node that is left behind appears in ``warnings``. In a forked child, this does not affect the parent.
        """
        self._gate.unless_inherited(self._closing.set)
        self._gate.close(self._finish_copies)

    def _finish_copies(self) -> None:
        if self._pacer.has_deferred_work:
            causes = {}
            with suppress(ClusterError), self._gate.busy(self._limit(None)):
                self._connection.open_session()  # another client may have ended the last one
                self._catch_up(STEPS_AT_CLOSE)
                if self._pacer.has_deferred_work:
                    save_progress(engine := self._connection.engine, STEPS_PER_WRITE)
                    causes = {n: engine.why(n) for n, worker in enumerate(engine.watchers) if worker.is_at_work}
            self._connection.left_behind(causes)

    @property
    def warnings(self) -> dict[int, str]:
        """For each node that the last operation had to do without: the reason."""
        return dict(sorted(self._connection.warnings.copy().items()))

    def _limit(self, timeout: float | None) -> Limit:
        check_timeout(timeout)
        self._gate.require_own()
        return Limit.of(float(next(it for it in (timeout, self._timeout, math.inf) if it is not None)))

    @contextmanager
    def _view(self, timeout: float | None) -> Iterator[View]:
        with self._gate.operation(self._limit(timeout), writes=False) as connection:
            yield connection.view()

    def _copy(self, name: bytes, write: Callable[[bytes], None], label: bytes | None, timeout: float | None) -> None:
        pieces: list[bytes] = []
        with self._gate.long_operation(self._limit(timeout), writes=False) as sharing:
            view = self._connection.view()
            if view.size_of(file := view.find(name, label)) <= SMALL_FILE_BYTES:
                copy_file(view.replicas, file, pieces.append)
            else:
                sharing.download(file, view.tid, write)
        for piece in pieces:  # after the turn, because the consumer may be slow
            write(piece)

    def _write(self, plan: Callable[[View], Change]) -> None:
        """Commit the change that ``plan`` derives from a version, deriving it again if it is to build on another."""
        connection = self._connection
        view = connection.view()
        planned = plan(view)

        async def change(files: Filesystem) -> None:
            tid = connection.base()
            await (planned if tid == view.tid else plan(View(connection.volumes(tid), tid, connection.poll)))(files)

        connection.write(change)

    def _catch_up(self, steps: int = STEPS_PER_WRITE) -> None:
        if self._auto_resync and not self._connection.engine.waits_for_copies:  # otherwise another thread copies
            try:
                engine, is_remote = self._connection.engine, self._connection.has_other_clients
                self._pacer.catch_up(engine, steps, steps * SECONDS_PER_STEP if is_remote else math.inf)
                if self._pacer.has_deferred_work and is_remote:
                    save_progress(engine, STEPS_PER_WRITE)
            except TimedOutError:  # the write is acknowledged; the next one resumes the copy from its checkpoint
                self._connection.reset()

    def put(
        self, name: Name, data: Content, *, timeout: float | None = None, progress: Callable[[int], None] | None = None
    ) -> None:
        """Store bytes, a binary file or an iterable of bytes under a name, atomically replacing any file there.

        progress: called with the length of each piece written.
        """
        check_name(key := encoded(name))
        limit = self._limit(timeout)
        with measured(data, progress) as (size, pieces):
            limit.poll()  # the source may have been slow
            put = Put(key, size, pieces, isinstance(data, bytes) and size <= GROUP_FILE_BYTES and progress is None)
            with self._gate.line.turn(limit.seconds, put) as is_my_turn:
                if is_my_turn:
                    with self._gate.busy(limit):
                        with self._gate.line.group(put) as group:
                            self._put_group(group)
                        blocks = sum(1 + it.size // BLOCK_BYTES for it in group)
                        self._catch_up(STEPS_PER_WRITE + STEPS_PER_BLOCK * blocks)

    def _put_group(self, group: list[Put]) -> None:
        """Commit puts as one version. If one of them is refused, leave the others to their own turns."""
        try:
            self._write(partial(self._plan_puts, group))
        except (NoSpaceError, DamagedError):
            if len(group) == 1:
                raise
            del group[1:]
            self._connection.reset()
            self._write(partial(self._plan_puts, group))

    def _plan_puts(self, group: list[Put], view: View) -> Change:
        damaged = []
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

        return change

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

        def plan(view: View) -> Change:
            if (lost := view.lost_range(encoded(name))) is not None:
                return lambda files: files.remove_lost_table(*lost)
            key = leading(view.find(encoded(name))).key
            return lambda files: files.replace_entry(key)

        with self._gate.operation(self._limit(timeout)):
            self._write(plan)
            self._catch_up()

    def _commit(self, change: Change, timeout: float | None) -> None:
        with self._gate.operation(self._limit(timeout)) as connection:
            connection.write(change)
            self._catch_up()

    def snapshot(self, label: Name, *, timeout: float | None = None) -> None:
        """Freeze the present files under a label. Raises ExistsError if the label is taken."""
        check_name(encoded(label))
        self._commit(lambda files: files.snapshot(encoded(label)), timeout)

    def delete_snapshot(self, label: Name, *, timeout: float | None = None) -> None:
        """Delete a snapshot."""
        self._commit(lambda files: files.remove_snapshot(encoded(label)), timeout)

    def status(self) -> Status:
        """Return the health of the store, without waiting for other operations."""
        self._gate.require_own()
        if not self._gate.is_busy:
            self._connection.settle(briefly=True)
        may_commit = self._gate.is_busy or self._connection.has_other_clients
        with observed(self._connection.media, pause=COMMIT_SECONDS * may_commit) as (_, status):
            return status

    def resync(self, *, timeout: float | None = None, progress: Progress | None = None) -> list[NodeReport]:
        """Bring every node present up to date, check every block, and repair damage."""
        with self._gate.long_operation(self._limit(timeout), repairs=True) as sharing:
            return Repair(self._connection, progress, sharing=sharing).resync()

    def replace(
        self, node: int, *, size: int | None = None, timeout: float | None = None, progress: Progress | None = None
    ) -> list[NodeReport]:
        """Give a node a new image and fill it. The old image is kept until the new one is complete."""
        with self._gate.long_operation(self._limit(timeout), repairs=True) as sharing:
            repair = Repair(self._connection, progress, sharing=sharing)
            repair.swap(node, size)
            return repair.resync()
