"""The promises of a served node: its lock admits one client, and its stamp changes with its disk.

A *served* node is one that clients reach over the network. It grants its lock with a *token*, which the holder sends
with later requests, and for a *lease*, which ends after a time of silence. A request that is refused for lack of the
right to make it is *fenced*. Requests are numbered, and a repeated one must not write again.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import Final

from hammer2_cluster.core import timing
from hammer2_cluster.store.network import messages as m
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.simulator.events import Exchange, Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("a node serves only the holder of its lock, and its stamp changes with its disk")


@dataclass(slots=True)
class _Lock:
    """A node's lock, as its messages since its start show it."""

    holder: bytes = b""
    token: bytes = b""
    last_answered_at: float = 0
    """When the node last answered the holder, by its own clock."""
    promised: int = 0
    views: set[bytes] = field(default_factory=set)
    last_requests: dict[bytes, int] = field(default_factory=dict)

    def release(self) -> None:
        self.holder = self.token = b""


class NodeLocks:
    """Follows the requests and answers of all served nodes.

    The checker rebuilds each node's lock from the messages, so it does not depend on the node's own record of it. A
    lock may pass to another client only after a release or a whole lease of silence. Otherwise two clients could
    both believe that they hold it.
    """

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Follow a world."""
        self._world: Final = world
        self._history: Final = history
        self._locks: Final = defaultdict[int, _Lock](_Lock)
        self._changes: Final = defaultdict[int, int](int)
        """For each node, its starts and the requests that have written to its disk."""
        self._changes_at_stamp: Final[dict[tuple[int, bytes], int]] = {}
        world.events.node_started.listeners.append(self._started)
        world.events.exchanged.listeners.append(self._exchanged)

    def _started(self, node: int) -> None:
        self._locks[node] = _Lock()
        self._changes[node] += 1

    def _exchanged(self, exchange: Exchange) -> None:
        node = exchange.node
        request = exchange.request
        answer = exchange.answer
        lock = self._locks[node]
        question = request.question
        refusal = answer.reason if isinstance(answer, m.Refusal) else None
        has_changed = exchange.has_written and not isinstance(question, m.Hello)  # Hello may rewrite a block as it is
        if refusal == "invalid":
            PROMISE.require(not has_changed, f"node {node} has written for a request that it calls invalid")
            return
        is_refused = refusal == "fenced" and not has_changed
        PROMISE.require(
            request.node in (None, node) or is_refused, f"node {node} answers a request for node {request.node}"
        )
        last = lock.last_requests.get(request.client, -1)
        if request.number <= last:
            self._world.events.met(Rare.REPEATED_REQUEST)
            PROMISE.require(not has_changed, f"node {node} performs a request twice")
            PROMISE.require(
                request.number == last or refusal, f"node {node} performs a request that a later one has overtaken"
            )
            return
        lock.last_requests[request.client] = request.number
        if has_changed or refusal is None:
            self._check_token(exchange, lock)
        if refusal == "fenced" and isinstance(question, m.Commit):
            self._world.events.met(Rare.FENCED_COMMIT)
        if has_changed or (isinstance(question, m.Replace) and refusal is None):
            self._changes[node] += 1
        self._follow(exchange, lock)
        if isinstance(answer, m.State):
            changes = self._changes_at_stamp.setdefault((node, answer.stamp), self._changes[node])
            PROMISE.require(
                changes == self._changes[node], f"node {node} shows an old stamp after a write or a restart"
            )

    def _check_token(self, exchange: Exchange, lock: _Lock) -> None:
        match question := exchange.request.question:
            case m.Commit() | m.Freeze() | m.Retire():
                is_admitted = bool(lock.token) and question.token == lock.token
            case m.Read():
                is_admitted = question.token in (b"", lock.token) or question.token in lock.views
            case m.Replace():
                is_admitted = self._world.site.is_deleted(exchange.node) or question.token == lock.token != b""
            case _:
                is_admitted = True
        PROMISE.require(is_admitted, f"node {exchange.node} performs a {type(question).__name__} without its lock")

    def _follow(self, exchange: Exchange, lock: _Lock) -> None:
        client = exchange.request.client
        question = exchange.request.question
        answer = exchange.answer
        if isinstance(question, m.Lock | m.Unlock) and client == lock.holder:
            lock.release()
        if isinstance(answer, m.State):
            match question:
                case m.Lock():
                    self._check_grant(exchange, lock)
                    lock.holder, lock.token = client, answer.token
                case m.Freeze():
                    lock.views.add(answer.token)
                case m.Commit():
                    self._check_commit(exchange, question, lock)
                case m.Replace() if self._world.site.is_deleted(exchange.node):
                    lock.release()
            lock.promised = answer.promised
        if client == lock.holder:
            lock.last_answered_at = exchange.ended

    def _check_grant(self, exchange: Exchange, lock: _Lock) -> None:
        node = exchange.node
        if exchange.found_unsynced_header:
            self._world.events.met(Rare.LOCK_OVER_UNSYNCED_HEADER)
        PROMISE.require(
            not exchange.drive.has_unsynced_header, f"node {node} grants its lock over a header that is not synced"
        )
        if lock.holder:
            self._world.events.met(Rare.EXPIRED_LEASE)
            silent_seconds = exchange.ended - lock.last_answered_at
            PROMISE.require(
                silent_seconds >= timing.LEASE_SECONDS - 1e-6,
                f"node {node} passes its lock on after {silent_seconds:.3f} s of a lease",
            )
            PROMISE.require(
                self._history.has_had_faults,
                f"a client without faults has neither renewed nor released node {node}",
            )

    def _check_commit(self, exchange: Exchange, commit: m.Commit, lock: _Lock) -> None:
        node = exchange.node
        drive = exchange.drive
        PROMISE.require(commit.epoch >= lock.promised, f"node {node} accepts a commit from an epoch that has ended")
        if commit.steps and isinstance(commit.steps[-1], m.Barrier | m.Promise):
            PROMISE.require(not drive.unsynced, f"node {node} answers a commit before it has synced")
        for step in commit.steps:
            if isinstance(step, m.Promise):
                PROMISE.require(
                    (drive.disk.promise or 0) >= step.epoch, f"node {node} answers a promise that its disk lacks"
                )
