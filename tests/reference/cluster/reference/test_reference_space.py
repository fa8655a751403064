"""A full disk gives NoSpaceError, and can be emptied."""

from contextlib import suppress

import pytest

from hammer2_cluster.reference import NoSpaceError, ReferenceCluster, StoreError, UnknownOutcomeError, WouldBlockError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import disks_of
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings.cluster.interface.elements import find, make_block, make_inode, super_root
from hammer2_proofs.original.interleavings.cluster.striking import Strike, Striker
from tests.support.reference_kit import assert_healthy

pytestmark = pytest.mark.slow
BALLAST = 100
LEAVING_15_KIB = [65536] * 6 + [32768, 8192, 1024]
NO_RESERVE = Edit("hammer2_cluster.storage.tree.reserve:require_reserve", "freemap.has_extents(MAX_RADIX, 1)", "True")


def add_file(cluster, sizes):
    with cluster.lock_directory() as lock:
        file = make_inode(lock, lock.cluster, BALLAST)
        for number, size in enumerate(sizes):
            make_block(lock, file, number << 16, size=size)


def add_entry(cluster, number):
    with cluster.lock_directory() as lock:
        make_inode(lock, lock.cluster, 200 + number)


def snapshot(cluster, number):
    with cluster.lock_directory() as lock:
        assert lock.call(op.snapshot, lock.cluster, f"s{number}") == 0


def delete(cluster, key, above=lambda lock: lock.cluster):
    with cluster.lock_directory() as lock:
        assert lock.call(op.delete, *find(lock, above(lock), key), op.Delete.PERMANENT) == 0


def fill(cluster, add, first=0):
    with pytest.raises(NoSpaceError):  # noqa: PT012 - any of the calls may be the last
        for number in range(first, 100):
            add(cluster, number)


@pytest.mark.parametrize("masters", [1, 3])
def test_a_disk_that_snapshots_have_filled_can_be_emptied(masters):
    with ReferenceCluster(masters) as cluster:
        add_file(cluster, LEAVING_15_KIB)
        fill(cluster, snapshot)
        delete(cluster, op.dirhash(b"s0"), super_root)
        snapshot(cluster, 0)
        assert_healthy(cluster)


def test_a_file_whose_tables_a_snapshot_keeps_can_be_deleted_from_a_full_disk(cluster):
    add_file(cluster, [65536] * 6 + [32768])
    for number in range(8):
        add_entry(cluster, number)
    snapshot(cluster, 0)
    fill(cluster, snapshot, first=1)
    delete(cluster, 200)
    delete(cluster, op.dirhash(b"s0"), super_root)
    assert_healthy(cluster)


def test_a_disk_without_space_for_a_session_says_so_and_can_be_read(cluster):
    with injected(NO_RESERVE):
        add_file(cluster, LEAVING_15_KIB)
        fill(cluster, snapshot)
    cluster.restart()
    with pytest.raises(NoSpaceError, match="too full to open a session"):
        cluster.lock()
    with cluster.lock(shared=True) as file:
        assert file.data == b""


def test_a_disk_without_the_reserve_takes_a_commit_that_needs_no_more_space(cluster):
    with injected(NO_RESERVE):
        add_file(cluster, [65536] * 6 + [32768, 16384, 4096, 1024])
    with cluster.lock() as file:
        file.modify(b"new")
    delete(cluster, BALLAST)
    assert_healthy(cluster)


def test_a_commit_that_does_not_fit_is_refused_beside_a_late_master(cluster):
    add_file(cluster, LEAVING_15_KIB)
    fill(cluster, snapshot)
    before = cluster.snapshots(0)
    with cluster.lock_read_only(1), pytest.raises(NoSpaceError), cluster.lock_directory() as lock:  # noqa: PT012 - the unlock raises
        lock.read(b"file")
        assert cluster.late_nodes == [0]
        lock.call(op.snapshot, lock.cluster, "last")
    assert_healthy(cluster)
    assert cluster.snapshots(0) == before


def test_a_failed_commit_that_no_node_can_copy_does_not_block_the_cluster(cluster):
    add_file(cluster, [65536] * 4)
    snapshot(cluster, 0)
    delete(cluster, BALLAST)
    with suppress(UnknownOutcomeError), cluster.lock_directory() as lock:
        parent, file = find(lock, find(lock, super_root(lock), op.dirhash(b"s0"))[1], BALLAST)
        lock.call(op.delete, parent, file, 0)
        lock.call(op.rename, find(lock, lock.cluster, BALLAST)[0], file, 0, (BALLAST, 0))
        cluster.fail(1, during="blocks")
        cluster.fail(2, during="blocks")
    cluster.reconnect(1)
    cluster.reconnect(2)
    for node in (0, 1, 2) * 2:
        cluster.resync(node)
    assert_healthy(cluster)


@pytest.mark.parametrize(("masters", "slaves"), [(3, 0), (1, 1)])
@pytest.mark.parametrize(("entries", "ballast"), [(8, [32768]), (0, [])], ids=["files", "many snapshots"])
def test_a_full_node_catches_up_with_a_cluster_that_was_emptied(masters, slaves, entries, ballast):
    with ReferenceCluster(masters, slaves=slaves) as cluster:
        add_file(cluster, [65536] * 6 + ballast)
        for number in range(entries):
            add_entry(cluster, number)
        fill(cluster, snapshot)
        delete(cluster, BALLAST)
        assert cluster.resync(1)
        cluster.fail(1)
        for label in cluster.snapshots(0):
            delete(cluster, op.dirhash(label), super_root)
        for number in range(entries):
            delete(cluster, 200 + number)
        cluster.reconnect(1)
        assert cluster.resync(1)
        assert (cluster.entries(1), cluster.snapshots(1)) == ({b"file": b""}, {})
        assert_healthy(cluster)


def miss_a_rewrite(cluster, node):
    """Let a node miss the replacement of more than half of its disk."""
    add_file(cluster, [65536] * 4)
    assert cluster.resync(node)
    cluster.fail(node)
    delete(cluster, BALLAST)
    add_file(cluster, [32768] * 8)
    with cluster.lock() as file:
        file.modify(b"new")


def test_a_master_keeps_its_version_while_only_one_other_has_a_newer_one(cluster):
    miss_a_rewrite(cluster, 2)
    cluster.fail(0)
    cluster.reconnect(2)
    for _ in range(2):
        with pytest.raises(NoSpaceError, match="reconnect and resync node 0"):
            cluster.resync(2)
    assert cluster.nodes[2].data == b""
    cluster.reconnect(0)
    assert cluster.resync(2)
    assert_healthy(cluster)


def test_two_holders_of_five_are_too_few_to_give_up_a_version():
    with ReferenceCluster(5) as cluster:
        cluster.fail(3)
        miss_a_rewrite(cluster, 4)
        cluster.fail(0)
        cluster.reconnect(4)
        with pytest.raises(NoSpaceError):
            cluster.resync(4)
        cluster.reconnect(3)  # its disk is empty, so it can make the majority
        assert cluster.resync(4)
        assert cluster.nodes[4].data == b"new"


def test_a_bad_sector_on_a_holder_does_not_keep_a_full_master_out():
    def resync_beside(striker):
        with ReferenceCluster(3) as cluster:
            miss_a_rewrite(cluster, 2)
            cluster.reconnect(2)
            striker.start({1: disks_of(cluster)[1]})
            assert cluster.resync(2)
            assert cluster.nodes[2].data == b"new"
            return striker.accesses

    accesses = resync_beside(Striker(Strike.FOR_GOOD, None))
    resync_beside(striker := Striker(Strike.FOR_GOOD, len(accesses) - 1))
    assert striker.struck.is_read


def test_a_master_without_a_version_is_never_read_and_lets_the_cluster_lose_another(cluster):
    miss_a_rewrite(cluster, 2)
    cluster.reconnect(2)
    assert not cluster.resync(2, halfway=True)
    assert (cluster.entries(2), cluster.damaged_blocks(2)) == ({}, [])
    cluster.fail(0)
    cluster.restart()
    with pytest.raises(WouldBlockError):
        cluster.lock(shared=True)
    assert cluster.resync(2)
    with cluster.lock(shared=True) as file:
        assert file.data == b"new"


def test_a_soft_master_that_gives_up_its_version_keeps_its_writes():
    with ReferenceCluster(1, soft_masters=1) as cluster:
        miss_a_rewrite(cluster, 1)
        cluster.reconnect(1)
        with cluster.lock(soft=1) as file:
            file.modify(b"soft")
        assert not cluster.resync(1, halfway=True)
        assert (cluster.entries(1), cluster.pending(1)) == ({}, {b"file": b"soft"})
        [conflict] = cluster.merge(1)
        assert (cluster.entries(1)[b"file"], cluster.entries(1)[conflict.copy]) == (b"new", b"soft")


def test_a_soft_member_without_a_version_is_not_read():
    with ReferenceCluster(1, soft_slaves=1) as cluster:
        miss_a_rewrite(cluster, 1)
        cluster.reconnect(1)
        assert not cluster.resync(1, halfway=True)
        with pytest.raises(StoreError, match="resync"):
            cluster.lock(soft=1, shared=True)


@pytest.mark.parametrize("takes_a_snapshot", [False, True])
def test_a_resync_does_not_read_the_unchanged_snapshots(takes_a_snapshot):
    def reads_beside(snapshots):
        with ReferenceCluster(1, slaves=1) as cluster:
            for number in range(snapshots):
                snapshot(cluster, number)
            assert cluster.resync(1)
            with cluster.lock() as file:
                file.modify(b"new")
            if takes_a_snapshot:
                snapshot(cluster, snapshots)
            phases = []
            for disk in disks_of(cluster):
                disk.on_phase = phases.append
            assert cluster.resync(1)
            assert cluster.snapshots(1) == cluster.snapshots(0)
            return phases.count("read")

    assert reads_beside(50) < reads_beside(10) + 20
