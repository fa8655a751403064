"""The released form of ``FairLock``."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from hammer2_cluster.core.deadline import Deadline
from hammer2_cluster.replication.errors import UnknownOutcomeError
from hammer2_cluster.store.api.client.fair_lock import FairLock, Outcome, Ticket
from hammer2_cluster.store.api.content import File


@dataclass(slots=True, eq=False)
class Put:
    """A file to store."""

    name: bytes
    size: int
    pieces: Callable[[], Iterator[bytes]]
    may_join: bool
    is_taken: bool = False
    is_done: bool = False
    error: UnknownOutcomeError | None = None


class Line:
    """A fair lock."""

    def __init__(self) -> None:
        """Start empty."""
        self._lock: Final = FairLock()
        self._tickets: Final[dict[Put, Ticket]] = {}

    @contextmanager
    def turn(self, seconds: float, put: Put | None = None) -> Iterator[bool]:
        """Yield True in this thread's turn, or False if another thread has committed the put meanwhile."""
        ticket = Ticket()
        if put is not None:
            ticket = self._tickets[put] = Ticket([File(put.name, put.size, put.pieces)], put.may_join)
        try:
            yield Deadline.after(seconds).run(lambda: self._lock.acquire(ticket))
        finally:
            self._lock.release(ticket)
            if put is not None:
                put.is_done = ticket.outcome is not Outcome.NO_EFFECT
                del self._tickets[put]

    @contextmanager
    def group(self, first: Put) -> Iterator[list[Put]]:
        """Yield the put and those that can share its commit. Those that the body removes or fails keep their turn."""
        leader = self._tickets[first]
        self._lock.gather(leader)
        taken = {put: ticket for put, ticket in self._tickets.copy().items() if ticket in leader.followers}
        group = [first, *taken]
        try:
            yield group
            leader.outcome = Outcome.COMMITTED
        except (UnknownOutcomeError, KeyboardInterrupt):
            leader.outcome = Outcome.UNKNOWN
            raise
        finally:
            leader.followers = [ticket for put, ticket in taken.items() if put in group]
            self._lock.settle(leader)
