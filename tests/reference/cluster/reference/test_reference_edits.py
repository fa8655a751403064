"""An edit is committed on a quorum, or the caller gets an error, and the cluster then serves as before."""

from contextlib import suppress
from cProfile import Profile
from pstats import Stats
from random import Random

import pytest
from icontract import ViolationError

from hammer2_cluster.reference import ReferenceCluster
from hammer2_cluster.reference import operations as op
from hammer2_cluster.runners.node import QUEUE_LIMIT
from hammer2_cluster.storage.tree.inode_data import OP_FLAGS_AT, REGULAR_FILE
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FILE,
    edit,
    find,
    make_block,
    make_inode,
    writable,
)
from tests.support.reference_kit import assert_healthy, bring_back

pytestmark = pytest.mark.slow
TEXT = slice(512, 515)


@pytest.fixture(params=[False, True], ids=["plain", "links"])
def cluster(request):
    with ReferenceCluster(links=request.param) as made:
        with made.lock() as file:
            file.modify(b"old")
        yield made


def assert_refused(cluster, lock, mistake, *calls):
    def finish():
        for call in calls:
            lock.call(*call)
        lock.unlock()

    with pytest.raises(ViolationError, match=mistake):
        finish()
    assert {node.data for node in cluster.nodes} == {b"old"}
    assert_healthy(cluster)


@pytest.mark.parametrize(
    ("offset", "mistake"),
    [(512, "block table"), (1023, "block table"), *((offset, "root") for offset in (0x51, 0x86, 0x87, 0x90, 0x100))],
)
def test_the_fields_of_one_node_cannot_be_edited(cluster, offset, mistake):
    directory = cluster.lock_directory()
    writable(directory, directory.cluster)[offset] ^= 1
    assert_refused(cluster, directory, mistake, (op.modsync, directory.cluster))


def test_the_super_root_cannot_be_edited(cluster):
    directory = cluster.lock_directory()
    edit(directory, directory.call(op.parent, directory.cluster), 16, b"new")
    assert_refused(cluster, directory, "super-root")


def test_a_byte_that_modsync_leaves_out_is_reported(cluster):
    directory = cluster.lock_directory()
    make_inode(directory, directory.cluster, 5, op_flags=2, pfs_type=6)
    assert_refused(cluster, directory, "does not copy")


@pytest.mark.parametrize("length", [0, 515, 100_000])
def test_a_block_keeps_its_length(cluster, length):
    file = cluster.lock()
    writable(file, file.cluster)[:] = bytes(length)
    assert_refused(cluster, file, "length", (op.modsync, file.cluster))


def test_an_edit_that_a_new_focus_overwrites_is_reported(cluster):
    reader = cluster.lock_read_only(1)
    file = cluster.lock()
    reader.unlock()
    writable(file, file.cluster)[TEXT] = b"new"
    assert_refused(cluster, file, "modsync", (op.resolve, file.cluster), (op.modsync, file.cluster))


def test_an_edit_of_the_data_from_before_a_resize_is_reported(cluster):
    file = cluster.lock()
    data = writable(file, file.cluster)
    file.call(op.resize, None, file.call(op.parent, file.cluster), file.cluster, 11, 0)
    data[TEXT] = b"new"
    assert_refused(cluster, file, "modsync", (op.modsync, file.cluster))


def test_an_edit_without_modify_is_reported_after_the_unlock_of_its_element(cluster):
    directory = cluster.lock_directory()
    _, file = find(directory, directory.cluster, FILE)
    directory.call(op.rdata, file).data[TEXT] = b"new"
    assert_refused(cluster, directory, "call modify", (op.unlock, file))


def test_an_edit_in_a_callback_needs_modsync(cluster):
    def callback(iocb):
        iocb.chain.data[TEXT] = b"new"

    file = cluster.lock()
    assert_refused(cluster, file, "modsync", (op.modify, file.cluster, 0), (op.load_async, file.cluster, callback, 0))


def test_embedded_data_cannot_replace_a_table_with_changes(cluster):
    directory = cluster.lock_directory()
    file = make_inode(directory, directory.cluster, 5, type=REGULAR_FILE)
    make_block(directory, file, 0)
    edit(directory, file, OP_FLAGS_AT, b"\1")
    assert_refused(cluster, directory, "block table that has changes")


def test_a_table_cannot_be_cleared_by_way_of_embedded_data(cluster):
    with cluster.lock_directory() as directory:
        make_block(directory, make_inode(directory, directory.cluster, 5), 0)
    directory = cluster.lock_directory()
    _, inode = find(directory, directory.cluster, 5)
    writable(directory, inode)[OP_FLAGS_AT] = 1
    writable(directory, inode)[512:] = bytes(512)
    edit(directory, inode, OP_FLAGS_AT, b"\0")
    assert_refused(cluster, directory, "does not copy")
    directory = cluster.lock_directory()
    _, inode = find(directory, directory.cluster, 5)
    find(directory, inode, 0)
    edit(directory, inode, OP_FLAGS_AT, b"\1")
    edit(directory, inode, OP_FLAGS_AT, bytes(1024 - OP_FLAGS_AT))
    assert_refused(cluster, directory, "is held")


def test_a_blockref_cannot_be_edited(cluster):
    file = cluster.lock()
    file.modify(b"new")
    file.call(op.wdata, file.cluster).bref.methods = 0
    assert_refused(cluster, file, "blockref")


def test_an_edit_is_not_lost_with_its_focus_in_the_middle_of_a_move(cluster):
    directory = cluster.lock_directory()
    parent, file = find(directory, directory.cluster, FILE)
    directory.call(op.delete, parent, file, 0)
    writable(directory, file)[TEXT] = b"new"
    cluster.fail(0)
    directory.call(op.rename, parent, file, 0, None)
    directory.call(op.modsync, file)
    with pytest.raises(ViolationError, match="modsync"):
        directory.unlock()


def test_two_detached_elements_with_one_key_have_their_own_edits(cluster):
    directory = cluster.lock_directory()
    parent, file = find(directory, directory.cluster, FILE)
    directory.call(op.delete, parent, file, 0)
    other = make_inode(directory, directory.cluster, FILE)
    directory.call(op.delete, parent, other, 0)
    writable(directory, file)[16] = 1
    edit(directory, other, 16, b"\1")
    assert_refused(cluster, directory, "modsync", (op.rename, parent, file, 0, None))


def test_the_edit_of_a_reader_is_taken_back_for_the_other_readers(cluster):
    with cluster.lock(1, shared=True) as other:
        file = cluster.lock(shared=True)
        file.call(op.rdata, file.cluster).data[TEXT] = b"new"
        with pytest.raises(ViolationError, match="call modify"):
            file.unlock()
        assert other.data == b"old"


def test_an_edit_through_the_reference_of_a_reader_is_not_committed_on_one_node():
    cluster = ReferenceCluster()  # with links, the reader would not share the writer's memory
    with cluster.lock_directory() as directory:
        directory.modify(b"file", b"old")
        directory.create(b"other")
    with cluster.lock_read_only(1, name=b"other") as reader:
        root = reader.call(op.parent, reader.cluster)
        reference, _ = reader.call(op.lookup, root, 0, FILE, FILE, op.Lookup.NOLOCK | op.Lookup.SHARED)
        reader.call(op.unlock, root)
        writer = cluster.lock()
        writable(writer, writer.cluster)
        writer.call(op.modsync, writer.cluster)
        reference.focus.data[TEXT] = b"new"
    with pytest.raises(ViolationError, match="lacks an edit"):
        writer.unlock()
    assert [node.data for node in cluster.nodes] == [b"old"] * 3


def test_a_write_through_a_shared_lookup_waits_for_a_reader(cluster):
    with cluster.lock_read_only(1) as reader:
        with cluster.lock_directory() as directory:
            edit(directory, find(directory, directory.cluster, FILE, op.Lookup.SHARED)[1], 512, b"new")
            assert reader.data == b"old"
        assert reader.data == b"old"
    assert {node.data for node in cluster.nodes} == {b"new"}


def test_a_lost_focus_shows_a_write_through_another_cluster(cluster):
    with cluster.lock_directory() as directory:
        _, file = find(directory, directory.cluster, FILE)
        directory.modify(b"file", b"one")
        cluster.fail(0)
        directory.modify(b"file", b"two")
        assert directory.call(op.rdata, file).data[TEXT] == b"two"
        directory.call(op.modsync, file)
    bring_back(cluster, 0)
    assert cluster.nodes[0].data == b"two"


def calls_before_modsync(lock, file):
    writable(lock, file)[TEXT] = b"new"
    lock.create(b"other")
    lock.call(op.unlock, file)
    lock.call(op.modsync, find(lock, lock.cluster, FILE)[1])


def edit_before_modify(lock, file):
    lock.call(op.rdata, file).data[TEXT] = b"new"
    edit(lock, file, 0, b"")


def edit_of_every_member(lock, file):
    lock.call(op.modify, file, 0)
    for _, chain in file.members():
        chain.data[TEXT] = b"new"


def overwritten_edit(lock, file):
    writable(lock, file)[TEXT] = b"one"
    lock.modify(b"file", b"new")


def reverted_edit(lock, file):
    lock.modify(b"file", b"new")
    writable(lock, file)[TEXT] = b"one"
    writable(lock, file)[TEXT] = b"new"


def deleted_edit(lock, file):
    writable(lock, file)[TEXT] = b"one"
    lock.delete(b"file")
    lock.create(b"file", b"new")


def truncated_edit(lock, file):
    parent = lock.call(op.parent, file)
    lock.call(op.resize, None, parent, file, 11, 0)
    writable(lock, file)[1500] = 1
    for radix in (10, 11):
        lock.call(op.resize, None, parent, file, radix, 0)
    edit(lock, file, 512, b"new")


def assigned_data(lock, file):
    data = writable(lock, file)
    lock.call(op.wdata, file).data = bytes(data).replace(b"old", b"new")
    lock.call(op.modsync, file)


def conversion_in_two_steps(lock, file):
    writable(lock, file)[OP_FLAGS_AT] = 0
    edit(lock, file, 512, bytes(3))
    writable(lock, file)[TEXT] = b"new"
    edit(lock, file, OP_FLAGS_AT, b"\1")


@pytest.mark.parametrize(
    "calls",
    [
        calls_before_modsync,
        edit_before_modify,
        edit_of_every_member,
        overwritten_edit,
        reverted_edit,
        deleted_edit,
        truncated_edit,
        assigned_data,
        conversion_in_two_steps,
    ],
)
def test_an_unusual_order_with_a_right_result_is_committed(cluster, calls):
    with cluster.lock_directory() as directory:
        calls(directory, find(directory, directory.cluster, FILE)[1])
    assert cluster.nodes[2].data == b"new"
    assert_healthy(cluster)


def test_a_single_master_needs_no_modsync():
    with ReferenceCluster(1, slaves=1) as cluster:
        with cluster.lock() as file:
            file.modify(b"old")
            file.call(op.wdata, file.cluster).data[TEXT] = b"new"
        assert cluster.nodes[0].data == b"new"


def random_calls(seed):
    """Return whether random calls are committed, the content that their caller has written, and that of the nodes."""
    dice = Random(seed)
    with ReferenceCluster(links=dice.random() < 0.3) as cluster:
        written = bytearray(b"old")
        with cluster.lock() as file:
            file.modify(written)
        reader = cluster.lock_read_only(1) if dice.random() < 0.4 else None
        lock = cluster.lock_directory()
        files = [find(lock, lock.cluster, FILE)[1] for _ in range(2)]
        buffers = [writable(lock, files[0])]
        with suppress(ViolationError):
            for byte in range(dice.randrange(2, 9)):
                file, offset = dice.choice(files), dice.randrange(3)
                match dice.choice(["edit", "edit", "old edit", "modsync", "modsync", "call", "overwrite", "event"]):
                    case "edit":
                        buffers.append(lock.call(op.wdata, file).data)
                        buffers[-1][512 + offset] = written[offset] = byte
                    case "old edit":
                        dice.choice(buffers)[512 + offset] = written[offset] = byte
                    case "modsync":
                        lock.call(op.modsync, file)
                    case "call":
                        lock.call(*dice.choice([(op.resolve, file), (op.modify, file, 0), (op.parent, file)]))
                    case "overwrite":
                        written[:] = bytes([byte]) * 3
                        lock.modify(b"file", written)
                    case "event" if len(cluster.locks) == 2:
                        reader.unlock()
                    case "event" if len(cluster.mounted_nodes) == 3:
                        cluster.fail(offset)
            lock.unlock()
        if reader:
            reader.rollback()
        cluster.lock().unlock()
        return (
            lock.state == "released",
            bytes(written),
            {node.data for node in cluster.nodes if node.state == "in sync"},
        )


@pytest.mark.parametrize("runs", [40, pytest.param(400, marks=pytest.mark.long)])
def test_random_calls_commit_every_edit_or_none(runs):
    outcomes = set()
    for seed in range(runs):
        is_committed, written, stored = random_calls(seed)
        assert stored == {written if is_committed else b"old"}, seed
        outcomes.add(is_committed)
    assert outcomes == {False, True}


def calls_made_by(work):
    with Profile() as profile:
        work()
    return Stats(profile).total_calls


@pytest.mark.parametrize("change", ["none", "edit", "resize"])
def test_a_call_costs_no_more_late_in_a_long_lock(cluster, change):
    def rounds():
        for number in range(12):
            parent, file = find(directory, directory.cluster, FILE)
            if change == "edit":
                edit(directory, file, 512, bytes([number]))
            elif change == "resize":
                directory.call(op.resize, None, parent, file, 10 + number % 2, 0)
            directory.call(op.unlock, file)
            directory.call(op.lookup_done, parent)

    with cluster.lock_directory() as directory:
        first = calls_made_by(rounds)
        rounds()
        assert calls_made_by(rounds) < 1.03 * first


@pytest.mark.slow
@pytest.mark.parametrize("shared", [False, True])
def test_an_unlock_releases_more_clusters_than_a_queue_has_room_for(cluster, shared):
    flags = op.Lookup.SHARED if shared else 0
    with cluster.lock_directory(shared=shared) as directory:
        if not shared:
            directory.modify(b"file", b"new")
        for _ in range(QUEUE_LIMIT + 1):
            directory.call(op.lookup_init, directory.cluster, flags)
    assert {node.state for node in cluster.nodes} == {"in sync"}
    assert shared or {node.data for node in cluster.nodes} == {b"new"}
    assert not cluster.leaks()
