"""Read a frozen view through a device's queue, beside the queue's other users."""

from collections.abc import Callable
from typing import Final

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import never
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.device.device import DeviceError, DisconnectedError, WriteError
from hammer2_cluster.device.queued import QueuedDevice, wait_for_queues

_ATTEMPTS: Final = 10
"""A failure of another user's call empties the queue, which says nothing about this view."""


class FrozenDevice:
    """A read-only device with the content that a queue's device has after the writes queued so far."""

    def __init__(self, queue: QueuedDevice) -> None:
        """Freeze a queue's device."""
        self._queue: Final = queue
        self._view: Final = queue.freeze()
        self.size: Final = queue.size
        self.lost: DisconnectedError | None = None
        """Why all reads fail."""
        self.is_spare: Callable[[], bool] = never
        """Whether the reader can do without this device if it is slow."""

    def _read(self, offset: int, length: int) -> bytes | DeviceError:
        """Run in the worker. An error is returned, because raising it would fail the queue."""
        try:
            return at_once(self._view.result().read(offset, length))
        except DeviceError as error:
            return error if self._view.exception() is None else DisconnectedError(str(error))

    def _answer(self, offset: int, length: int) -> bytes | DeviceError:
        late = host.now() + timing.LATE_SECONDS

        def has_ended() -> bool:
            return answer.done() or (host.now() > late and self.is_spare())

        for _ in range(_ATTEMPTS):
            answer = self._queue.call(lambda: self._read(offset, length))
            wait_for_queues(has_ended, [self._queue])
            if not answer.done():
                return DisconnectedError(f"{self._queue.name}: it is too slow")
            if (error := answer.exception()) is None or not isinstance(error, DeviceError):
                return answer.result()
        return DisconnectedError(str(self._queue.problem))

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Device``."""
        answer = self.lost or self._answer(offset, length)
        if isinstance(answer, DisconnectedError):
            self.lost = answer
        if isinstance(answer, DeviceError):
            raise type(answer)(str(answer))
        return answer

    async def write(self, offset: int, data: bytes | bytearray) -> None:  # noqa: ARG002 - the Device protocol
        """Raise WriteError."""
        raise WriteError(f"{self._queue.name}: it is read-only")

    async def sync(self) -> None:
        """Do nothing: ``write`` accepts no data."""

    def close(self) -> None:
        """Release the view. If the queue drops this request, the view ends with the queue, or expires at its node."""
        self._queue.call(lambda: None if self._view.exception() else self._view.result().close())
