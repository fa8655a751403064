"""The rules that look at the store as its operator does, from a further process.

Each rule runs the store's own code in the simulation, and checks the output against the simulated disks or the model.
``checks.reports`` has the comparisons for status and fsck. *Rescue* reads the files of a single node, without a quorum.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import hammer2_cluster
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import ClusterError, NoSpaceError, StoreError
from hammer2_cluster.storage.device.frozen_queue import lost_views
from hammer2_cluster.storage.files.fsck import problems_of
from hammer2_cluster.store.api.monitoring.health import Status
from hammer2_cluster.store.api.opening import inspected
from hammer2_cluster.store.api.storage.directory import Directory
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.checks.answers import is_refused
from hammer2_proofs.store.stateful.rules.reads import Read
from hammer2_proofs.store.stateful.rules.tampering import Tampering
from hammer2_proofs.store.stateful.simulator.contents import SOFT
from hammer2_proofs.store.stateful.simulator.history import FaultKind
from hammer2_proofs.store.stateful.simulator.thresholds import MAX_VIEWS
from hammer2_proofs.store.stateful.simulator.world import Call

_COMMAND_TIMEOUT: Final = 3.0


class Inspection(Tampering):
    """Status, fsck, rescue, and reads of a store that is opened read-only."""

    def status(self, client: int = 0, is_open: bool = False) -> None:
        """Compare the status of a client's directory, or with ``is_open`` that of its cluster, with the disks."""
        if is_open:
            self.world.call(self._client(client), lambda call, cluster: self._checked_status(call, cluster.status))
        else:
            self._status(client)

    def _status(self, client: int) -> Status | None:
        """Return the status that a monitor on a client's machine sees, or None if the power fails."""
        look = partial(hammer2_cluster.status, self.site.directory(self._client(client)))
        return self.world.command(self._client(client), lambda call: self._checked_status(call, look))

    def _checked_status(self, call: Call, look: Callable[[], Status]) -> Status | None:
        try:
            status = look()
        except StoreError as error:
            require(not self.checks.answers.must_succeed(call), f"status has failed beside a healthy majority: {error}")
            return None
        self.checks.reports.check_status(call, status)
        return status

    def status_between_puts(self, client: int = 0) -> None:
        """Ask another client for the status between two puts. If these agree, the status agrees with them."""
        world = self.world
        history = self.history
        world.end_calls()
        began = world.now
        first = self._request(client, self._new_change("put", "cc", 8))
        has_met_all_faults = self._have_all_faults_struck(client)  # a client notes a later failure in its next call
        world.wait(0.1)
        status = self._status(client + 1)
        second = self._request(client, self._new_change("put", "cc", 8))
        is_plain = all(episode.trouble in (FaultKind.WRITES, FaultKind.ABSENCE) for episode in history.since(began))
        has_room = all(disk.version.has_room_for(world.newest_version(), 0) for disk in world.disks())
        can_be_known = has_met_all_faults and is_plain and has_room and not history.worn
        if can_be_known and status and first and second:
            # An outcome of None means that the put was acknowledged.
            works = first == [None]
            if works == (second == [None]) and not any(isinstance(error, NoSpaceError) for error in first + second):
                require(status.writable == works, f"puts {'work' if works else 'fail'}, but {status}")

    def _have_all_faults_struck(self, client: int) -> bool:
        """Return whether every fault of a disk is a lasting one that has struck. Status cannot know of others."""
        struck = self.history.impaired_nodes(self._client(client), self.world.now)
        faults = [(n, fault) for n in self.world.nodes for fault in self.site.drive(n).faults]
        is_lasting = all(n in struck and fault.times > 1 and not fault.after for n, fault in faults)
        return is_lasting and not (self.site.drives.fuse or self.aims.waiting)

    def command(self, client: int, name: str, file: str = "aa", node: int = 0) -> None:
        """Run "fsck", "get" of a file, or "rescue" of a node as a further process."""
        c = self._client(client)
        if len(self.site.served) < len(self.world.nodes):  # the client has locked its images
            self._close_client(0)
        if name == "get":
            read = Read("get", "", file)
            self.world.command(c, partial(self._get, read), self._new_read(read))
        else:
            self.world.command(c, self._fsck if name == "fsck" else partial(self._rescue, self._node(node)))
        self.site.start_clients()

    def _get(self, read: Read, call: Call) -> None:
        call.timeout = _COMMAND_TIMEOUT
        with hammer2_cluster.open(self.site.directory(call.client), read_only=True, timeout=call.timeout) as cluster:
            self._answer(read, call, cluster)
            require(is_refused(lambda: cluster.put("aa", b"")), "a cluster that is read-only takes a put")

    def _fsck(self, call: Call) -> None:
        problems: dict[int, Sequence[object]] = {}
        try:
            with inspected(Directory(self.site.directory(call.client), must_write=False)) as members:
                for n, device in enumerate(members.devices):
                    is_read = device is not None and not members.trouble[n]
                    problems[n] = (
                        at_once(problems_of(device, members.confirmed_tid))
                        if device and is_read
                        else members.trouble[n:][:1]
                    )
                if MAX_VIEWS in self.world.thresholds:  # other clients may have taken them
                    for n, view in lost_views(members.devices).items():
                        if view.is_renewable:
                            del problems[n]
        except ClusterError as error:
            require(self.history.since(call.began), f"fsck has failed without a fault: {error}")
        else:
            self.checks.reports.check_fsck(call, problems)

    def _rescue(self, n: int, call: Call) -> None:
        """Read one node alone, which must give exactly the files of its disk, also those in recovered snapshots."""
        version = call.disks[n].version
        answers = {}
        path = self.site.directory(call.client) / f"{n}.{'node' if n in self.site.served else 'img'}"
        reads = [Read("snapshots"), Read("names"), *(Read("get", *key) for key in version.seen.files if key[1])]
        with suppress(ClusterError), hammer2_cluster.rescue(path) as reader:
            for read in reads:
                answers[read] = read.perform(reader)
        if n in self.checks.reports.still_disks(call) and version.tid and not version.damaged:
            contents = {key: data or b"" for key, data in version.seen.files.items()}
            for root in version.recovered.values():  # rescue lists their files too
                for inode in root.files():
                    if not inode.name.startswith(SOFT):
                        contents.setdefault(("", inode.name), b"")
            for read in reads:
                is_right = read.fits(answers.get(read), lambda *_: False, contents)
                require(is_right, f"rescue of node {n} gives {read.describe(answers.get(read))}")
