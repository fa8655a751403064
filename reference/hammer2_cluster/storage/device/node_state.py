"""The state of a node as one client sees it. The node's queue owns the state, and changes it only by this table."""

import math
from enum import Enum, auto
from typing import Final, NamedTuple

from hammer2_cluster.core import contracts, host, timing
from hammer2_cluster.storage.device.device import DeviceError


class NodeState(Enum):
    """In every state but UP, the node refuses reads and writes."""

    UP = auto()
    EVICTED = auto()
    """The client goes on without it. Its queued writes still arrive."""
    LOCKED_OUT = auto()
    """The client has lost the node's lock, and the writes behind that were dropped. The node itself is healthy."""
    FAILED = auto()
    """A call has failed, and the writes behind it were dropped."""
    HUNG = auto()
    """Failed, because of a call that has not yet returned."""
    CLOSED = auto()


class Event(Enum):
    """What can happen to a node."""

    EVICT = auto()
    LOSE_LOCK = auto()
    FAIL = auto()
    HANG = auto()
    RETURN = auto()
    """The hung call has ended."""
    RESUME = auto()
    CLOSE = auto()


TRANSITIONS: Final = {
    (NodeState.UP, Event.EVICT): NodeState.EVICTED,
    (NodeState.UP, Event.LOSE_LOCK): NodeState.LOCKED_OUT,
    (NodeState.UP, Event.FAIL): NodeState.FAILED,
    (NodeState.UP, Event.HANG): NodeState.HUNG,
    (NodeState.UP, Event.CLOSE): NodeState.CLOSED,
    (NodeState.EVICTED, Event.RESUME): NodeState.UP,
    (NodeState.EVICTED, Event.LOSE_LOCK): NodeState.LOCKED_OUT,
    (NodeState.EVICTED, Event.FAIL): NodeState.FAILED,
    (NodeState.EVICTED, Event.HANG): NodeState.HUNG,
    (NodeState.EVICTED, Event.CLOSE): NodeState.CLOSED,
    (NodeState.LOCKED_OUT, Event.RESUME): NodeState.UP,
    (NodeState.LOCKED_OUT, Event.HANG): NodeState.HUNG,
    (NodeState.LOCKED_OUT, Event.CLOSE): NodeState.CLOSED,
    (NodeState.FAILED, Event.RESUME): NodeState.UP,
    (NodeState.FAILED, Event.HANG): NodeState.HUNG,
    (NodeState.FAILED, Event.CLOSE): NodeState.CLOSED,
    (NodeState.HUNG, Event.RETURN): NodeState.FAILED,
    (NodeState.HUNG, Event.CLOSE): NodeState.CLOSED,
}
"""Any other event leaves the state as it is."""


class Condition(NamedTuple):
    """A state and its cause. It is replaced as a whole, so any thread may read it without a lock."""

    state: NodeState = NodeState.UP
    problem: DeviceError | None = None

    @property
    def has_lost_writes(self) -> bool:
        """Whether the node may lack writes that its queue has accepted."""
        return self.state not in (NodeState.UP, NodeState.EVICTED)

    @contracts.require(lambda self: (self.state is NodeState.UP) == (self.problem is None), "it is out for a reason")
    @contracts.require(
        lambda event, cause: cause is not None or event in (Event.RETURN, Event.RESUME), "bad news has a cause"
    )
    @contracts.ensure(
        lambda result: (result.state is NodeState.UP) == (result.problem is None), "a node is out for a reason"
    )
    @contracts.ensure(
        lambda self, event, result: result.has_lost_writes or not self.has_lost_writes or event is Event.RESUME,
        "lost writes are forgotten only on request",
    )
    def after(self, event: Event, cause: DeviceError | None = None) -> "Condition":
        """Return the condition after an event. The error that first cost writes remains the problem."""
        state = TRANSITIONS.get((self.state, event))
        if state is None:
            return self
        if state is NodeState.UP:
            return Condition()
        return Condition(state, self.problem if self.has_lost_writes else cause)


class Backoff:
    """The times at which a failed node is tried again. The pause doubles while failures recur."""

    def __init__(self) -> None:
        """Allow the first attempt at once."""
        self._due = -math.inf
        self._pause = 0.0

    def take_attempt(self) -> bool:
        """Return whether an attempt is due, and if so count it."""
        now = host.now()
        if now < self._due:
            return False
        recurs = now < self._due + timing.LAST_PROBE_SECONDS
        self._pause = min(2 * self._pause, timing.LAST_PROBE_SECONDS) if recurs else timing.FIRST_PROBE_SECONDS
        self._due = now + self._pause
        return True
