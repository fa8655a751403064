"""Find, make and edit single elements with the operations. The end of the lock releases the clusters."""

from typing import Any, Final

from hammer2_cluster.reference import FILE_NAME, Lock
from hammer2_cluster.reference import operations as op
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, TABLE_AT, InodeData
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import expect

FILE: Final = op.dirhash(FILE_NAME)
FREE_KEY: Final = 5
TEXT: Final = slice(TABLE_AT, TABLE_AT + 3)
"""The first embedded bytes of an inode."""
TIME_AT: Final = 16
"""A field of an inode that the cluster does not interpret."""


def find(lock: Lock, above: op.Cluster, key: int, flags: int = op.Lookup.ALWAYS) -> tuple[op.Cluster, Any]:
    """Return the parent after a lookup, and the element or None."""
    parent = lock.call(op.lookup_init, above, flags & op.Lookup.SHARED)
    return parent, lock.call(op.lookup, parent, 0, key, key, flags)[0]


def file_in(directory: Lock, flags: int = op.Lookup.ALWAYS) -> op.Cluster:
    """Return the file in the locked directory."""
    file: op.Cluster = find(directory, directory.cluster, FILE, flags)[1]
    return file


def super_root(directory: Lock) -> op.Cluster:
    """Return the parent of the locked directory."""
    parent: op.Cluster = directory.call(op.parent, directory.cluster)
    return parent


def writable(lock: Lock, cluster: op.Cluster) -> bytearray:
    """Modify an element, and return its data."""
    expect(lock.call(op.modify, cluster, 0), 0)
    data: bytearray = lock.call(op.wdata, cluster).data
    return data


def edit(lock: Lock, cluster: op.Cluster, offset: int, data: bytes | bytearray) -> None:
    """Replace bytes between ``modify`` and ``modsync``."""
    writable(lock, cluster)[offset : offset + len(data)] = data
    expect(lock.call(op.modsync, cluster), 0)


def make_block(
    lock: Lock, above: op.Cluster, key: int, keybits: int = 16, size: int = 1024, block_type: int = op.BrefType.DATA
) -> op.Cluster:
    """Create an element of zeros."""
    new: op.Cluster
    error, new = lock.call(op.create, None, find(lock, above, key)[0], None, key, keybits, block_type, size, 0)
    expect(error, 0)
    return new


def make_inode(lock: Lock, above: op.Cluster, key: int, **fields: Any) -> op.Cluster:  # noqa: ANN401 - passed on to InodeData
    """Create an inode, which is a directory by default."""
    new = make_block(lock, above, key, 0, block_type=op.BrefType.INODE)
    data = bytearray(TABLE_AT)
    fields.setdefault("type", DIRECTORY)
    InodeData(**fields).write(data)
    edit(lock, new, 0, data)
    return new
