"""One node's answers to requests, apart from any transport.

A client locks a majority of the nodes for each operation. ``hammer2_models.store.locking`` has the rules that make this
safe.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Final, assert_never

import msgspec

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import (
    MIN_BLOCK_BYTES,
    Device,
    DeviceError,
    DisconnectedError,
    FullError,
    ReadError,
    WriteError,
    check_block,
)
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.tree.images import retire_image, swap_image
from hammer2_cluster.storage.tree.layout import (
    HEADER_BYTES,
    HEADER_COUNT,
    MAX_VOLUME_BYTES,
    PROMISE_OFFSET,
    header_offset,
)
from hammer2_cluster.storage.tree.promises import read_promise, write_promise
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, VolumeHeader, generations
from hammer2_cluster.store.network import messages as m
from hammer2_cluster.store.network.faults import Faults
from hammer2_cluster.store.network.views import Views
from hammer2_models.store import locking

_CLIENTS: Final = 1024
"""How many clients' last requests are remembered. Tokens keep older repetitions harmless."""
_REPEAT_SECONDS: Final = 10.0
"""The same line is not logged again within this time."""
_OF_THE_PROMISE: Final = m.Block(PROMISE_OFFSET, bytes(MIN_BLOCK_BYTES))
"""Stands for a write of the promise, of which only the place is used."""
_LOG: Final = logging.getLogger(__name__)


def _new_id() -> int:
    return int.from_bytes(host.current().random_bytes(16))


def _on_wire(number: int) -> bytes:
    return number.to_bytes(16)


class _Refused(Exception):
    def __init__(self, reason: m.Reason, cause: str) -> None:
        self.answer: Final = m.Refusal(reason, cause)


class ServedNode:
    """A volume with a lock. Not thread-safe.

    Each grant of the lock has a new token, and a commit must carry the current one. So a client whose lease has passed
    to another cannot write, however late its messages arrive. Each write and each restart changes the stamp, which
    tells a returning client that its cache is stale.
    """

    def __init__(self, device: Device, clock: Callable[[], float] = host.now) -> None:
        """Serve the volume on a device. Raises BadVolumeError, DeviceError."""
        self._device = device
        self._clock: Final = clock
        self._header = at_once(generations(device)).newest
        self._promised = at_once(read_promise(device))
        at_once(device.sync())  # a killed predecessor may have left writes in the page cache
        self.number: Final = self._header.slot
        self._faults: Final = Faults(device.path if isinstance(device, FileDevice) else None)
        self._views: Final = Views(clock)
        self._state = locking.after_start(_new_id())
        self._holder = b""
        self._ticket = 0
        """The ticket of the holder."""
        self._highest_ticket = 0
        self._heard = 0.0
        """The time of the holder's last request, from which its lease runs."""
        self._written = _OF_THE_PROMISE
        """The last write."""
        self._has_unsynced_header = False
        self._logged = "", 0.0
        """The last cause that was logged, and the time until which it is not logged again."""
        self._waiting: dict[bytes, tuple[int, float]] = {}
        """For each client that was refused the lock: its ticket, and when it last asked."""
        self._last: Final[dict[bytes, tuple[int, m.Answer | None]]] = {}
        """For each client: the number of its last request, and the answer unless that was a block."""

    def close(self) -> None:
        """Close the device."""
        self._views.close()
        self._device.close()

    def handle(self, frame: bytes) -> bytes:
        """Return the reply to a message, whatever it holds."""
        number = 0
        try:
            if len(frame) > m.MAX_MESSAGE_BYTES:
                return self._invalid(f"the message has {len(frame)} bytes, the limit is {m.MAX_MESSAGE_BYTES}", 0)
            envelope = msgspec.msgpack.decode(frame, type=m.Envelope)
            number = envelope.number
            if envelope.version != m.VERSION:
                return self._invalid(f"the node speaks protocol version {m.VERSION}, not {envelope.version}", number)
            request = msgspec.msgpack.decode(frame, type=m.Request)
        except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
            return self._invalid(f"malformed message: {error!s:.200}", number)
        return m.encode(m.Reply(request.version, number, self._once(request)))

    def _invalid(self, cause: str, number: int) -> bytes:
        self._log(m.Refusal("invalid", cause))
        return self.refusal(cause, number)

    def _log(self, refusal: m.Refusal) -> None:
        """Log a disk error or a refusal. Waiting for the lock is routine."""
        last_cause, quiet_until = self._logged
        if refusal.reason != "busy" and (refusal.cause != last_cause or self._clock() > quiet_until):
            self._logged = refusal.cause, self._clock() + _REPEAT_SECONDS
            if refusal.reason in ("fenced", "invalid"):
                _LOG.warning("refused a request: %s", m.printable(refusal.cause))
            else:
                _LOG.error("disk error: %s", refusal.cause)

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
        if isinstance(answer, m.Refusal):
            self._log(answer)
            if answer.reason == "busy":
                answer = m.Busy(answer.reason, answer.cause, self._highest_ticket)
        if request.client == self._holder:
            self._heard = self._clock()
        self._last.pop(request.client, None)
        self._last[request.client] = request.number, None if isinstance(answer, m.Data) else answer
        if len(self._last) > _CLIENTS:
            del self._last[next(iter(self._last))]
        return answer

    def _answer(self, request: m.Request) -> m.Answer:
        question = request.question
        cluster_id = self._header.clid
        if request.cluster != cluster_id and (request.cluster or not isinstance(question, m.Hello)):
            raise _Refused("invalid", f"the node belongs to cluster {cluster_id.hex()}, not {request.cluster.hex()}")
        if request.node not in (None, self.number):
            raise _Refused("invalid", f"it is node {self.number}, not node {request.node}; attach both again")
        if isinstance(question, m.Hello | m.Lock) and isinstance(self._device, FileDevice):
            self._device.require_in_place()
        token = b""
        match question:
            case m.Hello():
                at_once(self._faults.check_again(self._device))
            case m.Lock():
                token = self._lock(request.client, question.ticket)
            case m.Unlock():
                self._unlock(request.client, question)
            case m.Read():
                return m.Data(self._read(question))
            case m.Commit():
                self._commit(question)
            case m.Replace():
                self._replace(self._to_replace(question.token), question.size)
            case m.Retire():
                retire_image(self._image(question.token).path)
            case m.Note():
                self._faults.note_damage(question.unreadable)
            case m.Freeze():
                self._require_lock(question.token)
                token = _on_wire(_new_id())
                self._views.add(token, self._device)
            case m.Thaw():
                self._views.drop(question.token)
            case _:
                assert_never(question)
        size = min(self._device.size, MAX_VOLUME_BYTES)  # an image file may have been enlarged
        state = cluster_id, self.number, size, self._promised, _on_wire(self._state.stamp), token
        return m.Report(*state, self._highest_ticket, self._faults.unwritable, self._faults.unreadable)

    def _lock(self, client: bytes, ticket: int) -> bytes:
        """Grant the lock and return its token, unless a lease is running or a waiting client has a lower ticket."""
        now = self._clock()
        if self._holder == client:  # even if it is refused now
            self._release()
        if ticket != m.LAST_TICKET:
            self._highest_ticket = max(self._highest_ticket, ticket)
        self._waiting = {
            waiter: (waiting_ticket, asked_at)
            for waiter, (waiting_ticket, asked_at) in self._waiting.items()
            if now < asked_at + timing.WAITING_SECONDS
        }
        self._waiting[client] = ticket, now
        is_held = bool(self._holder) and now < self._heard + timing.LEASE_SECONDS
        lowest_ticket, _ = min(self._waiting.values())
        if is_held or ticket > lowest_ticket:
            raise _Refused("busy", "in use by another client")
        if self._holder:
            silent = now - self._heard
            _LOG.warning(
                "client %.8s takes the lock from %.8s, silent for %.1f s", client.hex(), self._holder.hex(), silent
            )
        del self._waiting[client]
        if self._has_unsynced_header:  # its writer has died or its sync has failed, and a reader would trust it
            at_once(self._perform(m.Barrier()))
        self._state = locking.after_grant(self._state, _new_id())
        self._holder = client
        self._ticket = ticket
        return _on_wire(self._state.token)

    def _release(self) -> None:
        self._holder = b""
        self._state = locking.after_release(self._state)

    def _unlock(self, client: bytes, question: m.Unlock) -> None:
        if self._holder == client:  # needs no token, whose grant may have been lost
            self._release()
            self._waiting[client] = self._ticket, self._clock()
        if not question.waits:
            self._waiting.pop(client, None)

    def _require_lock(self, token: bytes) -> None:
        if not locking.admits(self._state, int.from_bytes(token)):
            raise _Refused("fenced", "the lock has passed to another client, or the node has restarted")

    def _read(self, read: m.Read) -> bytes:
        if (view := self._views.get(read.token)) is None:
            if read.token:
                self._require_lock(read.token)
            return at_once(self._device.read(read.offset, read.length))
        try:
            return at_once(view.read(read.offset, read.length))
        except DisconnectedError as error:
            raise _Refused("fenced", str(error)) from None

    def _commit(self, commit: m.Commit) -> None:
        self._require_lock(commit.token)
        if commit.epoch < self._promised:
            raise _Refused("fenced", f"the node has promised epoch {self._promised}, which ends epoch {commit.epoch}")
        for step in commit.steps:
            self._validate(step)
        if commit.steps:
            self._state = locking.after_write(self._state, _new_id())
        try:
            for step in commit.steps:
                at_once(self._perform(step))
        except WriteError as error:
            self._faults.write_failed(error, self._written)
            raise
        if self._faults.unwritable and any(isinstance(step, m.Header) for step in commit.steps):
            self._faults.write_succeeded()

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
                await self._before_writing(_OF_THE_PROMISE)
                await write_promise(self._device, step.epoch)
                self._promised = step.epoch
            case m.Block() | m.Header():
                offset = step.offset if isinstance(step, m.Block) else header_offset(step.place)
                await self._before_writing(m.Block(offset, step.data))
                self._has_unsynced_header |= isinstance(step, m.Header)  # even a failed write may leave a part of it
                await self._device.write(offset, step.data)
            case m.Barrier():
                await self._device.sync()
                self._has_unsynced_header = False

    async def _before_writing(self, block: m.Block) -> None:
        self._written = block
        self._faults.before_writing(block)
        await self._views.preserve(block.offset)

    def _image(self, token: bytes) -> FileDevice:
        self._require_lock(token)
        if not isinstance(self._device, FileDevice):
            raise _Refused("invalid", "the node has no image file")
        return self._device

    def _to_replace(self, token: bytes) -> FileDevice:
        """Return the image. A deleted one needs no lock: the node grants none then, and has nothing to lose."""
        if isinstance(self._device, FileDevice) and not self._device.path.exists():
            self._release()
            return self._device
        return self._image(token)

    def _replace(self, old: FileDevice, size: int) -> None:
        swap_image(old.path, self.number, size, self._header)
        self._views.close()
        self._faults.write_succeeded()
        self._faults.note_damage("")
        new_state = locking.after_write(self._state, _new_id())
        self._device = FileDevice(old.path)
        self._state = new_state
        self._promised = 0
        self._written = _OF_THE_PROMISE
        self._header = at_once(generations(self._device)).newest
        with suppress(OSError):
            old.close()
