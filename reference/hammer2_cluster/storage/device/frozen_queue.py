"""Read a frozen view through a device's queue, beside the queue's other users."""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import never
from hammer2_cluster.storage.device.device import Device, DeviceError, DisconnectedError, WriteError, is_lock_lost
from hammer2_cluster.storage.device.queued import QueuedDevice, wait_for_queues

VIEW_DROPPED: Final = "it could not be checked, because it has restarted or has dropped the view that was being read"


class LostView(NamedTuple):
    """The result of reading a view that has ended early. It says nothing about the disk."""

    cause: str
    is_renewable: bool
    """Whether the node still answers, so that a new view may last."""

    @classmethod
    def after(cls, error: BaseException) -> "LostView":
        """Return the result for the error that has ended a view."""
        if is_lock_lost(error):
            return cls(VIEW_DROPPED, is_renewable=True)
        return cls(str(error), is_renewable=False)


def lost_views(devices: Sequence[Device | None]) -> dict[int, LostView]:
    """Return the nodes whose view has ended early. Whatever a reader has found wrong with them is void."""
    return {
        node: device.lost for node, device in enumerate(devices) if isinstance(device, FrozenDevice) and device.lost
    }


class FrozenDevice:
    """A read-only device with the content that a queue's device has after the writes queued so far."""

    def __init__(self, queue: QueuedDevice) -> None:
        """Freeze a queue's device."""
        self._queue: Final = queue
        self._view: Final = queue.freeze()
        self.size: Final = queue.size
        self.lost: LostView | None = None
        """Why all reads fail."""
        self.is_spare: Callable[[], bool] = never
        """Whether the reader can do without this device if it is slow."""

    def _read(self, offset: int, length: int) -> bytes | DeviceError | LostView:
        """Run in the worker. An error is returned, because raising it would fail the queue."""
        if (refusal := self._view.exception()) is not None:
            return LostView.after(refusal)
        try:
            return self._queue.read_now(self._view.result(), offset, length)
        except DisconnectedError as error:
            return LostView.after(error)
        except DeviceError as error:
            return error

    def _answer(self, offset: int, length: int) -> bytes | DeviceError | LostView:
        late = host.now() + timing.LATE_SECONDS
        answer = self._queue.call(lambda: self._read(offset, length), is_independent=True)
        wait_for_queues(lambda: answer.done() or (host.now() > late and self.is_spare()), [self._queue])
        if not answer.done():
            return LostView(f"{self._queue.name}: it is too slow", is_renewable=False)
        if (error := answer.exception()) is not None:  # the device hangs, or is closed
            return LostView.after(error)
        return answer.result()

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Device``. Raises DisconnectedError once the view is lost."""
        answer = self.lost or self._answer(offset, length)
        if not isinstance(answer, LostView | DeviceError):
            return answer
        self._queue.errors += 1
        if isinstance(answer, LostView):
            self.lost = answer
            raise DisconnectedError(answer.cause)
        raise type(answer)(str(answer))

    async def write(self, offset: int, data: bytes | bytearray) -> None:  # noqa: ARG002 - the Device protocol
        """Raise WriteError."""
        raise WriteError(f"{self._queue.name}: it is read-only")

    async def sync(self) -> None:
        """Do nothing: ``write`` accepts no data."""

    def close(self) -> None:
        """Release the view."""
        self._queue.call(lambda: None if self._view.exception() else self._view.result().close(), is_independent=True)
