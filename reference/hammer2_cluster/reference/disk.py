"""A disk in memory that can lose power at a chosen phase of its node's work."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from random import Random
from typing import Final

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.outbox.member import flushed_volume
from hammer2_cluster.replication.resynchronization.rebuilding import roots_on
from hammer2_cluster.storage.device.crash import Write, apply, random_losses
from hammer2_cluster.storage.device.device import DisconnectedError, check_block
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.layout import (
    HEADER_COUNT,
    MIN_VOLUME_BYTES,
    PROMISE_OFFSET,
    UNIT_BYTES,
    header_offset,
)
from hammer2_cluster.storage.tree.volume import entries_in
from hammer2_cluster.storage.tree.volume_header import SECOND_COPIES

_ZEROS: Final = bytes(UNIT_BYTES)
_HEADERS: Final = frozenset(header_offset(slot) for slot in range(HEADER_COUNT))
_CONFIRMATIONS: Final = frozenset(header_offset(slot) for slot in SECOND_COPIES)


class Phase(StrEnum):
    """The moments at which a node can fail. A commit or a resync goes through the last four, in this order."""

    READ = "read"
    """The node reads a block."""
    PROMISE = "promise"
    """The node stores its promise to a new session."""
    WRITE = "write"
    """The node writes a block to its cache, as ``snapshot`` does before any commit."""
    BLOCKS = "blocks"
    """The node stores the blocks of a new version."""
    HEADER = "header"
    """The node stores the volume header that leads to those blocks."""
    CONFIRMATION = "confirmation"
    """The node stores the second copy of that header."""
    REPLY = "reply"
    """The version is durable, but the node has not yet said so."""


@dataclass(frozen=True, eq=False)
class Image:
    """The synced contents of a disk. It never changes, so disks can share it."""

    pages: Mapping[int, bytes]
    """By offset. Missing pages are zeros."""


def has_given_up_version(image: Image) -> bool:
    """Return whether a disk has freed its version for a copy that is not complete yet."""
    volume = at_once(flushed_volume(Disk(image), 0))
    [root] = (root for root in at_once(roots_on(volume)) if root.key == dirhash(LABEL))
    content, _ = at_once(volume.read(root))
    return any(entry.check == GIVEN_UP_CHECK for entry in entries_in(root.type, content))


class Disk:
    """A device with a volatile cache: a loss of power endangers all writes since the last sync."""

    def __init__(self, durable: Image | None = None, size: int = MIN_VOLUME_BYTES) -> None:
        self.size: Final = size
        self.durable = durable or Image({})
        self.has_power = True
        self.fails_during: Phase | None = None
        self.messages_until_cut: int | None = None
        """The number of messages that the node's links still carry, if a cut is planned."""
        self.on_phase: Callable[[Phase], None] = lambda _: None
        """Is called at each moment at which the node could fail."""
        self.on_message: Callable[[], None] = lambda: None
        """Is called before each message of the node's links."""
        self.on_power_loss: Callable[[], None] = lambda: None
        self.crash_dice: Random | None = None
        """Selects the unsynced sectors that survive a crash. Without it, none does."""
        self._cache: dict[int, bytes] = {}
        self._unsynced: list[Write] = []

    @property
    def first_unsynced(self) -> int:
        """The lowest offset that a crash could lose. A mount syncs before it trusts such a header."""
        return min(self._cache, default=self.size)

    def copy(self) -> "Disk":
        """Return another disk with the same synced contents and the same power, and without planned failures."""
        copy = Disk(self.durable, self.size)
        copy.has_power = self.has_power
        return copy

    def lose_power(self) -> None:
        """Discard the cache, and refuse all calls until ``has_power`` is set again."""
        self.has_power = False
        self.fails_during = self.messages_until_cut = None
        self.discard_cache()
        self.on_power_loss()

    def discard_cache(self) -> None:
        """Lose each write since the last sync or, with ``crash_dice``, lose, keep or tear it."""
        writes, self._unsynced = self._unsynced, []
        self._cache.clear()
        if self.crash_dice is None or not writes:
            return
        [loss] = random_losses(writes, self.crash_dice.getrandbits(32), count=1)
        for write, torn in zip(writes, loss, strict=True):
            block = bytearray(self.block_at(write.offset, len(write.data)))
            apply(block, [write._replace(offset=0)], [torn])
            self._put_in_cache(write.offset, block)
        self._store_cache()

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block."""
        check_block(self.size, offset, length)
        self._enter(Phase.READ)
        return self.block_at(offset, length)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block to the cache."""
        check_block(self.size, offset, len(data))
        self._require_power()
        self._unsynced.append(Write(offset, bytes(data)))
        self._put_in_cache(offset, data)
        self._enter(Phase.WRITE)

    async def sync(self) -> None:
        """Make the cached writes durable."""
        phase = self._phase_of_sync()
        self._enter(phase)
        self._store_cache()
        if phase is Phase.CONFIRMATION:
            self._enter(Phase.REPLY)

    def close(self) -> None:
        """Do nothing."""

    def block_at(self, offset: int, length: int) -> bytes:
        """Return a block without a call of the device, so that no failure strikes."""
        pages = range(offset, offset + length, UNIT_BYTES)
        return b"".join([self._cache.get(page) or self.durable.pages.get(page, _ZEROS) for page in pages])

    def _put_in_cache(self, offset: int, data: bytes | bytearray) -> None:
        for start in range(0, len(data), UNIT_BYTES):
            self._cache[offset + start] = bytes(data[start : start + UNIT_BYTES])

    def _store_cache(self) -> None:
        self.durable = Image({**self.durable.pages, **self._cache})
        self._cache.clear()
        self._unsynced.clear()

    def _phase_of_sync(self) -> Phase:
        if PROMISE_OFFSET in self._cache:
            return Phase.PROMISE
        if _CONFIRMATIONS & self._cache.keys():
            return Phase.CONFIRMATION
        if _HEADERS & self._cache.keys():
            return Phase.HEADER
        return Phase.BLOCKS

    def _enter(self, phase: Phase) -> None:
        if self.has_power:
            self.on_phase(phase)
        if phase is self.fails_during:
            self.lose_power()
        self._require_power()

    def _require_power(self) -> None:
        if not self.has_power:
            raise DisconnectedError("the node has failed")
