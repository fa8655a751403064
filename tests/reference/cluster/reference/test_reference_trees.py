"""Trees and calls that lie outside the search of the small trees: refusals, large tables, and full disks."""

from itertools import count
from random import Random

import pytest

from hammer2_cluster.reference import ExistsError, NoSpaceError, NotFoundError, ReferenceCluster, WouldBlockError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FILE,
    edit,
    find,
    make_block,
    make_inode,
    super_root,
)
from tests.support.reference_kit import assert_healthy, bring_back

pytestmark = pytest.mark.slow
LARGE = 1 << 16


def changed_super_root(lock):
    lock.call(op.snapshot, lock.cluster, "first")
    return super_root(lock)


def new_directory_with_an_entry(lock):
    new = make_inode(lock, lock.cluster, 5)
    make_inode(lock, new, 5)
    return new


def block_table(lock):
    for key in range(9):
        make_block(lock, lock.cluster, key << 16)
    return find(lock, lock.cluster, 0)[0]


def deleted(lock, flags=0):
    parent, file = find(lock, lock.cluster, FILE, op.Lookup.NODATA)
    lock.call(op.delete, parent, file, flags)
    return parent, file


@pytest.mark.parametrize(
    ("call", "cause"),
    [
        (lambda lock: (op.snapshot, find(lock, lock.cluster, FILE)[1], "s"), "not a file"),
        (lambda lock: (op.snapshot, make_inode(lock, lock.cluster, 5, type=REGULAR_FILE), "s"), "not a file"),
        (lambda lock: (op.snapshot, make_block(lock, lock.cluster, 0), "s"), "not a file"),
        (lambda lock: (op.snapshot, block_table(lock), "s"), "block table"),
        (lambda lock: (op.snapshot, changed_super_root(lock), "s"), "super-root"),
        (lambda lock: (op.snapshot, new_directory_with_an_entry(lock), "s"), "last commit"),
        (lambda lock: (op.delete, super_root(lock), lock.cluster, 0), "root directory"),
        (lambda lock: (op.delete, *deleted(lock), 0), "already deleted"),
        (lambda lock: (op.modify, deleted(lock, op.Delete.PERMANENT)[1], 0), "deleted permanently"),
        (lambda lock: (op.delete, make_inode(lock, lock.cluster, 5), make_inode(lock, lock.cluster, 6), 0), "above"),
        (lambda lock: (op.resize, None, lock.cluster, block_table(lock), 10, 0), "block table"),
        (lambda lock: (op.setmethod_check, super_root(lock), 0), "super-root"),
    ],
    ids=count(),
)
def test_a_wrong_target_is_refused_and_leaves_the_lock_held(cluster, call, cause):
    with cluster.lock_directory() as directory:
        arguments = call(directory)
        with pytest.raises(ValueError, match=cause):
            directory.call(*arguments)
    assert_healthy(cluster)


def test_a_taken_key_is_refused_after_the_focus_has_failed(cluster):
    directory = cluster.lock_directory()
    cluster.fail(0)
    with pytest.raises(ValueError, match="is taken"):
        directory.call(op.create, None, directory.cluster, None, FILE, 0, op.BrefType.INODE, op.INODE_BYTES, 0)
    bring_back(cluster, 0)


@pytest.mark.parametrize("links", [False, True])
@pytest.mark.parametrize("change", [("create", b"x"), ("rename", b"0", b"x"), ("delete", b"0"), ("modify", b"0", b"x")])
def test_a_snapshot_after_a_change_holds_the_last_commit(change, links):
    with ReferenceCluster(links=links) as cluster:
        with cluster.lock_directory() as directory:
            for number in range(7):
                directory.create(b"%d" % number)
        before = cluster.entries(0)
        with cluster.lock_directory() as directory:
            getattr(directory, change[0])(*change[1:])
            after = directory.entries()
            directory.call(op.snapshot, directory.cluster, "s")
        assert (cluster.snapshots(0), cluster.entries(0)) == ({b"s": before}, after)
        assert_healthy(cluster)


def test_a_reader_gets_no_snapshot_from_a_stale_node(cluster):
    def file_in_the_snapshot(lock):
        return find(lock, find(lock, super_root(lock), op.dirhash(b"s"))[1], FILE)[1]

    with cluster.lock_directory() as directory:
        directory.call(op.snapshot, directory.cluster, "s")
    cluster.fail(0)
    with cluster.lock_directory() as directory:
        edit(directory, file_in_the_snapshot(directory), 16, b"new")
    cluster.reconnect(0)
    with cluster.lock_directory(shared=True) as directory:
        assert directory.call(op.rdata, file_in_the_snapshot(directory)).data[16:19] == b"new"


def test_a_climb_towards_a_waiting_resync_leaves_no_deadlock(cluster):
    cluster.fail(2)
    cluster.lock().unlock()
    directory = cluster.lock_directory(shared=True)
    cluster.reconnect(2)
    assert not cluster.resync(2)
    with pytest.raises(WouldBlockError):
        directory.call(op.parent, directory.call(op.lookup_init, directory.cluster, op.Lookup.SHARED))
    assert_healthy(cluster)


def test_a_snapshot_of_the_super_root_is_copied(cluster):
    cluster.fail(0)
    with cluster.lock_directory() as directory:
        assert directory.call(op.snapshot, super_root(directory), "all") == 0
    cluster.reconnect(0)
    assert cluster.resync(0)
    assert [cluster.snapshots(node) for node in range(3)] == [{b"all": {b"ROOT": b""}}] * 3


def test_any_element_of_the_super_root_is_copied_or_refused(cluster):
    cluster.fail(0)
    with cluster.lock_directory() as directory:
        edit(directory, make_block(directory, super_root(directory), 1 << 63, size=2048), 0, b"data")
        make_inode(directory, super_root(directory), op.KEY_MAX)
        for number in range(12):
            directory.call(op.snapshot, directory.cluster, str(number))
    bring_back(cluster, 0)
    with pytest.raises(ValueError, match="reserved"), cluster.lock_directory() as directory:
        make_inode(directory, super_root(directory), op.dirhash(b"ROOT") - (1 << 63))


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(1, 20))])
def test_blocks_of_any_width_fit_into_tables_that_differ_between_nodes(cluster, seed):
    dice = Random(seed)
    widths = {}
    for commit in range(6):
        cluster.fail(commit % 3)
        with cluster.lock_directory() as directory:
            directory.call(op.modify, directory.cluster, 0)
            directory.call(op.setmethod_check, directory.cluster, commit)
            for _ in range(15):
                bits = dice.choice([0, 0, 0, 1, 4, 4, 4, 7, 9])
                key = dice.randrange(1 << 11) >> bits << bits
                for other in [other for other, width in widths.items() if not (other ^ key) >> max(width, bits)]:
                    assert directory.call(op.delete, *find(directory, directory.cluster, other), 0) == 0
                    del widths[other]
                make_block(directory, directory.cluster, key, bits)
                widths[key] = bits
        bring_back(cluster, commit % 3)
    with cluster.lock_directory() as directory:
        assert {key: find(directory, directory.cluster, key)[1].focus.bref.keybits for key in widths} == widths


def test_a_moved_file_needs_no_space_for_a_second_copy(cluster):
    with cluster.lock_directory() as directory:
        file = make_inode(directory, make_inode(directory, directory.cluster, 5), 5, type=REGULAR_FILE)
        for number in range(5):
            make_block(directory, file, number << 16, size=LARGE)
    cluster.fail(0)
    with cluster.lock_directory() as directory:
        parent, moved = find(directory, directory.cluster, 5)
        directory.call(op.snapshot, moved, "s")
        directory.call(op.delete, parent, moved, 0)
        directory.call(op.rename, parent, moved, 0, (6, 0))
    bring_back(cluster, 0)


def create_blocks(lock):
    for number in range(4, 9):
        make_block(lock, lock.cluster, number << 16, size=LARGE)


def edit_blocks(lock):
    for number in range(4):
        edit(lock, find(lock, lock.cluster, number << 16)[1], 0, b"new")


def create_entries(lock):
    for number in range(300):
        lock.create(b"%d" % number)


@pytest.mark.parametrize("fill", [create_blocks, edit_blocks, create_entries])
def test_a_full_disk_is_named_and_the_cluster_goes_on(cluster, fill):
    with cluster.lock_directory() as directory:
        directory.call(op.snapshot, directory.cluster, "s")
        for number in range(4):
            make_block(directory, directory.cluster, number << 16, size=LARGE)
    with pytest.raises(NoSpaceError), cluster.lock_directory() as directory:
        fill(directory)
    assert_healthy(cluster)
    assert list(cluster.snapshots(0)) == [b"s"]


def test_one_snapshot_too_many_is_refused():
    with ReferenceCluster(1) as cluster:
        with cluster.lock_directory() as directory:
            for number in range(253):
                directory.call(op.snapshot, directory.cluster, str(number))
        with pytest.raises(NoSpaceError, match="references"), cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "last")
        assert len(cluster.snapshots(0)) == 253
        assert_healthy(cluster)


def test_equal_blocks_of_a_snapshot_each_share_their_own_copy(cluster):
    with cluster.lock_directory() as directory:
        for key in range(5):
            make_block(directory, make_inode(directory, directory.cluster, key), 0, size=LARGE)
    cluster.fail(0)
    for text in (b"one", b"two"):
        with cluster.lock_directory() as directory:
            directory.call(op.snapshot, directory.cluster, "same label")
            for key in range(5):
                edit(directory, find(directory, directory.cluster, key)[1], 16, text)
    bring_back(cluster, 0)
    assert len(cluster.snapshots(0)) == 2


def test_the_result_of_from_chain_leaves_the_locks_balanced(cluster):
    with cluster.lock() as file:
        first, second = (file.call(op.from_chain, item.chain) for item in file.cluster.array[:2])
        file.call(op.unlock, first)
        with pytest.raises(ValueError, match="another node"):
            file.call(op.unlock, second)
    assert_healthy(cluster)


def test_a_data_block_is_not_the_file(cluster):
    with cluster.lock_directory() as directory:
        directory.delete(b"file")
        make_block(directory, directory.cluster, FILE, 0)
    with pytest.raises(NotFoundError):
        cluster.lock()


def test_an_entry_is_found_by_the_key_that_lists_it(cluster):
    with cluster.lock_directory() as directory:
        for key in (5, 6, 7):
            edit(directory, make_inode(directory, directory.cluster, key), 16, b"time")
        directory.delete(b"0x5")
        directory.rename(b"0x6", b"six")
        directory.modify(b"0x7", b"new")
        assert directory.read(b"0x7") == b"new"
        assert find(directory, directory.cluster, op.dirhash(b"six"))[1].focus.data[16:20] == b"time"
        with pytest.raises(ExistsError):
            directory.create(b"0x7")
        with pytest.raises(NotFoundError):
            directory.read(b"%#x" % FILE)
    assert cluster.entries(0) == {b"file": b"", b"six": b"", b"0x7": b"new"}
    assert cluster.lock_read_only(name=b"0x7").data == b"new"


def test_no_entry_is_taken_for_a_record_of_the_store():
    with ReferenceCluster(1, slaves=1) as cluster:
        cluster.fail(1)
        with cluster.lock_directory() as directory:
            make_inode(directory, directory.cluster, 0, name=b"a" * 32)
            make_inode(directory, directory.cluster, 10, op_flags=1, size=1)
        cluster.restart()
        bring_back(cluster, 1)
