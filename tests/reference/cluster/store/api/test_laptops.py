"""A soft member follows cheaply, may be away, and does not wait for background work."""

import fcntl
import math
import threading
from contextlib import closing, contextmanager
from unittest.mock import Mock

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core import timing
from hammer2_cluster.core.deadline import pause
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.store.api.client.soft_access import ConnectedMember
from hammer2_cluster.store.api.maintenance import healing
from hammer2_cluster.store.api.opening import watch
from hammer2_cluster.store.api.storage import background
from hammer2_cluster.store.api.storage.directory import Directory
from hammer2_cluster.store.api.storage.media import Devices
from tests.support.network_kit import Network
from tests.support.recovery_kit import data, opened
from tests.support.soft_kit import MASTERS, SOFT_MASTER, SOFT_SLAVE, new_disks, view_of
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow


def test_a_merge_without_writes_needs_a_quorum_and_follows():
    disks = new_disks()
    with opened(disks, 0, 1) as cluster, pytest.raises(h2.NoQuorumError):
        cluster.soft(SOFT_MASTER).merge()
    with opened(disks) as cluster:
        cluster.put("file", b"new")
        assert (cluster.soft(SOFT_MASTER).merge(), cluster.soft(SOFT_MASTER).get("file")) == ([], b"new")


def test_neither_a_removal_nor_a_copy_that_cannot_fit_fetches_data(monkeypatch):
    disks = new_disks(master_bytes=4 << 20)
    with opened(disks) as cluster:
        soft = cluster.soft(SOFT_MASTER)
        cluster.put("removed", data(1, 1 << 17))
        soft.merge()
        soft.remove("removed")
        cluster.put("too large", data(2, 1 << 20))
        for master in MASTERS:
            monkeypatch.setattr(disks[master], "read", Mock(wraps=disks[master].read))
        assert soft.merge() == []
        assert max(call.args[1] for master in MASTERS for call in disks[master].read.call_args_list) < 1 << 16
        assert "no room" in cluster.warnings[SOFT_MASTER]
        assert cluster.names() == ["too large"]


def test_merges_that_are_cut_short_do_not_pile_up_batches(monkeypatch):
    monkeypatch.setattr(ConnectedMember, "_follow", Mock(side_effect=h2.TimedOutError))
    disks = new_disks()
    with opened(disks) as cluster:
        for save in range(3):
            cluster.soft(SOFT_MASTER).put("file", data(save))
            cluster.resync()
        assert (len(view_of(disks[SOFT_MASTER]).batches), cluster.get("file")) == (1, data(2))


@pytest.fixture
def endless_copy(tmp_path, monkeypatch):
    """Make a store whose soft master lags, and return the event that a healer sets when its copy begins to hang."""
    h2.create(tmp_path, soft_masters=1, size=1 << 20).close()
    with h2.open(tmp_path, auto_resync=False) as cluster:
        cluster.put("file", b"")
    began = threading.Event()
    monkeypatch.setattr(timing, "LOOK_SECONDS", 0.05)
    monkeypatch.setattr(healing, "catch_up", lambda _: (began.set(), pause(math.inf)))
    return began


def test_the_healer_gives_way_to_a_soft_write(tmp_path, endless_copy):
    with h2.open(tmp_path, timeout=30) as cluster:
        for name in "ab":
            wait_until(endless_copy.is_set)
            endless_copy.clear()
            cluster.soft(SOFT_MASTER).put(name, b"")
    with h2.rescue(tmp_path / "3.img") as image:
        assert {"a", "b"} <= {*image.names()}


@contextmanager
def running(work):
    """Run a function in a thread, and pass it the event that tells it to stop."""
    stop = threading.Event()
    thread = threading.Thread(target=work, args=(stop,))
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def test_a_watcher_hands_over_the_images_although_a_merge_follows_its_copy(tmp_path, endless_copy, monkeypatch):
    monkeypatch.setattr(healing, "merge_all", lambda *_, **__: pause(math.inf))
    monkeypatch.setattr(healing.RepairSchedule, "is_due", True)
    with running(lambda stop: watch(Directory(tmp_path), stop)):
        wait_until(endless_copy.is_set)
        for name in "abcde":
            with h2.open(tmp_path, auto_resync=False) as cluster:
                cluster.soft(SOFT_MASTER).put(name, b"")
                pending = cluster.soft(SOFT_MASTER).pending()
            wait_until((tmp_path / background.FILE).exists)
            pause(0.2)
    assert pending == [*"abcde"]


@pytest.mark.parametrize(("jobs", "closing_seconds"), [(3, 0), (1, 0.5)])
@pytest.mark.parametrize("read_only", [False, True])
def test_opening_outwaits_further_jobs_and_an_image_that_closes_late(tmp_path, jobs, closing_seconds, read_only):
    with h2.create(tmp_path, size=1 << 20) as cluster:
        cluster.put("file", b"kept")
    asked = []

    def work(stop):
        with closing(FileDevice(tmp_path / "0.img")):
            for _ in range(jobs):
                with background.announced(tmp_path) as is_asked_to_stop:
                    if read_only:
                        stop.wait(3 * timing.GIVE_WAY_SECONDS)
                    else:
                        wait_until(lambda: is_asked_to_stop() or stop.is_set())
                    asked.append(is_asked_to_stop())
            stop.wait(closing_seconds)

    with running(work):
        wait_until((tmp_path / background.FILE).exists)
        with h2.open(tmp_path, auto_resync=False, read_only=read_only) as cluster:
            assert cluster.get("file") == b"kept"
    assert asked == [not read_only] * jobs


def test_opening_gives_up_on_work_that_never_ends(tmp_path, monkeypatch):
    monkeypatch.setattr(timing, "BUSY_SECONDS", 0.1)
    with (
        h2.create(tmp_path, size=1 << 20),
        background.announced(tmp_path),
        pytest.raises(h2.StoreError, match="in use"),
    ):
        h2.open(tmp_path)


def test_opening_does_not_wait_for_another_client_after_a_watcher_was_killed(tmp_path, monkeypatch):
    with h2.create(tmp_path, size=1 << 20):
        (tmp_path / background.FILE).touch()
        monkeypatch.setattr(background, "pause", Mock(side_effect=AssertionError("it waits")))
        with pytest.raises(h2.StoreError, match="in use"):
            h2.open(tmp_path)


def test_work_is_announced_although_a_client_is_just_probing_the_lock(tmp_path, monkeypatch):
    monkeypatch.setattr(timing, "GIVE_WAY_SECONDS", 30)
    with (tmp_path / background.FILE).open("w+b") as probe:
        fcntl.flock(probe, fcntl.LOCK_SH)

        def end_probe(stop):
            stop.wait(0.1)
            fcntl.flock(probe, fcntl.LOCK_UN)

        with running(end_probe), background.announced(tmp_path) as is_asked_to_stop:
            probe.truncate(1)
            assert is_asked_to_stop()


@pytest.mark.parametrize(("absent", "works"), [([0], True), ([0, 1], False)])
def test_the_healer_needs_a_majority_and_warns_of_no_soft_member(absent, works, caplog):
    disks = new_disks()
    with opened(disks) as cluster:
        cluster.put("file", b"")
    media = Devices([None if node in (*absent, SOFT_SLAVE) else disk for node, disk in enumerate(disks)])
    connect = Mock(side_effect=h2.StoreError("in use"))
    healing.Healer(media, connect, Mock(wait=Mock(side_effect=[False, False, True]), is_set=lambda: False)).run(0)
    assert (connect.called, "node 0" in caplog.text, "node 4" in caplog.text) == (works, True, False)


def test_two_of_three_masters_are_a_majority_for_the_locks(monkeypatch):
    cluster, links = Network(new_disks()).client()
    answers = threading.Event()
    for link in links[2:]:
        monkeypatch.setattr(link, "send", lambda frame, send=link.send: (answers.wait(), send(frame)))
    with cluster:
        try:
            assert cluster.names(timeout=30) == []
        finally:
            answers.set()
