"""The client inside a real program: streams, Ctrl-C, shortages, forks, and directories that change."""

import errno
import fcntl
import gc
import gzip
import io
import os
import signal
import stat
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core import timing
from hammer2_cluster.core.host import Host
from hammer2_cluster.store.api.storage import notes
from tests.support.network_kit import serving
from tests.support.waiting import wait_until

SIZE = 2 << 20
DATA = Random(0).randbytes(200_000)


@pytest.fixture
def cluster(tmp_path):
    with h2.create(tmp_path / "store", size=SIZE) as cluster:
        cluster.put("large", DATA)
        yield cluster


# ---- streams


class Trickle(io.RawIOBase):
    """A non-blocking file that transfers a little, or nothing, in each call."""

    def __init__(self, content=b""):
        self.file, self.calls = io.BytesIO(content), 0

    def _size(self):
        self.calls += 1
        if self.calls % 7 == 0:
            raise BlockingIOError(errno.EAGAIN, "later")
        return 9000 * (self.calls % 3)

    def read(self, size):
        return self.file.read(min(size, some)) if (some := self._size()) else None

    def write(self, data):
        return self.file.write(data[: self._size()]) or None


@pytest.mark.slow
def test_short_and_non_blocking_streams_are_transferred_whole(cluster):
    cluster.put("copy", Trickle(DATA))
    cluster.download("copy", target := Trickle())
    assert target.file.getvalue() == DATA


@pytest.mark.slow
def test_streams_need_only_the_minimal_methods(cluster, tmp_path):
    (tmp_path / "plain").write_bytes(DATA)
    (tmp_path / "packed").write_bytes(gzip.compress(DATA, 1))
    with (tmp_path / "plain").open("rb") as plain, gzip.open(tmp_path / "packed") as packed:
        sources = {
            "read": SimpleNamespace(read=io.BytesIO(DATA).read),
            "no seek": SimpleNamespace(read=plain.read, fileno=plain.fileno),
            "no tell": SimpleNamespace(read=io.BytesIO(DATA).read, seekable=lambda: True),
            "another file's descriptor": packed,
        }
        cluster.put_many(sources)
    for name in sources:
        cluster.download(name, SimpleNamespace(write=(pieces := []).append))
        assert b"".join(pieces) == DATA


@pytest.mark.slow
def test_a_stream_without_progress_fails(cluster, monkeypatch):
    monkeypatch.setattr(timing, "LATE_SECONDS", 0.05)
    with pytest.raises(OSError, match="takes no more bytes"):
        cluster.download("large", SimpleNamespace(write=lambda _: 0))
    ends = os.pipe()
    with os.fdopen(ends[0], "rb", 0) as source, os.fdopen(ends[1], "wb", 0) as target:
        for end in ends:
            os.set_blocking(end, False)
        with pytest.raises(h2.TimedOutError):
            cluster.download("large", target, timeout=0.1)
        with pytest.raises(h2.TimedOutError):
            cluster.put("endless", source, timeout=0.1)
    assert cluster.names() == ["large"]


@pytest.mark.slow
def test_commands_transfer_all_bytes_through_unbuffered_non_blocking_pipes(tmp_path):
    h2.create(tmp_path, size=SIZE).close()
    command = [sys.executable, "-u", "-m", "hammer2_oracle", "store"]
    ends = os.pipe()
    with os.fdopen(ends[0], "rb") as source, os.fdopen(ends[1], "wb") as target:
        os.set_blocking(ends[0], False)
        with subprocess.Popen([*command, "put", tmp_path, "-", "file"], stdin=source) as put:
            for at in range(0, len(DATA), 100):
                target.write(DATA[at : at + 100])
                target.flush()
            target.close()
    ends = os.pipe()
    with os.fdopen(ends[0], "rb") as source, os.fdopen(ends[1], "wb") as target:
        os.set_blocking(ends[1], False)
        with subprocess.Popen([*command, "get", tmp_path, "file"], stdout=target) as get:
            target.close()
            assert source.read() == DATA
    assert (put.returncode, get.returncode) == (0, 0)


# ---- Ctrl-C


def interrupted(call, moment=None):
    """Raise KeyboardInterrupt on entry to a function, as a signal can. Return the places at which that is possible."""
    places = []

    def trace(frame, *_):
        caller = frame.f_back
        if any(
            part in caller.f_code.co_filename
            for part in ("hammer2_cluster/store/api/", "/core/deadline", "/queued", "/locks", "futures")
        ):
            places.append((frame.f_code, caller.f_code, caller.f_lineno))
            if places[-1] == moment:
                raise KeyboardInterrupt

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        with suppress(KeyboardInterrupt):
            call()
    finally:
        sys.settrace(before)
    return [*dict.fromkeys(places)]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")  # an interrupt in a finalizer
@pytest.mark.parametrize("operation", ["put", "get"])
def test_an_interrupt_leaves_no_lock_held(cluster, operation, run_seed):
    call = (lambda: cluster.put("file", b"new")) if operation == "put" else lambda: cluster.get("large")
    places = interrupted(call)
    in_locks = [place for place in places if place[0].co_name in ("__exit__", "release", "leave", "_end", "done")]
    with ThreadPoolExecutor(1) as other:
        for moment in [*in_locks, *Random(run_seed).sample(places, 12)]:
            interrupted(call, moment)
            assert other.submit(cluster.size, "large", timeout=60).result(120) == len(DATA), moment
        other.submit(cluster.put, "last", b"", timeout=60).result(120)
    assert all(report.in_step for report in cluster.resync())


def test_an_error_in_the_cleanup_does_not_hide_an_interrupt(cluster):
    def fail(_):
        try:
            raise KeyboardInterrupt
        finally:
            raise RuntimeError

    with pytest.raises(KeyboardInterrupt):
        cluster.put("file", b"x", progress=fail)
    try:
        signal.default_int_handler(signal.SIGINT, None)
    except KeyboardInterrupt:
        with pytest.raises(h2.NotFoundError):
            cluster.get("file")


# ---- notes


@pytest.mark.slow
def test_no_commit_depends_on_the_notes(cluster, tmp_path):
    store = tmp_path / "store"
    (store / "2.img").unlink()
    (store / notes.FILE).write_text("[" * 5000)
    for name in (notes.UNWRITABLE, "causes.part"):
        os.mkfifo(store / name)
    directory = os.open(store, os.O_RDONLY)
    fcntl.flock(directory, fcntl.LOCK_EX)
    cluster.put("locked", b"")
    os.close(directory)
    cluster.put("unlocked", b"")
    assert 2 in notes.remembered(store, notes.CAUSES)


def test_a_forked_child_does_not_keep_the_lock_on_the_notes(tmp_path, monkeypatch):
    copies, flock = [], fcntl.flock
    monkeypatch.setattr(fcntl, "flock", lambda file, how: (copies.append(os.dup(file)), flock(file, how)))  # as fork
    for node in range(2):
        notes.remember(tmp_path, notes.CAUSES, {node: "away"})
    for copy in copies:
        os.close(copy)
    assert notes.remembered(tmp_path, notes.CAUSES).keys() == {0, 1}


# ---- shortages


def refuse(error):
    def call(*_, **__):
        raise error

    return call


SHORTAGES = {
    "threads": ("start_thread", RuntimeError("can't start new thread")),
    "descriptors": ("open", OSError(errno.EMFILE, "Too many open files")),
    "memory": ("read", MemoryError()),
}


@pytest.mark.slow
@pytest.mark.parametrize("short", SHORTAGES)
def test_a_cluster_and_its_healer_outlast_a_shortage(tmp_path, monkeypatch, caplog, short):
    monkeypatch.setattr(timing, "LOOK_SECONDS", 0.02)
    threads, files = {*threading.enumerate()}, len(os.listdir("/dev/fd"))  # noqa: PTH208 - it counts descriptors
    h2.create(tmp_path, size=SIZE).close()
    (tmp_path / "2.img").rename(tmp_path / "away")
    with h2.open(tmp_path) as cluster:
        cluster.put("missed", b"x")
        with monkeypatch.context() as patch:
            patch.setattr(Host, SHORTAGES[short][0], refuse(SHORTAGES[short][1]))
            (tmp_path / "away").rename(tmp_path / "2.img")
            with suppress(h2.ClusterError, MemoryError):
                cluster.put("during", b"x")
            wait_until(lambda: "cannot resync" in caplog.text)
        wait_until(lambda: cluster.status().healthy)
        cluster.put("after", b"x")
    wait_until(lambda: {*threading.enumerate()} <= threads and len([*Path("/dev/fd").iterdir()]) <= files)


@pytest.mark.slow
@pytest.mark.parametrize("allowed", [0, 1, 3, 6])
def test_opening_without_enough_threads_fails_cleanly(tmp_path, monkeypatch, allowed):
    h2.create(tmp_path, size=SIZE).close()
    starts = iter([Host.start_thread] * allowed)

    def start_thread(*given):
        next(starts, refuse(SHORTAGES["threads"][1]))(*given)

    with monkeypatch.context() as patch:
        patch.setattr(Host, "start_thread", start_thread)
        with pytest.raises(h2.StoreError, match="can't start new thread"):
            h2.open(tmp_path)
    h2.open(tmp_path).close()


SHORT_OF_DESCRIPTORS = """
import os, resource, sys, time
import hammer2_cluster as h2
resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
with h2.open(sys.argv[1], auto_resync=False) as cluster:
    cluster.put("first", b"")
    before = len(os.listdir("/dev/fd"))
    for spare in (2, 1, 3, 13, 14, 16):
        held = []
        try:
            while True: held.append(os.open(os.devnull, os.O_RDONLY))
        except OSError: pass
        for _ in range(spare): os.close(held.pop())
        try: cluster.status()
        except h2.ClusterError: pass
        for file in held: os.close(file)
    cluster.put("second", b"")
while len(os.listdir("/dev/fd")) > before: time.sleep(0.01)
"""


@pytest.mark.slow
def test_a_shortage_of_descriptors_leaks_no_socket(tmp_path):
    h2.create(tmp_path, size=SIZE).close()
    with ExitStack() as stack:
        for n in range(3):
            h2.attach(tmp_path, n, stack.enter_context(serving(tmp_path / f"{n}.img")))
        assert subprocess.call([sys.executable, "-c", SHORT_OF_DESCRIPTORS, tmp_path], timeout=120) == 0


@pytest.mark.slow
@pytest.mark.parametrize("opener", [h2.open, lambda store: h2.rescue(store / "0.img")], ids=["cluster", "rescue"])
def test_a_dropped_cluster_warns_and_releases_its_threads_and_locks(tmp_path, opener):
    threads = {*threading.enumerate()}
    h2.create(tmp_path, size=SIZE).close()
    with pytest.warns(ResourceWarning, match="unclosed"):  # noqa: PT031 - either statement may collect it
        opener(tmp_path).names()
        gc.collect()
    wait_until(lambda: threads.issuperset(threading.enumerate()))
    h2.open(tmp_path).close()


# ---- directories that change


@pytest.mark.slow
@pytest.mark.parametrize("change", ["link", "directory", "images"])
def test_an_open_cluster_never_moves_to_another_store(tmp_path, monkeypatch, change):
    monkeypatch.setattr(timing, "FOLLOW_SECONDS", 0)
    own, other, link = (tmp_path / name for name in ("own", "other", "link"))
    for store in (own, other):
        h2.create(store, size=SIZE).close()
    images = [path.read_bytes() for path in sorted(other.iterdir())]
    link.symlink_to(own)
    with h2.open(link) as cluster:
        if change == "link":
            link.unlink()
            link.symlink_to(other)
        elif change == "directory":
            own.rename(tmp_path / "old")
            other = other.rename(own)
        else:
            for path in [*other.iterdir()]:
                path.replace(own / path.name)
            other = own
        for call in (lambda: cluster.put("stray", b""), cluster.resync, lambda: cluster.replace(0), cluster.names):
            with suppress(*() if change == "link" else (h2.ClusterError,)):
                call()
    assert [path.read_bytes() for path in sorted(other.glob("*.img*"))] == images
    assert change == "images" or not [*other.glob("*.json")]


@pytest.mark.slow
def test_a_replaced_image_keeps_its_mode_and_owner(cluster, tmp_path):
    image = Path(tmp_path, "store", "1.img")
    image.chmod(0o640)
    if os.getuid() == 0:
        os.chown(image, 65534, 65534)
    before = image.stat()
    cluster.replace(1)
    after = image.stat()
    assert after.st_ino != before.st_ino
    assert (stat.S_IMODE(after.st_mode), after.st_uid, after.st_gid) == (0o640, before.st_uid, before.st_gid)


# ---- many files in one commit


@pytest.mark.slow
def test_put_many_stores_all_files_in_one_version(cluster):
    before = max(node.tid for node in cluster.status().nodes)
    files = {f"{n}": b"%d" % n for n in range(20)} | {"large": b""}
    cluster.put_many(files)
    cluster.put_many({})
    assert {name: cluster.get(name) for name in cluster.names()} == files
    assert max(node.tid for node in cluster.status().nodes) == before + 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("more", "error"),
    [
        ({"huge": bytes(SIZE)}, h2.NoSpaceError),
        ({"": b""}, h2.ClusterError),
        ({"text": "x"}, TypeError),
        ({b"large": b""}, ValueError),
        (dict.fromkeys(map(str, range(999)), b""), ValueError),
    ],
)
def test_a_refused_put_many_stores_nothing(cluster, more, error):
    with pytest.raises(error):
        cluster.put_many({"large": b"new", "other": b"new"} | more)
    assert (cluster.names(), cluster.get("large")) == (["large"], DATA)


def test_a_put_many_that_fails_halfway_stores_nothing(cluster):
    with pytest.raises(ZeroDivisionError):
        cluster.put_many({"first": b"1", "second": b"22"}, progress=lambda size: 1 / (2 - size))
    assert cluster.names() == ["large"]
