"""A simulated process: the ``Host`` on which the shipped code runs."""

import math
import os
from collections.abc import Callable, Collection
from concurrent.futures import Future
from pathlib import Path
from typing import Any, Final, cast

from hammer2_cluster.core.host import Host, Link
from hammer2_proofs.stateful import network, primitives
from hammer2_proofs.stateful.drives import Drive, Drives
from hammer2_proofs.stateful.scheduler import Killed, Thread


class Process(Host):
    """Its clock has an origin and a rate of its own. Once it is dead, it has no further effect."""

    def __init__(self, net: network.Network, drives: Drives, client: int = 0) -> None:
        """Start on the machine of a client, which decides its routes."""
        self.scheduler = net.scheduler
        self._network: Final = net
        self._drives: Final = drives
        self._client: Final = client
        self._files: Final[dict[int, Drive]] = {}
        self._links: Final[list[network.Link]] = []
        chance = self.scheduler.chance
        self._origin, self._rate, self._since = chance.uniform(0, 1000), 1.0, self.scheduler.now
        self._wall_seconds: Final = 1.8e9 + chance.uniform(-3600, 3600)
        self._paused_until = 0.0
        self.is_dead = False

    # ---- for the simulation

    def block(self, seconds: float) -> None:
        """Wait for so long by this process's clock, or until woken."""
        if self.is_dead:
            raise Killed
        self.scheduler.block(seconds / self._rate)

    def set_rate(self, rate: float) -> None:
        """Let the clock run so many times as fast as true time."""
        self._origin, self._since, self._rate = self.monotonic(), self.scheduler.now, rate

    def pause(self, seconds: float) -> None:
        """Stop all threads for a time, as SIGSTOP does."""
        self._paused_until = self.scheduler.now + seconds
        for thread in self.scheduler.threads:
            if thread.owner is self:
                thread.paused_until = self._paused_until

    def is_paused(self) -> bool:
        """Return whether it is stopped."""
        return self.scheduler.now < self._paused_until

    def spawn(self, function: Callable[[], None]) -> Thread:
        """Start a thread."""
        thread = self.scheduler.spawn(self, function)
        thread.paused_until = self._paused_until
        return thread

    def kill(self) -> None:
        """End all threads, and close all files and links."""
        self.is_dead = True
        self.scheduler.kill(self)
        self.close_files()
        for link in self._links:
            link.close()

    def close_files(self) -> None:
        """Close all files, as the end of a process does."""
        for file in [*self._files]:
            self.close(file)

    # ---- the clock and the threads

    def monotonic(self) -> float:
        """See ``Host``."""
        return self._origin + (self.scheduler.now - self._since) * self._rate

    def time_ns(self) -> int:
        """See ``Host``. The processes disagree by up to two hours."""
        return int((self._wall_seconds + self.scheduler.now) * 1e9)

    def sleep(self, seconds: float) -> None:
        """See ``Host``."""
        primitives.wait_for(self, self.block, bool, seconds)

    def random_bytes(self, count: int) -> bytes:
        """See ``Host``."""
        return self.scheduler.chance.randbytes(count)

    def start_thread(self, function: Callable[[], None], name: str) -> None:  # noqa: ARG002 - a program names the thread
        """See ``Host``."""
        if self.is_dead:
            raise Killed
        self.spawn(function)

    def thread_id(self) -> int:
        """See ``Host``."""
        return 0 if (thread := self.scheduler.running) is None else thread.number

    def lock(self) -> Any:  # noqa: ANN401 - it has the methods that the store uses
        """See ``Host``."""
        return primitives.Lock(self)

    def condition(self, lock: Any = None) -> Any:  # noqa: ANN401 - as above
        """See ``Host``."""
        return primitives.Condition(self, lock or primitives.Lock(self))

    def event(self) -> Any:  # noqa: ANN401 - as above
        """See ``Host``."""
        return primitives.Event(self)

    def queue(self) -> Any:  # noqa: ANN401 - as above
        """See ``Host``."""
        return primitives.Queue(self)

    def wait(self, pending: Collection[Future[Any]], seconds: float) -> None:
        """See ``Host``."""
        if not any(it.done() for it in pending):
            waiters = primitives.Waiters(self)
            for future in pending:
                future.add_done_callback(lambda _: waiters.wake())
            waiters.wait(seconds)

    # ---- disks and the network

    def open(self, path: Path, flags: int) -> int:
        """See ``Host``."""
        if self.is_dead:
            raise Killed
        file = os.open(path, flags)
        self._files[file] = self._drives.at(path)
        return file

    def close(self, file: int) -> None:
        """See ``Host``."""
        if self._files.pop(file, None) is not None:
            os.close(file)

    def _drive(self, file: int, seconds: float = 0, *, writes: bool = True) -> Drive:
        """Return a file's drive, once it is ready for a call that takes so long."""
        if self.is_dead:
            raise Killed
        drive, scheduler = self._files[file], self.scheduler
        if self._drives.access_seconds:
            seconds += self._drives.access_seconds * scheduler.chance.random()
        if seconds or drive.hangs_until > scheduler.now:
            end = scheduler.now + seconds
            while (left := max(end, drive.hangs_until) - scheduler.now) > 0:
                scheduler.block(min(left, 1))
        else:
            scheduler.preempt()
        if writes and not self._drives.has_power():
            scheduler.call_at(scheduler.now, lambda: self._drives.on_power_cut(self))
            while True:
                self.block(math.inf)
        return drive

    def read(self, file: int, length: int, offset: int) -> bytes:
        """See ``Host``."""
        return self._drive(file, writes=False).read(length, offset)

    def write(self, file: int, data: memoryview, offset: int) -> int:
        """See ``Host``."""
        if not self.is_dead:
            os.pwrite(file, b"", offset)  # raises if the file is open for reading only
        self._drive(file).write(bytes(data), offset)
        return len(data)

    def sync(self, file: int, *, data_only: bool) -> None:  # noqa: ARG002 - only images are modelled
        """See ``Host``. Names in directories and the small files beside the images are durable at once."""
        if file in self._files:
            usual = self._drives.sync_seconds * self.scheduler.chance.random()
            self._drive(file, usual + self._files[file].sync_seconds).sync()

    def link(self, address: str, seconds: float, real: Callable[[], Link]) -> Link:  # noqa: ARG002 - no sockets
        """See ``Host``."""
        self._links.append(link := network.Link(self._network, self, self._client, address, seconds))
        return cast("Link", link)
