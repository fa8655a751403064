"""Free space stays usable, and every limit is a plain refusal."""

import random
from contextlib import closing, suppress
from itertools import count

import pytest

import hammer2_cluster
import hammer2_cluster as h2
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks.compaction import compact
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.file_data import is_fragmented
from hammer2_cluster.storage.files.filesystem import MAX_SNAPSHOTS
from hammer2_cluster.storage.tree.free_extents import FreeExtents
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_cluster.store.service import Service
from tests.support.store_kit import make, memory, problems

MIB = 1 << 20


def empty(nodes=1, size=MIB):
    devices = memory(nodes, size)
    make(devices)
    return devices


def opened(devices):
    return h2.Cluster(Connection(Devices(devices)))


def free(cluster):
    return cluster.status().nodes[0].free


def fill(cluster):
    """Store small files until not one more fits."""
    numbers = count()
    for batch in (50, 1):
        with suppress(h2.NoSpaceError):
            while True:
                cluster.put_many({f"f{next(numbers)}": bytes(100) for _ in range(batch)})


def fragmented(nodes):
    """Return the devices of a store with a few small blocks in most large extents, and the files of its snapshot."""
    devices = empty(nodes)
    kept = {f"kept{n}": b"%4d" % n * 200 for n in range(22)}
    for n, (name, content) in enumerate(kept.items()):
        connection = Connection(Devices(devices))
        with h2.Cluster(connection) as cluster:
            for volume in connection.engine.chains.volumes:
                for _ in range(n * 28):  # taken only in memory, so that the file lands behind a gap
                    volume.freemap.allocate(10)
            cluster.put(name, content)
    with opened(devices) as cluster:
        cluster.snapshot("then")
    assert not at_once(open_volume(devices[0])).freemap.has_extents(16, 8)
    return devices, kept


def test_small_blocks_fill_gaps_before_they_split_a_large_extent():
    extents = FreeExtents(bytes(64) + b"\1" * 63 + bytes(1))
    assert extents.take(10) == 127 * 1024
    assert extents.usable_bytes(16) == 65536


def test_freed_extents_join_again():
    chance = random.Random(1)
    extents = FreeExtents(bytes(1024))
    blocks = [(extents.take(radix), radix) for radix in chance.choices(range(10, 15), k=100)]
    chance.shuffle(blocks)
    for offset, radix in blocks:
        extents.give_back(offset, radix)
    assert extents.usable_bytes(16) == extents.usable_bytes(10) == MIB


@pytest.mark.slow
def test_small_batches_do_not_fragment_an_image():
    devices = empty()
    with opened(devices) as cluster:
        for n in range(25):
            cluster.put_many({f"record{n}": bytes(100)} | {f"counter{k}": b"%d" % n for k in range(20)})
        assert not is_fragmented(at_once(open_volume(devices[0])))
        cluster.put("photo", bytes(MIB // 2))


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 3])
def test_fragmented_store_takes_a_large_file(nodes):
    devices, kept = fragmented(nodes)
    with opened(devices) as cluster:
        cluster.put("photo", bytes(MIB // 2))
        assert {name: cluster.get(name, snapshot="then") for name in kept} == kept
        assert cluster.status().healthy
    assert not problems(devices)


@pytest.mark.slow
def test_compaction_can_stop_after_any_write():
    (device,), kept = fragmented(1)
    images = []

    class Recorded(MemoryDevice):
        async def write(self, offset, data):
            await super().write(offset, data)
            images.append(MemoryDevice(MIB, bytes(self.content)))

    recorded = Recorded(MIB, device.content)
    at_once(compact(lambda: open_volume(recorded), lambda: None))
    assert not is_fragmented(at_once(open_volume(images[-1])))
    for image in images:
        with opened([image]) as cluster:
            assert {name: cluster.get(name, snapshot="then") for name in kept} == kept
        assert not problems([image])


@pytest.mark.slow
def test_store_that_is_full_of_small_files_says_so_and_removes_them():
    with opened(empty(3, MIB // 2)) as cluster:
        fill(cluster)
        assert not cluster.status().writable
        for name in cluster.names()[:20]:
            cluster.remove(name)
        assert cluster.status().writable
        cluster.put("new", bytes(100))


@pytest.mark.long
def test_snapshot_limit_is_a_plain_refusal():
    devices = empty(size=4 * MIB)
    with opened(devices) as cluster:
        cluster.put("f0", b"1")
        for day in range(MAX_SNAPSHOTS):
            cluster.snapshot(f"daily-{day}")
        with pytest.raises(h2.NoSpaceError, match="delete one"):
            cluster.snapshot("next")
        cluster.delete_snapshot("daily-0")
        cluster.snapshot("next")
    assert not problems(devices)


def with_large_snapshot():
    devices = empty(3)
    with opened(devices) as cluster:
        cluster.put("old", bytes(MIB // 2))
        cluster.snapshot("then")
        cluster.remove("old")
    return devices


@pytest.mark.slow
@pytest.mark.parametrize("remedy", ["put", "resync"])
def test_space_of_a_snapshot_is_freed_after_an_interrupted_deletion(remedy):
    connection = Connection(Devices(with_large_snapshot()))
    with h2.Cluster(connection) as cluster:
        connection.write(lambda filesystem: filesystem.remove_snapshot(b"then"))
        assert free(cluster) < MIB // 2
        if remedy == "put":
            cluster.put("new", bytes(MIB // 2))
            cluster.remove("new")
        else:
            cluster.resync()
        assert free(cluster) > MIB // 2


@pytest.mark.slow
def test_service_frees_the_space_of_a_deleted_snapshot():
    devices = with_large_snapshot()
    with closing(Service(devices, grace=10_000)) as service:
        service.write(0, lambda: service.clients[0].filesystem.remove_snapshot(b"then"))
    with opened(devices) as cluster:
        assert sum(node.free > MIB // 2 for node in cluster.status().nodes) >= 2


@pytest.mark.slow
def test_space_that_a_resync_has_pinned_is_no_reason_to_refuse_a_put():
    connection = Connection(Devices(empty(nodes=3)))
    with h2.Cluster(connection) as cluster:
        cluster.put("file", bytes(5 << 16))
        for volume in connection.engine.chains.volumes:
            volume.pin("a copy in progress")
        for value in (1, 2):
            cluster.put("file", bytes([value]) * (5 << 16))
        assert cluster.get("file") == bytes([2]) * (5 << 16)


@pytest.mark.long
@pytest.mark.parametrize("changes", ["none", "before", "after"])
def test_a_snapshot_costs_a_slave_about_as_much_as_its_master(tmp_path, changes):
    names = [f"f{number}" for number in range(200)]
    with h2.create(tmp_path / "store", size=MIB, masters=1, slaves=1) as cluster:
        cluster.put_many(dict.fromkeys(names, b"first"))
    with h2.open(tmp_path / "store", auto_resync=False) as cluster:
        cluster.resync()
        before = [node.free for node in cluster.status().nodes]
        for number in range(5):
            change = dict.fromkeys(names[number::100], b"%d" % number)
            if changes == "before":
                cluster.put_many(change)
            cluster.snapshot(f"hour-{number}")
            if changes == "after":
                cluster.put_many(change)
            assert all(report.in_step for report in cluster.resync())
        master, slave = (free - node.free for free, node in zip(before, cluster.status().nodes, strict=True))
    assert slave <= 1.2 * master, "the slave needs more space"


@pytest.mark.slow
def test_one_resync_suffices_for_a_node_that_must_drop_a_deleted_snapshot_and_then_its_version(tmp_path):
    def fill(cluster, prefix):
        with pytest.raises(hammer2_cluster.NoSpaceError):  # noqa: PT012 - any of the puts may be the one
            for number in range(99):
                cluster.put(f"{prefix}{number}", bytes([number + 1]) * 30_000)

    store = tmp_path / "store"
    with hammer2_cluster.create(store, size=1 << 20) as cluster:
        cluster.put("big", b"x" * (256 << 10))
        cluster.snapshot("deleted")
        cluster.remove("big")
        fill(cluster, "old")
    (store / "2.img").rename(tmp_path / "away")
    with hammer2_cluster.open(store) as cluster:
        cluster.delete_snapshot("deleted")
        for name in cluster.names()[::2]:
            cluster.remove(name)
        fill(cluster, "new")
    (tmp_path / "away").rename(store / "2.img")
    with hammer2_cluster.open(store, auto_resync=False) as cluster:
        cluster.resync()
    assert len({node.tid for node in hammer2_cluster.status(store).nodes}) == 1
