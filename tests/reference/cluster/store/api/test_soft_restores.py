"""A soft master, or all masters, come back from a backup. Both sides keep their files."""

import itertools
from contextlib import nullcontext

import pytest

from hammer2_cluster import Cluster, DivergedError, NotFoundError, StoreError
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.outbox import writing
from hammer2_cluster.replication.resynchronization import old_version
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree.promises import EPOCH_BITS
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_spec.vocabulary import PfsType
from tests.support.recovery_kit import data, opened, rescued
from tests.support.soft_kit import MASTERS, SOFT_MASTER, SOFT_SLAVE, copy_of, files_of, new_disks, view_of
from tests.support.store_kit import Ids

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("has_parents", [True, False])
@pytest.mark.parametrize("follows_first", [False, True])
def test_a_restored_soft_master_undoes_no_later_write(follows_first, has_parents, caplog, monkeypatch):
    disks = new_disks()
    files = {"removed": b"keep", "changed": b"good"}
    with opened(disks) as cluster, monkeypatch.context() as patch:
        if not has_parents:  # as 0.6.0 wrote them
            patch.setattr(writing, "FIRST_BATCH", bytes(16))
        cluster.put_many(files)
        soft = cluster.soft(SOFT_MASTER)
        soft.merge()
        soft.remove("removed")
        soft.put("changed", b"bad")
        backup = copy_of(disks[SOFT_MASTER])
        soft.put("changed", b"worse")
        assert (soft.merge(), caplog.text) == ([], "")
        cluster.put_many(files)
    disks[SOFT_MASTER] = backup
    with opened(disks) as cluster:
        if follows_first:
            cluster.soft(SOFT_SLAVE).merge()
        soft = cluster.soft(SOFT_MASTER)
        (_, copy), removal = soft.merge()
        assert (files_of(cluster), removal) == (files | {copy: b"bad"}, ("removed", None))
        assert "restored" in caplog.text
        soft.put("changed", b"better")
        assert soft.merge() == []


def with_restored_masters(later_names):
    disks = new_disks()
    backups = [*map(copy_of, disks)]
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("thesis", b"merged")
        cluster.soft(SOFT_MASTER).merge()
    backups[SOFT_MASTER] = disks[SOFT_MASTER]
    for name in later_names:
        with opened(backups, SOFT_MASTER) as cluster:
            cluster.put(name, b"later!")
    return backups


@pytest.mark.parametrize("call", ["merge", "write and merge", "resync", "replace"])
def test_restored_masters_erase_no_merged_file(call, caplog):
    with opened(with_restored_masters("xyz")) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        if call == "write and merge":
            soft.put("new", b"")
        if call == "replace":
            with pytest.raises(StoreError, match="recovered-"):
                cluster.replace(SOFT_MASTER)
        else:
            cluster.resync() if call == "resync" else soft.merge()
        [label] = cluster.snapshots()
        assert (cluster.get("thesis", snapshot=label), files_of(soft)) == (b"merged", files_of(cluster))
        assert label in caplog.text
        assert all(report.in_step for report in cluster.resync())


@pytest.mark.parametrize("is_ahead", [False, True])
def test_a_node_in_the_epoch_of_restored_masters_keeps_its_merged_file(is_ahead, monkeypatch):
    sequences = itertools.count(1000, -100 if is_ahead else 100)
    monkeypatch.setattr(Engine, "_first_sequence", sequences.__next__)
    disks = new_disks()[: SOFT_MASTER + 1]
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("thesis", b"merged")
        cluster.soft(SOFT_MASTER).merge()
    lost_epoch = view_of(disks[SOFT_MASTER]).tid >> EPOCH_BITS
    disks[:SOFT_MASTER] = new_disks()[:SOFT_MASTER]
    while view_of(disks[0]).tid >> EPOCH_BITS < lost_epoch:
        with opened(disks, SOFT_MASTER) as cluster:
            cluster.put("thesis", b"later!")
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        with pytest.raises(DivergedError) if is_ahead else nullcontext():
            soft.merge()
        assert soft.get("thesis", snapshot=None if is_ahead else soft.snapshots()[0]) == b"merged"


def test_no_snapshot_of_restored_masters_is_confused_with_the_kept_one():
    disks = with_restored_masters([])
    with opened(disks, SOFT_MASTER) as cluster:
        cluster.put("thesis", b"office")
        cluster.snapshot("nightly")
    for content in (b"later", b"last"):
        with opened(disks, SOFT_MASTER) as cluster:
            cluster.put("thesis", content)
    with opened(disks) as cluster:
        cluster.resync()
        assert [cluster.get("thesis", snapshot=label) for label in cluster.snapshots()] == [b"office", b"merged"]


@pytest.mark.parametrize("length", [1, 5000])
def test_a_job_that_is_run_again_after_a_restore_is_not_taken_for_the_first_run(length):
    disks = new_disks()
    backups = [*map(copy_of, disks)]
    with opened(disks) as cluster:
        cluster.put("report", b"a" * length)
        cluster.put("done", b"")
        cluster.soft(SOFT_MASTER).merge()
    backups[SOFT_MASTER] = disks[SOFT_MASTER]
    for files in ({"report": b"b" * length, "done": b""}, {"x": b""}, {"y": b""}):
        with opened(backups, SOFT_MASTER) as cluster:
            for name, content in files.items():
                cluster.put(name, content)
    with opened(backups) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        with pytest.raises(DivergedError):
            soft.merge()
        assert soft.get("report") == b"a" * length
    with opened(backups, SOFT_MASTER) as cluster:
        cluster.replace(SOFT_MASTER)
        assert cluster.soft(SOFT_MASTER).get("report") == b"b" * length


@pytest.mark.parametrize("follower", [PfsType.SLAVE, PfsType.SOFT_MASTER])
def test_restored_masters_do_not_erase_a_node_that_has_followed_a_program(follower):
    disks = [MemoryDevice(1 << 20) for _ in range(4)]
    Store.make(disks, [*[PfsType.MASTER] * 3, follower], Ids())
    with opened(disks) as cluster:
        cluster.put("plan", b"monday")
        cluster.resync()
    backups = [*map(copy_of, disks[:3])]
    with opened(disks, 3) as cluster:
        cluster.put("plan", b"missed")
    with Cluster(Connection(Devices(disks))) as cluster:
        cluster.put("plan", b"tuesday")
    with opened([*backups, disks[3]]) as cluster, pytest.raises(DivergedError):
        cluster.resync()
    assert rescued(disks[3], "plan") == b"tuesday"


def test_the_masters_need_no_room_for_the_files_that_a_soft_master_keeps():
    disks = new_disks(4 << 20, 4 << 20)[: SOFT_MASTER + 1]
    with opened(disks) as cluster:
        cluster.put("old", data(1, 1_800_000))
        soft = cluster.soft(SOFT_MASTER)
        for content in (b"0", b"1"):
            backup = copy_of(disks[SOFT_MASTER])
            soft.put("x", content)
            soft.merge()
        cluster.remove("old")
        cluster.put("new", data(2, 1_500_000))
        cluster.snapshot("nightly")
        cluster.put("new", data(3, 1_500_000))
    disks[SOFT_MASTER] = backup
    for master in MASTERS:
        with opened(disks) as cluster:
            reports = cluster.resync()
            assert [(reports[node].why, reports[node].removed_snapshots) for node in MASTERS] == [("", [])] * 3
        with opened(disks, master) as cluster:
            cluster.put("small", b"")
    [label] = {*view_of(disks[SOFT_MASTER]).labels()} - {b"nightly"}
    assert [label in view_of(disks[node]).labels() for node in MASTERS] == [False] * 3


def test_the_kept_files_can_be_deleted_while_only_the_soft_master_has_them():
    with opened(with_restored_masters("xyz")) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.merge()
        [label] = cluster.snapshots()
        assert cluster.status().healthy
        cluster.delete_snapshot(label)
        with pytest.raises(NotFoundError):
            cluster.delete_snapshot(label)
        soft.merge()
        assert (cluster.snapshots(), soft.snapshots(), cluster.status().healthy) == ([], [], True)


def with_forgotten_snapshots(labels):
    """Each snapshot has the last copy of its label. The restored masters use the first label again."""
    disks = new_disks(2 << 20)[: SOFT_MASTER + 1]
    with opened(disks) as cluster:
        cluster.snapshot("common")
    backups = [*map(copy_of, disks[:SOFT_MASTER])]
    with opened(disks) as cluster:
        for label in labels:
            cluster.put("file", label.encode() + data(1, 150_000))
            cluster.snapshot(label)
        cluster.remove("file")
        soft = cluster.soft(SOFT_MASTER)
        soft.put("thesis", b"merged")
        soft.merge()
        soft.put("draft", b"pending")
    disks[:SOFT_MASTER] = backups
    while view_of(disks[0]).tid < view_of(disks[SOFT_MASTER]).tid:
        with opened(disks, SOFT_MASTER) as cluster:
            cluster.put("other", b"")
    with opened(disks, SOFT_MASTER) as cluster:
        cluster.snapshot(labels[0])
    return disks


def labels_kept_on(soft):
    holders = [label for label in {*soft.snapshots()} - {"common"} if "file" in soft.names(snapshot=label)]
    return sorted(soft.get("file", snapshot=label)[:-150_000].decode() for label in holders)


def test_a_soft_master_that_follows_restored_masters_keeps_its_snapshots():
    labels = ["nightly", "x" * 254 + "1", "x" * 254 + "2"]
    with opened(with_forgotten_snapshots(labels)) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        assert cluster.status().writable
        assert cluster.resync()[SOFT_MASTER].in_step
        assert (labels_kept_on(soft), files_of(soft), cluster.get("draft")) == (labels, files_of(cluster), b"pending")
        kept = {*cluster.snapshots()} - {"common", "nightly"}
        assert len(kept) == 1 + len(labels)
        for label in sorted(kept):
            with pytest.raises(StoreError):
                cluster.replace(SOFT_MASTER)
            cluster.delete_snapshot(label)
        assert cluster.replace(SOFT_MASTER)[SOFT_MASTER].in_step


@pytest.mark.parametrize("lack", ["space", "snapshots"])
def test_a_soft_master_that_cannot_keep_everything_does_not_follow(lack, monkeypatch):
    labels = ["a", "b", "c"]
    disks = with_forgotten_snapshots(labels)
    with opened(disks, SOFT_MASTER) as cluster:
        if lack == "space":
            cluster.put("large", data(2, 600_000))
        else:
            monkeypatch.setattr(old_version, "MAX_SNAPSHOTS", 6)
    with opened(disks) as cluster:
        assert not cluster.resync()[SOFT_MASTER].in_step
        with pytest.raises(StoreError):
            cluster.replace(SOFT_MASTER)
        soft = cluster.soft(SOFT_MASTER)
        assert (labels_kept_on(soft), soft.get("thesis")) == (labels, b"merged")
