"""A bounded queue and a worker thread in front of a device, so that a slow node delays no other.

Writes and syncs return at once and reach the device in order. The device therefore always holds a prefix of what was
sent, like a node that was disconnected at that point. A session counts a node only once ``last_sync`` has succeeded.
"""

import math
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final, Protocol, TypeVar, runtime_checkable

from hammer2_cluster.core import host
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.device.cache import BlockCache
from hammer2_cluster.device.crash import Sync, Write
from hammer2_cluster.device.device import (
    MAX_BLOCK_BYTES,
    Device,
    DeviceError,
    DisconnectedError,
    ReadError,
    check_block,
)
from hammer2_cluster.device.frozen import Frozen, FrozenView

Result = TypeVar("Result")

QUEUE_BYTES: Final = 16 << 20
"""A node that lags by more is evicted if the others form a quorum. Otherwise the writer waits."""
CACHE_BYTES: Final = 8 << 20
BATCH_BYTES: Final = 1 << 20
ITEM_BYTES: Final = 512
"""The cost of a queue entry apart from its data."""
LATE_SECONDS: Final = 1.0
"""A node that needs longer for a read is evicted if the others form a quorum."""
SLICE_SECONDS: Final = 0.02
"""The longest that writes are held back to form a batch, and the interval at which a waiting caller is polled."""
IDLE_SECONDS: Final = 0.25
RETRY_SECONDS: Final = (0.05, 5.0)
"""The shortest and the longest pause before a failed device is tried again."""


@runtime_checkable
class Batching(Protocol):
    """A device for which one call costs a round trip."""

    def apply(self, steps: Sequence[Write | Sync]) -> None:
        """Perform the steps in order. Raises DeviceError."""

    def idle(self) -> None:
        """Do periodic work while the queue is empty."""


@runtime_checkable
class Served(Batching, Protocol):
    """A device that other clients write to as well, so that only its server can keep a view of it."""

    batch_bytes: int
    """How much to send in one call."""
    can_freeze: bool

    def freeze(self) -> Frozen:
        """Return a view of the present content. Raises DeviceError."""


@dataclass(slots=True, eq=False)
class _Item:
    step: Write | Sync | Callable[[], object]
    done: "Future[Any] | None" = None
    is_awaited: bool = False
    """Its caller gets any error, so the queue need not fail unless the device is gone."""

    @property
    def cost(self) -> int:
        return ITEM_BYTES + (len(self.step.data) if isinstance(self.step, Write) else 0)


def _finished() -> Future[None]:
    done: Future[None] = Future()
    done.set_result(None)
    return done


class QueuedDevice:
    """A device whose writes complete in the background."""

    def __init__(
        self, below: Device, name: str, *, answer_seconds: float = math.inf, sync_seconds: float = math.inf
    ) -> None:
        """Start the worker. The device counts as hung if a block or a sync takes longer than these limits."""
        self.below: Final = below
        self.name: Final = name
        self.limit = QUEUE_BYTES
        self.backlog = 0
        """Bytes queued or in progress."""
        self.problem: DeviceError | None = None
        """Why all calls fail until ``resume``."""
        self.has_lost_writes = False
        self.last_sync = _finished()
        self.writes_through = False
        """Bypass the cache, and wait for every call. Repair needs to see the medium itself."""
        self.is_spare: Callable[[], bool] = lambda: False
        """Whether the other nodes form a quorum that keeps up."""
        self.poll: Callable[[], None] = lambda: None
        """Called while a caller waits. It raises to end the wait."""
        self.progressed: Callable[[], None] = lambda: None
        """Called by the worker after a watched sync, a failure, or the last item."""
        self._limits: Final = answer_seconds, sync_seconds
        self._batching: Final = below if isinstance(below, Batching) else None
        self._served: Final = below if isinstance(below, Served) else None
        self._views: list[FrozenView] = []
        self._cache: Final = BlockCache(CACHE_BYTES)
        self._items: Final[deque[_Item]] = deque()
        self._running: list[_Item] = []
        self._watched: Final[set[Future[None]]] = set()
        self._began = 0.0
        """When the worker took the running items."""
        self._writes = 0
        self._retry_at, self._pause = -math.inf, 0.0
        self._owes_sync = self._is_urgent = self._is_hung = self._is_stopped = self._closes_below = False
        mutex = host.current().lock()
        self._work: Final = host.current().condition(mutex)
        self._changed: Final = host.current().condition(mutex)
        self._start()

    # ---- Device

    @property
    def size(self) -> int:
        """In bytes."""
        return self.below.size

    async def read(self, offset: int, length: int) -> bytes:
        """Return a block as it will be after the queued writes."""
        if self._is_stopped and not self._running:
            return await self.below.read(offset, length)
        with self._changed:
            self._require_usable()
            if not self.writes_through and (cached := self._cache.get(offset, length)) is not None:
                return cached
            if not self.writes_through and self._cache.is_scanning(offset, length):
                with suppress(ReadError):  # a bad neighbour must not hide this block
                    self._fetch(offset - offset % MAX_BLOCK_BYTES, MAX_BLOCK_BYTES, length)
                if (cached := self._cache.get(offset, length)) is not None:
                    return cached
            return self._fetch(offset, length, length)

    def _fetch(self, offset: int, length: int, piece: int) -> bytes:
        """Read a range from the device, apply the queued writes, and cache it in blocks of ``piece`` bytes."""
        self._require_usable()
        pending = [it.step for it in (*self._running, *self._items) if isinstance(it.step, Write)]
        writes, answer = self._writes, self._overtake(lambda: at_once(self.below.read(offset, length)))
        late = (self._began if self._running else host.now()) + LATE_SECONDS
        self._wait(answer.done, lambda: host.now() > late, "it is too slow")
        block = bytearray(answer.result())
        for start, data in pending:
            first, end = max(start, offset), min(start + len(data), offset + length)
            if first < end:
                block[first - offset : end - offset] = data[first - start : end - start]
        if writes == self._writes and not self.writes_through:
            for at in range(0, length, piece):
                self._cache.put(offset + at, bytes(block[at : at + piece]))
        return bytes(block)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Queue a write."""
        with self._changed:
            self._require_usable()
            check_block(self.size, offset, len(data))
            self._wait(lambda: self.backlog < self.limit, lambda: True, "it lags behind the other nodes")
            self._require_usable()  # a failure makes room too, and no write may follow the lost ones
            block = bytes(data)
            self._writes += 1
            if self.writes_through:
                self._perform_now(Write(offset, block))
            else:
                self._cache.put(offset, block)
                self._append(_Item(Write(offset, block)))

    async def sync(self) -> None:
        """Queue a sync, whose result ``last_sync`` will hold."""
        with self._changed:
            self._require_usable()
            if self.writes_through:
                self._perform_now(Sync())
            else:
                self.last_sync = Future()
                self._append(_Item(Sync(), self.last_sync))

    def close(self) -> None:
        """Stop the worker, and close the device. A hung device is closed when its call returns."""
        self.stop()
        with self._changed:
            self._closes_below = bool(self._running)
        if not self._closes_below:
            self.below.close()

    # ---- for the owner

    def call(self, function: Callable[[], Result]) -> "Future[Result]":
        """Let the worker call a function after all that is queued. A DeviceError from it fails the queue."""
        done: Future[Result] = Future()
        with self._changed:
            if self._is_stopped:
                done.set_exception(DisconnectedError(f"{self.name}: closed"))
            else:
                self._append(_Item(function, done))
                self.send()
        return done

    @property
    def can_freeze(self) -> bool:
        """Whether ``freeze`` works."""
        return self._served.can_freeze if self._served else self._batching is None

    def freeze(self) -> Future[Frozen]:
        """Return a view of the content after all that is queued. Only the worker may use it."""
        return self.call(self._served.freeze if self._served else self._new_view)

    def _new_view(self) -> Frozen:
        self._views.append(view := FrozenView(self.below))
        return view

    def watch_last_sync(self) -> Future[None]:
        """Send the queue, and return its last sync. Waking the caller for every sync would slow the worker down."""
        with self._changed:
            sync = self.last_sync
            if not sync.done():
                self._watched.add(sync)
            self.send()
            return sync

    def send(self, *, needed: bool = False) -> None:  # noqa: ARG002 - a simulated queue may lag until it is needed
        """Stop holding back writes, and notice a hung device."""
        with self._changed:
            if self._items:
                self._is_urgent = True
                self._work.notify()
            if self._running:
                seconds = self._limits[isinstance(self._running[0].step, Sync)]
                if host.now() > self._began + seconds:
                    self._is_hung = True
                    self._fail(DisconnectedError(f"{self.name}: did not answer within {seconds:g} s"))

    def drain(self, seconds: float = LATE_SECONDS) -> bool:
        """Wait for the queue to empty, and return False if one call to the device takes longer than ``seconds``."""
        with self._changed:
            while self.backlog:
                self.send(needed=True)
                left = seconds + (self._began - host.now() if self._running else 0)
                if self.backlog and (self.has_lost_writes or left <= 0):
                    return False
                if self.backlog:
                    self._changed.wait(min(left, IDLE_SECONDS))
            return True

    def may_resume(self) -> bool:
        """Return whether to try a failed device again. The pause between attempts doubles while failures recur."""
        now = host.now()
        if self.problem is None or self.backlog or now < self._retry_at:
            return False
        recurs = now < self._retry_at + RETRY_SECONDS[1]
        self._pause = min(2 * self._pause, RETRY_SECONDS[1]) if recurs else RETRY_SECONDS[0]
        self._retry_at = now + self._pause
        return True

    def resume(self) -> None:
        """Accept calls again, unless the device still hangs. The caller must mount the volume anew."""
        with self._changed:
            self._cache.clear()
            if not (self._is_stopped or (self.has_lost_writes and self._is_hung)):
                if self.has_lost_writes:
                    self.last_sync = _finished()
                self.has_lost_writes, self.problem = False, None
                if self._owes_sync:  # reads show what the failed sync has left in the device's cache
                    self._owes_sync, self.last_sync = False, Future()
                    self._append(_Item(Sync(), self.last_sync))

    def drop_cache(self) -> None:
        """Let the next reads see the medium."""
        with self._changed:
            self._cache.clear()

    def evict(self, why: str) -> None:
        """Refuse further calls. The queued writes still reach the device."""
        with self._changed:
            self.problem = self.problem or DisconnectedError(f"{self.name}: {why}")

    def stop(self) -> None:
        """Drop what is queued, and end the worker."""
        with self._changed:
            self._is_stopped = True
            self._fail(DisconnectedError(f"{self.name}: closed"))
            self._work.notify()

    # ---- callers

    def _require_usable(self) -> None:
        if self.problem is not None:
            raise DisconnectedError(str(self.problem)) from self.problem

    def _append(self, item: _Item) -> None:
        self._items.append(item)
        self.backlog += item.cost
        if self.backlog >= BATCH_BYTES:
            self.send()
        elif len(self._items) == 1:
            self._work.notify()

    def _perform_now(self, step: Write | Sync) -> None:
        self._cache.clear()
        self._wait(lambda: not self.backlog)
        self._require_usable()
        self._append(_Item(step, done := Future[None](), is_awaited=True))
        self._wait(done.done)
        done.result()

    def _overtake(self, read: Callable[[], bytes]) -> "Future[bytes]":
        """Queue a read ahead of the writes, but behind any call, which may take the node's lock."""
        item = _Item(read, done := Future[bytes](), is_awaited=True)
        self._items.insert(max((i + 1 for i, it in enumerate(self._items) if callable(it.step)), default=0), item)
        self.backlog += item.cost
        return done

    def _wait(self, ready: Callable[[], bool], is_late: Callable[[], bool] = bool, why: str = "") -> None:
        while not ready():
            if is_late() and not self.writes_through and self.is_spare():
                self.evict(why)
            self._require_usable()
            self.send(needed=True)
            if not ready() and not self._changed.wait(SLICE_SECONDS):
                self.poll()

    def _fail(self, error: DeviceError) -> None:
        self.problem = self.problem if self.has_lost_writes else error
        self.has_lost_writes = True
        for item in (*self._running, *self._items):
            if item.done is not None and not item.done.done():
                item.done.set_exception(DisconnectedError(str(error)) if item.is_awaited else error)
        self.backlog -= sum(item.cost for item in self._items)
        self._items.clear()
        self._changed.notify_all()

    # ---- the worker

    def _start(self) -> None:
        host.current().start_thread(self._serve, self.name)

    def _serve(self) -> None:
        try:
            self._work_until_stopped()
        finally:
            for view in self._views:
                view.close()
        if self._closes_below:
            self.below.close()

    def _work_until_stopped(self) -> None:
        while not self._is_stopped:
            with self._work:
                has_work = self._work.wait_for(
                    lambda: self._items or self._is_stopped, IDLE_SECONDS if self._batching else None
                )
                if has_work:
                    self._work.wait_for(lambda: self._is_urgent or self._is_stopped, SLICE_SECONDS)
                elif self._batching is not None:
                    self._append(_Item(self._batching.idle))
            while self.advance():
                pass

    def advance(self) -> bool:
        """Perform the next call on the device, and return False if there is none. Only the worker calls this."""
        with self._changed:
            if not (batch := self._take()):
                self._is_urgent = False
                return False
        result, failure = None, None
        try:
            result = self._perform([item.step for item in batch])
        except Exception as error:  # noqa: BLE001 - it goes to the caller, and must not end the worker
            failure = error
        with self._changed:
            if failure is not None and (isinstance(failure, DisconnectedError) or not batch[0].is_awaited):
                self._fail(failure if isinstance(failure, DeviceError) else DeviceError(f"{self.name}: {failure!r}"))
            if isinstance(batch[0].step, Sync) and self._batching is None:
                self._owes_sync = failure is not None
            self._running, self._is_hung = [], False
            self.backlog -= sum(item.cost for item in batch)
            for done in (it.done for it in batch if it.done is not None and not it.done.done()):
                if failure is None:
                    done.set_result(result)
                else:
                    done.set_exception(failure)
            ended = [sync for sync in self._watched if sync.done()]
            self._watched.difference_update(ended)
            is_news = failure is not None or bool(ended) or not self._items
            self._changed.notify_all()
        if is_news:
            self.progressed()
        return True

    def _take(self) -> list[_Item]:
        items, size, self._began = self._items, 0, host.now()
        most = self._served.batch_bytes if self._served else BATCH_BYTES
        while items and (not self._running or (self._batching and not callable(items[0].step) and size < most)):
            self._running.append(item := items.popleft())
            size += most if callable(item.step) else item.cost
        return self._running

    def _perform(self, steps: list[Write | Sync | Callable[[], object]]) -> object:
        if callable(first := steps[0]):
            return first()
        if self._batching is not None:
            self._batching.apply([step for step in steps if not callable(step)])
            return None
        if not isinstance(first, Write):
            return at_once(self.below.sync())
        if self._views:
            for view in self._views:
                at_once(view.preserve(first.offset))
            self._views = [view for view in self._views if view.is_open]
        return at_once(self.below.write(*first))


def queue_of(device: object) -> QueuedDevice | None:
    """Return the queue in a stack of devices, if there is one."""
    while device is not None and not isinstance(device, QueuedDevice):
        device = getattr(device, "below", None)
    return device
