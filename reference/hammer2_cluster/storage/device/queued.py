"""A bounded queue and a worker thread in front of a device, so that a slow node delays no other.

Writes and syncs return at once and reach the device in order. The device therefore always holds a prefix of what was
sent, like a node that was disconnected at that point. A session counts a node only once ``last_sync`` has succeeded.
"""

import math
from collections import deque
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final, Protocol, runtime_checkable

from hammer2_cluster.core import contracts, host, timing
from hammer2_cluster.core.deadline import NO_DEADLINE, Answer, Signal, never, wait_for
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.cache import BlockCache
from hammer2_cluster.storage.device.crash import Sync, Write
from hammer2_cluster.storage.device.device import (
    MAX_BLOCK_BYTES,
    BusyError,
    Device,
    DeviceError,
    DisconnectedError,
    Extent,
    ReadError,
    ShortageError,
    check_block,
    is_lock_lost,
)
from hammer2_cluster.storage.device.frozen import Frozen, FrozenView
from hammer2_cluster.storage.device.node_state import Backoff, Condition, Event, NodeState
from hammer2_cluster.storage.device.response_times import ResponseTimes

QUEUE_BYTES: Final = 16 << 20
"""A node that lags by more is evicted if the others form a quorum. Otherwise the writer waits."""
CACHE_BYTES: Final = 8 << 20
BATCH_BYTES: Final = 1 << 20
ITEM_BYTES: Final = 512
"""The cost of a queue entry apart from its data."""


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

    @property
    def can_freeze(self) -> bool:
        """Whether ``freeze`` works."""

    def freeze(self) -> Frozen:
        """Return a view of the present content. Raises DeviceError."""

    def read_many(self, extents: Sequence[Extent]) -> dict[int, bytes]:
        """Return by offset those of the blocks that one round trip brings. Raises DisconnectedError."""


@dataclass(slots=True, eq=False)
class _Item:
    step: Write | Sync | Callable[[], object]
    done: "Future[Any] | None" = None
    is_awaited: bool = False
    """Its caller gets any error, so the queue need not fail unless the device is gone."""
    is_independent: bool = False
    """It relies neither on the lock nor on earlier writes, so their failure does not drop it."""

    @property
    def cost(self) -> int:
        return ITEM_BYTES + (len(self.step.data) if isinstance(self.step, Write) else 0)


def _finished() -> Future[None]:
    done = Answer[None]()
    done.set_result(None)
    return done


class QueuedDevice:
    """A device whose writes complete in the background.

    Callers append items under the mutex, and one worker performs them outside it. When a queued write fails, all writes
    behind it are dropped, and new ones are refused until ``resume``. Otherwise a volume header could reach the disk
    without the blocks that it points to.

    A read overtakes the queued writes, which are then applied to its result. The result is cached only if no further
    write was queued meanwhile.
    """

    def __init__(
        self, below: Device, name: str, *, answer_seconds: float = math.inf, sync_seconds: float = math.inf
    ) -> None:
        """Start the worker, or raise ShortageError. The device hangs if a block or a sync exceeds these limits."""
        self.below: Final = below
        self.name: Final = name
        self.limit = QUEUE_BYTES
        self.backlog = 0
        """Bytes queued or in progress."""
        self.errors = 0
        """Counts the failed calls and the evictions. A wait for another client's lock is neither."""
        self.last_sync = _finished()
        self.response_times: Final = ResponseTimes()
        self.changed: Final = Signal()
        """Notified when a call, a read or a watched sync has ended, and when the queue fails, has room or is empty."""

        # Set by the owner of the queue.
        self.writes_through = False
        """Bypass the cache, and wait for every call. Repair needs to see the disk itself."""
        self.is_spare: Callable[[], bool] = never
        """Asked when the node is late: whether to evict it."""
        self.progressed: Callable[[], None] = lambda: None
        """Called by the worker whenever it notifies ``changed``."""

        self._answer_seconds: Final = answer_seconds
        self._sync_seconds: Final = sync_seconds
        self._batching: Final = below if isinstance(below, Batching) else None
        self._served: Final = below if isinstance(below, Served) else None
        self._backoff: Final = Backoff()
        self._views: list[FrozenView] = []
        """Only the worker uses them."""
        self._work: Final = Signal()
        """Wakes the worker."""

        self._mutex: Final = host.current().lock()
        """Guards the changes to ``backlog``, ``last_sync`` and the following fields."""
        self._condition = Condition()
        self._cache: Final = BlockCache(CACHE_BYTES)
        self._items: Final[deque[_Item]] = deque()
        self._running: list[_Item] = []
        self._began = 0.0
        """When the worker took the running items."""
        self._watched: Final[set[Future[None]]] = set()
        self._is_urgent = False
        """Whether a caller waits for the items, so that the worker must not gather more."""
        self.first_unsynced = math.inf
        """The lowest offset of the writes that were queued since the last sync was."""
        self._owes_sync = False
        """Whether the last sync of a local device has failed."""
        self._closes_below = False
        """Whether ``close`` has left the device to the worker."""
        self._start()

    # ---- the node's state

    @property
    def state(self) -> NodeState:
        """The state of the node."""
        return self._condition.state

    @property
    def problem(self) -> DeviceError | None:
        """Why reads and writes fail until ``resume``."""
        return self._condition.problem

    @property
    def has_lost_writes(self) -> bool:
        """Whether queued writes were dropped."""
        return self._condition.has_lost_writes

    @property
    def silent_seconds(self) -> float:
        """For how long the device's present call has been running."""
        return host.now() - self._began if self._running else 0

    def evict(self, why: str) -> None:
        """Refuse further reads and writes. The queued writes still reach the device."""
        with self._mutex:
            self.errors += 1
            self._condition = self._condition.after(Event.EVICT, DisconnectedError(f"{self.name}: {why}"))

    def may_resume(self) -> bool:
        """Return whether to try a failed device again. The pause between attempts doubles while failures recur."""
        return self.problem is not None and not self.backlog and self._backoff.take_attempt()

    def resume(self) -> None:
        """Accept reads and writes again, unless the device still hangs. The caller must mount the volume anew."""
        with self._mutex:
            self._cache.clear()
            if self.state in (NodeState.FAILED, NodeState.LOCKED_OUT):
                if self._owes_sync:  # reads show what the failed sync has left in the device's cache
                    self._queue_sync()
                else:
                    self.last_sync = _finished()
            if self.state is not NodeState.UP:
                self._condition = self._condition.after(Event.RESUME)

    def stop(self) -> None:
        """Drop what is queued, and end the worker."""
        with self._mutex:
            self._fail(Event.CLOSE, DisconnectedError(f"{self.name}: closed"))
        self._work.notify()

    @contracts.ensure(
        lambda self: self.has_lost_writes and all(item.is_independent for item in self._items),
        "no write follows a lost one",
    )
    def _fail(self, event: Event, error: DeviceError) -> None:
        """Change the node's state, and fail the items that depend on earlier ones. The caller holds the mutex."""
        self._condition = self._condition.after(event, error)
        can_go_on = event in (Event.FAIL, Event.LOSE_LOCK)
        kept = [item for item in self._items if item.is_independent and can_go_on]
        for item in (*self._running, *self._items):
            if item.done is not None and not item.done.done() and item not in kept:
                item.done.set_exception(DisconnectedError(str(error)) if item.is_awaited else error)
        self._items.clear()
        self._items.extend(kept)
        self.backlog = sum(item.cost for item in (*self._running, *kept))
        self.changed.notify()

    def _require_usable(self) -> None:
        if (problem := self._condition.problem) is not None:
            raise DisconnectedError(str(problem)) from problem

    # ---- Device

    @property
    def size(self) -> int:
        """In bytes."""
        return self.below.size

    async def read(self, offset: int, length: int) -> bytes:
        """Return a block as it will be after the queued writes."""
        if self._condition.state is NodeState.CLOSED and not self._running:
            return await self.below.read(offset, length)
        if (cached := self._cached(offset, length)) is not None:
            return cached
        if not self.writes_through and self._cache.is_scanning(offset, length):
            with suppress(ReadError):  # a bad neighbour must not hide this block
                self._fetch(offset - offset % MAX_BLOCK_BYTES, MAX_BLOCK_BYTES, length)
            if (cached := self._cached(offset, length)) is not None:
                return cached
        return self._fetch(offset, length, length)

    def _cached(self, offset: int, length: int) -> bytes | None:
        with self._mutex:
            self._require_usable()
            return None if self.writes_through else self._cache.get(offset, length)

    def _fetch(self, offset: int, length: int, piece: int) -> bytes:
        """Read a range from the device, apply the queued writes, and cache it in blocks of ``piece`` bytes."""
        with self._mutex:
            self._require_usable()
            pending = [item.step for item in (*self._running, *self._items) if isinstance(item.step, Write)]
            changes_before = self._cache.changes
            answer = self._overtake(lambda: self.read_now(self.below, offset, length))
        self._wait(answer.done, timing.LATE_SECONDS - self.silent_seconds, "it is too slow")
        block = bytearray(answer.result())
        for start, data in pending:
            first = max(start, offset)
            end = min(start + len(data), offset + length)
            if first < end:
                block[first - offset : end - offset] = data[first - start : end - start]
        with self._mutex:
            if changes_before == self._cache.changes and not self.writes_through:
                for position in range(0, length, piece):
                    self._cache.put(offset + position, bytes(block[position : position + piece]))
        return bytes(block)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Queue a write."""
        self._require_usable()
        check_block(self.size, offset, len(data))
        step = Write(offset, bytes(data))
        if self.writes_through:
            self.first_unsynced = min(self.first_unsynced, offset)  # even a failed write may leave a part
            self._perform_now(step)
            return
        if self.backlog >= self.limit:
            self._await_space()
        with self._mutex:
            # The wait also ends when a failure empties the queue. A write after lost ones would corrupt the node.
            self._require_usable()
            self.first_unsynced = min(self.first_unsynced, offset)
            self._cache.write(offset, step.data)
            self._append(_Item(step))

    async def sync(self) -> None:
        """Queue a sync, whose result ``last_sync`` will hold."""
        if self.writes_through:
            self._perform_now(Sync())
            self.first_unsynced = math.inf
            return
        with self._mutex:
            self._require_usable()
            self._queue_sync()

    def close(self) -> None:
        """Stop the worker, and close the device. A hung device is closed when its call returns."""
        self.stop()
        with self._mutex:
            self._closes_below = self._closes_below or bool(self._running)
        if not self._closes_below:
            self.below.close()

    # ---- for the owner

    def call[Result](self, function: Callable[[], Result], *, is_independent: bool = False) -> "Future[Result]":
        """Let the worker call a function after all that is queued. A DeviceError from it fails the queue.

        is_independent: call it even if an earlier item fails, as the release of a lock and the use of a view need.
        """
        done: Future[Result] = Answer()
        with self._mutex:
            if self.state is NodeState.CLOSED:
                done.set_exception(DisconnectedError(f"{self.name}: closed"))
            else:
                self._append(_Item(function, done, is_independent=is_independent))
                self.send()
        return done

    def barrier(self) -> Future[None]:
        """Return a future that ends once all that is queued has been performed, or dropped."""
        return self.call(lambda: None)

    def read_ahead(self, extents: Sequence[Extent]) -> Future[None]:
        """Let the worker of a served device cache some blocks, after all that is queued."""
        if (served := self._served) is None:
            return _finished()
        changes_before = self._cache.changes

        def fetch() -> None:
            blocks = self.response_times.measure(lambda: served.read_many(extents))
            with self._mutex:
                if changes_before == self._cache.changes:
                    for offset, block in blocks.items():
                        self._cache.put_ahead(offset, block)

        return self.call(fetch)

    def peek(self, offset: int, length: int) -> bytes | None:
        """Return a block if it is cached."""
        with self._mutex:
            return self._cache.get(offset, length)

    @property
    def can_freeze(self) -> bool:
        """Whether ``freeze`` works."""
        return self._served.can_freeze if self._served else self._batching is None

    def freeze(self) -> Future[Frozen]:
        """Return a view of the content after all that is queued. Only the worker may use it."""
        if self._served is None:
            return self.call(self._new_view)
        if (problem := self.problem) is None:
            return self.call(self._served.freeze)
        # The node may not be locked. Its refusal would fail the queue, and drop the next operation's requests.
        refused: Future[Frozen] = Answer()
        refused.set_exception(problem)
        return refused

    def watch_last_sync(self) -> Future[None]:
        """Send the queue, and return its last sync. Waking the caller for every sync would slow the worker down."""
        with self._mutex:
            sync = self.last_sync
            if not sync.done():
                self._watched.add(sync)
            self.send()
            return sync

    def send(self, *, needed: bool = False) -> None:  # noqa: ARG002 - a simulated queue may lag until it is needed
        """Stop holding back writes, and notice a hung device."""
        with self._mutex:
            if self._items:
                self._is_urgent = True
                self._work.notify()
            if self._running:
                seconds = self._sync_seconds if isinstance(self._running[0].step, Sync) else self._answer_seconds
                if self.silent_seconds > seconds and (self.state is not NodeState.HUNG or self._items):
                    self._fail(Event.HANG, DisconnectedError(f"{self.name}: did not answer within {seconds:g} s"))

    def drain(self, seconds: float | None = None) -> bool:
        """Wait for the queue to empty. Return False if one call takes longer than ``seconds``, or than LATE_SECONDS."""
        limit = timing.LATE_SECONDS if seconds is None else seconds
        wait_for_queues(lambda: not self.backlog or self.has_lost_writes or self.silent_seconds > limit, [self])
        return not self.backlog

    def drop_cache(self) -> None:
        """Let the next reads see the disk."""
        with self._mutex:
            self._cache.clear()

    # ---- callers

    def _append(self, item: _Item) -> None:
        cost = item.cost
        self._items.append(item)
        self.backlog += cost
        if self.backlog >= BATCH_BYTES:
            self.send()
        elif len(self._items) == 1:
            self._work.notify()

    def _queue_sync(self) -> None:
        done: Future[None] = Answer()
        self._append(_Item(Sync(), done))
        self.last_sync = done
        self.first_unsynced = math.inf

    def _overtake(self, read: Callable[[], bytes]) -> "Future[bytes]":
        """Queue a read ahead of the writes, but behind any call, which may take the node's lock."""
        done: Future[bytes] = Answer()
        place = max((index + 1 for index, item in enumerate(self._items) if callable(item.step)), default=0)
        self._items.insert(place, _Item(read, done, is_awaited=True))
        self.backlog += ITEM_BYTES
        return done

    def _perform_now(self, step: Write | Sync) -> None:
        self._wait(lambda: not self.backlog, timing.LATE_SECONDS, "it is too slow")
        done: Future[None] = Answer()
        with self._mutex:
            self._require_usable()
            self._cache.clear()
            self._append(_Item(step, done, is_awaited=True))
        self._wait(done.done, timing.LATE_SECONDS, "it is too slow")
        done.result()

    def _await_space(self) -> None:
        """Wait for a full queue to shrink. Raises DisconnectedError as ``_wait`` does.

        A busy writer keeps the interpreter from the workers, so a fast disk can have a full queue too. Unlike a slow
        one, it catches up as soon as the writer pauses.
        """
        cause = "it lags behind the other nodes"
        if self.is_spare():
            self._wait(lambda: self.backlog <= self.limit // 2, timing.CATCH_UP_SECONDS, cause)
        else:
            self._wait(lambda: self.backlog < self.limit, 0, cause)

    def _wait(self, ready: Callable[[], bool], late_after: float, cause: str) -> None:
        """Wait for the device. Raises DisconnectedError if it fails, or if it is late and the owner can spare it."""
        late = host.now() + late_after

        def has_ended() -> bool:
            if ready():
                return True
            if host.now() >= late and self.is_spare():
                self.evict(cause)
            self._require_usable()
            self.send(needed=True)
            return ready()

        wait_for(has_ended, self.changed)

    # ---- the worker

    def _start(self) -> None:
        try:
            host.current().start_thread(lambda: NO_DEADLINE.run(self._serve), self.name)
        except ordinary(RuntimeError, MemoryError) as error:
            raise ShortageError(f"{self.name}: {str(error) or 'out of memory'}") from None

    def _serve(self) -> None:
        try:
            while self.state is not NodeState.CLOSED:
                try:
                    self._work_once()
                except MemoryError, RuntimeError:  # the second if no lock can be allocated
                    host.current().sleep(timing.POLL_SECONDS)
        finally:
            for view in self._views:
                view.close()
        with self._mutex:
            self._running = []
        if self._closes_below:
            self.below.close()

    def _work_once(self) -> None:
        if self._running:  # a shortage has cut the last round short
            self._finish(None, DisconnectedError(f"{self.name}: the client ran out of memory"))
        if self._await_work(lambda: self._items, timing.IDLE_SECONDS if self._batching else math.inf):
            self._await_work(lambda: self._is_urgent, timing.GATHER_SECONDS)
        elif self._batching is not None:
            self.call(self._batching.idle)
        while self.advance():
            pass

    def _await_work(self, ready: Callable[[], object], seconds: float) -> bool:
        def has_work() -> object:
            return ready() or self._condition.state is NodeState.CLOSED

        return wait_for(has_work, self._work, seconds=seconds, every=math.inf)

    def read_now(self, source: Device | Frozen, offset: int, length: int) -> bytes:
        """Read from the device, or from a view of it, and record the time taken. Only the worker calls this."""
        return self.response_times.measure(lambda: at_once(source.read(offset, length)))

    def advance(self) -> bool:
        """Perform the next call on the device, and return False if there is none. Only the worker calls this."""
        with self._mutex:
            if not self._items:
                self._is_urgent = False
                return False
            self._take_batch()
        try:
            result = self._perform([item.step for item in self._running])
        except Exception as error:  # noqa: BLE001 - it goes to the caller, and must not end the worker
            self._finish(None, error)
        else:
            self._finish(result, None)
        return True

    def _take_batch(self) -> None:
        """Take the first item, and for a batching device the writes and syncs that fit into one message with it."""
        self._began = host.now()
        self._running = batch = [self._items[0]]
        self._items.popleft()
        if self._batching is not None and not callable(batch[0].step):
            free_bytes = (self._served.batch_bytes if self._served else BATCH_BYTES) - batch[0].cost
            while free_bytes > 0 and self._items and not callable(self._items[0].step):
                batch.append(self._items.popleft())
                free_bytes -= batch[-1].cost

    def _finish(self, result: object, failure: Exception | None) -> None:
        """Pass on the outcome of the running items."""
        with self._mutex:
            batch = self._running
            if failure is not None and not isinstance(failure, BusyError):
                self.errors += 1
            if failure is not None and (isinstance(failure, DisconnectedError) or not batch[0].is_awaited):
                error = failure if isinstance(failure, DeviceError) else DeviceError(f"{self.name}: {failure!r}")
                self._fail(Event.LOSE_LOCK if is_lock_lost(error) else Event.FAIL, error)
            if self._condition.state is NodeState.HUNG:
                self._condition = self._condition.after(Event.RETURN)
            if isinstance(batch[0].step, Sync) and self._batching is None:
                self._owes_sync = failure is not None
            must_notify = failure is not None or batch[0].is_awaited or callable(batch[0].step)
            must_notify |= self.backlog >= self.limit or not self._items
            backlog = self.backlog
            for item in batch:
                backlog -= item.cost
                if item.done is not None:
                    must_notify |= item.done in self._watched
                    self._watched.discard(item.done)
                    _conclude(item.done, result, failure)
            self._running = []
            self.backlog = max(backlog, ITEM_BYTES) if self._items else 0  # Ctrl-C may have left an item uncounted
        if must_notify:
            self.changed.notify()
            self.progressed()

    def _new_view(self) -> Frozen:
        view = FrozenView(self.below)
        self._views.append(view)
        return view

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


def _conclude(done: "Future[Any]", result: object, failure: Exception | None) -> None:
    if done.done():  # the queue has failed meanwhile
        return
    if failure is None:
        done.set_result(result)
    else:
        done.set_exception(failure)


def wait_for_queues(ready: Callable[[], object], queues: Collection[QueuedDevice], seconds: float = math.inf) -> bool:
    """Like ``wait_for``, for a condition that depends on queues. Meanwhile they work, and notice hung devices."""

    def has_ended() -> object:
        if ready():
            return True
        for queue in queues:
            queue.send(needed=True)
        return ready()

    return wait_for(has_ended, *(queue.changed for queue in queues), seconds=seconds)


def queue_of(device: object) -> QueuedDevice | None:
    """Return the queue in a stack of devices, if there is one."""
    while device is not None and not isinstance(device, QueuedDevice):
        device = getattr(device, "below", None)
    return device
