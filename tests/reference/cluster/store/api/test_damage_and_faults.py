"""Writes, repairs and reports while damage meets a node that lags, is full, fails or is replaced."""

from contextlib import closing

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.failure.failures import ROOT
from hammer2_cluster.replication.resynchronization import checkpoint
from hammer2_cluster.replication.resynchronization.tree_copy import CheckpointSchedule
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import Connection, peek
from hammer2_cluster.store.api.maintenance.repair import Repair
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.store.conditions.blocks import block_of
from hammer2_proofs.store.conditions.states import Fault as Part
from hammer2_proofs.store.stateful.simulator.images import Image
from tests.support.recovery_kit import FILLERS, data, images, opened, spoil, unspoil
from tests.support.store_kit import make

pytestmark = pytest.mark.slow
OLD = data("old", 9 << 16)
NEW = data("new", 9 << 16)


def store_with(files, masters=3):
    """Node 0 gets the files by a resync. Its tables are laid out differently, so no scrub can repair them."""
    disks = images(masters)
    with opened(disks, 0) as cluster:
        cluster.put_many(files)
    with opened(disks) as cluster:
        cluster.resync()
    return disks


@pytest.mark.parametrize("masters", [3, 4])
def test_lagging_master_takes_the_place_of_one_with_a_bad_directory_block(masters):
    disks = store_with(FILLERS, masters)
    with opened(disks, 1) as cluster:
        cluster.put("file", OLD)
    spoil(disks[0], "file", "directory")
    with opened(disks) as cluster:
        cluster.put("file", NEW)
        assert cluster.get("file") == NEW


@pytest.mark.parametrize("part", ["inode", "table"])
def test_refusal_blames_the_full_master_and_not_the_damaged_one(part):
    disks = [Image(4 << 20), Image(4 << 20), Image(1 << 20)]
    make(disks)
    with opened(disks) as cluster:
        cluster.put("file", OLD)
    with opened(disks, 2) as cluster:
        cluster.put_many({"file": NEW, "damaged": OLD})
    spoil(disks[0], "damaged", part)
    with opened(disks, 1) as cluster, pytest.raises(h2.NoQuorumError, match="node 2 has no room"):
        cluster.get("file")


@pytest.mark.parametrize("masters", [1, 3])
def test_disks_without_a_queue_take_part_once_their_headers_can_be_read_again(masters):
    disks = [*map(FaultyDevice, images(masters))]
    for disk in disks:
        disk.faults.append(Fault(Kind.READ_ERROR))
    with opened(disks) as cluster:
        with pytest.raises(h2.NoQuorumError, match="cannot be read"):
            cluster.put("file", OLD)
        for disk in disks:
            disk.faults.clear()
        cluster.put("file", NEW)
        assert cluster.get("file") == NEW


@pytest.fixture
def frequent_checkpoints(monkeypatch):
    monkeypatch.setattr(CheckpointSchedule, "is_due", property(lambda schedule: schedule.unsaved > 0))


@pytest.mark.usefixtures("frequent_checkpoints")
def test_file_keeps_its_tid_if_a_checkpoint_is_due_at_its_lost_last_block():
    tail = OLD[-64:]
    disks = store_with(FILLERS | {"file": OLD})
    disks = [disk.changed(lambda chunk: chunk.replace(tail, bytes(len(tail)))) for disk in disks]
    spoil(disks[0], "file", "data")
    tid = block_of(disks[0], "file", Part.INODE).mirror_tid
    with closing(Connection(Devices(disks))) as connection:  # resync would first rewrite the first block in place
        connection.open_session()
        connection.engine.failures.take_out_for_repair(0, ROOT)
        connection.engine.runner.catch_up()
        assert connection.engine.watchers[0].progress.copied
    assert block_of(disks[0], "file", Part.INODE).mirror_tid == tid, "the file is still marked as partly copied"


def has_outdated_checkpoint(disk):
    return at_once(checkpoint.is_outdated(peek(disk, NOTHING_CONFIRMED), dirhash(LABEL)))


@pytest.mark.usefixtures("frequent_checkpoints")
def test_resync_frees_the_checkpoint_of_a_repair_that_is_no_longer_needed(monkeypatch):
    disks = store_with({"file": OLD})
    intact = disks[0].copy()
    spoil(disks[0], "file", "table")
    target = FaultyDevice(disks[0])
    save = checkpoint.save

    async def save_and_fail(*arguments):
        await save(*arguments)
        target.faults.append(Fault(Kind.WRITE_ERROR))

    with monkeypatch.context() as patch, opened([target, *disks[1:]]) as cluster:
        patch.setattr(checkpoint, "save", save_and_fail)
        assert not cluster.resync()[0].in_step
    unspoil(disks[0], intact, "file", "table")
    with opened(disks) as cluster:
        cluster.put("other", b"")
        assert has_outdated_checkpoint(disks[0])
        assert all(report.in_step for report in cluster.resync())
    assert not has_outdated_checkpoint(disks[0]), "the checkpoint is left"


def test_no_slow_master_is_left_out_while_another_is_being_repaired():
    with closing(Connection(Devices(store_with({"file": OLD})))) as connection:
        connection.open_session()
        engine = connection.engine
        assert engine.can_do_without(2)
        engine.failures.take_out_for_repair(0, ROOT)
        for _ in engine.runner.rounds():
            if engine.control.now.node(0).connected:
                break
        assert not engine.control.now.node(0).eligible
        assert not engine.can_do_without(2), "one master is left to write"


def test_status_does_not_call_an_unrecorded_second_replacement_an_old_disk(tmp_path, monkeypatch):
    with h2.create(tmp_path / "store", size=1 << 20) as cluster:
        cluster.put("file", b"content")
    with h2.open(tmp_path / "store", auto_resync=False) as cluster:
        cluster.replace(2)
        monkeypatch.setattr(Repair, "resync", lambda _: [])  # as if the client died after the swap
        cluster.replace(2)
    health = h2.status(tmp_path / "store").nodes[2]
    assert "replaced by a newer one" not in health.problem
    assert health.free > 0
