"""The Python API."""

import errno
import fcntl
import io
import os
import threading
import tracemalloc
from concurrent.futures import ThreadPoolExecutor

import pytest

import hammer2_cluster as h2
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.media import Devices
from hammer2_cluster.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.device.file import sync_file
from tests.support.sim_kit import devices_with

SIZE = 1 << 20


def test_every_exported_name_exists():
    assert all(callable(getattr(h2, name)) for name in h2.__all__)


def test_files_and_snapshots_survive_reopening(tmp_path):
    with h2.create(tmp_path, slaves=1, size=SIZE) as cluster:
        for name, data in (("ü", b"one"), (b"\xff", io.BytesIO(b"two")), ("c", iter([b"th", b"ree"]))):
            cluster.put(name, data)
        cluster.snapshot("monday")
        cluster.remove("c")
        assert cluster.status().healthy
    with h2.open(str(tmp_path), read_only=True) as cluster:
        assert [*map(cluster.get, cluster.names())] == [b"one", b"two"]
        assert (cluster.snapshots(), cluster.get("c", snapshot="monday")) == (["monday"], b"three")
        with pytest.raises(h2.NotFoundError):
            cluster.get("c")
        with pytest.raises(h2.StoreError, match="read-only"):
            cluster.remove("ü")
    with pytest.raises(h2.StoreError, match="closed"):
        cluster.names()


def test_an_overwrite_leaves_nothing_of_the_old_content_and_spares_snapshots(tmp_path):
    contents = [b"a" * 512, b"b", b"", b"c" * 513, b"d" * 100, b"e" * 70_000, b"f" * 513, b"g" * 512, b"h" * 512]
    with h2.create(tmp_path / "store") as cluster:
        for n, content in enumerate(contents):
            cluster.put("file", content)
            cluster.snapshot(f"{n}")
        assert [cluster.get("file", snapshot=f"{n}") for n in range(len(contents))] == contents
        assert cluster.status().healthy
    assert b"b" + b"a" * 511 not in (tmp_path / "store" / "0.img").read_bytes()


def test_damage_found_by_a_later_operation_is_noted_for_status(tmp_path):
    with h2.create(tmp_path, size=SIZE) as cluster:
        cluster.put("good", b"a")
        cluster.put("bad", b"marker" * 1000)
    image = tmp_path / "0.img"
    image.write_bytes(image.read_bytes().replace(b"marker", b"broken"))
    with h2.open(tmp_path) as cluster:
        assert (cluster.get("good"), h2.status(tmp_path).healthy) == (b"a", True)
        assert (cluster.get("bad"), h2.status(tmp_path).healthy) == (b"marker" * 1000, False)


def test_threads_share_a_cluster():
    with h2.create(size=SIZE) as cluster, ThreadPoolExecutor(4) as pool:

        def round_trip(n):
            cluster.put(f"{n}", bytes(n))
            return len(cluster.get(f"{n}"))

        assert [*pool.map(round_trip, range(24))] == [*range(24)]


@pytest.mark.claims("C08")
def test_a_single_node_starts_no_thread(tmp_path, monkeypatch):
    monkeypatch.delattr(threading.Thread, "start")
    with h2.create(tmp_path, masters=1, size=SIZE) as cluster:
        cluster.put("a", b"x")
        assert cluster.get("a") == b"x"


@pytest.mark.slow
def test_large_files_are_streamed(tmp_path):
    with h2.create(tmp_path, masters=1) as cluster, (tmp_path / "copy").open("wb") as copy:
        tracemalloc.start()
        cluster.put("large", (bytes(SIZE) for _ in range(32)))
        cluster.download("large", copy)
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        assert peak < 20 * SIZE < copy.tell() == 32 * SIZE


def test_a_hung_disk_is_a_timeout_and_the_cluster_stays_usable(tmp_path, monkeypatch):
    released, write = threading.Event(), os.pwrite
    with h2.create(tmp_path, size=SIZE) as cluster:
        monkeypatch.setattr(os, "pwrite", lambda *arguments: released.wait() and write(*arguments))
        with pytest.raises(h2.TimedOutError):
            cluster.put("late", b"x", timeout=0.2)
        released.set()
        cluster.put("next", b"x")
        assert cluster.names() == ["next"]


def test_an_error_says_whether_the_change_may_take_effect():
    outcomes = set()
    for after in range(0, 26, 2):
        devices = [*map(FaultyDevice, devices_with(3))]
        for device in devices[1:]:
            device.faults.append(Fault(Kind.WRITE_ERROR, after=after))
        with h2.Cluster(Connection(Devices(devices))) as cluster:
            try:
                error = cluster.put("new", b"x")
            except h2.ClusterError as raised:
                error = type(raised)
            for device in devices:
                device.faults.clear()
            outcomes.add((error, "new" in cluster.names()))
    assert outcomes == {(h2.NoQuorumError, False), (h2.UnknownOutcomeError, True), (None, True)}


def test_a_store_works_without_fdatasync(tmp_path, monkeypatch):
    monkeypatch.delattr(os, "fdatasync", raising=False)
    h2.create(tmp_path, size=SIZE).close()
    assert h2.status(tmp_path).healthy


@pytest.mark.parametrize(("error", "expected"), [(0, [51]), (errno.ENOTSUP, [51, "fsync"]), (errno.EIO, [51, "error"])])
def test_macos_empties_the_cache_of_the_drive(monkeypatch, error, expected):
    calls = []

    def control(_file, command):
        calls.append(command)
        if error:
            raise OSError(error, "refused")

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", control)
    monkeypatch.setattr(os, "fsync", lambda _: calls.append("fsync"))
    try:
        sync_file(-1)
    except OSError:
        calls.append("error")
    assert calls == expected
