"""Turn a device that hangs into one that fails. A system call cannot be interrupted, so it runs in a thread."""

import math
import sys
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from numbers import Real
from queue import Empty, SimpleQueue
from typing import Any, Final, NamedTuple, TypeVar

from hammer2_cluster.core import host
from hammer2_cluster.device.device import Device, DeviceError, ReadError, WriteError
from hammer2_cluster.filesystem.directory import TimedOutError
from hammer2_cluster.store.chains import at_once

Result = TypeVar("Result")

ANSWER_SECONDS: Final = 10.0
"""Long enough for a disk to spin up."""
SYNC_SECONDS: Final = 300.0
"""A sync may have to write the system's whole page cache."""
_DEADLINE: Final = ContextVar("deadline", default=math.inf)
_HUNG: Final[dict[tuple[host.Host, str], int]] = {}
"""The threads that hang in each device."""
_MOST_HUNG: Final = 8
"""A device is not opened again beyond this, or a monitor would lose a thread with every look."""


class Timeouts(NamedTuple):
    """How long a node, local or remote, may make no progress before it counts as failed, in seconds."""

    answer: float
    sync: float


def is_seconds(value: object) -> bool:
    """Return whether a caller's value is a length of time: a real number from 0 up, which may be infinite."""
    return isinstance(value, Real) and not value < 0 and (value <= sys.float_info.max or value == math.inf)


def check_timeout(seconds: object) -> None:
    """Raise ValueError unless this is a timeout."""
    if seconds is not None and not is_seconds(seconds):
        raise ValueError(f"a timeout is a number of seconds from 0 up, or None, not {seconds!r:.40}")


@contextmanager
def deadline(end: float) -> Iterator[None]:
    """Make this thread's device calls raise TimedOutError when the monotonic clock passes ``end``."""
    token = _DEADLINE.set(end)
    try:
        yield
    finally:
        _DEADLINE.reset(token)


class TimedDevice:
    """A device with timeouts. After one, every call fails."""

    def __init__(
        self,
        make: Callable[[], Device],
        name: str,
        *,
        answer_seconds: float = ANSWER_SECONDS,
        sync_seconds: float = SYNC_SECONDS,
    ) -> None:
        """Open the device in the thread.

        Args:
            make: opens the device below, whose calls may block but not suspend.
            name: its name in errors.
            answer_seconds: the limit for opening it, and for one block.
            sync_seconds: the limit for a sync.

        Raises:
            DeviceError: it does not answer in time.
            Exception: any error of ``make``.
        """
        self._name: Final = name
        self._answer_seconds: Final = answer_seconds
        self._sync_seconds: Final = sync_seconds
        self._hangs = ""
        """The error message once it has hung."""
        self._due: float | None = None
        """When the call in progress counts as hung. It may have outlived its caller's deadline."""
        self._calls: Final[SimpleQueue[Callable[[], Any] | None]] = host.current().queue()
        self._answers: Final[SimpleQueue[tuple[Any, BaseException | None]]] = host.current().queue()
        self._turn: Final = host.current().lock()
        """Serializes the callers."""
        self._opened: Final[list[Device]] = []
        """The device below, once there is one."""
        self._key: Final = host.current(), name
        self._is_counted = False
        if _HUNG.get(self._key, 0) >= _MOST_HUNG:
            raise DeviceError(f"{name}: did not answer within {answer_seconds:g} s")
        host.current().start_thread(self._serve, name)
        try:
            self._ask(lambda: self._opened.append(make()), DeviceError, answer_seconds)
        except BaseException:
            self._calls.put(None)
            raise

    @property
    def _below(self) -> Device:
        return self._opened[0]

    def unwrap(self) -> Device:
        """End the thread, and hand the open device to the caller."""
        self._calls.put(None)
        return self._below

    def _serve(self) -> None:
        """Perform the calls in order. A hung device is closed in this thread, because closing may hang too."""
        while (call := self._calls.get()) is not None:
            try:
                self._answers.put((call(), None))
            except BaseException as error:  # noqa: BLE001 - it goes to the caller
                self._answers.put((None, error))
        if self._is_counted:
            _HUNG[self._key] -= 1
        if self._hangs:
            for device in self._opened:
                device.close()

    def _ask(self, call: Callable[[], Result], kind: type[DeviceError], seconds: float) -> Result:
        with self._turn:
            return self._asked(call, kind, seconds)

    def _asked(self, call: Callable[[], Result], kind: type[DeviceError], seconds: float) -> Result:
        if self._hangs:
            raise kind(self._hangs)
        if self._due is not None:
            self._answer(self._due, kind, seconds)
        self._due = host.now() + seconds
        self._calls.put(call)
        result, error = self._answer(self._due, kind, seconds)
        if error is not None:
            raise error
        return result  # type: ignore[no-any-return]  # the call's result

    def _answer(self, due: float, kind: type[DeviceError], seconds: float) -> tuple[Any, BaseException | None]:
        try:
            answer = self._answers.get(timeout=max(0, min(due, _DEADLINE.get()) - host.now()))
        except Empty:
            if _DEADLINE.get() < due:
                raise TimedOutError(f"timed out while waiting for {self._name}") from None
            self._hangs = f"{self._name}: did not answer within {seconds:g} s"
            self._is_counted, _HUNG[self._key] = True, _HUNG.get(self._key, 0) + 1
            raise kind(self._hangs) from None
        except BaseException:  # Ctrl-C: the late answer must not be taken for that of the next call
            self._hangs = f"{self._name}: was not waited for"
            raise
        self._due = None
        return answer

    def _run(self, call: Callable[[], Coroutine[Any, Any, Result]], kind: type[DeviceError], seconds: float) -> Result:
        return self._ask(lambda: at_once(call()), kind, seconds)

    @property
    def size(self) -> int:
        """In bytes."""
        return self._below.size

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Device``."""
        return self._run(lambda: self._below.read(offset, length), ReadError, self._answer_seconds)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """See ``Device``."""
        self._run(lambda: self._below.write(offset, data), WriteError, self._answer_seconds)

    async def sync(self) -> None:
        """See ``Device``."""
        self._run(self._below.sync, WriteError, self._sync_seconds)

    def close(self) -> None:
        """See ``Device``. A hung device is closed by its thread."""
        if self._due is not None and not self._hangs:
            with suppress(DeviceError), deadline(math.inf):
                self._answer(min(self._due, host.now() + 1), DeviceError, 1)
        if not self._hangs:
            self._below.close()
        self._calls.put(None)
