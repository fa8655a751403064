"""A resynchronized node has all that the quorum has and nothing else, however often its copy was interrupted."""

import pytest

from hammer2_cluster.reference import ReferenceCluster, UnknownOutcomeError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import trees_of
from hammer2_cluster.replication.resynchronization.resync_worker import ATTEMPTS
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, REGULAR_FILE, InodeData

A, B = op.dirhash(b"a"), op.dirhash(b"b")


def look_up(directory, parent, key):
    return directory.call(op.lookup, parent, 0, key, key, op.Lookup.ALWAYS)[0]


def move_b_over_a(directory, attach):
    directory.delete(b"a")
    parent = directory.call(op.lookup_init, directory.cluster, 0)
    moved = look_up(directory, parent, B)
    directory.call(op.delete, parent, moved, 0)
    look_up(directory, parent, A)
    if attach is op.rename:
        directory.call(op.rename, parent, moved, 0, (A, 0))
    else:
        directory.call(op.create, None, parent, moved, A, 0, op.BrefType.INODE, op.INODE_BYTES, 0)


def create_inode(directory, above, key, inode):
    parent = directory.call(op.lookup_init, above, 0)
    look_up(directory, parent, key)
    _, new = directory.call(op.create, None, parent, None, key, 0, op.BrefType.INODE, op.INODE_BYTES, 0)
    directory.call(op.modify, new, 0)
    inode.write(directory.call(op.wdata, new).data)
    directory.call(op.modsync, new)
    directory.call(op.lookup_done, parent)
    return new


def commit_only_on_master_0(cluster, lock):
    for node in (1, 2):
        cluster.fail(node, during="blocks")
    with pytest.raises(UnknownOutcomeError):
        lock.unlock()


@pytest.mark.parametrize("attach", [op.rename, op.create])
def test_an_entry_that_has_moved_to_the_key_of_a_deleted_one_is_copied(cluster, attach):
    with cluster.lock_directory() as directory:
        directory.create(b"a", b"A")
        directory.create(b"b", b"B")
    cluster.fail(0)
    with cluster.lock_directory() as directory:
        move_b_over_a(directory, attach)
    cluster.reconnect(0)
    assert cluster.resync(0)
    assert cluster.entries(0) == {b"file": b"", b"%#x" % A: b"B"}


@pytest.mark.parametrize("kind", [DIRECTORY, REGULAR_FILE])
def test_the_elements_below_a_moved_inode_are_copied(cluster, kind):
    with cluster.lock_directory() as directory:
        for name in (b"a", b"b"):
            inode = create_inode(directory, directory.cluster, op.dirhash(name), InodeData(type=kind, name=name))
            create_inode(directory, inode, 7, InodeData(name=b"below " + name))
    cluster.fail(0)
    with cluster.lock_directory() as directory:
        move_b_over_a(directory, op.rename)
    cluster.reconnect(0)
    assert cluster.resync(0)
    assert trees_of(cluster, 0) == trees_of(cluster, 1)
    assert "below b" in str(trees_of(cluster, 0))


@pytest.mark.parametrize("later_labels", [[], ["lost"], ["other"]])
def test_a_snapshot_whose_commit_was_lost_is_removed_and_not_copied(cluster, later_labels):
    directory = cluster.lock_directory()
    directory.call(op.snapshot, directory.cluster, "lost")
    commit_only_on_master_0(cluster, directory)
    cluster.fail(0)
    cluster.reconnect(1)
    cluster.reconnect(2)
    with cluster.lock() as file:
        file.modify(b"new")
    for label in later_labels:
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, label)
    cluster.reconnect(0)
    assert cluster.resync(0)
    expected = {label.encode(): {b"file": b"new"} for label in later_labels}
    assert [cluster.snapshots(node) for node in range(3)] == [expected] * 3


@pytest.mark.slow
@pytest.mark.parametrize("crashes", range(ATTEMPTS + 2))
def test_a_worker_does_not_give_up_because_its_node_has_crashed(cluster, crashes):
    file = cluster.lock()
    file.modify(b"only on master 0")
    commit_only_on_master_0(cluster, file)
    cluster.reconnect(1)
    for _ in range(crashes):
        cluster.resync(1, halfway=True)
        cluster.fail(1)
        cluster.reconnect(1)
    cluster.resync(1, halfway=True)
    cluster.fail(0)
    cluster.reconnect(2)
    assert any(cluster.resync(1) for _ in range(2))
    assert cluster.mounted_nodes == [1, 2]


@pytest.mark.slow
def test_a_worker_does_not_give_up_because_its_sources_have_crashed():
    with ReferenceCluster(masters=7, slaves=1) as cluster:
        with cluster.lock() as file:
            file.modify(b"new")
        tid = cluster.nodes[0].tid
        for source in range(ATTEMPTS):
            cluster.fail(source, during="read")
        assert cluster.resync(7)
        assert not cluster.planned_failures
        assert cluster.nodes[7].tid == tid, "no new session had to wake the worker"


@pytest.mark.slow
@pytest.mark.parametrize("name", [b"", b"name"])
@pytest.mark.parametrize("key", [0, 1, 7, 8, 9, 16])
def test_an_entry_at_the_key_of_a_record_is_an_ordinary_one(key, name):
    with ReferenceCluster(masters=3) as cluster:
        with cluster.lock_directory() as directory:
            create_inode(directory, directory.cluster, key, InodeData(type=REGULAR_FILE, name=name))
        cluster.fail(0)
        cluster.reconnect(0)
        assert cluster.resync(0)
        cluster.restart()
        cluster.lock().unlock()
        assert [set(cluster.entries(node)) for node in range(3)] == [{b"file", b"%#x" % key}] * 3


def test_the_key_of_a_soft_members_mark_is_refused():
    with ReferenceCluster(masters=1, soft_masters=1) as cluster:
        directory = cluster.lock_directory()
        create_inode(directory, directory.cluster, 9, InodeData(type=REGULAR_FILE))
        with pytest.raises(ValueError, match="key 10 of the directory is reserved"):
            create_inode(directory, directory.cluster, 10, InodeData(type=REGULAR_FILE))


@pytest.mark.parametrize("earlier_error", ["", "a read has failed once"])
def test_a_late_master_that_refuses_an_abandoned_write_is_not_taken_for_damaged(cluster, earlier_error):
    reader = cluster.lock_read_only(1)
    reader.cluster.focus.volume.unreadable = earlier_error
    writer = cluster.lock(0)
    writer.modify(b"abandoned")
    assert cluster.late_nodes == [reader.retained] == [0]
    cluster.fail(2)
    writer.rollback()
    reader.unlock()
    assert cluster.resync(0)


def test_a_resync_that_has_stopped_halfway_lets_another_one_end():
    with ReferenceCluster(2, slaves=2) as cluster:
        first, second = cluster.lock(0), cluster.lock(1, queue=True)
        cluster.resync(3, halfway=True)
        first.unlock()
        second.rollback()
        assert cluster.resync(2)
        assert cluster.resync(3)


@pytest.mark.parametrize("links", [False, True])
def test_a_resynchronized_node_counts_again(links):
    with ReferenceCluster(3, slaves=1, links=links) as cluster:
        for node in range(3):
            cluster.fail(node)
            with cluster.lock() as file:
                file.modify(b"without %d" % node)
            cluster.reconnect(node)
            assert cluster.resync(node)
        assert cluster.resync(3)
        assert {node.data for node in cluster.nodes} == {b"without 2"}
