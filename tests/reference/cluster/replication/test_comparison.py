"""Comparison of synchronized nodes names each difference."""

from pathlib import Path

import pytest

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks.comparison import Difference, differences, files_on
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.state.numbering import zero_sequence
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import FaultyDevice
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_spec.vocabulary import PfsType
from tests.support.store_command_kit import run
from tests.support.store_kit import Ids, commit, make, memory, mounted, put, small_cluster, storing

BIG = b"0123456789" * 9000


def compared(devices: list[Device]) -> list[Difference]:
    return list(differences({n: at_once(files_on(device, NOTHING_CONFIRMED)) for n, device in enumerate(devices)}))


def write_alone(devices: list[Device], name: bytes, data: bytes | None) -> None:
    """Write on one node only, with the tid under which the others wrote something else."""
    store = Store.open(devices, Ids())
    filesystem = mounted(store)
    if data is None:
        store.run(filesystem.remove(name))
    else:
        put(store, filesystem, name, data)
    store.run(filesystem.flush())


def made() -> list[Device]:
    """Create two independent single-master stores with the same ids and files."""
    devices: list[Device] = [*memory(2)]
    for device in devices:
        store = make([device])
        filesystem = mounted(store)
        put(store, filesystem, b"big", BIG)
        put(store, filesystem, b"small", b"little")
        store.run(filesystem.flush())
    return devices


@pytest.mark.slow
def test_synchronized_nodes_compare_equal_despite_different_block_tables() -> None:
    devices, _, _ = small_cluster(3)
    copies = [at_once(files_on(device, NOTHING_CONFIRMED)) for device in devices]
    assert {of.label for of in copies[0]} == {LABEL, b"then"}
    assert sorted(map(len, copies[0].values())) == [14, 15], "the live tree has the snapshot's record too"
    assert compared([*devices]) == []


@pytest.mark.parametrize(
    ("name", "data"), [(b"big", BIG[:70_000] + b"x" + BIG[70_001:]), (b"small", b"Little"), (b"small", None)]
)
def test_differing_file_is_reported_with_its_node_groups(name: bytes, data: bytes | None) -> None:
    devices = made()
    write_alone(devices[:1], name, data)
    assert compared(devices) == [], "nodes at different tids are not compared"
    write_alone(devices[1:], b"small" if name != b"small" else b"big", BIG)
    found = {difference.name: difference.groups for difference in compared(devices)}
    assert found[name] == [[0], [1]]
    assert {*found} == {name, b"small"}, "a file rewritten with the same content does not differ"


@pytest.mark.slow
def test_fsck_reports_which_synchronized_nodes_differ(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(Engine, "_first_sequence", staticmethod(zero_sequence))  # versions up to 0.7.0 reused tids
    images = tmp_path / "store"
    images.mkdir()
    devices: list[Device] = [FileDevice.make(images / f"{n}.img", 1 << 20) for n in range(3)]
    Store.make(devices, [PfsType.MASTER] * 3, Ids()).close()
    both = []
    for name in (b"one", b"other"):
        copies = [tmp_path / f"{name.decode()}{n}" for n in range(3)]
        for n, copy in enumerate(copies):
            copy.write_bytes((images / f"{n}.img").read_bytes())
        opened: list[Device] = [FileDevice(copy) for copy in copies]
        commit(opened, storing({name: BIG}))
        for device in opened:
            device.close()
        both.append(copies)
    for n, copy in enumerate([*both[0][:2], both[1][2]]):
        (images / f"{n}.img").write_bytes(copy.read_bytes())
    result = run("fsck", images)
    assert result.exit_code == 1
    lines = result.output.splitlines()
    assert [line for line in lines if line.startswith("node")] == [f"node {n}: {lines[n][8:]}" for n in range(3)]
    assert all(" 0 problems" in line for line in lines[:3])
    assert sorted(lines[3:]) == [
        f"'ROOT', tid {2**32 + 1}: {name} is not the same on nodes 0, 1; node 2" for name in ("'one'", "'other'")
    ]


def test_blocks_that_snapshots_share_are_read_once() -> None:
    device = FaultyDevice(memory(1)[0])
    store = make([device])
    filesystem = mounted(store)
    for n in range(40):
        put(store, filesystem, b"%d" % n, b"x")
    reads = []
    for label in (b"first", b"second", b"third"):
        store.run(filesystem.snapshot(label))
        before = device.count.reads
        copies = at_once(files_on(device, NOTHING_CONFIRMED))
        reads.append(device.count.reads - before)
    assert sorted(map(len, copies.values())) == [40, 41, 42, 43]
    assert reads[2] - reads[0] <= 2 * 4, "a snapshot adds its root, its record and the tables above that"
