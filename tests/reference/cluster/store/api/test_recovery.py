"""A recovery chooses its version before it writes, assembles it from all nodes, and destroys nothing readable."""

from contextlib import closing

import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.tree.layout import RESERVED_BYTES
from hammer2_cluster.store.api.client.connection import peek
from hammer2_cluster.store.service import Service
from hammer2_proofs.store.conditions.blocks import block_of
from hammer2_proofs.store.conditions.disks import fingerprint
from hammer2_proofs.store.conditions.states import Fault as Part
from hammer2_proofs.store.stateful.simulator.images import Image
from tests.support.recovery_kit import FILLERS, data, images, opened, rescued, run_ahead, spoil
from tests.support.store_kit import make, problems

pytestmark = pytest.mark.slow
OLD = data("old", 10 << 16)
NEW = data("new", 10 << 16)
PARTS = ["data", "inode", "table", "directory"]


def store_with_old_file(masters=3):
    """Node 0 gets the files by a resync, so its tables are laid out differently."""
    disks = images(masters)
    with opened(disks, 0) as cluster:
        cluster.put_many(FILLERS | {"file": OLD})
    with opened(disks) as cluster:
        cluster.resync()
    return disks


def assert_repairs_itself(disks, content):
    with opened(disks) as cluster:
        assert all(report.in_step for report in cluster.resync())
        assert cluster.snapshots() == []
    assert [rescued(disk, "file") for disk in disks] == [content] * len(disks)
    assert problems(disks) == []


@pytest.mark.parametrize("masters", [3, 4, 5])
@pytest.mark.parametrize("part", PARTS)
def test_damaged_version_that_a_majority_lacks_is_outvoted(part, masters):
    disks = store_with_old_file(masters)
    run_ahead(disks, 0, lambda cluster: cluster.put("file", NEW))
    spoil(disks[0], "file", part)
    with opened(disks) as cluster:
        assert cluster.get("file") == OLD
    assert_repairs_itself(disks, OLD)


def test_one_of_two_masters_cannot_outvote_the_other_and_keeps_its_file():
    disks = images(masters=2)
    with opened(disks) as cluster:
        cluster.put("file", OLD)
    run_ahead(disks, 0, lambda cluster: cluster.put("file", NEW))
    spoil(disks[0], "file", "data")
    with opened(disks) as cluster:
        cluster.put("other", b"")
        (label,) = cluster.snapshots()
        assert cluster.get("file", snapshot=label) == OLD


def test_whole_version_wins_although_a_majority_lacks_it():
    disks = store_with_old_file()
    run_ahead(disks, 0, lambda cluster: cluster.put("file", NEW))
    with opened(disks) as cluster:
        assert cluster.get("file") == NEW


def test_service_outvotes_a_damaged_version():
    disks = store_with_old_file()
    run_ahead(disks, 0, lambda cluster: cluster.put("file", NEW))
    spoil(disks[0], "file", "data")
    with closing(Service(disks)) as service:
        service.write(0, lambda: service.clients[0].filesystem.put(b"other", [b"x"], 1))
        assert service.wait_for_nodes(60) == []
    assert_repairs_itself(disks, OLD)


def test_service_repairs_a_master_that_a_write_needs():
    disks = store_with_old_file()
    spoil(disks[0], "file", "directory")
    with closing(Service([disks[0], disks[1], None])) as service:
        service.write(0, lambda: service.clients[0].filesystem.put(b"file", [b"x"], 1))
    assert [rescued(disk, "file") for disk in disks[:2]] == [b"x", b"x"]


def test_damaged_version_is_not_adopted_for_want_of_a_writable_master():
    disks = store_with_old_file()
    run_ahead(disks, 0, lambda cluster: cluster.put("file", NEW))
    spoil(disks[0], "file", "data")
    with opened([disks[0], disks[1], FaultyDevice(disks[2], faults=[Fault(Kind.FULL)])]) as cluster:
        with pytest.raises(h2.NoQuorumError, match="node 2"):
            cluster.put("other", b"")
        assert cluster.get("file") == OLD


@pytest.mark.parametrize("part", PARTS)
@pytest.mark.parametrize("change", ["overwrite", "rename"])
def test_lost_file_blocks_no_other_and_displaces_no_readable_copy(change, part):
    disks = store_with_old_file()
    with opened(disks, 2) as cluster:
        cluster.put("next", NEW)
        if change == "rename":
            cluster.rename("next", "file")
        else:
            cluster.put("file", NEW)
    spoil(disks[0], "file", part)
    with opened(disks, 1) as cluster:
        with pytest.raises(h2.DamagedError):
            cluster.get("file")
        readable = cluster.listing().sizes.keys() & {name.encode() for name in FILLERS}
        assert len(readable) == len(FILLERS) or (part == "directory" and readable)
        cluster.put(min(readable), b"changed")
        cluster.resync()
        (label,) = cluster.snapshots()
        assert cluster.get("file", snapshot=label) == OLD
    assert rescued(disks[2], "file") == OLD
    with opened(disks) as cluster:  # the node with the good copy returns
        cluster.resync()
        assert cluster.get("file") == NEW
        cluster.delete_snapshot(label)
    assert_repairs_itself(disks, NEW)


def test_lost_new_file_needs_no_snapshot():
    disks = store_with_old_file()
    with opened(disks, 2) as cluster:
        cluster.put("new", NEW)
    spoil(disks[0], "new", "data")
    with opened(disks, 1) as cluster:
        assert cluster.get("file") == OLD
        assert cluster.snapshots() == []


def with_lost_directory_block(masters=3, slaves=0):
    """The last node has missed a change of that block, and so cannot lend it."""
    disks = images(masters, slaves)
    with opened(disks) as cluster:
        cluster.put_many(FILLERS | {"file": OLD})
        cluster.resync()
    with opened(disks, len(disks) - 1) as cluster:
        cluster.put("file", NEW)
    for disk in disks[:-1]:
        spoil(disk, "file", "directory")
    return disks


def remove_damaged(cluster):
    for name in cluster.listing().damaged:
        cluster.remove(name)


@pytest.mark.parametrize("is_away", [False, True])
@pytest.mark.parametrize("slaves", [0, 1])
def test_removal_of_a_lost_directory_block_keeps_the_files_of_a_lagging_node(slaves, is_away):
    disks = with_lost_directory_block(slaves=slaves)
    with opened(disks, *[len(disks) - 1] * is_away) as cluster:
        remove_damaged(cluster)
    with opened(disks) as cluster:
        assert all(report.in_step for report in cluster.resync())
        (label,) = cluster.snapshots()
        assert {name: cluster.get(name, snapshot=label) for name in FILLERS} == FILLERS


@pytest.mark.parametrize("is_removed", [False, True])
def test_replace_first_lets_a_lagging_node_keep_its_files(is_removed):
    disks = with_lost_directory_block()
    if is_removed:
        with opened(disks, 2) as cluster:
            remove_damaged(cluster)
    full = FaultyDevice(disks[2], faults=[Fault(Kind.FULL)])
    with opened([*disks[:2], full]) as cluster, pytest.raises(h2.StoreError, match="store rescue"):
        cluster.replace(2)
    with opened(disks) as cluster:
        cluster.replace(2)
        (label,) = cluster.snapshots()
        assert {name: cluster.get(name, snapshot=label) for name in FILLERS} == FILLERS


def test_snapshot_of_a_user_does_not_take_the_place_of_the_kept_one():
    disks = store_with_old_file()
    taken = f"recovered-{peek(disks[2], 0).header.mirror_tid}"
    with opened(disks, 2) as cluster:
        cluster.put("file", NEW)
        cluster.snapshot(taken)
    spoil(disks[0], "file", "data")
    with opened(disks, 1) as cluster:
        (label,) = {*cluster.snapshots()} - {taken}
        assert cluster.get("file", snapshot=label) == OLD


def test_rescue_gives_older_copies_unless_it_is_told_not_to(tmp_path):
    disks = with_lost_directory_block()
    with opened(disks) as cluster:
        cluster.resync()
    (tmp_path / "2.img").write_bytes(b"".join(disks[2].get(at, 1 << 16) for at in range(0, disks[2].size, 1 << 16)))
    with h2.rescue(tmp_path / "2.img") as image:
        assert (image.get("file"), image.recovered_snapshots()) == (OLD, image.snapshots())
    with h2.rescue(tmp_path / "2.img", older_copies=False) as image, pytest.raises(h2.DamagedError):
        image.get("file")


def rename(cluster):
    cluster.rename("file", "renamed")
    return "renamed", OLD


def append(cluster):
    cluster.write("file", 64 << 16, b"x")  # beyond the range of the file's first table
    return "file", OLD.ljust(64 << 16, b"\0") + b"x"


@pytest.mark.parametrize("part", ["data", "table"])
@pytest.mark.parametrize("change", [rename, append])
def test_file_is_assembled_from_its_earlier_version(change, part):
    disks = store_with_old_file()
    with opened(disks, 2) as cluster:
        name, content = change(cluster)
    spoil(disks[0], name, part)
    with opened(disks, 1) as cluster:
        assert cluster.get(name) == content
        assert cluster.snapshots() == []


def test_directory_block_is_taken_from_a_lagging_node():
    disks = store_with_old_file()
    with opened(disks, 2) as cluster:
        cluster.remove("file7")
    spoil(disks[0], "file", "directory")
    with opened(disks, 1) as cluster:
        assert {*cluster.names()} == {*FILLERS, "file"} - {"file7"}
        cluster.put("file", NEW)
        assert cluster.snapshots() == []


def test_directory_block_is_not_taken_from_before_a_removal():
    disks = store_with_old_file()
    with opened(disks, 2) as cluster:
        cluster.remove("file")
    neighbour = neighbour_of("file", disks[2])
    spoil(disks[0], neighbour, "directory")
    with opened(disks, 1) as cluster:
        assert b"file" not in cluster.listing().sizes
        assert not cluster.listing().is_complete


def test_directory_block_of_an_outvoted_removal_brings_no_file_back():
    disks = store_with_old_file(masters=5)
    neighbour = neighbour_of("file", disks[0])
    run_ahead(disks, 0, lambda cluster: cluster.remove("file"))
    with opened(disks, 0) as cluster:
        cluster.put("file7", b"another history")
    with opened(disks, 0, 4) as cluster:
        cluster.remove("file")
    with opened(disks, 3, 4) as cluster:  # node 0 catches up, and already lacks the file
        cluster.resync()
    spoil(disks[0], neighbour, "directory")
    with opened(disks, 1, 2) as cluster:
        assert "file" not in cluster.names()


def neighbour_of(name, disk):
    return next(
        other for other in FILLERS if block_of(disk, other, Part.DIRECTORY) == block_of(disk, name, Part.DIRECTORY)
    )


def test_recovery_that_no_majority_can_take_changes_nothing():
    disks = [Image(4 << 20), Image(4 << 20), Image(1 << 20)]
    make(disks)
    with opened(disks) as cluster:
        cluster.put("file", OLD)
    with opened(disks, 2) as cluster:
        cluster.put("file", NEW)
    before = [*map(fingerprint, disks)]
    with opened(disks, 1) as cluster, pytest.raises(h2.NoQuorumError, match="node 2 has no room"):
        cluster.get("file")
    assert [*map(fingerprint, disks)] == before


def test_failed_recovery_ends_no_reads():
    """A full disk under a sparse image takes the promise, which is in place, and refuses the restamp."""
    disks = store_with_old_file()
    full = FaultyDevice(disks[1], faults=[Fault(Kind.FULL, where=range(RESERVED_BYTES, disks[1].size))])
    for _ in range(2):
        with opened([disks[0], full, None]) as cluster:
            assert cluster.get("file") == OLD
            with pytest.raises(h2.NoQuorumError):
                cluster.put("other", b"")
            assert cluster.get("file") == OLD
            assert cluster.status().readable


def test_unwritable_node_lends_its_blocks():
    disks = store_with_old_file()
    with opened(disks, 2) as cluster:
        cluster.put("file", NEW)
    spoil(disks[0], "file", "directory")
    with opened([disks[0], FaultyDevice(disks[1], faults=[Fault(Kind.FULL)]), disks[2]]) as cluster:
        cluster.put("file3", b"")
    assert rescued(disks[2], "file") == NEW
