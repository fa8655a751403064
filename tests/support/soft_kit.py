"""A store in memory with three masters, a soft master and a soft slave."""

from contextlib import contextmanager
from random import Random

from hammer2_cluster.core import host
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.outbox.batches import SoftView
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import peek
from hammer2_spec.vocabulary import PfsType
from tests.support.store_kit import Ids

SOFT_MASTER, SOFT_SLAVE = 3, 4
TYPES = [*[PfsType.MASTER] * 3, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE]
MASTERS = (0, 1, 2)


def new_disks(master_bytes=1 << 20, soft_bytes=1 << 20):
    disks = [MemoryDevice(master_bytes if pfs_type == PfsType.MASTER else soft_bytes) for pfs_type in TYPES]
    Store.make(disks, TYPES, Ids())
    return disks


def files_of(reader):
    return {name: reader.get(name) for name in reader.names()}


def zero(disk, offset, length):
    disk.content[offset : offset + length] = bytes(length)


def copy_of(disk):
    return MemoryDevice(disk.size, disk.content)


def view_of(disk):
    return SoftView(peek(disk, NOTHING_CONFIRMED))


@contextmanager
def seeded_host(seed):
    """Make the ids and tids that this thread draws repeatable."""
    seeded = host.Host()
    seeded.random_bytes = Random(seed).randbytes
    real = host.substitute(seeded)
    try:
        yield
    finally:
        host.substitute(real)
