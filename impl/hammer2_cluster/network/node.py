"""One node's answers to requests, apart from any transport.

A client locks a majority of the nodes for each operation. Every grant has a new token and invalidates the last one, so
a paused client or a delayed message cannot change a node that another client has seen. Safety needs no clock.
"""

import os
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final, assert_never

import msgspec

from hammer2_cluster.device.device import Device, DeviceError, FullError, ReadError, check_block
from hammer2_cluster.device.file import FileDevice
from hammer2_cluster.network import messages as m
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.images import retire_image, swap_image
from hammer2_cluster.store.layout import HEADER_BYTES, HEADER_COUNT, PROMISE_OFFSET, header_offset
from hammer2_cluster.store.promises import read_promise, write_promise
from hammer2_cluster.store.volume_header import BadVolumeError, VolumeHeader, generations

WAITING_SECONDS: Final = 0.25
"""A client keeps its place in line for this long after it last asked."""
_CLIENTS: Final = 1024
"""How many clients' last requests are remembered. Tokens keep older repetitions harmless."""


class _Refused(Exception):
    def __init__(self, reason: m.Reason, cause: str) -> None:
        self.answer: Final = m.Refusal(reason, cause)


class ServedNode:
    """A volume with a lock. Not thread-safe."""

    def __init__(self, device: Device, clock: Callable[[], float] = time.monotonic) -> None:
        """Serve the volume on a device. Raises BadVolumeError, DeviceError."""
        self._device = device
        self._clock: Final = clock
        self._header = at_once(generations(device)).newest
        self._promised = at_once(read_promise(device))
        at_once(device.sync())  # a killed predecessor may have left writes in the page cache
        self.number: Final = self._header.slot
        self._stamp = os.urandom(16)
        self._holder = self._token = b""
        self._ticket, self._heard = 0, 0.0
        self._waiting: dict[bytes, tuple[int, float]] = {}
        """For each client that was refused the lock: its ticket, and when it last asked."""
        self._last: Final[dict[bytes, tuple[int, m.Answer | None]]] = {}

    def close(self) -> None:
        """Close the device."""
        self._device.close()

    def handle(self, frame: bytes) -> bytes:
        """Return the reply to a message, whatever it holds."""
        number = 0
        try:
            if len(frame) > m.MAX_MESSAGE_BYTES:
                return self.refusal(f"the message has {len(frame)} bytes, the limit is {m.MAX_MESSAGE_BYTES}")
            envelope = msgspec.msgpack.decode(frame, type=m.Envelope)
            number = envelope.number
            if envelope.version != m.VERSION:
                return self.refusal(f"the node speaks protocol version {m.VERSION}, not {envelope.version}", number)
            request = msgspec.msgpack.decode(frame, type=m.Request)
        except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
            return self.refusal(f"malformed message: {error!s:.200}", number)
        return m.encode(m.Reply(m.VERSION, number, self._once(request)))

    @staticmethod
    def refusal(cause: str, number: int = 0) -> bytes:
        """Return the reply to an invalid message."""
        return m.encode(m.Reply(m.VERSION, number, m.Refusal("invalid", cause)))

    def _once(self, request: m.Request) -> m.Answer:
        """Answer a request, without performing it again if the network repeats it."""
        last, answer = self._last.get(request.client, (-1, None))
        if request.number < last:
            return m.Refusal("fenced", "a later request of this client has arrived")
        if request.number == last and answer is not None:
            return answer
        try:
            answer = self._answer(request)
        except _Refused as refused:
            answer = refused.answer
        except DeviceError as error:
            reason: m.Reason = "read" if isinstance(error, ReadError) else "write"
            answer = m.Refusal("full" if isinstance(error, FullError) else reason, str(error))
        except (ValueError, BadVolumeError) as error:
            answer = m.Refusal("invalid", str(error))
        if request.client == self._holder:
            self._heard = self._clock()
        self._last.pop(request.client, None)
        self._last[request.client] = request.number, None if isinstance(answer, m.Data) else answer
        if len(self._last) > _CLIENTS:
            del self._last[next(iter(self._last))]
        return answer

    def _answer(self, request: m.Request) -> m.Answer:
        question, mine = request.question, self._header.clid
        if request.cluster != mine and (request.cluster or not isinstance(question, m.Hello)):
            raise _Refused("invalid", f"the node belongs to cluster {mine.hex()}, not {request.cluster.hex()}")
        if isinstance(question, m.Hello | m.Lock) and isinstance(self._device, FileDevice):
            self._device.require_in_place()
        token = b""
        match question:
            case m.Hello():
                pass
            case m.Lock():
                token = self._lock(request.client, question.ticket)
            case m.Unlock():
                self._unlock(request.client, question)
            case m.Read():
                if question.token:
                    self._require_lock(question.token)
                return m.Data(at_once(self._device.read(question.offset, question.length)))
            case m.Commit():
                self._commit(question)
            case m.Replace():
                self._replace(self._image(question.token), question.size)
            case m.Retire():
                retire_image(self._image(question.token).path)
            case _:
                assert_never(question)
        return m.State(mine, self.number, self._device.size, self._promised, self._stamp, token)

    def _lock(self, client: bytes, ticket: int) -> bytes:
        now = self._clock()
        if self._holder == client:  # even if it is refused now
            self._holder = self._token = b""
        self._waiting = {it: wait for it, wait in self._waiting.items() if now < wait[1] + WAITING_SECONDS}
        self._waiting[client] = ticket, now
        is_held = bool(self._holder) and now < self._heard + m.LEASE_SECONDS
        if is_held or ticket > min(self._waiting.values())[0]:
            raise _Refused("busy", "in use by another client")
        del self._waiting[client]
        self._holder, self._token, self._ticket = client, os.urandom(16), ticket
        return self._token

    def _unlock(self, client: bytes, question: m.Unlock) -> None:
        if self._holder == client:  # needs no token, whose grant may have been lost
            self._holder = self._token = b""
            self._waiting[client] = self._ticket, self._clock()
        if not question.waits:
            self._waiting.pop(client, None)

    def _require_lock(self, token: bytes) -> None:
        if not token or token != self._token:
            raise _Refused("fenced", "the lock has passed to another client, or the node has restarted")

    def _commit(self, commit: m.Commit) -> None:
        self._require_lock(commit.token)
        if commit.epoch < self._promised:
            raise _Refused("fenced", f"the node has promised epoch {self._promised}, which ends epoch {commit.epoch}")
        for step in commit.steps:
            self._validate(step)
        if commit.steps:
            self._stamp = os.urandom(16)
        for step in commit.steps:
            at_once(self._perform(step))

    def _validate(self, step: m.Step) -> None:
        if isinstance(step, m.Promise) and step.epoch < self._promised:
            raise _Refused("fenced", f"the node has promised epoch {self._promised}, and cannot go back")
        if isinstance(step, m.Block):
            check_block(self._device.size, step.offset, len(step.data))
            if step.offset < HEADER_COUNT * HEADER_BYTES or 0 <= PROMISE_OFFSET - step.offset < len(step.data):
                raise ValueError(f"block {step.offset:#x} would overwrite a volume header or the promise")
        if isinstance(step, m.Header) and any(step.data):
            header = VolumeHeader.unpack(step.data)
            if header is None or header.volume_id != self._header.volume_id:
                raise ValueError("the header is damaged, or that of another volume")

    async def _perform(self, step: m.Step) -> None:
        match step:
            case m.Promise():
                await write_promise(self._device, step.epoch)
                self._promised = step.epoch
            case m.Block():
                await self._device.write(step.offset, step.data)
            case m.Header():
                await self._device.write(header_offset(step.place), step.data)
            case m.Barrier():
                await self._device.sync()

    def _image(self, token: bytes) -> FileDevice:
        self._require_lock(token)
        if not isinstance(self._device, FileDevice):
            raise _Refused("invalid", "the node has no image file")
        return self._device

    def _replace(self, old: FileDevice, size: int) -> None:
        swap_image(old.path, self.number, size, self._header)
        self._stamp, self._device, self._promised = os.urandom(16), FileDevice(old.path), 0
        self._header = at_once(generations(self._device)).newest
        with suppress(OSError):
            old.close()
