"""Stores in memory whose nodes miss changes, run ahead, and lose chosen blocks."""

import random

from fastcrc import crc32

import hammer2_cluster as h2
from hammer2_cluster.storage.files.kept import RescueView
from hammer2_cluster.storage.tree.layout import RECEIPT_OFFSET
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import Connection, peek
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.store.conditions.blocks import block_of, damage
from hammer2_proofs.store.conditions.states import Fault
from hammer2_proofs.store.stateful.simulator.images import Image
from hammer2_spec.vocabulary import PfsType
from tests.support.store_kit import make

FILLERS = {f"file{n}": b"content %d" % n for n in range(20)}
"""Enough files for the directory to have indirect blocks."""


def images(masters=3, slaves=0, size=4 << 20):
    disks = [Image(size) for _ in range(masters + slaves)]
    make(disks, [PfsType.MASTER] * masters + [PfsType.SLAVE] * slaves)
    return disks


def opened(disks, *without):
    present = [None if node in without else disk for node, disk in enumerate(disks)]
    return h2.Cluster(Connection(Devices(present)), auto_resync=False)


def run_ahead(disks, node, change):
    """Leave a change on one node only, without a receipt, as a client does that dies during the commit."""
    with opened(disks) as cluster:
        cluster.put("opens the session", b"")
        before = [disk.copy() for disk in disks]
        change(cluster)
    disks[node].put(RECEIPT_OFFSET, before[node].get(RECEIPT_OFFSET, 1024))
    disks[:] = [disks[node] if number == node else disk for number, disk in enumerate(before)]


def spoil(disk, name, part):
    """Damage a file's "data", "inode" or "table", or its "directory" block."""
    damage(disk, block_of(disk, name, Fault(part)))


def unspoil(disk, intact, name, part):
    """Undo ``spoil`` in place, as a scrub does. ``intact`` is an earlier copy of the disk."""
    block = block_of(intact, name, Fault(part))
    disk.put(block.offset, intact.get(block.offset, block.length))


def rescued(disk, name):
    content = bytearray()
    RescueView({0: peek(disk, NOTHING_CONFIRMED)}).copy(name.encode(), content.extend)
    return bytes(content)


def data(seed, size=3000):
    return random.Random(seed).randbytes(size)


def pages(seed, count=32):
    """Return pages that end with their own CRC-32C. All blocks of such pages have the same check code."""
    bodies = [data(f"{seed} {number}", 4092) for number in range(count)]
    return b"".join(body + crc32.iscsi(body).to_bytes(4, "little") for body in bodies)
