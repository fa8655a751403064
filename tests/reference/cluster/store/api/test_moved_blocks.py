"""A rename or a partial write leaves blocks in another file version. Reads and resyncs find them there."""

import random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import Connection, peek
from hammer2_cluster.store.api.storage.media import Devices
from tests.support.store_kit import make, memory

MIB = 1 << 20
BLOCK = 1 << 16
TWO_BLOCKS = random.Random(1).randbytes(2 * BLOCK)
OVER_HALF_A_DISK = random.Random(2).randbytes(9 * BLOCK)


@pytest.fixture
def devices():
    devices = memory(3, MIB)
    make(devices)
    return devices


def opened(devices, *absent):
    return h2.Cluster(Connection(Devices([None if n in absent else device for n, device in enumerate(devices)])))


def damage(devices, text):
    for device in devices:
        device.content[device.content.index(text)] ^= 1


def rename(cluster):
    cluster.rename("old", "new")
    return "new", None


def rename_onto_a_file(cluster):
    cluster.put("new", bytes([1]) * BLOCK)
    return rename(cluster)


def write_in_part(cluster):
    cluster.write("old", BLOCK, TWO_BLOCKS[BLOCK : BLOCK + 10])
    return "old", None


def keep_in_a_snapshot_under_another_name(cluster):
    cluster.rename("old", "new")
    cluster.snapshot("monday")
    cluster.remove("new")
    return "new", "monday"


@pytest.fixture(params=[rename, rename_onto_a_file, write_in_part, keep_in_a_snapshot_under_another_name])
def file_that_needs_the_lagging_node(request, devices):
    """The name and snapshot of a file whose first block is good only in the old version on node 2."""
    with opened(devices) as cluster:
        cluster.put("old", TWO_BLOCKS)
    with opened(devices, 2) as cluster:
        name_and_snapshot = request.param(cluster)
    damage(devices[:2], TWO_BLOCKS[:64])
    return name_and_snapshot


@pytest.mark.slow
def test_read_takes_a_block_from_an_older_version(devices, file_that_needs_the_lagging_node):
    name, snapshot = file_that_needs_the_lagging_node
    with opened(devices) as cluster:
        assert cluster.get(name, snapshot=snapshot) == TWO_BLOCKS


def test_large_download_takes_a_block_from_an_older_version(devices):
    content = TWO_BLOCKS + random.Random(3).randbytes(BLOCK)
    with opened(devices) as cluster:
        cluster.put("old", content)
    with opened(devices, 2) as cluster:
        cluster.rename("old", "new")
    damage(devices[:2], content[:64])
    with opened(devices) as cluster:
        assert cluster.get("new") == content


@pytest.mark.slow
def test_node_that_catches_up_keeps_the_last_good_copy(devices, file_that_needs_the_lagging_node):
    name, snapshot = file_that_needs_the_lagging_node
    with opened(devices) as cluster:
        cluster.put("starts the copy", b"")
    with opened(devices, 0) as cluster:
        assert cluster.status().nodes[2].tid == cluster.status().nodes[1].tid
        assert cluster.get(name, snapshot=snapshot) == TWO_BLOCKS
    with opened(devices) as cluster:
        assert [report.why for report in cluster.resync()] == ["", "", ""]


@pytest.mark.slow
def test_node_gets_a_block_from_the_older_version_of_another():
    make(devices := memory(5, MIB))
    with opened(devices) as cluster:
        cluster.put("other", b"")
    with opened(devices, 3) as cluster:
        cluster.put("old", TWO_BLOCKS)
    with opened(devices, 3, 4) as cluster:
        rename(cluster)
    damage(devices[:3], TWO_BLOCKS[:64])
    with opened(devices) as cluster:
        cluster.put("starts the copy", b"")
    with opened(devices, 0, 4) as cluster:
        assert cluster.get("new") == TWO_BLOCKS


@pytest.mark.slow
def test_lagging_node_needs_no_space_for_a_renamed_file(devices):
    with opened(devices) as cluster:
        cluster.put("old", OVER_HALF_A_DISK)
    with opened(devices, 2) as cluster:
        rename(cluster)
    with opened(devices, 0) as cluster:
        assert cluster.status().writable
        cluster.put("needs node 2", b"")
    with opened(devices) as cluster:
        assert [report.why for report in cluster.resync()] == ["", "", ""]
        assert cluster.get("new") == OVER_HALF_A_DISK


@pytest.mark.slow
def test_snapshots_share_a_renamed_file_on_a_node_that_never_had_it(devices):
    with opened(devices, 2) as cluster:
        cluster.put("first", OVER_HALF_A_DISK)
        for old, new in (("first", "second"), ("second", "third")):
            cluster.snapshot(old)
            cluster.rename(old, new)
    with opened(devices) as cluster:
        assert [report.why for report in cluster.resync()] == ["", "", ""]
    assert devices[2].content.count(OVER_HALF_A_DISK[:64]) == 1


@pytest.mark.slow
def test_equal_files_of_one_commit_stay_apart():
    """They have the same keys, tids and check codes, and a block can have only 254 references."""
    make(devices := memory(3, 4 * MIB))
    names = [f"file{n}" for n in range(300)]
    with opened(devices, 2) as cluster:
        cluster.put_many(dict.fromkeys(names, TWO_BLOCKS[:1000]))
        cluster.snapshot("monday")
        cluster.put_many(dict.fromkeys(names[1:], b""))
    with opened(devices) as cluster:
        assert [report.why for report in cluster.resync()] == ["", "", ""]


@pytest.mark.slow
def test_files_of_one_commit_with_equal_check_codes_are_not_mixed_up(monkeypatch):
    monkeypatch.setattr(
        "hammer2_cluster.storage.tree.check_codes._ALGORITHMS", {n: lambda _: b"same" for n in range(2, 16)}
    )
    make(devices := memory(3, MIB))
    files = {"a": TWO_BLOCKS[:BLOCK], "b": TWO_BLOCKS[BLOCK:]}
    with opened(devices) as cluster:
        cluster.put_many(files)
    with opened(devices, 2) as cluster:
        cluster.rename("a", "c")
        cluster.rename("b", "d")
        cluster.snapshot("monday")
        cluster.remove("c")
    with opened(devices) as cluster:
        cluster.resync()
    view = View({2: peek(devices[2], NOTHING_CONFIRMED, 2)})
    for name, label, content in (
        (b"c", b"monday", files["a"]),
        (b"d", b"monday", files["b"]),
        (b"d", None, files["b"]),
    ):
        assert view.part_of(view.find(name, label), 0, BLOCK) == content
