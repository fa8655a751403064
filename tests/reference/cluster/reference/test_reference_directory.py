"""The lock on the reference cluster's directory."""

import pytest
from icontract import ViolationError

from hammer2_cluster.reference import ExistsError, NoQuorumError, NotFoundError
from hammer2_cluster.reference import operations as op


def test_entries_in_indirect_blocks_are_changed_and_resynchronized(cluster):
    expected = {b"%d" % number: b"x" * 46 * number for number in range(12)}
    cluster.fail(0)
    with cluster.lock_directory() as directory:
        for name, data in expected.items():
            directory.create(name, data)
    with cluster.lock_directory() as directory:
        directory.delete(b"file")
        directory.rename(b"3", b"three")
        directory.modify(b"11", b"short")
    expected |= {b"three": expected.pop(b"3"), b"11": b"short"}
    assert cluster.entries(0) == {b"file": b""}
    cluster.reconnect(0)
    assert cluster.resync(0)
    assert [cluster.entries(node) for node in range(3)] == [expected] * 3
    with cluster.lock_directory(0, shared=True) as one, cluster.lock_directory(1, shared=True) as other:
        assert one.entries() == other.entries() == expected
    assert cluster.leaks() == []


def test_a_renamed_file_can_be_brought_back(cluster):
    with cluster.lock_directory() as directory:
        directory.modify(b"file", b"kept")
        directory.rename(b"file", b"away")
    with pytest.raises(NotFoundError, match="lock_directory"):
        cluster.lock()
    with cluster.lock_directory() as directory:
        directory.rename(b"away", b"file")
    assert cluster.lock().data == b"kept"


@pytest.mark.parametrize(
    ("method", "arguments", "error"),
    [
        ("create", [b"file"], ExistsError),
        ("rename", [b"new", b"file"], ExistsError),
        ("rename", [b"none", b"other"], NotFoundError),
        ("modify", [b"none", b""], NotFoundError),
        ("delete", [b"none"], NotFoundError),
        ("create", ["text"], TypeError),
        ("create", [b""], ValueError),
        ("create", [b"large", bytes(513)], ValueError),
    ],
)
def test_a_wrong_name_or_size_keeps_the_earlier_changes(cluster, method, arguments, error):
    with cluster.lock_directory() as directory:
        directory.create(b"new", b"x")
        with pytest.raises(error):
            getattr(directory, method)(*arguments)
    assert cluster.entries(0) == {b"file": b"", b"new": b"x"}


def test_a_reader_cannot_delete_and_lists_nothing_without_a_quorum(cluster):
    directory = cluster.lock_directory(shared=True)
    with pytest.raises(ViolationError, match="exclusive"):
        directory.delete(b"file")
    cluster.fail(0)
    cluster.fail(1)
    with pytest.raises(NoQuorumError):
        directory.entries()


@pytest.mark.parametrize("size", [1024, 4096])
def test_an_inode_without_a_name_is_listed_by_its_key(cluster, size):
    with cluster.lock_directory() as directory:
        directory.call(op.create, None, directory.cluster, None, 5, 0, op.BrefType.INODE, size, 0)
        listed = directory.entries()
    assert listed == cluster.entries(0) == {b"0x5": b"", b"file": b""}
