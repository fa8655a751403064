"""A client's connection to one node."""

import os
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, Protocol, TypeVar

import msgspec

from hammer2_cluster.device.crash import Sync, Write
from hammer2_cluster.device.device import (
    BusyError,
    DeviceError,
    DisconnectedError,
    FullError,
    ReadError,
    WriteError,
)
from hammer2_cluster.network import messages as m
from hammer2_cluster.store.layout import HEADER_BYTES, HEADER_COUNT, PROMISE_OFFSET
from hammer2_cluster.store.promises import promised_in

Expected = TypeVar("Expected", m.State, m.Data)

RESEND_SECONDS: Final = (0.25, 0.75, 1.0, 2.0, 2.0, 4.0)
"""The wait for a reply after each sending of a request. Then the node counts as unreachable."""
HOLDER_SECONDS: Final = 0.1
"""How long a mounted client waits for another client's lock before it gives up its caches."""
RETRY_SECONDS: Final = 0.003
"""The pause between two requests for a lock."""
_ERRORS: Final[dict[m.Reason, type[DeviceError]]] = {
    "busy": BusyError,
    "read": ReadError,
    "write": WriteError,
    "full": FullError,
}


class Link(Protocol):
    """A transport that may lose, delay and repeat messages. Its methods raise DisconnectedError."""

    name: str

    def send(self, frame: bytes) -> None:
        """Send a message without waiting."""

    def receive(self, seconds: float) -> bytes | None:
        """Return the next message, or None after so many seconds."""

    def close(self) -> None:
        """Disconnect."""


class RemoteNode:
    """A node behind a link, as a read-only device that takes whole commits. Not thread-safe."""

    def __init__(
        self, link: Link, cluster: bytes = b"", *, observing: bool = False, resends: Sequence[float] = RESEND_SECONDS
    ) -> None:
        """Connect to a node of this cluster. An observer reads without the lock."""
        self.name: Final = link.name
        self._link: Final = link
        self._cluster: Final = cluster
        self._observing: Final = observing
        self._resends: Final = resends
        self._client: Final = os.urandom(16)
        self._number = self._epoch = 0
        self._token = self._stamp = b""
        self._is_in_line = False
        self.used_at = 0.0
        """The time of the last request that was not a renewal."""
        self.is_client_active: Callable[[], bool] = lambda: True
        """Whether to renew the lease."""
        self.size = 0
        """In bytes; known after ``hello`` or ``lock``."""

    def _ask(self, question: m.Question, expected: type[Expected]) -> Expected:
        if not isinstance(question, m.Commit) or question.steps:
            self.used_at = time.monotonic()
        self._number += 1
        frame = m.encode(m.Request(m.VERSION, self._number, self._client, self._cluster, question))
        for seconds in self._resends:
            self._link.send(frame)
            while (received := self._link.receive(seconds)) is not None:
                try:
                    reply = msgspec.msgpack.decode(received, type=m.Reply)
                except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
                    raise DisconnectedError(f"{self.name}: malformed reply: {error!s:.200}") from None
                if reply.number in (0, self._number):
                    return self._checked(reply.answer, expected)
        raise DisconnectedError(f"{self.name}: did not answer within {sum(self._resends):g} s")

    def _checked(self, answer: m.Answer, expected: type[Expected]) -> Expected:
        if isinstance(answer, m.Refusal):
            cause = "".join(it if it.isprintable() else "?" for it in answer.cause[:500])
            raise _ERRORS.get(answer.reason, DisconnectedError)(f"{self.name}: {cause}")
        if not isinstance(answer, expected):
            raise DisconnectedError(f"{self.name}: malformed reply: expected {expected.__name__}")
        return answer

    def hello(self) -> m.State:
        """Return the node's state. Raises DeviceError."""
        state = self._ask(m.Hello(), m.State)
        self.size = self.size or state.size
        return state

    def lock(self, ticket: int, *, unchanged: bool) -> None:
        """Take the node's lock. Raises BusyError if it is taken, or if ``unchanged`` is asked for and does not hold.

        With ``unchanged`` it waits briefly for the holder, which may only be reading: a failure costs the caches.
        """
        self._token, self._is_in_line = b"", True
        state, end = None, time.monotonic() + HOLDER_SECONDS
        while state is None:
            try:
                state = self._ask(m.Lock(ticket), m.State)
            except BusyError:
                if not unchanged or time.monotonic() >= end:
                    raise
                time.sleep(RETRY_SECONDS)
        if unchanged and state.stamp != self._stamp:
            raise BusyError(f"{self.name}: another client has written to it, or it has restarted")
        self._token, self._stamp, self._epoch, self.size = state.token, state.stamp, state.promised, state.size

    def unlock(self, *, waits: bool = False) -> None:
        """Release the lock without waiting for the reply: if the message is lost, the lease runs out."""
        if self._is_in_line:
            self._number += 1
            self._token, self._is_in_line = b"", waits
            with suppress(DeviceError):
                self._link.send(
                    m.encode(m.Request(m.VERSION, self._number, self._client, self._cluster, m.Unlock(waits)))
                )

    def _held(self) -> bytes:
        if not self._token:
            raise DisconnectedError(f"{self.name}: it is not locked")
        return self._token

    def apply(self, steps: Sequence[Write | Sync]) -> None:
        """Send writes and syncs as one commit. Raises DeviceError."""
        typed = [*map(_typed, steps)]
        self._epoch = max([self._epoch, *(step.epoch for step in typed if isinstance(step, m.Promise))])
        try:
            self._commit(typed)
        except DisconnectedError:
            raise
        except WriteError:
            self._commit([])  # learn the new stamp, so that the next operation need not mount again
            raise

    def _commit(self, steps: list[m.Step]) -> None:
        self._stamp = self._ask(m.Commit(self._held(), self._epoch, steps), m.State).stamp

    def idle(self) -> None:
        """Renew the lease during a long operation. Raises DeviceError."""
        if self._token and self.is_client_active():
            self._commit([])

    def replace(self, size: int) -> None:
        """Let the node switch to an empty image. Raises DeviceError."""
        self._ask(m.Replace(self._held(), size), m.State)

    def retire(self) -> None:
        """Let the node delete its replaced image. Raises DeviceError."""
        self._ask(m.Retire(self._held()), m.State)

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block. Raises ReadError."""
        data = self._ask(m.Read(b"" if self._observing else self._held(), offset, length), m.Data).data
        if len(data) != length:
            raise ReadError(f"{self.name}: block {offset:#x}: {len(data)} bytes instead of {length}")
        return data

    async def write(self, offset: int, data: bytes | bytearray) -> None:  # noqa: ARG002 - the Device protocol
        """Raise WriteError: changes go through ``apply``."""
        raise WriteError(f"{self.name}: it is read-only")

    async def sync(self) -> None:
        """Do nothing: ``write`` accepts no data."""

    def close(self) -> None:
        """Release the lock, and disconnect."""
        self.unlock()
        self._link.close()


def _typed(step: Write | Sync) -> m.Step:
    if isinstance(step, Sync):
        return m.Barrier()
    if step.offset == PROMISE_OFFSET:
        return m.Promise(promised_in(step.data))
    if step.offset < HEADER_COUNT * HEADER_BYTES:
        return m.Header(step.offset // HEADER_BYTES, step.data)
    return m.Block(*step)
