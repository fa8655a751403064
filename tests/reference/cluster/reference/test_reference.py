"""The reference cluster, as its users call it."""

import gc
import weakref

import pytest
from icontract import ViolationError

from hammer2_cluster import NoQuorumError, NotFoundError, UnknownOutcomeError
from hammer2_cluster.reference import ReferenceCluster, WouldBlockError, operations
from hammer2_cluster.reference.inspection import engine_of
from hammer2_cluster.reference.operations import BrefType, ChainFlag, Inode, Lookup, Resolve


def write(cluster, data):
    with cluster.lock() as file:
        file.modify(data)


def read(cluster):
    with cluster.lock(shared=True) as file:
        return file.data


def test_readers_share_the_lock_and_a_writer_waits_for_both():
    with ReferenceCluster(clients=3) as cluster:
        readers = [cluster.lock(client, shared=True) for client in (0, 1)]
        with pytest.raises(WouldBlockError, match="must wait for the lock of client 0"):
            cluster.lock(2)
        writer = cluster.lock(2, queue=True)
        for reader in readers:
            assert writer.state == "waiting"
            reader.unlock()
        assert writer.state == "held"


def test_a_lock_that_needs_a_resync_names_the_node(cluster):
    cluster.fail(0)
    write(cluster, b"new")
    cluster.reconnect(0)
    cluster.fail(1)
    with pytest.raises(WouldBlockError, match="resync node 0"):
        cluster.lock()
    assert cluster.resync(0)
    assert read(cluster) == b"new"


def test_without_a_quorum_nothing_is_locked_or_resynchronized(cluster):
    cluster.fail(0)
    cluster.fail(1)
    assert "quorum: none\nfocus: none" in str(cluster)
    for call in (cluster.lock, lambda: read(cluster), lambda: cluster.resync(2)):
        with pytest.raises(NoQuorumError):
            call()


def test_an_exception_in_the_block_discards_the_write(cluster):
    file = cluster.lock()
    file.modify(b"discarded")
    with pytest.raises(KeyError), file:
        raise KeyError
    assert read(cluster) == b""


@pytest.mark.parametrize(("phase", "left"), [("blocks", b""), ("header", b""), ("confirmation", b""), ("reply", b"x")])
def test_a_failure_strikes_inside_a_commit(cluster, phase, left):
    cluster.fail(0, during=phase)
    cluster.fail(1, during=phase)
    with pytest.raises(UnknownOutcomeError):
        write(cluster, b"x")
    assert [(node.state, node.data) for node in cluster.nodes[:2]] == [("failed", left)] * 2


def test_a_half_done_resync_keeps_the_old_version_and_follows_later_writes():
    with ReferenceCluster(slaves=1, soft_masters=1) as cluster:
        write(cluster, b"one")
        assert not cluster.resync(3, halfway=True)
        assert (cluster.nodes[3].state, cluster.nodes[3].data) == ("resyncing", b"")
        write(cluster, b"two")
        assert cluster.resync(3)
        assert [node.data for node in cluster.nodes[3:]] == [b"two", b""]
        assert (cluster.resolve().focus, cluster.resolve(soft=True).focus) == (0, 4)


def test_a_shared_lock_cannot_write_and_no_lock_is_released_twice(cluster):
    with cluster.lock(shared=True) as file, pytest.raises(ViolationError, match="modify requires an exclusive lock"):
        file.modify(b"x")
    with pytest.raises(ViolationError, match=r"^unlock requires a locked cluster$"):
        file.unlock()


def test_a_cluster_lives_as_long_as_its_file_and_is_closed_afterwards():
    file = ReferenceCluster().lock()
    gc.collect()
    inode = file.cluster
    assert inode.focus is not None
    del file
    gc.collect()
    assert inode.focus is None


def test_closing_releases_the_locks(cluster):
    files = [cluster.lock(client, queue=True) for client in (0, 1)]
    cluster.close()
    assert [file.state for file in files] == ["released"] * 2
    with pytest.raises(ValueError, match="closed"):
        cluster.lock()


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda _: ReferenceCluster(0), "masters must be from 1 to 8, not 0"),
        (lambda _: ReferenceCluster(5, slaves=4), "all nodes must be from 1 to 8, not 9"),
        (lambda _: ReferenceCluster(semantics="fixed"), "expected original, repaired"),
        (lambda cluster: cluster.fail(-1), "node must be from 0 to 2"),
        (lambda cluster: cluster.fail("0"), "node must be an integer"),
        (lambda cluster: cluster.fail(0, during="lunch"), "during must be one of read, promise"),
        (lambda cluster: cluster.reconnect(0), "node 0 has not failed"),
        (lambda cluster: cluster.lock(True), "client must be an integer"),
        (lambda cluster: cluster.lock().modify("text"), "data must be bytes"),
        (lambda cluster: cluster.lock().modify(bytes(513)), "at most 512"),
        (lambda cluster: cluster.lock().call(len), "not a function of"),
        (lambda cluster: cluster.lock().call(operations.modify, cluster, 0), "cluster must be Cluster"),
        (lambda cluster: cluster.lock().call(operations.set_chainflags, None, ChainFlag.MODIFIED), "only UNLINKED"),
        (lambda cluster: cluster.lock().call(operations.resize, None, None, None, 5, 0), "nradix must be from 10"),
        (lambda cluster: (file := cluster.lock()).call(operations.rename, None, file.cluster, 0, None), "delete first"),
    ],
)
def test_a_wrong_argument_is_named(cluster, call, message):
    with pytest.raises((TypeError, ValueError), match=message):
        call(cluster)


def test_all_33_operations_can_be_called(cluster):
    called = set()

    def call(name, *arguments):
        called.add(getattr(operations, name))
        return file.call(getattr(operations, name), *arguments)

    with cluster.lock() as file:
        inode = file.cluster
        assert call("type", inode) == call("bref", inode).type == BrefType.INODE
        assert (call("need_resize", inode, 1024), call("modified", inode)) == (0, 0)
        call("set_chainflags", inode, ChainFlag.UNLINKED)
        assert call("isunlinked", inode)
        call("clr_chainflags", inode, ChainFlag.UNLINKED)
        for name in ("ref", "drop", "wait", "resolve"):
            call(name, inode)
        loaded = []
        call("load_async", inode, loaded.append, None)
        assert loaded[0].chain is call("rdata", inode)
        second = call("copy", inode)
        assert call("lock", second, Resolve.ALWAYS) == 0
        call("unlock", second)
        assert call("modify", inode, 0) == 0
        assert call("modify_ip", Inode(1, vp=False), inode, 0) is call("wdata", inode)
        call("setmethod_check", inode, inode.focus.bref.methods >> 4)
        assert call("modsync", inode) == 0
        call("setflush", inode)
        assert call("from_chain", inode.focus).focus is inode.focus

    with cluster.lock() as file:
        assert call("snapshot", call("parent", file.cluster), "copy") == 0

    with cluster.lock() as file:
        directory = call("lookup_init", call("parent", file.cluster), 0)
        found, key_next = call("lookup", directory, 0, 0, 2**64 - 1, Lookup.ALWAYS)
        assert call("next", directory, found, key_next, key_next, 2**64 - 1, Lookup.ALWAYS)[0] is None
        error, block = call("create", directory.pmp, directory, None, 1 << 16, 16, BrefType.DATA, 1024, 0)
        assert (error, call("resize", None, directory, block, 11, 0), block.focus.bytes) == (0, 0, 2048)
        assert call("delete", directory, file.cluster, 0) == 0
        assert call("rename", directory, file.cluster, 0, (2**63, 0)) == 0
        call("lookup_done", directory)

    assert called == set(operations.OPERATIONS)
    assert len(called) == 33
    with pytest.raises(NotFoundError):
        cluster.lock()


def test_the_masters_are_in_sync_after_a_rollback(cluster):
    with cluster.lock() as file:
        file.modify(b"discarded")
        file.rollback()
    assert {(node.state, node.data) for node in cluster.nodes} == {("in sync", b"")}


def test_a_restart_keeps_only_the_disks_and_the_planned_failures(cluster):
    cluster.fail(0)
    write(cluster, b"kept")
    files = [cluster.lock(client, queue=True) for client in (0, 1)]
    files[0].modify(b"lost")
    cluster.fail(1, during="read")
    cluster.restart()
    assert [file.state for file in files] == ["failed"] * 2
    assert (cluster.nodes[0].state, cluster.planned_failures) == ("failed", {1: "read"})
    cluster.cancel_planned_failures()
    assert read(cluster) == b"kept"
    cluster.reconnect(0)
    assert cluster.resync(0)
    assert cluster.nodes[0].data == b"kept"


def test_a_reader_without_a_quorum_delays_only_its_last_node(cluster):
    reader = cluster.lock(1, shared=True)
    for node in (1, 2):
        cluster.fail(node)
        cluster.reconnect(node)
        cluster.resync(node)
    write(cluster, b"new")
    assert (reader.decision.quorum, list(reader.copies), reader.copies[0].data) == ((), [0], b"")
    assert cluster.late_nodes == [0]
    assert cluster.leaks()
    reader.unlock()
    assert (cluster.late_nodes, cluster.leaks(), reader.copies) == ([], [], {})


def test_a_slave_that_missed_a_whole_session_is_not_in_sync():
    with ReferenceCluster(masters=2, slaves=1) as cluster:
        for node in (0, 1):
            cluster.fail(node, during="blocks")
        with pytest.raises((NoQuorumError, WouldBlockError)):
            cluster.lock(1)
        for node in (0, 1):
            cluster.reconnect(node)
        cluster.lock(1).rollback()
        assert cluster.nodes[2].tid < cluster.nodes[0].tid
        assert cluster.nodes[2].state != "in sync"


def test_a_lone_master_is_not_taken_out_for_a_repair_from_a_slave_that_lags(monkeypatch):
    monkeypatch.setattr("hammer2_cluster.replication.failure.failures.Failures.forget_read_errors", lambda *_: None)
    with ReferenceCluster(masters=1, slaves=1) as cluster:
        for _ in range(2):
            cluster.fail(0, during="read")
            with pytest.raises((NoQuorumError, WouldBlockError)):
                cluster.lock()
            cluster.reconnect(0)
        cluster.lock().rollback()
        assert cluster.resync(1)
        assert cluster.resync(0)


def test_an_idle_client_keeps_no_volume_that_was_remounted():
    with ReferenceCluster() as cluster:
        cluster.lock(1).unlock()
        volumes = []
        for _ in range(4):
            volumes.append(weakref.ref(engine_of(cluster).roots()[0].volume))
            file = cluster.lock()
            file.modify(b"x")
            file.rollback()
        gc.collect()
        assert [volume() for volume in volumes[1:3]] == [None, None]
