"""An intact majority always has a way forward, and keeps the last good copy of a snapshot."""

import random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.tree.volume import entries_in
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage import notes
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_spec.vocabulary import BrefType
from tests.support.store_kit import make, memory, reopen

MIB = 1 << 20
OLD = random.Random(1).randbytes(MIB // 2)
NEW = random.Random(2).randbytes(MIB // 2)


def opened(devices, without=None):
    return h2.Cluster(Connection(Devices([None if n == without else device for n, device in enumerate(devices)])))


@pytest.fixture
def devices():
    """Three masters. The last has space for OLD or NEW, but not for both."""
    devices = [*memory(2, 2 * MIB), *memory(1, MIB)]
    make(devices)
    return devices


def keep_only_in_a_snapshot(cluster):
    cluster.put("old", OLD)
    cluster.snapshot("monday")
    cluster.remove("old")


@pytest.mark.slow
def test_full_node_keeps_the_only_good_copy_of_a_snapshot(devices):
    with opened(devices, without=1) as cluster:
        keep_only_in_a_snapshot(cluster)
    devices[0].content[devices[0].content.index(OLD[:64])] ^= 1
    with opened(devices, without=2) as cluster:
        cluster.put("new", NEW)
    with opened(devices) as cluster:
        cluster.put("small", b"")
    with opened(devices) as cluster:
        cluster.resync()
        assert cluster.get("old", snapshot="monday") == OLD


@pytest.mark.slow
def test_failed_deletion_drops_no_copy(devices):
    with opened(devices) as cluster:
        keep_only_in_a_snapshot(cluster)
        cluster.put("new", NEW)
        assert "lacks the snapshot" in cluster.resync()[2].why
    faulty = [*map(FaultyDevice, devices)]
    with opened(faulty) as cluster:
        cluster.put("opens the session", b"")
        for device in faulty[1:]:
            device.faults.append(Fault(Kind.WRITE_ERROR))
        with pytest.raises(h2.UnknownOutcomeError):
            cluster.delete_snapshot("monday")
    with opened(devices, without=0) as cluster:
        cluster.put("later", b"")
    with opened(devices, without=1) as cluster:
        assert cluster.get("old", snapshot="monday") == OLD


@pytest.mark.slow
def test_bad_directory_block_on_the_newest_master_does_not_stop_the_store(devices):
    files = {f"file{n}": b"%d" % n for n in range(20)}
    with opened(devices, without=0) as cluster:
        cluster.put_many(files)
    with opened(devices) as cluster:
        cluster.resync()
    with opened(devices, without=2) as cluster:
        cluster.put("last", b"last")
    root = reopen(devices).view().live[0]
    entries = entries_in(root.type, devices[0].content[root.offset : root.offset + root.length])
    table = next(entry for entry in entries if entry.type == BrefType.INDIRECT)
    devices[0].content[table.offset : table.offset + table.length] = bytes(table.length)
    with opened(devices, without=1) as cluster:
        cluster.put("accepted", b"")
    with opened(devices) as cluster:
        assert {name: cluster.get(name) for name in cluster.names()} == files | {"last": b"last", "accepted": b""}
        cluster.put("new", b"")
        assert all(report.in_step for report in cluster.resync())


@pytest.mark.slow
@pytest.mark.parametrize("injected", [None, notes.How.FULL])
def test_lagging_master_without_space_grows_and_keeps_its_vote(tmp_path, injected):
    store = tmp_path / "store"

    def fill(content):
        with h2.open(store) as cluster:
            for n in range(2):
                cluster.put(f"f{n}", content)

    h2.create(store, size=2 * MIB).close()
    fill(OLD)
    (store / "2.img").rename(tmp_path / "away")
    fill(NEW)
    (tmp_path / "away").rename(store / "2.img")
    (store / "0.img").unlink()
    notes.change(store, 2, injected)
    with h2.open(store, auto_resync=False) as cluster:
        assert not cluster.status().writable
        with pytest.raises(h2.NoQuorumError, match="node 2 has no room to catch up: replace it with a larger size"):
            cluster.get("f0")
        assert cluster.replace(2, size=17 * MIB)[2].in_step
        cluster.replace(0)
        assert cluster.get("f0") == NEW
        assert cluster.status().healthy
