"""Two clients of the store, of which the first stops at a chosen event until the second has preempted it."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import cache, partial
from itertools import count
from typing import Any, NamedTuple

from hammer2_cluster.core.errors import NotFoundError, UnavailableError
from hammer2_cluster.core.retry import FAIL, WAIT
from hammer2_cluster.replication.session.sessions import LOST, Unwritten
from hammer2_cluster.runners.simulated import Event, Pick, Stuck, first
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.tree.chains import dirhash
from tests.support.cluster_kit import GRACE, Cluster, equal_nodes
from tests.support.sim_kit import read_all
from tests.support.store_kit import commit, make, memory, snapshotting

Files = dict[bytes, bytes]
NAMES = sorted((b"file %d" % number for number in range(20)), key=dirhash)
FEW = tuple(NAMES[number] for number in (2, 3, 4, 6, 7, 12))
"""They fit into the inode of a node that has never had the others."""
MASTERS = 3
LONGEST_RUN = 200 * GRACE
"""In ticks. Clients that wait for each other's locks wake periodically, so a deadlock shows only as this much time."""


class Call(NamedTuple):
    """A call of a filesystem, and the same call on a dictionary."""

    writes: bool
    on_the_store: Callable[[Filesystem], Awaitable[Any]]
    on_a_dictionary: Callable[[Files], Any]


async def _scan(filesystem: Filesystem) -> list[bytes]:
    return sorted([entry.name async for entry in filesystem.names()])


async def _get(name: bytes, filesystem: Filesystem) -> bytes | None:
    with suppress(NotFoundError):
        return await read_all(filesystem, name)
    return None


async def _read_every_file(filesystem: Filesystem) -> Files:
    return {name: await read_all(filesystem, name) for name in await _scan(filesystem)}


def _delete(name: bytes, files: Files) -> None:
    del files[name]


SCAN = Call(False, _scan, sorted)
EVERY_FILE = Call(False, _read_every_file, dict)
SNAPSHOT = Call(True, lambda filesystem: filesystem.snapshot(b"now"), lambda _: None)


def get(name: bytes) -> Call:
    return Call(False, partial(_get, name), lambda files: files.get(name))


def create(name: bytes) -> Call:
    return Call(True, lambda filesystem: filesystem.put(name, [b"new"], 3), lambda files: files.update({name: b"new"}))


def delete(name: bytes) -> Call:
    return Call(True, lambda filesystem: filesystem.remove(name), partial(_delete, name))


def rename(old: bytes, new: bytes) -> Call:
    return Call(True, lambda filesystem: filesystem.rename(old, new), lambda files: files.update({new: files.pop(old)}))


class Case(NamedTuple):
    """A pair of calls, and everything else that is fixed while the point of preemption varies."""

    stopped: Call
    other: Call
    names: tuple[bytes, ...] = FEW
    resynced: int | None = None
    """A node that a resync has filled. Its indirect blocks differ from those of the others."""
    lost: int | None = None
    """A node that is disconnected, so that each call needs both others."""
    snapshots: int = 0
    pick: Pick = first
    unreadable: tuple[int, ...] = ()
    """The nodes on which one read fails, shortly before the preemption."""

    @property
    def may_lose_the_quorum(self) -> bool:
        return len({*self.unreadable, self.lost} - {None}) > MASTERS // 2


def last(events: Sequence[Event]) -> Event:
    """Let answers overtake steps, so that the first node is late."""
    return events[-1]


def _copies_of(images: Sequence[bytes]) -> list[MemoryDevice]:
    return [MemoryDevice(len(image), bytearray(image)) for image in images]


@cache
def images_with(names: tuple[bytes, ...], resynced: int | None, snapshots: int) -> list[bytes]:
    """The directory has had all names. A resync copies only the remaining ones, and so builds other tables."""
    devices = memory(MASTERS, 1 << 20)
    make(devices, radixes=[10] * MASTERS)
    commit(devices, *(snapshotting(b"snapshot %d" % number) for number in range(snapshots)))
    cluster = Cluster(MASTERS, memories=devices, watched=True)

    async def fill() -> None:
        for name in NAMES:
            await cluster.filesystems[0].put(name, [name], len(name))
        for name in sorted({*NAMES} - {*names}):
            await cluster.filesystems[0].remove(name)

    if resynced is not None:
        cluster.failures.disconnected(resynced)
    cluster.sim.run(0, cluster.sessions[0].write(fill))
    if resynced is not None:
        cluster.failures.returned(resynced)
    assert equal_nodes(cluster, tuple(range(MASTERS)))
    cluster.sim.close()
    return [bytes(device.content) for device in devices]


class Run:
    """One schedule of a case."""

    def __init__(self, case: Case) -> None:
        self.case = case
        images = images_with(case.names, case.resynced, case.snapshots)
        self.cluster = Cluster(MASTERS, clients=2, memories=_copies_of(images), watched=True)
        self.sim = self.cluster.sim
        if case.lost is not None:
            self.cluster.failures.disconnected(case.lost)
        self.sim.settle()
        self.has_overlapped = False
        """Whether the first client held a lock when it was preempted."""

    def start(self, client: int, call: Call) -> None:
        session = self.cluster.sessions[client]
        work = partial(call.on_the_store, self.cluster.filesystems[client])
        attempt = session.writing(work) if call.writes else partial(session.read, work)
        patience = FAIL if self.case.may_lose_the_quorum else WAIT
        self.sim.start(client, self.cluster.ons[client].perform(attempt, LOST, patience))

    def step(self) -> None:
        if self.sim.now > LONGEST_RUN:
            raise Stuck(self.sim.describe_waits())
        self.sim.happen(self.case.pick)

    def finish(self, *clients: int) -> None:
        while not all(map(self.sim.has_ended, clients)):
            self.step()

    def preempt_after(self, events: int) -> bool:
        """Run both calls to their ends. Return False if the first one ends within so many events."""
        self.start(0, self.case.stopped)
        for left in range(events, 0, -1):
            if left == min(events, 2 * MASTERS):  # a step and an answer for each node
                for node in self.case.unreadable:
                    self.cluster.devices[node].faults.append(Fault(Kind.READ_ERROR, times=1))
            self.step()
            if self.sim.has_ended(0):
                return False
        self.sim.paused.add(0)
        self.start(1, self.case.other)
        while self.cluster.control.queue.first == 0:
            self.step()
        self.has_overlapped = bool(self.cluster.locked())
        while not self.sim.has_ended(1) and any(event.what != "tick" for event in self.sim.events()):
            self.step()
        self.sim.paused.clear()
        self.finish(0, 1)
        return True

    def check(self) -> None:
        """Both results, and the files that are left, must be those of one order of the two calls."""
        calls = {0: self.case.stopped, 1: self.case.other}
        results = {}
        excuses = (Unwritten, UnavailableError) if self.case.may_lose_the_quorum else (Unwritten,)
        for client in calls:
            with suppress(*excuses):
                results[client] = self.sim.result(client)
        for device in self.cluster.devices:
            device.faults.clear()
        self.sim.settle()
        self.start(0, EVERY_FILE)
        self.finish(0)
        outcome = results, self.sim.result(0)
        # A preempted write may report that its outcome is unknown, and then need not have taken effect.
        orders = [(0, 1), (1, 0), tuple(results)]
        assert outcome in [self._serial_outcome(calls, order, results) for order in orders], f"not serial: {outcome}"
        self.sim.settle()
        assert self.cluster.locked() == []

    def _serial_outcome(self, calls: dict[int, Call], order: Sequence[int], reported: dict[int, Any]) -> object:
        files = {name: name for name in self.case.names}
        results = {client: calls[client].on_a_dictionary(files) for client in order}
        return {client: results[client] for client in reported}, files


def search(case: Case, stride: int = 1, ignored: tuple[type[Exception], ...] = ()) -> int:
    """Check the preemption after every so many events. Return in how many runs the first client then held a lock."""
    overlaps = 0
    for events in count(0, stride):
        run = Run(case)
        try:
            if not run.preempt_after(events):
                break
            run.check()
        except ignored:
            continue
        except Exception as error:
            error.add_note(f"The first client was stopped after {events} events.")
            raise
        finally:
            run.sim.close()
        overlaps += run.has_overlapped
    return overlaps
