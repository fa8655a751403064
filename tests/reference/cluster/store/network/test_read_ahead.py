"""After another client's write, a client reads in few round trips, and never from a stale cache."""

from collections import Counter
from contextlib import closing

import pytest

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, BusyError, Extent, ReadError
from hammer2_cluster.storage.device.queued import QueuedDevice
from hammer2_cluster.store.network import messages
from hammer2_cluster.store.network.remote import RemoteNode
from tests.support.network_kit import GatedDevice, Network
from tests.support.sim_kit import devices_with
from tests.support.simulated_link import SimulatedLink

REGION = Extent(4 * MAX_BLOCK_BYTES, MAX_BLOCK_BYTES)
NEW = b"n" * 1024


@pytest.fixture
def exchanges(monkeypatch):
    """Count the requests whose reply is awaited, by connection and type."""
    counts = Counter()
    exchange = RemoteNode._exchange  # noqa: SLF001 - each call is one round trip

    def counted(remote, question):
        counts[remote, type(question)] += 1
        return exchange(remote, question)

    monkeypatch.setattr(RemoteNode, "_exchange", counted)
    return counts


@pytest.mark.slow
@pytest.mark.parametrize("size", [100, 3000])
def test_a_get_after_another_clients_put_waits_for_few_reads(exchanges, size):
    network = Network(devices_with(3))
    (reader, _), (writer, _) = network.client(), network.client()
    with reader, writer:
        writer.put_many({f"file {number}": b"old" for number in range(50)})
        for number in range(3):
            content = bytes([number]) * size
            writer.put(f"file {number}", content)
            writer.status()  # the last node finishes the put
            exchanges.clear()
            assert reader.get(f"file {number}") == content
            assert max(count for (_, kind), count in exchanges.items() if kind is messages.Read) <= 4


def remote_of(network):
    return RemoteNode(SimulatedLink(lambda: network.nodes[0], network.chance), network.cluster_id)


def test_a_lock_that_came_with_a_new_stamp_is_not_asked_for_again(exchanges, monkeypatch):
    monkeypatch.setattr("hammer2_cluster.core.timing.IDLE_SECONDS", 3600)
    remote = remote_of(Network(devices_with(1)))
    with pytest.raises(BusyError):
        remote.lock(1, unchanged=True)
    remote.lock(1, unchanged=False)
    assert exchanges[remote, messages.Lock] == 1
    assert remote.read_many([REGION])


def test_a_lock_that_was_released_is_asked_for_again():
    remote = remote_of(Network(devices_with(1)))
    with pytest.raises(BusyError):
        remote.lock(1, unchanged=True)
    remote.unlock()
    remote.lock(1, unchanged=False)
    assert remote.read_many([REGION])


@pytest.fixture
def gate():
    return GatedDevice(devices_with(1)[0])


@pytest.fixture
def queue(gate):
    remote = remote_of(Network([gate], speed=0))
    remote.lock(1, unchanged=False)
    with closing(QueuedDevice(remote, "node")) as queue:
        yield queue


def test_a_write_ends_the_region_around_it(queue):
    queue.read_ahead([REGION]).result()
    at_once(queue.write(REGION.offset, NEW))
    assert at_once(queue.read(REGION.offset, 4096)).startswith(NEW)


def test_a_region_is_not_cached_if_a_write_was_queued_behind_it(queue, gate):
    gate.open.clear()
    request = queue.read_ahead([REGION])
    at_once(queue.write(REGION.offset, NEW))
    gate.open.set()
    request.result()
    assert at_once(queue.read(REGION.offset, 4096)).startswith(NEW)


@pytest.mark.parametrize("has_arrived", [False, True])
def test_a_region_does_not_outlast_the_cache(queue, gate, has_arrived):
    gate.open.clear()
    request = queue.read_ahead([REGION])
    if has_arrived:
        gate.open.set()
        request.result()
    queue.drop_cache()
    gate.open.set()
    request.result()
    at_once(gate.write(REGION.offset, NEW))  # as another client would
    assert at_once(queue.read(REGION.offset, len(NEW))) == NEW


def test_a_bad_sector_in_a_region_costs_no_other_block(queue, gate):
    async def read(offset, length):
        if offset <= REGION.offset < offset + length:
            raise ReadError("bad sector")
        return await gate.below.read(offset, length)

    gate.read = read
    queue.read_ahead([REGION]).result()
    assert len(at_once(queue.read(REGION.offset + 1024, 1024))) == 1024
