"""Lock the remote nodes of a store for one operation. A node that is not locked takes no part in it."""

from collections.abc import Callable, Collection, Mapping
from concurrent.futures import Future
from functools import partial
from typing import Final

from hammer2_cluster.core import host
from hammer2_cluster.device.device import BusyError
from hammer2_cluster.device.queued import BATCH_BYTES, SLICE_SECONDS, QueuedDevice
from hammer2_cluster.filesystem.directory import TimedOutError
from hammer2_cluster.network.messages import LAST_TICKET
from hammer2_cluster.network.remote import RESEND_SECONDS, RemoteNode, lock_pause
from hammer2_spec import locking

STRAGGLER_SECONDS: Final = 0.5
"""How long a mount waits for the other nodes once most are locked. Those that miss it need a resync."""
BUSY_SECONDS: Final = 60.0
"""How long to wait for other clients."""
STALLED_SECONDS: Final = 5.0
"""An operation that uses no node for this long, such as a put from a stalled source, stops renewing its leases."""


class Turns:
    """The locks of one client."""

    def __init__(self, queues: Mapping[int, QueuedDevice]) -> None:
        """Manage those of the queues that lead to remote nodes."""
        self._queues: Final = queues
        self.remote: Final = {n: it.below for n, it in queues.items() if isinstance(it.below, RemoteNode)}
        self._asked: Final[set[int]] = set()
        self._oldest: Final[dict[int, tuple[Future[None], float]]] = {}
        """For each node, a request for its lock and the time of it. It is kept for as long as it is unanswered."""
        self._ticket = LAST_TICKET
        for node in self.remote.values():
            node.is_client_active = self._is_active

    def _is_active(self) -> bool:
        return any(host.now() < node.used_at + STALLED_SECONDS for node in self.remote.values())

    def _draw_ticket(self) -> None:
        """Take a place behind all clients that the nodes are known to have seen. Random low bits break ties."""
        clocks = [node.clock for node in self.remote.values() if node.clock is not None]
        if self._ticket == LAST_TICKET and clocks:
            tie = int.from_bytes(host.current().random_bytes(2))
            self._ticket = min((max(clocks) | 0xFFFF) + 1 + tie, LAST_TICKET - 1)

    def _lock(self, n: int, *, unchanged: bool) -> Future[None]:
        self._asked.add(n)
        lock = self._queues[n].call(partial(self.remote[n].lock, self._ticket, unchanged=unchanged))
        if n not in self._oldest or self._oldest[n][0].done():
            self._oldest[n] = lock, host.now()
        return lock

    def _was_silent(self, n: int, at: float) -> bool:
        """Return whether a node had used up its time before a moment, and has not answered since.

        Without this, operations with short timeouts would each begin the wait for it anew, and all fail.
        """
        lock, asked_at = self._oldest[n]
        return asked_at + STRAGGLER_SECONDS < at and not lock.done()

    def keep(self, voters: Collection[int], needed: int, poll: Callable[[], None]) -> bool:
        """Return whether enough voters are locked and unchanged since this client's last operation.

        Any other client's acknowledged write has changed one node of every majority, so the caches are then valid.
        """
        for queue in (self._queues[n] for n in self.remote):
            if queue.backlog > queue.limit + BATCH_BYTES:  # writers stop at the limit, but readers add locks
                queue.evict("it lags behind the other nodes")
        self._draw_ticket()
        locks = {n: self._lock(n, unchanged=True) for n in self.remote if self._queues[n].problem is None}
        pending = [lock for n, lock in locks.items() if n in voters]
        granted = len({*voters} - self.remote.keys())
        while granted < needed <= granted + len(pending):
            poll()
            host.current().wait(pending, SLICE_SECONDS)
            done = [lock for lock in pending if lock.done()]
            if any(isinstance(lock.exception(), BusyError) for lock in done):
                return False
            granted += sum(lock.exception() is None for lock in done)
            pending = [lock for lock in pending if lock not in done]
        return locking.caches_are_valid(granted, needed)

    def _greet(self, poll: Callable[[], None]) -> None:
        """Find the nodes that do not answer, without holding the others' locks meanwhile."""
        self.release()
        pending = []
        for n in filter(self._is_usable, self.remote):
            self._queues[n].resume()
            pending.append(self._queues[n].call(self.remote[n].hello))
        while pending := [it for it in pending if not it.done()]:
            poll()
            host.current().wait(pending, SLICE_SECONDS)

    def _is_usable(self, n: int) -> bool:
        return isinstance(self._queues[n].problem, BusyError | None)

    def take(self, nodes: int, local: int, poll: Callable[[], None], *, patient: bool) -> None:
        """Lock the usable remote nodes, of a store with so many nodes and local images. Raises TimedOutError.

        patient: give every node its full time, for a repair or because most nodes were not most masters.
        """
        if patient:
            self._greet(poll)
        began, most_since = host.now(), None
        locks: dict[int, Future[None]] = {}
        busy = [*filter(self._is_usable, self.remote)]
        while busy or not all(lock.done() for lock in locks.values()):
            self._draw_ticket()
            for n in busy:
                self._queues[n].resume()
                locks[n] = self._lock(n, unchanged=False)
            until = host.now() + SLICE_SECONDS
            while (pending := [it for it in locks.values() if not it.done()]) and host.now() < until:
                host.current().wait(pending, until - host.now())
            poll()
            now, errors = host.now(), {n: lock.exception() for n, lock in locks.items() if lock.done()}
            busy = [n for n, error in errors.items() if isinstance(error, BusyError)]
            granted = [n for n, error in errors.items() if error is None]
            has_most = 2 * (local + len(granted)) > nodes
            most_since = (most_since or now) if has_most else None
            if most_since and now > most_since + (sum(RESEND_SECONDS) if patient else STRAGGLER_SECONDS):
                break
            if has_most and not (patient or busy) and all(self._was_silent(n, began) for n in locks.keys() - errors):
                break
            if busy:
                if now > began + BUSY_SECONDS:
                    raise TimedOutError(f"timed out after {BUSY_SECONDS:g} s while another client used the nodes")
                if not has_most:  # or two clients would wait for each other
                    for n in granted:
                        self._queues[n].call(partial(self.remote[n].unlock, waits=True))
                    busy += granted
                host.current().sleep(lock_pause(now - began))
            elif len(errors) == len(locks):
                return
        for n, lock in locks.items():
            if not lock.done():
                self._queues[n].evict("it does not answer")

    def release(self) -> None:
        """Unlock each node after its queued writes."""
        self._ticket = LAST_TICKET
        while self._asked:
            n = self._asked.pop()
            self._queues[n].call(partial(self._unlock, n))

    def _unlock(self, n: int) -> None:
        if n not in self._asked:  # otherwise the next operation's Lock follows, which gives up the old lock too
            self.remote[n].unlock()
