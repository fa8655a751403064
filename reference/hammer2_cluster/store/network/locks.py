"""Lock the remote nodes of a store for one operation. A node that is not locked takes no part in it."""

from collections.abc import Callable, Collection, Mapping
from concurrent.futures import Future
from enum import Enum, auto
from functools import partial
from itertools import count
from typing import Final, NamedTuple

from hammer2_cluster.core import contracts, host, timing
from hammer2_cluster.core.deadline import check_deadline, pause
from hammer2_cluster.core.errors import TimedOutError
from hammer2_cluster.storage.device.device import is_lock_lost
from hammer2_cluster.storage.device.node_state import NodeState
from hammer2_cluster.storage.device.queued import QueuedDevice, wait_for_queues
from hammer2_cluster.store.network.messages import LAST_TICKET
from hammer2_cluster.store.network.remote import RemoteNode, lock_pause
from hammer2_models.store import locking


class Step(Enum):
    """What a client does next, while it takes the locks."""

    WAIT = auto()
    RETRY = auto()
    """Ask the busy nodes again."""
    BACK_OFF = auto()
    """Give up the locks, keep the places in line, and ask again. Otherwise two clients would wait for each other."""
    GIVE_UP = auto()
    DONE = auto()


class Tally(NamedTuple):
    """The answers to a client's requests. A node that has failed is in none of the counts."""

    has_majority: bool
    """Whether most masters are locked or local."""
    busy: int
    pending: int
    silent: int
    """Of the pending nodes, those that had used up their time before this operation began."""


@contracts.ensure(
    lambda tally, result: result is not Step.DONE or tally.has_majority or tally.busy + tally.pending == 0,
    "a client settles for a minority only if the other nodes have failed",
)
@contracts.ensure(
    lambda tally, result: result not in (Step.WAIT, Step.RETRY) or tally.has_majority or tally.busy == 0,
    "a client never waits for another while it holds only a minority",
)
def next_step(tally: Tally, waited: float, majority_held: float, patient: bool) -> Step:
    """Decide how to go on, after so many seconds in all, and so many with a majority."""
    if tally.busy == 0 and tally.pending == 0:
        return Step.DONE
    if tally.has_majority:
        if majority_held > (sum(timing.RESEND_SECONDS) if patient else timing.STRAGGLER_SECONDS):
            return Step.DONE
        if not patient and tally.busy == 0 and tally.silent == tally.pending:
            return Step.DONE
    if tally.busy == 0:
        return Step.WAIT
    if waited > timing.BUSY_SECONDS:
        return Step.GIVE_UP
    return Step.RETRY if tally.has_majority else Step.BACK_OFF


class _Requests(NamedTuple):
    """Lock requests, by their state at one moment."""

    granted: list[int]
    busy: list[int]
    pending: list[int]

    @classmethod
    def of(cls, requests: Mapping[int, Future[None]]) -> "_Requests":
        found = cls([], [], [])
        for node, request in requests.items():
            if not request.done():
                found.pending.append(node)
            elif request.exception() is None:
                found.granted.append(node)
            elif is_lock_lost(request.exception()):
                found.busy.append(node)
        return found


class NodeLocks:
    """The locks of one client.

    Requests go through the nodes' queues, so a lock is released only after the writes that were made under it. Every
    request is followed by a release, which no failure drops. A node that refuses the client is LOCKED_OUT until the
    next ``take``, and needs no probe.
    """

    def __init__(self, queues: Mapping[int, QueuedDevice]) -> None:
        """Manage those of the queues that lead to remote nodes."""
        self.remote: Final = {
            node: queue.below for node, queue in queues.items() if isinstance(queue.below, RemoteNode)
        }
        self._queues: Final = {node: queues[node] for node in self.remote}
        self._numbers: Final = count()
        self._asked: Final[dict[int, int]] = {}
        """For each node that is still to be unlocked: the number of the last request for its lock."""
        self._oldest: Final[dict[int, tuple[Future[None], float]]] = {}
        """The oldest unanswered lock request of each node, and when it was sent."""
        self._ticket = LAST_TICKET
        self._has_majority = False
        for remote in self.remote.values():
            remote.has_majority = lambda: self._has_majority
            remote.is_client_active = self._is_active

    def _is_active(self) -> bool:
        return any(host.now() < node.used_at + timing.STALLED_SECONDS for node in self.remote.values())

    def _draw_ticket(self) -> None:
        """Take a place behind all clients that the nodes are known to have seen. Random low bits break ties."""
        clocks = [node.clock for node in self.remote.values() if node.clock is not None]
        if self._ticket == LAST_TICKET and clocks:
            tie = int.from_bytes(host.current().random_bytes(2))
            self._ticket = min((max(clocks) | 0xFFFF) + 1 + tie, LAST_TICKET - 1)

    def _request(self, node: int, *, unchanged: bool) -> Future[None]:
        self._asked[node] = next(self._numbers)
        request = self._queues[node].call(partial(self.remote[node].lock, self._ticket, unchanged=unchanged))
        if node not in self._oldest or self._oldest[node][0].done():
            self._oldest[node] = request, host.now()
        return request

    def _was_silent(self, node: int, moment: float) -> bool:
        """Return whether a node had used up its time before a moment, and has not answered since.

        Without this, operations with short timeouts would each begin the wait for it anew, and all fail.
        """
        request, asked_at = self._oldest[node]
        return asked_at + timing.STRAGGLER_SECONDS < moment and not request.done()

    def _usable(self) -> list[int]:
        return [node for node, queue in self._queues.items() if queue.state in (NodeState.UP, NodeState.LOCKED_OUT)]

    def keep(self, voters: Collection[int], needed: int, *, patient: bool = False) -> bool:
        """Return whether enough voters are locked and unchanged since this client's last operation.

        Any other client's acknowledged write has changed one node of every majority, so the caches are then valid.
        patient: wait for every node, and fail if another client has any of them.
        """
        self._draw_ticket()
        requests = {
            node: self._request(node, unchanged=True) for node, queue in self._queues.items() if queue.problem is None
        }
        votes = {node: request for node, request in requests.items() if node in voters}
        local = len({*voters} - self.remote.keys())

        def is_decided() -> bool:
            granted, busy, pending = _Requests.of(votes)
            locked = local + len(granted)
            return bool(busy) or locked >= needed or locked + len(pending) < needed

        wait_for_queues(is_decided, self._queues.values())
        granted, busy, _ = _Requests.of(votes)
        if busy:  # a refusal that came only during ``take`` would look like a rival, and cost a round trip
            wait_for_queues(lambda: not _Requests.of(requests).pending, self._queues.values(), timing.POLL_SECONDS)
        self._has_majority = not busy and locking.caches_are_valid(local + len(granted), needed)
        if self._has_majority and patient:
            wait_for_queues(lambda: not _Requests.of(requests).pending, self._queues.values())
            self._has_majority = not _Requests.of(requests).busy
        return self._has_majority

    def _greet(self) -> None:
        """Find the nodes that do not answer, without holding the others' locks meanwhile."""
        self.release()
        usable = self._usable()
        earlier = [self._queues[node].barrier() for node in usable]  # if these requests fail, the node may yet be back
        wait_for_queues(lambda: all(barrier.done() for barrier in earlier), self._queues.values())
        greetings = []
        for node in usable:
            self._queues[node].resume()
            greetings.append(self._queues[node].call(self.remote[node].hello))
        wait_for_queues(lambda: all(greeting.done() for greeting in greetings), self._queues.values())

    def take(self, is_majority: Callable[[Collection[int], float], bool], *, patient: bool) -> list[int]:
        """Lock the usable remote nodes, and return those that have not answered. Raises TimedOutError.

        is_majority: whether these locked nodes are enough. It is also given the seconds that the client has waited.
        patient: give every node its full time, for a repair or because most nodes were not most masters.
        """
        if patient:
            self._greet()
        self._has_majority = False
        began = last_without_majority = host.now()
        requests: dict[int, Future[None]] = {}
        to_ask = self._usable()
        while True:
            granted, busy, pending = self._ask(to_ask, requests)
            self._has_majority = is_majority(granted, host.now() - began)
            now = host.now()
            if not self._has_majority:
                last_without_majority = now
            silent = sum(self._was_silent(node, began) for node in pending)
            tally = Tally(self._has_majority, len(busy), len(pending), silent)
            step = next_step(tally, now - began, now - last_without_majority, patient)
            if step is Step.DONE:
                return pending
            if step is Step.GIVE_UP:
                raise TimedOutError(f"timed out after {timing.BUSY_SECONDS:g} s while another client used the nodes")
            to_ask = busy
            if step is Step.BACK_OFF:
                self._back_off(granted)
                to_ask = busy + granted
            if step is not Step.WAIT:
                pause(lock_pause(now - began))

    def _back_off(self, granted: list[int]) -> None:
        """Hold no lock while waiting for another client. A node that has failed may still be locked from before."""
        for node in granted:
            self._queues[node].call(partial(self.remote[node].unlock, waits=True), is_independent=True)
        self._release(self._asked.keys() - self._usable())

    def _ask(self, nodes: list[int], requests: dict[int, Future[None]]) -> _Requests:
        """Add requests for these nodes' locks, and wait briefly for all answers."""
        check_deadline()
        self._draw_ticket()
        for node in nodes:
            self._queues[node].resume()
            requests[node] = self._request(node, unchanged=False)
        wait_for_queues(lambda: not _Requests.of(requests).pending, self._queues.values(), timing.POLL_SECONDS)
        return _Requests.of(requests)

    def release(self) -> None:
        """Unlock each node after its queued writes."""
        self._ticket = LAST_TICKET
        self._has_majority = False
        self._release([*self._asked])

    def _release(self, nodes: Collection[int]) -> None:
        for node in nodes:
            self._queues[node].call(partial(self._unlock, node, self._asked[node]), is_independent=True)
            del self._asked[node]

    def _unlock(self, node: int, number: int) -> None:
        if self._asked.get(node, number) == number:  # otherwise a later Lock follows, which gives up the old lock too
            self.remote[node].unlock()
