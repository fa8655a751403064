"""What was acknowledged or read survives on every majority: after a crash in a flush, and when nodes make room."""

import errno
import random

import pytest

import hammer2_cluster
from hammer2_cluster.core import host
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, RECEIPT_OFFSET
from hammer2_cluster.storage.tree.volume_header import generations
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.media import Devices
from tests.support.store_kit import make, memory

KIB = 1 << 10


def connected(devices, **options):
    return Cluster(Connection(Devices(devices), **options), auto_resync=False)


def get(devices, **options):
    with connected(devices, **options) as cluster:
        return cluster.get("f")


def unwritable(device, *faults):
    return FaultyDevice(device, faults=[Fault(Kind.WRITE_ERROR), *faults])


def block_at(offset):
    return range(offset, offset + HEADER_BYTES)


def with_old_file():
    devices = memory(3, 512 * KIB)
    make(devices).close()
    with connected(devices) as cluster:
        cluster.put("f", b"old")
    return devices


def interrupted():
    """Return three masters, of which 0 has confirmed a put and 1 has prepared it, and the slot that 1 still owes."""
    devices = with_old_file()
    with connected([*devices[:2], None]) as cluster:
        cluster.put("other", b"")
        before = bytes(devices[1].content)
        cluster.put("f", b"new")
    second = at_once(generations(devices[1])).newest.offsets()[1]
    for offset in (second, RECEIPT_OFFSET):
        devices[1].content[offset : offset + HEADER_BYTES] = before[offset : offset + HEADER_BYTES]
    devices[0].content[RECEIPT_OFFSET : RECEIPT_OFFSET + KIB] = bytes(KIB)
    return devices, second


@pytest.mark.claims("C97")
@pytest.mark.parametrize("hides_second_copy", [False, True])
def test_unwritable_node_does_not_vote_with_a_generation_that_it_would_roll_back(hides_second_copy):
    devices, second = interrupted()
    faults = [Fault(Kind.READ_ERROR, block_at(second))] * hides_second_copy
    with pytest.raises(hammer2_cluster.NoQuorumError):
        get([devices[0], unwritable(devices[1], *faults), None], read_only=True)
    assert get([None, *devices[1:]]) == b"old"


def test_version_that_was_read_from_a_settled_node_stays():
    devices, _ = interrupted()
    assert get([*devices[:2], None], read_only=True) == b"new"
    assert get([None, *devices[1:]]) == b"new"


def test_unsettled_node_promises_nothing():
    devices, _ = interrupted()
    no_headers = FaultyDevice(devices[1], faults=[Fault(Kind.FULL, range(4 * HEADER_BYTES))])
    before = bytes(devices[1].content)
    with pytest.raises(hammer2_cluster.NoQuorumError):
        get([None, no_headers, devices[2]], read_only=True)
    assert devices[1].content == before


def test_node_that_lost_its_newest_headers_does_not_vote_for_an_older_version():
    devices = with_old_file()
    with connected(devices) as cluster:
        cluster.put("other", b"")
        behind = MemoryDevice(512 * KIB, bytes(devices[2].content))
        cluster.put("f", b"new")
    for offset in at_once(generations(devices[1])).newest.offsets():
        devices[1].content[offset + 100] ^= 1
    with pytest.raises(hammer2_cluster.NoQuorumError):
        get([None, devices[1], behind], read_only=True)


@pytest.mark.slow
@pytest.mark.parametrize("has_receipts", [False, True])
def test_image_that_cannot_sync_votes_only_for_a_version_that_is_known_to_be_committed(
    tmp_path, monkeypatch, has_receipts
):
    def fail(*_, **__):
        raise OSError(errno.EIO, "Input/output error")

    with hammer2_cluster.create(tmp_path / "store", size=512 * KIB) as cluster:
        cluster.put("f", b"new")
    for image in () if has_receipts else (tmp_path / "store").glob("*.img"):
        with image.open("r+b") as file:
            file.seek(RECEIPT_OFFSET)
            file.write(bytes(KIB))
    monkeypatch.setattr(type(host.current()), "sync", fail)
    with hammer2_cluster.open(tmp_path / "store", read_only=True) as cluster:
        if has_receipts:
            assert cluster.get("f") == b"new"
        else:
            with pytest.raises(hammer2_cluster.NoQuorumError, match="sync: Input/output error"):
                cluster.get("f")


@pytest.mark.slow
@pytest.mark.claims("C94")
def test_masters_that_make_room_in_turn_do_not_rely_on_a_slave(tmp_path):
    def data(size):
        return random.Random(size).randbytes(size * KIB)

    with hammer2_cluster.create(tmp_path / "store", masters=3, slaves=1, size=8192 * KIB) as cluster:
        cluster.replace(1, size=2816 * KIB)
        cluster.replace(2, size=2048 * KIB)
    with hammer2_cluster.open(tmp_path / "store", auto_resync=False) as cluster:
        cluster.put("a", data(1280))
        cluster.snapshot("monday")
        cluster.remove("a")
        cluster.resync()
        dropped = set()
        for name, size in (("b", 1024), ("c", 640)):
            cluster.put(name, data(size))
            dropped |= {report.node for report in cluster.resync() if report.removed_snapshots}
    assert dropped == {2}
    with hammer2_cluster.rescue(tmp_path / "store" / "1.img") as image:
        assert image.get("a", snapshot="monday") == data(1280)


def test_header_whose_sync_has_failed_is_synced_before_it_is_read(tmp_path, monkeypatch):
    with hammer2_cluster.create(tmp_path / "store", masters=1, size=512 * KIB) as cluster:
        cluster.put("f", b"old")
        # The third sync of a flush follows the second header. The put then tries to recover once, and the get twice.
        results = iter([True, True, False, False, False, False, True])

        def sync(*_, **__):
            if not next(results):
                raise OSError(errno.EIO, "Input/output error")

        monkeypatch.setattr(type(host.current()), "sync", sync)
        with pytest.raises(hammer2_cluster.UnknownOutcomeError):
            cluster.put("f", b"new")
        with pytest.raises(hammer2_cluster.NoQuorumError, match="sync: Input/output error"):
            cluster.get("f")
        assert cluster.get("f") == b"new"


def test_every_read_takes_a_step_of_the_protocol():
    connection = Connection(Devices(with_old_file()))
    with Cluster(connection, auto_resync=False) as cluster:
        for _ in range(3):
            cluster.get("f")
        assert connection.engine.control.taken["ReadAgain"] == 3
