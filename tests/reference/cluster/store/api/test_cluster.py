"""The Python API."""

import errno
import fcntl
import io
import math
import os
import threading
import tracemalloc
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from decimal import Decimal
from functools import partial

import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.file import sync_file
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from tests.support.sim_kit import devices_with
from tests.support.waiting import wait_until

SIZE = 1 << 20


def test_every_exported_name_exists():
    assert all(callable(getattr(h2, name)) for name in h2.__all__)


@pytest.mark.slow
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


@pytest.mark.slow
def test_an_overwrite_leaves_nothing_of_the_old_content_and_spares_snapshots(tmp_path):
    contents = [b"a" * 512, b"b", b"", b"c" * 513, b"d" * 100, b"e" * 70_000, b"f" * 513, b"g" * 512, b"h" * 512]
    with h2.create(tmp_path / "store") as cluster:
        for n, content in enumerate(contents):
            cluster.put("file", content)
            cluster.snapshot(f"{n}")
        assert [cluster.get("file", snapshot=f"{n}") for n in range(len(contents))] == contents
        assert cluster.status().healthy
    assert b"b" + b"a" * 511 not in (tmp_path / "store" / "0.img").read_bytes()


@pytest.mark.slow
def test_damage_found_by_a_later_operation_is_noted_for_status(tmp_path):
    with h2.create(tmp_path, size=SIZE) as cluster:
        cluster.put("good", b"a")
        cluster.put("bad", b"marker" * 1000)
    image = tmp_path / "0.img"
    image.write_bytes(image.read_bytes().replace(b"marker", b"broken"))
    with h2.open(tmp_path) as cluster:
        assert (cluster.get("good"), h2.status(tmp_path).healthy) == (b"a", True)
        assert (cluster.get("bad"), h2.status(tmp_path).healthy) == (b"marker" * 1000, False)


@pytest.mark.slow
def test_resync_counts_the_damaged_blocks_that_it_rewrites(tmp_path):
    with h2.create(tmp_path, size=SIZE) as cluster:
        cluster.put("bad", b"marker" * 1000)
    image = tmp_path / "1.img"
    image.write_bytes(image.read_bytes().replace(b"marker", b"broken"))
    with h2.open(tmp_path, auto_resync=False) as cluster:
        assert [(report.in_step, report.copied) for report in cluster.resync()] == [(True, 0), (True, 1), (True, 0)]


def test_a_view_with_strides_is_content():
    with h2.create(size=SIZE) as cluster:
        cluster.put("a", memoryview(b"abcdef")[::2])
        assert cluster.get("a") == b"ace"


@pytest.mark.slow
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


@pytest.mark.slow
@pytest.mark.parametrize("reopens", [False, True])
def test_a_read_beside_two_full_disks_warns_of_their_errors_and_of_the_node_that_is_ahead(
    tmp_path, monkeypatch, reopens
):
    write = os.pwrite

    def full_but_for_node_2(file, *arguments):
        if not os.path.samestat(os.fstat(file), (tmp_path / "2.img").stat()):
            raise OSError(errno.ENOSPC, "the disk is full")
        return write(file, *arguments)

    h2.create(tmp_path, size=SIZE).close()
    with ExitStack() as stack:
        cluster = stack.enter_context(h2.open(tmp_path, auto_resync=False))
        cluster.put("a", b"old")
        wait_until(lambda: cluster.status().healthy)
        monkeypatch.setattr(os, "pwrite", full_but_for_node_2)
        with pytest.raises(h2.UnknownOutcomeError):
            cluster.put("a", b"new")
        wait_until(lambda: len({node.tid for node in cluster.status().nodes}) == 2)
        if reopens:
            cluster.close()
            cluster = stack.enter_context(h2.open(tmp_path, auto_resync=False))
        for _ in range(2):
            assert cluster.get("a") == b"old"
            assert [cluster.warnings[n].endswith("the disk is full") for n in range(2)] == [True, True]
            assert cluster.warnings[2].endswith("no majority has its version")
        monkeypatch.undo()
        cluster.resync()
        assert cluster.get("a") in (b"old", b"new")
        assert not cluster.warnings


@pytest.mark.slow
@pytest.mark.parametrize(
    "bad", ["1", b"1", [1], -1, math.nan, 1j, Decimal(1), 10**400], ids=lambda value: f"{value!r:.12}"
)
def test_a_bad_timeout_gets_one_error_everywhere(tmp_path, bad):
    with h2.create(tmp_path, size=SIZE) as cluster:
        calls = [cluster.names, cluster.snapshots, cluster.resync, partial(cluster.replace, 0)]
        calls += [partial(method, "a") for method in (cluster.get, cluster.size, cluster.remove, cluster.snapshot)]
        calls += [partial(cluster.put, "a", b""), h2.create, partial(h2.open, tmp_path)]
        for call in calls:
            with pytest.raises(ValueError, match=r"^a timeout is a number of seconds"):
                call(timeout=bad)
    for name in ("answer_timeout", "sync_timeout"):
        with pytest.raises(ValueError, match=r"^a node's timeout is a number above 0"):
            h2.open(tmp_path, **{name: bad})
    with h2.rescue(tmp_path / "0.img") as image, pytest.raises(ValueError, match=r"^a timeout is"):
        image.names(timeout=bad)


@pytest.mark.slow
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
