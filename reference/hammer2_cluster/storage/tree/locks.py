"""A chain's mutex: shared or exclusive, recursive, granted in the order of arrival."""

from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager

from hammer2_cluster.core.waiting import Waiting


class ChainLock:
    """A lock that each caller may hold several times. Holds are released in reverse order.

    A new caller never overtakes the queue, so readers cannot starve a writer. A holder does overtake it, because the
    callers in the queue may be waiting for that holder.
    """

    __slots__ = ("_holders", "_queue")

    def __init__(self) -> None:
        self._holders: dict[Hashable, list[bool]] = {}
        """Each caller's holds in order; True means shared."""
        self._queue: list[object] = []
        """A list, because each block of an open commit has a lock, and an empty deque takes 600 bytes."""

    def _is_free_for(self, caller: Hashable, shared: bool) -> bool:
        return self._holders.keys() <= {caller} or (shared and not self.is_exclusive)

    def excludes(self, caller: Hashable, shared: bool) -> bool:
        """Return whether the present holders would make a caller wait."""
        return not self._is_free_for(caller, shared)

    def try_acquire(self, waiting: Waiting, shared: bool) -> bool:
        """Take the lock if only the caller holds it, or if it is free and has no waiters. Return whether it did."""
        caller = waiting.caller()
        if len(self._holders) == 1 and caller in self._holders:
            self._holders[caller].append(shared)
        elif self._holders or self._queue:
            return False
        else:
            self._holders[caller] = [shared]
        return True

    async def acquire(self, waiting: Waiting, shared: bool, name: str) -> None:
        """Wait for the lock. A caller that already holds it skips the queue."""
        caller = waiting.caller()
        if caller not in self._holders and (self._queue or not self._is_free_for(caller, shared)):
            ticket = object()
            self._queue.append(ticket)
            try:
                await waiting.until(lambda: self._queue[0] is ticket and self._is_free_for(caller, shared), name)
            finally:
                self._queue.remove(ticket)
        elif not self._is_free_for(caller, shared):
            await waiting.until(lambda: self._is_free_for(caller, shared), name)
        self._holders.setdefault(caller, []).append(shared)

    def release(self, waiting: Waiting) -> None:
        """Release the caller's last hold. Raises RuntimeError if it has none."""
        caller = waiting.caller()
        holds = self._holders.get(caller)
        if not holds:
            raise RuntimeError("a lock was released by a client that does not hold it")
        holds.pop()
        if not holds:
            del self._holders[caller]

    @asynccontextmanager
    async def exclusively(self, waiting: Waiting, name: str) -> AsyncIterator[None]:
        """Hold the lock exclusively for the duration of the block."""
        await self.acquire(waiting, False, name)
        try:
            yield
        finally:
            self.release(waiting)

    def is_held_by(self, caller: Hashable) -> bool:
        """Return whether the caller holds the lock, shared or exclusively."""
        return caller in self._holders

    @property
    def holders(self) -> list[Hashable]:
        """The callers that hold the lock."""
        return list(self._holders)

    @property
    def is_exclusive(self) -> bool:
        """Whether any caller holds the lock exclusively."""
        return any(not all(holds) for holds in self._holders.values())
