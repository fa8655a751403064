"""An acknowledged change survives a crash in which any unsynced write on any node is lost, kept or torn."""

import random
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

import pytest
from fastcrc import crc64

import hammer2_cluster
from hammer2_cluster.core.errors import NoSpaceError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.crash import Loss, Sync, Write, apply, random_losses, whole
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.pfs import roots_of
from hammer2_cluster.storage.tree.layout import HEADER_COUNT, header_offset
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.volume_header import generations
from tests.support.crash_kit import THOROUGH, SharedJournal, checked, connected, files_of
from tests.support.journal import JournalingDevice, all_losses, cut
from tests.support.marks import first_in_ci
from tests.support.store_kit import SIZE, Files, make, memory, problems, reopen

SUBSETS_UP_TO = 6 if THOROUGH else 4
"""Up to this many unsynced writes, all combinations of losses are tried; beyond it, random ones."""
RANDOM_LOSSES = 16 if THOROUGH else 4


class Workload(NamedTuple):
    """A run of a store on one journaled device."""

    before: bytes
    journal: Sequence[Write | Sync]
    flushed: Sequence[tuple[int, Files]]
    """For each change, the journal length when it returned and the files that it made durable."""
    frozen: tuple[int, Files]
    """The journal length after the snapshot was taken, and the snapshot's files."""


def created(directory, nodes):
    """Return the images that ``create`` makes."""
    hammer2_cluster.create(directory, masters=nodes, size=SIZE).close()
    return [MemoryDevice(SIZE, (directory / f"{n}.img").read_bytes()) for n in range(nodes)]


def work(seed: int, flushes: int) -> Workload:
    """Put, replace and remove files, and take one snapshot."""
    device = memory(1, SIZE)[0]
    make([device], radixes=[10]).close()  # small indirect blocks, so that a few files split them
    before = bytes(device.content)
    journaling = JournalingDevice(device, before)
    chance, files = random.Random(seed), Files()
    flushed: list[tuple[int, Files]] = [(0, {})]
    frozen = 0, Files()
    with connected([journaling]) as cluster:
        for n in range(flushes):
            if n == flushes // 2:
                cluster.snapshot(b"halfway")
                frozen = len(journaling.journal), dict(files)
            one_change(cluster, files, chance)
            flushed.append((len(journaling.journal), dict(files)))
    return Workload(before, journaling.journal, flushed, frozen)


def one_change(cluster, files: Files, chance: random.Random) -> None:
    """Apply a random change to both the store and ``files``, or to neither if the store is full."""
    if files and chance.random() < 0.2:
        cluster.remove(name := chance.choice(sorted(files)))
        del files[name]
        return
    name, data = b"f%d" % chance.randrange(16), chance.randbytes(chance.choice([0, 40, 512, 513, 3000, 12_000]))
    with suppress(NoSpaceError):
        cluster.put(name, data)
        files[name] = data


def losses_of(exposed: Sequence[Write], seed: int) -> Iterator[Loss]:
    if len(exposed) <= SUBSETS_UP_TO:
        yield from all_losses(exposed)
    yield from random_losses(exposed, seed, RANDOM_LOSSES)


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, 2] if THOROUGH else [1])
def test_crash_recovers_the_last_flush_or_the_one_in_progress(seed: int) -> None:
    workload = work(seed, flushes=64 if THOROUGH else 16)
    writes = sum(isinstance(entry, Write) for entry in workload.journal)
    assert writes >= (150 if THOROUGH else 75)
    tried, seen = 0, set[tuple[int, int]]()
    for entries in range(len(workload.journal) + 1):
        durable, exposed = cut(workload.journal, entries)
        content = bytearray(workload.before)
        apply(content, durable, [whole(write) for write in durable])
        done = max(n for n, (at, _) in enumerate(workload.flushed) if at <= entries)
        allowed = [files for _, files in workload.flushed[done : done + 2]]
        for loss in losses_of(exposed, seed * 10**6 + entries):
            image = MemoryDevice(SIZE, content)
            apply(image.content, exposed, loss)
            tried += 1
            if (done, crc64.xz(image.content)) in seen:
                continue
            seen.add((done, crc64.xz(image.content)))
            where = f"workload {seed}, cut after {entries} of {len(workload.journal)}, kept {loss}"
            with connected([image]) as cluster:
                assert files_of(cluster) in allowed, where
                labels = cluster.snapshots()
                assert labels == ["halfway"] or (labels == [] and entries < workload.frozen[0]), where
                for label in labels:
                    assert files_of(cluster, label) == workload.frozen[1], where
            assert problems([image]) == [], where
    assert tried > 2 * writes


def test_blocks_are_synced_before_their_header_is_written(tmp_path) -> None:
    """This matters on every node: a header takes effect at once if another node has confirmed its tid."""
    journal = SharedJournal(created(tmp_path, 2))
    with connected(journal.devices) as cluster:
        cluster.put("a", bytes(9000))
    headers = {header_offset(copy) for copy in range(HEADER_COUNT)}
    for device in journal.devices:
        entries = device.journal
        places = [n for n, entry in enumerate(entries) if isinstance(entry, Write) and entry.offset in headers]
        assert len(places) >= 2
        assert all(isinstance(entries[n - 1], Sync) for n in places)


@pytest.mark.slow
@pytest.mark.parametrize("nodes", first_in_ci(2, 3))
def test_crash_of_all_nodes_leaves_the_old_version_or_the_new_one_on_a_majority(tmp_path, nodes: int) -> None:
    journal, chance, files = SharedJournal(created(tmp_path, nodes)), random.Random(nodes), Files()
    flushed: list[tuple[int, Files]] = [(0, {})]
    with connected(journal.devices) as cluster:
        for _ in range(10):
            one_change(cluster, files, chance)
            flushed.append((len(journal.order), dict(files)))
    for happened in range(0, len(journal.order) + 1, 1 if THOROUGH else 5):
        done = max(n for n, (at, _) in enumerate(flushed) if at <= happened)
        images = journal.images(happened, chance)
        where = f"{nodes} nodes, cut after {happened} of {len(journal.order)}"
        found = checked(images, [then for _, then in flushed[done : done + 2]], where)
        for n, image in enumerate(images):
            (tmp_path / f"{n}.img").write_bytes(image.content)
        with hammer2_cluster.open(tmp_path) as cluster:
            assert files_of(cluster) == found, where
        for name in (b"again", b"and again", b"and once more"):
            second = SharedJournal(images)
            with connected(second.devices) as cluster:
                cluster.put(name, name * 200)
            allowed = [found, found | {name: name * 200}]
            images = second.images(chance.randrange(len(second.order) + 1), chance)
            found = checked(images, allowed, f"{where}, and cut again while {name!r} was put")


@pytest.mark.long
@pytest.mark.parametrize("change", ["snapshot", "delete_snapshot"])
def test_snapshot_change_is_atomic_across_a_crash_and_resync(change: str) -> None:
    devices, files = memory(3, SIZE), {b"f%d" % n: bytes([n]) * 3000 for n in range(6)}
    make(devices, radixes=[10, 11, 12]).close()
    with connected(devices) as cluster:
        for name, data in files.items():
            cluster.put(name, data)
        if change == "delete_snapshot":
            cluster.snapshot("s")
    journal = SharedJournal(devices)
    with connected(journal.devices) as cluster:
        getattr(cluster, change)("s")
    chance, outcomes = random.Random(4), set[bool]()
    for happened in range(len(journal.order) + 1):
        for _ in range(8 if THOROUGH else 1):
            where = f"cut after {happened} of {len(journal.order)}"
            images = journal.images(happened, chance)
            with connected(images) as cluster:
                cluster.resync()
            labels = labels_on_each(images)
            assert labels in ([{b"ROOT"}] * 3, [{b"ROOT", b"s"}] * 3), where
            outcomes.add(there := b"s" in labels[0])
            checked(images, [files], where)
            with connected(images) as cluster:
                assert not there or files_of(cluster, "s") == files, where
                (cluster.delete_snapshot if there else cluster.snapshot)("s")
            assert labels_on_each(images) == [{b"ROOT"} if there else {b"ROOT", b"s"}] * 3, where
            assert problems(images) == [], where
    assert outcomes == {True, False}
    assert labels_on_each(devices) == [{b"ROOT", b"s"} if change == "snapshot" else {b"ROOT"}] * 3


def labels_on_each(images: Sequence[MemoryDevice]) -> list[set[bytes]]:
    store = reopen(images)
    roots = [store.run(roots_of(store.on, store.chains, deref(volume))) for volume in store.volumes]
    return [{root.inode.name for root in found} for found in roots]


@pytest.mark.slow
@pytest.mark.claims("C87", "C97")
def test_crash_while_a_flush_is_undone_leaves_a_volume_that_can_be_opened() -> None:
    """A flush that completes after its node's eviction is undone, including both headers."""
    device = memory(1, SIZE)[0]
    make([device]).close()
    with connected([device]) as cluster:
        for text in (b"one", b"two"):
            cluster.put("a", text)
    before, newest = bytes(device.content), at_once(generations(device)).newest.mirror_tid
    journaling = JournalingDevice(device, before)
    assert at_once(open_volume(journaling, latest_tid=newest - 1)).header.mirror_tid < newest
    for happened in range(len(journaling.journal) + 1):
        durable, exposed = cut(journaling.journal, happened)
        for loss in random_losses(exposed, happened, 100):
            image = MemoryDevice(SIZE, bytearray(before))
            apply(image.content, durable, [*map(whole, durable)])
            apply(image.content, exposed, loss)
            with connected([image]) as cluster:
                assert files_of(cluster) in ({b"a": b"one"}, {b"a": b"two"})
            assert problems([image]) == []
