"""A node's queue of steps, shared by all clients and performed in order of arrival.

A step that waits for a lock or the device is set aside, with all later steps of its client. Waiting steps resume before
new ones start, the oldest first. Every node therefore grants locks in the order in which the fan-outs were sent.
Together with locking a parent before its child, that prevents deadlock.

This module has no threads and no randomness: the node's owner decides when it runs.
"""

import heapq
import threading
import types
from collections import deque
from collections.abc import Callable, Coroutine, Generator, Hashable, Iterator
from contextlib import AbstractContextManager, nullcontext
from contextvars import Context
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.deadline import with_deadline
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Step

QUEUE_LIMIT: Final = 1024
"""The most outstanding steps of a node. A node with more is treated as disconnected."""


class Fenced(Exception):
    """Raised when a node refuses a step because the client's session has ended."""


class Suspended(NamedTuple):
    """The condition that a suspended coroutine waits for."""

    ready: Callable[[], bool]
    why: str
    """The condition in words, for deadlock reports."""
    wakes: int | None = None
    """The tick at which the wait ends in any case."""
    is_lock: bool = False
    """Whether the wait is for another client."""


@types.coroutine
def suspended(why: Suspended) -> Generator[Suspended]:
    """Yield to the scheduler until the condition holds."""
    yield why


class TooLate(Exception):
    """Raised when a wait reaches its time limit."""


@types.coroutine
def within[Result](
    clock: Callable[[], int],
    ticks: int,
    operation: Coroutine[Suspended, None, Result],
    progress: Callable[[], int] = lambda: 0,
) -> Generator[Suspended, None, Result]:
    """Run an operation for at most so many ticks. Raises TooLate after abandoning it.

    progress: the time begins anew whenever this number changes.
    """
    end = clock() + ticks
    last_progress = progress()
    while True:
        try:
            wait = operation.send(None)
        except StopIteration as stop:
            result: Result = stop.value
            return result
        if progress() != last_progress:
            end = clock() + ticks
            last_progress = progress()
        while not wait.ready() and (wait.wakes is None or clock() < wait.wakes):
            if clock() >= end:
                operation.close()
                raise TooLate(f"timed out waiting for {wait.why}")
            yield Suspended(wait.ready, wait.why, end if wait.wakes is None else min(end, wait.wakes))


@dataclass(slots=True, eq=False)
class Errand:
    """A step sent to a node, and its answer."""

    client: Hashable
    """The sender, which owns any locks that the step takes."""
    node: int
    slot: int
    step: Step[Any]
    asked: Cluster
    even_empty: bool
    uncertain: tuple[Cluster, ...]
    """The clusters whose slot is outstanding until this answer arrives."""
    question: object | None
    """The fan-out that awaits the answer, if any."""
    times_lost: int = 0
    """The node's disconnect count as the client knew it. It identifies the mount that the slots refer to."""
    performed: bool = False
    """Whether the step ran. It is skipped if its slot is empty."""
    answer: Any = None
    raised: BaseException | None = None
    is_release: bool = False
    """Whether it is part of a release of all that an operation holds, which is sent at once, however large."""

    @property
    def is_silent(self) -> bool:
        """Whether no answer needs to be sent."""
        return self.question is None and not self.uncertain and self.raised is None


_NOTHING_YET: Final = Suspended(bool, "")


@dataclass(slots=True, eq=False)
class _Begun:
    """A started step, and the condition that it waits for."""

    errand: Errand
    coroutine: Coroutine[Suspended, None, object]
    waits: Suspended = _NOTHING_YET
    context: Context = field(default_factory=Context)
    """icontract skips a function's contracts while another call of it is in progress in the same context."""


class _Ending(threading.local):
    """The step that the present thread is abandoning."""

    errand: Errand | None = None


@dataclass(slots=True, eq=False)
class Node:
    """The queue of one node. It also implements ``Waiting`` for the code that runs there."""

    number: int
    """The number of the node's device, and of its slot in the PFS's clusters."""
    reply: Callable[[Errand], None]
    """Receives each completed errand that is not silent."""
    clock: Callable[[], int] = lambda: 0
    """Returns the present tick."""
    limit: int = QUEUE_LIMIT
    """The most outstanding steps, at least 1."""
    mutex: AbstractContextManager[Any] = field(default_factory=nullcontext)
    """Guards the queue, since senders and the worker may be different threads."""
    wake: Callable[[], None] = lambda: None
    """Called when a step is queued."""
    may_overtake: Callable[[Hashable], bool] = lambda _client: True
    """Returns whether a client's step may start while those of others wait."""
    connected: bool = True
    times_lost: int = 0
    """The number of disconnects."""
    _queues: dict[Hashable, deque[tuple[int, Errand]]] = field(default_factory=dict)
    """Each client's steps with their numbers of arrival, so that finding the next one scans no backlog."""
    _arrived: int = 0
    _queued: int = 0
    _waiting: list[_Begun] = field(default_factory=list)
    _running: Errand | None = None
    _ending: _Ending = field(default_factory=_Ending)

    # ---- for senders

    def accept(self, errand: Errand) -> bool:
        """Queue a step. Return False if the node is disconnected, was remounted since, or has a full queue."""
        with self.mutex:
            if not self.connected or errand.times_lost != self.times_lost:
                return False
            if not errand.is_release and self._is_full():
                return False
            self._queues.setdefault(errand.client, deque()).append((self._arrived, errand))
            self._arrived += 1
            self._queued += 1
        self.wake()
        return True

    def _is_full(self) -> bool:
        """A release does not count, because its size says nothing about the node's speed."""
        return self.owes >= self.limit and self.owes - sum(errand.is_release for errand in self.queued()) >= self.limit

    def queued(self) -> list[Errand]:
        """Return the steps that have not started, in order of arrival."""
        return [errand for _, errand in heapq.merge(*self._queues.values())]

    @property
    def owes(self) -> int:
        """The number of outstanding steps."""
        return self._queued + len(self._waiting) + (self._running is not None)

    @property
    def is_busy(self) -> bool:
        """Whether a step is running, which cannot be interrupted."""
        return self._running is not None

    # ---- for the owner

    def disconnect(self) -> None:
        """Drop all steps without answering them (L1383-1385)."""
        with self.mutex:
            self.connected = False
            self.times_lost += 1
            self._queues = {}
            self._queued = 0
            waiting = self._waiting
            self._waiting = []
        for begun in waiting:
            self._abandon(begun)

    def _abandon(self, begun: _Begun) -> None:
        """Close a suspended step. Its locks vanish with the node's memory. Another thread may be running a step."""
        self._ending.errand = begun.errand
        try:
            begun.coroutine.close()
        except ordinary(RuntimeError):  # cleanup within a lookup releases more than it holds; the memory is discarded
            pass
        finally:
            self._ending.errand = None

    def reconnect(self) -> None:
        """Accept steps again. The owner must have remounted the node."""
        self.connected = True

    def carry_on(self) -> bool:
        """Run one step until it waits or ends. Return False if no step can run."""
        with self.mutex:
            begun = self._next()
            if begun is None:
                return False
            self._running = begun.errand
            times_lost = self.times_lost
        errand = begun.errand
        try:
            begun.waits = with_deadline(begun.context).run(begun.coroutine.send, None)
        except StopIteration as stop:
            errand.answer = stop.value
        except ordinary(Exception) as error:  # every error goes to the client
            errand.raised = error
        else:
            with self.mutex:
                lost = times_lost != self.times_lost
                if not lost:
                    self._waiting.append(begun)
            if lost:
                self._abandon(begun)
            self._running = None
            return True
        self._running = None
        if times_lost == self.times_lost and not errand.is_silent:
            self.reply(errand)
        return True

    def can_carry_on(self) -> bool:
        """Return whether a step can run."""
        return self.next_errand() is not None

    def next_errand(self) -> Errand | None:
        """Return the step that would run next."""
        for begun in self._waiting:
            if begun.waits.ready():
                return begun.errand
        return self._first_in_queue()

    def waiting_clients(self) -> set[Hashable]:
        """Return the clients whose next step has begun, and waits."""
        return {begun.errand.client for begun in self._waiting}

    def _first_in_queue(self) -> Errand | None:
        """Return the first queued step whose client has no step waiting here."""
        heads = [queue[0] for queue in self._queues.values()]
        if self._waiting:
            held_up = self.waiting_clients()
            heads = [head for head in heads if head[1].client not in held_up and self.may_overtake(head[1].client)]
        return min(heads)[1] if heads else None

    def _next(self) -> _Begun | None:
        for begun in self._waiting:
            if begun.waits.ready():
                self._waiting.remove(begun)
                return begun
        errand = self._first_in_queue()
        if errand is None:
            return None
        queue = self._queues[errand.client]
        queue.popleft()
        self._queued -= 1
        if not queue:
            del self._queues[errand.client]
        return _Begun(errand, _perform(errand))

    def waits(self) -> Iterator[tuple[Hashable, Suspended]]:
        """Yield the client and the condition of each waiting step, the oldest first."""
        return ((begun.errand.client, begun.waits) for begun in self._waiting)

    def waits_for_a_lock(self, client: Hashable) -> bool:
        """Return whether a client's step waits here, and all waiting steps wait only for other clients' locks."""
        with self.mutex:
            is_at_rest = self._running is None and self.next_errand() is None
            held_up = is_at_rest and all(begun.waits.is_lock for begun in self._waiting)
            return held_up and any(begun.errand.client == client for begun in self._waiting)

    # ---- Waiting

    def caller(self) -> Hashable:
        """Return the client of the running step, or None outside a step."""
        errand = self._ending.errand or self._running
        return None if errand is None else errand.client

    async def until(self, ready: Callable[[], bool], why: str) -> None:
        """See ``Waiting``."""
        while not ready():
            await suspended(Suspended(ready, why, is_lock=True))

    async def ticks(self, count: int) -> None:
        """See ``Waiting``."""
        wakes = self.clock() + count
        await suspended(Suspended(lambda: self.clock() >= wakes, f"tick {wakes}", wakes))

    async def for_ever(self, why: str) -> None:
        """See ``Waiting``."""
        while True:
            await suspended(Suspended(bool, why))


async def _perform(errand: Errand) -> object:
    """Run the step, unless its slot is empty."""
    errand.performed = errand.even_empty or errand.asked.array[errand.slot].chain is not None
    return await errand.step(errand.slot) if errand.performed else None
