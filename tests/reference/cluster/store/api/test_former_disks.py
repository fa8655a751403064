"""A disk that is too old to be compared is left out unchanged, unless it is a master's."""

from contextlib import closing
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failure.restores import TOO_OLD, examine, too_old
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.tree import ancestry
from hammer2_cluster.storage.tree.images import newest_header
from hammer2_cluster.storage.tree.lineage import read_receipt
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import NO_ANCESTRY
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.store.stateful.simulator.contents import first_images
from hammer2_proofs.store.stateful.simulator.deployment import Deployment
from hammer2_spec.vocabulary import PfsType
from tests.reference.cluster.store.api.test_descent import new_store, put, require_left_out, require_refusal
from tests.support.recovery_kit import opened
from tests.support.soft_kit import copy_of, seeded_host

pytestmark = pytest.mark.slow

each_follower = pytest.mark.parametrize("follower", [PfsType.SLAVE, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE])


@pytest.fixture(autouse=True)
def _short_list(monkeypatch):
    monkeypatch.setattr(ancestry, "MAX_SESSIONS", 2)


def with_former_disk(follower):
    """Return the disks one command after the follower's replacement, and its former disk."""
    with seeded_host(0):
        disks = new_store(follower)
        with opened(disks) as cluster:
            cluster.put("old", b"")
            cluster.resync()
        put(disks, "other", 3, commands=3)
        media = Devices([*disks[:3], None])
        with h2.Cluster(Connection(media)) as cluster:
            cluster.replace(3)
        put(media.devices, "last")
    return [*media.devices], disks[3]


@each_follower
def test_a_former_disk_is_left_out_and_its_successor_can_return(follower):
    disks, former = with_former_disk(follower)
    require_left_out([*disks[:3], former], 3)
    with opened(disks) as cluster:
        assert all(report.in_step for report in cluster.resync())


@each_follower
@pytest.mark.parametrize("seeds", [range(1), pytest.param(range(1, 30), marks=pytest.mark.long)], ids=["one", "many"])
def test_no_rotation_of_disks_stops_the_store(follower, seeds):
    for seed in seeds:
        print(f"seed {seed}")
        random = Random(seed)
        with seeded_host(seed):
            *masters, first = new_store(follower)
            shelf = [first]
            for _ in range(20):
                media = Devices([*masters, random.choice([None, shelf[-1], random.choice(shelf)])])
                if random.random() < 0.3:
                    media.devices[random.randrange(3)] = None
                with h2.Cluster(Connection(media), auto_resync=random.random() < 0.5) as cluster:
                    cluster.put("file", b"")
                    if media.devices[3] is None and random.random() < 0.5:
                        cluster.replace(3)
                        shelf.append(media.devices[3])
                    elif media.devices[3] is not None and follower == PfsType.SOFT_MASTER:
                        cluster.soft(3).put("draft", b"")
                    if random.random() < 0.3:
                        cluster.resync()
                    assert cluster.status().writable


def history_of(disk, *, is_master):
    header = newest_header(disk)
    receipt = at_once(read_receipt(Volume(disk, header)))
    return ancestry.History.of(header, header.mirror_tid, receipt, is_master=is_master)


def test_a_former_disk_is_left_out_if_only_an_older_master_has_the_evidence():
    disks, former = with_former_disk(PfsType.SLAVE)
    older = history_of(disks[1], is_master=True)
    newest = older._replace(tid=older.tid + 1, ancestry=NO_ANCESTRY)  # as after a write of a release up to 0.8.0
    histories = {0: newest, 1: older, 3: history_of(former, is_master=False)}
    examine(histories)
    assert too_old(histories, ()) == [3]


def test_a_master_of_that_age_is_refused():
    disks = new_store()
    put(disks, "old")
    backup = copy_of(disks[2])
    put(disks, "other", commands=4)
    require_refusal([*disks[:2], backup, disks[3]], 2)


@each_follower
@pytest.mark.parametrize("was_mounted", [False, True])
def test_a_former_disk_that_returns_to_a_running_engine_is_left_out(follower, was_mounted):
    disks, former = with_former_disk(follower)
    port = FaultyDevice(disks[3], faults=[] if was_mounted else [Fault(Kind.READ_ERROR)])
    with closing(Engine(Inline(4), [*disks[:3], port])) as engine:
        engine.failures.disconnected(3)
        port.below = copy_of(former)
        port.faults.clear()
        engine.failures.returned(3)
        for name in b"one", b"two":
            engine.runner.catch_up()
            engine.write(0, lambda name=name: engine.clients[0].filesystem.put(name, [], 0))
        assert not engine.is_in_sync(3)
        assert was_mounted or TOO_OLD in engine.why(3)
    assert port.below.content == former.content
    require_left_out([*disks[:3], former], 3)


def require_no_merge(cluster):
    with pytest.raises(h2.StoreError, match=TOO_OLD):
        cluster.soft(1).merge()


@pytest.mark.parametrize("layout", ["local", "network"])
def test_no_merge_and_no_healer_changes_a_former_laptop(layout):
    images = first_images(1, 1, False, last_type=PfsType.SOFT_MASTER)
    with closing(Deployment(images, layout, Random(0), auto_resync=True, clients=1)) as site:

        def command(call):
            def run():
                with h2.open(site.directory(0)) as cluster:
                    return call(cluster)

            return site.perform(run)

        site.kill_client(0)
        command(lambda cluster: cluster.soft(1).put("draft", b"last copy"))
        former = site.drive(1).cache.copy()
        site.cut_power()
        site.drive(1).load(images[1])
        site.start_nodes()
        for _ in range(4):
            command(lambda cluster: cluster.put("other", b""))
        site.cut_power()
        site.drive(1).load(former)
        changes = site.drive(1).changes
        site.start_nodes()
        site.start_clients()
        site.scheduler.run(30, lambda: False)
        site.kill_client(0)
        command(require_no_merge)
        assert command(lambda cluster: cluster.soft(1).get("draft")) == b"last copy"
        assert "draft" not in command(lambda cluster: cluster.names())
        assert site.drive(1).changes == changes
