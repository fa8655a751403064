"""No reader calls a node damaged because another client is writing.

The tests place the writes between the reader's reads, so nothing depends on the speed of either.
"""

import itertools
import json
import logging
import threading
from contextlib import ExitStack, nullcontext
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core import timing
from hammer2_cluster.storage.device import frozen
from hammer2_cluster.storage.device.frozen_queue import FrozenDevice
from hammer2_cluster.store.api.maintenance.healing import Healer
from hammer2_cluster.store.api.monitoring import health
from hammer2_cluster.store.api.storage.directory import Directory
from hammer2_cluster.store.api.storage.timed_device import TimedDevice
from hammer2_cluster.store.network import views
from hammer2_cluster.store.network.remote import RemoteNode
from hammer2_oracle.cli.store import fsck
from tests.support.network_kit import serving
from tests.support.store_command_kit import good, run
from tests.support.temporary_kit import limit_temporary_files

SIZE = 1 << 20
LARGE = Random(0).randbytes(200_000)
either_kind = pytest.mark.parametrize("writer", ["local", "served"], indirect=True)


class Writer:
    """An open cluster that can write while the main thread is about to read a block."""

    def __init__(self, cluster, monkeypatch):
        self.cluster = cluster
        self.reads = 0
        self.is_due = lambda _read: False
        self._monkeypatch = monkeypatch
        self._is_writing = False
        self._random = Random(1)

    def reuse_blocks(self):
        """Commit often enough to overwrite the freemap, the roots and the large file of the present version."""
        for _ in range(3):
            self.cluster.put("large", self._random.randbytes(len(LARGE)))
        self.cluster.status()  # it waits for the last node

    def interleave(self, is_due, kinds=(TimedDevice, RemoteNode, FrozenDevice)):
        """Write before each read whose number is due."""
        self.is_due = is_due
        for kind in kinds:
            self._monkeypatch.setattr(kind, "read", self._delayed(kind.read))

    def _delayed(self, read):
        async def delayed(device, offset, length):
            if threading.current_thread() is threading.main_thread() and not self._is_writing:
                self.reads += 1
                if self.is_due(self.reads):
                    self._is_writing = True
                    self.reuse_blocks()
                    self._is_writing = False
            return await read(device, offset, length)

        return delayed


@pytest.fixture
def writer(request, tmp_path, monkeypatch):
    for name in ("LATE_SECONDS", "STRAGGLER_SECONDS"):  # a busy machine must not make a node lag
        monkeypatch.setattr(timing, name, 60)
    monkeypatch.setattr(timing, "COMMIT_SECONDS", 0)
    h2.create(tmp_path, size=SIZE).close()
    with ExitStack() as stack:
        if getattr(request, "param", "served") == "served":
            for node in range(3):
                h2.attach(tmp_path, node, stack.enter_context(serving(tmp_path / f"{node}.img")))
        cluster = stack.enter_context(h2.open(tmp_path, auto_resync=False))
        cluster.snapshot("kept")
        cluster.put("large", LARGE)
        cluster.resync()
        yield Writer(cluster, monkeypatch)


# ---- status and the healer, which take no lock


@pytest.mark.long
@either_kind
def test_status_is_healthy_whichever_read_the_writer_precedes(writer, tmp_path, monkeypatch):
    monkeypatch.setattr(health, "_ATTEMPTS", 1)  # so that no quiet attempt follows
    writer.interleave(lambda _: False)
    h2.status(tmp_path)
    reads = writer.reads
    assert reads > 10
    for moment in range(1, reads + 1):
        writer.reads = 0
        writer.is_due = moment.__eq__
        status = h2.status(tmp_path)
        assert status.healthy, (moment, status)


@pytest.mark.long
@either_kind
def test_status_reports_the_tids_if_the_writer_always_outruns_it(writer, tmp_path, monkeypatch):
    monkeypatch.setattr(health, "_ATTEMPTS", 2)
    before = h2.status(tmp_path).nodes[0].tid
    writer.interleave(lambda _: True)
    result = run("status", tmp_path, "--check", "--json")
    report = json.loads(result.stdout)
    assert (result.exit_code, report["queue"], report["quorum"]["votes"]) == (0, [], 3)
    assert report["quorum"]["tid"] > before
    assert result.stderr.count("is written faster than it can be read") == len(result.stderr.splitlines()) == 3


@pytest.mark.slow
@pytest.mark.parametrize("writer", ["local"], indirect=True)
@pytest.mark.parametrize("fault", ["lag", "damage"])
def test_a_writer_does_not_hide_the_fault_of_a_node_that_it_does_without(writer, tmp_path, monkeypatch, fault):
    monkeypatch.setattr(health, "_ATTEMPTS", 1)
    old = bytearray((tmp_path / "2.img").read_bytes())
    if fault == "damage":
        old = old.replace(b"kept", b"KEPT")
    (tmp_path / "copy").write_bytes(old)
    (tmp_path / "copy").replace(tmp_path / "2.img")
    writer.interleave(lambda read: read in (1, 5))
    status = h2.status(tmp_path)
    assert status.writable
    assert [node.problem for node in status.nodes[:2]] == ["", ""]
    assert status.nodes[2].problem
    assert status.nodes[2].tid < status.nodes[0].tid


@pytest.mark.slow
@pytest.mark.parametrize("writer", ["local"], indirect=True)
def test_the_healer_repairs_nothing_because_of_a_writer(writer, tmp_path, caplog):
    def heal():
        stop = threading.Event()
        looks = iter([False, True])
        stop.wait = lambda _: next(looks)
        Healer(Directory(tmp_path), lambda: nullcontext(None), stop).run(0)

    writer.interleave(lambda _: False)
    heal()
    with caplog.at_level(logging.INFO, "hammer2_cluster"):
        for moment in range(4, 2 * writer.reads, 3):  # the first three reads are the sample of the headers
            writer.reads = 0
            writer.is_due = moment.__eq__
            heal()
    assert caplog.messages == []


# ---- readers of frozen views


@pytest.mark.slow
@pytest.mark.parametrize("command", [("get", "large"), ("fsck",)], ids=lambda command: command[0])
def test_a_long_read_sees_one_intact_version(writer, tmp_path, command):
    writer.interleave(lambda read: read in (1, 4, 9), [FrozenDevice])
    printed = good(command[0], tmp_path, *command[1:])
    assert writer.cluster.get("large") != LARGE
    assert printed == LARGE if command[0] == "get" else printed.count(b" 0 problems") == 3
    assert h2.status(tmp_path).healthy


@pytest.mark.slow
def test_fsck_finds_no_differences_in_a_view_that_another_client_has_displaced(writer, tmp_path, monkeypatch):
    monkeypatch.setattr(views, "MAX_VIEWS", 1)
    files_on = fsck.files_on
    nodes = itertools.count()
    reads = itertools.count()

    async def displaced_during_the_last_comparison(device, confirmed):
        if next(nodes) == 2:
            read = device.read

            async def displacing(offset, length):
                if length == 1024 and next(reads) == 2:  # behind the super-root and the live root
                    h2.rescue(tmp_path / "2.node").close()
                return await read(offset, length)

            device.read = displacing
        return await files_on(device, confirmed)

    monkeypatch.setattr(fsck, "files_on", displaced_during_the_last_comparison)
    report = json.loads(run("fsck", tmp_path, "--json").stdout)
    assert report["differences"] == []
    assert "could not be checked" in report["nodes"][2]["problems"][0]
    assert writer.cluster.status().healthy


@pytest.mark.slow
def test_a_reader_follows_the_writer_without_warnings(writer, tmp_path):
    with h2.open(tmp_path, read_only=True) as reader:
        assert reader.get("large") == LARGE
        writer.reuse_blocks()
        assert reader.listing() == ({b"large": len(LARGE)}, [], True)
        assert reader.get("large") == writer.cluster.get("large")
        assert reader.warnings == {}


@pytest.mark.slow
def test_the_rescue_of_a_served_node_keeps_its_version(writer, tmp_path):
    with h2.rescue(tmp_path / "1.node") as node:
        writer.reuse_blocks()
        assert (node.get("large"), node.names(), node.snapshots()) == (LARGE, ["large"], ["kept"])
    assert writer.cluster.status().healthy


@pytest.mark.slow
@pytest.mark.parametrize("cause", ["no view", "lost view"])
def test_a_rescue_that_has_lost_its_version_says_so(writer, tmp_path, monkeypatch, cause):
    if cause == "no view":
        monkeypatch.setattr(RemoteNode, "can_freeze", False)
    else:
        monkeypatch.setattr(timing, "VIEW_SECONDS", -1)
    with h2.rescue(tmp_path / "1.node") as node:
        assert node.get("large") == LARGE
        writer.reuse_blocks()
        with pytest.raises(h2.StoreError, match="the version being read"):
            node.get("large")
    with h2.rescue(tmp_path / "1.node") as node:
        assert node.get("large") == writer.cluster.get("large")


@pytest.mark.slow
@pytest.mark.parametrize("can_freeze", [True, False])
def test_a_rescue_still_reports_real_damage(writer, tmp_path, monkeypatch, can_freeze):
    monkeypatch.setattr(RemoteNode, "can_freeze", can_freeze)
    with (tmp_path / "1.img").open("r+b") as image:
        image.seek(image.read().index(LARGE[:100]))
        image.write(b"rot")
    with h2.rescue(tmp_path / "1.node") as node, pytest.raises(h2.DamagedError):
        node.get("large")
    assert writer.cluster.get("large") == LARGE


@pytest.mark.slow
@either_kind
@pytest.mark.parametrize("capacity", [0, (2 << 16) - 1], ids=["no room", "one byte short"])
def test_a_full_temporary_directory_costs_only_the_views(writer, tmp_path, monkeypatch, capacity):
    monkeypatch.setattr(frozen, "_MEMORY_BYTES", 1)
    made = limit_temporary_files(monkeypatch, capacity)
    pieces = []

    class Target:
        def write(self, piece):
            if not pieces:
                writer.cluster.put("other", LARGE[::-1])
            pieces.append(piece)

    writer.cluster.download("large", Target())
    assert b"".join(pieces) == LARGE
    assert writer.cluster.status().healthy
    assert len(made) >= 3
    assert all(file.closed for file in made)
    assert h2.status(tmp_path).healthy
