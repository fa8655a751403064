"""How code on a node waits for a lock or for a slow or hung device.

The layers below the operations never read the clock or suspend by themselves: the runner defines waiting.
``NeverWaits`` serves the sequential runner, where time is a counter and blocking is an error.
"""

from collections.abc import Callable, Coroutine, Hashable
from typing import Any, Protocol


class WouldWaitError(RuntimeError):
    """Raised when code would block under a runner that cannot wait. The message says on what."""


def at_once[Result](operation: Coroutine[Any, Any, Result]) -> Result:
    """Run a coroutine that must not wait, and return its result. Raises WouldWaitError if it does wait."""
    try:
        operation.send(None)
    except StopIteration as stop:
        result: Result = stop.value
        return result
    operation.close()
    raise WouldWaitError("a call that must not wait needs a device that is slow")


class Waiting(Protocol):
    """The waiting primitives that a runner gives to the lower layers."""

    def caller(self) -> Hashable:
        """Return the running client. Locks belong to a client, which may take them recursively."""

    async def until(self, ready: Callable[[], bool], why: str) -> None:
        """Wait until ``ready()`` holds. ``why`` describes the wait in messages."""

    async def ticks(self, count: int) -> None:
        """Wait for ``count`` clock ticks."""

    async def for_ever(self, why: str) -> None:
        """Never return."""


class NeverWaits:
    """Waiting for a single client: sleeping advances a counter, and any other wait is an error."""

    def __init__(self) -> None:
        self.now = 0
        """Clock ticks slept so far."""

    def caller(self) -> Hashable:
        """Return the only client."""
        return None

    async def until(self, ready: Callable[[], bool], why: str) -> None:
        """Raise WouldWaitError unless ``ready()`` already holds."""
        if not ready():
            raise WouldWaitError(f"the sequential runner cannot wait for {why}")

    async def ticks(self, count: int) -> None:
        """Advance the clock."""
        self.now += count

    async def for_ever(self, why: str) -> None:
        """Raise WouldWaitError."""
        raise WouldWaitError(f"the sequential runner cannot wait for {why}")
