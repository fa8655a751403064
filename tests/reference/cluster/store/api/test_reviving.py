"""``replace`` revives a master that does not mount, without a quorum, if the node forgets nothing by that."""

import re
from contextlib import closing

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.blocks import super_root_entry
from hammer2_cluster.storage.files.replicas import leading
from hammer2_cluster.storage.tree.layout import NODE_OFFSET, PROMISE_OFFSET, RECEIPT_OFFSET
from hammer2_cluster.storage.tree.lineage import read_receipt
from hammer2_cluster.storage.tree.promises import write_promise
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import Connection, peek
from hammer2_cluster.store.api.maintenance.reviving import revive
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_spec.vocabulary import PfsType
from tests.support.recovery_kit import data, opened
from tests.support.soft_kit import view_of, zero
from tests.support.store_kit import Ids

pytestmark = pytest.mark.slow


def store(masters=3):
    disks = [MemoryDevice(1 << 20) for _ in range(masters)]
    Store.make(disks, [PfsType.MASTER] * masters, Ids())
    with opened(disks) as cluster:
        cluster.put("file", data(1))
        cluster.snapshot("snapshot")
    return disks


def lose(disk, part):
    volume = peek(disk, NOTHING_CONFIRMED)
    places = {
        "root": (leading(view_of(disk).live).offset, 1024),
        "super-root": (super_root_entry(volume).offset, 1024),
        "freemap": (NODE_OFFSET, 8192),
        "promise": (PROMISE_OFFSET, 4),
        "whole promise": (PROMISE_OFFSET, 1024),
        "headers": (volume.header.offsets()[0], 8192),
        "data": (disk.content.index(data(1)), 8),
    }
    zero(disk, *places[part])


def protocol_state(disks):
    """Return the state in which the protocol starts on these disks, with their identities and receipts."""
    with closing(Connection(Devices(disks))) as connection:
        engine = connection.engine
        volumes = engine.chains.volumes
        return engine.control.state, [(v.header.volume_id, v.header.lineage, at_once(read_receipt(v))) for v in volumes]


@pytest.mark.parametrize("masters", [2, 3, 5])
@pytest.mark.parametrize("part", ["root", "super-root", "freemap"])
def test_one_whole_master_revives_the_store(part, masters):
    disks = store(masters)
    for disk in disks[:-1]:
        lose(disk, part)
    with opened(disks) as cluster:
        with pytest.raises(h2.ClusterError, match="store replace"):
            cluster.get("file")
        if masters == 5:
            with pytest.raises(h2.ClusterError, match="is revived"):
                cluster.replace(0)
        for node in range(masters == 5, masters - 1):
            assert cluster.replace(node)[node].in_step
        cluster.put("copy", cluster.get("file", snapshot="snapshot"))
        assert (cluster.get("copy"), cluster.status().healthy) == (data(1), True)


def test_a_revival_is_no_step_of_the_protocol():
    disks = store()
    at_once(write_promise(disks[0], 77))
    zero(disks[0], RECEIPT_OFFSET, 1024)
    before = protocol_state(disks)
    lose(disks[0], "root")
    with closing(Connection(media := Devices(disks))) as connection:
        assert connection.engine.trouble[0]
        revive(connection, 0, None)
    assert protocol_state(media.devices) == before
    assert len({view.inode_of(view.live).pfs_fsid for view in map(view_of, media.devices)}) == len(disks)


@pytest.mark.parametrize(
    ("obstacle", "reason", "revivable"),
    [
        ("promise", "promise is damaged", ["1"]),
        ("whole promise", "lost its promise", ["1"]),
        ("headers", "volume header", ["1"]),
        ("data", "node 2 is damaged", []),
        ("older peer", "node 2 has another version", []),
    ],
)
def test_a_master_that_could_forget_something_is_not_revived(obstacle, reason, revivable):
    disks = store()
    if obstacle == "older peer":
        with opened(disks, 2) as cluster:
            cluster.put("acknowledged", b"")
    for disk in disks[:2]:
        lose(disk, "root")
    if obstacle != "older peer":
        lose(disks[2 if obstacle == "data" else 0], obstacle)
    if obstacle == "data":  # or a snapshot on the others would repair it
        for disk in disks[:2]:
            lose(disk, "data")
    with h2.Cluster(Connection(media := Devices(disks))) as cluster, pytest.raises(h2.ClusterError) as refusal:
        cluster.replace(0)
    assert re.search(f"{reason}.*back-up", str(refusal.value))
    assert re.findall(r"'store replace'\D*(\d*)", str(refusal.value)) == revivable
    assert media.devices[0] is disks[0]
