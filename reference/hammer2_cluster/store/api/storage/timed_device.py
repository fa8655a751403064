"""Turn a device that hangs into one that fails. A system call cannot be interrupted, so it runs in a thread."""

import math
import sys
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from numbers import Real
from typing import Final, NamedTuple, cast

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.errors import TimedOutError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import Device, DeviceError, ReadError, WriteError
from hammer2_cluster.storage.device.queued import QueuedDevice, wait_for_queues

_HUNG: Final[dict[tuple[host.Host, str], list[QueuedDevice]]] = {}
"""The workers that were left hanging in each device."""
_MAX_HUNG: Final = 8
"""A device is not opened again beyond this, or a monitor would lose a thread with every look."""


class Timeouts(NamedTuple):
    """How long a node, local or remote, may make no progress before it counts as failed, in seconds."""

    answer: float = timing.ANSWER_SECONDS
    sync: float = timing.SYNC_SECONDS


def is_seconds(value: object) -> bool:
    """Return whether a caller's value is a length of time: a real number from 0 up, which may be infinite."""
    return isinstance(value, Real) and not value < 0 and (value <= sys.float_info.max or value == math.inf)


def check_timeout(seconds: object) -> None:
    """Raise ValueError unless this is a timeout."""
    if seconds is not None and not is_seconds(seconds):
        raise ValueError(f"a timeout is a number of seconds from 0 up, or None, not {seconds!r:.40}")


class _Slot:
    """The place of a device that the worker is still to open, and that it closes if it was left hanging."""

    def __init__(self) -> None:
        self.device: Device | None = None

    def fill(self, make: Callable[[], Device]) -> None:
        self.device = make()

    def close(self) -> None:
        if self.device is not None:
            self.device.close()


class TimedDevice:
    """A device with timeouts. After one, every call fails."""

    def __init__(
        self,
        make: Callable[[], Device],
        name: str,
        *,
        answer_seconds: float = timing.ANSWER_SECONDS,
        sync_seconds: float = timing.SYNC_SECONDS,
        waits: bool = True,
    ) -> None:
        """Open the device in the thread.

        Args:
            make: opens the device below, whose calls may block but not suspend.
            name: its name in errors.
            answer_seconds: the limit for opening it, and for one block.
            sync_seconds: the limit for a sync.
            waits: False leaves it to the caller to ``await_opening``, which then raises the errors.

        Raises:
            DeviceError: it does not answer in time.
            Exception: any error of ``make``.
        """
        self._name: Final = name
        self._timeouts: Final = Timeouts(answer_seconds, sync_seconds)
        self._hangs = ""
        """The error message once it has hung."""
        self._slot: Final = _Slot()
        self._key: Final = host.current(), name
        if sum(worker.backlog > 0 for worker in _HUNG.get(self._key, ())) >= _MAX_HUNG:
            raise DeviceError(f"{name}: did not answer within {answer_seconds:g} s")
        self._worker: Final = QueuedDevice(cast("Device", self._slot), name)  # only its ``call`` is used
        try:
            self._opening: Final = self._start(lambda: self._slot.fill(make))
            if waits:
                self.await_opening()
        except BaseException:
            self.close()
            raise

    def opens_within(self, seconds: float) -> bool:
        """Return whether the opening ends, at most so many seconds after it began."""
        return self._ends_within(self._opening, seconds)

    def await_opening(self) -> None:
        """Wait until the device is open. Raises as the constructor does."""
        self._result(self._opening, DeviceError, self._timeouts.answer)

    @property
    def _below(self) -> Device:
        return deref(self._slot.device)

    def unwrap(self) -> Device:
        """End the thread, and hand the open device to the caller."""
        self._worker.stop()
        return self._below

    def _start[Result](self, call: Callable[[], Result]) -> "Future[Result | Exception]":
        def attempt() -> Result | Exception:
            try:
                return call()
            except Exception as error:  # noqa: BLE001 - raising it would drop the calls of other threads
                return error

        return self._worker.call(attempt)

    def _ends_within[Result](self, answer: "Future[Result]", seconds: float) -> bool:
        wait_for_queues(lambda: answer.done() or self._worker.silent_seconds > seconds, [self._worker])
        return answer.done()

    def _result[Result](self, answer: "Future[Result | Exception]", kind: type[DeviceError], seconds: float) -> Result:
        if not self._ends_within(answer, seconds):
            self._hangs = f"{self._name}: did not answer within {seconds:g} s"
            raise kind(self._hangs)
        if isinstance(result := answer.result(), Exception):
            raise result
        return result

    def _ask[Result](self, call: Callable[[], Result], kind: type[DeviceError], seconds: float) -> Result:
        if self._hangs:
            raise kind(self._hangs)
        return self._result(self._start(call), kind, seconds)

    @property
    def size(self) -> int:
        """In bytes."""
        return self._below.size

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Device``."""
        return self._ask(lambda: at_once(self._below.read(offset, length)), ReadError, self._timeouts.answer)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """See ``Device``."""
        self._ask(lambda: at_once(self._below.write(offset, data)), WriteError, self._timeouts.answer)

    async def sync(self) -> None:
        """See ``Device``."""
        self._ask(lambda: at_once(self._below.sync()), WriteError, self._timeouts.sync)

    def close(self) -> None:
        """See ``Device``. A hung device is closed by its thread, because closing may hang too."""
        with suppress(TimedOutError):
            if not self._hangs:
                self._worker.drain()  # a call that Ctrl-C has abandoned
        self._worker.close()
        if self._worker.backlog:
            _HUNG[self._key] = [worker for worker in (*_HUNG.get(self._key, ()), self._worker) if worker.backlog]
