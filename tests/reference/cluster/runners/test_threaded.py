"""The threaded runner, with a worker for each node and clients in their own threads."""

import sys
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, cast

import pytest

from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.original import life_cycle
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.runners import threaded
from hammer2_cluster.runners.node import QUEUE_LIMIT, Errand, Node
from hammer2_cluster.runners.nodes import Gone
from hammer2_cluster.runners.threaded import Threads
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.pfs import LABEL, assemble
from hammer2_spec.semantics import REPAIRED
from tests.support.sim_kit import FILES, BusyDevice, devices_with, open_on, read_all
from tests.support.store_kit import problems, tree_of
from tests.support.waiting import DEADLINE_SECONDS, wait_until

CLIENTS = 2


class Running:
    """Three nodes with threads, and two clients that have the filesystem mounted."""

    def __init__(self, limit: int) -> None:
        self.threads = Threads(3, limit=limit)
        self.disks = [BusyDevice(device) for device in devices_with(3)]
        self.devices = [FaultyDevice(disk, node) for disk, node in zip(self.disks, self.threads.nodes, strict=True)]
        self.chains = open_on(self.devices, self.threads.nodes)
        straight = Sequential(self.chains, REPAIRED)
        root, _ = straight.run(assemble(straight, self.chains, LABEL))
        self.rounds_done = [0] * CLIENTS
        self.ons = [self.threads.client(c, self.chains) for c in range(CLIENTS)]
        self.filesystems = []
        for on in self.ons:
            own = straight.run(life_cycle.copy(straight, root))
            own.pmp = replace(own.pmp, behind=set())  # as in ``Assembly``: shared marks could change during a vote
            self.filesystems.append(Filesystem(on, self.chains, LABEL, own, []))

    def load(self, c: int, rounds: int) -> None:
        """Put files and read them back."""
        for n in range(rounds):
            name, data = b"%d-%d" % (c, n % 5), b"%d" % n * 2000
            self.threads.run(c, self.filesystems[c].put(name, [data], len(data)))
            assert self.threads.run(c, read_all(self.filesystems[c], name)) == data
            self.rounds_done[c] += 1

    def load_all(self, rounds: int) -> None:
        """Run the load on all clients concurrently."""
        failed: list[BaseException] = []

        def work(c: int) -> None:
            try:
                self.load(c, rounds)
            except BaseException as error:  # noqa: BLE001 - asserted below
                failed.append(error)

        clients = [threading.Thread(target=work, args=(c,)) for c in range(CLIENTS)]
        for client in clients:
            client.start()
        for client in clients:
            client.join(120)
            assert not client.is_alive(), "a client is stuck"
        assert not failed

    def check_nodes(self, nodes: tuple[int, ...]) -> None:
        """Check that the nodes are equal and undamaged."""
        self.threads.run(0, self.filesystems[0].flush())
        wait_until(lambda: not any(self.threads.nodes[n].owes for n in nodes))  # close would drop their queued steps
        assert all(self.threads.nodes[n].connected for n in nodes)  # a disconnected node owes nothing either
        self.threads.close()
        volumes = [self.chains.volumes[n] for n in nodes]
        assert len({tree_of(volume) for volume in volumes if volume is not None}) == 1
        assert not problems([self.devices[n] for n in nodes])


def when(condition: Callable[[], object], action: Callable[[], None]) -> threading.Thread:
    """Start a thread that takes an action once the condition is true."""

    def work() -> None:
        wait_until(condition)
        action()

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


@pytest.fixture
def limit() -> int:
    """The queues have no limit, because the machine's speed decides how far a node outside the quorum falls behind."""
    return sys.maxsize


@pytest.fixture
def running(limit: int) -> Iterator[Running]:
    before = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    running = Running(limit)
    yield running
    running.threads.close()
    sys.setswitchinterval(before)


@pytest.mark.slow
@pytest.mark.claims("C07")
def test_clients_in_threads_leave_equal_nodes(running: Running) -> None:
    running.load_all(25)
    wait_until(lambda: not any(node.owes for node in running.threads.nodes))
    running.check_nodes((0, 1, 2))


@pytest.mark.claims("C07")
def test_nodes_run_a_step_concurrently_in_separate_threads(running: Running) -> None:
    on, all_there = running.ons[0], threading.Barrier(3)

    async def meet(_: int) -> int:
        all_there.wait(DEADLINE_SECONDS)
        return threading.get_ident()

    async def ask() -> set[int]:
        return {thread async for _, thread in on.ask(on.chains.kmalloc(), meet, slots=range(3), even_empty=True)}

    assert len(running.threads.run(0, ask()) - {threading.get_ident()}) == 3


@pytest.mark.slow
def test_slow_node_does_not_block_clients_and_catches_up(running: Running) -> None:
    load_is_done, slow = threading.Event(), Fault(Kind.SLOW, ticks=20, times=5)
    running.disks[1].meanwhile = lambda _call: load_is_done.wait()
    running.devices[1].faults.append(slow)
    try:
        running.load_all(10)
        assert running.threads.nodes[1].owes > 0
    finally:
        load_is_done.set()
    running.check_nodes((0, 1, 2))
    assert slow.times == 0


@pytest.mark.parametrize("limit", [QUEUE_LIMIT])  # the other two nodes are the quorum, so they keep up
@pytest.mark.claims("C02", "C80")
def test_hung_medium_affects_only_its_node(running: Running) -> None:
    running.devices[2].faults.append(Fault(Kind.HANG))
    running.load_all(5)
    assert running.threads.nodes[2].owes > 0
    running.load_all(10)  # these steps pass the limit of the node's queue
    assert not running.threads.nodes[2].connected
    running.check_nodes((0, 1))


@pytest.mark.claims("C02", "C80", "C84")
def test_disconnect_under_load_stops_no_client(running: Running) -> None:
    thread = when(lambda: all(running.rounds_done), lambda: running.threads.disconnect(0))
    running.load_all(15)
    thread.join()
    assert not running.threads.nodes[0].connected
    running.check_nodes((1, 2))


def test_concurrent_disconnects_of_a_node_are_counted_consistently(
    running: Running, monkeypatch: pytest.MonkeyPatch
) -> None:
    is_first = [True]

    def slowly(node: int, times_lost: int) -> Gone:
        if is_first and is_first.pop():
            time.sleep(0.2)  # lets the second disconnect overtake this one, unless a lock prevents it
        return Gone(node, times_lost)

    monkeypatch.setattr(threaded, "Gone", slowly)
    second = when(lambda: not is_first, lambda: running.threads.disconnect(0))
    running.threads.disconnect(0)
    second.join()
    running.threads.drain(0)
    assert not running.ons[0].has_news_of(0)


def test_wait_for_a_lost_quorum_can_be_cancelled(running: Running) -> None:
    for device in running.devices[1:]:
        device.faults.append(Fault(Kind.HANG))
    # A cancel before the operation has begun would be ignored.
    when(lambda: all(node.owes for node in running.threads.nodes[1:]), lambda: running.threads.cancel(0))
    with pytest.raises(Cancelled):
        running.threads.run(0, read_all(running.filesystems[0], b"a"))
    assert FILES[b"a"]


def test_late_cancel_does_not_affect_the_next_operation(running: Running) -> None:
    assert running.threads.run(0, read_all(running.filesystems[0], b"a")) == FILES[b"a"]
    running.threads.cancel(0)
    assert running.threads.run(0, read_all(running.filesystems[0], b"a")) == FILES[b"a"]


def test_operation_started_after_close_is_cancelled(running: Running) -> None:
    late = running.threads.client("late", cast("Any", running.chains))
    running.threads.close()
    with pytest.raises(Cancelled):
        running.threads.run("late", late.wait(lambda: False, "what never happens"))


def test_request_is_queued_at_all_nodes_under_the_mutex(running: Running, monkeypatch: pytest.MonkeyPatch) -> None:
    mutex, alone = running.threads.shared.mutex, []
    accept = Node.accept

    def watched(node: Node, errand: Errand) -> bool:
        alone.append(cast("Any", mutex).locked())
        return accept(node, errand)

    monkeypatch.setattr(Node, "accept", watched)
    assert running.threads.run(0, read_all(running.filesystems[0], b"b")) == FILES[b"b"]
    assert alone
    assert all(alone)
