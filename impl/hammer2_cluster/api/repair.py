"""Resync and replacement: run the resync workers, then verify the media before reporting success."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import astuple
from typing import Final, NamedTuple

import icontract

from hammer2_cluster.api import notes
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.errors import DamagedError, NoQuorumError, StoreError
from hammer2_cluster.api.health import missing_snapshots
from hammer2_cluster.core.retry import FAIL
from hammer2_cluster.device.device import MAX_BLOCK_BYTES, Device, DeviceError
from hammer2_cluster.filesystem.directory import about, printable, shown
from hammer2_cluster.filesystem.fsck import fsck
from hammer2_cluster.filesystem.view import View
from hammer2_cluster.replication.comparison import differences, files_on
from hammer2_cluster.replication.failures import ROOT, Cause
from hammer2_cluster.replication.resync import is_out_of_sync
from hammer2_cluster.replication.scrub import recount
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.layout import MAX_VOLUME_BYTES
from hammer2_cluster.store.making import open_volume
from hammer2_cluster.store.volume_header import BadVolumeError
from hammer2_spec.protocol.state import majority


class NodeReport(NamedTuple):
    """The result of a resync for one node."""

    node: int
    in_step: bool
    """Whether it has the last version and all snapshots, and passes fsck."""
    why: str
    """The reason if not."""
    passes: int
    copied: int
    """Blocks."""
    removed: int
    """Elements."""
    skipped: int
    """Elements that were up to date, with everything below them."""
    removed_snapshots: list[str]
    """Snapshots whose copy on this node was dropped to make room."""


class Repair:
    """One run of resync or replace."""

    def __init__(self, connection: Connection, progress: Callable[[list[NodeReport]], None] | None = None) -> None:
        """Reopen the media. ``progress`` is called now and then while blocks are copied."""
        connection.reopen()
        self._connection: Final = connection
        self._progress: Final = progress
        self._reports = [NodeReport(n, False, "", 0, 0, 0, 0, []) for n in range(len(connection.devices))]

    def _in_sync(self) -> list[int]:
        engine = self._connection.engine
        return [
            it.node
            for it in self._reports
            if engine.failures.is_mounted(it.node) and not is_out_of_sync(engine.control, it.node)
        ]

    def _totals(self) -> list[NodeReport]:
        """Add the work of the present engine to that of the earlier ones."""
        engine, in_sync, totals = self._connection.engine, self._in_sync(), []
        for n, (before, worker) in enumerate(zip(self._reports, engine.watchers, strict=True)):
            passes, copied, removed, skipped = (
                a + b for a, b in zip(before[3:7], astuple(worker.progress), strict=True)
            )
            why = "" if n in in_sync else about(f"node {n}", engine.why(n))
            dropped = [*before.removed_snapshots, *map(printable, worker.removed_snapshots)]
            totals.append(NodeReport(n, not why, why, passes, copied, removed, skipped, dropped))
        return totals

    def _catch_up(self, damaged: int | None = None) -> None:
        """Copy the last version to every node that lacks it, and recheck every block of a ``damaged`` one."""
        connection = self._connection
        connection.reset()
        for _ in range(2):  # the first round mounts new media, which the second records and fills
            connection.open_session()
            self._run_workers()
        engine = connection.engine
        if damaged is not None and {*self._in_sync()} > {damaged}:
            engine.failures.cannot_be_read(damaged, ROOT)
            engine.failures.disconnected(damaged, Cause.READ)
            self._run_workers()
        engine.run(0, engine.clients[0].session.leave_receipts, FAIL)
        self._reports = self._totals()

    def _run_workers(self) -> None:
        for count, _ in enumerate(self._connection.engine.runner.rounds()):
            if self._progress is not None and count % 100 == 0:
                self._progress(self._totals())

    async def _first_problem(self, device: Device, confirmed: int) -> str:
        async for progress in fsck(device, confirmed):
            self._connection.poll()
            if progress.problems:
                return str(progress.problems[0])
        return ""

    def _audit(self) -> dict[int, str]:
        """Read every block of the nodes present, and return a problem for each faulty one."""
        connection = self._connection
        confirmed, files = connection.confirmed_tid(), {}
        problems = missing_snapshots(View(connection.volumes(confirmed)))
        for n, device in enumerate(connection.devices):
            if device is not None:
                try:
                    if problem := at_once(self._first_problem(device, confirmed)):
                        problems[n] = problem
                    else:
                        files[n] = at_once(files_on(device, confirmed))
                except (BadVolumeError, DeviceError) as error:
                    problems[n] = str(error)
        for found in differences(files):
            problems |= {n: f"{shown(found.name)} differs between nodes" for group in found.groups[1:] for n in group}
        return problems

    def _fix(self) -> None:
        """Rewrite damaged blocks in place, recopy what remains damaged, and free leaked blocks."""
        connection = self._connection
        connection.scrub()
        self._catch_up()
        faulty = sorted(self._audit().keys() & self._in_sync())
        for n in faulty:
            self._catch_up(damaged=n)
        connection.reset()
        for device in filter(None, (connection.devices[n] for n in faulty)):
            with suppress(BadVolumeError, DeviceError):  # the final audit reports it
                at_once(recount(at_once(open_volume(device, confirmed_tid=connection.confirmed_tid()))))

    @icontract.ensure(lambda result: all(it.in_step != bool(it.why) for it in result), "a failure has a reason")
    def resync(self) -> list[NodeReport]:
        """Bring every node present up to date, and repair its damage. Raises UnavailableError."""
        self._connection.scrub()  # first: a lagging node may hold the last good copy of a block
        self._catch_up()
        if problems := self._audit():
            self._fix()
            problems = self._audit()
        reports = [
            it._replace(in_step=False, why=problems[it.node]) if it.in_step and it.node in problems else it
            for it in self._reports
        ]
        media, sound = self._connection.media, [it.node for it in reports if it.in_step]
        self._connection.reset()
        media.note(notes.UNREADABLE, problems, sound)
        for topic in (notes.CAUSES, notes.UNWRITABLE):
            media.note(topic, {}, [it.node for it in self._reports if it.in_step])
        for n in sound:
            media.retire(n)
        return reports

    def _need_for(self, node: int) -> str:
        """Return why the other nodes cannot do without this one, or the empty string."""
        connection = self._connection
        connection.open_session()
        setup, others = connection.engine.control.setup, {*self._in_sync()} - {node}
        if sum(n < setup.masters for n in others) < majority(setup):
            return "no quorum without it"
        view = connection.view()
        rest = View({n: it for n, it in connection.volumes(view.tid).items() if n in others}, view.tid, connection.poll)
        kept = rest.readable()
        for (label, name), is_whole in view.readable().items():
            if is_whole and not kept.get((label, name)):
                return f"it has the only good copy of {shown(label + b'/' + name)}"
        return ""

    @icontract.ensure(lambda self, node: node not in self._in_sync(), "the new medium has no vote yet")
    def swap(self, node: int, size: int | None) -> None:
        """Give a node an empty medium, once the others hold all its data. Raises StoreError, UnavailableError."""
        connection = self._connection
        if not 0 <= node < len(connection.devices):
            raise StoreError(f"there is no node {node}")
        try:
            self._check_size(size)
            setup = connection.engine.control.setup
            if sum(n != node and connection.devices[n] is not None for n in range(setup.masters)) < majority(setup):
                raise StoreError(f"node {node} cannot be replaced, the others need it: no quorum without it")
            if need := self._need_for(node):
                self.resync()
                need = self._need_for(node)
        except (DamagedError, NoQuorumError) as error:
            raise type(error)(f"node {node} cannot be replaced, the others need it: {error}") from None
        if need:
            raise StoreError(f"node {node} cannot be replaced, the others need it: {need}")
        in_sync = self._in_sync()
        if node in in_sync:
            connection.media.retire(node)  # of an earlier replacement
        peers = [connection.engine.failures.root(n).volume.header for n in in_sync if n != node]
        connection.reset()
        connection.media.swap(node, peers[0].size if size is None else size, peers[0])
        connection.media.note(notes.UNREADABLE, {}, [node])
        connection.reopen()

    def _check_size(self, size: int | None) -> None:
        view = self._connection.view()
        if size is None:
            return
        if size % MAX_BLOCK_BYTES or size > MAX_VOLUME_BYTES:
            raise StoreError(f"--size: an image has a multiple of {MAX_BLOCK_BYTES} bytes, up to {MAX_VOLUME_BYTES}")
        if size <= (files := sum(view.listing().sizes.values())):
            raise StoreError(f"--size: the files have {files} bytes")
        volumes = self._connection.volumes(view.tid)
        current = [volumes[n] for n, root in view.live.items() if root.mirror_tid == view.tid]
        if size <= (used := min(it.header.size - it.freemap.free_bytes for it in current)):
            raise StoreError(f"--size: the files, snapshots and tables take {used} bytes")
