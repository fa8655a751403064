"""``Cluster.rename`` and ``Cluster.write``."""

import random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from tests.support.store_kit import make, memory

BLOCK = 1 << 16
THREE_BLOCKS = random.Random(1).randbytes(3 * BLOCK)


@pytest.fixture
def devices():
    devices = memory(3, 2 << 20)
    make(devices)
    return devices


def opened(devices, without=None):
    return h2.Cluster(Connection(Devices([None if n == without else device for n, device in enumerate(devices)])))


def damage(devices, text):
    for device in devices:
        device.content[device.content.index(text)] ^= 1


def overwritten(content, offset, data):
    return content[:offset].ljust(offset, b"\0") + data + content[offset + len(data) :]


@pytest.mark.slow
def test_rename_replaces_the_new_name_and_leaves_snapshots_alone(devices):
    with opened(devices) as cluster:
        cluster.put_many({"draft": THREE_BLOCKS, "final": b"old"})
        cluster.snapshot("before")
        cluster.rename("draft", "final")
        cluster.rename("final", "final")
        assert cluster.names() == ["final"]
        assert cluster.get("final") == THREE_BLOCKS
        assert cluster.get("final", snapshot="before") == b"old"
        assert cluster.get("draft", snapshot="before") == THREE_BLOCKS
        assert all(report.in_step for report in cluster.resync())


@pytest.mark.parametrize(("old", "new"), [("missing", "file"), ("missing", "missing")])
def test_rename_of_a_missing_file_changes_nothing(devices, old, new):
    with opened(devices) as cluster:
        cluster.put("file", b"stays")
        with pytest.raises(h2.NotFoundError, match="there is no 'missing'"):
            cluster.rename(old, new)
        assert cluster.get("file") == b"stays"


def test_rename_replaces_a_lost_inode_and_refuses_to_move_one(devices):
    with opened(devices) as cluster:
        cluster.put_many({"good": b"intact", "lost": b"in the inode"})
    damage(devices, b"in the inode")
    with opened(devices) as cluster:
        with pytest.raises(h2.DamagedError, match="'lost' is damaged"):
            cluster.rename("lost", "good")
        cluster.rename("good", "lost")
        assert cluster.names() == ["lost"]
        assert cluster.get("lost") == b"intact"


@pytest.mark.slow
def test_lagging_node_copies_a_file_that_has_replaced_one_of_the_same_commit(devices):
    with opened(devices) as cluster:
        cluster.put_many({"a": THREE_BLOCKS, "b": THREE_BLOCKS[::-1]})
    with opened(devices, without=2) as cluster:
        cluster.rename("a", "b")
    with opened(devices) as cluster:
        cluster.resync()
    damage(devices[:2], THREE_BLOCKS[:32])
    with opened(devices) as cluster:
        assert cluster.get("b") == THREE_BLOCKS


@pytest.mark.slow
@pytest.mark.parametrize("size", [0, 100, 700, 2 * BLOCK + 5])
@pytest.mark.parametrize(
    ("offset", "length"),
    [(0, 10), (95, 10), (500, 13), (BLOCK - 1, 2), (BLOCK, BLOCK), (10, 2 * BLOCK), (5 * BLOCK, 1)],
)
def test_write_changes_only_its_bytes_and_a_gap_reads_as_zeros(devices, size, offset, length):
    data = random.Random(2).randbytes(length)
    with opened(devices) as cluster:
        cluster.put("file", THREE_BLOCKS[:size])
        cluster.snapshot("before")
        cluster.write("file", offset, memoryview(data))
        assert cluster.get("file") == overwritten(THREE_BLOCKS[:size], offset, data)
        assert cluster.get("file", snapshot="before") == THREE_BLOCKS[:size]


def test_empty_write_does_not_extend(devices):
    with opened(devices) as cluster:
        cluster.put("file", b"abc")
        cluster.write("file", 1000, b"")
        assert cluster.get("file") == b"abc"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        (("missing", 0, b"x"), h2.NotFoundError, "there is no 'missing'"),
        (("missing", 0, b""), h2.NotFoundError, "there is no 'missing'"),
        (("file", -1, b"x"), ValueError, "an offset is 0 or more, not -1"),
        (("file", 1.0, b"x"), TypeError, "an offset is an int, not float"),
        (("file", 0, "text"), TypeError, "not str"),
        (("file", 0, 5), TypeError, "not int"),
        (("file", 8 << 30, b"x"), h2.NoSpaceError, "a file has at most 8589934592 bytes"),
        (("file", 0, bytes(2 << 20)), h2.NoSpaceError, "no room for"),
    ],
    ids=range(8),
)
def test_refused_write_changes_nothing(devices, arguments, error, message):
    with opened(devices) as cluster:
        cluster.put("file", b"abc")
        with pytest.raises(error, match=message):
            cluster.write(*arguments)
        assert cluster.get("file") == b"abc"


def test_write_needs_one_good_copy_of_a_block_that_it_overwrites_in_part(devices):
    with opened(devices) as cluster:
        cluster.put("file", THREE_BLOCKS)
    damage(devices[:2], THREE_BLOCKS[BLOCK:][:32])
    with opened(devices) as cluster:
        cluster.write("file", BLOCK + 100, b"x")
        assert cluster.get("file") == overwritten(THREE_BLOCKS, BLOCK + 100, b"x")


def test_lost_block_can_be_overwritten_only_as_a_whole(devices):
    with opened(devices) as cluster:
        cluster.put("file", THREE_BLOCKS)
    damage(devices, THREE_BLOCKS[BLOCK:][:32])
    with opened(devices) as cluster:
        with pytest.raises(h2.DamagedError, match="the block at byte 65536"):
            cluster.write("file", BLOCK + 100, b"x")
        cluster.write("file", BLOCK - 1, bytes(BLOCK + 2))
        assert cluster.get("file") == overwritten(THREE_BLOCKS, BLOCK - 1, bytes(BLOCK + 2))
        assert all(report.in_step for report in cluster.resync())
