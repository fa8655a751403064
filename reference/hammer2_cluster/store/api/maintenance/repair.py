"""Resync and replacement: run the resync workers, then verify the media before reporting success."""

from collections.abc import Callable, Collection
from contextlib import nullcontext, suppress
from typing import Final, NamedTuple

from hammer2_cluster.core import contracts
from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks.scrub import Verified, is_damaged, recount
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.errors import DamagedError, NoQuorumError, NoSpaceError, StoreError
from hammer2_cluster.replication.failure.failures import ROOT, Cause
from hammer2_cluster.replication.outbox.member import Purpose
from hammer2_cluster.replication.resynchronization.resync import is_out_of_sync
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, DeviceError
from hammer2_cluster.storage.device.frozen_queue import lost_views
from hammer2_cluster.storage.files import kept
from hammer2_cluster.storage.files.directory import about, printable, shown
from hammer2_cluster.storage.files.replicas import Incomplete, readable_part
from hammer2_cluster.storage.files.view import View, has_unreadable_roots
from hammer2_cluster.storage.tree.layout import MAX_VOLUME_BYTES
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.members import NOT_THERE
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED, BadVolumeError, generations
from hammer2_cluster.store.api.client.connection import Connection, peek
from hammer2_cluster.store.api.client.long_work import (
    catch_up,
    copy_in_slices,
    frozen,
    volumes_on,
)
from hammer2_cluster.store.api.client.nodes import Mode
from hammer2_cluster.store.api.client.operation import Turn
from hammer2_cluster.store.api.client.soft_access import ConnectedMember, merge_all
from hammer2_cluster.store.api.client.space import compact_nodes, drop_deleted_snapshots
from hammer2_cluster.store.api.maintenance.audit import Audit, audit, volume_ids
from hammer2_cluster.store.api.maintenance.outsiders import (
    holders_of,
    is_left_out,
    readable_volume,
    require_same_history,
)
from hammer2_cluster.store.api.maintenance.reviving import RefusedError, revive
from hammer2_cluster.store.api.monitoring.node_health import AWAY
from hammer2_cluster.store.api.storage import notes
from hammer2_models.replication.participation import Member, may_go_on_without
from hammer2_spec.vocabulary import PfsType

HAS_OLDER_COPIES: Final = (
    "it may have the last copies of lost files, and cannot catch up to keep them; "
    "save them with 'store rescue', and move its image away"
)


def _has_older_copies(view: View, node: int, *, is_whole: bool) -> bool:
    """Return whether a resync would keep a node's version in a snapshot. ``is_whole``: the view has lost nothing."""
    own = view.live.get(node)
    if own is None or own.mirror_tid == view.tid:
        return False
    replicas = view.replicas
    files = at_once(replicas.children(view.live))
    if is_whole and not kept.may_have_given_up_entries(files, own.mirror_tid):
        return False
    own_files = at_once(replicas.children({node: own}))
    return isinstance(own_files, Incomplete) or kept.may_have_file(
        kept.changed_files(own_files, readable_part(files)).values()
    )


class _NeededError(StoreError):
    """The other masters are no majority."""


class NodeReport(NamedTuple):
    """The result of a resync for one node."""

    node: int
    in_step: bool
    """Whether it has the last version and all snapshots, and passes fsck."""
    why: str
    """The reason if not."""
    passes: int
    copied: int
    """Blocks, including damaged ones that were rewritten."""
    removed: int
    """Elements."""
    skipped: int
    """Elements that were up to date, with everything below them."""
    removed_snapshots: list[str]
    """Snapshots whose copy on this node was dropped to make room."""

    @property
    def is_away(self) -> bool:
        """Whether it is a soft member that cannot be reached, which is no fault."""
        return self.why == AWAY


class Repair:
    """One run of resync or replace.

    The order protects the last good copy of each block. Damage is repaired from all images before a copy overwrites a
    lagging node, and a replaced image is deleted only after the new one has passed the audit.
    """

    def __init__(
        self,
        connection: Connection,
        progress: Callable[[list[NodeReport]], None] | None = None,
        *,
        turn: Turn | None = None,
        nodes: Collection[int] | None = None,
    ) -> None:
        """Try the failed nodes again: ``nodes``, or all. ``progress`` is called now and then during a copy."""
        connection.diagnosis.forget_write_errors()
        connection.nodes.retry(nodes)
        self._connection: Final = connection
        self._turn: Final = turn or Turn(connection)
        self._is_healing: Final = connection.nodes.mode is Mode.HEALING
        """Whether it runs in the background, and must hold up no other operation."""
        self._progress: Final = progress
        self._reports = [NodeReport(node, False, "", 0, 0, 0, 0, []) for node in range(len(connection.devices))]
        self._counting: Engine[Inline] | None = None
        """The engine whose work is not yet part of the reports."""
        self._rounds = 0
        self._readable: dict[tuple[bytes, bytes], bool] = {}
        """Whether each file is whole, as ``_need_for`` has last seen it."""

    def _in_sync(self) -> list[int]:
        engine = self._connection.engine
        return [
            report.node
            for report in self._reports
            if engine.failures.is_mounted(report.node) and not is_out_of_sync(engine.control, report.node)
        ]

    def _added(self, engine: Engine[Inline]) -> list[NodeReport]:
        """Return the reports with the work of an engine added."""
        totals = []
        for before, worker in zip(self._reports, engine.watchers, strict=True):
            done = worker.progress
            totals.append(
                NodeReport(
                    before.node,
                    in_step=False,
                    why="",
                    passes=before.passes + done.passes,
                    copied=before.copied + done.copied,
                    removed=before.removed + done.removed,
                    skipped=before.skipped + done.skipped,
                    removed_snapshots=[*before.removed_snapshots, *map(printable, worker.removed_snapshots)],
                )
            )
        return totals

    def _totals(self) -> list[NodeReport]:
        """Add the work of the present engine to that of the earlier ones."""
        engine = self._connection.engine
        in_sync = self._in_sync()
        if self._counting not in (None, engine):
            self._reports = self._added(deref(self._counting))
        self._counting = engine
        reports = []
        for node, report in enumerate(self._added(engine)):
            if node in in_sync:
                reports.append(report._replace(in_step=True))
            elif node in self._connection.nodes.away():
                reports.append(report._replace(why=AWAY))
            else:
                why = about(f"node {node}", engine.why(node))
                if node in engine.soft_types and engine.failures.causes.get(node) is Cause.FULL:
                    why += "; replace the node, which merges its soft writes first"
                reports.append(report._replace(why=why))
        return reports

    def _worked(self, engine: Engine[Inline]) -> None:
        if engine is not self._counting:
            self._totals()
        if self._progress is not None and self._rounds % 100 == 0:
            self._progress(self._totals())
        self._rounds += 1

    def _catch_up(self, damaged: int | None = None) -> None:
        """Copy the last version to every node that lacks it, and recheck every block of a ``damaged`` one."""
        connection = self._connection
        connection.nodes.unmount()
        catch_up(self._turn, self._worked)
        if not self._is_healing:
            connection.nodes.settle()  # between two slices, other threads may have left writes in the queues
        connection.engine.failures.evict_failed_queues()
        if damaged is not None and {*self._in_sync()} > {damaged}:
            self._recheck(damaged)
        self._reports = self._totals()
        self._counting = None

    def _recheck(self, node: int) -> None:
        """Copy again what a node cannot read. No checkpoint records this, so another client's write ends it early."""
        engine = self._connection.engine
        may_leave = self._is_healing and engine.can_do_without(node)
        engine.failures.take_out_for_repair(node, ROOT)
        if not may_leave:
            for _ in engine.runner.rounds():
                self._worked(engine)
        elif not copy_in_slices(self._turn, self._worked):
            self._turn.was_displaced = True
            self._connection.open_session()

    def _on_media(self, work: Callable[[], object]) -> None:
        """Write past the engine, and see the result of each write."""
        self._connection.nodes.unmount()
        self._connection.in_mode(Mode.REWRITING if self._is_healing else Mode.PATIENT, work)

    def _scrub(self) -> None:
        """Rewrite damaged blocks. The search for them does not keep other clients out."""
        self._connection.nodes.unmount()
        confirmed = self._connection.confirmed_tid()
        ids = volume_ids(self._connection)
        verified: dict[int, Verified] = {node: {} for node in ids}
        has_damage = False
        with frozen(self._turn) as devices:
            for node, device in enumerate(devices):
                with suppress(BadVolumeError):
                    if device and at_once(is_damaged(peek(device, confirmed), check_deadline, verified.get(node))):
                        has_damage = has_damage or node not in lost_views(devices)
        if has_damage:
            same = {node: verified[node] for node in self._not_replaced(ids)}
            self._on_media(lambda: self._connection.scrub(self._count_rewritten, same))

    def _scrub_from(self, node: int) -> None:
        """Rewrite damaged blocks from the image of a disconnected node, which a resync does not read."""
        if self._connection.devices[node] is None:
            with self._connection.media.image_of(node) as image:
                if image is not None:
                    self._on_media(lambda: self._connection.scrub(self._count_rewritten, donors=[image]))

    def _not_replaced(self, ids: dict[int, bytes]) -> set[int]:
        """Return the nodes that still have these volumes. Another client may replace one between two turns."""
        return {node for node, _ in ids.items() & volume_ids(self._connection).items()}

    def _count_rewritten(self, node: int) -> None:
        self._reports = [report._replace(copied=report.copied + (report.node == node)) for report in self._reports]

    def _audit(self) -> Audit:
        in_sync = [report.node for report in self._reports if report.in_step]
        return audit(self._turn, in_sync, renews_views=not self._is_healing)

    def _fix(self) -> None:
        """Rewrite damaged blocks in place, recopy what remains damaged, and free leaked blocks."""
        self._scrub()
        self._catch_up()
        faulty = [node for node in sorted(self._audit().problems) if self._reports[node].in_step]
        for number in faulty:
            self._catch_up(damaged=number)
        self._on_media(lambda: self._recount(faulty))

    def _recount(self, nodes: list[int]) -> None:
        connection = self._connection
        for device in filter(None, (connection.devices[node] for node in nodes)):
            with suppress(BadVolumeError, DeviceError):  # the final audit reports it
                at_once(recount(at_once(open_volume(device, confirmed_tid=connection.confirmed_tid()))))

    @contracts.ensure(
        lambda result: all(report.in_step != bool(report.why) for report in result), "a failure has a reason"
    )
    def resync(self) -> list[NodeReport]:
        """Bring every node present up to date, and repair its damage. Raises UnavailableError."""
        self._scrub()  # first: a lagging node may hold the last good copy of a block
        if not self._is_healing:
            compact_nodes(self._connection)
        unmerged = {} if self._is_healing else self._merge_all()  # the healer has a schedule for that
        self._catch_up()
        if not self._is_healing and drop_deleted_snapshots(self._connection):
            self._catch_up()
        result = self._audit()
        if result.problems:
            self._fix()
            result = self._audit()
        reports = [*self._reports]
        for node, report in enumerate(reports):
            if report.in_step and (objection := result.objection(node)):
                reports[node] = report._replace(in_step=False, why=objection)
            if not reports[node].in_step and node in result.problems and self._has_lost_own_blocks(node):
                reports[node] = reports[node]._replace(why=f"{reports[node].why}; replace the node")
        not_replaced = self._not_replaced(result.checked)
        media = self._connection.media
        intact = [report.node for report in reports if report.in_step and report.node in not_replaced]
        self._connection.nodes.unmount()
        self._connection.warnings.clear()  # those of earlier turns; the reports replace them
        media.note(
            notes.UNREADABLE,
            {number: result.problems[number] for number in result.problems.keys() & not_replaced},
            intact,
        )
        for topic in (notes.CAUSES, notes.UNWRITABLE):
            media.note(topic, {}, [report.node for report in self._reports if report.in_step])
        for number in intact:
            media.retire(number)
        for number, cause in unmerged.items():
            why = "; ".join(filter(None, [f"its writes are not merged: {cause}", reports[number].why]))
            reports[number] = reports[number]._replace(in_step=False, why=why)
        return reports

    def _has_lost_own_blocks(self, node: int) -> bool:
        """Return whether a node cannot read its roots or its freemap, which no other node has."""
        connection = self._connection
        for volume in readable_volume(connection.devices[node], node, connection.confirmed_tid()).values():
            try:
                at_once(volume.freemap.load(volume.device, volume.header))
            except BadVolumeError, DeviceError:
                return True
            return at_once(has_unreadable_roots(volume))
        return False

    def _merge_all(self) -> dict[int, str]:
        """Merge the writes of the soft members, and return the cause of each failure. Raises UnavailableError."""
        try:
            engine = self._connection.engine
        except QuorumLostError:  # the next step recovers from that, or explains it
            return {}
        return merge_all(self._turn, filter(engine.failures.is_mounted, engine.soft_types), self._worked)

    def _merge_for_the_last_time(self, node: int) -> None:
        """Merge a soft member's writes before its disk goes. Raises StoreError if it may keep any."""
        connection = self._connection
        members = connection.nodes.members()
        if node not in connection.engine.soft_types or members.trouble[node] == NOT_THERE:
            return
        try:
            ConnectedMember(self._turn, node).merge(Purpose.LAST)
        except (StoreError, DamagedError, NoSpaceError) as error:
            connection.nodes.unmount()
            if connection.engine.soft_types.get(node) == PfsType.SOFT_MASTER:
                remedy = (
                    "detach it and move its image away" if connection.nodes.is_remote(node) else "move its image away"
                )
                raise StoreError(
                    f"node {node} cannot be replaced, its soft writes are not merged: {about(f'node {node}', error)}; "
                    f"to give them up, {remedy} first"
                ) from None
        connection.open_session()

    def _need_for(self, node: int, repaired: Collection[int] = ()) -> str:
        """Return why the other nodes cannot do without this one, or the empty string. See ``_quorum_without``."""
        connection = self._connection
        if not (others := self._quorum_without(node, repaired)):
            return "no quorum without it"
        with suppress(StoreError, DamagedError):  # the last merge reports an unreadable disk
            if node in connection.engine.soft_types and ConnectedMember(self._turn, node).is_stray():
                return HAS_OLDER_COPIES
        tid = connection.view().tid
        flushed = volumes_on(connection.devices, connection.volumes(tid))
        is_outside = is_left_out(connection, node)
        with connection.media.image_of(node) if is_outside else nullcontext() as image, frozen(self._turn) as devices:
            volumes = volumes_on(devices, flushed)
            if is_outside:
                volumes |= readable_volume(image or devices[node], node, tid)
            remaining = View(
                {number: volume for number, volume in volumes.items() if number in others}, tid, check_deadline
            ).readable()
            whole_view = View(volumes, tid, check_deadline)
            readable = self._readable = whole_view.readable()
            has_older_copies = _has_older_copies(whole_view, node, is_whole=all(readable.values()))
        for number, view in lost_views(devices).items():
            if view.is_renewable or (number == node and not repaired):  # a disk that always hangs must be replaceable
                return f"it may have the only good copy of a file; node {number}: {view.cause}"
        for (label, name), is_whole in readable.items():
            if is_whole and not remaining.get((label, name)):
                if label.startswith(kept.PREFIX):
                    return f"it has the only good copy of the snapshot {shown(label)}; save its files, and delete it"
                return f"it has the only good copy of {shown(label + b'/' + name)}"
        if has_older_copies:
            return HAS_OLDER_COPIES
        masters = {number for number in others if number < connection.engine.control.setup.masters}
        return "" if masters <= self._quorum_without(node, masters) else "the other nodes did not stay in sync"

    def _quorum_without(self, node: int, were_in_sync: Collection[int]) -> set[int]:
        """Return the other nodes that are in sync, or none if they are no majority of the masters.

        were_in_sync: nodes that other threads' writes may have left behind just now. They catch up within this turn.
        """
        self._connection.open_session()
        engine = self._connection.engine
        if {*were_in_sync} - {node, *self._in_sync()}:
            for _ in engine.runner.rounds():
                self._worked(engine)
            self._connection.nodes.settle()
            engine.failures.evict_failed_queues()
        in_sync = {*self._in_sync()}
        members = tuple(Member(takes_writes=number in in_sync) for number in range(len(self._reports)))
        return in_sync - {node} if may_go_on_without(members, engine.control.setup.masters, node) else set()

    def _require_own_medium(self, node: int) -> None:
        """Refuse to empty a disk that belongs to another node, unless it is only a copy."""
        devices, found, _ = self._connection.nodes.members()
        if found[node] is None and (device := devices[node]) is not None:
            with suppress(BadVolumeError, DeviceError):
                header = at_once(generations(device)).newest
                is_ours = any(other and other.newest.clid == header.clid for other in found)
                if is_ours and header.slot != node and header.slot < len(found) and found[header.slot] is None:
                    raise StoreError(f"the image of node {node} is that of node {header.slot}; give it back its name")

    def replace(self, node: int, size: int | None) -> None:
        """Give a node a new disk. It is empty, unless a quorum needs the node's vote and the node can keep that."""
        connection = self._connection
        try:
            self.swap(node, size)
        except (NoQuorumError, DamagedError, _NeededError) as error:
            found = connection.nodes.members().found[node]
            is_larger = size and found and size > found.newest.size
            if isinstance(error, NoQuorumError) and is_larger and node in connection.diagnosis.full_laggards():
                self._enlarge(node, deref(size))
            elif node in connection.nodes.unmountable_masters():
                try:
                    revive(connection, node, size)
                except RefusedError as why:
                    raise type(error)(f"node {node} cannot be replaced: no quorum, and no revival: {why}") from None
                try:
                    connection.open_session()
                except (NoQuorumError, DamagedError) as other:
                    raise type(other)(f"node {node} is revived, but the store needs more: {other}") from None
            else:
                raise

    def _enlarge(self, node: int, size: int) -> None:
        connection = self._connection
        connection.nodes.unmount()
        try:
            volume = at_once(open_volume(deref(connection.devices[node]), confirmed_tid=connection.confirmed_tid()))
            connection.media.enlarge(node, size, volume)
        except (BadVolumeError, DeviceError) as error:
            raise StoreError(f"node {node} cannot be copied to a larger image: {error}") from None
        connection.nodes.reopen([node])
        connection.nodes.retry()

    @contracts.ensure(lambda self, node: node not in self._in_sync(), "the new medium has no vote yet")
    def swap(self, node: int, size: int | None) -> None:
        """Give a node an empty disk, once the others hold all its data. Raises StoreError, UnavailableError."""
        connection = self._connection
        if not 0 <= node < len(connection.devices):
            raise StoreError(f"there is no node {node}")
        self._require_own_medium(node)
        try:
            self._check_size(size)
            require_same_history(connection, node)
            present = tuple(Member(takes_writes=device is not None) for device in connection.devices)
            if not may_go_on_without(present, connection.engine.control.setup.masters, node):
                raise _NeededError(f"node {node} cannot be replaced, the others need it: no quorum without it")
            if need := self._need_for(node):
                self._scrub_from(node)
                need = self._need_for(node, [report.node for report in self.resync() if report.in_step])
        except (DamagedError, NoQuorumError) as error:
            raise type(error)(f"node {node} cannot be replaced: {error}") from None
        if need:
            raise StoreError(f"node {node} cannot be replaced, the others need it: {need}")
        self._merge_for_the_last_time(node)  # it keeps the turn, so no soft write can follow
        in_sync = self._in_sync()
        is_filled = node in in_sync or not is_left_out(connection, node)
        if is_filled and not self._may_need_old_images(node):
            connection.media.retire(node)  # an earlier replacement has filled the image, which now takes their place
        peers = [connection.engine.failures.root(number).volume.header for number in in_sync if number != node]
        connection.nodes.unmount()
        connection.media.swap(node, peers[0].size if size is None else size, peers[0])
        connection.media.note(notes.UNREADABLE, {}, [node])
        connection.nodes.reopen([node])
        connection.nodes.retry()

    def _may_need_old_images(self, node: int) -> bool:
        """Return whether the store has lost a file that an old image may have. Only local ones can be compared."""
        if all(self._readable.values()):
            return False
        with self._connection.media.old_devices() as devices:
            for device in devices:
                with suppress(DamagedError):
                    volumes = readable_volume(device, node, NOTHING_CONFIRMED)
                    files = View(volumes, None, check_deadline).readable() if volumes else {}
                    if any(is_whole and not self._readable.get(file) for file, is_whole in files.items()):
                        return True
        return self._connection.nodes.is_remote(node)

    def _check_size(self, size: int | None) -> None:
        if size is not None and (size % MAX_BLOCK_BYTES or size > MAX_VOLUME_BYTES):
            raise StoreError(f"the size of an image is a multiple of {MAX_BLOCK_BYTES} bytes, up to {MAX_VOLUME_BYTES}")
        view = self._connection.view()
        if size is None:
            return
        current = holders_of(self._connection, view).values()
        if size <= (used_bytes := min(volume.header.size - volume.freemap.free_bytes for volume in current)):
            raise StoreError(f"the size is too small: the files, snapshots and tables take {used_bytes} bytes")
