"""A client's connection to one node."""

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import accumulate
from typing import Final, NamedTuple, Protocol

import msgspec

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.storage.device import queued
from hammer2_cluster.storage.device.crash import Sync, Write
from hammer2_cluster.storage.device.device import (
    BusyError,
    DeviceError,
    DisconnectedError,
    Extent,
    FullError,
    LockLostError,
    ReadError,
    WriteError,
)
from hammer2_cluster.storage.device.frozen import Frozen
from hammer2_cluster.storage.tree.layout import HEADER_BYTES, HEADER_COUNT, PROMISE_OFFSET
from hammer2_cluster.storage.tree.promises import promised_in
from hammer2_cluster.store.network import messages as m
from hammer2_models.store import locking

_FIRST_BATCH_BYTES: Final = 1 << 16
_MAX_READ_BYTES: Final = 6 << 16
"""The most that is read in one round trip."""
_ERRORS: Final[dict[m.Reason, type[DeviceError]]] = {
    "busy": BusyError,
    "fenced": LockLostError,
    "read": ReadError,
    "write": WriteError,
    "full": FullError,
}


class Link(Protocol):
    """A transport that may lose, delay and repeat messages. Its methods raise DisconnectedError.

    One that is connected, and would notice the death of its peer, may say so in an attribute ``has_heartbeat``.
    """

    name: str

    def send(self, frame: bytes) -> None:
        """Send a message without waiting."""

    def receive(self, seconds: float) -> bytes | None:
        """Return the next message, or None after so many seconds."""

    def close(self) -> None:
        """Disconnect."""


class Faults(NamedTuple):
    """Why a node is unwritable, and why it is damaged. Either may be empty."""

    unwritable: str
    unreadable: str


def lock_pause(waited: float) -> float:
    """Return the pause before the next request for a lock, after so many seconds of waiting."""
    return min(max(timing.FIRST_LOCK_PAUSE_SECONDS, waited / 10), timing.LAST_LOCK_PAUSE_SECONDS)


def _adapted(batch_bytes: int, moved_bytes: int, began: float) -> int:
    """Aim at batches that take BATCH_SECONDS. A small batch says nothing about the speed of the link."""
    smallest = _FIRST_BATCH_BYTES // 2
    if moved_bytes < smallest:
        return batch_bytes
    fitting = moved_bytes * timing.BATCH_SECONDS / max(host.now() - began, 1e-6)
    return int(max(smallest, min(fitting, 4 * batch_bytes)))


def _batch_of(extents: Sequence[Extent], batch_bytes: int) -> Sequence[Extent]:
    """Return the first extent, and as many of the next ones as fit into a batch with it."""
    totals = accumulate(extent.length for extent in extents)
    return extents[: max(1, sum(total <= batch_bytes for total in totals))]


class RemoteNode:
    """A node behind a link, as a read-only device that takes whole commits. Not thread-safe.

    Requests are numbered, and a resent request keeps its number. The node can therefore perform each change once, and
    the client can ignore late replies to earlier requests.
    """

    def __init__(
        self,
        link: Link,
        cluster: bytes = b"",
        *,
        observing: bool = False,
        resends: Sequence[float] | None = None,
        node: int | None = None,
        sync_seconds: float = 0,
    ) -> None:
        """Connect to a node of this cluster, and to no other than ``node``. An observer reads without the lock.

        resends: the waits for a reply; by default RESEND_SECONDS.
        sync_seconds: the wait for a request that syncs, if longer than ``resends``. The link must notice a dead peer.
        """
        self.name: Final = link.name
        self._link: Final = link
        self.cluster: Final = cluster
        self._node: Final = node
        self._observing: Final = observing
        self._resends: Final = timing.RESEND_SECONDS if resends is None else resends
        self._sync_seconds: Final = sync_seconds
        self._client: Final = host.current().random_bytes(16)
        self._prober: Final = host.current().random_bytes(16)
        """Probes come from another client id, so that they overtake no request."""
        self._number = 0
        self._epoch = 0
        self._stamp = 0
        self._token = b""
        self._is_in_line = False
        self._unused_grant: tuple[m.State, float] | None = None
        """A grant that came with a new stamp, and when. It is good for a client that has dropped its caches."""
        self._early: dict[int, m.Answer | None] = {}
        """By number, the answers to the reads that ``read_many`` has sent without waiting."""
        self.used_at = 0.0
        """The time at which the last request ended, or infinity during one. Renewals and views do not count."""
        self.is_client_active: Callable[[], bool] = lambda: True
        """Whether to renew the lease."""
        self.has_majority: Callable[[], bool] = lambda: False
        """Whether the operation has locked a majority of the nodes, and so goes first at this one."""
        self.is_needed: Callable[[], bool] = lambda: False
        """Whether the other nodes that answer are too few."""
        self.at_first_grant: Callable[[], object] = lambda: None
        """Called once, while this client holds the node's lock."""
        self._silent_seconds = 0.0
        """How long the client has waited in vain since the node's last reply."""
        self.size = 0
        """In bytes; known after ``hello`` or ``lock``."""
        self.batch_bytes = _FIRST_BATCH_BYTES
        self._read_bytes = _FIRST_BATCH_BYTES
        """How much to read in one round trip. The link may be faster in one direction."""
        self.clock: int | None = None
        """The highest ticket that the node is known to have seen."""
        self.report: m.Report | None = None
        """The node's last state."""

    @property
    def can_freeze(self) -> bool:
        """Whether the node has answered."""
        return self.report is not None

    def _frame(self, number: int, client: bytes, question: m.Question) -> bytes:
        return m.encode(m.Request(m.VERSION, number, client, self.cluster, question, self._node))

    def _send(self, question: m.Question, client: bytes) -> int:
        self._number += 1
        self._link.send(self._frame(self._number, client, question))
        return self._number

    def _waits(self, question: m.Question) -> Iterator[float]:
        yield from self._resends
        steps = question.steps if isinstance(question, m.Commit) else ()
        syncs = isinstance(question, m.Replace | m.Retire) or any(
            isinstance(step, m.Barrier | m.Promise) for step in steps
        )
        waited = sum(self._resends)
        while waited < self._sync_seconds and (syncs or self._may_outwait_another_sync()):
            yield min(waited, self._sync_seconds - waited)  # few probes, because a syncing node reads none
            waited *= 2

    def _may_outwait_another_sync(self) -> bool:
        """A node answers one request at a time, so one whose process is alive may be syncing for another client."""
        return (
            getattr(self._link, "has_heartbeat", False)
            and self._silent_seconds < self._sync_seconds
            and self.is_needed()
        )

    def _exchange(self, question: m.Question) -> m.Reply:
        """Send a question, and again only if a later probe is answered first: then it, or its reply, was lost."""
        number = first_probe = self._send(question, self._client)
        waited = 0.0
        for attempt, seconds in enumerate(self._waits(question)):
            if attempt:
                self._send(m.Hello(), self._prober)
            while (received := self._link.receive(seconds)) is not None:
                self._silent_seconds = 0
                try:
                    reply = msgspec.msgpack.decode(received, type=m.Reply)
                except ordinary(msgspec.DecodeError, RecursionError, UnicodeError) as error:
                    raise DisconnectedError(f"{self.name}: malformed reply: {error!s:.200}") from None
                if reply.number in (0, number):
                    return reply
                if reply.number in self._early:
                    self._early[reply.number] = reply.answer
                if first_probe < reply.number <= self._number:
                    first_probe = self._number
                    self._link.send(self._frame(number, self._client, question))
            waited += seconds
            self._silent_seconds += seconds
        raise DisconnectedError(f"{self.name}: did not answer within {waited:g} s")

    def _exchange_or_reconnect(self, question: m.Question) -> m.Reply:
        """Repeat a question that needs no lock if an old link breaks: its node may have restarted long ago."""
        end = host.now() + sum(self._resends)
        may_repeat = self._number > 0 and isinstance(question, m.Hello | m.Lock)
        try:
            return self._exchange(question)
        except DisconnectedError:
            if not may_repeat or host.now() >= end:
                raise
        return self._exchange(question)

    def _ask[Expected: (m.State, m.Data)](self, question: m.Question, expected: type[Expected]) -> Expected:
        answer = self._exchange_or_reconnect(question).answer
        if isinstance(answer, m.Report | m.Busy):
            self.clock = answer.clock
        if isinstance(answer, m.Refusal):
            raise _ERRORS.get(answer.reason, DisconnectedError)(f"{self.name}: {m.printable(answer.cause)}")
        if isinstance(answer, m.Report):
            self.report = answer
        if not isinstance(answer, expected):
            raise DisconnectedError(f"{self.name}: malformed reply: expected {expected.__name__}")
        return answer

    def _use[Expected: (m.State, m.Data)](self, question: m.Question, expected: type[Expected]) -> Expected:
        """Ask on behalf of an operation, which keeps the leases of all its nodes meanwhile."""
        self.used_at = math.inf
        try:
            return self._ask(question, expected)
        finally:
            self.used_at = host.now()

    def hello(self) -> m.State:
        """Return the node's state. Raises DeviceError."""
        state = self._ask(m.Hello(), m.State)
        self.size = self.size or state.size
        return state

    def lock(self, ticket: int, *, unchanged: bool) -> None:
        """Take the node's lock. Raises BusyError if it is taken, or if ``unchanged`` is asked for and does not hold.

        With ``unchanged`` it waits briefly for the holder, which may only be reading: a failure costs the caches.
        """
        self._token = b""
        self._is_in_line = True
        began = host.now()
        grant = self._take_unused_grant(began)
        state = None if unchanged else grant
        while state is None:
            try:
                state = self._use(m.Lock(m.FIRST_TICKET if self.has_majority() else ticket), m.State)
            except BusyError:
                if not unchanged or host.now() >= began + timing.HOLDER_SECONDS:
                    raise
                host.current().sleep(lock_pause(host.now() - began))
        stamp = int.from_bytes(state.stamp)
        if unchanged and not locking.is_unchanged(self._stamp, stamp):
            self._unused_grant = state, host.now()
            raise BusyError(f"{self.name}: another client has written to it, or it has restarted")
        self._token = state.token
        self._stamp = stamp
        self._epoch = state.promised
        self.size = state.size
        pending, self.at_first_grant = self.at_first_grant, lambda: None
        pending()

    def _take_unused_grant(self, now: float) -> m.State | None:
        """Save the round trip for a lock that the node has just granted. If it has passed on, its token is refused."""
        grant, self._unused_grant = self._unused_grant, None
        if grant is None:
            return None
        state, granted_at = grant
        return state if now < granted_at + timing.IDLE_SECONDS else None

    def unlock(self, *, waits: bool = False) -> None:
        """Release the lock without waiting for the reply: if the message is lost, the lease runs out."""
        self._unused_grant = None
        if self._is_in_line:
            self._token = b""
            self._is_in_line = waits
            with suppress(DeviceError):
                self._send(m.Unlock(waits), self._client)

    def _held(self) -> bytes:
        if not self._token:
            raise LockLostError(f"{self.name}: it is not locked")
        return self._token

    def apply(self, steps: Sequence[Write | Sync]) -> None:
        """Send writes and syncs as one commit. Raises DeviceError."""
        typed = [*map(_typed, steps)]
        began = host.now()
        self._epoch = max([self._epoch, *(step.epoch for step in typed if isinstance(step, m.Promise))])
        try:
            self._stamp = int.from_bytes(self._use(m.Commit(self._held(), self._epoch, typed), m.State).stamp)
        except DisconnectedError:
            raise
        except WriteError:
            self._renew()  # learn the new stamp, so that the next operation need not mount again
            raise
        sent_bytes = sum(len(step.data) for step in steps if isinstance(step, Write))
        self.batch_bytes = min(_adapted(self.batch_bytes, sent_bytes, began), queued.BATCH_BYTES)

    def _renew(self) -> None:
        self._stamp = int.from_bytes(self._ask(m.Commit(self._held(), self._epoch, []), m.State).stamp)

    def idle(self) -> None:
        """Renew the lease during a long operation. Raises DeviceError."""
        if self._token and self.is_client_active():
            self._renew()

    def replace(self, size: int) -> None:
        """Let the node switch to an empty image. One whose image was deleted needs no lock. Raises DeviceError."""
        self._use(m.Replace(self._token, size), m.State)

    def retire(self) -> None:
        """Let the node delete its replaced image. Raises DeviceError."""
        self._use(m.Retire(self._held()), m.State)

    @property
    def faults(self) -> Faults | None:
        """The node's faults, if it reports them."""
        report = self.report
        return None if report is None else Faults(m.printable(report.unwritable), m.printable(report.unreadable))

    def note_damage(self, cause: str) -> None:
        """Tell the node of its damage, or with the empty string that it has none. Raises DeviceError."""
        self._ask(m.Note(cause[: m.MAX_CAUSE_LENGTH]), m.State)

    def freeze(self) -> Frozen:
        """Return a view that the node keeps, and that needs no lock. Raises DeviceError."""
        token = self._use(m.Freeze(self._held()), m.State).token
        return _View(
            lambda offset, length: self._data(self._ask(m.Read(token, offset, length), m.Data), offset, length),
            lambda: self._send(m.Thaw(token), self._client),
        )

    def _data(self, answer: m.Data, offset: int, length: int) -> bytes:
        if len(answer.data) != length:
            raise ReadError(f"{self.name}: block {offset:#x}: {len(answer.data)} bytes instead of {length}")
        return answer.data

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block. Raises ReadError."""
        answer = self._use(m.Read(b"" if self._observing else self._held(), offset, length), m.Data)
        return self._data(answer, offset, length)

    def read_many(self, extents: Sequence[Extent]) -> dict[int, bytes]:
        """Return by offset those of the blocks that one round trip brings. Raises DisconnectedError.

        The first block is asked for last, and only that request is awaited and repeated. A node answers in order, so
        the others have been answered by then, unless they were lost.
        """
        began = host.now()
        extents = _batch_of(extents, self._read_bytes)[::-1]
        *first, last = (m.Read(self._held(), *extent) for extent in extents)
        self._early = {self._send(read, self._client): None for read in first}
        last_answer = None
        try:
            last_answer = self._use(last, m.Data)
        except DisconnectedError:
            raise
        except ReadError:
            pass  # the bad sector may belong to no block that is needed
        answers = [*self._early.values(), last_answer]
        self._early = {}
        blocks = {
            offset: answer.data
            for (offset, length), answer in zip(extents, answers, strict=True)
            if isinstance(answer, m.Data) and len(answer.data) == length
        }
        self._adapt_read_size(sum(map(len, blocks.values())), began)
        return blocks

    def _adapt_read_size(self, received_bytes: int, began: float) -> None:
        """Only a round that took too long lowers the size. A short one may have spent its time on the distance."""
        fitting = min(_adapted(self._read_bytes, received_bytes, began), _MAX_READ_BYTES)
        if fitting > self._read_bytes or host.now() > began + timing.BATCH_SECONDS:
            self._read_bytes = fitting

    async def write(self, offset: int, data: bytes | bytearray) -> None:  # noqa: ARG002 - the Device protocol
        """Raise WriteError: changes go through ``apply``."""
        raise WriteError(f"{self.name}: it is read-only")

    async def sync(self) -> None:
        """Do nothing: ``write`` accepts no data."""

    def close(self) -> None:
        """Release the lock, and disconnect."""
        self.unlock()
        self._link.close()


class _View(NamedTuple):
    fetch: Callable[[int, int], bytes]
    thaw: Callable[[], object]

    async def read(self, offset: int, length: int) -> bytes:
        return self.fetch(offset, length)

    def close(self) -> None:
        with suppress(DeviceError):
            self.thaw()


def _typed(step: Write | Sync) -> m.Step:
    if isinstance(step, Sync):
        return m.Barrier()
    if step.offset == PROMISE_OFFSET:
        return m.Promise(promised_in(step.data))
    if step.offset < HEADER_COUNT * HEADER_BYTES:
        return m.Header(step.offset // HEADER_BYTES, step.data)
    return m.Block(*step)
