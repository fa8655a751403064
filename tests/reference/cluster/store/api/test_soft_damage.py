"""Damage to one pending write, or a failed merge, costs no other write and no original its content or its space."""

import gc
from contextlib import suppress
from unittest.mock import AsyncMock, Mock

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.outbox import writing
from hammer2_cluster.storage.files.fsck import problems_of
from hammer2_cluster.storage.files.replicas import leading
from hammer2_cluster.storage.tree.freemap import Freemap
from hammer2_cluster.storage.tree.volume import entries_in
from hammer2_cluster.storage.tree.volume_header import generations
from hammer2_cluster.store.api.client.soft_access import ConnectedMember
from hammer2_spec.vocabulary import BrefType
from tests.support.recovery_kit import data, opened
from tests.support.soft_kit import SOFT_MASTER, copy_of, files_of, new_disks, view_of, zero

pytestmark = pytest.mark.slow


NEW = {f"file {number}": data(number, 600) for number in range(20)}
OLD = dict.fromkeys([*NEW][::2], b"old")
"""The files that the writes replace. The other writes add files."""


def damaged(part):
    """Return disks with pending writes, and the soft master from before the damage."""
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.put_many(OLD)
        soft = cluster.soft(SOFT_MASTER)
        soft.merge()
        for name, content in NEW.items():
            soft.put(name, content)
    disk = disks[SOFT_MASTER]
    whole, view = copy_of(disk), view_of(disk)
    root, file = view.batches[0].root, view.find(b"file 0")
    entries = entries_in(BrefType.INODE, at_once(view.replicas.content(root)))
    blocks = {
        "data": leading(at_once(view.replicas.children(file))[0]),
        "inode": leading(file),
        "table": next(entry for entry in entries if entry.type == BrefType.INDIRECT),
        "root": leading(root),
    }
    if part == "bit":
        disk.content[leading(root).offset + 530] ^= 4
    elif part == "headers":
        zero(disk, at_once(generations(disk)).newest.offsets()[0], 8192)
    else:
        zero(disk, blocks[part].offset, blocks[part].length)
    return disks, whole


def readable(reader):
    files = {}
    for name in NEW:
        with suppress(h2.DamagedError):
            files[name] = reader.get(name)
    return files


@pytest.mark.parametrize("part", ["data", "inode", "table", "root"])
def test_whole_writes_are_rescued_and_only_add_files_until_the_others_are_put_again(part, tmp_path):
    disks, _ = damaged(part)
    (tmp_path / "3.img").write_bytes(disks[SOFT_MASTER].content)
    with h2.rescue(tmp_path / "3.img") as image:
        whole = readable(image)
    assert whole.items() < NEW.items()
    assert len(whole) in {"table": range(1, 19), "root": [0]}.get(part, [19])
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        for _ in range(2):
            with pytest.raises(h2.DamagedError, match=soft.pending()[0]):
                soft.merge()
            assert (files_of(cluster), readable(soft)) == (whole | OLD, whole)
        with pytest.raises(h2.StoreError, match="not merged"):
            cluster.replace(SOFT_MASTER)
        for name in NEW.keys() - whole.keys():
            soft.put(name, NEW[name])
        for name in {*soft.pending()} - NEW.keys():
            soft.remove(name)
        assert soft.merge() == []  # the program has read the masters' files
        assert ({*NEW.values()} <= {*files_of(cluster).values()}, soft.pending()) == (True, [])
        assert all(report.in_step for report in cluster.resync())


@pytest.mark.parametrize("part", ["data", "inode", "table", "root"])
def test_writes_that_can_be_read_again_are_merged_and_no_other_is_merged_twice(part):
    disks, whole = damaged(part)
    disk = disks[SOFT_MASTER]
    lost = [at for at in range(0, disk.size, 512) if disk.content[at : at + 512] != whole.content[at : at + 512]]
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        merged = dict.fromkeys(readable(soft).keys() - OLD.keys(), b"changed")
        for content in (b"1", b"2"):
            with suppress(h2.DamagedError):
                soft.put("later", content)
                soft.merge()
        cluster.put_many(merged)
        for at in lost:
            disk.content[at : at + 512] = whole.content[at : at + 512]
        assert (soft.merge(), soft.pending()) == ([], [])
        assert files_of(cluster) == NEW | merged | {"later": b"2"}


def test_one_flipped_bit_in_the_root_of_a_batch_hides_nothing():
    disks, _ = damaged("bit")
    with opened(disks) as cluster:
        assert (files_of(cluster.soft(SOFT_MASTER)), cluster.soft(SOFT_MASTER).merge()) == (NEW, [])
        assert files_of(cluster) == NEW
    assert not at_once(problems_of(disks[SOFT_MASTER]))


def test_lost_headers_may_hide_a_write():
    with opened(damaged("headers")[0]) as cluster:
        with pytest.raises(h2.DamagedError, match="rescue"):
            cluster.soft(SOFT_MASTER)
        with pytest.raises(h2.StoreError, match="volume header"):
            cluster.replace(SOFT_MASTER)
        assert files_of(cluster) == {name: NEW[name] for name in NEW if name != "file 19"} | OLD


@pytest.mark.parametrize("replacement", [None, b""], ids=["rename", "rotation"])
def test_the_original_of_a_damaged_copy_stays(replacement):
    disks = new_disks()
    content = data(1, 5000)
    with opened(disks) as cluster:
        cluster.put("original", content)
        soft = cluster.soft(SOFT_MASTER)
        soft.merge()
        soft.put("copy", soft.get("original"))
        soft.remove("original") if replacement is None else soft.put("original", replacement)
    view = view_of(disks[SOFT_MASTER])
    block = leading(at_once(view.replicas.children(view.find(b"copy")))[0])
    disks[SOFT_MASTER].content[block.offset] ^= 1
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        with pytest.raises(h2.DamagedError, match=r"'copy'.*'original'"):
            soft.merge()
        assert soft.pending() == ["copy", "original"]
        soft.put("copy", cluster.get("original"))
        assert (soft.merge(), soft.pending()) == ([], [])
        assert files_of(cluster) == {"copy": content} | ({} if replacement is None else {"original": replacement})


@pytest.mark.parametrize(("error", "batches"), [(h2.NoSpaceError, 1), (h2.UnknownOutcomeError, 12)])
def test_a_replaced_write_frees_its_space_although_merges_fail(monkeypatch, error, batches):
    disks = new_disks()
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        with monkeypatch.context() as patch:
            patch.setattr(ConnectedMember, "_commit", Mock(side_effect=error))
            for save in range(12):
                soft.put("file", data(save, 200_000))
                with pytest.raises(error):
                    soft.merge()
        assert len(view_of(disks[SOFT_MASTER]).batches) == batches
        assert (soft.merge(), files_of(cluster)) == ([], {"file": data(11, 200_000)})
    assert not at_once(problems_of(disks[SOFT_MASTER]))


def test_soft_calls_leave_no_freemap_to_the_collector():
    def freemaps():
        return sum(type(thing) is Freemap for thing in gc.get_objects())

    with opened(new_disks()) as cluster:
        gc.disable()
        try:
            before = freemaps()
            cluster.soft(SOFT_MASTER).put("file", b"")
            assert freemaps() == before
        finally:
            gc.enable()


def test_the_replaced_writes_that_an_older_release_has_kept_leave_space_to_follow(monkeypatch):
    disks = new_disks()
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        with monkeypatch.context() as patch:
            patch.setattr(writing, "FIRST_BATCH", bytes(16))
            patch.setattr(writing, "_replace_entries", AsyncMock())
            patch.setattr(ConnectedMember, "_commit", Mock(side_effect=h2.TimedOutError))
            for content in (data(1, 150_000), data(2, 150_000), b"short"):
                soft.put("file", content)
                with pytest.raises(h2.TimedOutError):
                    soft.merge()
        cluster.put("hard", data(3, 700_000))
        assert (soft.merge(), soft.names(), cluster.get("file")) == ([], ["file", "hard"], b"short")
    assert not at_once(problems_of(disks[SOFT_MASTER]))
