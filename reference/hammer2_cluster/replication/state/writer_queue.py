"""The order in which the clients and the resyncs of one engine take turns."""

from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple

from hammer2_cluster.core.interruptions import tolerate


class Copying(NamedTuple):
    """The turn of an overtaken resync, for which clients wait a limited time."""

    target: int


Turn = int | Copying
"""A client's number, or a resync."""


class WriterQueue:
    """The present turn and the waiting ones, in order of arrival.

    The queue serves fairness and is not part of the protocol: without it, two clients would keep ending each other's
    sessions, but lose nothing. So it needs no lock. Any thread may remove a turn at any time, and its owner joins
    again.
    """

    def __init__(self, changed: Callable[[], None]) -> None:
        """Start empty. ``changed`` wakes the waiting clients."""
        self.turns: Final[list[Turn]] = []
        self.preemptions: Final[Counter[Turn]] = Counter()
        """How often each turn was preempted since it last completed."""
        self._changed: Final = changed

    def __contains__(self, turn: Turn) -> bool:
        return turn in self.turns

    @property
    def first(self) -> Turn | None:
        """The present turn, if there is one."""
        return next(iter(self.turns), None)

    @property
    def copies(self) -> int:
        """The number of resyncs in the queue."""
        return sum(isinstance(turn, Copying) for turn in tuple(self.turns))

    def join(self, turn: Turn) -> None:
        """Add a turn at the end."""
        self.turns.append(turn)

    def leave(self, turn: Turn) -> None:
        """Remove a turn, unless it was preempted already."""
        with tolerate(ValueError):
            self.turns.remove(turn)
        self._changed()

    def preempt(self, turn: Turn, earlier_preemptions: int) -> None:
        """Remove a turn that has taken too long. Several waiters that saw the same count add only one to it."""
        self.preemptions[turn] = earlier_preemptions + 1
        self.leave(turn)

    def completed(self, turn: Turn) -> None:
        """Forget the preemptions of a turn whose work is done."""
        del self.preemptions[turn]
