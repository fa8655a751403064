"""Build and change trees on the reference cluster with single operations."""

from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import miscounts_of, trees_of
from hammer2_cluster.store.tree.inode_data import DIRECTORY, InodeData

FILE = op.dirhash(b"file")


def find(lock, above, key, flags=op.Lookup.ALWAYS):
    parent = lock.call(op.lookup_init, above, flags & op.Lookup.SHARED)
    return parent, lock.call(op.lookup, parent, 0, key, key, flags)[0]


def edit(lock, cluster, offset, data):
    assert lock.call(op.modify, cluster, 0) == 0
    lock.call(op.wdata, cluster).data[offset : offset + len(data)] = data
    assert lock.call(op.modsync, cluster) == 0


def make_block(lock, above, key, keybits=16, size=1024, block_type=op.BrefType.DATA):
    error, new = lock.call(op.create, None, find(lock, above, key)[0], None, key, keybits, block_type, size, 0)
    assert error == 0
    return new


def make_inode(lock, above, key, **fields):
    new = make_block(lock, above, key, 0, block_type=op.BrefType.INODE)
    data = bytearray(512)
    InodeData(**{"type": DIRECTORY, **fields}).write(data)
    edit(lock, new, 0, data)
    return new


def assert_healthy(cluster):
    """All nodes are in sync and equal, and the cluster serves a writer."""
    nodes = range(len(cluster.nodes))
    assert {node.state for node in cluster.nodes} == {"in sync"}
    assert len({trees_of(cluster, node) for node in nodes}) == 1
    assert not any(miscounts_of(cluster, node) for node in nodes)
    assert cluster.leaks() == []
    cluster.lock_directory().unlock()


def bring_back(cluster, node):
    cluster.reconnect(node)
    assert cluster.resync(node)
    assert_healthy(cluster)
