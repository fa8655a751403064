"""A simulated process: the ``Host`` on which the shipped code runs.

The store gets its clock, threads, random bytes, disk I/O and links from a ``Host``. The scheduler installs a thread's
``Process`` as the current host whenever that thread runs. After ``kill``, disk I/O and waits raise ``Killed``, so the
store's cleanup code cannot write anything that a crashed process could not.
"""

import errno
import math
import os
from collections.abc import Callable
from enum import Enum
from pathlib import Path
from typing import Any, Final, cast

from hammer2_cluster.core.host import Host
from hammer2_cluster.storage.device.crash import SECTOR_BYTES
from hammer2_cluster.storage.tree.layout import NODE_OFFSET
from hammer2_proofs.store.stateful.simulator import network, points, primitives
from hammer2_proofs.store.stateful.simulator.drives import Drive, Drives
from hammer2_proofs.store.stateful.simulator.events import Events, Rare
from hammer2_proofs.store.stateful.simulator.scheduler import Killed, Thread


class Resource(Enum):
    """Something that a process can run out of."""

    THREADS = "threads"
    DESCRIPTORS = "descriptors"


class Process(Host):
    """A client, node or command, whose clock has its own origin and rate. Once dead, it has no further effect."""

    def __init__(self, net: network.Network, drives: Drives, events: Events, client: int = 0) -> None:
        """Start on the machine of a client, which decides its routes."""
        self.scheduler = net.scheduler
        self._network: Final = net
        self._drives: Final = drives
        self._events: Final = events
        self._client: Final = client
        self._files: Final[dict[int, Drive]] = {}
        self._links: Final[list[network.Link]] = []
        self._origin = self.scheduler.rng.uniform(0, 1000)
        self._rate = 1.0
        self._since = self.scheduler.now
        self.scheduler.rng.random()  # saved seeds count on this draw
        self._paused_until = 0.0
        self.lacks_until: Final[dict[Resource, float]] = {}
        self.interrupts: Final[dict[Thread | None, int]] = {}
        """For each thread that is to get Ctrl-C: the waits that it completes first."""
        self.is_dead = False

    # ---- for the simulation

    def block(self, seconds: float) -> None:
        """Wait for so long by this process's clock, or until woken."""
        if self.is_dead:
            raise Killed
        if self.interrupts and (thread := self.scheduler.running) in self.interrupts:
            self.interrupts[thread] -= 1
            if self.interrupts[thread] < 0:
                del self.interrupts[thread]
                self._events.met(Rare.INTERRUPT)
                raise KeyboardInterrupt
        self.scheduler.block(seconds / self._rate)

    def set_rate(self, rate: float) -> None:
        """Let the clock run so many times as fast as true time."""
        self._origin, self._since, self._rate = self.monotonic(), self.scheduler.now, rate

    def pause(self, seconds: float) -> None:
        """Stop all threads for a time, as SIGSTOP does."""
        self._paused_until = self.scheduler.now + seconds
        self.scheduler.pause(self)
        self.scheduler.call_at(self._paused_until, self._end_pause)

    def _end_pause(self) -> None:
        if not self.is_paused():
            self.scheduler.resume(self)

    def is_paused(self) -> bool:
        """Return whether it is stopped."""
        return self.scheduler.now < self._paused_until

    def spawn(self, function: Callable[[], None]) -> Thread:
        """Start a thread."""
        return self.scheduler.spawn(self, function)

    def held(self) -> dict[str, int]:
        """Return how many threads, images and links it has, without the kinds of which it has none."""
        counts = {
            "threads": sum(thread.owner is self for thread in self.scheduler.threads),
            "open images": len(self._files),
            "links": sum(link.is_open for link in self._links),
        }
        return {kind: number for kind, number in counts.items() if number}

    @property
    def newest_drive(self) -> Drive:
        """The drive of the image that it has opened last."""
        return next(reversed(self._files.values()))

    def _lacks(self, resource: Resource) -> bool:
        if is_short := self.scheduler.now < self.lacks_until.get(resource, 0):
            self._events.met(Rare.SHORTAGE)
            self._events.starved(self._client)
        return is_short

    def lacks_descriptors(self) -> bool:
        """Return whether it cannot open a file or a socket now."""
        return self._lacks(Resource.DESCRIPTORS)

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

    def sleep(self, seconds: float) -> None:
        """See ``Host``."""
        self.block(seconds)

    def random_bytes(self, count: int) -> bytes:
        """See ``Host``."""
        return self.scheduler.rng.randbytes(count)

    def random_below(self, limit: int) -> int:
        """See ``Host``."""
        return self.scheduler.number_rng.randrange(limit)

    def start_thread(self, function: Callable[[], None], name: str) -> None:  # noqa: ARG002 - a program names the thread
        """See ``Host``."""
        if self.is_dead:
            raise Killed
        if self._lacks(Resource.THREADS):
            raise RuntimeError("can't start new thread")
        self.spawn(function)

    def thread_id(self) -> int:
        """See ``Host``."""
        return 0 if (thread := self.scheduler.running) is None else thread.number

    def lock(self) -> Any:  # noqa: ANN401 - it has the methods that the store uses
        """See ``Host``."""
        return primitives.Lock(self)

    def event(self) -> primitives.Event:
        """See ``Host``."""
        return primitives.Event(self)

    # ---- disks and the network

    def open(self, path: Path, flags: int) -> int:
        """See ``Host``."""
        if self.is_dead:
            raise Killed
        if self.lacks_descriptors():
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
        file = os.open(path, flags)
        self._files[file] = self._drives.at(path)
        return file

    def close(self, file: int) -> None:
        """See ``Host``."""
        if self._files.pop(file, None) is not None:
            os.close(file)

    def _drive(self, file: int, point: points.Point, *, syncs: bool = False) -> Drive:
        """Return a file's drive, once it is ready for a call. The end of a fault also ends the delay that it causes."""
        if self.is_dead:
            raise Killed
        drive = self._files[file]
        scheduler = self.scheduler
        self._drives.on_point(drive, point)
        longest = self._drives.access_seconds + (self._drives.sync_seconds if syncs else 0)
        end = scheduler.now + (longest * scheduler.rng.random() if longest else 0)
        scheduler.preempt()
        while (left := drive.end_of_call(end, syncs=syncs) - scheduler.now) > 0:
            scheduler.block(min(left, 0.5))
        return drive

    def _draw_power(self, *, concerns_header: bool) -> None:
        """Never return if the fuse blows at this write or sync."""
        if (fuse := self._drives.fuse) is not None and not fuse.holds(concerns_header=concerns_header):
            self._drives.fuse = None
            self.scheduler.call_at(self.scheduler.now, lambda: fuse.blow(self))
            while True:
                self.block(math.inf)

    def read(self, file: int, length: int, offset: int) -> bytes:
        """See ``Host``."""
        return self._drive(file, points.of_read(offset)).read(length, offset)

    def write(self, file: int, data: memoryview, offset: int) -> int:
        """See ``Host``."""
        drive = self._drive(file, points.of_write(offset))
        rng = self.scheduler.rng
        os.pwrite(file, b"", offset)  # raises if the file is open for reading only
        self._draw_power(concerns_header=offset < NODE_OFFSET)
        if len(data) > SECTOR_BYTES and rng.random() < self._drives.short_write_rate:
            self._events.met(Rare.SHORT_WRITE)
            data = data[: SECTOR_BYTES * rng.randrange(1, len(data) // SECTOR_BYTES)]
        drive.write(bytes(data), offset)
        return len(data)

    def sync(self, file: int, *, data_only: bool) -> None:  # noqa: ARG002 - the size of an image never changes
        """See ``Host``. The small files beside the images are durable at once."""
        if file in self._files:
            drive = self._drive(file, points.of_sync(self._files[file].unsynced), syncs=True)
            self._draw_power(concerns_header=drive.has_unsynced_header)
            drive.sync()
        elif not self.is_dead:
            self._drives.on_directory_sync(os.fstat(file))

    def link[Link](self, address: str, seconds: float, real: Callable[[], Link]) -> Link:  # noqa: ARG002 - no sockets
        """See ``Host``."""
        self._links.append(link := network.Link(self._network, self, self._client, address, seconds))
        return cast("Link", link)
