"""The rules that change disks behind the store's back.

*Rot* is silent damage to a block on a disk. A *restore* puts an older image in a node's place. A file's blocks are
found by their *markers*, the unique bytes with which each one starts. ``tolerance`` says which damage a random
program may do.
"""

from contextlib import suppress
from functools import cached_property
from operator import methodcaller
from typing import Final

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import DivergedError, NoQuorumError, NoSpaceError
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, NODE_OFFSET, PROMISE_OFFSET, RECEIPT_OFFSET
from hammer2_cluster.storage.tree.lineage import Receipt, read_receipt
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import Connection, peek
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.checks.majorities import mount_cold
from hammer2_proofs.store.stateful.rules.faults import Faults
from hammer2_proofs.store.stateful.rules.tolerance import Damage
from hammer2_proofs.store.stateful.simulator.audit import Disk
from hammer2_proofs.store.stateful.simulator.contents import markers_of
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultKind
from hammer2_spec.vocabulary import BrefType

ZONES: Final = ("header", "reserved", "tree", "directory")
"""The reserved part holds the freemap, the promise and the receipt."""
_FIRST_MEDIA_OFFSET: Final = 33
"""A byte of the place of a table's first block. It differs between nodes, so no other node's table can supply it."""


def _blocks_in(disk: Disk, zone: str) -> list[int]:
    """Return the offsets of the blocks that are in use in a part of a disk."""
    if zone == "header":
        return [*range(0, NODE_OFFSET, HEADER_BYTES)]
    if zone == "reserved":
        return [PROMISE_OFFSET, RECEIPT_OFFSET, *(block.entry.offset for block in disk.version.freemap_blocks)]
    if zone == "directory" and (root := disk.version.live):
        return [block.entry.offset for block in root.below if block.entry.type == BrefType.INDIRECT] or [
            root.entry.offset
        ]
    return [block.entry.offset for block in disk.version.blocks.values()]


class Tampering(Faults):
    """A rule that changes a disk cuts the power first, because no cache of the store may hide its change."""

    @cached_property
    def _backups(self) -> dict[int, Disk]:
        return dict(enumerate(self.world.first_disks))

    def _stop_for_damage(self, nodes: list[int]) -> list[int]:
        """Cut the power, which ends all delays of disks. Return the nodes if they may be damaged, or else none."""
        site = self.site
        site.cut_power()
        if self.tolerance.damage is Damage.TOLERATED:
            self._end_faults()
            site.cut_power()
        self._end_disk_delays()
        has_bad_links = self.history.is_lasting(FaultKind.LINK) or self.history.is_lasting(FaultKind.ADDRESS)
        has_bad_disks = any(drive.faults for drive in site.drives.all())
        has_faults = bool(site.gone or self.aims.waiting or has_bad_links or has_bad_disks)
        if not (nodes and self.tolerance.admits_damage(nodes, has_faults=has_faults)):
            return []
        self.history.note_damage(nodes)
        if len({disk.tid for disk in self.world.disks()}) > 1:
            self.world.events.met(Rare.ROT_WHILE_LAGGING)
        return nodes

    def rot(self, name: str, nodes: int, block: int = 0) -> None:
        """Damage a block of a live file, on the disks whose bits are set in ``nodes``."""
        for n in self._stop_for_damage([n for n in self.world.nodes if nodes >> n & 1]):
            versions = [markers_of(contents.get(("", name), b"")) for contents in self.world.model.possible()]
            for marker in {markers[block % len(markers)] for markers in versions if markers}:
                self.site.drive(n).tamper(methodcaller("replace", marker, b"#" + marker[1:]))
        self.restart()

    def rot_table(self, name: str, nodes: int) -> None:
        """Damage the table with the first block of a live file, on the disks whose bits are set in ``nodes``."""
        for n in self._stop_for_damage([n for n in self.world.nodes if nodes >> n & 1]):
            if table := self.world.current_version(n).first_table_of(name):
                self._flip(n, table.entry.offset + len(table.data) - 1)
        self.restart()

    def _flip(self, n: int, offset: int) -> None:
        image = self.world.disk(n).image.copy()
        image.put(offset, bytes([image.get(offset, 1)[0] ^ 1]))
        self.site.drive(n).load(image)

    def rot_block(self, node: int, zone: str, which: int) -> None:
        """Flip a bit in any block of one of the ZONES, on one node. The others must be healthy."""
        history = self.history
        victim = min(history.worn, default=self._node(node))
        are_others_healthy = history.damaged <= {victim} and not history.restored
        for n in self._stop_for_damage([victim] if are_others_healthy else []):
            blocks = _blocks_in(self.world.disk(n), zone)
            place = _FIRST_MEDIA_OFFSET if zone == "directory" else which % 16
            self._flip(n, blocks[which % len(blocks)] + place)
            self._backups.clear()
            history.worn.add(n)
        self.restart()

    def back_up(self, node: int) -> None:
        """Copy a disk's image."""
        if not self.history.worn:
            n = self._node(node)
            self._backups[n] = self.world.disk(n)

    def restore(self, node: int) -> None:
        """Put a disk's backup in its place, while all nodes are present and another master is up to date."""
        self._end_faults()
        for drive in self.site.drives.all():  # as before a shutdown, which saves the receipts
            drive.sync()
        self.site.cut_power()
        n = self._node(node)
        disks = self.world.disks()
        newest = max((disk.prepared or disk.version).tid for disk in disks)
        witnesses = [m for m in self.world.masters if m != n and disks[m].tid == newest]
        backup = self._backups.get(n)
        is_same_medium = backup and backup.version.header.volume_id == disks[n].version.header.volume_id
        if backup and is_same_medium and witnesses and all(disk.tid for disk in (backup, *disks)):
            is_tolerated = not (self.history.damaged or backup.has_damaged_blocks)
            if self.tolerance.admits(is_tolerated=is_tolerated):
                self._check_fork(n, backup, witnesses)
                self.site.drive(n).load(backup.image)
                self.history.restored.add(n)
                self.history.note_tampering([n])
        self.restart()

    def _check_fork(self, n: int, backup: Disk, witnesses: list[int]) -> None:
        """On copies: write without the up-to-date masters after a restore. On their return, refuse or lose nothing."""
        images = [(backup if m == n else self.world.disk(m)).image.copy() for m in self.world.nodes]
        witness = self.world.disk(witnesses[0])
        receipt = at_once(read_receipt(peek(witness.image, NOTHING_CONFIRMED)))
        has_receipt = isinstance(receipt, Receipt) and receipt.tid == witness.tid and receipt.nodes >> witnesses[0] & 1
        if has_receipt and not (self.history.damaged or witness.version.missing_snapshots):
            with suppress(NoQuorumError, NoSpaceError, DivergedError):
                without_witnesses = [None if m in witnesses else image for m, image in enumerate(images)]
                with Cluster(Connection(Devices(without_witnesses))) as fork:
                    fork.put("fork", b"")
                expected = witness.version.seen.files | {("", "fork"): b""}
                require(mount_cold([*images]).files == expected, "two histories went unnoticed")
