"""A read locks and resolves the root, and takes its data from the focus unless that is slow or damaged."""

import io
import random

import icontract
import pytest

import hammer2_cluster as h2
from hammer2_cluster.core import host, timing
from hammer2_cluster.original import locking
from hammer2_cluster.storage.device.faults import FaultyDevice
from hammer2_cluster.storage.device.response_times import ResponseTimes, slow_nodes
from hammer2_cluster.storage.files import voted
from hammer2_cluster.storage.files.blocks import Unreadable
from hammer2_cluster.storage.files.voted import Vote
from hammer2_cluster.store.api.client import connection
from hammer2_cluster.store.api.client.connection import Connection
from tests.support.network_kit import Queued
from tests.support.store_kit import make, memory

FILES = {"small": random.Random(1).randbytes(3000), "large": random.Random(2).randbytes(300_000)}
BOTH_SIZES = pytest.mark.parametrize("name", FILES)


@pytest.fixture
def devices():
    devices = memory(3, 4 << 20)
    make(devices)
    with opened(devices) as cluster:
        cluster.put_many(FILES)
        cluster.snapshot("monday")
    return devices


def opened(devices):
    return h2.Cluster(Connection(Queued(devices)), timeout=120, auto_resync=False)


@pytest.fixture
def sources(monkeypatch):
    """The node that each block was taken from."""
    chosen = []
    source_of = voted.source_of
    monkeypatch.setattr(voted, "source_of", lambda *arguments: chosen.append(source_of(*arguments)) or chosen[-1])
    return chosen


@pytest.fixture
def slow(monkeypatch):
    """The nodes that count as slow."""
    nodes = set()
    monkeypatch.setattr(connection, "slow_nodes", lambda *_: nodes)
    return nodes


def damage(device, name):
    device.content[device.content.index(FILES[name][-64:])] ^= 1


@pytest.mark.slow
@pytest.mark.parametrize("read", [lambda cluster: cluster.get("small"), h2.Cluster.names], ids=["get", "names"])
def test_only_the_first_read_of_a_version_resolves(devices, monkeypatch, read):
    decisions = []
    decide = locking.decide
    with opened(devices) as cluster:
        for _ in range(2):
            cluster.put("new version", b"")
            with monkeypatch.context() as patch:
                patch.setattr(locking, "decide", lambda *arguments: decisions.append(1) or decide(*arguments))
                read(cluster)
                assert decisions
                decisions.clear()
                read(cluster)
                assert not decisions


@pytest.mark.slow
@BOTH_SIZES
def test_the_decision_chooses_the_node(devices, sources, monkeypatch, name):
    decide = locking.decide
    with opened(devices) as cluster:
        assert cluster.get(name) == FILES[name]
        assert set(sources) == {0}
        cluster.put("new version", b"")
        cluster.status()  # waits for the last node
        sources.clear()

        def prefer_the_last(slots, *arguments):
            verdict = decide(slots, *arguments)
            return verdict._replace(focus=max(node for node, slot in enumerate(slots) if slot.present))

        monkeypatch.setattr(locking, "decide", prefer_the_last)
        assert cluster.get(name) == FILES[name]
    assert set(sources) == {2}


@pytest.mark.slow
@BOTH_SIZES
def test_a_lagging_master_is_not_the_focus(devices, sources, name):
    old = bytes(devices[0].content)
    with opened(devices) as cluster:
        cluster.put("new version", b"")
    devices[0].content[:] = old
    with opened(devices) as cluster:
        assert cluster.get(name) == FILES[name]
    assert set(sources) == {1}


@pytest.mark.slow
@BOTH_SIZES
def test_another_member_replaces_only_the_damaged_block(devices, sources, name):
    damage(devices[0], name)
    with opened(devices) as cluster:
        assert cluster.get(name) == FILES[name]
        assert "check code is wrong" in cluster.warnings[0]
    assert sources[-1] == 1
    assert set(sources[:-1]) == {0}


@pytest.mark.slow
@BOTH_SIZES
@pytest.mark.parametrize("snapshot", [None, "monday"])
def test_a_slow_focus_is_not_read(devices, sources, slow, name, snapshot):
    counted = [*map(FaultyDevice, devices)]
    with opened(counted) as cluster:
        cluster.snapshots()  # mounts
        slow.add(0)
        sources.clear()
        reads = counted[0].count.reads
        assert cluster.get(name, snapshot=snapshot) == FILES[name]
        assert counted[0].count.reads == reads
    assert set(sources) == {1}


@pytest.mark.slow
@BOTH_SIZES
def test_a_slow_node_gives_the_last_good_copy(devices, sources, slow, name):
    damage(devices[1], name)
    damage(devices[2], name)
    slow.add(0)
    with opened(devices) as cluster:
        cluster.download(name, target := io.BytesIO())
    assert target.getvalue() == FILES[name]
    assert sources[-1] == 0
    assert set(sources[:-1]) == {1}


@pytest.mark.slow
def test_a_node_that_slows_down_during_a_download_is_left(devices, sources, slow):
    def slow_down(_length):
        if not slow:
            sources.clear()
        slow.add(0)

    with opened(devices) as cluster:
        cluster.download("large", target := io.BytesIO(), progress=slow_down)
    assert target.getvalue() == FILES["large"]
    assert set(sources) == {1}


@pytest.mark.parametrize(("unread", "promise"), [({0}, "the focus was read"), ({1}, "until one had a good")])
def test_the_contract_refuses_a_source_that_was_not_next(unread, promise):
    blocks = {node: b"" if node else Unreadable() for node in {0, 1, 2} - unread}
    with pytest.raises(icontract.ViolationError, match=promise):
        voted.source_of(Vote(tid=1, focus=0, accepted=(0, 1)), holders=[0, 1, 2], slow=[], blocks=blocks)


class Clock:
    now = 0.0

    def measured(self, *durations):
        times = ResponseTimes()
        for seconds in durations:
            times.measure(lambda seconds=seconds: setattr(self, "now", self.now + seconds))
        return times


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(host, "now", lambda: clock.now)
    return clock


@pytest.mark.parametrize(
    ("quick", "durations", "is_slow"),
    [
        (0.001, (0.1, 0.1, 0.1), True),
        (0.001, (0.1, 0.1), False),
        (0.001, (0.1, 0.1, 0.1, 0.001), False),
        (0.001, (0.006, 0.006, 0.006), False),
        (0.06, (0.1, 0.1, 0.1), False),
    ],
)
def test_a_node_is_slow_after_three_reads_far_behind_the_quickest(clock, quick, durations, is_slow):
    times = {0: clock.measured(*durations), 1: clock.measured(quick, quick, quick)}
    assert slow_nodes(times, [0, 1]) == ({0} if is_slow else set())


def test_a_slow_node_is_tried_again(clock):
    times = {0: clock.measured(0.1, 0.1, 0.1), 1: clock.measured()}
    assert slow_nodes(times, [0, 1]) == {0}
    clock.now += timing.SLOW_VERDICT_SECONDS + 1
    assert slow_nodes(times, [0, 1]) == set()


def test_a_rejected_member_does_not_make_the_accepted_ones_slow(clock):
    times = {0: clock.measured(0.1, 0.1, 0.1), 1: clock.measured(0.1, 0.1, 0.1), 2: clock.measured()}
    assert slow_nodes(times, [0, 1]) == set()
