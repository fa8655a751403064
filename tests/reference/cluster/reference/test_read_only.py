"""Read-only locks and caches."""

import pytest
from icontract import ViolationError

from hammer2_cluster.original.as_of import focus_a_cache
from hammer2_cluster.reference import (
    FILE_NAME,
    LockState,
    NodeState,
    NoQuorumError,
    NotFoundError,
    ReferenceCluster,
    StoreError,
    WouldBlockError,
)
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import engine_of
from hammer2_cluster.storage.tree.inode_data import TABLE_AT
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_spec.vocabulary import ChainFlag
from tests.support.reference_kit import assert_healthy

SLAVE, CACHE = 3, 4


@pytest.fixture(params=[False, True], ids=["plain", "links"])
def cluster(request):
    with ReferenceCluster(3, slaves=1, caches=1, links=request.param) as cluster:
        write(cluster, b"one", SLAVE, CACHE)
        yield cluster


def write(cluster, data, *following):
    with cluster.lock(1) as file:
        file.modify(data)
    for node in following:
        assert cluster.resync(node)


def read(cluster, name=FILE_NAME):
    with cluster.lock_read_only(name=name) as file:
        return file.retained, file.focus, file.data


@pytest.mark.claims("C31", "C32")
def test_a_lock_outlasts_a_write_the_masters_and_the_cache_but_not_its_complete_member(cluster):
    file = cluster.lock_read_only()
    assert (file.retained, file.focus, [*file.copies]) == (SLAVE, CACHE, [CACHE])
    write(cluster, b"two")
    for master in range(3):
        cluster.fail(master)
    assert (file.focus, file.data) == (CACHE, b"one")
    cluster.fail(CACHE)
    assert (file.focus, file.data) == (SLAVE, b"one")
    cluster.fail(SLAVE)
    assert (file.retained, file.focus) == (None, None)
    with pytest.raises(NoQuorumError):
        _ = file.data
    file.unlock()


@pytest.mark.claims("C31")
def test_a_cache_is_not_read_without_its_complete_member(cluster):
    with cluster.lock_read_only() as file:
        cluster.fail(SLAVE)
        assert file.focus is file.cluster.focus is None
    assert cluster.leaks() == []


def test_a_complete_member_that_crashes_while_it_takes_over_leaves_no_focus(cluster):
    with cluster.lock_read_only() as file:
        cluster.fail(SLAVE, during="read")
        cluster.fail(CACHE)
        assert (file.focus, cluster.nodes[SLAVE].state) == (None, NodeState.FAILED)


@pytest.mark.claims("C03", "C31")
def test_an_old_copy_is_not_read_but_an_old_cache_serves_the_entries_that_are_unchanged(cluster):
    with cluster.lock_directory() as directory:
        directory.create(b"new", b"content")
    assert read(cluster) == (0, CACHE, b"one")
    assert read(cluster, b"new") == (0, 0, b"content")
    write(cluster, b"two", SLAVE)
    assert read(cluster) == (SLAVE, SLAVE, b"two")
    with cluster.lock_directory() as directory:
        directory.delete(FILE_NAME)
    with pytest.raises(NotFoundError):
        read(cluster)
    assert cluster.leaks() == []


@pytest.mark.parametrize("node", [SLAVE, CACHE])
def test_a_copy_with_an_unflushed_write_neither_confirms_nor_is_confirmed(node):
    with ReferenceCluster(3, slaves=1, caches=1) as cluster:
        write(cluster, b"one", SLAVE, CACHE)
        with cluster.lock_read_only(1):  # it keeps the chains in memory
            [chain] = engine_of(cluster).roots()[node].children.all()
            chain.flags |= ChainFlag.MODIFIED
            if node == CACHE:
                chain.data[TABLE_AT : TABLE_AT + 3] = b"bad"
            assert read(cluster) == (SLAVE, SLAVE, b"one")


@pytest.mark.parametrize(
    ("function", "old", "new", "rule"),
    [
        ("votes:confirmed", "slots[i].tid == slots[retained].tid", "True", "a confirmed copy"),
        ("as_of:focus_a_cache", "if hits:", "if False:", "a confirmed cache is the focus"),
        (
            "as_of:focus_a_cache",
            "cluster.focus = cluster.array[min(hits)].chain",
            "cluster.focus, cluster.array[retained].chain = cluster.array[3].chain, None",
            "is retained",
        ),
    ],
)
def test_a_bug_breaks_a_contract(function, old, new, rule):
    with ReferenceCluster(3, caches=2) as cluster:
        write(cluster, b"one", 3)
        with (
            injected(Edit(f"hammer2_cluster.original.{function}", old, new), with_contracts=True),
            pytest.raises(ViolationError, match=focus_a_cache.__name__) as error,
        ):
            cluster.lock_read_only()
        assert rule in str(error.value)


def test_a_cache_never_votes(cluster):
    write(cluster, b"two", SLAVE)
    assert "SSYNCED" in cluster.resolve().flags
    cluster.resync(CACHE)
    cluster.fail(0)
    cluster.fail(1)
    for lock in (cluster.lock, cluster.lock_read_only):
        with pytest.raises(NoQuorumError):
            lock()


@pytest.mark.parametrize("node", [SLAVE, CACHE])
def test_a_node_that_crashes_within_the_lock_is_replaced(cluster, node):
    cluster.fail(node, during="read")
    assert read(cluster) == ((0, CACHE, b"one") if node == SLAVE else (SLAVE, SLAVE, b"one"))
    assert cluster.leaks() == []


def test_a_half_copied_cache_neither_delays_a_lock_nor_is_read(cluster):
    write(cluster, b"two", SLAVE)
    cluster.resync(CACHE, halfway=True)
    retained, _, data = read(cluster)
    assert (retained, data) == (SLAVE, b"two")
    assert cluster.resync(CACHE)
    assert read(cluster) == (SLAVE, CACHE, b"two")


def test_a_lock_needs_no_session_after_a_restart(cluster):
    cluster.restart()
    assert read(cluster) == (0, CACHE, b"one")


def test_a_lock_waits_for_a_writer_and_cannot_write(cluster):
    writer = cluster.lock(1)
    with pytest.raises(WouldBlockError):
        cluster.lock_read_only()
    file = cluster.lock_read_only(queue=True)
    assert (file.state, file.retained, file.focus) == (LockState.WAITING, None, None)
    writer.modify(b"two")
    writer.unlock()
    assert file.data == b"two"
    with pytest.raises(ViolationError, match="exclusive"):
        file.modify(b"three")


def test_an_entry_is_found_behind_another_at_the_key_of_its_name(cluster):
    with cluster.lock_directory() as directory:
        parent = directory.call(op.lookup_init, directory.cluster, 0)
        key = op.dirhash(b"second")
        directory.call(op.lookup, parent, 0, key, key, 0)
        directory.call(op.create, None, parent, None, key, 0, op.BrefType.INODE, op.INODE_BYTES, 0)
        directory.create(b"second", b"content")
    assert read(cluster, b"second")[2] == b"content"


@pytest.mark.claims("C31")
def test_narrowed_can_be_called_like_an_operation(cluster):
    with cluster.lock_directory(shared=True) as directory:
        unlocked = directory.call(op.copy, directory.cluster)
        for prefer, expected in ((SLAVE, SLAVE), (CACHE, 0), (None, 0)):
            view = directory.call(op.narrowed, unlocked, lambda _: True, prefer)
            assert [node for node, _ in view.members()] == [expected]
        assert directory.call(op.narrowed, unlocked, lambda _: False) is None
    assert cluster.leaks() == []


@pytest.mark.parametrize("caches", [-1, 6])
def test_too_many_or_too_few_caches_are_refused(caches):
    with pytest.raises(ValueError, match="must be from"):
        ReferenceCluster(3, caches=caches)


def test_a_cache_is_no_soft_member_and_a_preferred_member_must_exist(cluster):
    with pytest.raises(StoreError, match="is a cache"):
        cluster.lock(soft=CACHE)
    with cluster.lock_directory(shared=True) as directory, pytest.raises(ValueError, match="prefer"):
        directory.call(op.narrowed, directory.call(op.copy, directory.cluster), bool, CACHE + 1)


@pytest.mark.slow
@pytest.mark.parametrize("step", ["restart", "close", "lock", "fail", "entries", "unlock", "rollback"])
def test_a_callback_cannot_take_a_step(cluster, step):
    directory = cluster.lock_directory(1, shared=True)
    call = getattr(directory if step in ("entries", "unlock", "rollback") else cluster, step)
    with pytest.raises(ValueError, match="callback"):
        directory.call(op.load_async, directory.cluster, lambda _: call(0) if step == "fail" else call(), None)
    assert cluster.locks == cluster.leaks() == []
    write(cluster, b"two")


def test_a_master_that_a_reader_has_delayed_creates_no_snapshot_after_its_rollback():
    with ReferenceCluster() as cluster:
        reader = cluster.lock_read_only(0)
        directory = cluster.lock_directory(1)
        directory.entries()
        assert cluster.late_nodes == [0]
        assert directory.call(op.snapshot, directory.cluster, "abandoned") == 0
        directory.rollback()
        reader.unlock()
        assert cluster.leaks() == []
        write(cluster, b"later", 0)
        assert [cluster.snapshots(node) for node in range(3)] == [{}] * 3


def test_a_late_reader_puts_no_master_out_of_sync():
    cluster = ReferenceCluster(clients=3)
    with cluster.lock_read_only(2):
        with cluster.lock(0) as file:
            file.modify(b"new")
        with cluster.lock(1, shared=True) as file:
            assert file.data == b"new"
    assert_healthy(cluster)


@pytest.mark.slow
def test_a_read_only_lock_outlasts_a_write_of_forty_entries():
    cluster = ReferenceCluster()
    with cluster.lock_read_only(1) as reader:
        with cluster.lock_directory() as directory:
            directory.read(b"file")
            for number in range(40):
                directory.create(b"entry %d" % number)
        assert reader.data == b""
    assert_healthy(cluster)


@pytest.mark.slow
@pytest.mark.parametrize("entries", [2, 12])
def test_the_next_writer_waits_for_a_master_that_is_late_with_the_write_of_another(entries):
    cluster = ReferenceCluster(clients=3)
    with cluster.lock_read_only(1):
        with cluster.lock_directory(0) as directory:
            for number in range(entries):
                directory.create(b"entry %d" % number)
        with cluster.lock(2) as file:
            file.modify(b"new")
        with pytest.raises(WouldBlockError):
            cluster.lock(0)
    assert_healthy(cluster)
