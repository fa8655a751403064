"""Blocks of two files can have the same offset, tid, length and check code. None is ever taken for the other."""

import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.files import directory, file_data, filesystem
from hammer2_proofs.store.conditions.blocks import block_of
from hammer2_proofs.store.conditions.states import Fault
from tests.support.recovery_kit import images, opened, pages, rescued, spoil
from tests.support.store_kit import problems

pytestmark = pytest.mark.slow
A = pages("a")
B = pages("b")


@pytest.fixture(params=["with origins", "as released"])
def disks(request, monkeypatch):
    """Two files of one commit. Releases up to 0.5.0 recorded no origin in a rename or a write."""
    if request.param == "as released":
        for module in (file_data, filesystem):
            monkeypatch.setattr(module, "next_version_of", directory.inode_of)
    disks = images()
    with opened(disks) as cluster:
        cluster.put_many({"a": A, "b": B})
    assert block_of(disks[0], "a", Fault.DATA).check == block_of(disks[0], "b", Fault.DATA).check
    return disks


def swap(cluster):
    cluster.rename("a", "c")
    cluster.rename("b", "a")
    cluster.rename("c", "b")


def test_missed_renames_give_each_name_its_content_and_copy_no_data(disks):
    with opened(disks, 0) as cluster:
        swap(cluster)
    with opened(disks) as cluster:
        assert cluster.resync()[0].copied == 2
    assert [(rescued(disk, "a"), rescued(disk, "b")) for disk in disks] == [(B, A)] * 3
    assert problems(disks) == []


def test_missed_renames_give_each_name_its_content_without_an_audit(disks):
    with opened(disks, 0) as cluster:
        swap(cluster)
    with opened(disks, 1) as cluster:
        cluster.put("needs node 0", b"")
    assert (rescued(disks[0], "a"), rescued(disks[0], "b")) == (B, A), "the files have each other's blocks"


def test_missed_snapshot_shares_no_block_of_another_file(disks):
    with opened(disks, 0) as cluster:
        swap(cluster)
        cluster.snapshot("swapped")
        swap(cluster)
    with opened(disks) as cluster:
        assert not [report.why for report in cluster.resync() if not report.in_step]
    with opened(disks, 1) as cluster:
        assert (cluster.get("a", snapshot="swapped"), cluster.get("a")) == (B, A)


def test_repair_takes_the_block_of_the_same_file(disks):
    spoil(disks[0], "b", "data")
    with opened(disks) as cluster:
        assert all(report.in_step for report in cluster.resync())
    assert rescued(disks[0], "b") == B


def test_lost_block_is_not_read_from_another_file(disks):
    for disk in disks:
        spoil(disk, "b", "data")
    with opened(disks) as cluster:
        cluster.resync()
        with pytest.raises(h2.DamagedError):
            cluster.get("b")
    with pytest.raises(h2.DamagedError):
        rescued(disks[0], "b")


def test_block_that_a_release_has_taken_from_another_file_is_outvoted_and_repaired(disks):
    block = block_of(disks[0], "b", Fault.DATA)
    disks[0].put(block.offset, A[: block.length])
    assert problems(disks) == []
    with opened(disks) as cluster:
        assert cluster.get("b") == B
        assert all(report.in_step for report in cluster.resync())
    assert rescued(disks[0], "b") == B


def test_equal_files_are_not_copied_after_a_rename(disks):
    with opened(disks) as cluster:
        cluster.put_many({"one": A, "two": A})
    with opened(disks, 0) as cluster:
        cluster.rename("one", "three")
        cluster.rename("two", "four")
    with opened(disks) as cluster:
        assert cluster.resync()[0].copied == 2
    assert problems(disks) == []
