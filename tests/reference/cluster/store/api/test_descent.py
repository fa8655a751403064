"""No version overwrites a committed write that it does not descend from, and no node is refused without a restore."""

import itertools
from contextlib import closing, nullcontext, suppress
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failure.restores import TOO_OLD
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.session import opening
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree import ancestry
from hammer2_cluster.storage.tree.layout import RECEIPT_OFFSET
from hammer2_cluster.storage.tree.volume_header import NO_ANCESTRY
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_spec.vocabulary import PfsType
from tests.support.recovery_kit import opened
from tests.support.soft_kit import copy_of, seeded_host, view_of, zero
from tests.support.store_kit import Ids

pytestmark = pytest.mark.slow

NODES = {"master": (2, PfsType.SLAVE), "slave": (3, PfsType.SLAVE), "laptop": (3, PfsType.SOFT_MASTER)}


@pytest.fixture(autouse=True)
def _seeded():
    with seeded_host(0):
        yield


@pytest.fixture(params=[ancestry.MAX_SESSIONS, 1], ids=["listed", "outlasted"])
def _any_list(request, monkeypatch):
    monkeypatch.setattr(ancestry, "MAX_SESSIONS", request.param)


def new_store(follower=PfsType.SLAVE):
    disks = [MemoryDevice(1 << 19) for _ in range(4)]
    Store.make(disks, [*[PfsType.MASTER] * 3, follower], Ids())
    return disks


def put(disks, name, *without, commands=1):
    for _ in range(commands):
        with opened(disks, *without) as cluster:
            cluster.put(name, b"")


def contents(disks):
    return [bytes(disk.content) for disk in disks]


def names_on(disks):
    """Return the names in all trees of the disks."""
    return {
        name for view in map(view_of, disks) for tree in (None, *view.labels()) for name in view.listing(tree).sizes
    }


def with_backup(kind, lost_commands=1):
    """Return a node, the disks, and a backup that lacks the file which that node has received by a resync."""
    node, follower = NODES[kind]
    disks = new_store(follower)
    put(disks, "old", node)
    backup = [*map(copy_of, disks)]
    put(disks, "last copy", node, commands=lost_commands)
    with opened(disks) as cluster:
        cluster.resync()
    return node, disks, backup


def require_refusal(disks, node):
    before = contents(disks)
    with opened(disks) as cluster:
        for call in cluster.names, cluster.resync, lambda: cluster.put("new", b""), lambda: cluster.replace(node):
            with pytest.raises(h2.DivergedError):
                call()
        assert not cluster.status().readable
    assert contents(disks) == before


def require_left_out(disks, node):
    before = bytes(disks[node].content)
    with h2.Cluster(Connection(Devices(disks))) as cluster:
        cluster.put("old", cluster.get("old"))
        assert {report.node: report.why for report in cluster.resync() if report.why} == {node: TOO_OLD}
        status = cluster.status()
        assert (status.writable, status.nodes[node].problem) == (True, TOO_OLD)
        with pytest.raises(h2.DivergedError, match=TOO_OLD):
            cluster.replace(node)
    assert disks[node].content == before


@pytest.mark.usefixtures("_any_list")
@pytest.mark.parametrize("kind", NODES)
@pytest.mark.parametrize("has_stand_in", [False, True])
@pytest.mark.parametrize(("lost", "later"), [(1, 5), (5, 1)], ids=["overtaken", "ahead"])
def test_a_disk_from_before_a_restore_is_refused_and_nothing_changes(kind, has_stand_in, lost, later):
    node, former, disks = with_backup(kind, lost)
    put(disks, "acknowledged", *(() if has_stand_in else (node,)), commands=later)
    disks[node] = former[node]
    looks_like_a_former_disk = has_stand_in and later > max(lost, ancestry.MAX_SESSIONS)
    if kind != "master" and looks_like_a_former_disk:
        require_left_out(disks, node)
    else:
        if kind == "master" or later > lost:
            require_refusal(disks, node)
        with opened(disks) as cluster, pytest.raises(h2.DivergedError):
            cluster.resync()
    assert names_on(disks) == {b"old", b"last copy", b"acknowledged"}
    with opened(disks, node) as cluster:
        assert all(report.in_step for report in cluster.replace(node))


@pytest.mark.usefixtures("_any_list")
@pytest.mark.parametrize("step", [-100, 100])
@pytest.mark.parametrize("absence", [0, 2])
def test_the_random_tids_of_one_epoch_decide_nothing(step, absence, monkeypatch):
    monkeypatch.setattr(Engine, "_first_sequence", itertools.count(1000, step).__next__)
    former = new_store()
    disks = [*map(copy_of, former)]
    put(former, "lost")
    put(disks, "acknowledged")
    monkeypatch.setattr(ancestry, "contradicts", lambda *_: False)
    put(disks, "other", 2, commands=absence)
    require_refusal([*disks[:2], former[2], disks[3]], 2)


@pytest.mark.usefixtures("_any_list")
def test_a_backup_from_the_middle_of_a_session_lacks_the_rest_of_it():
    former = new_store()
    with h2.Cluster(Connection(Devices(former))) as cluster:
        cluster.put("old", b"")
        disks = [*map(copy_of, former)]
        cluster.put("last copy", b"")
    put(disks, "other", 3, commands=3)
    require_refusal([*disks[:3], former[3]], 3)


@pytest.mark.parametrize("is_restored", [False, True])
def test_an_absence_outlasts_the_whole_list(is_restored):
    node, disks, backup = with_backup("slave")
    if is_restored:
        disks[:node] = backup[:node]
    put(disks, "other", node, commands=ancestry.MAX_SESSIONS + 5)
    with opened(disks) as cluster, pytest.raises(h2.DivergedError) if is_restored else nullcontext():
        assert all(report.in_step for report in cluster.resync())


@pytest.mark.parametrize("kind", NODES)
@pytest.mark.parametrize("was_mounted", [False, True])
@pytest.mark.parametrize(("lost", "later"), [(1, 4), (6, 0)], ids=["overtaken", "ahead"])
def test_a_disk_that_returns_to_a_running_engine_is_left_alone(kind, was_mounted, lost, later):
    node, former, disks = with_backup(kind, lost)
    put(disks, "other", node, commands=later)
    port = FaultyDevice(disks[node], faults=[] if was_mounted else [Fault(Kind.READ_ERROR)])
    with closing(Engine(Inline(4), [port if disk is port.below else disk for disk in disks])) as engine:

        def write():
            engine.write(0, lambda: engine.clients[0].filesystem.put(b"acknowledged", [], 0))
            engine.runner.catch_up()

        engine.failures.disconnected(node)
        write()
        port.below = disks[node] = copy_of(former[node])
        port.faults.clear()
        engine.failures.returned(node)
        engine.runner.catch_up()
        with suppress(h2.DivergedError):
            write()
        assert "restored" in engine.why(node)
    assert disks[node].content == former[node].content
    assert b"acknowledged" in names_on(disks[:2])


def random_history(seed, *, has_restore):
    """Return the disks after a history that only adds files. One node returns at its end."""
    random = Random(seed)
    follower = random.choice([PfsType.SLAVE, PfsType.SOFT_MASTER])
    disks = new_store(follower)
    names = map(str, itertools.count())

    def run(count, absent):
        for _ in range(count):
            away = random.choice(absent)
            media = Devices([None if node == away else disk for node, disk in enumerate(disks)])
            kind = random.choice(["put", "put", "resync", "soft", *([] if has_restore else ["crash", "released"])])
            with (
                pytest.MonkeyPatch.context() as patch,
                h2.Cluster(Connection(media), auto_resync=kind != "crash" and random.random() < 0.5) as cluster,
            ):
                if kind == "released":
                    patch.setattr(opening, "after_restamp", lambda *_: NO_ANCESTRY)
                if kind == "resync":
                    cluster.resync()
                elif kind == "soft" and follower == PfsType.SOFT_MASTER and away != 3:
                    cluster.soft(3).put(next(names), b"")
                    cluster.soft(3).merge()
                else:
                    cluster.put(next(names), b"")
                if kind == "crash":  # only one master gets the next commit, and loses its receipt
                    before = [*map(copy_of, disks)]
                    cluster.put("0", b"never acknowledged")
                    node = random.randrange(3)
                    before[node] = copy_of(disks[node])
                    zero(before[node], RECEIPT_OFFSET, 1024)
                    disks[:] = before

    any_node = [None, None, None, 0, 1, 2, 3]
    run(random.randint(1, 2), any_node)
    backup = [*map(copy_of, disks)]
    run(random.randint(1, 4), any_node)
    survivor = random.choice([0, 2, 3, 3])
    own_disk = disks[survivor]
    if has_restore:
        disks[:] = backup
    has_stand_in = has_restore and random.random() < 0.3
    run(random.randint(1, 7), [None, None, survivor] if has_stand_in else [survivor])
    disks[survivor] = own_disk
    return disks


@pytest.mark.usefixtures("_any_list")
@pytest.mark.parametrize("has_restore", [False, True])
@pytest.mark.parametrize("seeds", [range(8), pytest.param(range(8, 150), marks=pytest.mark.long)], ids=["few", "many"])
def test_a_node_that_returns_costs_no_file_and_is_refused_only_after_a_restore(seeds, has_restore):
    for seed in seeds:
        print(f"seed {seed}")
        with seeded_host(seed):
            disks = random_history(seed, has_restore=has_restore)
            before = names_on(disks)
            with opened(disks) as cluster, suppress(h2.DivergedError) if has_restore else nullcontext():
                for report in cluster.resync():
                    assert report.in_step or (has_restore and (report.node, report.why) == (3, TOO_OLD))
        assert names_on(disks) == before
