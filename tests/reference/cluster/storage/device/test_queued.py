"""The queue and the cache in front of a device."""

import threading
from contextlib import closing

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hammer2_cluster.core import timing
from hammer2_cluster.core.deadline import Deadline
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import DeviceError, FullError
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.device.node_state import Condition, Event
from hammer2_cluster.storage.device.queued import QueuedDevice
from tests.support.network_kit import GatedDevice
from tests.support.waiting import wait_until

SIZE = 1 << 16
blocks = st.integers(10, 13).flatmap(lambda r: st.integers(0, (1 << 14 - r) - 1).map(lambda n: (n << r, 1 << r)))


def once_it_waits(action, call):
    """Run a call, and an action whenever it waits."""
    Deadline(is_cancelled=action).run(lambda: at_once(call))


@pytest.mark.slow
@given(st.lists(st.tuples(st.sampled_from(["read", "write", "forget"]), blocks), max_size=30))
def test_reads_see_all_earlier_writes_whatever_their_sizes(steps):
    model = MemoryDevice(SIZE)
    with closing(QueuedDevice(below := MemoryDevice(SIZE), "disk")) as queue:
        for number, (kind, (offset, length)) in enumerate(steps, 1):
            if kind == "write":
                for device in (model, queue):
                    at_once(device.write(offset, bytes([number]) * length))
            elif kind == "forget":
                queue.drop_cache()
            assert at_once(queue.read(offset, length)) == at_once(model.read(offset, length))
        assert queue.drain(60)
        assert below.content == model.content


def test_nothing_reaches_the_device_after_a_failed_write():
    below = MemoryDevice(SIZE)
    with closing(
        QueuedDevice(FaultyDevice(gate := GatedDevice(below), faults=[Fault(Kind.FULL, times=1, after=1)]), "d")
    ) as queue:
        gate.open.clear()
        for block in range(3):
            at_once(queue.write(block << 10, b"x" * 1024))
        at_once(queue.sync())
        gate.open.set()
        assert isinstance(queue.last_sync.exception(60), FullError)
        assert below.content.count(b"x") == 1024
        with pytest.raises(DeviceError, match="full"):
            at_once(queue.read(2 << 10, 1024))
        queue.resume()
        assert at_once(queue.read(2 << 10, 1024)) == bytes(1024)


@pytest.mark.parametrize("is_spare", [True, False])
def test_a_full_queue_evicts_a_spare_node_and_holds_up_the_writer_otherwise(is_spare):
    with closing(QueuedDevice(gate := GatedDevice(MemoryDevice(SIZE)), "disk")) as queue:
        gate.open.clear()
        queue.limit, queue.is_spare = 1024, lambda: is_spare
        at_once(queue.write(0, bytes(1024)))
        if is_spare:
            with pytest.raises(DeviceError, match="lags"):
                at_once(queue.write(0, bytes(1024)))
        else:
            once_it_waits(gate.open.set, queue.write(0, bytes(1024)))
        assert gate.open.is_set() != is_spare
        gate.open.set()


def test_a_spare_node_that_catches_up_while_the_writer_pauses_is_not_evicted(monkeypatch):
    monkeypatch.setattr(timing, "CATCH_UP_SECONDS", 120)
    with closing(QueuedDevice(gate := GatedDevice(MemoryDevice(SIZE)), "disk")) as queue:
        gate.open.clear()
        queue.limit, queue.is_spare = 1024, lambda: True
        at_once(queue.write(0, bytes(1024)))
        once_it_waits(gate.open.set, queue.write(0, bytes(1024)))
        assert gate.open.is_set()
        assert queue.problem is None


def test_a_spare_node_that_frees_only_a_little_of_its_queue_is_evicted():
    may_go_on = threading.Event()
    with closing(QueuedDevice(gate := GatedDevice(MemoryDevice(SIZE)), "disk")) as queue:
        gate.open.clear()
        at_once(queue.write(0, bytes(1024)))
        queue.call(may_go_on.wait)
        at_once(queue.write(0, bytes(8192)))
        queue.limit, queue.is_spare = queue.backlog, lambda: True
        with pytest.raises(DeviceError, match="lags"):
            once_it_waits(gate.open.set, queue.write(0, bytes(1024)))
        may_go_on.set()


@pytest.mark.parametrize(("is_spare", "cause"), [(True, "too slow"), (False, "did not answer within 0.2 s")])
def test_a_hung_read_ends(monkeypatch, is_spare, cause):
    monkeypatch.setattr(timing, "LATE_SECONDS", 0)
    before = {*threading.enumerate()}
    with closing(QueuedDevice(gate := GatedDevice(MemoryDevice(SIZE)), "disk", answer_seconds=0.2)) as queue:
        gate.open.clear()
        queue.is_spare = lambda: is_spare
        with pytest.raises(DeviceError, match=cause):
            at_once(queue.read(0, 1024))
    gate.open.set()
    for worker in {*threading.enumerate()} - before:
        worker.join(60)
        assert not worker.is_alive()


@pytest.mark.parametrize("has_bad_block", [False, True])
def test_a_scan_reads_ahead_and_a_bad_block_hides_no_neighbour(has_bad_block):
    faults = [Fault(Kind.READ_ERROR, range(63 << 10, SIZE))] * has_bad_block
    below = FaultyDevice(MemoryDevice(SIZE, b"".join(bytes([n]) * 1024 for n in range(64))), faults=faults)
    with closing(QueuedDevice(below, "disk")) as queue:
        at_once(queue.write(16 << 10, b"\xff" * 2048))
        firsts = [at_once(queue.read(n << 10, 1024))[0] for n in range(63)]
    assert firsts == [*range(16), 255, 255, *range(18, 63)]
    assert below.count.reads == (63 if has_bad_block else 6)


def test_a_write_that_waits_for_room_does_not_follow_a_lost_one():
    below = MemoryDevice(SIZE)
    gate = GatedDevice(FaultyDevice(below, faults=[Fault(Kind.FULL, times=1)]))
    with closing(QueuedDevice(gate, "disk")) as queue:
        gate.open.clear()
        queue.limit = 1024
        at_once(queue.write(0, b"x" * 1024))
        with pytest.raises(DeviceError, match="full"):
            once_it_waits(gate.open.set, queue.write(1024, b"x" * 1024))
        wait_until(lambda: not queue.backlog)  # the writer may see the failure before the worker has ended that write
        assert (queue.backlog, any(below.content)) == (0, False)


@pytest.mark.parametrize(
    ("events", "state", "problem"),
    [
        ("EVICT EVICT", "EVICTED", "0"),
        ("EVICT RESUME", "UP", "None"),
        ("EVICT FAIL FAIL", "FAILED", "1"),
        ("FAIL EVICT HANG", "HUNG", "0"),
        ("HANG RESUME", "HUNG", "0"),
        ("HANG RETURN", "FAILED", "0"),
        ("HANG RETURN RESUME", "UP", "None"),
        ("CLOSE RESUME", "CLOSED", "0"),
    ],
)
def test_the_states_of_a_node(events, state, problem):
    condition = Condition()
    for number, event in enumerate(events.split()):
        condition = condition.after(Event[event], DeviceError(number))
    assert (condition.state.name, str(condition.problem)) == (state, problem)
