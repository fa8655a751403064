"""The promise of ``status``, warnings, ``fsck`` and ``resync``: they report every fault of the disks, and no other.

The simulation knows the true content of every disk, so it can check both that a report names each fault and that it
blames no healthy node. A report about a disk that changed during the call, or that the client could not read, may
rightly differ from that content. Most conditions below exclude such cases.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from hammer2_cluster.store.api.maintenance.repair import NodeReport
from hammer2_cluster.store.api.monitoring.health import Status
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.simulator.audit import Disk, newest_on
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.thresholds import QUEUE_BYTES
from hammer2_proofs.store.stateful.simulator.world import Call, World

PROMISE: Final = Promise("status, warnings, fsck and resync report every fault of the disks, and no other")
_ROOMY_BYTES: Final = 5 << 16


class Reports:
    """Compares reports with the disks, as far as those have not changed during the call."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Check the reports in a world."""
        self._world: Final = world
        self._history: Final = history
        world.events.replaced.listeners.append(self._replaced)

    def _replaced(self, n: int) -> None:
        PROMISE.require(n in self._history.to_replace, f"node {n} was emptied, and never meant")

    def still_disks(self, call: Call) -> dict[int, Disk]:
        """Return the disks that a call could read without faults, or none if any disk has changed meanwhile."""
        world = self._world
        history = self._history
        drives = [world.site.drive(n) for n in world.nodes]
        is_still = all(drive.disk is disk for drive, disk in zip(drives, call.disks, strict=True))
        is_settled = not any(drive.has_unsynced_header or drive.disk.prepared for drive in drives)
        if not (is_still and is_settled) or history.is_client_impaired(call.client, call.began):
            return {}
        impaired = history.impaired_nodes(call.client, call.began)
        return {n: disk for n, disk in enumerate(call.disks) if n not in impaired}

    def check_status(self, call: Call, status: Status) -> None:
        """Compare a status with the disks."""
        world = self._world
        history = self._history
        absent = history.absent_nodes(call.began)
        disks = self.still_disks(call)
        for row in status.nodes:
            is_shown = row.problem or (row.node == world.soft_node and row.tid is None)  # being away is no problem
            PROMISE.require(
                is_shown or row.node not in absent, f"status misses that node {row.node} is absent: {status}"
            )
        if len({*world.masters} - absent) < world.majority:
            PROMISE.require(
                not (status.writable or status.readable), f"status finds a quorum without a majority: {status}"
            )
        newest = newest_on(call.disks[: len(world.masters)])
        reached = max((disk.tid for n, disk in disks.items() if n in world.masters), default=0)
        recovered = {label for disk in call.disks for label in disk.version.recovered}
        for n, disk in disks.items():
            row = status.nodes[n]
            version = disk.version
            PROMISE.require((row.tid or 0) == disk.tid, f"node {n} has tid {disk.tid}, and status says {row}")
            if not disk.problem:
                PROMISE.require(
                    row.free == version.free_bytes, f"node {n} has {version.free_bytes} free bytes, not {row}"
                )
            if disk.tid < reached or (disk.tid == newest.tid and version.missing_snapshots):
                PROMISE.require(row.problem, f"status misses that node {n} is behind: {status}")
            elif disk.tid == newest.tid == reached and n not in history.suspects and version.has_room_for(newest, 0):
                lacking = recovered - version.recovered.keys()  # one node makes them, and only a resync spreads them
                is_true = not row.problem or any(label in row.problem for label in lacking)
                PROMISE.require(is_true, f"status blames the healthy node {n}: {status}")
        writers = [n for n in disks.keys() & world.masters if n not in history.suspects and disks[n].tid]
        if sum(disks[n].version.has_room_for(newest, 0) for n in writers) >= world.majority and not history.restored:
            PROMISE.require(status.writable and status.readable, f"status misses a healthy majority: {status}")

    def check_warnings(self, call: Call, warnings: Mapping[int, str]) -> None:
        """After an acknowledged change, the warnings name the absent nodes, and no node of a store without faults."""
        history = self._history
        if call.is_alone:
            for n in {*history.nodes_absent_since_restart()} - {self._world.soft_node}:  # that one may be away
                PROMISE.require(n in warnings, f"a change has not warned of the absent node {n}, only of {warnings}")
            if self._is_untroubled(call) and len({disk.tid for disk in call.disks}) == 1:
                PROMISE.require(not warnings, f"a change warns of healthy nodes: {warnings}")

    def check_closed(self, call: Call, warnings: Mapping[int, str]) -> None:
        """A cluster that closes lets the nodes finish their writes, or warns of them."""
        if self._is_untroubled(call) and self._world.site.client_count == 1:
            for n in {*self._world.nodes} - warnings.keys():
                drive = self._world.site.drive(n)
                is_finished = not drive.has_unsynced_header and (not drive.disk.prepared or drive.disk is call.disks[n])
                PROMISE.require(is_finished, f"a closed cluster has left node {n} in the middle of a commit")

    def _is_untroubled(self, call: Call) -> bool:
        """Return whether nothing can have made a client leave a node out."""
        history = self._history
        newest = self._world.newest_version()
        has_room = all(disk.version.has_room_for(newest, _ROOMY_BYTES) for disk in call.disks)
        is_quick = not (call.is_slow or call.timeout or QUEUE_BYTES in self._world.thresholds)
        has_faults = history.has_had_faults or history.suspects or history.since(call.began)
        return has_room and is_quick and not has_faults

    def check_fsck(self, call: Call, problems: dict[int, Sequence[object]]) -> None:
        """Compare the problems that fsck has found on each node that it has read with the disks."""
        for n, disk in self.still_disks(call).items():
            if n in problems:
                found = [*map(str, problems[n])]
                PROMISE.require(
                    bool(found) == bool(disk.problem), f"fsck of node {n} finds {found}, not {disk.problem!r}"
                )

    def check_resync(self, call: Call, reports: list[NodeReport], *, had_to_succeed: bool) -> None:
        """Require that exactly the healthy nodes with the last version and all snapshots are called in sync."""
        world = self._world
        history = self._history
        if not call.is_alone or history.is_client_impaired(call.client, call.began):
            return
        impaired = history.nodes_in_doubt(call)
        newest = world.newest_version()
        for report in reports:
            n = report.node
            disk = world.disk(report.node)
            if report.in_step:
                version = disk.version
                PROMISE.require(not disk.problem, f"node {n} is called in sync, and {disk.problem}")
                PROMISE.require(not version.missing_snapshots, f"node {n} is called in sync, and lacks a snapshot")
                PROMISE.require(not version.checkpoint, f"node {n} is called in sync, and keeps a checkpoint")
                PROMISE.require(not version.stray_roots, f"node {n} is called in sync, and keeps a deleted snapshot")
                world.model.observed(version.seen.files.__eq__, f"{version.seen} on node {n}, which is called in sync")
                PROMISE.require(history.has_copied_files or version.shares_files, f"node {n} holds a file twice")
            elif had_to_succeed and not impaired:
                has_room = disk.version.has_room_for(newest)
                PROMISE.require(not has_room, f"resync has left node {n} behind: {report.why}")
