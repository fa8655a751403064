"""The store finds the last good copy of a file and keeps it. It makes a snapshot of its own only if it must."""

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks.scrub import recount
from hammer2_cluster.storage.tree.making import open_volume
from tests.support.recovery_kit import data, images, opened, rescued, spoil, unspoil
from tests.support.store_kit import problems

pytestmark = pytest.mark.slow
OLD = data("old", 9 << 16)
NEW = data("new", 9 << 16)


@pytest.fixture
def disks():
    disks = images()
    with opened(disks) as cluster:
        cluster.put_many({"file": OLD, "other": data("other"), "third": data("third")})
    return disks


def assert_laggard_keeps_the_old_file(disks, part):
    """Node 2 has missed a change of the file. It catches up from node 0 alone, whose copy is damaged."""
    spoil(disks[0], "file", part)
    with opened(disks, 1) as cluster:
        with pytest.raises(h2.DamagedError):  # no part of the old file may stand in for the new one
            cluster.get("file")
        assert [cluster.get("file", snapshot=label) for label in cluster.snapshots()] == [OLD]
    assert rescued(disks[2], "file") == OLD


@pytest.mark.parametrize("other_change", ["none", "removed", "replaced"])
def test_laggard_keeps_an_overwritten_file(disks, other_change):
    with opened(disks, 2) as cluster:
        if other_change == "removed":
            cluster.remove("other")
        elif other_change == "replaced":
            cluster.put("other", data("replacement"))
        cluster.put("file", NEW)
    assert_laggard_keeps_the_old_file(disks, "data")


@pytest.mark.parametrize("part", ["data", "table"])
def test_laggard_keeps_a_file_that_was_written_in_part(disks, part):
    with opened(disks, 2) as cluster:
        cluster.write("file", 0, b"changed")
    assert_laggard_keeps_the_old_file(disks, part)


def test_laggard_keeps_a_file_beside_a_lost_one_that_was_renamed_over_another(disks):
    for disk in disks:
        spoil(disk, "other", "data")
    with opened(disks) as cluster:
        cluster.rename("other", "third")
    with opened(disks, 2) as cluster:
        cluster.put("file", NEW)
    assert_laggard_keeps_the_old_file(disks, "data")


def test_laggard_lends_the_table_of_a_file_whose_twin_was_removed():
    disks = images()
    with opened(disks) as cluster:
        cluster.put_many({"file": OLD, "twin": OLD})
        cluster.remove("twin")
    with opened(disks, 2) as cluster:
        cluster.rename("file", "renamed")
        cluster.rename("renamed", "file")
    spoil(disks[0], "file", "table")
    with opened(disks, 1) as cluster:
        assert cluster.get("file") == OLD
    assert rescued(disks[2], "file") == OLD


@pytest.mark.parametrize("damaged", ["nothing", "file", "other"])
def test_laggard_keeps_no_snapshot_while_every_block_has_a_good_copy(disks, damaged):
    with opened(disks, 2) as cluster:
        cluster.put("file", NEW)
    if damaged != "nothing":
        spoil(disks[0], damaged, "data")
    with opened(disks) as cluster:
        assert all(report.in_step for report in cluster.resync())
        assert cluster.snapshots() == []


def test_laggard_does_not_reuse_its_damaged_block_of_a_renamed_file(disks):
    with opened(disks, 2) as cluster:
        cluster.rename("file", "renamed")
    spoil(disks[2], "file", "data")
    with opened(disks, 1) as cluster:
        cluster.put("other", b"needs node 2")
    assert rescued(disks[2], "renamed") == OLD


@pytest.mark.parametrize("holder", range(3))
def test_read_finds_the_one_good_copy(disks, holder):
    for node in {0, 1, 2} - {holder}:
        spoil(disks[node], "file", "data")
    with opened(disks) as cluster:
        assert cluster.get("file") == OLD


def test_replace_saves_the_one_good_copy(disks):
    for disk in disks[:2]:
        spoil(disk, "file", "data")
    with opened(disks) as cluster:
        cluster.replace(2)
        assert cluster.get("file") == OLD


def test_recount_keeps_the_blocks_below_a_table_that_may_yet_be_repaired(disks):
    disk = disks[0]
    intact = disk.copy()
    spoil(disk, "file", "table")
    at_once(recount(at_once(open_volume(disk))))
    unspoil(disk, intact, "file", "table")
    assert problems([disk]) == []
