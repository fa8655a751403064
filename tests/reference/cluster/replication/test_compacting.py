"""A running engine compacts its nodes for a write that lacks space."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import cache

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.retry import WAIT, Cancelled, RetryPolicy
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks import compaction
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.resynchronization import resync_worker
from hammer2_cluster.replication.session import turn_taking
from hammer2_cluster.replication.session.session_context import RECOVERIES
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.file_data import is_fragmented
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_cluster.store.service import Service
from tests.support.sim_kit import read_all
from tests.support.store_kit import make, memory, problems
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

MIB = 1 << 20
FILES = {f"f{n}": bytes([n]) * (32 << 10) for n in range(22)}
KEPT = {name: content for name, content in FILES.items() if content[0] % 2}
PHOTO = b"p" * (320 << 10)
PATIENT = 10_000


def opened(devices):
    return h2.Cluster(Connection(Devices(devices)))


@cache
def _images(nodes):
    devices = memory(nodes, MIB)
    make(devices)
    with opened(devices) as cluster:
        cluster.put_many(FILES)
        for name in sorted(FILES.keys() - KEPT.keys()):
            cluster.remove(name)
    return [bytes(device.content) for device in devices]


def fragmented(nodes):
    """Return the devices of a full store from which every second file was removed."""
    devices = [MemoryDevice(MIB, image) for image in _images(nodes)]
    assert all(is_fragmented(at_once(open_volume(device))) for device in devices)
    return devices


def put(engine, c, name, content, patience=None):
    engine.write(c, lambda: engine.clients[c].filesystem.put(name, [content], len(content)), patience)


def get(engine, c, name):
    return engine.read(c, lambda: read_all(engine.clients[c].filesystem, name))


def require_files(devices, files):
    with opened(devices) as cluster:
        assert {name: cluster.get(name) for name in cluster.names()} == files
    assert not problems(devices)


@pytest.fixture
def gate(monkeypatch):
    """Let every compaction go on without an end until the event is set."""
    event = threading.Event()

    async def long_compaction(mount, poll):
        while not event.wait(0.001):
            poll()
        await compaction.compact(mount, poll)

    monkeypatch.setattr(resync_worker, "compact", long_compaction)
    yield event
    event.set()


@pytest.mark.parametrize("nodes", [1, 3])
def test_running_service_compacts_for_a_large_file(nodes):
    devices = fragmented(nodes)
    with closing(Service(devices, grace=PATIENT)) as service:
        put(service, 0, b"photo", PHOTO)
        assert service.wait_for_nodes(60) == []
    require_files(devices, KEPT | {"photo": PHOTO})


def test_change_that_has_begun_is_discarded_and_made_again():
    devices = fragmented(3)
    with closing(Service(devices, grace=PATIENT)) as service:
        filesystem = service.clients[0].filesystem

        async def change():
            await filesystem.rename(b"f1", b"first")
            await filesystem.put(b"photo", [PHOTO], len(PHOTO))

        service.write(0, change)
        assert service.wait_for_nodes(60) == []
    others = {name: content for name, content in KEPT.items() if name != "f1"}
    require_files(devices, others | {"first": KEPT["f1"], "photo": PHOTO})


def test_file_that_never_fits_is_tried_twice_and_then_once():
    attempts = []
    with closing(Engine(Inline(3), fragmented(3))) as engine:

        async def change():
            attempts.append(None)
            await engine.clients[0].filesystem.put(b"huge", [bytes(MIB)], MIB)

        for expected in (2, 3):
            with pytest.raises(h2.NoSpaceError):
                engine.write(0, change)
            assert len(attempts) == expected


def test_slow_compaction_is_not_given_up():
    grace = 20
    with closing(Engine(Inline(1), fragmented(1), grace=grace)) as engine:
        engine.devices[0].faults.append(Fault(Kind.SLOW, ticks=grace // 2))
        began = engine.runner.now
        assert engine.compact(0, WAIT)
        assert engine.runner.now - began > 2 * RECOVERIES * grace
        assert not is_fragmented(engine.chains.volumes[0])


@pytest.mark.parametrize("kind", [Kind.HANG, Kind.WRITE_ERROR])
def test_write_goes_on_without_a_node_that_fails_in_its_compaction(kind, monkeypatch):
    devices = fragmented(3)
    with closing(Engine(Inline(3), devices)) as engine:
        take_out = engine.failures.take_out_for_compaction

        def take_out_and_fail(node):
            take_out(node)
            if node == 2:
                engine.devices[node].faults.append(Fault(kind, after=10))

        monkeypatch.setattr(engine.failures, "take_out_for_compaction", take_out_and_fail)
        put(engine, 0, b"photo", PHOTO, WAIT._replace(again=False))
        assert [*map(engine.is_in_sync, range(3))] == [True, True, False]
    with opened(devices) as cluster:
        cluster.resync()
    require_files(devices, KEPT | {"photo": PHOTO})


def test_other_clients_wait_beyond_their_grace_period(gate, monkeypatch):
    devices = fragmented(3)
    with ThreadPoolExecutor() as pool, closing(Service(devices, clients=3, grace=PATIENT)) as service:
        large = pool.submit(put, service, 0, b"photo", PHOTO)
        wait_until(lambda: len(service.failures.compacting) == 3)
        monkeypatch.setattr(turn_taking, "_grace_period", lambda *_: 1)
        small = pool.submit(put, service, 1, b"note", b"n")
        read = pool.submit(get, service, 2, b"f1")
        wait_until(lambda: len(service.control.queue.turns) == 3)
        began = service.threads.clock()
        wait_until(lambda: service.threads.clock() > began + 30)
        has_waited = service.control.queue.first == 0 and not (small.done() or read.done())
        monkeypatch.setattr(turn_taking, "_grace_period", lambda *_: PATIENT)
        began = service.threads.clock()
        wait_until(lambda: service.threads.clock() > began + 5)
        gate.set()
        assert has_waited
        assert (large.result(), small.result(), read.result()) == (None, None, KEPT["f1"])
        assert service.wait_for_nodes(60) == []
    require_files(devices, KEPT | {"photo": PHOTO, "note": b"n"})


def test_cancellation_ends_the_compaction(gate):
    devices = fragmented(3)
    with ThreadPoolExecutor() as pool, closing(Service(devices, grace=PATIENT)) as service:
        large = pool.submit(put, service, 0, b"photo", PHOTO)
        wait_until(lambda: all(service.failures.compaction_steps))
        service.threads.cancel(0)
        with pytest.raises(Cancelled):
            large.result()
        put(service, 0, b"note", b"n")
        assert service.wait_for_nodes(60) == []
        assert not gate.is_set()
    require_files(devices, KEPT | {"note": b"n"})


def test_deadline_ends_the_compaction():
    devices = fragmented(1)
    with closing(Engine(Inline(1), devices)) as engine:
        engine.devices[0].faults.append(Fault(Kind.SLOW, ticks=10))
        with pytest.raises(h2.TimedOutError, match="while compacting"):
            engine.compact(0, RetryPolicy(again=False, ticks=200))
        engine.devices[0].faults.clear()
        assert get(engine, 0, b"f1") == KEPT["f1"]
        assert is_fragmented(engine.chains.volumes[0])
    require_files(devices, KEPT)
