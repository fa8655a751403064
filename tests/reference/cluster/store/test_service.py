"""A service on real threads, with injected failures."""

import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, cast

import pytest
from hypothesis import settings

from hammer2_cluster.core.errors import FilesystemError, UnavailableError
from hammer2_cluster.core.retry import FAIL, WAIT, Cancelled, RetryPolicy, fail_after
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.resynchronization import reclaim
from hammer2_cluster.replication.resynchronization.resync import Resync
from hammer2_cluster.replication.session.session_context import RECOVERIES
from hammer2_cluster.replication.session.sessions import LOST
from hammer2_cluster.replication.state.control import STEPS
from hammer2_cluster.runners.threaded import TICK_SECONDS
from hammer2_cluster.storage.device.device import Device, WriteError
from hammer2_cluster.storage.device.faults import FOR_EVER, Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.pfs import Root
from hammer2_cluster.storage.tree.promises import write_promise
from hammer2_cluster.storage.tree.volume_header import generations
from hammer2_cluster.storage.tree.write_digest import NOTHING, SPOILED, Journal
from hammer2_cluster.store.service import Service
from hammer2_models.replication.protocol.state import Phase, Setup, State
from hammer2_spec.vocabulary import PfsType
from tests.support.clock_kit import CLOCK
from tests.support.sim_kit import FILES, devices_with
from tests.support.store_kit import Ids, commit, flush_half_way, mounted, reopen, storing, tree_of
from tests.support.stress import StressTest, nothing, read_all
from tests.support.waiting import DEADLINE_SECONDS, wait_until

NIGHTLY = settings.get_current_profile_name() == "nightly"
GRACE = 1000
"""Ten seconds, so that a busy machine gets no healthy node evicted."""
SHORT_GRACE = 50
"""For tests that wait for a timeout or a retry."""
BIG = b"0123456789" * 9000


def new_devices(masters: int = 3, slaves: int = 0) -> list[Device]:
    devices: list[Device] = [MemoryDevice(1 << 21) for _ in range(masters + slaves)]
    Store.make(devices, [PfsType.MASTER] * masters + [PfsType.SLAVE] * slaves, Ids())
    return devices


@contextmanager
def serving(devices: list[Device], grace: int = GRACE, **faults: Fault) -> Iterator[Service]:
    """Run a service on these devices. The keywords n0, n1, ... inject a fault into that node."""
    struck = [[faults[f"n{n}"]] if f"n{n}" in faults else [] for n in range(len(devices))]
    service = Service(devices, clients=2, grace=grace, faults=struck)
    yield service
    service.close()


def device_of(service: Service, n: int) -> FaultyDevice:
    return cast("FaultyDevice", service.devices[n])


def put(service: Service, name: bytes, data: bytes, c: int = 0) -> None:
    service.write(c, lambda: service.clients[c].filesystem.put(name, [data], len(data)))


def get(service: Service, name: bytes, c: int = 0) -> bytes:
    return service.read(c, lambda: read_all(service.clients[c].filesystem, name))


@pytest.mark.long
@pytest.mark.claims("C02", "C05", "C07", "C85", "C97")
@pytest.mark.timeout(1200)
def test_stress_run_ends_with_equal_nodes_and_all_acknowledged_writes(tmp_path: Path, run_seed: str) -> None:
    stress = StressTest(tmp_path, 120 if NIGHTLY else 30, int(run_seed))
    stress.run()
    assert stress.has_done_enough()


def test_client_reads_the_writes_of_another_client() -> None:
    with serving(new_devices()) as service:
        put(service, b"c", BIG)
        assert get(service, b"c", 1) == BIG
        put(service, b"c", b"other", 1)
        assert get(service, b"c") == b"other"
        assert service.wait_for_nodes(20) == []


@pytest.mark.claims("C31", "C32")
def test_client_goes_on_reading_through_one_node_when_the_quorum_is_lost() -> None:
    with serving(new_devices(3, 1)) as service:
        put(service, b"c", BIG)
        assert service.wait_for_nodes(20) == []
        with service.as_of(0, prefer=3) as view:
            for n in (0, 1):
                service.failures.disconnected(n)
            assert service.run(0, lambda: read_all(view, b"c")) == BIG
            with pytest.raises(UnavailableError):
                get(service, b"c")
            with pytest.raises(UnavailableError):
                service.run(0, lambda: view.remove(b"c"))
            service.failures.disconnected(3)
            with pytest.raises(UnavailableError):
                service.run(0, lambda: read_all(view, b"c"))


@pytest.mark.claims("C90", "C92")
def test_slave_is_written_only_by_resync() -> None:
    with serving(new_devices(3, 1)) as service:
        put(service, b"c", BIG)
        put(service, b"d", BIG)
        assert service.wait_for_nodes(20) == []
        assert service.control.taken["SyncFinish"] >= 1
        assert service.watchers[3].progress.copied
        volumes = service.chains.volumes
    assert len({tree_of(volume) for volume in volumes if volume is not None}) == 1


@pytest.mark.claims("C02", "C90", "C93")
@pytest.mark.parametrize(("kind", "why"), [(Kind.HANG, "does not answer"), (Kind.READ_ERROR, "cannot be read")])
def test_node_that_cannot_be_opened_is_excluded_and_rejoins_later(kind: Kind, why: str) -> None:
    with serving(new_devices(), SHORT_GRACE, n1=Fault(kind)) as service:
        assert why in service.trouble[1]
        put(service, b"c", BIG)
        assert get(service, b"c") == BIG
        assert not service.is_in_sync(1)
        assert why in service.why(1)
        device = service.devices[1]
        assert device is not None
        device.faults.clear()
        service.failures.returned(1)
        assert service.wait_for_nodes(20) == []
        volumes = service.chains.volumes
    assert len({tree_of(volume) for volume in volumes if volume is not None}) == 1


def test_flush_confirmed_by_one_node_is_completed_on_all_at_startup() -> None:
    devices = new_devices()
    store = Store.open(devices, Ids())
    filesystem = mounted(store)
    store.run(filesystem.put(b"c", [BIG], len(BIG)))
    roots = flush_half_way(store, filesystem)
    at_once(store.chains.confirm(roots[0]))
    with serving(devices) as service:
        tids = {service.control.now.tids[node.durable_tid] for node in service.control.state.nodes}
        assert tids == {filesystem.tid + 1}
        service.failures.disconnected(0)
        assert get(service, b"c") == BIG


@pytest.mark.claims("C90", "C97")
def test_write_held_only_by_a_late_mounted_node_is_not_lost() -> None:
    devices = new_devices()
    commit([devices[0], devices[1], None], storing({b"c": BIG}))  # acknowledged by nodes 0 and 1
    with serving(devices, SHORT_GRACE, n1=Fault(Kind.HANG)) as service:
        device = service.devices[1]
        assert device is not None
        device.faults.clear()
        service.failures.returned(1)
        wait_until(lambda: service.failures.is_mounted(1))
        service.failures.disconnected(0)
        put(service, b"d", BIG)
        assert get(service, b"c") == BIG, "node 2 never had this file"


@pytest.mark.claims("C02", "C06", "C85")
def test_node_that_hangs_during_a_write_affects_only_itself() -> None:
    with serving(new_devices(), SHORT_GRACE) as service:
        put(service, b"c", BIG)
        device = service.devices[2]
        assert device is not None
        device.faults.append(Fault(Kind.HANG, times=1))
        put(service, b"d", BIG)
        put(service, b"e", BIG)
        assert service.failures.causes.get(2, Cause.STALL) is Cause.STALL
        assert service.wait_for_nodes(20) == [], "the remount discards the hung call"
        assert get(service, b"e") == BIG


@pytest.mark.claims("C82", "C93")
def test_full_node_waits_for_space_and_is_brought_into_sync_when_there_is_some() -> None:
    with serving(new_devices()) as service:
        put(service, b"c", BIG)
        device = service.devices[2]
        assert device is not None
        device.faults.append(Fault(Kind.FULL))
        put(service, b"d", BIG)
        wait_until(lambda: service.watchers[2].has_given_up)
        assert "full" in service.watchers[2].trouble
        assert not service.is_in_sync(2)
        device.faults.clear()
        put(service, b"e", BIG)
        assert service.wait_for_nodes(20) == []
        assert get(service, b"d", 1) == BIG


@pytest.mark.claims("C90")
def test_evicted_node_is_retried_while_the_service_is_idle() -> None:
    service = Service(new_devices(), grace=SHORT_GRACE)
    put(service, b"c", BIG)
    device = service.devices[1]
    assert device is not None
    device.connected = False
    service.failures.disconnected(1, Cause.STALL)
    wait_until(lambda: service.watchers[1].has_given_up)
    assert "disconnected" in service.why(1)
    device.connected = True
    assert service.wait_for_nodes(20) == []
    service.close()


def test_single_node_that_failed_once_is_in_sync_when_it_is_written_again() -> None:
    with serving(new_devices(1)) as service:
        put(service, b"c", BIG)
        device = service.devices[0]
        assert device is not None
        device.connected = False
        with pytest.raises(UnavailableError):
            get(service, b"nothing")
        device.connected = True
        put(service, b"c", BIG)
        assert service.wait_for_nodes(20) == []


def test_as_of_read_works_before_the_first_write_of_a_service() -> None:
    devices = new_devices()
    with serving(devices) as service:
        put(service, b"c", BIG)
    with serving(devices) as service, service.as_of(0) as view:
        assert service.run(0, lambda: read_all(view, b"c")) == BIG


@pytest.mark.slow
def test_hung_node_and_disconnected_node_do_not_block_a_client_forever() -> None:
    service = Service(new_devices(), grace=SHORT_GRACE)
    put(service, b"c", BIG)
    assert service.wait_for_nodes(20) == []
    hung = service.devices[0]
    assert hung is not None
    hung.faults.append(Fault(Kind.HANG))
    service.failures.disconnected(1)
    with pytest.raises(LOST):  # unknown outcome if all reads came from the cache
        service.write(0, lambda: service.clients[0].filesystem.put(b"d", [BIG], len(BIG)), FAIL)
    hung.faults.clear()
    service.failures.returned(1)
    put(service, b"d", BIG)
    assert service.wait_for_nodes(20) == []
    service.close()


@pytest.mark.long
def test_slow_large_flush_evicts_no_node() -> None:
    devices: list[Device] = [MemoryDevice(1 << 24) for _ in range(3)]
    Store.make(devices, [PfsType.MASTER] * 3, Ids())
    service = Service(devices, grace=SHORT_GRACE)
    put(service, b"c", b"little")
    for device in service.devices:
        assert device is not None
        device.faults.append(Fault(Kind.SLOW, ticks=3))
    service.write(0, lambda: service.clients[0].filesystem.put(b"d", [bytes(6 << 20)], 6 << 20), FAIL)
    assert service.control.taken["Disconnect"] == 0
    service.close()


def test_nodes_that_are_in_sync_have_the_last_version_on_their_media() -> None:
    devices = new_devices()
    with serving(devices) as service:
        slow = service.devices[2]
        assert slow is not None
        slow.faults.append(Fault(Kind.SLOW, ticks=2))
        put(service, b"c", b"little")
        assert service.wait_for_nodes(20) == []
    assert len({at_once(generations(device)).newest.mirror_tid for device in devices}) == 1


def test_unformatted_medium_does_not_vote_and_is_not_filled() -> None:
    """A replacement has to be requested with `store replace`."""
    devices = new_devices()
    blank = devices[1] = MemoryDevice(1 << 21)
    with serving(devices) as service:
        put(service, b"c", BIG)
        service.failures.returned(1)
        wait_until(lambda: service.watchers[1].has_given_up)
        put(service, b"d", BIG)
        assert get(service, b"c", 1) == BIG
        assert not service.is_in_sync(1)
        assert service.control.taken["Promise"] == 2
    assert not any(blank.content)


@pytest.mark.claims("C05", "C33")
def test_client_fails_without_a_quorum_and_resumes_with_one() -> None:
    with serving(new_devices()) as service:
        put(service, b"c", BIG)
        for n in (0, 1):
            service.failures.disconnected(n)
        with pytest.raises(UnavailableError):
            service.write(0, nothing, FAIL)
        with pytest.raises(UnavailableError):
            service.run(1, lambda: read_all(service.clients[1].filesystem, b"c"), FAIL)
        service.failures.returned(0)
        put(service, b"d", BIG)
        assert get(service, b"c", 1) == BIG


def test_concurrent_control_actions_are_not_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(new_devices()) as service:
        put(service, b"c", BIG)
        assert service.wait_for_nodes(20) == []
        begun, other_came = threading.Event(), threading.Event()
        step = STEPS["Disconnect"]

        def slowly(setup: Setup, state: State, n: int) -> State | None:
            begun.set()
            other_came.wait(0.2)
            return step(setup, state, n)

        monkeypatch.setitem(STEPS, "Disconnect", slowly)
        one = threading.Thread(target=service.control.take, args=("Disconnect", 0))
        one.start()
        assert begun.wait(DEADLINE_SECONDS)
        service.control.take("GiveUp" if service.control.may("GiveUp", 0) else "CrashClient", 0)
        other_came.set()
        one.join(DEADLINE_SECONDS)
        assert not service.control.state.nodes[0].connected
        assert service.control.state.clients[0].phase is Phase.IDLE


def test_store_without_any_node_that_can_be_opened_is_refused() -> None:
    with pytest.raises(UnavailableError, match="all nodes: not there"):
        Service([None, None], grace=SHORT_GRACE)


@pytest.mark.claims("C05")
def test_idle_client_can_write_after_nodes_reconnect() -> None:
    with serving(new_devices()) as service:
        for c in (0, 1):
            put(service, b"c", BIG, c)
        for n in (0, 1):
            service.failures.disconnected(n)
            service.failures.returned(n)
        service.write(1, nothing, fail_after(3000))
        assert service.wait_for_nodes(20) == []
        put(service, b"d", BIG, 0)
        assert get(service, b"d", 1) == BIG


@pytest.mark.slow
@pytest.mark.claims("C05", "C85")
def test_continuous_writers_take_turns_without_failing() -> None:
    with serving(new_devices()) as service:
        written, is_over = [0, 0, 0, 0], threading.Event()

        def work(thread: int) -> None:
            while not is_over.is_set():
                put(service, b"%d" % thread, b"%d" % written[thread], thread % 2)
                written[thread] += 1

        threads = [threading.Thread(target=work, args=(n,)) for n in range(4)]  # two for each client
        for thread in threads:
            thread.start()
        CLOCK.sleep(2)
        wait_until(lambda: min(written) > 0)
        is_over.set()
        for thread in threads:
            thread.join(DEADLINE_SECONDS)
        assert min(written) > 0
        for n, count in enumerate(written):
            assert get(service, b"%d" % n) == b"%d" % (count - 1), "no writer ended early"


@pytest.mark.slow
def test_node_that_times_out_at_the_end_of_its_mount_is_excluded(
    monkeypatch,
) -> None:
    monkeypatch.setattr("hammer2_cluster.storage.device.queued.CACHE_BYTES", 0)  # so that every read can be slow
    devices = new_devices()
    with serving(devices) as service:
        assert service.clients[0].root.array[2].chain is not None
        reads = device_of(service, 2).count.reads
    with serving(devices, SHORT_GRACE, n2=Fault(Kind.SLOW, ticks=2 * SHORT_GRACE, after=reads - 1)) as service:
        assert service.trouble[2] == "does not answer"
        assert service.clients[0].root.array[2].chain is None, "otherwise it would be mounted twice"


@pytest.mark.slow
@pytest.mark.parametrize("is_there", [True, False])
def test_promises_persist_across_services(is_there: bool) -> None:
    devices = new_devices()
    at_once(write_promise(devices[1], 7))
    with serving(devices, n1=Fault(Kind.READ_ERROR, times=0 if is_there else FOR_EVER)) as service:
        if not is_there:
            device_of(service, 1).faults.clear()
            service.failures.returned(1)
        behind = [1]
        while behind:  # retry until a session's epoch exceeds this node's promise
            put(service, b"c", BIG)
            behind = service.wait_for_nodes(1)
        state, epochs, _ = service.control.now
        assert epochs[state.clients[0].epoch] > 7


def test_chain_failure_spoils_only_that_clients_digest() -> None:
    with serving(new_devices()) as service:
        journals = [cast("Journal", client.on.chains) for client in service.clients]
        service.failures.chain_failed(0, service.failures.root(1))
        assert [journal.digest(1) for journal in journals] == [SPOILED, NOTHING]


def test_abandoned_listing_or_read_leaves_no_locks() -> None:
    with serving(new_devices()) as service:
        put(service, b"c", BIG)
        put(service, b"d", BIG)
        filesystem = service.clients[0].filesystem

        async def first(pieces: AsyncIterator[Any]) -> None:
            async for _ in pieces:
                return

        service.read(0, lambda: first(filesystem.names()))
        service.read(0, lambda: first(filesystem.read(b"c")))
        service.write(0, lambda: first(filesystem.names()))
        service.write(1, lambda: service.clients[1].filesystem.remove(b"c"), FAIL)
        assert not service.failures.causes


@pytest.mark.slow
def test_snapshot_is_a_write_of_the_service() -> None:
    with serving(devices := new_devices()) as service:
        files = service.clients[0].filesystem
        for label in (b"kept", b"deleted"):
            service.write(0, partial(files.snapshot, label))
        service.write(0, partial(files.remove_snapshot, b"deleted"))
        with pytest.raises(FilesystemError, match="flushes each write by itself"):
            service.write(0, files.flush)
        put(service, b"c", BIG)
    assert reopen(devices).snapshots() == [b"kept"]


def test_read_that_outlasts_its_timeout_does_not_blame_the_quorum() -> None:
    with serving(new_devices()) as service:

        async def list_for_ever():
            while True:
                async for _ in service.clients[0].filesystem.names():
                    pass

        with pytest.raises(TimeoutError, match=r"timed out after 0\.05 s"):
            service.read(0, list_for_ever, RetryPolicy(again=False, ticks=5))


def test_service_that_is_closed_writes_nothing_more() -> None:
    devices = new_devices()
    with serving(devices) as service:
        put(service, b"c", BIG)
    for n in range(3):
        with pytest.raises(WriteError):
            at_once(device_of(service, n).write(0, bytes(1024)))


@pytest.mark.long
def test_pass_that_times_out_while_starting_pins_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(new_devices(), SHORT_GRACE) as service:
        put(service, b"c", BIG)
        assert service.wait_for_nodes(20) == []
        pause = (RECOVERIES + 2) * SHORT_GRACE * TICK_SECONDS  # longer than a pass waits for its source
        attempt, moments, resumed = service.control.attempt, iter([pause]), threading.Event()

        def slowly(action: str, *indices: int, **when: Callable[[], bool]) -> bool:
            done = attempt(action, *indices, **when)
            if action == "SyncBegin" and (seconds := next(moments, 0)):
                CLOCK.sleep(seconds)
                resumed.set()
            return done

        monkeypatch.setattr(service.control, "attempt", slowly)
        service.failures.disconnected(2)
        put(service, b"d", BIG)
        service.failures.returned(2)
        assert service.wait_for_nodes(20) == []
        assert resumed.wait(DEADLINE_SECONDS)
        wait_until(lambda: all(watcher.is_idle for watcher in service.watchers))
        wait_until(lambda: not any(node.owes for node in service.threads.nodes))
        assert not any(volume.pins for volume in service.chains.volumes if volume is not None)


def test_failed_reclaim_lets_the_next_node_proceed(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(new_devices()) as service:
        put(service, b"c", BIG)
        assert service.wait_for_nodes(20) == []
        moments = iter([0.3])

        async def snapshots_on(*_: object) -> list[Root]:
            if pause := next(moments, 0):
                CLOCK.sleep(pause)  # blocks this node's thread while the other one starts to wait
                raise UnavailableError("its super-root cannot be read")
            return []

        monkeypatch.setattr(reclaim, "snapshots_on", snapshots_on)
        ended: list[int] = []

        async def make_room(resync: Resync) -> None:
            for _ in range(2):  # as the synchronization thread does
                with suppress(UnavailableError):
                    await resync.reclaimer.free_space()
            ended.append(resync.target)

        threads = []
        for n in (1, 2):
            on = service.threads.client(f"room on node {n}", service.chains)
            pmp = service.clients[0].filesystem.pmp
            resync = Resync(on, n, pmp, service.chains, service.control, service.failures, 200)
            threads.append(service.threads.serve(f"room on node {n}", make_room(resync)))
            CLOCK.sleep(0.1)
        for thread in threads:
            thread.join(DEADLINE_SECONDS)
        assert sorted(ended) == [1, 2]


def test_closing_a_service_cancels_waiters_and_ends_its_threads() -> None:
    before = threading.active_count()
    with serving(new_devices()) as service:
        put(service, b"c", BIG)
        for n in range(3):
            service.failures.disconnected(n)
        ended: list[BaseException] = []

        def work() -> None:
            try:
                service.write(0, nothing, WAIT)
            except Cancelled as error:
                ended.append(error)

        thread = threading.Thread(target=work)
        thread.start()
        wait_until(lambda: 0 in service.threads._waits)  # noqa: SLF001 - the only sign that the client waits
    thread.join(DEADLINE_SECONDS)
    assert len(ended) == 1
    wait_until(lambda: threading.active_count() <= before)


def test_negative_size_is_refused_and_the_file_is_unchanged() -> None:
    with serving(new_devices(), grace=200) as service:
        put(service, b"a", b"old")
        with pytest.raises(ValueError, match="0 bytes or more, not -1"):
            service.write(0, lambda: service.clients[0].filesystem.put(b"a", [], -1))
        assert get(service, b"a") == b"old"


def test_a_waiting_reader_goes_on_after_read_errors_on_most_masters() -> None:
    with closing(Service(devices_with(3), grace=GRACE)) as service:
        for node in (1, 2):
            service.devices[node].faults.append(Fault(Kind.READ_ERROR, times=1))
        files = service.clients[0].filesystem
        assert service.read(0, lambda: files.size_of(b"a"), fail_after(3000)) == len(FILES[b"a"])
