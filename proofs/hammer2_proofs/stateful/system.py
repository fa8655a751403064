"""The store under test. Each public method is a rule: it acts on the shipped code, and checks the result."""

import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from hammer2_cluster.api import opening
from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.directory import Directory
from hammer2_cluster.api.errors import ClusterError
from hammer2_cluster.api.health import Status
from hammer2_cluster.api.opening import inspected, rescue
from hammer2_cluster.api.reader import Reader
from hammer2_cluster.api.repair import NodeReport
from hammer2_cluster.device.device import DeviceError
from hammer2_cluster.filesystem.fsck import problems_of
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.volume_header import BadVolumeError
from hammer2_proofs.stateful.contents import Seen, alone, data_of, is_full, read_all, shares_blocks, tid_of, versions
from hammer2_proofs.stateful.deployment import LONGEST_SECONDS
from hammer2_proofs.stateful.drives import SIZE
from hammer2_proofs.stateful.faults import Faults
from hammer2_proofs.stateful.model import require

HEALING_SECONDS: Final = 120
"""Once the faults have ended, the store heals itself within this virtual time."""


class System(Faults):
    """A store in the simulation, beside its model. Node and client numbers wrap around."""

    def command(self, client: int, name: str) -> None:
        """Run "fsck", "list" or "rescue" as a further process. Faults of one node are blamed on no other."""
        site, c = self.site, client % self.site.client_count
        is_sound = not (self._rotted or self._has_network_faults() or self._is_disturbed or self._replaced)

        def fsck() -> None:
            with inspected(Directory(site.directory(c), must_write=False)) as members:
                for n, device in enumerate(members.devices):
                    if device is not None and not members.trouble[n]:
                        problems = at_once(problems_of(device, members.confirmed_tid))
                        is_blamed = problems and is_sound and n in self._sound() and not self._is_disturbed
                        require(not is_blamed, f"fsck blames the sound node {n}: {problems}")

        def look_at(reader: Reader) -> None:
            with reader:
                for label in (None, *reader.snapshots()):
                    for file in reader.names(snapshot=label)[-2:]:
                        data = reader.get(file, snapshot=label)
                        is_whole = data == data_of(int(data[1:7]), len(data)) if data else True
                        require(is_whole, f"{file} is no file that was ever put")
                        reader.size(file, snapshot=label)

        def perform() -> None:
            with suppress(ClusterError, BadVolumeError, DeviceError):
                if name == "fsck":
                    fsck()
                elif not self._has_edited:
                    first = site.directory(c) / ("0.node" if 0 in site.served else "0.img")
                    look_at(rescue(first) if name == "rescue" else opening.open(site.directory(c), read_only=True))

        if len(site.served) < len(self._nodes):  # the client has locked its images
            self._close_client(0)
        site.perform(perform, c)
        site.start_clients()
        self._pass(0)

    def resync(self, client: int = 0, wait: float = math.inf) -> None:
        """Call resync. Every node that it calls in sync passes fsck and holds everything (C90)."""
        self._repair(client, Cluster.resync, wait)

    def replace(self, node: int, client: int = 0, wait: float = math.inf) -> None:
        """Call replace. It empties no other node, and destroys no last good copy that it can read."""
        if self._is_replacing:
            self._end_calls()
        n = node % len(self._nodes)
        self._backups.pop(n, None)
        self._replaced.add(n)
        self._has_lost_media = True
        self._note_losses()
        doomed, others = {*self._doomed}, {m: self.site.drive(m) for m in self._nodes if m != n}
        is_readable = n in self._sound() and self._must_work() and not self._calls
        self._repair(client, lambda cluster: cluster.replace(n), wait)
        self._is_replacing = bool(self._calls)
        self._note_losses()
        for m, drive in others.items():
            require(self.site.drive(m) is drive, f"node {m} was emptied in place of node {n}")
        for marker in sorted(self._doomed - doomed) if is_readable and not self._calls else ():
            is_needed = all(any(data.startswith(marker) for data in it.values()) for it in self._model.possible())
            require(not is_needed, f"replace has destroyed the last good copy of {marker!r}")

    _is_replacing = False

    def delete_image(self, node: int, client: int, writes: bool) -> None:
        """Delete an image that is in use, perhaps put a file, and call replace. A healthy store gets a new image."""
        self._end_calls()
        site, n = self.site, node % len(self._nodes)
        has_lost_data = self._rotted or self._replaced or self._has_lost_media
        is_healthy = self._must_work() and len(self._sound()) == len(self._nodes) and not has_lost_data
        can_spare = self._masters - (n < self._masters) >= self._majority and not site.old_nodes
        must_succeed, old = is_healthy and can_spare and site.drives.fuse is None, site.drive(n)
        if n not in site.gone and self._disturb():
            with site.without_image(n):
                if writes:
                    self.change("put", "cc", 8, client)
                self.replace(n, client)
            require(site.drive(n) is not old or not must_succeed, f"node {n} got no image for its deleted one")
            site.start_nodes()

    def _repair(self, client: int, repair: Callable[[Cluster], list[NodeReport]], wait: float) -> list[NodeReport]:
        reports: list[NodeReport] = []
        is_alone = wait > LONGEST_SECONDS and not self._calls and not self._clients_are_busy()
        self._is_disturbed |= wait < LONGEST_SECONDS

        def perform(_: Connection, cluster: Cluster) -> None:
            with suppress(ClusterError):
                reports.extend(repair(cluster))
                self._is_restored = False
                self._check_reports(reports, is_alone)

        self._call(client, perform, None, wait)
        return reports

    def _clients_are_busy(self) -> bool:
        return self._clients is not None and self._is_disturbed

    def _check_reports(self, reports: list[NodeReport], is_alone: bool) -> None:
        for n in (it.node for it in reports if it.in_step and is_alone):
            disk = self._disk(n)
            require(not (problems := at_once(problems_of(disk))), f"node {n} is called in sync and has {problems}")
            self._observe(alone(disk), set())
            require(
                self._rotted or self._worn or self._has_edited or shares_blocks(disk), f"node {n} holds a file twice"
            )

    def _observe(self, seen: Seen, may_be_damaged: set[bytes]) -> None:
        self._model.observed(partial(seen.matches, may_be_damaged.__contains__), seen)

    def finish(self) -> None:
        """End all faults. The store must then become healthy, with all acknowledged data on every node (C80, C97)."""
        if self._clients is not None and self._is_disturbed:
            self.unlock()
        for client in reversed(range(self.site.client_count)):
            self.read(client)
        self.recover()
        self._end_calls()
        self._note_losses()
        for n in {*self._nodes} - self._replaced:
            require(self.site.drive(n) is self._first_drives[n], f"node {n} was emptied, and never meant")
        if len(self._nodes) > 1 and not (self._doomed or self._worn):
            self._await_health()
        self.heal()
        reports = self._resync_everything()
        require(reports and all(it.in_step for it in reports), f"resync failed: {[it.why for it in reports]}")
        require(len({versions(self._disk(n)) for n in self._nodes}) == 1, "nodes in sync differ in their files")
        self._pass(0.1)
        for client in range(1 if self.site.old_nodes else self.site.client_count):  # protocol 1 shares no faults
            if not self._is_well(self._status(client)):
                self._pass(1)  # status takes no lock, so it may have seen a healer's commit halfway
                require(self._is_well(status := self._status(client)), f"unhealthy after resync: {status}")

    @property
    def _low_space(self) -> int:
        """With less free space, a node may be unable to hold its old version beside the copy of the new one."""
        return self._size * 2 // 3 if self._size > SIZE else self._size // 4

    def _is_well(self, status: Status | None) -> bool:
        """Return whether no node has a problem, except one that is up to date and has no room for a file."""
        if status is None:
            return False
        newest = max(it.tid or 0 for it in status.nodes)
        return all(not it.problem or (it.tid == newest and is_full(self._disk(it.node))) for it in status.nodes)

    def _await_health(self) -> None:
        """Require that the open clusters heal the store by themselves, or else ``resync --watch`` does."""
        if not self.site.auto_resync:
            self.site.start_watcher()
        end, pause = self.site.scheduler.now + HEALING_SECONDS, 0.1
        while not self._is_well(status := self._status(0)):
            if status and any(it.tid and it.free < self._low_space for it in status.nodes):
                return
            require(self.site.scheduler.now < end, f"not healed {HEALING_SECONDS} s after the last fault: {status}")
            self._pass(pause := min(pause + 2.5, 10))

    def _resync_everything(self) -> list[NodeReport]:
        """Act as an operator: resync, replace a node that cannot be opened, and remove the files that are lost."""
        newest = max(tid_of(self._disk(n)) for n in self._nodes)
        reports = self._repair(0, Cluster.resync, math.inf)
        for n in [n for n in self._worn if reports and not reports[n].in_step]:
            if n in self.site.served and not self.site.is_up(n):  # it refuses to serve its image
                self.site.reformat(n)
            else:
                self.replace(n)
            self.restart()
            reports = self._repair(0, Cluster.resync, math.inf)
        found: list[Seen] = []

        def look(_: Connection, cluster: Cluster) -> None:
            found.append(cluster._read(None, read_all))  # noqa: SLF001 - the API reads one file at a time

        self._call(0, look)
        self._observe(found[0], self._doomed)
        if lost := {(label, "" if label else name) for (label, name), data in found[0].files.items() if data is None}:
            require(all(tid_of(self._disk(n)) >= newest for n in self._nodes), "a lost file blocks the resync")
            for label, name in sorted(lost):
                self.change("delete_snapshot" if label else "remove", label or name)
            reports = self._repair(0, Cluster.resync, math.inf)
        return reports
