"""Threads use a cluster in the order in which they arrive. Small puts that wait are committed together."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from hammer2_cluster.core import contracts, host, timing
from hammer2_cluster.core.deadline import CURRENT, Deadline, Signal, wait_for
from hammer2_cluster.replication.errors import StoreError, TimedOutError, UnknownOutcomeError
from hammer2_cluster.store.api.content import File

GROUP_FILE_BYTES: Final = 1 << 16
"""A larger put is committed alone."""
GROUP_FILES: Final = 32
"""The most files that waiting puts bring into one commit."""


class Outcome(Enum):
    """The effect of a commit so far."""

    NO_EFFECT = auto()
    UNKNOWN = auto()
    COMMITTED = auto()


@dataclass(slots=True, eq=False)
class Ticket:
    """The calling thread's place in line. Create it in that thread."""

    files: Sequence[File] = ()
    """The files that the thread will put."""
    may_join: bool = False
    """Whether another thread may read and commit them."""
    outcome: Outcome = Outcome.NO_EFFECT
    followers: list["Ticket"] = field(default_factory=list)
    """While it holds the lock: the waiting puts that share its commit, and will share its outcome."""
    deadline: Deadline = field(default_factory=CURRENT.get)
    thread: int = field(default_factory=lambda: host.current().thread_id())


@contracts.ensure(lambda first, result: result[0] is first)
@contracts.ensure(lambda result: len(result) == 1 or all(ticket.may_join for ticket in result))
def group_of(first: Ticket, waiting: Sequence[Ticket]) -> list[Ticket]:
    """Return a ticket, and the earliest others that can share its commit. No two of them write the same name."""
    group = [first]
    if first.may_join:
        names = {file.name for file in first.files}
        for ticket in waiting:
            fits = ticket.may_join and len(names) + len(ticket.files) <= GROUP_FILES
            if fits and ticket is not first and names.isdisjoint(file.name for file in ticket.files):
                group.append(ticket)
                names.update(file.name for file in ticket.files)
    return group


def next_holder(waiting: Sequence[Ticket]) -> Ticket:
    """Return the member of the first group with the latest deadline, so that its timeout fails no other member."""
    return max(group_of(waiting[0], waiting), key=lambda ticket: ticket.deadline.end)


class FairLock:
    """A lock that serves threads in order of arrival, and lets its holder commit the puts of waiting threads.

    A follower stays in line until the shared commit has an outcome. If the commit had no effect, the follower gets a
    turn of its own; otherwise it leaves with the holder's outcome. So no put is lost or committed twice.

    ``settle`` and ``release`` may be repeated, so that Ctrl-C can leave no ticket behind.
    """

    def __init__(self) -> None:
        """Start free."""
        self._mutex: Final = host.current().lock()
        self._changed: Final = Signal()
        self.holder: Ticket | None = None
        self.waiting: Final[list[Ticket]] = []

    def acquire(self, ticket: Ticket) -> bool:
        """Return True with the lock held, or False if another thread has committed the ticket's files meanwhile.

        Call ``release`` afterwards in any case. Raises TimedOutError, UnknownOutcomeError.
        """
        with self._mutex:
            if self.holder is not None and self.holder.thread == ticket.thread:
                raise StoreError("a callback cannot use its cluster")
            self.waiting.append(ticket)
        try:
            wait_for(lambda: self._is_served(ticket), self._changed, every=timing.IDLE_SECONDS)
        except TimedOutError as error:
            self._withdraw(ticket, error)
        if ticket.outcome is Outcome.UNKNOWN:
            raise UnknownOutcomeError("unknown outcome, the change may still take effect: its shared commit failed")
        return ticket.outcome is Outcome.NO_EFFECT

    def _is_served(self, ticket: Ticket) -> bool:
        with self._mutex:
            if ticket.outcome is not Outcome.NO_EFFECT:
                return True
            if self.holder is None and next_holder(self.waiting) is ticket:
                self.holder = ticket
                self.waiting.remove(ticket)
            return self.holder is ticket

    def _withdraw(self, ticket: Ticket, timeout: TimedOutError) -> None:
        """Leave the line at the deadline, and raise the error that says whether the files may still be committed."""
        with self._mutex:
            if ticket.outcome is not Outcome.NO_EFFECT:
                return
            self.waiting.remove(ticket)  # now, so that no group takes it after it was reported as refused
            if self.holder is not None and ticket in self.holder.followers:
                raise UnknownOutcomeError(f"unknown outcome, the change may still take effect: {timeout}") from None
            raise TimedOutError(f"{timeout} while another thread used the cluster") from None

    @contracts.require(lambda self, leader: self.holder is leader)
    @contracts.ensure(
        lambda leader: all(ticket.deadline.end <= leader.deadline.end for ticket in leader.followers),
        "no put depends on an earlier deadline than its own",
    )
    def gather(self, leader: Ticket) -> None:
        """Give the holder its followers."""
        with self._mutex:
            candidates = [ticket for ticket in self.waiting if ticket.deadline.end <= leader.deadline.end]
            leader.followers = group_of(leader, candidates)[1:]

    def disband(self, leader: Ticket) -> None:
        """Let the followers of a refused commit take turns of their own, since any of them may be the cause."""
        with self._mutex:
            for follower in leader.followers:
                follower.may_join = False
            leader.followers = []

    def settle(self, leader: Ticket) -> None:
        """Give the holder's outcome to its followers. If the commit had no effect, they keep their places."""
        with self._mutex:
            if not leader.followers:
                return
            if leader.outcome is not Outcome.NO_EFFECT:
                for follower in leader.followers:
                    follower.outcome = leader.outcome
                self.waiting[:] = [ticket for ticket in self.waiting if ticket not in leader.followers]
            leader.followers = []
        self._changed.notify()

    def release(self, ticket: Ticket) -> None:
        """Give up the lock, or the place in line."""
        with self._mutex:
            if ticket in self.waiting:
                self.waiting.remove(ticket)
            if self.holder is ticket:
                self.settle(ticket)
                self.holder = None
        self._changed.notify()
