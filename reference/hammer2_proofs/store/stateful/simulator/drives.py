"""Disks with a volatile cache. An image file only lends its name, its size and its lock; the drive has the content.

The store opens, locks and renames real files, while ``Process`` redirects their reads, writes and syncs to a ``Drive``
in memory. Drives are found by inode number, so the content follows a file that is renamed.
"""

import errno
import math
import os
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Final

from hammer2_cluster.storage.device.crash import SECTOR_BYTES, Write, random_losses
from hammer2_cluster.storage.device.faults import Fault, Kind, Operation
from hammer2_cluster.storage.tree.layout import NODE_OFFSET
from hammer2_proofs.store.stateful.simulator.audit import Disk
from hammer2_proofs.store.stateful.simulator.events import Events
from hammer2_proofs.store.stateful.simulator.images import Image
from hammer2_proofs.store.stateful.simulator.points import Point

_ERRORS: Final = {Kind.READ_ERROR: errno.EIO, Kind.WRITE_ERROR: errno.EIO, Kind.FULL: errno.ENOSPC}


class Drive:
    """The state of one image file.

    ``cache`` is always ``disk`` with the ``unsynced`` writes applied in order. A sync makes them all durable, while a
    power loss may keep only some of their sectors. This exposes code that relies on a write before syncing it.
    """

    def __init__(self, path: Path, rng: Random, events: Events) -> None:
        """Start blank. Keep the file open, so that no other takes its inode number."""
        self._file: Final = os.open(path, os.O_RDONLY)
        self._rng: Final = rng
        self._events: Final = events
        self.cache = Image(os.fstat(self._file).st_size)
        """The content that reads return."""
        self.disk = Disk(self.cache.copy())
        """The content that has been synced."""
        self.unsynced: Final[list[Write]] = []
        self.changes = 0
        """Counts the writes, and the changes behind the store's back."""
        self.faults: Final[list[Fault]] = []
        self.sync_seconds = 0.0
        """Added to each sync, until the time ``slow_until``."""
        self.slow_until = math.inf
        self.hangs_until = 0.0
        self.has_durable_name = False
        """Whether its directory was synced after the file had become a node's image."""

    def close(self) -> None:
        """Close the file."""
        os.close(self._file)

    @property
    def has_unsynced_header(self) -> bool:
        """Whether a power loss could change a volume header."""
        return bool(self.unsynced) and self.cache.get(0, NODE_OFFSET) != self.disk.image.get(0, NODE_OFFSET)

    def end_of_call(self, usual_end: float, *, syncs: bool) -> float:
        """Return the time at which a call ends, given the time at which it would end without the drive's delays."""
        slow_end = min(usual_end + self.sync_seconds, self.slow_until) if syncs else 0
        return max(usual_end, slow_end, self.hangs_until)

    def _strike(self, operation: Operation, offset: int, length: int) -> bool:
        """Raise the OSError of a fault, or return whether the data is to be corrupted."""
        struck = [fault for fault in self.faults if fault.strikes(operation, offset, length)]
        for fault in struck:
            self._events.struck(self, fault)
        for code in (_ERRORS[fault.kind] for fault in struck if fault.kind in _ERRORS):
            raise OSError(code, os.strerror(code))
        return bool(struck)

    def read(self, length: int, offset: int) -> bytes:
        """Read, subject to the faults."""
        data = self.cache.get(offset, length)
        if self.faults and self._strike(Operation.READ, offset, length):
            position = self._rng.choice((0, self._rng.randrange(length)))
            return data[:position] + bytes([data[position] ^ 1]) + data[position + 1 :]
        return data

    def write(self, data: bytes, offset: int) -> None:
        """Write to the cache, subject to the faults. A write that fails may have changed some sectors."""
        try:
            self._strike(Operation.WRITE, offset, len(data))
        except OSError:
            if part := data[: self._rng.choice((0, 0, len(data) // SECTOR_BYTES // 2)) * SECTOR_BYTES]:
                self._write(Write(offset, part))
            raise
        self._write(Write(offset, data))

    def _write(self, write: Write) -> None:
        self.unsynced.append(write)
        self.cache.put(*write)
        self.changes += 1
        self._events.written(self, write)

    def sync(self) -> None:
        """Empty the cache, subject to the faults."""
        self._strike(Operation.SYNC, 0, 0)
        if self.unsynced:
            self._settle(self.cache)

    def lose_power(self) -> None:
        """Keep, lose or tear each write in the cache."""
        if self.unsynced:
            image = self.disk.image.copy()
            loss = next(random_losses(self.unsynced, self._rng.getrandbits(32), 1))
            for (offset, data), torn in zip(self.unsynced, loss, strict=True):
                old = image.get(offset, len(data))
                sectors = []
                for sector, start in enumerate(range(0, len(data), SECTOR_BYTES)):
                    source = data if torn.kept >> sector & 1 else old
                    sectors.append(source[start : start + SECTOR_BYTES])
                image.put(offset, b"".join(sectors))
            self.changes += 1
            self._settle(image)

    def _settle(self, image: Image) -> None:
        before = self.disk
        self.cache, self.disk = image, Disk(image.copy())
        self.unsynced.clear()
        self._events.synced(self, before)

    def load(self, image: Image) -> None:
        """Exchange the content behind the store's back."""
        self.cache, self.disk = image.copy(), Disk(image.copy())
        self.unsynced.clear()
        self.changes += 1

    def tamper(self, change: Callable[[bytes], bytes]) -> None:
        """Change each chunk of the synced content behind the store's back."""
        self.load(self.disk.image.changed(change))


class Fuse:
    """Cuts the power after a number of writes and syncs."""

    def __init__(self, after: int, *, counts_only_headers: bool, blow: Callable[[object], None]) -> None:
        """``blow`` is called with the process whose call was one too many."""
        self._left = after
        self._counts_only_headers: Final = counts_only_headers
        self.blow: Final = blow

    def holds(self, *, concerns_header: bool) -> bool:
        """Count a write or sync, and return whether it takes place."""
        if concerns_header or not self._counts_only_headers:
            self._left -= 1
        return self._left >= 0


class Drives:
    """All drives of a simulation, on one power supply."""

    def __init__(self, rng: Random, events: Events) -> None:
        """Start without drives."""
        self._rng: Final = rng
        self._events: Final = events
        self._by_inode: Final[dict[int, Drive]] = {}
        self.sync_seconds = 0.001
        """The longest that a sync takes on a healthy drive."""
        self.access_seconds = 0.0
        """The same for a read or a write."""
        self.short_write_rate = 0.0
        """The probability that a write takes only some of its sectors, and says so."""
        self.fuse: Fuse | None = None
        self.on_point: Callable[[Drive, Point], None] = lambda _drive, _point: None
        """Called in the thread that is about to use a drive, or to answer a request for it."""
        self.on_directory_sync: Callable[[os.stat_result], None] = lambda _: None

    def at(self, path: Path) -> Drive:
        """Return the drive of an image. A new file gets a blank drive without faults."""
        if (inode := path.stat().st_ino) not in self._by_inode:
            self._by_inode[inode] = Drive(path, self._rng, self._events)
        return self._by_inode[inode]

    def all(self) -> list[Drive]:
        """Return every drive, including those of replaced images."""
        return [*self._by_inode.values()]
