"""Soft masters and soft slaves of a store: access without a quorum, the merge, and the repairs around it."""

import io
import os
import tarfile
from pathlib import Path
from unittest.mock import patch

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core import timing
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.outbox.memory import ClusterMemory
from hammer2_cluster.replication.outbox.writing import NewFile
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.fsck import problems_of
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.soft_access import ConnectedMember
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_spec.vocabulary import PfsType
from tests.support.marks import needs_seek_hole
from tests.support.paths import ROOT
from tests.support.recovery_kit import data, opened
from tests.support.soft_kit import MASTERS, SOFT_MASTER, SOFT_SLAVE, TYPES, files_of, new_disks
from tests.support.store_kit import Ids
from tests.support.waiting import wait_until


@pytest.fixture
def disks():
    disks = new_disks()
    with h2.Cluster(Connection(Devices(disks))) as cluster:
        cluster.put("file", b"old")
    return disks


def change(files, content):
    if content is None:
        files.remove("file")
    elif content != b"old":
        files.put("file", content)


def put_as_another_program(cluster, name, content):
    """Disks in memory admit only one open cluster, so hide its put from its soft writers."""
    with patch.object(ClusterMemory, "changed"):
        cluster.put(name, content)


def spoil(disk, content):
    disk.content[disk.content.index(content[:64])] ^= 1


@pytest.mark.claims("C37", "C38")
def test_soft_members_work_without_any_master_and_ordinary_calls_do_not(disks):
    with opened(disks, *MASTERS) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("draft", io.BytesIO(data(1, 70_000)))
        soft.get("file")
        soft.remove("file")
        assert (files_of(soft), soft.pending()) == ({"draft": data(1, 70_000)}, ["draft", "file"])
        assert files_of(cluster.soft(SOFT_SLAVE)) == {"file": b"old"}
        for call in (cluster.names, soft.merge, lambda: cluster.put("other", b"")):
            with pytest.raises(h2.NoQuorumError):
                call()
    with opened(disks) as cluster:
        assert (cluster.names(), cluster.status().pending) == (["file"], {SOFT_MASTER: ["draft", "file"]})
        assert cluster.soft(SOFT_MASTER).merge() == []
        assert files_of(cluster) == files_of(cluster.soft(SOFT_SLAVE)) == {"draft": data(1, 70_000)}
        assert (cluster.status().pending, cluster.snapshots()) == ({}, [])
    assert not any(at_once(problems_of(disk)) for disk in disks)


@pytest.mark.slow
def test_refused_calls_name_the_cause_and_change_nothing(disks):
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        for error, cause, call in [
            (h2.StoreError, "soft slave", lambda: cluster.soft(SOFT_SLAVE).put("new", b"")),
            (h2.StoreError, "soft slave", lambda: cluster.soft(SOFT_SLAVE).remove("file")),
            (h2.StoreError, "node 0 is a master", lambda: cluster.soft(0)),
            (h2.StoreError, "node 6: not there", lambda: cluster.soft(6)),
            (h2.StoreError, "no node -1", lambda: cluster.soft(-1)),
            (h2.NotFoundError, "missing", lambda: soft.remove("missing")),
            (h2.ClusterError, "a name", lambda: soft.put("", b"")),
        ]:
            with pytest.raises(error, match=cause):
                call()
        assert soft.pending() == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("soft_content", "quorum_content", "result", "copies"),
    [
        (b"soft", b"old", b"soft", []),
        (None, b"old", None, []),
        (b"same", b"same", b"same", []),
        (None, None, None, []),
        (b"soft", b"hard", b"hard", [b"soft"]),
        (b"soft", None, None, [b"soft"]),
        (None, b"hard", b"hard", [None]),
    ],
)
def test_a_merge_loses_neither_side(disks, soft_content, quorum_content, result, copies):
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.get("file")
        soft.put("file", b"replaced before the merge")
        change(soft, soft_content)
        change(cluster, quorum_content)
        conflicts = soft.merge()
        files = files_of(cluster)
        assert (files_of(soft), soft.pending(), soft.merge()) == (files, [], [])
        assert [copy and files.pop(copy) for _, copy in conflicts] == copies
        assert files == ({} if result is None else {"file": result})


@pytest.mark.slow
def test_conflicts_of_the_longest_names_get_copies_of_their_own(disks):
    names = ["é" * 127 + last for last in "abcd"]
    with opened(disks) as cluster:
        for name in names:
            cluster.soft(SOFT_MASTER).put(name, name.encode())
            cluster.put(name, b"hard")
        cluster.resync()
        conflicts = cluster.soft(SOFT_MASTER).merge()
        assert {name: cluster.get(copy.encode()).decode() for name, copy in conflicts} == {name: name for name in names}
        assert cluster.soft(SOFT_MASTER).merge() == []


@pytest.mark.slow
@pytest.mark.parametrize("is_overwritten", [False, True])
def test_a_merge_whose_caller_died_after_the_commit_is_not_applied_again(disks, monkeypatch, is_overwritten):
    with opened(disks) as cluster, monkeypatch.context() as patch:
        soft = cluster.soft(SOFT_MASTER)
        soft.get("file")
        soft.put("file", b"soft")
        soft.put("both", b"soft")
        cluster.put("both", b"hard")
        patch.setattr(ConnectedMember, "_follow", lambda _: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            soft.merge()
    with opened(disks, SOFT_MASTER) as cluster:
        cluster.put("file", b"soft" if is_overwritten else b"old")
    with opened(disks) as cluster:
        if is_overwritten:
            cluster.soft(SOFT_MASTER).get("file")
            cluster.soft(SOFT_MASTER).put("file", b"later")
        [(_, copy)] = cluster.soft(SOFT_MASTER).merge()
        assert files_of(cluster) == {"file": b"later" if is_overwritten else b"old", "both": b"hard", copy: b"soft"}


@pytest.mark.slow
def test_a_soft_master_takes_only_what_it_can_follow(disks):
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        with pytest.raises(h2.NoSpaceError):
            soft.put("large", bytes(500_000))
        with pytest.raises(h2.NoSpaceError, match="second time"):  # noqa: PT012 - it fills the node
            for number in range(100):
                soft.put(f"{number}", data(number, 20_000))
        soft.remove("0")
        assert (soft.merge(), soft.pending(), cluster.status().healthy) == ([], [], True)
        assert files_of(soft) == files_of(cluster)
        assert len(cluster.names()) > 8


@pytest.mark.slow
def test_a_soft_master_that_the_quorum_has_filled_keeps_showing_its_writes():
    with opened(new_disks(master_bytes=2 << 20)) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("soft", data(1, 5 << 16))
        cluster.put("hard", data(2, 6 << 16))
        assert (soft.merge(), soft.merge(), soft.names(), cluster.names()) == ([], [], ["soft"], ["hard", "soft"])
        assert "replace" in cluster.resync()[SOFT_MASTER].why
        assert cluster.replace(SOFT_MASTER)[SOFT_MASTER].in_step
        assert (soft.pending(), files_of(soft)) == ([], files_of(cluster))


@pytest.mark.slow
def test_a_write_that_the_masters_cannot_take_can_be_taken_back():
    with opened(new_disks(soft_bytes=4 << 20)) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("small", b"x")
        soft.put("large", bytes(1 << 20))
        with pytest.raises(h2.NoSpaceError):
            soft.merge()
        assert "not merged" in cluster.resync()[SOFT_MASTER].why
        with pytest.raises(h2.StoreError, match="not merged"):
            cluster.replace(SOFT_MASTER)
        soft.remove("large")
        assert (soft.merge(), files_of(cluster)) == ([], {"small": b"x"})


@pytest.mark.slow
@pytest.mark.parametrize("last_content", [None, b"short"])
def test_a_write_that_is_replaced_after_a_failed_merge_leaves_space_to_follow(last_content):
    disks = new_disks()
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("file", data(1, 300_000))
        soft.put("small", b"x")
        cluster.put("hard", data(2, 700_000))
        with pytest.raises(h2.NoSpaceError):
            soft.merge()
        change(soft, last_content)
        assert (soft.merge(), soft.pending()) == ([], [])
        assert files_of(soft) == files_of(cluster)
        assert (files_of(cluster).get("file"), cluster.get("small")) == (last_content, b"x")
    assert not any(at_once(problems_of(disk)) for disk in disks)


@pytest.mark.slow
def test_a_node_that_has_not_followed_shows_the_last_writes_of_all_merged_batches(disks, monkeypatch):
    monkeypatch.setattr(ConnectedMember, "_follow", lambda _: None)
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        expected = files_of(soft)
        for number in range(3):
            for name in ("file", f"only in batch {number}"):
                expected[name] = data(number, 5000)
                soft.put(name, expected[name])
            assert (soft.merge(), files_of(soft), files_of(cluster)) == ([], expected, expected)
    assert not any(at_once(problems_of(disk)) for disk in disks)


@pytest.mark.slow
def test_a_full_soft_master_takes_the_removal_of_a_sealed_write():
    with opened(new_disks(soft_bytes=2 << 20)) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("large", data(1, 700_000))
        cluster.put("hard", data(2, 700_000))
        assert "not merged" in cluster.resync()[SOFT_MASTER].why
        soft.remove("large")
        assert (soft.merge(), soft.pending(), soft.names()) == ([], [], ["hard"])


def test_a_soft_member_is_not_ahead_of_masters_that_are_all_absent(disks):
    with opened(disks, *MASTERS) as cluster:
        assert not cluster.status().nodes[SOFT_MASTER].problem


@pytest.mark.slow
def test_damage_is_never_merged_and_never_overwritten(disks):
    with opened(disks) as cluster:
        cluster.put("file", data(1))
        cluster.resync()
        cluster.soft(SOFT_MASTER).put("file", b"soft")
        cluster.soft(SOFT_MASTER).put("draft", data(2))
    for disk in disks:
        spoil(disk, data(1))
    spoil(disks[SOFT_MASTER], data(2))
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        with pytest.raises(h2.DamagedError, match="'draft'"):
            soft.merge()
        soft.put("draft", b"again")
        with pytest.raises(h2.DamagedError, match="'file' wait"):
            soft.merge()
        assert (soft.pending(), cluster.names()) == (["file"], ["draft", "file"])
        cluster.remove("file")
        [(name, copy)] = soft.merge()
        assert (name, cluster.get(copy), cluster.get("draft")) == ("file", b"soft", b"again")


@pytest.mark.slow
@pytest.mark.parametrize("state", ["intact", "unwritable", "missing"])
def test_replace_merges_first_and_keeps_the_type(disks, state):
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("draft", b"soft")
    disks[SOFT_MASTER] = {
        "intact": disks[SOFT_MASTER],
        "unwritable": FaultyDevice(disks[SOFT_MASTER], faults=[Fault(Kind.WRITE_ERROR)]),
        "missing": None,
    }[state]
    with opened(disks) as cluster:
        for node in (SOFT_MASTER, SOFT_SLAVE):
            assert cluster.replace(node)[node].in_step
        assert ("draft" in cluster.soft(SOFT_SLAVE).names()) == (state != "missing")
        cluster.soft(SOFT_MASTER).put("another", b"")
        with pytest.raises(h2.StoreError, match="soft slave"):
            cluster.soft(SOFT_SLAVE).put("another", b"")


@pytest.mark.slow
@pytest.mark.parametrize("has_headers", [True, False])
def test_replace_refuses_a_soft_master_that_cannot_be_read(disks, has_headers):
    unreadable = FaultyDevice(disks[SOFT_MASTER], faults=[Fault(Kind.READ_ERROR)])
    disks[SOFT_MASTER] = unreadable if has_headers else MemoryDevice(1 << 20)
    with opened(disks) as cluster, pytest.raises(h2.StoreError, match="move its image away"):
        cluster.replace(SOFT_MASTER)


@pytest.mark.slow
def test_the_healer_merges_and_the_next_merge_returns_its_conflicts(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(timing, "LOOK_SECONDS", 0.1)
    h2.create(tmp_path, soft_masters=1, size=1 << 20).close()
    with h2.open(tmp_path, auto_resync=False) as cluster:
        cluster.soft(SOFT_MASTER).put("file", b"soft")
        cluster.put("file", b"hard")
    with h2.open(tmp_path) as cluster:
        wait_until(lambda: "conflict" in caplog.text)
        [(_, copy)] = cluster.soft(SOFT_MASTER).merge()
        assert (cluster.get(copy), cluster.soft(SOFT_MASTER).merge()) == (b"soft", [])


@pytest.mark.slow
@needs_seek_hole
def test_holes_take_no_space_on_either_side(disks, tmp_path):
    with (tmp_path / "sparse").open("w+b") as sparse, opened(disks) as cluster:
        os.pwrite(sparse.fileno(), b"end", 4 << 20)
        cluster.soft(SOFT_MASTER).put("sparse", sparse)
        cluster.soft(SOFT_MASTER).merge()
        assert cluster.get("sparse") == bytes(4 << 20) + b"end"


@pytest.mark.slow
@pytest.mark.parametrize(("hard_offset", "conflicts"), [(2 << 16, 0), (3 << 16, 1)])
def test_a_hole_counts_as_zeros_of_its_length(disks, hard_offset, conflicts):
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("sparse", bytes(2 << 16) + b"end")
        cluster.put("sparse", b"")
        cluster.write("sparse", hard_offset, b"end")
        assert len(cluster.soft(SOFT_MASTER).merge()) == conflicts


@pytest.mark.slow
@pytest.mark.parametrize("older_copies", [True, False])
def test_rescue_shows_the_pending_writes(tmp_path, older_copies):
    h2.create(tmp_path, masters=1, soft_masters=1, size=1 << 20).close()
    with h2.open(tmp_path, auto_resync=False) as cluster:
        cluster.soft(1).put("draft", b"soft")
    with h2.rescue(tmp_path / "1.img", older_copies=older_copies) as image:
        assert (image.pending(), files_of(image)) == (["draft"], {"draft": b"soft"})


@pytest.mark.slow
def test_the_image_of_another_store_is_no_soft_member(disks):
    other = [MemoryDevice(1 << 20) for _ in TYPES]
    Store.make(other, TYPES, lambda: os.urandom(16))
    mixed = [*disks[:SOFT_MASTER], *other[SOFT_MASTER:]]
    with opened(mixed) as cluster, pytest.raises(h2.StoreError, match="made for another store"):
        cluster.soft(SOFT_MASTER)


@pytest.mark.slow
def test_no_mark_covers_a_write_to_a_restored_image(disks):
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("before the backup", b"")
        backup = MemoryDevice(1 << 20, disks[SOFT_MASTER].content)
        cluster.soft(SOFT_MASTER).merge()
    disks[SOFT_MASTER] = backup
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("after the restore", b"")
        assert cluster.soft(SOFT_MASTER).merge() == []
        assert cluster.names() == ["after the restore", "before the backup", "file"]


@pytest.mark.slow
def test_a_write_between_the_seal_and_the_commit_waits_for_the_next_merge(disks, monkeypatch):
    commit = ConnectedMember._commit  # noqa: SLF001 - the moment has no public hook

    def write_and_commit(member, merge):
        member.write(b"late", NewFile([b"x"], 1), {})
        commit(member, merge)

    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("early", b"x")
        with monkeypatch.context() as patch:
            patch.setattr(ConnectedMember, "_commit", write_and_commit)
            soft.merge()
        assert (soft.pending(), soft.merge(), cluster.names()) == (["late"], [], ["early", "file", "late"])


@pytest.mark.slow
@pytest.mark.parametrize("first_call", ["merge", "resync", "put", "follow"])
def test_the_soft_writes_of_a_released_service_are_kept(tmp_path, first_call):
    with tarfile.open(ROOT / "tests/released/7bd7acc/soft-store.tar.xz") as archive:
        archive.extractall(tmp_path, filter="data")
    disks = [MemoryDevice(1 << 20, path.read_bytes()) for path in sorted(Path(tmp_path, "s").glob("?.img"))]
    with h2.Cluster(Connection(Devices(disks))) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        assert (soft.pending(), soft.names()) == (["changed", "draft"], ["changed", "draft", "same", "theirs"])
        if first_call == "resync":
            cluster.resync()
        elif first_call == "put":
            soft.put("draft", b"d" * 70_000)
        elif first_call == "follow":
            cluster.put("theirs", b"new")
            assert (soft.get("theirs"), soft.get("changed")) == (b"new", b"soft")
        (changed, copy), removal = soft.merge()
        assert (changed, removal) == ("changed", ("removed", None))
        old = dict.fromkeys(["changed", "removed", "same"], b"old")
        assert files_of(soft) == files_of(cluster) == old | {"theirs": b"new", "draft": b"d" * 70_000, copy: b"soft"}
        assert all(report.in_step for report in cluster.replace(SOFT_SLAVE))
        assert files_of(cluster.soft(SOFT_SLAVE)) == files_of(cluster)


@pytest.mark.parametrize("pfs_type", [PfsType.CACHE, PfsType.COPY])
def test_a_store_with_a_cache_or_a_copy_is_refused_before_any_write(pfs_type):
    disks = [MemoryDevice(1 << 20), MemoryDevice(1 << 20)]
    with pytest.raises(ValueError, match=pfs_type.name):
        Store.make(disks, [PfsType.MASTER, pfs_type], Ids())
    assert not any(disks[0].content)


@pytest.mark.slow
@pytest.mark.parametrize("keeps_handle", [True, False])
@pytest.mark.parametrize("last_seen", ["read", "written", "missing"])
@pytest.mark.parametrize("content", [b"mine", None])
def test_background_work_does_not_change_the_base_of_a_write(disks, last_seen, keeps_handle, content):
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        if last_seen == "read":
            soft.get("file")
        elif last_seen == "written":
            soft.put("file", b"first save")
        else:
            cluster.remove("file")
            soft.merge()
            with pytest.raises(h2.NotFoundError):
                soft.get("file")
        put_as_another_program(cluster, "file", b"theirs")
        cluster.soft(SOFT_MASTER).merge()
        if keeps_handle:
            cluster.soft(SOFT_MASTER).get("file")  # another reader
        change(soft if keeps_handle else cluster.soft(SOFT_MASTER), content)
        [(_, copy)] = soft.merge()
        assert (cluster.get("file"), copy and cluster.get(copy)) == (b"theirs", content)
        soft.put("file", soft.get("file") + b" and mine")
        assert (soft.merge(), cluster.get("file")) == ([], b"theirs and mine")


@pytest.mark.slow
def test_two_writers_on_one_node_lose_no_write(disks):
    with opened(disks) as cluster:
        one, other = cluster.soft(SOFT_MASTER), cluster.soft(SOFT_MASTER)
        assert one.get("file") == other.get("file")
        one.put("file", b"one")
        other.put("file", b"other")
        [(_, copy)] = one.merge()
        assert files_of(cluster) == {"file": b"one", copy: b"other"}


@pytest.mark.slow
@pytest.mark.parametrize("size", [0, 512, 1 << 16, 140_000])
def test_a_writer_does_not_conflict_with_its_own_merged_write(disks, size):
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.get("file")
        for save in range(2):
            soft.put("file", data(save, size))
            assert soft.merge() == []
        soft.remove("file")
        assert (soft.merge(), cluster.names()) == ([], [])


def save_by_rename(cluster):
    cluster.put("temporary", data(2, 70_000))
    cluster.rename("temporary", "file")


ONLINE_SAVES = {
    "put": lambda cluster: cluster.put("file", iter([b"on", b"line"])),
    "put_many": lambda cluster: cluster.put_many({"other": b"", "file": b"online"}),
    "rename to": save_by_rename,
    "rename from": lambda cluster: cluster.rename("file", "other"),
    "rename back": lambda cluster: (cluster.rename("file", "other"), cluster.rename("other", "file")),
    "write and read": lambda cluster: (cluster.write("file", 1, b"online"), cluster.get("file")),
    "remove": lambda cluster: cluster.remove("file"),
    "write": lambda cluster: cluster.write("file", 1, b"online"),
}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("save", "follows"), [*((save, False) for save in ONLINE_SAVES if save != "write"), ("put", True)]
)
def test_a_program_that_saves_online_and_offline_does_not_conflict_with_itself(disks, save, follows):
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.get("file")
        soft.put("file", b"first")
        soft.merge()
        ONLINE_SAVES[save](cluster)
        if follows:
            soft.merge()
        for content in (b"offline", b"last"):
            soft.put("file", content)
            assert (soft.merge(), cluster.get("file")) == ([], content)


@pytest.mark.slow
@pytest.mark.parametrize("before", ["a write without a soft handle", "a read that finds nothing"])
def test_an_offline_save_keeps_a_file_that_the_program_has_never_seen(disks, before):
    with opened(disks) as cluster:
        if before == "a read that finds nothing":
            cluster.soft(SOFT_MASTER)
            with pytest.raises(h2.NotFoundError):
                cluster.get("new")
        put_as_another_program(cluster, "new", b"all theirs")
        if before == "a write without a soft handle":
            cluster.write("new", 0, b"A")
        cluster.resync()
        soft = cluster.soft(SOFT_MASTER)
        soft.put("new", b"offline")
        assert (len(soft.merge()), cluster.get("new")[-6:]) == (1, b"theirs")


@pytest.mark.slow
@pytest.mark.parametrize("reads_online", [False, True])
@pytest.mark.parametrize("change", ["none", "write", "rename back", "write and rename back", "rename of theirs"])
def test_an_offline_save_keeps_a_change_that_the_program_has_never_read(disks, change, reads_online):
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        put_as_another_program(cluster, "file", b"line one")
        soft.merge()
        (cluster if reads_online else soft).get("file")
        put_as_another_program(cluster, "draft" if change == "rename of theirs" else "file", b"line one, theirs")
        if change == "rename of theirs":
            cluster.rename("draft", "file")
        for save in ("write", "rename back"):
            if save in change:
                ONLINE_SAVES[save](cluster)
        soft.merge()
        soft.put("file", b"offline")
        [conflict] = soft.merge()
        assert (cluster.get("file")[-6:], cluster.get(conflict.copy)) == (b"theirs", b"offline")


@pytest.mark.slow
@pytest.mark.parametrize(("save", "is_read"), [("put", False), ("put", True), ("write", False), ("remove", False)])
def test_an_online_save_lets_a_program_overwrite_only_what_it_has_seen(disks, save, is_read):
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        ONLINE_SAVES[save](cluster)
        put_as_another_program(cluster, "file", b"theirs")
        soft.merge()
        if is_read:
            cluster.get("file")
        soft.put("file", b"offline")
        soft.merge()
        assert {*files_of(cluster).values()} == ({b"offline"} if is_read else {b"offline", b"theirs"})
