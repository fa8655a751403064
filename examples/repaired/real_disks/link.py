"""The deadline and the fence of one device. With them, a node that hangs is a node that has disconnected.

The deadline is on single reads and writes, and never on a lock. So no call of the chain layer is abandoned halfway,
and only one block can land late.
"""

from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import cached_property
from queue import SimpleQueue
from threading import Thread
from typing import Any

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import Device, DeviceError, DisconnectedError

Job = tuple[Callable[[], Any], Future[Any]]
"""A call, and the place for its answer."""


class Link:
    """A device whose calls end within ``seconds``. After a timeout, they all fail at once until ``connect`` succeeds.

    ``open_device`` must fail while an earlier link has the device open. That is the fence across a restart, because a
    device is closed only after its late call. The lock of an image file has this effect, also between processes.
    """

    def __init__(self, open_device: Callable[[], Device], seconds: float) -> None:
        self.on_timeout: Callable[[DeviceError], object] = lambda _: None
        self.size = 0
        self._open_device = open_device
        self._seconds = seconds
        self._device: Any = None
        self._unanswered: Future[Any] | None = None

    def connect(self) -> None:
        """Open the device, or take it back after a timeout. Raises DeviceError while its late call may still land."""
        if self._unanswered is not None and self._unanswered.done():
            self._unanswered = None
        self._call(self._open)

    def _open(self) -> None:
        if self._device is None:
            self._device = self._open_device()
            self.size = self._device.size

    async def read(self, offset: int, length: int) -> bytes:
        """Read a block."""
        return self._call(lambda: bytes(at_once(self._device.read(offset, length))))

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block."""
        block = bytes(data)  # the caller may change its buffer after a timeout
        self._call(lambda: at_once(self._device.write(offset, block)))

    async def sync(self) -> None:
        """Make the writes durable."""
        self._call(lambda: at_once(self._device.sync()))

    def close(self) -> None:
        """Release the device, as soon as it has no late call."""
        is_late = self._unanswered is not None and not self._unanswered.done()
        self._unanswered = Future()  # no call may follow
        closed: Future[None] = Future()
        self.start((self._close, closed))
        self.start(None)
        if not is_late:
            with suppress(TimeoutError):
                closed.exception(self._seconds)

    def _close(self) -> None:
        if self._device is not None:
            self._device.close()

    def _call[Result](self, call: Callable[[], Result]) -> Result:
        if self._unanswered is not None:
            raise DisconnectedError("an earlier call is still unanswered")
        answer: Future[Result] = Future()
        self._unanswered = answer
        self.start((call, answer))
        try:
            answer.exception(self._seconds)
        except TimeoutError:
            error = DisconnectedError(f"no answer within {self._seconds:g} seconds")
            self.on_timeout(error)
            raise error from None
        self._unanswered = None
        return answer.result()

    def start(self, job: Job | None) -> None:
        """Hand a job to the node's thread, which does them in order. None ends it."""
        self._jobs.put(job)

    @cached_property
    def _jobs(self) -> SimpleQueue[Job | None]:
        jobs: SimpleQueue[Job | None] = SimpleQueue()
        Thread(target=_serve, args=(jobs,), daemon=True).start()  # an executor's thread would hold up the exit
        return jobs


def _serve(jobs: SimpleQueue[Job | None]) -> None:
    for job in iter(jobs.get, None):
        perform(job)


def perform(job: Job) -> None:
    """Make a call, and pass on its result or its error."""
    call, answer = job
    try:
        answer.set_result(call())
    except Exception as error:  # noqa: BLE001 - the caller raises it
        answer.set_exception(error)
