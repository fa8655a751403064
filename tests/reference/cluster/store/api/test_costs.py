"""The bytes that some rare paths read grow no faster than their job, and no put waits for all of a long check."""

import pytest

import hammer2_cluster as h2
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.device.faults import FaultyDevice
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_spec.vocabulary import PfsType
from tests.support.recovery_kit import data, opened
from tests.support.soft_kit import SOFT_MASTER, files_of, new_disks
from tests.support.store_kit import Ids

pytestmark = pytest.mark.slow
BLOCK = 1 << 16


def bytes_read(disks, call):
    before = sum(disk.count.bytes_read for disk in disks)
    call()
    return sum(disk.count.bytes_read for disk in disks) - before


def masters(*sizes):
    disks = [FaultyDevice(MemoryDevice(size)) for size in sizes]
    Store.make(disks, [PfsType.MASTER] * len(disks), Ids())
    return disks


def test_a_save_costs_the_same_however_long_two_writers_have_taken_turns():
    disks = [*map(FaultyDevice, new_disks())]
    with opened(disks) as cluster:
        cluster.put("file", b"old")
        writers = [cluster.soft(SOFT_MASTER), cluster.soft(SOFT_MASTER)]
        writers[0].merge()
        for writer in writers:
            writer.get("file")
        costs = [bytes_read(disks, lambda: writers[turn % 2].put("file", b"%d" % turn)) for turn in range(60)]  # noqa: B023 - called at once
        assert max(costs[-10:]) < 1.5 * costs[3]
        assert writers[0].get("file") == b"59"
        conflicts = writers[0].merge()
        assert files_of(cluster) == {"file": b"58"} | {
            copy: b"%d" % (2 * n + 1) for n, (_, copy) in enumerate(conflicts)
        }
        assert len(conflicts) == 30


def test_a_full_node_counts_the_copies_of_many_snapshots_no_more_often_than_those_of_a_few():
    def cost_of_dropping(count):
        disks = masters((count + 8) * BLOCK, *[(3 * count + 16) * BLOCK] * 2)
        with opened(disks) as cluster:
            for number in range(count):
                cluster.put("old", data(number, BLOCK))
                cluster.snapshot(f"snapshot {number}")
        with opened(disks, 0) as cluster:
            cluster.put("new", data("new", count * BLOCK))
        with opened(disks) as cluster:
            reports = []
            cost = bytes_read(disks, lambda: reports.extend(cluster.resync()))
        assert count - 7 <= len(reports[0].removed_snapshots) < count
        return cost

    assert cost_of_dropping(32) < 2.3 * cost_of_dropping(16)


def test_no_put_waits_for_the_whole_check_before_a_node_gives_up_its_version():
    size = 160 * BLOCK
    disks = masters(size * 3 // 2, 3 * size, 3 * size)
    for without, content in ((), b"o"), ((0,), b"n"):
        with opened(disks, *without) as cluster:
            cluster.put("large", content * size)
    connection = Connection(Devices(disks))
    with h2.Cluster(connection) as cluster:
        costs = []
        while not (costs and connection.engine.is_in_sync(0)):
            assert len(costs) < 100
            costs.append(bytes_read(disks, lambda: cluster.put("small", b"")))
    assert max(costs) < size / 2 < 2 * size < sum(costs)
