"""A fault-injection stress test with nodes on files, real threads and busy clients."""

import os
import random
import threading
import traceback
from collections import Counter
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

from hammer2_cluster.core.errors import NotFoundError, UnavailableError
from hammer2_cluster.core.retry import fail_after
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.runners.threaded import TICK_SECONDS
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.fsck import Kind as ProblemKind
from hammer2_cluster.store.service import Service
from hammer2_spec.vocabulary import PfsType
from tests.support.clock_kit import CLOCK
from tests.support.store_kit import Ids, problems, reopen, tree_of
from tests.support.waiting import DEADLINE_SECONDS, wait_until

MASTERS, SLAVES, CLIENTS = 3, 1, 2
NODES = MASTERS + SLAVES
GRACE = 30
TIMEOUT_SECONDS = 10.0
STUCK_SECONDS = 30.0
"""An operation that exceeds its timeout by this much is stuck."""
REST_SECONDS = 0.03
"""The pause between operations, which limits CPU load."""
MORE_MEMORY = 48 << 20
TRANSIENT = (Kind.WRITE_ERROR, Kind.READ_ERROR, Kind.FULL, Kind.HANG, Kind.SLOW)


def memory_in_use() -> int:
    """Return this process's resident memory in bytes."""
    return int(Path("/proc/self/statm").read_text(encoding="ascii").split()[1]) * os.sysconf("SC_PAGE_SIZE")


class StressTest:
    """One stress run. The seed determines the events, and the OS scheduler their timing."""

    def __init__(self, directory: Path, seconds: float, seed: int) -> None:
        self.seed, self.seconds = seed, seconds
        ids = Ids()
        images: list[Device] = [FileDevice.make(directory / f"{n}.img", 8 << 20) for n in range(NODES)]
        self.images = images
        Store.make(images, [PfsType.MASTER] * MASTERS + [PfsType.SLAVE] * SLAVES, ids)
        self.service = Service(images, clients=CLIENTS, grace=GRACE)
        self.may_be: dict[bytes, set[bytes | None]] = {}
        """Each file's possible contents: the acknowledged one, and later writes with unknown outcomes."""
        self.done: Counter[str] = Counter()
        self.longest = 0.0
        self.wrong: list[str] = []
        self.is_over = threading.Event()

    # ---- clients

    def work(self, c: int) -> None:
        chance = random.Random(f"{self.seed}, client {c}")
        count = 0
        while not self.is_over.is_set():
            count += 1
            name = b"%d of client %d" % (chance.randrange(6), c)
            data = (b"%d." % count * 70000)[: chance.choice([5, 700, 70000])]
            started = CLOCK.monotonic()
            try:
                getattr(self, chance.choice(["put", "put", "get", "remove"]))(c, name, data)
            except (AssertionError, Exception) as error:  # noqa: BLE001 - asserted at the end of the run
                self.wrong.append(f"client {c}: {''.join(traceback.format_exception(error))}")
                return
            self.longest = max(self.longest, CLOCK.monotonic() - started)
            self.is_over.wait(REST_SECONDS)

    def put(self, c: int, name: bytes, data: bytes) -> None:
        filesystem = self.service.clients[c].filesystem
        self.change(c, name, data, lambda: filesystem.put(name, [data], len(data)))

    def remove(self, c: int, name: bytes, _: bytes) -> None:
        filesystem = self.service.clients[c].filesystem
        try:
            self.change(c, name, None, lambda: filesystem.remove(name))
        except NotFoundError:
            self.found(name, None)

    def change(self, c: int, name: bytes, content: bytes | None, how: Callable[[], Coroutine[Any, Any, None]]) -> None:
        before = self.may_be.get(name, {None})
        self.may_be[name] = {*before, content}
        try:
            self.service.write(c, how, fail_after(int(TIMEOUT_SECONDS / TICK_SECONDS)))
        except Unwritten:
            self.done["unwritten"] += 1
        except UnavailableError:
            self.done["unavailable"] += 1
        except NotFoundError:
            self.may_be[name] = before
            raise
        else:
            self.may_be[name] = {content}
            self.done["written"] += 1

    def get(self, c: int, name: bytes, _: bytes = b"") -> None:
        filesystem = self.service.clients[c].filesystem
        try:
            content = self.service.read(
                c, lambda: read_all(filesystem, name), fail_after(int(TIMEOUT_SECONDS / TICK_SECONDS))
            )
        except NotFoundError:
            self.found(name, None)
        except UnavailableError:
            self.done["unavailable"] += 1
        else:
            self.found(name, content)

    def found(self, name: bytes, content: bytes | None) -> None:
        self.done["read"] += 1
        allowed = self.may_be.get(name, {None})
        assert content in allowed, f"{name!r} is {content and content[:20]!r}, not one of {len(allowed)}"
        self.may_be[name] = {content}

    # ---- fault injection

    def inject_faults(self) -> None:
        chance = random.Random(f"{self.seed}, faults")
        while not self.is_over.wait(chance.uniform(0.1, 0.6)):
            n = chance.randrange(NODES)
            device = self.service.devices[n]
            assert device is not None
            kind = chance.choice([None, None, *TRANSIENT])
            self.done[f"fault: {'disconnect' if kind is None else kind.value}"] += 1
            if kind is not None:
                device.faults.append(Fault(kind, times=chance.randrange(1, 4), after=chance.randrange(20)))
            elif chance.random() < 0.5:
                self.service.failures.disconnected(n)
            else:
                device.connected = False  # a silent disconnect
            if chance.random() < 0.6:
                self.heal(chance.randrange(NODES))

    def heal(self, n: int) -> None:
        device = self.service.devices[n]
        assert device is not None
        device.faults.clear()
        device.connected = True
        self.service.failures.returned(n)

    # ---- the run

    def has_done_enough(self) -> bool:
        """Return whether the run has made one write for each of its seconds, and every kind of recovery."""
        actions = ("Preempt", "SyncFinish", "WriteFail", "Reconnect")
        return self.done["written"] > self.seconds and all(self.service.control.taken[action] for action in actions)

    def run(self) -> None:
        """Run the test. Raises AssertionError."""
        threads = [threading.Thread(target=self.work, args=(c,), daemon=True) for c in range(CLIENTS)]
        threads.append(threading.Thread(target=self.inject_faults, daemon=True))
        for thread in threads:
            thread.start()
        self.is_over.wait(self.seconds / 3)
        level = memory_in_use()
        self.is_over.wait(2 * self.seconds / 3)
        wait_until(lambda: self.wrong or self.has_done_enough())  # a busy machine needs longer
        self.is_over.set()
        for n in range(NODES):
            self.heal(n)
        for thread in threads:
            thread.join(DEADLINE_SECONDS)
            assert not thread.is_alive(), f"stuck: {thread.name}"
        assert not self.wrong, self.wrong
        assert self.longest < TIMEOUT_SECONDS + STUCK_SECONDS
        more = memory_in_use() - level
        done = ", ".join(f"{what} {count}" for what, count in self.done.most_common())
        print(f"{self.seconds:.0f} s: {done}; the longest operation {self.longest:.1f} s")
        print(f"memory: {level >> 20} MiB after a third of the run, {more / 2**20:+.1f} MiB at its end")
        self.check_convergence()
        assert more < MORE_MEMORY, f"{more >> 20} MiB more than after a third of the run"

    def check_convergence(self) -> None:
        """Assert that, after the failures end, all nodes are in sync and have every acknowledged write."""
        for n in range(NODES):
            self.heal(n)
        behind = list(range(NODES))
        for _ in range(3):
            self.service.write(0, nothing, fail_after(2000))
            behind = self.service.wait_for_nodes(10)
            if not behind:
                break
        assert not behind, {n: (self.service.why(n), self.service.watchers[n].trouble) for n in behind}
        for name in self.may_be:
            self.get(0, name)
        self.service.close()
        volumes = reopen(self.images).volumes
        assert len({tree_of(volume) for volume in volumes if volume is not None}) == 1
        kinds = {problem.kind for problem in problems(self.images)}
        assert kinds <= {ProblemKind.LEAK}, "only leaks are allowed, from blocks that were unreadable when freed"


async def nothing() -> None:
    """A write that changes nothing."""


async def read_all(filesystem: Filesystem, name: bytes) -> bytes:
    return b"".join([piece async for piece in filesystem.read(name)])
