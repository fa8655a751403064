"""A replacement medium is recorded without its vote, and votes only once it is filled (P10, P11)."""

import json
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.failure import replacements
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.failure.replacements import OLD_MEDIUM, Successors, recorded, to_record
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.pfs import roots_of
from hammer2_cluster.storage.tree import lookup
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.volume import Volume, content_of
from hammer2_cluster.storage.tree.volume_header import generations
from hammer2_cluster.store.service import Service
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import Lookup
from tests.support.cluster_kit import Cluster, equal_nodes, nothing
from tests.support.opened_store import put_new_image
from tests.support.sim_kit import FILES, by_seed, read_all
from tests.support.store_command_kit import good, refused, run
from tests.support.store_kit import problems, reopen, tree_of

BIG = b"0123456789" * 9000


def memories(cluster: Cluster) -> list[MemoryDevice]:
    """Return copies of the media, without any state in memory."""
    found = []
    for device in cluster.devices:
        assert isinstance(device.below, MemoryDevice)
        found.append(MemoryDevice(device.size, device.below.content))
    return found


@pytest.mark.claims("C97")
def test_new_medium_is_recorded_then_filled_and_then_votes() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.replace_medium(1)
    cluster.sim.settle()
    assert cluster.control.state.nodes[1].blank, "the replacement is not recorded yet"
    assert (cluster.control.taken["LoseMedia"], cluster.control.taken["SyncFinish"]) == (1, 0)
    assert cluster.failures.causes == {1: Cause.REPLACED}
    cluster.sim.run(0, cluster.put(0, b"d", b"next"))
    assert cluster.control.taken["BeginReplacement"] == 1
    cluster.sim.settle()
    assert [node.eligible for node in cluster.control.state.nodes] == [True] * 3
    assert equal_nodes(cluster, (0, 1, 2))
    cluster.media_agree_with_the_control_state()
    cluster.failures.disconnected(0)
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG
    assert cluster.sim.run(0, cluster.get(0, b"d")) == b"next"
    assert cluster.control.taken["BeginReplacement"] == 1
    assert not problems(cluster.devices)


@pytest.mark.claims("C97")
def test_new_medium_makes_no_majority_before_it_is_filled() -> None:
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    cluster.failures.disconnected(0)
    cluster.replace_medium(1)
    cluster.sim.settle()
    with pytest.raises(UnavailableError):
        cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.failures.returned(0)
    cluster.sim.settle()
    cluster.sim.run(0, cluster.put(0, b"d", BIG))
    cluster.sim.settle()
    assert equal_nodes(cluster, (0, 1, 2))
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG


def test_session_waits_for_a_quorum_that_excludes_blank_media() -> None:
    cluster = Cluster(watched=True)
    cluster.replace_medium(1)
    cluster.sim.settle()
    cluster.failures.disconnected(0)
    cluster.sim.settle()
    cluster.sim.start(0, cluster.put(0, b"c", BIG))
    while "client 0 waits for a quorum" not in cluster.sim.describe_waits():
        cluster.sim.happen()
    cluster.failures.returned(0)
    cluster.sim.settle()
    assert cluster.sim.has_ended(0)
    assert cluster.sim.run(0, cluster.get(0, b"c")) == BIG


def inode_name(cluster: Cluster, n: int, key: int) -> bytes:
    """Return the name of the inode at a key below node n's root."""

    async def name() -> bytes:
        async with tree_diff.inode_at(cluster.failures.root(n), ()) as item:
            chain, _ = await lookup.lookup(item, 0, key, key, Lookup.ALWAYS)
            assert chain is not None
            name = InodeData.read(deref(chain.data)).name
            chain.volume.unlock(chain)
            return name

    return at_once(name())


@pytest.mark.slow
def test_replacement_record_is_hidden_and_holds_the_new_volume_id() -> None:
    cluster = Cluster(watched=True)
    for _ in range(2):
        cluster.replace_medium(2)
        cluster.sim.settle()
        for _ in range(2):
            cluster.sim.run(0, cluster.put(0, b"c", BIG))
            cluster.sim.settle()
        medium = deref(cluster.chains.volumes[2]).header.volume_id
        assert [inode_name(cluster, n, 2) for n in range(3)] == [medium.hex().encode()] * 3
        listed = at_once(tree_diff.elements_at(cluster.failures.root(0), ())) or {}
        assert {*range(3)} & listed.keys() == {2}, "original media have no record"
        assert at_once(recorded(cluster.failures.root(0))) == {2: medium}
    identities = set()
    for volume in cluster.chains.volumes:
        assert volume is not None
        straight = Sequential(cluster.chains, REPAIRED)
        [root] = straight.run(roots_of(straight, cluster.chains, volume))
        identities.add(root.inode.pfs_fsid)
        assert root.inode.pfs_nmasters == 3
    assert len(identities) == 3

    async def names() -> list[bytes]:
        return [listed.name async for listed in cluster.filesystems[0].names()]

    assert sorted(cluster.sim.run(0, names())) == sorted({*FILES, b"c"})


def with_replaced_medium(*, recorded: bool = True) -> tuple[Cluster, MemoryDevice]:
    """Replace node 1's medium, and return the cluster and the old medium."""
    cluster = Cluster(watched=True)
    cluster.sim.run(0, cluster.put(0, b"c", BIG))
    cluster.sim.settle()
    old = memories(cluster)[1]
    cluster.replace_medium(1)
    cluster.sim.settle()
    if recorded:
        cluster.sim.run(0, cluster.put(0, b"d", b"next"))
        cluster.sim.settle()
    return cluster, old


def put_back(cluster: Cluster, old: MemoryDevice) -> None:
    cluster.failures.disconnected(1)
    cluster.devices[1] = FaultyDevice(old, cluster.sim.nodes[1])
    cluster.failures.returned(1)
    cluster.sim.settle()


@pytest.mark.claims("C97")
def test_replaced_medium_is_refused_and_unchanged_when_put_back() -> None:
    cluster, old = with_replaced_medium()
    before = bytes(old.content)
    put_back(cluster, old)
    assert not cluster.failures.is_mounted(1)
    assert cluster.watchers[1].trouble == f"node 1: {OLD_MEDIUM}"
    assert bytes(old.content) == before
    cluster.sim.run(0, cluster.put(0, b"e", BIG))
    assert cluster.sim.run(0, cluster.get(0, b"d")) == b"next"
    cluster.replace_medium(1)
    for _ in range(2):
        cluster.sim.settle()
        cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    assert equal_nodes(cluster, (0, 1, 2))


def test_medium_replaced_twice_is_recorded_with_the_latest_id() -> None:
    cluster = Cluster(watched=True)
    for _ in range(2):
        cluster.replace_medium(1)
        cluster.sim.settle()
    assert cluster.control.taken["LoseMedia"] == 2
    cluster.sim.run(0, cluster.put(0, b"c", b"whatever"))
    cluster.sim.settle()
    medium = cluster.failures.root(1).volume.header.volume_id
    assert at_once(recorded(cluster.failures.root(0))) == {1: medium}
    assert cluster.control.state.nodes[1].eligible


def test_medium_replaced_while_its_record_waits_is_recorded_with_the_latest_id() -> None:
    cluster = Cluster()
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.stalled.add(2)
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.replace_medium(1)
    cluster.mount_again(1)
    cluster.sim.start(0, cluster.sessions[0].record_replacements())
    assert "waits for the last write" in cluster.sim.describe_waits()
    cluster.replace_medium(1)
    cluster.mount_again(1)
    cluster.sim.stalled.clear()
    cluster.sim.settle()
    assert at_once(recorded(cluster.failures.root(0))) == {1: cluster.failures.root(1).volume.header.volume_id}


def test_replacement_stays_pending_if_its_record_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, _ = with_replaced_medium(recorded=False)
    with monkeypatch.context() as patch:
        patch.setattr(replacements, "remove_key", Mock(side_effect=UnavailableError("unreadable")))
        with pytest.raises(UnavailableError, match="unreadable"):
            cluster.sim.run(0, cluster.sessions[0].record_replacements())
    cluster.sim.run(0, cluster.sessions[0].record_replacements())
    cluster.sim.settle()
    assert at_once(recorded(cluster.failures.root(0))).keys() == {1}


def test_write_records_only_the_media_that_were_blank_when_it_began() -> None:
    cluster = Cluster(watched=True)
    for n in (1, 2):
        cluster.replace_medium(n)
        cluster.sim.settle()
        cluster.sim.start(0, cluster.put(0, b"c", b"whatever"))
        while cluster.control.taken["BeginReplacement"] < n:
            cluster.sim.happen()
        assert to_record(cluster.sessions[0].client, cluster.control) == [n]
        cluster.sim.settle()


@pytest.mark.claims("C97")
def test_old_medium_put_back_before_the_record_counts_as_another_replacement() -> None:
    cluster, old = with_replaced_medium(recorded=False)
    tid = at_once(generations(old)).newest.mirror_tid
    put_back(cluster, old)
    assert at_once(generations(old)).newest.mirror_tid == tid, "its content is unchanged"
    assert cluster.control.state.nodes[1].blank, "it does not regain its old membership"
    cluster.sim.run(0, cluster.put(0, b"d", b"next"))
    cluster.sim.settle()
    assert cluster.control.taken["BeginReplacement"] == 1
    assert inode_name(cluster, 0, 1) == at_once(generations(old)).newest.volume_id.hex().encode()
    assert equal_nodes(cluster, (0, 1, 2))


@pytest.mark.claims("C97")
def test_old_medium_is_evicted_once_a_node_with_the_record_appears() -> None:
    cluster, old = with_replaced_medium()
    media: list[Device] = [*memories(cluster)]
    media[1] = old
    absent = [[Fault(Kind.READ_ERROR)], [], [Fault(Kind.READ_ERROR)]]
    service = Service(media, grace=50, faults=absent)
    try:
        assert service.failures.is_mounted(1), "no mounted node has the replacement record"
        deref(service.devices[0]).faults.clear()
        service.failures.returned(0)
        with pytest.raises(UnavailableError):
            service.write(0, nothing)
        assert service.failures.is_mounted(0)
        assert not service.failures.is_mounted(1)
        assert service.failures.causes[1] is Cause.BEHIND
        assert service.control.state.nodes[0].eligible is False, "they make no quorum"
        deref(service.devices[2]).faults.clear()
        service.failures.returned(2)
        for _ in range(40):
            with suppress(UnavailableError):
                service.write(0, nothing)
            if service.wait_for_nodes(0.2) == [1] and service.watchers[1].trouble:
                break
        assert OLD_MEDIUM in service.watchers[1].trouble
        assert service.run(0, partial(read_all, service.clients[0].filesystem, b"d")) == b"next"
    finally:
        service.close()


@pytest.mark.claims("C97")
def test_old_medium_refused_at_startup_is_refused_on_retry() -> None:
    cluster, old = with_replaced_medium()
    media: list[Device] = [*memories(cluster)]
    media[1] = old
    service = Service(media, grace=50)
    try:
        assert service.trouble[1] == OLD_MEDIUM
        service.failures.returned(1)
        for _ in range(40):
            if not service.watchers[1].trouble:
                service.wait_for_nodes(0.2)
        assert OLD_MEDIUM in service.watchers[1].trouble
        assert not service.failures.is_mounted(1)
    finally:
        service.close()


def test_newest_root_determines_a_nodes_current_medium() -> None:
    cluster = Cluster()
    volume = deref(cluster.chains.volumes[1])
    successors = Successors()
    assert not successors.objection_to(volume)
    for tid, other in enumerate((b"\0" * 16, b"\xff" * 16)):
        successors.learn(tid, {1: other})
        assert successors.objection_to(volume)
    assert not successors.objection_to(deref(cluster.chains.volumes[0]))
    successors.learn(0, {1: volume.header.volume_id})
    assert successors.objection_to(volume)
    successors.learn(2, {1: volume.header.volume_id})
    assert not successors.objection_to(volume)


def test_unreadable_replacement_record_keeps_out_only_a_disk_from_before_it() -> None:
    cluster, _ = with_replaced_medium()
    root = cluster.failures.root(0)
    medium = deref(cluster.chains.volumes[1]).header.volume_id
    assert at_once(recorded(root)) == {1: medium}
    cluster.failures.disconnected(0)
    cluster.mount_again(0)
    root = cluster.failures.root(0)
    content = at_once(content_of(root.volume, root.entry()))
    read = partial(content_of, root.volume)
    [where] = [
        entry.offset for entry in at_once(tree_diff.entries_below(read, root.bref.type, content)) if entry.key == 1
    ]
    cluster.devices[0].faults.append(Fault(Kind.READ_ERROR, range(where, where + 1)))
    records = at_once(recorded(root))
    assert cluster.locked() == []
    successors = Successors()
    successors.learn(root.bref.mirror_tid, records)
    new = deref(cluster.chains.volumes[1])
    old = Volume(new.device, replace(new.header, mirror_tid=records[1].tid - 1), 1)
    assert successors.objection_to(old)
    assert not successors.objection_to(new)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_replacement_resumes_after_a_crash_at_any_point(seed: int) -> None:
    for moment in range(0, 180, 45):
        cluster, pick = Cluster(watched=True), by_seed(seed)
        cluster.sim.run(0, cluster.put(0, b"c", BIG), pick)
        cluster.replace_medium(1)
        cluster.sim.start(0, cluster.put(0, b"d", b"next"))
        for _ in range(moment):
            if cluster.sim.events():
                cluster.sim.happen(pick)
        after = memories(cluster)
        service = Service(after, grace=50)
        try:
            behind = [1]
            for _ in range(40):  # the first write may precede the node's mount
                if behind:
                    service.write(0, nothing)
                    behind = service.wait_for_nodes(0.5)
            assert behind == []
            assert service.run(0, partial(read_all, service.clients[0].filesystem, b"c")) == BIG
        finally:
            service.close()
        assert not problems(after)
        assert len({tree_of(volume) for volume in reopen(after).volumes if volume is not None}) == 1


# ---- the command


@pytest.fixture
def store(tmp_path: Path) -> Path:
    directory = tmp_path / "store"
    good("init", directory, "--size", "1M", "--slaves", "1")
    good("put", directory, "-", "f", stdin=b"as it was")
    good("resync", directory)
    return directory


def passes_fsck(store: Path) -> bool:
    report = json.loads(good("fsck", store, "--json"))
    return not report["differences"] and all(not node["problems"] for node in report["nodes"])


@pytest.mark.slow
@pytest.mark.parametrize("lost", ["gone", "damaged", "well", "failing"])
@pytest.mark.parametrize("node", [0, 3])
def test_replace_works_for_any_state_of_the_old_image(store: Path, node: int, lost: str) -> None:
    image = store / f"{node}.img"
    if lost == "gone":
        image.unlink()
    elif lost == "damaged":
        image.write_bytes(bytes(1 << 20))
    elif lost == "failing":
        good("fail", store, str(node), "--how", "disconnect")
    before = image.read_bytes() if lost == "well" else b""
    result = run("replace", store, str(node), "--json", "--size", "2M")
    assert result.exit_code == 0, result.output
    assert [row["in_step"] for row in json.loads(result.stdout)["nodes"]] == [True] * 4
    assert image.read_bytes()[: 1 << 20] != before
    assert image.stat().st_size == 2 << 20
    assert passes_fsck(store)
    for other in {0, 1, 2} - {node, 2}:
        good("fail", store, str(other), "--how", "disconnect")
        assert run("get", store, "f").stdout_bytes == b"as it was"
        good("reconnect", store, str(other))
    assert sorted(path.name for path in store.iterdir()) == ["0.img", "1.img", "2.img", "3.img", "receipt"]


@pytest.mark.slow
def test_resync_completes_an_interrupted_replacement(store: Path) -> None:
    put_new_image(store, 1, None)
    assert run("get", store, "f").stdout_bytes == b"as it was"
    result = run("put", store, "-", "g", stdin=b"meanwhile")
    assert (result.exit_code, "node 1 takes no part" in result.stderr) == (0, True)
    assert run("resync", store).exit_code == 0
    assert passes_fsck(store)
    assert good("get", store, "g") == b"meanwhile"


@pytest.mark.slow
@pytest.mark.claims("C97")
def test_image_that_has_been_replaced_does_not_vote_when_it_is_put_back(store: Path) -> None:
    old = (store / "1.img").read_bytes()
    good("replace", store, "1")
    good("fail", store, "0", "--how", "disconnect")
    assert run("put", store, "-", "g", stdin=b"acknowledged").exit_code == 0
    good("reconnect", store, "0")
    (store / "1.img").write_bytes(old)
    there = (store / "2.img").rename(store / "away")
    assert "no quorum" in refused("resync", store)
    there.rename(store / "2.img")
    result = run("resync", store)
    assert (result.exit_code, f"node 1: not in sync: {OLD_MEDIUM}" in result.stdout) == (1, True)
    assert (store / "1.img").read_bytes() == old
    assert run("get", store, "g").stdout_bytes == b"acknowledged"
    good("replace", store, "1")
    assert passes_fsck(store)


@pytest.mark.slow
@pytest.mark.claims("C97")
def test_old_images_do_not_outvote_a_node_with_the_replacement_record(store: Path) -> None:
    images = [store / "1.img", store / "2.img"]
    old = [image.read_bytes() for image in images]
    for node in ("1", "2"):
        good("replace", store, node)
    assert run("put", store, "-", "f", stdin=b"acknowledged").exit_code == 0
    new = [image.read_bytes() for image in images]
    for image, content in zip(images, old, strict=True):
        image.write_bytes(content)
    for result in (run("get", store, "f"), run("put", store, "-", "f", stdin=b"lost")):
        assert (result.exit_code, result.stdout_bytes, "no quorum" in result.stderr) == (2, b"", True)
    nodes = json.loads(run("status", store, "--json").stdout)["nodes"]
    assert [node["state"] for node in nodes[1:3]] == [OLD_MEDIUM] * 2
    for image, content in zip(images, new, strict=True):
        image.write_bytes(content)
    assert run("get", store, "f").stdout_bytes == b"acknowledged"


@pytest.mark.slow
def test_replace_refuses_a_needed_node_and_invalid_arguments(store: Path) -> None:
    (store / "0.img").unlink()
    before = (store / "1.img").read_bytes()
    assert "node 1 cannot be replaced, the others need it" in refused("replace", store, "1")
    assert (store / "1.img").read_bytes() == before
    assert "there is no node 6" in refused("replace", store, "6")
    assert "a volume has" in refused("replace", store, "0", "--size", "128K")
    (store / "0.img").symlink_to(store)
    assert "is not a regular file" in refused("replace", store, "0")
