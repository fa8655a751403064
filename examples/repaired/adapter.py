r"""The plain port as a whole cluster, for the scenarios of ``conform`` and for ``check_implementation``.

    hammer2-cluster conform --profile strict \
        --accept one-client --accept no-concurrency --accept no-partition -- python adapter.py
    pytest adapter.py

All decisions are the port's. This file adds only what a filesystem would: it flushes each write, and it calls
``heal`` when it is asked to resync. All names share one block of 1,024 bytes. The port has one client and sends no
messages, so both checks must accept that they try no second client and no fault of a network.
"""

import json
import sys
from pathlib import Path
from typing import cast

sys.path.insert(0, str(Path(__file__).resolve().parent))
import port  # noqa: F401 - it finds the harness, and refuses another copy of the port than the one beside it

# isort: split
from hammer2_conform import Refused, Unknown, serve

import hammer2_cluster
from hammer2_plain import accessors, failures, healing, locking, lookups, writes
from hammer2_plain.structures import Below, Cluster, Pfs
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import ROOT, Disk, Entry, Place
from hammer2_proofs.theorem.nodes import Nodes
from hammer2_spec.vocabulary import INODE_BYTES, PfsType

GAPS = ("no-partition", "no-message-fault", "no-crash-in-call")
"""What ``check_implementation`` cannot try without ``use_faults``."""


def block_of(data: bytes) -> bytes:
    """Return a block that begins with the length of its data."""
    return (len(data).to_bytes(2) + data).ljust(INODE_BYTES, b"\0")


def data_of(block: bytes) -> bytes:
    """Return the data of such a block."""
    return block[2 : 2 + int.from_bytes(block[:2])]


class StoppingNodes(Nodes):
    """Nodes that stay down, at once or from their next flush or resync."""

    def __init__(self, roles: list[int]) -> None:
        super().__init__(roles, places=(Place(ROOT, 0),))
        self.down: set[int] = set()
        self.stops_at: dict[int, str] = {}
        for slot in self.slots:
            self.disks[slot] = Disk((1, 1), (Entry(block_of(b""), 1),))
            self.remount(slot)
        self.begin_step()

    def block_of(self, content: bytes) -> bytes:
        """Keep whole blocks, where the theorem keeps two bytes of each."""
        return content

    def content_of(self, block: bytes) -> bytes:
        """Do the same in the other direction."""
        return block

    def happens(self, _fault: Fault, slot: int) -> bool:
        """Let a node that is down fail in every call."""
        return slot in self.down

    def stop(self, slot: int) -> None:
        """Take a node down."""
        self.down.add(slot)
        self.disconnect(slot)

    def sync(self, slot: int, tid: int) -> int:
        """Flush a node, unless it stops here."""
        if self.stops_at.get(slot) == "flush" and self.changed_directories(slot):
            self.stop(slot)
        return super().sync(slot, tid)

    def copy(self, source: int, slot: int) -> int:
        """Copy to a node, unless it stops here."""
        if self.stops_at.get(slot) == "resync":
            self.stop(slot)
        return super().copy(source, slot)


class Store:
    """One client and its nodes, with the methods of ``hammer2_conform.Cluster``."""

    def __init__(self, roles: list[str], nmasters: int) -> None:
        self.nodes = StoppingNodes([PfsType[role.upper()] for role in roles])
        self.below = cast("Below", self.nodes)  # it has only the calls that a lookup and a write need
        self.pfs = self.nodes.pfs
        self.pfs.nmasters = nmasters

    def _lock(self) -> Cluster:
        self.nodes.begin_step()
        root = lookups.lookup_init(self.below, self.nodes.inodes[ROOT], flags=0)
        if root is None:
            raise Refused
        file, _ = lookups.lookup(self.below, root, key_next=0, key_beg=0, key_end=0, flags=0)
        lookups.lookup_done(self.below, root)
        if file is None:
            raise Refused
        if file.error:
            locking.unlock(self.below, file)
            raise Refused
        return file

    def read(self) -> bytes:
        """Return the data of the file."""
        file = self._lock()
        data = data_of(bytes(accessors.rdata(file) or b""))
        locking.unlock(self.below, file)
        return data

    def write(self, data: bytes) -> None:
        """Replace the data of the file, without a flush."""
        file = self._lock()
        error = writes.modify(self.below, file, flags=0)
        if not error and (block := accessors.wdata(file)) is not None:
            block[:] = block_of(data)
            error = writes.modsync(self.below, file)
        locking.unlock(self.below, file)
        if error:
            raise RuntimeError("a write has failed, although its lock had a quorum and no node has stopped since")

    def get(self, name: str) -> str | None:
        """Return the content under a name."""
        names: dict[str, str | None] = json.loads(self.read() or "{}")
        return names.get(name)

    def put(self, name: str, content: str | None) -> None:
        """Write and flush."""
        self.write(json.dumps(json.loads(self.read() or "{}") | {name: content}).encode())
        if failures.flush(self.nodes, self.pfs):
            raise Unknown

    def remove(self, name: str) -> None:
        """Remove a name."""
        self.put(name, None)

    def fail(self, node: int, at: str = "now") -> None:
        """Stop a node, now or at its next flush or resync."""
        if at == "now":
            self.nodes.stop(node)
        else:
            self.nodes.stops_at[node] = at

    crash = fail

    def reconnect(self, node: int) -> None:
        """Let a node answer again. It stays marked until its resync."""
        self.nodes.down.discard(node)
        self.nodes.stops_at.pop(node, None)

    def restart(self) -> int:
        """Forget the client's memory, and return the result of the mount."""
        vars(self.pfs).update(vars(Pfs(self.pfs.types, self.pfs.nmasters)))
        return failures.mount(self.nodes, self.pfs)

    def resync(self) -> None:
        """Take the step of the sync thread. It is refused if a node that is up stays marked."""
        down = set(self.nodes.down)
        healing.heal(self.nodes, self.pfs)
        self.pfs.dropped.clear()  # the callers of those writes have learnt from a failed flush that they may be lost
        if self.pfs.behind - down:
            raise Refused

    def status(self) -> list[str]:
        """Return the state of each node."""
        marks = ["behind" if slot in self.pfs.behind else "synchronized" for slot in self.nodes.slots]
        return ["away" if slot in self.nodes.down else mark for slot, mark in enumerate(marks)]


class Design:
    """The methods of ``check_implementation``. Its clients are threads of the port's one client.

    ``modify`` is the port's write, and ``unlock`` is its flush. If ``unlock`` did both, no node could fail between
    them, no flush would reach only a minority, and the search would have the gap ``no-unknown-outcome``.
    """

    refusals = (Refused,)

    def __init__(self, masters: int) -> None:
        self.store = Store(["master"] * masters, masters)
        self.fail, self.reconnect = self.store.fail, self.store.reconnect
        self.is_locked = self.has_written = False

    def lock(self, _client: int) -> bytes:
        """Take the only lock, and read."""
        if self.is_locked:
            raise Refused
        data = self.store.read()
        self.is_locked, self.has_written = True, False
        return data

    def modify(self, _client: int, data: bytes) -> None:
        """Write."""
        try:
            self.store.write(data)
        except Refused:
            self.is_locked = False
            if self.has_written:
                self.store.restart()  # only a mount takes an earlier write back
            raise
        self.has_written = True

    def unlock(self, _client: int) -> None:
        """Flush."""
        self.is_locked = False
        if self.has_written and failures.flush(self.store.nodes, self.store.pfs):
            raise hammer2_cluster.UnknownOutcomeError("the flush has no quorum")

    def resync(self, _node: int) -> None:
        """Heal all nodes, which the port allows only while nothing is locked."""
        if self.is_locked:
            raise Refused
        self.store.resync()

    def restart(self) -> None:
        """Restart the client."""
        self.is_locked = False
        self.store.restart()

    def disk(self, node: int) -> tuple[int, bytes]:
        """Show a node's tid and data, so that the invariants of the disks are checked too."""
        disk = self.store.nodes.disks[node]
        return disk.tid, data_of(disk.contents()[0] or b"")


def test_the_port_keeps_the_invariants() -> None:
    """Lock, modify, unlock, fail, reconnect, resync and restart in random order."""
    from hammer2_proofs.original.interleavings import check_implementation  # noqa: PLC0415 - it needs the full install

    check_implementation(Design, seed=1, accept=GAPS)


if __name__ == "__main__":
    serve("the plain port", "1", "repaired", begin=Store)  # type: ignore[arg-type]  # it has no optional capability
