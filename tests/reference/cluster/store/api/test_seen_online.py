"""What a program has read or written online is the base of its offline saves, whenever it calls ``soft``."""

import tracemalloc
from contextlib import closing
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.replication.outbox import memory
from hammer2_cluster.replication.outbox.digests import HASHED_BYTES, Digest
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_cluster.store.api.storage.records import SeenFile
from hammer2_proofs.store.stateful.simulator.contents import first_images
from hammer2_proofs.store.stateful.simulator.deployment import Deployment
from hammer2_proofs.store.stateful.simulator.equal_crcs import with_own_crcs
from hammer2_spec.vocabulary import PfsType
from tests.reference.cluster.store.api.test_soft_members import put_as_another_program
from tests.support.recovery_kit import data

pytestmark = pytest.mark.slow

STAMPED = HASHED_BYTES + 1


@pytest.fixture
def cluster(tmp_path):
    h2.create(tmp_path, size=2 << 20, masters=1, soft_masters=1).close()
    with h2.open(tmp_path, auto_resync=False) as cluster:
        yield cluster


def conflicts_of_saving(cluster, *names):
    for name in names:
        cluster.soft(1).put(name, b"mine")
    return [conflict.name for conflict in cluster.soft(1).merge()]


@pytest.mark.parametrize("size", [0, HASHED_BYTES, STAMPED, 140_000])
@pytest.mark.parametrize("has_followed", [False, True])
@pytest.mark.parametrize("is_changed", [False, True])
def test_a_save_is_a_conflict_exactly_after_an_unseen_change(cluster, size, has_followed, is_changed):
    cluster.put("written", data(0, size))
    for name in "read", "draft":
        put_as_another_program(cluster, name, data(0, size))
        cluster.get(name)
    cluster.rename("draft", "renamed")
    with pytest.raises(h2.NotFoundError):
        cluster.get("missing")
    names = ["missing", "read", "renamed", "written"]
    changed = names if is_changed else []
    for name in changed:
        put_as_another_program(cluster, name, data(1, size or 1))
    if has_followed:
        cluster.resync()
    assert conflicts_of_saving(cluster, *names) == changed


def test_a_read_counts_while_the_laptop_is_away(cluster, tmp_path):
    cluster.put("file", b"old")
    cluster.close()
    away = (tmp_path / "1.img").rename(tmp_path / "away")
    with h2.open(tmp_path, auto_resync=False) as program:
        program.get("file")
        put_as_another_program(program, "file", b"unseen")
        away.rename(tmp_path / "1.img")
        program.resync()
        assert conflicts_of_saving(program, "file") == ["file"]


@pytest.mark.parametrize("change", ["write", "rename of a twin"])
def test_a_stamp_does_not_rely_on_check_codes(change):
    seen, unseen = [with_own_crcs(data(seed, 2 * HASHED_BYTES)) for seed in range(2)]
    images = first_images(1, 1, False, last_type=PfsType.SOFT_MASTER)

    def work():
        with h2.open(site.directory(0)) as program, h2.open(site.directory(1)) as colleague:
            colleague.put_many({"file": seen, "twin": unseen})
            program.get("file")
            if change == "write":
                colleague.write("file", 0, unseen)
            else:
                colleague.rename("twin", "file")
            program.resync()
            return conflicts_of_saving(program, "file")

    with closing(Deployment(images, "network", Random(0), auto_resync=False)) as site:
        assert site.perform(work) == ["file"]


def test_a_stamp_that_the_laptop_knows_is_stored_as_a_digest(cluster):
    put_as_another_program(cluster, "file", data(0, STAMPED))
    cluster.resync()
    cluster.get("file")
    put_as_another_program(cluster, "file", data(0, STAMPED))
    assert not conflicts_of_saving(cluster, "file")


@pytest.mark.parametrize("limit", ["MAX_ONLINE_NAMES", "MAX_SOFT_NAMES"])
def test_a_forgotten_or_unread_name_replaces_nothing_until_it_is_read(cluster, limit, monkeypatch):
    monkeypatch.setattr(memory, limit, 1)
    reader = cluster if limit == "MAX_ONLINE_NAMES" else cluster.soft(1)
    for name in "again", "changed", "unread":
        put_as_another_program(cluster, name, b"old")
    cluster.resync()
    for name in "created", "missing":
        with pytest.raises(h2.NotFoundError):
            reader.get(name)
    for name in "again", "changed", "again":
        reader.get(name)
    for name in "changed", "created":
        put_as_another_program(cluster, name, b"unseen")
    cluster.resync()
    conflicts = conflicts_of_saving(cluster, "again", "changed", "created", "missing", "new", "unread")
    assert conflicts == ["changed", "created", "unread"]


def test_the_memory_stops_growing(monkeypatch):
    monkeypatch.setattr(memory, "MAX_ONLINE_NAMES", 10)
    monkeypatch.setattr(memory, "MAX_SOFT_NAMES", 10)
    shared = memory.ClusterMemory(lambda: True)
    own = memory.SharedMemory(shared, 1, SeenFile(Devices([]), 1))

    def use(numbers):
        for number in numbers:
            shared.read(b"read %d" % number, b"digest")
            shared.changed(b"changed %d" % number, b"digest")
            own[b"soft %d" % number] = b"digest"

    use(range(20))
    tracemalloc.start()
    try:
        use(range(2000))
        assert tracemalloc.get_traced_memory()[0] < 50_000
    finally:
        tracemalloc.stop()


def test_neither_a_large_get_nor_a_store_without_soft_members_hashes(cluster, monkeypatch):
    cluster.put("file", data(0, STAMPED))
    monkeypatch.delattr(Digest, "update")
    cluster.get("file")
    with h2.create(size=1 << 20, masters=1, slaves=1) as plain:
        plain.put("file", b"small")
        plain.get("file")
        assert not plain._shared.memory.names()  # noqa: SLF001 - no call shows it
