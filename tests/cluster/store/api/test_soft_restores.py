"""A soft master, or all masters, come back from a backup. Both sides keep their files."""

import pytest

from hammer2_cluster import NotFoundError
from hammer2_cluster.store.replication.outbox import writing
from tests.support.recovery_kit import opened
from tests.support.soft_kit import SOFT_MASTER, SOFT_SLAVE, copy_of, files_of, new_disks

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


@pytest.mark.parametrize("later_names", ["x", "xyz"])
@pytest.mark.parametrize("call", ["merge", "write and merge", "resync", "replace"])
def test_restored_masters_erase_no_merged_file(call, later_names, caplog):
    with opened(with_restored_masters(later_names)) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        if call == "write and merge":
            soft.put("new", b"")
        {"resync": cluster.resync, "replace": lambda: cluster.replace(SOFT_MASTER)}.get(call, soft.merge)()
        [label] = cluster.snapshots()
        assert (cluster.get("thesis", snapshot=label), files_of(soft)) == (b"merged", files_of(cluster))
        assert label in caplog.text
        assert all(report.in_step for report in cluster.resync())


def test_two_files_with_one_name_and_one_tid_are_not_confused():
    with opened(with_restored_masters(["thesis", "x"])) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        assert "restored" in cluster.resync()[SOFT_MASTER].why
        assert (soft.get("thesis"), cluster.get("thesis")) == (b"merged", b"later!")
        for name in ("other", "thesis"):
            soft.put(name, b"edited")
            soft.merge()
        assert cluster.get("thesis") == b"later!"


@pytest.mark.parametrize("length", [1, 5000])
def test_a_reused_tid_is_noticed_on_a_node_that_has_never_merged(length):
    disks = new_disks()
    backups = [*map(copy_of, disks)]
    with opened(disks) as cluster:
        cluster.put("plan", b"a" * length)
        cluster.soft(SOFT_MASTER).merge()
    backups[SOFT_MASTER] = disks[SOFT_MASTER]
    for name in ("plan", "x", "y"):
        with opened(backups, SOFT_MASTER) as cluster:
            cluster.put(name, b"b" * length)
    with opened(backups) as cluster:
        cluster.soft(SOFT_MASTER).merge()
        assert "restored" in cluster.warnings[SOFT_MASTER]


def test_the_kept_files_can_be_deleted_while_only_the_soft_master_has_them():
    with opened(with_restored_masters("xyz")) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.merge()
        [label] = cluster.snapshots()
        cluster.delete_snapshot(label)
        with pytest.raises(NotFoundError):
            cluster.delete_snapshot(label)
        soft.merge()
        assert (cluster.snapshots(), soft.snapshots(), cluster.status().healthy) == ([], [], True)
