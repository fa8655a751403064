"""The rules that break disks, links, clocks and processes."""

import math
from contextlib import closing, suppress
from functools import partial
from itertools import count
from typing import Final

from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection, peek
from hammer2_cluster.api.errors import DivergedError, NoQuorumError, NoSpaceError
from hammer2_cluster.api.media import Devices
from hammer2_cluster.device.faults import Fault, Kind
from hammer2_cluster.device.memory import MemoryDevice
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.layout import NODE_OFFSET, RESERVED_BYTES, UNIT_BYTES
from hammer2_cluster.store.lineage import read_receipt
from hammer2_cluster.store.volume_header import NOTHING_CONFIRMED
from hammer2_proofs.stateful.contents import MARKER_BYTES, alone, read_all, tid_of
from hammer2_proofs.stateful.drives import SIZE
from hammer2_proofs.stateful.model import require
from hammer2_proofs.stateful.operations import Operations

_FAULTS: Final = {"write": Kind.WRITE_ERROR, "full": Kind.FULL, "read": Kind.READ_ERROR, "flip": Kind.CORRUPTION}
_ZONES: Final = {"header": (0, NODE_OFFSET), "reserved": (NODE_OFFSET, RESERVED_BYTES), "tree": (RESERVED_BYTES, SIZE)}
"""The reserved part holds the freemap, the promise and the receipt."""


def _with_rot(zone: str, which: int, content: bytes) -> bytes:
    """Flip a bit in one of the zone's units that are in use, apart from the bulk of large files."""
    units = [at for at in range(*_ZONES[zone], UNIT_BYTES) if 0 < content.count(0, at, at + UNIT_BYTES) < UNIT_BYTES]
    at = units[which % len(units)] + which % 16
    return content[:at] + bytes([content[at] ^ 1]) + content[at + 1 :]


class Faults(Operations):
    """None of these rules acts while a restored disk awaits a commit."""

    def _disturb(self) -> bool:
        """Excuse refusals until the next restart, and return whether a fault may be injected."""
        self._is_disturbed |= not self._is_restored
        return not self._is_restored

    # ---- disks

    def fail(self, node: int, how: str, after: int = 0) -> None:
        """Make a node go away ("gone"), or fail each "read" or "write", or be "full", after so many more calls."""
        if self._is_restored:
            return
        if how == "gone":
            self.site.cut_power()
            if self.site.served or len(self.site.gone) + 1 < len(self._nodes):  # an empty directory is no store
                self.site.set_gone(node % len(self._nodes), True)
            self.restart()
        else:
            self.site.drive(node % len(self._nodes)).faults.append(Fault(_FAULTS[how], after=after))

    def glitch(self, node: int, how: str, after: int = 0) -> None:
        """Make a single call fail as in ``fail``, or "flip" a bit of one read."""
        if not self._is_restored:
            self.site.drive(node % len(self._nodes)).faults.append(Fault(_FAULTS[how], times=1, after=after))

    def slow_disk(self, node: int, seconds: float, hangs: bool = False) -> None:
        """Make each sync of a disk take so long, or let all its calls hang for that long once."""
        if self._disturb():
            drive = self.site.drive(node % len(self._nodes))
            if hangs:
                drive.hangs_until = self.site.scheduler.now + seconds
            else:
                drive.sync_seconds = seconds

    def squeeze(self, node: int) -> None:
        """Leave room for a single write in the open clients' queues for a node, as if it lagged far behind."""
        if self._disturb():
            for connection, _ in filter(None, (it.opened for it in self.site.clients.values())):
                if queue := connection.nodes.queues.get(node % len(self._nodes)):
                    self._squeezed.setdefault(queue, queue.limit)
                    queue.limit = UNIT_BYTES

    def cut_power(self, after: int, kills: bool = False) -> None:
        """Cut all power after so many more writes and syncs. With ``kills``, a client that writes only dies."""
        if not self._is_restored:
            self.site.drives.fuse, self._fuse_kills = after, kills

    def restart(self) -> None:
        """Cut the power of all machines now, and start them again."""
        self._restart()

    # ---- processes

    def crash(self, node: int, how: str = "power", seconds: float = 0) -> None:
        """Restart a served node after so long: "kill" it, cut its "power", or change its "protocol" version."""
        if (n := node % len(self._nodes)) in self.site.served and self._disturb():
            self.site.stop_node(n, loses_power=how == "power")
            if how == "protocol":
                self.site.old_nodes.symmetric_difference_update({n})
            self._pass(seconds)
            self.site.start_nodes()

    def restart_nodes(self, loses_power: bool) -> None:
        """Restart all served nodes, while the clients keep running."""
        if self.site.served and self._disturb():
            for n in self.site.served:
                self.site.stop_node(n, loses_power=loses_power)
            self.site.start_nodes()

    def away(self, node: int) -> None:
        """Switch a served node off or on, or plug a local disk in again, while the clients keep running."""
        n = node % len(self._nodes)
        if (n in self.site.served or n in self.site.gone) and self._disturb():
            self.site.set_gone(n, n not in self.site.gone)
            self.site.start_nodes()

    def reopen(self, client: int, kill: bool) -> None:
        """Let a client close the store, or kill it, and start it again."""
        c = client % self.site.client_count
        if self._disturb():
            (self.site.kill_client if kill else self._close_client)(c)
            self.site.start_clients()

    def _close_client(self, c: int) -> None:
        self._end_calls()
        self._call(c, lambda _, cluster: cluster.close())
        self.site.kill_client(c)

    def pause(self, which: int, is_node: bool, seconds: float) -> None:
        """Stop a node's or a client's process for a time, which may be longer than a lease."""
        processes = [*self.site.nodes.values()] if is_node else [it.process for it in self.site.clients.values()]
        if processes and self._disturb():
            processes[which % len(processes)].pause(seconds)

    def stall(self, client: int, after: int, seconds: float) -> None:
        """Pause a client once it has sent so many more requests, which is in the middle of an operation."""
        process, sent = self.site.clients[client % self.site.client_count].process, count()

        def on_send(sender: object) -> None:
            if sender is process and next(sent) == after:
                process.pause(seconds)

        if self.site.served and self._disturb():
            self.site.network.on_send = on_send

    def skew(self, which: int, rate: float) -> None:
        """Let the clock of a process run at another rate. The wall clocks disagree anyway."""
        processes = [*self.site.nodes.values(), *(it.process for it in self.site.clients.values())]
        if self._disturb():
            processes[which % len(processes)].set_rate(rate)

    # ---- the network

    def link(self, client: int, nodes: int, how: str) -> None:
        """Set a client's links to the nodes whose bits are set: they drop "requests" or "replies", are "lossy",
        "slow", or "fine".
        """  # noqa: D205 - one sentence
        if self.site.served and self._disturb():
            for n in (n for n in self.site.served if nodes >> n & 1):
                route = self.site.network.routes[client % self.site.client_count, n]
                route.drops_requests, route.drops_replies = how == "requests", how == "replies"
                route.fault_rate, route.bytes_per_second = 0.1 * (how == "lossy"), 1e5 if how == "slow" else math.inf

    def echo(self, client: int) -> None:
        """Deliver each of a client's requests once more, behind later ones. That excuses no refusal."""
        for n in self.site.served:
            self.site.network.routes[client % self.site.client_count, n].echoes = True

    def swap(self, one: int, other: int) -> None:
        """Restart two served nodes at each other's addresses."""
        site = self.site
        if site.served and self._disturb():
            a, b = (site.served[it % len(site.served)] for it in (one, other))
            for n in (a, b):
                site.stop_node(n, loses_power=False)
            site.ports[a], site.ports[b] = site.ports[b], site.ports[a]
            site.start_nodes()

    def attach(self) -> None:
        """Tell the running clients the nodes' present addresses."""
        if self.site.served and self._disturb():
            self.site.attach()
            self._pass(0)

    # ---- tampering

    def rot(self, name: str, nodes: int) -> None:
        """Damage a live file on the disks whose bits are set in ``nodes``."""
        self.site.cut_power()
        for marker in sorted({it["", name][:MARKER_BYTES] for it in self._model.possible() if ("", name) in it}):
            self._rotted.add(marker)
            for n in (n for n in self._nodes if nodes >> n & 1):
                self.site.drive(n).tamper(partial(_replaced, marker))
        self._note_losses()
        self.restart()

    def rot_block(self, node: int, zone: str, which: int) -> None:
        """Damage any block of a "header", the "reserved" area or the "tree", on one of three or more equal masters."""
        self.site.cut_power()
        tids = {tid_of(self._disk(n)) for n in self._nodes}
        if self._masters >= 3 and len(tids) == 1 and not (self._is_restored or self._rotted):
            self._worn.add(n := min(self._worn, default=node % len(self._nodes)))
            self._backups.clear()
            self.site.drive(n).tamper(partial(_with_rot, zone, which))
        self.restart()

    def back_up(self, node: int) -> None:
        """Copy a disk's image."""
        if not self._worn:
            self._backups[node % len(self._nodes)] = self.site.drive(node % len(self._nodes)).stable()

    def restore(self, node: int) -> None:
        """Put a disk's backup in its place, while all nodes are present and another master is up to date."""
        self.heal()
        self.site.cut_power()
        n, tids = node % len(self._nodes), [tid_of(self._disk(n)) for n in self._nodes]
        witnesses = [m for m in range(self._masters) if m != n and tids[m] == max(tids)]
        if n in self._backups and witnesses and all(tids) and tid_of(MemoryDevice(self._size, self._backups[n])):
            self._check_fork(n, witnesses)
            self.site.drive(n).tamper(lambda _: self._backups[n])
            self._is_restored = self._has_lost_media = True
            self._note_losses()
        self.restart()

    def _check_fork(self, n: int, witnesses: list[int]) -> None:
        """On copies: write without the up-to-date masters after a restore. On their return, refuse or lose nothing."""
        disks = [
            MemoryDevice(self._size, self._backups[m] if m == n else self.site.drive(m).stable()) for m in self._nodes
        ]
        witness = disks[witnesses[0]]
        receipt, before = at_once(read_receipt(peek(witness, NOTHING_CONFIRMED))), alone(witness).files
        if receipt is None or receipt.tid != tid_of(witness) or not receipt.nodes >> witnesses[0] & 1 or self._rotted:
            return
        with suppress(NoQuorumError, NoSpaceError, DivergedError):
            with Cluster(Connection(Devices([None if m in witnesses else it for m, it in enumerate(disks)]))) as fork:
                fork.put("fork", b"")
            with closing(Connection(Devices(disks))) as whole:
                require(read_all(whole.view()).files == before | {("", "fork"): b""}, "two histories went unnoticed")

    # ---- the end of faults

    def recover(self) -> None:
        """End all faults of disks, links, clocks and processes, while the clients keep running."""
        site = self.site
        site.drives.fuse = None
        site.network.routes.clear()
        site.network.on_send = lambda _: None
        while self._squeezed:
            queue, limit = self._squeezed.popitem()
            queue.limit = limit
        for drive in site.drives.all():
            self._has_had_read_faults |= any(it.kind in (Kind.READ_ERROR, Kind.CORRUPTION) for it in drive.faults)
            drive.faults.clear()
            drive.sync_seconds = drive.hangs_until = 0
        for process in (*site.nodes.values(), *(it.process for it in site.clients.values())):
            process.pause(0)
            process.set_rate(1)
        for n in sorted(site.gone):
            site.set_gone(n, False)
        self._is_disturbed = True
        site.start_nodes()
        if not site.is_attached:
            site.attach()

    def heal(self) -> None:
        """End all faults, and restart."""
        self.site.cut_power()
        self.recover()
        self.restart()


def _replaced(marker: bytes, content: bytes) -> bytes:
    return content.replace(marker, b"#" + marker[1:])
