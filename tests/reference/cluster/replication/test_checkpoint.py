"""A resync resumes from its checkpoint after a crash of the target, and the checkpoint is harmless."""

import multiprocessing
import random
import signal
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import settings

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.disks.comparison import differences, files_on
from hammer2_cluster.replication.failure.failures import ROOT
from hammer2_cluster.replication.resynchronization.checkpoint import NAME
from hammer2_cluster.replication.resynchronization.resync import CHECKPOINT_EVERY
from hammer2_cluster.storage.device.crash import Sync, Write, apply, random_losses, whole
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.fsck import Kind
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.inode_data import TABLE_AT
from hammer2_cluster.storage.tree.layout import RESERVED_BYTES, UNIT_BYTES
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from tests.support.cluster_kit import Cluster, equal_nodes, nothing, tids_below
from tests.support.journal import JournalingDevice, cut
from tests.support.sim_kit import by_seed
from tests.support.store_kit import Tree, commit, make, memory, mounted, problems, reopen, storing, tree_of
from tests.support.store_writer import resynchronize

SIZE = 1 << 20
FILES = {b"f%d" % n: bytes([n]) * (100_000 if n % 8 == 5 else 300) for n in range(14)}
"""Each file of 100,000 bytes has an inode and two data blocks."""
BLOCKS = sum(3 if len(data) > 512 else 1 for data in FILES.values())
EVERY = 4
"""The number of blocks copied between two checkpoints."""
MOST_REPEATED = EVERY + 1
"""The most blocks copied twice after a crash: those since the last checkpoint, and their inode."""
THOROUGH = settings.default is not None and settings.default.max_examples > 1000


class Media(NamedTuple):
    """The images of three nodes: two with all FILES, and one with an older version."""

    old: list[bytes]
    """The images when all nodes had the older version."""
    new: list[bytes]


def on(images: Sequence[bytes | bytearray]) -> list[MemoryDevice]:
    """Return devices with these images."""
    return [MemoryDevice(len(image), image) for image in images]


@pytest.fixture(scope="module")
def media() -> Media:
    return media_with(FILES)


def media_with(files: Mapping[bytes, bytes]) -> Media:
    """Return the images of three nodes, the last of which has missed these files."""
    devices = memory(3, SIZE)
    make(devices, radixes=[12, 12, 10])
    commit(devices, storing({b"old": b"!" * 70_000}))
    old = [bytes(device.content) for device in devices]
    commit([*devices[:2], None], storing({b"old": None, **files}))
    return Media(old, [*(bytes(device.content) for device in devices[:2]), old[2]])


class ProgressJournal(list[Write | Sync]):
    """A device journal that also records the number of blocks copied at each entry."""

    def __init__(self) -> None:
        super().__init__()
        self.copied: list[int] = []
        self.cluster: Cluster | None = None

    def append(self, entry: Write | Sync, /) -> None:
        super().append(entry)
        self.copied.append(0 if self.cluster is None else self.cluster.watchers[2].progress.copied)


def resynchronized(
    memories: Sequence[Device], journal: ProgressJournal | None = None, file: tuple[bytes, bytes] | None = None
) -> Cluster:
    """Return a cluster on these media after its resync. file: a name and data to put meanwhile."""
    cluster = Cluster(watched=True, memories=memories, checkpoint_every=EVERY)
    if journal is not None:
        journal.cluster = cluster
    cluster.sim.run(0, cluster.sessions[0].write(nothing) if file is None else cluster.put(0, *file))
    cluster.sim.settle()
    return cluster


def tids_on(volume: Volume, entry: Entry) -> set[int]:
    """Return the stored tids of an entry's subtree, including those of block tables."""
    below = entries_in(entry.type, at_once(content_of(volume, entry)))
    return {entry.mirror_tid}.union(*(tids_on(volume, one) for one in below))


def is_fully_synced(cluster: Cluster) -> bool:
    """Return whether the last node is in sync, with all files and tids and no checkpoint."""
    assert equal_nodes(cluster, (0, 1, 2))
    root = cluster.failures.root(2)
    assert tids_below(root) == tids_below(cluster.failures.root(0))
    assert tree_diff.UNDER_WAY not in tids_on(root.volume, root.entry())
    tops = at_once(tree_diff.elements_at(deref(root.volume.super_root), ()))
    return cluster.control.state.nodes[2].eligible and cluster.failures.queue == {} and len(deref(tops)) == 1


class Run(NamedTuple):
    """A recorded resync of the last node, which can be cut at any point."""

    before: bytes
    """The last node's image before the resync."""
    others: list[bytes]
    """The other nodes' images."""
    journal: ProgressJournal
    """The last node's writes and syncs."""

    def crashed(self, happened: int, seed: int) -> list[bytes]:
        """Return the images after a crash of the last node at this point, with random losses."""
        durable, exposed = cut(self.journal, happened)
        image = bytearray(self.before)
        apply(image, durable, [whole(write) for write in durable])
        apply(image, exposed, next(random_losses(exposed, seed, 1)))
        return [*self.others, bytes(image)]


def run_of(images: Sequence[bytes], file: tuple[bytes, bytes] | None = None) -> Run:
    """Record a resync on these images. See ``resynchronized`` for ``file``."""
    memories, journal = on(images), ProgressJournal()
    devices: list[Device] = [*memories[:2], JournalingDevice(memories[2], images[2], journal)]
    assert is_fully_synced(resynchronized(devices, journal, file))
    return Run(images[2], [bytes(memory.content) for memory in memories[:2]], journal)


def version_on(image: bytes) -> Tree:
    """Return the tree under the PFS root of an image."""
    return tree_of(at_once(open_volume(MemoryDevice(SIZE, image))))


@pytest.mark.long
@pytest.mark.claims("C92", "C97")
def test_target_crash_keeps_a_complete_version_and_repeats_little_work(
    media: Media,
) -> None:
    versions = [version_on(media.new[2]), version_on(media.new[0])]
    seen, run = set(), run_of(media.new)
    for happened, copied in enumerate([*run.journal.copied, BLOCKS]):
        images = run.crashed(happened, seed=happened)
        memories = on(images)
        assert problems(memories) == [], happened
        seen.add(found := versions.index(version_on(images[2])))
        cluster = resynchronized(memories)
        assert is_fully_synced(cluster), happened
        assert problems(memories) == [], happened
        if found == 0:
            assert copied + cluster.watchers[2].progress.copied <= BLOCKS + MOST_REPEATED, happened
    assert seen == {0, 1}


@pytest.mark.slow
def test_new_session_during_a_checkpointed_pass_does_not_abort_the_resync() -> None:
    cluster, pick = Cluster(clients=2, tasks=3, checkpoint_every=1), by_seed(0)
    cluster.sim.run(0, cluster.put(0, b"before", b"x"))
    cluster.sim.settle()
    cluster.failures.disconnected(2)
    for n in range(3):
        cluster.sim.run(0, cluster.put(0, b"%d" % n, b"x" * 70_000))
    cluster.sim.settle()
    cluster.mount_again(2)
    cluster.sim.start("task 2", cluster.resync(2).run())
    while not cluster.control.taken["SyncBegin"]:
        cluster.sim.happen()
    for c in (1, 0):
        cluster.sim.run(c, cluster.put(c, b"%d" % c, b"x"), pick)
    cluster.sim.settle()
    assert cluster.sim.result("task 2").passes > 1
    assert equal_nodes(cluster, (0, 1, 2))


@pytest.mark.long
@pytest.mark.claims("C92", "C97")
@pytest.mark.parametrize("seed", range(30 if THOROUGH else 3))
def test_repeated_target_crashes_with_concurrent_writes_repeat_little_work(seed: int) -> None:
    chance, crashes = random.Random(seed), 5
    files = {b"%d" % n: b"little" for n in range(200)}
    images, copied = media_with(files).new, 0
    for n in range(crashes):
        run = run_of(images, (chance.choice([*files]), b"%d" % n))
        happened = chance.randrange(len(run.journal))
        images = run.crashed(happened, chance.getrandbits(32))
        copied += run.journal.copied[happened]
    memories = on(images)
    cluster = resynchronized(memories)
    assert is_fully_synced(cluster)
    assert problems(memories) == []
    copied += cluster.watchers[2].progress.copied
    assert copied <= len(files) + crashes * (MOST_REPEATED + 1)  # one file is rewritten per crash


def images_after(cluster: Cluster, blocks: int = BLOCKS // 2) -> list[bytes]:
    """Run until this many blocks are copied to the last node, and return all images."""
    while cluster.watchers[2].progress.copied < blocks:
        cluster.sim.happen()
    images = []
    for device in cluster.devices:
        assert isinstance(device.below, MemoryDevice)
        images.append(bytes(device.below.content))
    return images


def interrupted_images(media: Media) -> list[bytes]:
    """Return the images halfway through the last node's resync."""
    cluster = Cluster(watched=True, memories=on(media.new), checkpoint_every=EVERY)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    return images_after(cluster)


@pytest.mark.claims("C92")
def test_filling_a_new_medium_resumes_after_a_crash(media: Media) -> None:
    cluster = Cluster(watched=True, memories=on(media.new), checkpoint_every=EVERY)
    cluster.replace_medium(2)
    cluster.sim.settle()
    cluster.sim.run(0, cluster.sessions[0].write(nothing))  # records the replacement
    images = images_after(cluster)
    store = reopen(on(images))
    assert mounted(store).left_out == ["", "", "has no 'ROOT'"], "a partial copy is not a version"
    assert store.snapshots() == []
    cluster = resynchronized(on(images))
    cluster.sim.run(
        0, cluster.sessions[0].write(nothing)
    )  # as above: the new cluster cannot tell that it is the same medium
    cluster.sim.settle()
    assert is_fully_synced(cluster)
    assert cluster.watchers[2].progress.copied <= BLOCKS - BLOCKS // 2 + MOST_REPEATED


@pytest.mark.claims("C97")
@pytest.mark.parametrize("blocks", range(1, 7))
def test_half_copied_file_is_not_treated_as_complete(media: Media, blocks: int) -> None:
    cluster = Cluster(watched=True, memories=on(media.old), checkpoint_every=1)
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"file", b"!" * 300_000))  # an inode and five blocks
    cluster.failures.returned(2)
    assert is_fully_synced(resynchronized(on(images_after(cluster, blocks))))


@pytest.mark.claims("C92")
def test_reconnected_target_resumes_from_another_source(media: Media) -> None:
    cluster = Cluster(watched=True, memories=on(media.new), checkpoint_every=EVERY)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    images_after(cluster)
    cluster.failures.disconnected(2)
    cluster.failures.disconnected(0)
    cluster.sim.settle()
    cluster.failures.returned(2)
    cluster.sim.settle()
    assert cluster.control.state.nodes[2].eligible
    assert cluster.watchers[2].progress.copied <= BLOCKS - BLOCKS // 2 + MOST_REPEATED
    cluster.failures.returned(0)
    cluster.sim.settle()
    assert is_fully_synced(cluster)


def test_stale_checkpoint_is_ignored(media: Media) -> None:
    devices = on([*media.old[:2], interrupted_images(media)[2]])
    cluster = Cluster(watched=True, memories=devices, checkpoint_every=EVERY)
    cluster.sim.run(0, cluster.put(0, b"more", b"!" * 300))  # written on all three nodes; the newer version is lost
    cluster.sim.settle()
    cluster.failures.disconnected(2)
    cluster.sim.run(0, cluster.put(0, b"f1", b"!" * 300))
    cluster.sim.settle()
    cluster.failures.returned(2)
    cluster.sim.settle()
    assert (cluster.watchers[2].progress.copied, cluster.watchers[2].progress.skipped) == (1, 2)
    assert is_fully_synced(cluster)
    assert problems(devices) == []


def test_comparison_ignores_checkpoints(media: Media) -> None:
    cluster = Cluster(watched=True, memories=on(media.new), checkpoint_every=EVERY)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    images = [images_after(cluster, blocks)[2] for blocks in (2 * EVERY, 4 * EVERY)]
    assert all(NAME in image for image in images)
    files = {n: at_once(files_on(device, NOTHING_CONFIRMED)) for n, device in enumerate(on(images))}
    assert list(differences(files)) == []


@pytest.mark.slow
@pytest.mark.claims("C97")
def test_corrupt_checkpoint_blocks_are_copied_again(media: Media) -> None:
    images = interrupted_images(media)
    written = [
        at
        for at in range(RESERVED_BYTES, SIZE, UNIT_BYTES)
        if images[2][at : at + UNIT_BYTES] != media.new[2][at : at + UNIT_BYTES]
    ]
    written.remove(
        deref(at_once(open_volume(on(images)[2])).super_root).entry().offset
    )  # without its super-root a node has no version
    roots = [at for at in written if NAME in images[2][at : at + UNIT_BYTES]]
    assert roots
    seen = set()
    for at in {*written[::4], *roots}:
        image = bytearray(images[2])
        image[at + TABLE_AT : at + UNIT_BYTES] = random.Random(at).randbytes(UNIT_BYTES - TABLE_AT)
        devices = on([*images[:2], image])
        seen |= {problem.kind for problem in problems(devices)}
        cluster = resynchronized(devices)
        cluster.failures.cannot_be_read(2, ROOT)  # as fsck would report it
        cluster.sim.settle()
        assert is_fully_synced(cluster), at
        assert {problem.kind for problem in problems(devices)} <= {Kind.LEAK, Kind.COUNT}, at
    assert Kind.CHECK in seen


PROCESSES = multiprocessing.get_context("forkserver")
MANY = 2 * CHECKPOINT_EVERY


@pytest.mark.long
@pytest.mark.claims("C92")
def test_killed_resync_resumes_from_its_checkpoint(tmp_path: Path) -> None:
    devices = [FileDevice.make(tmp_path / f"{n}.img", 1 << 23) for n in range(3)]
    make(devices)
    commit([*devices[:2], None], storing({b"%d" % n: b"little" for n in range(MANY)}))
    for device in devices:
        device.close()
    copied = [resynchronizing(tmp_path, until) for until in (MANY * 3 // 4, MANY)]
    assert copied[0] >= MANY * 3 // 4
    assert sum(copied) <= MANY + CHECKPOINT_EVERY
    devices = [FileDevice(tmp_path / f"{n}.img") for n in range(3)]
    assert problems(devices) == []
    assert mounted(reopen(devices)).left_out == ["", "", ""]


def resynchronizing(directory: Path, until: int) -> int:
    """Kill a resync process after so many blocks, and return how many it had copied."""
    ours, theirs = PROCESSES.Pipe(duplex=False)
    process = PROCESSES.Process(target=resynchronize, args=(directory, theirs))
    process.start()
    theirs.close()
    copied = reported = 0
    while 0 <= reported < until:
        copied, reported = reported, ours.recv()
    process.kill()
    process.join()
    assert process.exitcode == -signal.SIGKILL
    return max(copied, reported)
