"""``wait_for_quorum``. Each test acts in the pauses of the waiting call, so none depends on how long they take."""

import io
import threading

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.deadline import CURRENT
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.quorum_wait import QuorumWait
from hammer2_cluster.store.api.storage import notes
from hammer2_cluster.store.api.storage.media import Devices
from tests.support.store_command_kit import good, refused, run
from tests.support.store_kit import make, memory


@pytest.fixture
def store(tmp_path):
    """A store with one file, of whose three masters two are away."""
    with h2.create(tmp_path / "store", size=1 << 20) as cluster:
        cluster.put("file", b"content")
    for node in (1, 2):
        (tmp_path / "store" / f"{node}.img").rename(tmp_path / f"{node}.img")
    return tmp_path / "store"


def bring_back(store):
    (store.parent / "1.img").rename(store / "1.img")


def nothing():
    pass


def pass_the_deadline():
    CURRENT.set(CURRENT.get()._replace(end=0))


def opened(store):
    return h2.open(store, wait_for_quorum=True, auto_resync=False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("call", "files"),
    [
        (lambda cluster: cluster.put("new", iter([b"one ", b"pass"])), {"file": b"content", "new": b"one pass"}),
        (lambda cluster: cluster.rename("file", "new"), {"new": b"content"}),
        (lambda cluster: cluster.write("file", 7, b"s"), {"file": b"contents"}),
        (lambda cluster: cluster.remove("file"), {}),
        (lambda cluster: cluster.names(), {"file": b"content"}),
    ],
)
def test_call_goes_on_when_the_quorum_returns(store, in_pauses, call, files):
    in_pauses += [nothing, lambda: bring_back(store)]
    with opened(store) as cluster:
        call(cluster)
        assert {name: cluster.get(name) for name in cluster.names()} == files


@pytest.mark.slow
def test_download_waits_and_delivers_once(store, in_pauses):
    in_pauses.append(lambda: bring_back(store))
    with opened(store) as cluster:
        cluster.download("file", target := io.BytesIO())
    assert target.getvalue() == b"content"


@pytest.mark.slow
def test_timeout_names_the_missing_nodes_and_changes_nothing(store, in_pauses):
    in_pauses.append(pass_the_deadline)
    with opened(store) as cluster:
        with pytest.raises(h2.TimedOutError, match=r"timed out after 1000 s.*no quorum: node 1: not there"):
            cluster.remove("file", timeout=1000)
        bring_back(store)
        assert cluster.names() == ["file"]


def test_close_in_another_thread_ends_the_wait(store, in_pauses):
    cluster = opened(store)
    closer = threading.Thread(target=cluster.close)
    in_pauses.append(lambda: (closer.start(), closer.join()))
    with pytest.raises(h2.StoreError, match="closed while the call waited for a quorum"):
        cluster.remove("file")


@pytest.mark.slow
def test_cluster_is_usable_after_ctrl_c_in_the_wait(store, in_pauses):
    def interrupt():
        raise KeyboardInterrupt

    in_pauses += [interrupt, lambda: bring_back(store)]
    with opened(store) as cluster:
        with pytest.raises(KeyboardInterrupt):
            cluster.remove("file")
        assert cluster.names() == ["file"]


@pytest.mark.slow
@pytest.mark.parametrize("writes_before_the_fault", range(16))
def test_rename_that_loses_the_quorum_in_its_commit_happens_once(monkeypatch, writes_before_the_fault):
    make(devices := memory(3, 1 << 20))
    faulty = [*map(FaultyDevice, devices)]

    def end_faults(*_):
        for device in faulty:
            device.faults.clear()

    monkeypatch.setattr(QuorumWait, "pause", end_faults)
    with h2.Cluster(Connection(Devices(faulty)), wait_for_quorum=True) as cluster:
        cluster.put("old", b"content")
        for device in faulty[1:]:
            device.faults.append(Fault(Kind.WRITE_ERROR, after=writes_before_the_fault))
        cluster.rename("old", "new")  # a second one would not find the file
        assert cluster.names() == ["new"]


def test_command_waits_until_a_node_is_reconnected(store, in_pauses):
    bring_back(store)
    good("fail", store, "1", "--how", "disconnect")
    assert "no quorum" in refused("mv", store, "file", "new")
    in_pauses.append(lambda: notes.change(store, 1, None))
    assert run("--wait-for-quorum", "mv", store, "file", "new").exit_code == 0
    assert run("get", store, "new").stdout_bytes == b"content"


def test_command_ends_at_its_timeout(store, in_pauses):
    in_pauses.append(pass_the_deadline)
    assert "timed out after 1000 s" in refused("--wait-for-quorum", "--timeout", "1000", "ls", store)


@pytest.mark.slow
@pytest.mark.parametrize("seconds", ["-1", "nan"])
def test_command_refuses_a_bad_timeout(store, seconds):
    assert "expected a number of seconds from 0 up" in refused("--timeout", seconds, "ls", store)
