"""The reference cluster reports every lost write, and a refusal leaves nothing behind."""

import copy
import pickle
from contextlib import suppress

import pytest
from icontract import ViolationError

from hammer2_cluster.reference import NoQuorumError, ReferenceCluster, RestartedError, WouldBlockError
from hammer2_cluster.reference import operations as op
from hammer2_spec.vocabulary import BrefType

LOCKS = [ReferenceCluster.lock, ReferenceCluster.lock_directory]


def create_twice(_cluster, file):
    directory = file.call(op.parent, file.cluster)
    file.call(op.create, None, directory, None, op.dirhash(b"file"), 0, op.BrefType.INODE, 1024, 0)


def lose_quorum(cluster, file):
    cluster.fail(0)
    cluster.fail(1)
    file.modify(b"later")


@pytest.mark.parametrize(
    ("end_lock", "error"),
    [
        (create_twice, ValueError),
        (lose_quorum, NoQuorumError),
        (lambda cluster, _: cluster.restart(), RestartedError),
        (lambda cluster, _: cluster.close(), ValueError),
    ],
)
def test_the_end_of_a_block_reports_a_lost_write(cluster, end_lock, error):
    file = cluster.lock()
    file.modify(b"lost")
    with pytest.raises(error), file, suppress(error):
        end_lock(cluster, file)


def test_a_rollback_accepts_the_loss(cluster):
    with cluster.lock() as file:
        with pytest.raises(NoQuorumError):
            lose_quorum(cluster, file)
        file.rollback()
    assert file.state == "failed"


@pytest.mark.parametrize("semantics", ["original", "repaired"])
@pytest.mark.parametrize("node", [0, 2])
def test_an_edit_after_the_last_modsync_is_not_committed(semantics, node):
    with ReferenceCluster(semantics=semantics) as cluster:
        file = cluster.lock()
        file.modify(b"one")
        file.cluster.array[node].chain.data[512:515] = b"two"
        with pytest.raises(ViolationError, match="modsync"):
            file.unlock()
        assert {(stored.state, stored.data) for stored in cluster.nodes} == {("in sync", b"")}


@pytest.mark.parametrize(("kind", "offset"), [(op.BrefType.DATA, 0), (op.BrefType.INODE, 9), (op.BrefType.INODE, 600)])
def test_a_new_element_needs_modsync_even_if_it_was_unlocked(cluster, kind, offset):
    directory = cluster.lock_directory()
    _, new = directory.call(op.create, None, directory.cluster, None, 5, 0, kind, 1024, 0)
    directory.call(op.wdata, new).data[offset] = 1
    directory.call(op.unlock, new)
    with pytest.raises(ViolationError, match="modsync"):
        directory.unlock()


def test_a_snapshot_does_not_excuse_an_edit_without_modsync(cluster):
    directory = cluster.lock_directory()
    directory.call(op.modify, directory.cluster, 0)
    directory.call(op.wdata, directory.cluster).data[9] = 1
    directory.call(op.snapshot, directory.cluster, "copy")
    with pytest.raises(ViolationError, match="modsync"):
        directory.unlock()


@pytest.mark.parametrize("shared", [False, True])
def test_an_edit_without_modify_is_reported(cluster, shared):
    file = cluster.lock(shared=shared)
    file.call(op.rdata, file.cluster).data[512] = 1
    with pytest.raises(ViolationError, match="call modify first"):
        file.unlock()


@pytest.mark.parametrize("read", LOCKS)
@pytest.mark.parametrize("write", LOCKS)
def test_a_refused_or_withdrawn_writer_changes_nothing(cluster, read, write):
    read(cluster, 0, shared=True)
    before = cluster.nodes
    with pytest.raises(WouldBlockError):
        write(cluster, 1)
    read(cluster, 2, shared=True).unlock()
    writer = write(cluster, 1, queue=True)
    reader = read(cluster, 2, shared=True, queue=True)
    assert reader.state == "waiting"
    writer.unlock()
    assert (reader.state, cluster.nodes, cluster.late_nodes) == ("held", before, [])


def test_a_refused_upgrade_blocks_no_reader(cluster):
    cluster.lock(0, shared=True)
    file = cluster.lock(1, shared=True)
    with pytest.raises(WouldBlockError):
        file.call(op.parent, file.cluster)
    assert cluster.lock(2, shared=True).data == b""


@pytest.mark.parametrize(
    ("name", "value"),
    [("bytes", 100), ("bytes", 0), ("bytes", 1500), ("bytes", 2**17), ("key", -1), ("keybits", 65), ("type", 99)],
)
def test_create_names_a_wrong_argument_and_keeps_the_lock(cluster, name, value):
    arguments = {"key": 5, "keybits": 0, "type": op.BrefType.DATA, "bytes": 1024, "flags": 0, name: value}
    with cluster.lock_directory() as directory, pytest.raises(ValueError, match=f"^{name} must"):
        directory.call(op.create, None, directory.cluster, None, **arguments)


@pytest.mark.parametrize("links", [False, True])
def test_create_takes_only_the_pfs_of_its_own_cluster(links):
    with ReferenceCluster(links=links) as cluster, ReferenceCluster() as another, cluster.lock_directory() as directory:

        def create(pfs, key):
            parent = directory.call(op.lookup_init, directory.cluster, 0)
            directory.call(op.lookup, parent, 0, key, key, 0)
            return directory.call(op.create, pfs, parent, None, key, 0, BrefType.INODE, 1024, 0)[0]

        assert create(directory.cluster.pmp, 1) == create(directory.cluster.focus.pmp, 2) == 0
        with pytest.raises(ValueError, match="does not belong"):
            create(another.lock().cluster.pmp, 3)
        directory.rollback()


def test_the_objects_of_another_lock_are_refused(cluster):
    file = cluster.lock(0, shared=True)
    with ReferenceCluster() as another:
        for other in (another.lock(), cluster.lock(1, shared=True)):
            with pytest.raises(ValueError, match="does not belong"):
                file.call(op.unlock, other.cluster)
        with pytest.raises(ValueError, match="does not belong"):
            file.call(op.from_chain, another.locks[0].cluster.focus)


@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, pickle.dumps])
def test_a_cluster_and_its_locks_cannot_be_copied(cluster, duplicate):
    for running in (cluster, cluster.lock()):
        with pytest.raises(TypeError, match="cannot be copied or pickled"):
            duplicate(running)


@pytest.mark.slow
@pytest.mark.parametrize("entries", [1, 12], ids=["in the inode", "in an indirect block"])
@pytest.mark.parametrize("operation", [op.create, op.rename])
def test_a_taken_key_is_refused_and_leaves_the_cluster_usable(operation, entries):
    with ReferenceCluster() as cluster:
        with cluster.lock_directory() as directory:
            for number in range(entries):
                directory.create(b"%d" % number, b"x")
        cluster.restart()  # the entries are now only on the disks
        file = cluster.lock()
        parent = file.call(op.parent, file.cluster)
        file.call(op.delete, parent, file.cluster, 0)
        arguments = {
            op.create: (None, parent, None, op.dirhash(b"0"), 0, op.BrefType.INODE, op.INODE_BYTES, 0),
            op.rename: (parent, file.cluster, 0, (op.dirhash(b"0"), 0)),
        }
        with pytest.raises(ValueError, match="call lookup before"):
            file.call(operation, *arguments[operation])
        assert cluster.leaks() == []
        with cluster.lock() as file:
            file.modify(b"new")
        assert cluster.nodes[0].data == b"new"


def test_a_cluster_cannot_be_attached_below_itself():
    with ReferenceCluster(3) as cluster:
        directory = cluster.lock_directory()
        _, new = directory.call(op.create, None, directory.cluster, None, 5, 0, op.BrefType.INODE, op.INODE_BYTES, 0)
        directory.call(op.delete, directory.cluster, new, 0)
        with pytest.raises(ValueError, match="below itself"):
            directory.call(op.rename, new, new, 0, (5, 0))
