"""A promise survives a crash of the process that received it."""

from contextlib import suppress

import pytest

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.storage.device.device import ReadError
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.tree.layout import PROMISE_OFFSET
from hammer2_cluster.storage.tree.promises import read_promise, write_promise
from tests.support.cluster_kit import GRACE, Cluster


def test_promise_round_trips_and_defaults_to_zero() -> None:
    device = FaultyDevice(MemoryDevice(1 << 20))
    assert at_once(read_promise(device)) == 0
    for count, epoch in enumerate((1, 2**63), 1):
        at_once(write_promise(device, epoch))
        assert at_once(read_promise(device)) == epoch
        assert device.count.syncs == count, "it is durable"


@pytest.mark.parametrize("at", range(20))
def test_corrupt_promise_is_rejected(at: int) -> None:
    device = MemoryDevice(1 << 20)
    at_once(write_promise(device, 5))
    device.content[PROMISE_OFFSET + at] ^= 1
    with pytest.raises(ReadError):
        at_once(read_promise(device))


def test_all_of_a_promise_lies_in_one_sector() -> None:
    device = MemoryDevice(1 << 20)
    at_once(write_promise(device, 2**64 - 1))
    assert PROMISE_OFFSET % 512 == 0
    assert not any(device.content[PROMISE_OFFSET + 512 : PROMISE_OFFSET + 1024])


def test_epoch_of_an_unfinished_session_is_not_reused_after_a_restart() -> None:
    """An epoch must be durable before it is used, or a second session could reuse its tids."""
    cluster = Cluster()
    cluster.sim.start(0, cluster.put(0, b"c", b"never"))
    while not cluster.control.taken["Win"]:
        cluster.sim.happen()
    assert cluster.control.taken["Restamp"] == 0
    promised = [at_once(read_promise(device.below)) for device in cluster.devices]
    epoch = cluster.control.now.epochs[cluster.sessions[0].client.epoch]
    assert sum(stored == epoch for stored in promised) >= 2
    tids = [cluster.control.now.tids[node.durable_tid] for node in cluster.control.state.nodes]
    after = Control(tids, 3, 1, promised=promised)
    after.take("Elect", 0)
    assert after.now.epochs[after.state.clients[0].epoch] > epoch


@pytest.mark.parametrize(("ticks", "lost"), [(3 * GRACE, None), (2 * GRACE + 20, 1)])
def test_late_promise_does_not_count_for_a_later_session(ticks: int, lost: int | None) -> None:
    cluster = Cluster(clients=2)
    slow = Fault(Kind.SLOW, range(PROMISE_OFFSET, PROMISE_OFFSET + 1), times=1, ticks=ticks)
    cluster.devices[2].faults.append(slow)
    cluster.sim.run(0, cluster.put(0, b"c", b"two are enough"))
    if lost is not None:
        cluster.failures.disconnected(lost)
    for c in (1, 0) if lost is None else (0,):
        with suppress(UnavailableError):
            cluster.sim.run(c, cluster.put(c, b"c", b"again"))
    cluster.sim.settle()
    state, epochs, _ = cluster.control.now
    for node, device in zip(state.nodes, cluster.devices, strict=True):
        assert epochs[node.promised] <= at_once(read_promise(device.below)), "the promise is durable"


def test_node_that_cannot_write_its_promise_has_not_promised() -> None:
    cluster = Cluster()
    cluster.devices[1].faults.append(Fault(Kind.WRITE_ERROR, times=1))
    cluster.sim.run(0, cluster.put(0, b"c", b"two are enough"))
    cluster.sim.settle()
    assert cluster.control.taken["Promise"] == 2
    assert set(cluster.failures.queue) == {1}
