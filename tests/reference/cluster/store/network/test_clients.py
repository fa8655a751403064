"""Several clients on a simulated network."""

import io
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.device.device import BusyError
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.store.network.locks import NodeLocks
from hammer2_cluster.store.network.node import ServedNode
from hammer2_cluster.store.network.remote import RemoteNode
from hammer2_oracle.history import History, check_history
from tests.support.network_kit import Network, serving
from tests.support.sim_kit import devices_with
from tests.support.simulated_link import SimulatedLink
from tests.support.waiting import wait_until


def read_after_another_clients_write():
    network = Network(devices_with(3), speed=20)
    (reader, reader_links), (writer, writer_links) = network.client(), network.client()
    with reader, writer:
        reader.put("a", b"old")
        assert reader.get("a") == b"old"
        reader.status()
        reader_links[0].drops_requests = writer_links[2].drops_requests = True
        writer.put("a", b"new")
        return reader.get("a")


@pytest.mark.claims("C07")
def test_a_client_serves_no_cached_version_after_another_has_written():
    assert read_after_another_clients_write() == b"new"


def test_cached_version_is_served_if_the_majority_check_is_disabled(monkeypatch):
    monkeypatch.setattr(NodeLocks, "keep", lambda *_, **__: True)
    assert read_after_another_clients_write() == b"old"


def outcome_of_a_paused_writer():
    """Return the outcome of a put during which another client has taken over, and the files afterwards."""
    network = Network(devices_with(3), speed=100)
    (paused, _), (other, _) = network.client(), network.client()
    with paused, other:
        paused.put("a", b"first")
        pauses = iter([lambda: other.put("b", b"acknowledged")])
        try:
            outcome = paused.put("a", b"late", progress=lambda _: next(pauses, bool)())
        except h2.ClusterError as error:
            outcome = type(error)
    with network.client()[0] as reader:
        return outcome, (reader.get("a"), reader.get("b"))


@pytest.mark.slow
def test_a_paused_client_is_fenced():
    outcome, files = outcome_of_a_paused_writer()
    assert (outcome, files) in [
        (h2.UnknownOutcomeError, (b"first", b"acknowledged")),
        (None, (b"late", b"acknowledged")),
    ]


@pytest.mark.slow
def test_promises_fence_a_paused_client_without_tokens(monkeypatch):
    monkeypatch.setattr(ServedNode, "_require_lock", lambda *_: None)
    assert outcome_of_a_paused_writer()[1][1] == b"acknowledged"


@pytest.fixture
def served_store(tmp_path):
    h2.create(tmp_path, size=1 << 20).close()
    with ExitStack() as stack:
        for n in range(3):
            h2.attach(tmp_path, n, stack.enter_context(serving(tmp_path / f"{n}.img")))
        with h2.open(tmp_path, auto_resync=False) as cluster:
            cluster.put("a", b"kept")
            cluster.resync()
            yield cluster


@pytest.mark.slow
def test_replace_gives_a_running_node_an_image_for_its_deleted_one(served_store, tmp_path):
    (tmp_path / "2.img").unlink()
    assert [report.in_step for report in served_store.replace(2)] == [True] * 3
    with h2.rescue(tmp_path / "2.node") as node:
        assert (node.get("a"), (tmp_path / "2.img").exists()) == (b"kept", True)


@pytest.mark.slow
def test_replace_spares_a_file_that_has_taken_the_place_of_a_served_image(served_store, tmp_path):
    (tmp_path / "other").write_bytes(b"other")
    (tmp_path / "other").replace(tmp_path / "2.img")
    with pytest.raises(h2.StoreError, match=r"^node 2 cannot switch its image .*deleted or replaced.*; restart it"):
        served_store.replace(2)
    assert (tmp_path / "2.img").read_bytes() == b"other"


@pytest.mark.slow
def test_nodes_lost_during_a_read_are_no_damage():
    cluster, links = Network(devices_with(3)).client()

    def cut(_):
        for link in links:
            link.drops_replies = True

    with cluster:
        cluster.put("large", bytes(200_000))
        cluster.resync()
        with pytest.raises(h2.NoQuorumError, match="did not answer"):
            cluster.download("large", io.BytesIO(), progress=cut)
        for link in links:
            link.drops_replies = False
        assert cluster.get("large") == bytes(200_000)
        assert cluster.status().healthy


@pytest.mark.slow
@pytest.mark.claims("C07", "C97")
def test_histories_are_linearizable_when_messages_are_lost_delayed_and_repeated(run_seed, monkeypatch):
    monkeypatch.setattr("hammer2_cluster.core.timing.STRAGGLER_SECONDS", 0.02)
    monkeypatch.setattr("hammer2_cluster.core.timing.RESEND_SECONDS", [0.1] * 5)
    network, history = Network(devices_with(3), run_seed, speed=20), History()

    def work(c):
        chance, (cluster, links) = Random(f"{run_seed} {c}"), network.client(fault_rate=0.05 * (c + 1))
        with cluster:
            for step in range(40):
                if chance.random() < 0.1:
                    network.restart(chance.randrange(3))
                if chance.random() < 0.3:
                    for link in links:
                        link.drops_requests, link.drops_replies = chance.random() < 0.1, chance.random() < 0.1
                perform(cluster, f"{c}.{step}", chance.choice(["read", "write"]), chance.choice("xy"))

    def perform(cluster, name, f, key):
        history.invoke(name, f, key, name)
        outcome, value = "ok", None
        try:
            with suppress(h2.NotFoundError):
                value = cluster.put(key, name.encode()) if f == "write" else cluster.get(key).decode()
        except h2.UnknownOutcomeError:
            outcome = "info"
        except h2.NoQuorumError:
            outcome = "fail"
        history.complete(name, outcome, value)

    with ThreadPoolExecutor(3) as pool:
        [*pool.map(work, range(3))]
    with network.client()[0] as cluster:
        assert all(node.in_step for node in cluster.resync())
        for key in "xy":
            perform(cluster, f"last {key}", "read", key)
    assert sum(operation.outcome == "ok" and operation.f == "write" for operation in history.operations) >= 5
    assert check_history(history).linearizable


@pytest.mark.slow
def test_one_node_is_enough_to_finish_a_read():
    cluster, links = Network(devices_with(3)).client()

    def cut(_):
        links[0].drops_replies = links[1].drops_replies = True

    with cluster:
        cluster.put("large", b"x" * 200_000)
        cluster.resync()
        cluster.download("large", content := io.BytesIO(), progress=cut)
        assert content.getvalue() == b"x" * 200_000


@pytest.mark.slow
def test_one_unchanged_node_does_not_validate_the_cache():
    cluster, links = (network := Network(devices_with(3), speed=20)).client()
    writer, writer_links = network.client()
    with cluster, writer:
        cluster.put("a", b"old")
        cluster.status()
        links[0].drops_requests = links[1].drops_requests = writer_links[2].drops_requests = True
        writer.put("a", b"new")
        with pytest.raises(h2.NoQuorumError):
            cluster.get("a")


@pytest.mark.slow
def test_a_download_lets_other_clients_in_and_keeps_its_version():
    network, content = Network(devices_with(3), speed=0.001), io.BytesIO()
    (reader, _), (writer, _) = network.client(), network.client()
    with reader, writer:
        reader.put("large", b"a" * 200_000)
        reader.resync()
        reader.download("large", content, progress=lambda _: writer.put("large", b"b" * 200_000))
        assert (content.getvalue(), reader.get("large")) == (b"a" * 200_000, b"b" * 200_000)


@pytest.mark.slow
@pytest.mark.parametrize(("seconds", "mounts_again"), [(120, False), (0, True)])
def test_a_reader_that_waits_for_another_keeps_its_caches(monkeypatch, seconds, mounts_again):
    monkeypatch.setattr("hammer2_cluster.core.timing.HOLDER_SECONDS", seconds)
    monkeypatch.setattr("hammer2_cluster.core.timing.STRAGGLER_SECONDS", 120)
    network = Network([*map(FaultyDevice, devices_with(3))], speed=0.001)
    with network.client()[0] as writer:
        writer.put("a", b"x")
        writer.resync()
    (first, _), (second, _) = network.client(), network.client()
    with first, second, ThreadPoolExecutor(1) as pool:
        for cluster in (second, first):
            cluster.get("a")
        reads, futures = sum(device.count.reads for device in network.devices), []

        def let_the_second_wait(_):
            futures.append(pool.submit(second.get, "a"))
            wait_until(lambda: sum(bool(node._waiting) for node in network.nodes) >= 2)  # noqa: SLF001 - the only sign of a refusal

        first._read(None, let_the_second_wait)  # noqa: SLF001 - no callback of a small read runs in its turn
        assert futures[0].result() == b"x"
        assert (sum(device.count.reads for device in network.devices) > reads) == mounts_again


@pytest.mark.slow
def test_full_nodes_make_only_the_first_read_mount_again():
    network = Network([*map(FaultyDevice, devices_with(3))])
    with network.client()[0] as cluster:
        cluster.put("a", b"old")
        cluster.status()
        for device in network.devices[:2]:
            device.faults.append(Fault(Kind.FULL))
        with pytest.raises(h2.UnknownOutcomeError):
            cluster.put("a", b"new")
        cluster.status()
        assert cluster.get("a") == b"old"
        reads = network.devices[0].count.reads
        assert (cluster.get("a"), network.devices[0].count.reads) == (b"old", reads)


def test_a_client_with_a_majority_does_not_wait_behind_one_that_waits_for_it():
    network = Network(devices_with(3), speed=0)  # no place in a line runs out
    links = [SimulatedLink(lambda: network.nodes[2], Random(0), 0) for _ in range(2)]
    holder, rival = (RemoteNode(link, network.cluster_id) for link in links)
    holder.lock(1, unchanged=False)
    with pytest.raises(BusyError):
        rival.lock(2, unchanged=False)
    holder.unlock()
    with network.client()[0] as client:
        client.put("a", b"on every node")
        assert not client.warnings
