"""The rules that a node enforces, whatever its clients send."""

from contextlib import closing
from itertools import count

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

import hammer2_cluster as h2
from hammer2_cluster.core import timing
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.crash import Sync, Write
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, PROMISE_OFFSET
from hammer2_cluster.storage.tree.volume_header import generations
from hammer2_cluster.store.network import messages as m
from hammer2_cluster.store.network import views
from hammer2_cluster.store.network.node import ServedNode
from tests.support.journal import JournalingDevice
from tests.support.sim_kit import devices_with

BLOCK = m.Block(1 << 18, b"x" * 1024)


class Bench:
    def __init__(self):
        self.device, self.other = devices_with(2)
        self.now, self.numbers = 0, count(1)
        self.cluster = at_once(generations(self.device)).newest.clid
        self.restart()

    def restart(self):
        self.node = ServedNode(self.device, lambda: self.now)

    def frame(self, question, client=b"a"):
        return m.encode(m.Request(m.VERSION, next(self.numbers), client, self.cluster, question))

    def send(self, frame):
        return msgspec.msgpack.decode(self.node.handle(frame), type=m.Reply).answer

    def ask(self, question, client=b"a"):
        return self.send(self.frame(question, client))


@pytest.fixture
def bench():
    return Bench()


def test_a_silent_holder_loses_the_lock_and_is_fenced(bench):
    token = bench.ask(m.Lock(1)).token
    bench.now += timing.LEASE_SECONDS - 0.1
    bench.ask(m.Commit(token, 1, []))
    bench.now += 0.2
    assert bench.ask(m.Lock(2), b"b").reason == "busy"
    bench.now += timing.LEASE_SECONDS
    assert bench.ask(m.Lock(2), b"b").token
    assert bench.ask(m.Commit(token, 1, [BLOCK])).reason == bench.ask(m.Read(token, 0, 1024)).reason == "fenced"


def test_a_holder_that_asks_again_yields_to_an_older_ticket(bench):
    token = bench.ask(m.Lock(1)).token
    assert bench.ask(m.Lock(2), b"b").reason == "busy"
    assert bench.ask(m.Lock(3)).reason == "busy"
    assert bench.ask(m.Commit(token, 1, [BLOCK])).reason == "fenced"
    assert bench.ask(m.Lock(2), b"b").token


def test_the_oldest_waiting_client_is_next(bench):
    bench.ask(m.Lock(1))
    assert [bench.ask(m.Lock(ticket), client).reason for ticket, client in ((3, b"c"), (2, b"b"))] == ["busy"] * 2
    bench.ask(m.Unlock())
    assert bench.ask(m.Lock(3), b"c").reason == "busy"
    assert bench.ask(m.Lock(2), b"b").token


def test_a_promise_outlives_a_restart_and_a_token_does_not(bench):
    state = bench.ask(m.Lock(1))
    bench.ask(m.Commit(state.token, 7, [m.Promise(7)]))
    bench.restart()
    assert bench.ask(m.Commit(state.token, 7, [BLOCK])).reason == "fenced"
    token = bench.ask(m.Lock(1)).token
    for commit in (m.Commit(token, 6, [BLOCK]), m.Commit(token, 7, [m.Promise(6)])):
        assert "promised epoch 7" in bench.ask(commit).cause
    assert bench.ask(m.Commit(token, 7, [BLOCK])).stamp != state.stamp


def test_a_repeated_or_overtaken_commit_changes_nothing(bench):
    token = bench.ask(m.Lock(1)).token
    first = bench.frame(m.Commit(token, 1, [BLOCK]))
    assert bench.send(first) == bench.send(first)
    bench.ask(m.Commit(token, 1, [m.Block(BLOCK.offset, bytes(1024))]))
    assert bench.send(first).reason == "fenced"
    assert bench.ask(m.Read(b"", BLOCK.offset, 1024)).data == bytes(1024)


def test_an_invalid_message_is_refused_whole_with_its_cause(bench):
    token, before = bench.ask(m.Lock(1)).token, bytes(bench.device.content)
    steps = {
        "volume header": m.Block(0, bytes(4096)),
        "the promise": m.Block(PROMISE_OFFSET - PROMISE_OFFSET % (1 << 14), bytes(1 << 14)),
        "not on a device": m.Block(1 << 32, bytes(1024)),
        "a block has": m.Block(1 << 18, b"short"),
        "another volume": m.Header(0, at_once(generations(bench.other)).newest.pack()),
    }
    frames = {cause: bench.frame(m.Commit(token, 1, [BLOCK, step])) for cause, step in steps.items()} | {
        "the limit is": bytes(m.MAX_MESSAGE_BYTES + 1),
        "version 2, not 3": m.encode({"version": 3, "number": 1, "new": 0}),
        "malformed": b"GET / HTTP/1.1",
        "belongs to cluster": m.encode(m.Request(m.VERSION, 1, b"z", bytes(16), m.Hello())),
    }
    for cause, frame in frames.items():
        assert cause in bench.send(frame).cause
    assert bench.device.content == before


@pytest.mark.slow
@given(st.integers(0, 200), st.binary(max_size=8), st.integers(0, 8))
def test_any_edit_of_a_message_gets_a_reply(at, inserted, removed):
    bench = Bench()
    frame = bench.frame(m.Commit(bench.ask(m.Lock(1)).token, 1, [m.Promise(1), m.Barrier(), BLOCK]))
    assert isinstance(bench.send(frame[:at] + inserted + frame[at + removed :]), m.State | m.Refusal)


def test_a_barrier_syncs_between_the_steps_around_it(bench):
    bench.device = JournalingDevice(bench.device, b"")
    bench.restart()
    bench.ask(m.Commit(bench.ask(m.Lock(1)).token, 1, [BLOCK, m.Barrier(), BLOCK]))
    assert [*map(type, bench.device.journal)] == [Sync, Write, Sync, Write]


def ask_directly(bench, question, client=b"a", node=0):
    return bench.send(m.encode(m.Request(2, next(bench.numbers), client, bench.cluster, question, node)))


def test_a_request_for_another_node_has_no_effect(bench):
    assert "it is node 0, not node 1" in ask_directly(bench, m.Lock(1), node=1).cause
    assert ask_directly(bench, m.Lock(2), b"b").token


def test_a_view_keeps_its_content_until_it_is_dropped_or_forgotten(bench):
    token = bench.ask(m.Lock(1)).token
    thawed, forgotten = (ask_directly(bench, m.Freeze(token)).token for _ in range(2))
    bench.ask(m.Commit(token, 1, [BLOCK]))
    assert [bench.ask(m.Read(view, BLOCK.offset, 1024)).data for view in (thawed, token)] == [bytes(1024), BLOCK.data]
    ask_directly(bench, m.Thaw(thawed))
    bench.now += timing.VIEW_SECONDS + 1
    bench.ask(m.Commit(token, 1, [BLOCK]))
    assert {bench.ask(m.Read(view, BLOCK.offset, 1024)).reason for view in (thawed, forgotten)} == {"fenced"}


def test_only_the_most_recent_views_are_kept(bench):
    token = bench.ask(m.Lock(1)).token
    tokens = [ask_directly(bench, m.Freeze(token)).token for _ in range(views.MAX_VIEWS + 1)]
    assert [type(bench.ask(m.Read(token, 0, 1024))) for token in tokens] == [m.Refusal] + [m.Data] * views.MAX_VIEWS
    bench.node.close()


def test_disk_errors_refusals_and_takeovers_are_logged(bench, caplog):
    bench.device = FaultyDevice(bench.device)
    bench.restart()
    token = bench.ask(m.Lock(1)).token
    bench.device.faults.append(Fault(Kind.FULL))
    bench.ask(m.Commit(token, 1, [BLOCK]))
    bench.now += timing.LEASE_SECONDS + 1
    bench.ask(m.Lock(2), b"b")
    for _ in range(3):
        bench.ask(m.Commit(token, 1, [BLOCK]))
    assert [(record.levelname, record.getMessage()[:17]) for record in caplog.records] == [
        ("ERROR", "disk error: block"),
        ("WARNING", "client 62 takes t"),
        ("WARNING", "refused a request"),
    ]


def fail_a_commit(bench, steps, after=0):
    bench.device = FaultyDevice(bench.device)
    bench.restart()
    token = bench.ask(m.Lock(1)).token
    bench.device.faults.append(Fault(Kind.WRITE_ERROR, times=1, after=after))
    assert bench.ask(m.Commit(token, 7, steps)).reason == "write"
    return token


@pytest.mark.parametrize("kind", ["block", "promise", "header"])
def test_the_check_after_a_failed_sync_stores_no_flipped_read(bench, kind):
    header = m.Header(0, at_once(generations(bench.device)).newest.pack())
    step, offset = {"block": (BLOCK, BLOCK.offset), "promise": (m.Promise(7), PROMISE_OFFSET), "header": (header, 0)}[
        kind
    ]
    fail_a_commit(bench, [step, m.Barrier()], after=1)
    before = at_once(bench.device.read(offset, 1024))
    bench.device.faults.append(Fault(Kind.CORRUPTION, times=2))
    bench.ask(m.Hello())
    bench.device.faults.clear()
    assert not bench.ask(m.Hello()).unwritable
    assert at_once(bench.device.read(offset, 1024)) == before


def test_the_check_after_a_failed_write_changes_no_header(bench):
    before = at_once(bench.device.read(0, HEADER_BYTES))
    assert any(before)
    fail_a_commit(bench, [m.Header(0, bytes(HEADER_BYTES))])
    assert not bench.ask(m.Hello()).unwritable
    assert at_once(bench.device.read(0, HEADER_BYTES)) == before


@pytest.mark.parametrize(("shift", "length"), [(0, 1024), (2048, 1024), (-4096, 8192)])
def test_the_check_after_a_failed_write_undoes_no_later_one(bench, shift, length):
    offset = BLOCK.offset + 4096
    token = fail_a_commit(bench, [m.Block(offset, b"x" * 4096)])
    later = m.Block(offset + shift, b"y" * length)
    bench.ask(m.Commit(token, 7, [later]))
    assert not bench.ask(m.Hello()).unwritable
    assert at_once(bench.device.read(later.offset, length)) == later.data


def test_a_header_is_synced_before_the_next_client_can_read_it(bench):
    bench.device = JournalingDevice(bench.device, b"")
    bench.restart()
    bench.ask(m.Commit(bench.ask(m.Lock(1)).token, 1, [m.Header(0, at_once(generations(bench.device)).newest.pack())]))
    bench.now += timing.LEASE_SECONDS + 1
    assert bench.ask(m.Lock(2), b"b").token
    assert [*map(type, bench.device.journal)] == [Sync, Write, Sync]


@pytest.mark.slow
@pytest.mark.parametrize("is_deleted", [False, True])
def test_only_a_deleted_image_is_replaced_without_the_lock(tmp_path, is_deleted):
    h2.create(tmp_path, size=1 << 20).close()
    device = FileDevice(tmp_path / "0.img")
    request = m.Request(m.VERSION, 1, b"a", at_once(generations(device)).newest.clid, m.Replace(b"", 1 << 20))
    with closing(ServedNode(device)) as node:
        if is_deleted:
            device.path.unlink()
        answer = msgspec.msgpack.decode(node.handle(m.encode(request)), type=m.Reply).answer
    assert isinstance(answer, m.State) == is_deleted
