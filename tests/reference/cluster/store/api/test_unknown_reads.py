"""A block that cannot be read is not absent, however long its errors last. The sweeps cover the shorter ones."""

from contextlib import contextmanager, suppress
from unittest.mock import patch

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.unknown import UNKNOWN
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.outbox.member import Purpose
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.blocks import super_root_entry
from hammer2_cluster.storage.files.catalog import MARKS
from hammer2_cluster.storage.files.replicas import leading
from hammer2_cluster.storage.tree.enlarging import enlarge_image
from hammer2_cluster.storage.tree.layout import RECEIPT_OFFSET
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.volume import entries_in
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import Connection, peek
from hammer2_cluster.store.api.client.operation import Turn
from hammer2_cluster.store.api.client.soft_access import ConnectedMember
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_spec.vocabulary import BrefType, PfsType
from tests.support.recovery_kit import FILLERS, data, opened
from tests.support.soft_kit import MASTERS, SOFT_MASTER, copy_of, files_of, new_disks, view_of, zero
from tests.support.store_kit import Ids

pytestmark = pytest.mark.slow


@contextmanager
def failing(disks, offsets, kind=Kind.READ_ERROR, **fault):
    """Yield the disks, on which the block at each node's offset cannot be read."""
    faults = {node: [Fault(kind, range(at, at + 1), bit=4100, **fault)] for node, at in offsets.items()}
    yield [FaultyDevice(disk, faults=faults.get(node, [])) for node, disk in enumerate(disks)]


def mark_on(disk):
    view = view_of(disk)
    return leading(at_once(view.replicas.element(view.live, MARKS[SOFT_MASTER])))


def merge_without_following(cluster):
    with patch.object(ConnectedMember, "_follow", side_effect=h2.NoQuorumError):
        cluster.soft(SOFT_MASTER).merge()


def test_an_unknown_result_is_neither_true_nor_false():
    with pytest.raises(TypeError):
        bool(UNKNOWN)


def test_names_fail_while_a_listing_shows_the_entry_to_remove():
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.put_many(FILLERS)
        cluster.resync()
    for disk in disks:
        inode = leading(view_of(disk).find(b"file0"))
        zero(disk, inode.offset, inode.length)
    with opened(disks) as cluster:
        for reader in (cluster, cluster.soft(SOFT_MASTER)):
            with pytest.raises(h2.DamagedError):
                reader.names()
        [made_up] = cluster.listing().damaged
        cluster.remove(made_up)
        assert cluster.names() == sorted(FILLERS.keys() - {"file0"})


def test_a_merge_waits_for_the_masters_mark_until_a_user_removes_it():
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("deleted", b"secret")
        merge_without_following(cluster)
    with opened(disks, SOFT_MASTER) as cluster:
        cluster.remove("deleted")
        cluster.resync()
    with failing(disks, {node: mark_on(disks[node]).offset for node in (*MASTERS, 4)}) as faulty:
        with opened(faulty) as cluster:
            cluster.soft(SOFT_MASTER).put("later", b"later")
            for _ in range(2):
                with pytest.raises(h2.DamagedError, match="'damaged-0xc'"):
                    cluster.soft(SOFT_MASTER).merge()
            assert cluster.names() == []
        with opened([*map(copy_of, disks)]) as cluster:
            assert (cluster.soft(SOFT_MASTER).merge(), cluster.names()) == ([], ["later"])
    for node in (*MASTERS, 4):
        zero(disks[node], mark_on(disks[node]).offset, 1024)
    with opened(disks) as cluster:
        cluster.remove("damaged-0xc")
        cluster.soft(SOFT_MASTER).merge()
        assert cluster.get("later") == b"later"


@pytest.mark.parametrize("nodes", [MASTERS, [SOFT_MASTER]], ids=["masters", "member"])
def test_either_copy_of_an_unchanged_mark_will_do(nodes):
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("file", b"first")
        cluster.soft(SOFT_MASTER).merge()
    with failing(disks, {node: mark_on(disks[node]).offset for node in nodes}) as faulty, opened(faulty, 4) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("file", soft.get("file") + b", second")
        assert (soft.merge(), files_of(cluster), cluster.snapshots()) == ([], {"file": b"first, second"}, [])


@pytest.mark.parametrize("part", ["inode", "data"])
def test_a_put_keeps_another_writers_save_that_it_cannot_read(part):
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("file", data(1))
    view = view_of(disks[SOFT_MASTER])
    file = view.find(b"file")
    block = leading(file if part == "inode" else at_once(view.replicas.children(file))[0])
    with failing(disks, {SOFT_MASTER: block.offset}) as faulty, opened(faulty) as cluster:
        cluster.soft(SOFT_MASTER).put("file", b"unaware")
    with opened(disks) as cluster:
        [(_, copy)] = cluster.soft(SOFT_MASTER).merge()
        assert files_of(cluster) == {"file": data(1), copy: b"unaware"}


def test_a_save_keeps_its_base_if_it_cannot_read_the_merged_write_before_it():
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("file", b"first")
        merge_without_following(cluster)
    faulty = [*map(FaultyDevice, disks)]
    inode = leading(view_of(disks[SOFT_MASTER]).find(b"file")).offset
    with opened(faulty) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.get("file")
        faulty[SOFT_MASTER].faults.append(Fault(Kind.READ_ERROR, range(inode, inode + 1)))
        soft.put("file", b"second")
        faulty[SOFT_MASTER].faults.clear()
        assert (soft.merge(), files_of(cluster)) == ([], {"file": b"second"})


@pytest.mark.parametrize("content", [b"second", None], ids=["put", "remove"])
def test_a_write_waits_for_the_unreadable_batch_that_it_builds_on(content):
    faulty = [*map(FaultyDevice, new_disks())]
    with opened(faulty) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        soft.put("file", b"first")
        root = leading(view_of(faulty[SOFT_MASTER]).batches[0].root).offset
        faulty[SOFT_MASTER].faults.append(Fault(Kind.READ_ERROR, range(root, root + 1)))
        soft.remove("file") if content is None else soft.put("file", content)
        with pytest.raises(h2.DamagedError):
            soft.merge()
        faulty[SOFT_MASTER].faults.clear()
        assert (soft.merge(), files_of(cluster)) == ([], {} if content is None else {"file": content})


def test_an_unreadable_removal_lists_no_file():
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.put("file", b"")
        cluster.resync()
        cluster.soft(SOFT_MASTER).remove("file")
    [(_, removal)] = view_of(disks[SOFT_MASTER]).writes_to(b"file")
    with failing(disks, {SOFT_MASTER: leading(removal).offset}, Kind.CORRUPTION) as faulty, opened(faulty) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        with pytest.raises(h2.DamagedError):
            soft.names()
        assert soft.listing().damaged == [b"file"]


def test_giving_up_one_table_of_writes_keeps_another_that_cannot_be_read_meanwhile():
    disks = new_disks()
    with opened(disks) as cluster:
        for name, content in FILLERS.items():
            cluster.soft(SOFT_MASTER).put(name, content)
    view = view_of(disks[SOFT_MASTER])
    entries = entries_in(BrefType.INODE, at_once(view.replicas.content(view.batches[0].root)))
    lost, passing, *_ = (entry for entry in entries if entry.type == BrefType.INDIRECT)
    zero(disks[SOFT_MASTER], lost.offset, lost.length)
    with opened(disks) as cluster:
        sizes, [made_up], _ = cluster.soft(SOFT_MASTER).listing()
    with failing(disks, {SOFT_MASTER: passing.offset}) as faulty, opened(faulty) as cluster:
        cluster.soft(SOFT_MASTER).remove(made_up)
    with opened(disks) as cluster:
        assert cluster.soft(SOFT_MASTER).listing() == (sizes, [], True)


@pytest.mark.parametrize("after", range(4))
def test_the_last_merge_never_takes_an_unreadable_member_for_a_blank_one(after):
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.soft(SOFT_MASTER).put("file", b"only copy")
    top = super_root_entry(peek(disks[SOFT_MASTER], NOTHING_CONFIRMED))
    with failing(disks, {SOFT_MASTER: top.offset}, after=after) as faulty:
        connection = Connection(Devices(faulty))
        with h2.Cluster(connection), pytest.raises(h2.ClusterError):
            ConnectedMember(Turn(connection), SOFT_MASTER).merge(Purpose.LAST)


def test_a_new_disk_waits_until_its_type_can_be_read():
    disks = new_disks()
    with failing(disks, {node: mark_on(disks[node]).offset for node in (*MASTERS, 4)}) as faulty:
        media = Devices([None if node == SOFT_MASTER else disk for node, disk in enumerate(faulty)])
        with h2.Cluster(Connection(media)) as cluster:
            assert not cluster.replace(SOFT_MASTER)[SOFT_MASTER].in_step
        disks[SOFT_MASTER] = media.devices[SOFT_MASTER]
    with opened(disks) as cluster:
        assert all(report.in_step for report in cluster.resync())
        cluster.soft(SOFT_MASTER).put("file", b"still a soft master")


@pytest.mark.parametrize("kind", [Kind.READ_ERROR, Kind.CORRUPTION])
def test_an_unreadable_receipt_lets_no_restored_master_overwrite_its_node(kind):
    disks = [MemoryDevice(1 << 19) for _ in range(3)]
    Store.make(disks, [PfsType.MASTER] * 3, Ids())
    with opened(disks) as cluster:
        cluster.put("old", b"")
    backup = copy_of(disks[1])
    with opened(disks, 0) as cluster:
        cluster.put("last copy", b"acknowledged")
    disks[1] = backup
    with opened(disks, 2) as cluster:
        cluster.put("another history", b"")
    with failing(disks, {2: RECEIPT_OFFSET}, kind) as faulty, opened(faulty) as cluster, suppress(h2.ClusterError):
        cluster.resync()
    assert b"last copy" in view_of(disks[2]).listing().sizes


def test_an_unreadable_receipt_alone_keeps_no_node_out():
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.put("first", b"")
    with opened(disks, 2) as cluster:
        cluster.put("second", b"")
    with failing(disks, dict.fromkeys(range(5), RECEIPT_OFFSET)) as faulty, opened(faulty) as cluster:
        assert all(report.in_step for report in cluster.resync())


@pytest.mark.parametrize("flips", [0, 1])
def test_a_larger_copy_takes_no_block_that_fails_its_check_and_the_old_image_then_stays(flips, tmp_path):
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.put("file", data(1))
    view = view_of(disks[0])
    block = leading(at_once(view.replicas.children(view.find(b"file")))[0])
    (image := tmp_path / "0.img").write_bytes(disks[0].content)
    with failing(disks, {0: block.offset}, Kind.CORRUPTION, times=flips) as faulty:
        enlarge_image(image, at_once(open_volume(faulty[0])), 2 << 20)
    assert (data(1)[:100] in image.read_bytes()) == (not flips)
    with h2.rescue(tmp_path / ("0.img.old" if flips else "0.img")) as rescued:
        assert rescued.get("file") == data(1)
    assert (tmp_path / "0.img.old").exists() == bool(flips)
