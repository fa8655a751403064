"""Corrupt blocks, invalid images, and full or failing devices never yield wrong data."""

import random
from collections.abc import Awaitable, Callable, Sequence
from functools import partial

import pytest
from hypothesis import settings

from hammer2_cluster.core.errors import FilesystemError, NoSpaceError, UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.catalog import RECORDS
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.pfs import roots_of
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.flush import sync
from hammer2_cluster.storage.tree.layout import RESERVED_BYTES
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_spec.vocabulary import ChainFlag, Error, Resolve
from tests.support.store_kit import (
    SIZE,
    Files,
    commit,
    content_of,
    files_in,
    make,
    memory,
    mounted,
    problems,
    put,
    read,
    reopen,
    running,
    small_cluster,
    snapshotting,
    storing,
    tree_of,
)

THOROUGH = settings.default is not None and settings.default.max_examples > 1000
"""The ``fuzz`` profile runs more cases."""


def used_blocks(device: MemoryDevice) -> list[int]:
    """Return the offsets of all 1 KiB units that are referenced or reserved."""
    counts = at_once(open_volume(MemoryDevice(SIZE, device.content))).freemap.counts
    return [unit * 1024 for unit, count in enumerate(counts[: SIZE // 1024]) if count]


def read_every_file(device: MemoryDevice, labels: dict[bytes, Files]) -> dict[tuple[bytes, bytes], bytes | str]:
    """Read every file of every PFS, and return its content or its error message."""
    found: dict[tuple[bytes, bytes], bytes | str] = {}
    for label, files in labels.items():
        try:
            store = reopen([device])
            filesystem = mounted(store, label)
        except (UnavailableError, BadVolumeError) as error:
            found |= dict.fromkeys(((label, name) for name in files), str(error))
            continue
        for name in files:
            try:
                found[label, name] = read(store, filesystem, name)
            except UnavailableError as error:
                found[label, name] = str(error)
    return found


@pytest.mark.long
def test_corrupt_block_gives_the_right_data_or_an_error_that_names_it() -> None:
    """Corrupt each used block in turn, and read every file."""
    devices, files, then = small_cluster(1)
    labels = {b"ROOT": files, b"then": then}
    right = {(label, name): data for label, files in labels.items() for name, data in files.items()}
    chance, detected = random.Random(8), set[int]()
    blocks = used_blocks(devices[0])
    for at in blocks:
        bit = chance.randrange(8192)
        image = MemoryDevice(SIZE, devices[0].content)
        image.content[at + bit // 8] ^= 1 << bit % 8
        for which, found in read_every_file(image, labels).items():
            if found != right[which]:
                assert isinstance(found, str), f"bit {bit} of block {at:#x}: wrong data for {which}"
                assert "CHECK" in found or "check code" in found or "volume header" in found, found
                assert "block" in found or "header" in found, found
                detected.add(at)
    in_files = [at for at in blocks if at >= RESERVED_BYTES]
    view = reopen(devices).view()
    (record,) = at_once(view.replicas.children(view.live, *RECORDS)).found.values()
    assert {*in_files} - detected == {record[0].offset}, "only the snapshot's catalog record belongs to no file"


@pytest.mark.slow
def test_fsck_detects_every_corrupt_block() -> None:
    devices, _, _ = small_cluster(1)
    assert problems(devices) == []
    image = MemoryDevice(SIZE, devices[0].content)
    for at in used_blocks(image):
        if at < 4 * 4096:
            continue  # a volume header: it has a second copy
        image.content[at + 77] ^= 16
        found = problems([image])
        owner = next((one for one in found if one.offset <= at < one.offset + 65536 and "check" in str(one)), None)
        stale = not found and at_is_unused(image, at)
        assert owner is not None or stale, f"block {at:#x}: {found}"
        image.content[at + 77] ^= 16


def at_is_unused(image: MemoryDevice, at: int) -> bool:
    """Return whether a 1 KiB unit is unreferenced, or is the older copy of a freemap block."""
    store = reopen([image])
    assert store.volumes[0] is not None
    freemap = store.volumes[0].freemap
    return freemap.counts[at // 1024] in (0, 255)


@pytest.mark.slow
@pytest.mark.parametrize("node", [0, 1, 2])
def test_all_data_is_readable_with_one_corrupt_node_of_three(node: int) -> None:
    devices, files, _ = small_cluster(3)
    chance = random.Random(9)
    for at in used_blocks(devices[node])[:: 1 if THOROUGH else 7]:
        images = [MemoryDevice(SIZE, device.content) for device in devices]
        images[node].content[at + chance.randrange(1024)] ^= 1 << chance.randrange(8)
        where = f"node {node}, block {at:#x}"
        store = reopen(images)
        status = store.status()
        assert [bool(one.root) for n, one in enumerate(status) if n != node] == [True, True], where
        assert status[node].root or status[node].trouble, where
        assert store.snapshots() == [b"then"], where
        assert content_of(store, mounted(store)) == files, where


@pytest.mark.slow
@pytest.mark.parametrize("size", [0, 1024, 65536, SIZE // 2, SIZE - 65536])
def test_truncated_image_is_refused(size: int) -> None:
    devices, _, _ = small_cluster(1)
    if size % 65536 or not size:
        with pytest.raises(ValueError, match="multiple of 65536"):
            MemoryDevice(size)
        return
    image = MemoryDevice(size, devices[0].content[:size])
    with pytest.raises(BadVolumeError, match="truncated"):
        reopen([image])


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_image_of_garbage_is_refused(seed: int) -> None:
    chance = random.Random(seed)
    with pytest.raises(BadVolumeError, match="not a volume"):
        reopen([MemoryDevice(SIZE, chance.randbytes(SIZE))])
    devices, _, _ = small_cluster(1)
    content = bytearray(chance.randbytes(SIZE))
    content[: 4 * 4096] = devices[0].content[: 4 * 4096]
    with pytest.raises(BadVolumeError, match="freemap block"):
        reopen([MemoryDevice(SIZE, content)])


# ---- full and failing devices


@pytest.mark.slow
def test_full_store_reports_no_space_and_loses_nothing() -> None:
    devices = memory(2, SIZE)
    make(devices, radixes=[10, 12])
    chance, files = random.Random(10), Files()
    refused: list[str] = []
    with running(devices) as (engine, filesystem):
        for n in range(400):
            name, data = b"f%d" % chance.randrange(60), chance.randbytes(chance.choice([10, 700, 9000, 60_000]))
            try:
                engine.write(0, partial(filesystem.put, name, [data], len(data)))
            except NoSpaceError as error:
                refused.append(str(error))
                if files and n % 3 == 0:
                    gone = chance.choice(sorted(files))
                    engine.write(0, partial(filesystem.remove, gone))
                    del files[gone]
            else:
                files[name] = data
            assert [deref(volume).failed for volume in engine.chains.volumes] == [None, None]
        assert engine.read(0, partial(files_in, filesystem)) == files
    assert len(refused) > 50
    assert all("no room for" in why for why in refused)
    store = reopen(devices)
    assert content_of(store, mounted(store)) == files
    assert problems(devices) == []


@pytest.mark.slow
def test_store_that_was_full_can_be_emptied_and_filled_again() -> None:
    devices = memory(1, SIZE)
    store = make(devices)
    filesystem = mounted(store)
    counts = []
    for _ in range(3):
        count = 0
        while True:
            try:
                put(store, filesystem, b"f%d" % count, bytes(3000))
            except NoSpaceError:
                break
            count += 1
        store.run(filesystem.flush())
        counts.append(count)
        for n in range(count):
            store.run(filesystem.remove(b"f%d" % n))
        store.run(filesystem.flush())
    assert counts[0] > 40
    assert counts == [counts[0]] * 3
    assert problems(devices) == []


def test_snapshot_holds_its_blocks_until_it_is_removed() -> None:
    devices = memory(1, SIZE)
    store = make(devices)
    filesystem = mounted(store)
    assert store.volumes[0] is not None
    freemap = store.volumes[0].freemap
    store.run(filesystem.flush())
    put(store, filesystem, b"a", bytes(range(256)) * 256)
    store.run(filesystem.snapshot(b"s"))
    with_both = freemap.free_bytes
    store.run(filesystem.remove(b"a"))
    store.run(filesystem.flush())
    assert with_both - 4096 <= freemap.free_bytes <= with_both + 4096
    assert read(store, mounted(store, b"s"), b"a") == bytes(range(256)) * 256
    store.run(filesystem.remove_snapshot(b"s"))
    assert freemap.free_bytes >= with_both + 65536
    assert problems(devices) == []


def remove_snapshot(devices: Sequence[Device | None]) -> None:
    with running(devices) as (engine, filesystem):
        engine.write(0, partial(filesystem.remove_snapshot, b"then"))
        engine.write(0, partial(filesystem.drop_deleted_snapshots, [dirhash(b"then")]))


@pytest.mark.slow
def test_snapshot_stays_removed_although_a_lagging_node_holds_it() -> None:
    devices, _, then = small_cluster(3)
    commit([*devices[:2], None], storing({b"new": b"without node 2"}))
    store = reopen(devices)
    filesystem = mounted(store)
    assert [bool(why) for why in filesystem.left_out] == [False, False, True]
    assert content_of(store, mounted(store, b"then")) == then
    remove_snapshot([*devices[:2], None])
    store = reopen(devices)
    assert len(store.run(roots_of(store.on, store.chains, deref(store.volumes[2])))) == 2
    assert store.snapshots() == []
    for volume in store.volumes[:2]:
        assert [root.inode.name for root in store.run(roots_of(store.on, store.chains, deref(volume)))] == [b"ROOT"]
    assert problems(devices) == []


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Kind.WRITE_ERROR, Kind.FULL])
def test_write_that_fails_at_any_moment_leaves_the_last_flush(kind: Kind) -> None:
    for after in range(0, 40, 1 if THOROUGH else 3):
        device = memory(1, SIZE)[0]
        make([device], radixes=[10]).close()
        faulty = FaultyDevice(device)
        store = reopen([faulty])
        filesystem = mounted(store)
        put(store, filesystem, b"old", b"o" * 2000)
        store.run(filesystem.flush())
        faulty.faults.append(Fault(kind, after=after))
        failed = False
        try:
            for n in range(12):
                put(store, filesystem, b"new%d" % n, b"n" * 3000)
            store.run(filesystem.flush())
        except FilesystemError:
            failed = True
        faulty.faults.clear()
        found = content_of(again := reopen([device]), mounted(again))
        assert found[b"old"] == b"o" * 2000
        assert len(found) in ((1, 13) if failed else (13,))  # it may fail after the header is durable
        assert problems([device]) == []


def test_transient_read_error_names_the_block() -> None:
    device = memory(1, SIZE)[0]
    store = make([device], radixes=[10])
    put(store, filesystem := mounted(store), b"a", b"x" * 3000)
    store.run(filesystem.flush())
    errors = []
    for after in range(12):
        faulty = FaultyDevice(device)
        store = reopen([faulty])
        filesystem = mounted(store)
        faulty.faults.append(Fault(Kind.READ_ERROR, times=1, after=after))
        try:
            assert read(store, filesystem, b"a") == b"x" * 3000
        except UnavailableError as error:
            errors.append(str(error))
        faulty.faults.clear()
        store = reopen([device])
        assert read(store, mounted(store), b"a") == b"x" * 3000
    assert len(errors) >= 3
    assert all("block" in error for error in errors)


def test_chain_that_cannot_be_read_or_copied_write_disables_its_node() -> None:
    """A chain that is MODIFIED but has no content cannot be flushed, so the node flushes nothing (L1395-1401)."""
    below = memory(1, SIZE)[0]
    put(store := make([below], radixes=[10]), filesystem := mounted(store), b"a", b"x" * 3000)
    store.run(filesystem.flush())
    device = FaultyDevice(below)
    store = reopen([device])
    volume = deref(store.volumes[0])
    root = deref(volume.super_root)
    device.faults.append(Fault(Kind.READ_ERROR, times=1))
    at_once(volume.lock(root, Resolve.NEVER))
    at_once(store.chains.modify(root, 0))
    assert (root.error, root.data, bool(root.flags & ChainFlag.MODIFIED)) == (Error.IO, None, True)
    assert "cannot be read" in str(volume.failed)
    volume.unlock(root)
    writes = device.count.writes
    at_once(sync(volume, 99))
    assert device.count.writes == writes
    store = reopen([below])
    assert content_of(store, mounted(store)) == {b"a": b"x" * 3000}


def test_node_disconnect_during_a_write_loses_no_data() -> None:
    devices = [FaultyDevice(device) for device in memory(3, SIZE)]
    make(devices, radixes=[10, 11, 12])
    with running(devices) as (engine, filesystem):
        engine.write(0, partial(filesystem.put, b"before", [b"b" * 5000], 5000))
        devices[1].connected = False
        engine.write(0, partial(filesystem.put, b"after", [b"a" * 5000], 5000))
        assert engine.read(0, partial(files_in, filesystem)) == {b"before": b"b" * 5000, b"after": b"a" * 5000}
    devices[1].connected = True
    store = reopen(devices)
    filesystem = mounted(store)
    assert [bool(why) for why in filesystem.left_out] == [False, True, False]
    assert content_of(store, filesystem) == {b"before": b"b" * 5000, b"after": b"a" * 5000}


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Kind.READ_ERROR, Kind.CORRUPTION])
def test_node_that_missed_a_part_of_a_write_is_not_in_sync(kind: Kind) -> None:
    """A node that missed a change because of a read error must not get the new tid."""
    below, files, _ = small_cluster(3)
    left_out = 0
    for after in range(0, 30, 1 if THOROUGH else 2):
        devices = [FaultyDevice(MemoryDevice(SIZE, device.content)) for device in below]
        with running(devices) as (engine, filesystem):
            engine.run(0, engine.clients[0].session.open)
            devices[1].faults.append(Fault(kind, times=1, after=after, bit=700))
            change = storing(dict.fromkeys((b"f1", b"f7", b"new"), b"other content" * 300))
            engine.write(0, partial(change, filesystem))
        struck = not devices[1].faults[0].times
        devices[1].faults.clear()
        store = reopen(devices)
        filesystem = mounted(store)
        assert content_of(store, filesystem) == files | dict.fromkeys((b"f1", b"f7", b"new"), b"other content" * 300)
        assert (filesystem.left_out[0], filesystem.left_out[2]) == ("", ""), after
        trees = [tree_of(deref(volume)) for volume in store.volumes]
        assert trees[0] == trees[2], after
        assert filesystem.left_out[1] or trees[0] == trees[1], after
        left_out += bool(filesystem.left_out[1])
        assert struck or not filesystem.left_out[1], after
    assert left_out >= 3


CHANGES: dict[str, Callable[[Filesystem], Awaitable[None]]] = {
    "put": storing({b"new": b"n" * 3000}),
    "snapshot": snapshotting(b"s"),
    "remove a snapshot": lambda filesystem: filesystem.remove_snapshot(b"then"),
}


@pytest.mark.slow
@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize(("failing", "after"), [(1, 0), (2, 0), (3, 0), (2, 1), (2, 3), (2, 5)])
def test_change_that_fails_on_a_majority_is_refused_and_rolled_back(change: str, failing: int, after: int) -> None:
    below, _, _ = small_cluster(3)

    def seen(devices: list[FaultyDevice]) -> object:
        """Return the files and snapshots of the last node, which fails only if all nodes do."""
        store = reopen(devices)
        volume = deref(store.volumes[2])
        files = [row for row in tree_of(volume) if row[0] >> 63]  # a catalog record depends on the epoch
        return (
            files,
            store.snapshots(),
            [root.inode.name for root in store.run(roots_of(store.on, store.chains, volume))],
        )

    done = [FaultyDevice(MemoryDevice(SIZE, device.content)) for device in below]
    before = seen(done)
    commit(done, CHANGES[change])
    devices = [FaultyDevice(MemoryDevice(SIZE, device.content)) for device in below]
    refusal = None
    with running(devices) as (engine, filesystem):
        engine.run(0, engine.clients[0].session.open)
        for device in devices[:failing]:
            device.faults.append(Fault(Kind.WRITE_ERROR, after=after))
        try:
            engine.write(0, partial(CHANGES[change], filesystem))
        except (UnavailableError, Unwritten) as error:
            refusal = error
        assert not any(map(engine.is_in_sync, range(failing)))
    assert (refusal is not None) == (failing > 1), refusal
    # The outcome is unknown to the client, but a last node that works has flushed the change.
    is_done = failing == 1 or (failing == 2 and isinstance(refusal, Unwritten))
    for device in devices:
        device.faults.clear()
    assert seen(devices) == (seen(done) if is_done else before)
    if not is_done:
        commit(devices, CHANGES[change])
        assert seen(devices) == seen(done)
        assert problems(devices) == []
