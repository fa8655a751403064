"""A majority sets the pace, and concurrent puts share a commit. No test here measures time."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.deadline import CURRENT
from hammer2_cluster.replication.session.barrier import Barrier
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_cluster.store.service import Service
from tests.support.network_kit import GatedDevice, Queued
from tests.support.sim_kit import devices_with
from tests.support.waiting import wait_until


@contextmanager
def gated_cluster():
    media = Queued([GatedDevice(FaultyDevice(device)) for device in devices_with(3)])
    with h2.Cluster(Connection(media), timeout=120) as cluster:
        cluster.put("first", b"x")
        cluster.status()
        try:
            yield cluster, media
        finally:
            for gate in media.devices:
                gate.open.set()


@pytest.mark.claims("C02")
def test_a_hung_node_overflows_and_is_resynchronized():
    with gated_cluster() as (cluster, media):
        media.devices[2].open.clear()
        media.queues[2].limit = 100_000
        for n in range(10):
            cluster.put("file", b"%d" % n)
            assert cluster.get("file") == b"%d" % n
            assert media.queues[2].backlog < 130_000
        assert "lags behind" in cluster.warnings[2]
        media.devices[2].open.set()
        media.queues[2].limit = 1 << 24
        wait_until(lambda: cluster.put("file", b"last") or cluster.status().healthy)


@pytest.mark.claims("C02")
def test_a_service_does_not_wait_for_a_hung_node():
    gates = [*map(GatedDevice, devices_with(3))]
    with closing(Service(gates, grace=10**6)) as service:
        files = service.clients[0].filesystem
        for n in range(6):
            service.write(0, lambda: files.put(b"file", [b"x"], 1))
            if n == 1:
                assert service.wait_for_nodes(120) == []
                gates[0].open.clear()
        assert service.queues[0].backlog
        gates[0].open.set()
        assert service.wait_for_nodes(120) == []


@pytest.mark.slow
@pytest.mark.parametrize("fault", [Fault(Kind.HANG), Fault(Kind.SLOW, ticks=10**6)], ids=["hang", "slow"])
def test_service_does_not_wait_for_a_node_with_an_injected_delay(fault):
    with closing(Service(devices_with(3), grace=10**6)) as service:
        files = service.clients[0].filesystem
        for n in range(6):
            service.write(0, lambda: files.put(b"file", [b"x"], 1))
            if n == 1:
                assert service.wait_for_nodes(120) == []
                service.devices[0].faults.append(fault)
        assert service.queues[0].backlog


def outcome_without_a_majority(how):
    with gated_cluster() as (cluster, media):
        for gate in media.devices[1:]:
            if how == "hang":
                gate.open.clear()
            else:
                gate.below.faults.append(Fault(Kind.WRITE_ERROR))
        try:
            cluster.put("first", b"y", timeout=2 if how == "hang" else 120)
        except h2.ClusterError as error:
            return type(error)
        return None


@pytest.mark.parametrize("how", ["fail", pytest.param("hang", marks=pytest.mark.slow)])
def test_a_write_that_is_only_queued_is_not_acknowledged(how):
    assert outcome_without_a_majority(how) is h2.UnknownOutcomeError


def test_queued_write_is_acknowledged_if_the_barrier_is_disabled(monkeypatch):
    async def at_once(*_):
        return True

    monkeypatch.setattr(Barrier, "reached", at_once)
    assert outcome_without_a_majority("fail") is None


@contextmanager
def puts_in_line(cluster, media, puts):
    """Yield the futures of puts that have all waited behind another one."""
    lock = cluster._shared.lock  # noqa: SLF001 - the only sign that a thread has arrived
    for gate in media.devices:
        gate.open.clear()
    with ThreadPoolExecutor(1 + len(puts)) as pool:
        futures = []
        for arguments in [("blocker", bytes(70_000)), *puts]:
            futures.append(pool.submit(cluster.put, *arguments))
            wait_until(lambda: lock.holder and 1 + len(lock.waiting) == len(futures))
        for gate in media.devices:
            gate.open.set()
        yield futures[1:]


@pytest.mark.slow
def test_waiting_puts_share_one_commit_and_the_last_of_a_name_wins():
    with gated_cluster() as (cluster, media):
        before = cluster.status().nodes[0].tid
        with puts_in_line(cluster, media, [("a", b"1"), ("b", b"2"), ("c", b"3"), ("b", b"4")]) as futures:
            assert [future.result() for future in futures] == [None] * 4
        assert [*map(cluster.get, "abc")] == [b"1", b"4", b"3"]
        assert cluster.status().nodes[0].tid == before + 3


def test_a_group_shares_an_unknown_outcome(monkeypatch):
    with gated_cluster() as (cluster, media):
        write, calls = Connection.write, []

        def fail_the_second(connection, change):
            calls.append(change)
            if len(calls) == 2:
                raise h2.UnknownOutcomeError("lost")
            write(connection, change)

        monkeypatch.setattr(Connection, "write", fail_the_second)
        with puts_in_line(cluster, media, [("a", b"1"), ("b", b"2")]) as futures:
            assert [type(future.exception()) for future in futures] == [h2.UnknownOutcomeError] * 2


@pytest.mark.slow
def test_a_put_without_room_fails_no_other_of_its_group():
    with gated_cluster() as (cluster, media):
        with puts_in_line(cluster, media, [(f"{n}", bytes(1 << 16)) for n in range(30)] + [("tiny", b"")]) as futures:
            errors = [future.exception() for future in futures]
        assert {*map(type, errors)} == {type(None), h2.NoSpaceError}
        assert {*cluster.names()} - {"a", "b", "first", "blocker", "tiny"} == {
            f"{n}" for n in range(30) if not errors[n]
        }
        assert errors[0] is None


@pytest.mark.slow
@pytest.mark.parametrize("then", ["write", "close"])
def test_a_long_resync_is_spread_over_many_writes(monkeypatch, then):
    monkeypatch.setattr("hammer2_cluster.store.api.client.pacing.STEPS_PER_WRITE", 0)
    devices = devices_with(3)
    with h2.Cluster(Connection(Devices([*devices[:2], None]))) as cluster:
        for n in range(30):
            cluster.put(f"{n}", b"x")
    with h2.Cluster(Connection(Devices(devices))) as cluster:
        healthy = []
        for n in range(30 if then == "write" else 1):
            cluster.put("later", b"%d" % n)
            assert cluster.get("later") == b"%d" % n
            healthy.append(cluster.status().healthy)
    assert not healthy[0]
    assert healthy[-1] == (then == "write")
    assert cluster.status().healthy


def test_a_short_timeout_fails_no_other_put_of_its_group(monkeypatch):
    with gated_cluster() as (cluster, media):
        write, deadlines = Connection.write, []

        def record(connection, change):
            deadlines.append(CURRENT.get().seconds)
            write(connection, change)

        monkeypatch.setattr(Connection, "write", record)
        put = cluster.put
        monkeypatch.setattr(cluster, "put", lambda name, data, timeout=None: put(name, data, timeout=timeout))
        with puts_in_line(cluster, media, [("a", b"", 100), ("b", b"", 900), ("c", b"", 200)]) as futures:
            assert [future.result() for future in futures] == [None] * 3
        assert deadlines[1:] == [900]
