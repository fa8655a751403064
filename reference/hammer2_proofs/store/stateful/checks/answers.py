"""The promise of a call: it succeeds unless a fault explains its failure, and it ends within its timeout.

The simulation's rules pass each finished read, change and repair to ``Answers.judge``. ``availability`` lists the
*limits* that the call has met: documented conditions that each permit certain errors. A call without any must succeed.
Without this check, a store that refused everything would pass, because it never gives a wrong answer.
"""

from collections.abc import Callable
from typing import Final

from hammer2_cluster.replication.errors import (
    ClusterError,
    DamagedError,
    NoSpaceError,
    StoreError,
    TimedOutError,
    UnknownOutcomeError,
)
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.checks.availability import Availability, Limit
from hammer2_proofs.store.stateful.model import READ
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.thresholds import QUEUE_BYTES
from hammer2_proofs.store.stateful.simulator.world import Call, World

PROMISE: Final = Promise("beside a healthy majority a call succeeds, and it ends within its timeout")
LONGEST_CALL_SECONDS: Final = 40
"""Beside a healthy majority, a call that is alone ends within this time, whatever the other nodes do."""
TIMEOUT_SLACK_SECONDS: Final = 0.25


def is_refused(use: Callable[[], object]) -> bool:
    """Return whether a function raises StoreError, as a use of a cluster that is not allowed must."""
    try:
        use()
    except StoreError:
        return True
    return False


class Answers:
    """Checks the outcome of each call, and counts the calls that had to succeed."""

    def __init__(self, world: World, history: FaultHistory, availability: Availability) -> None:
        """Check the calls in a world."""
        self._world: Final = world
        self._history: Final = history
        self._availability: Final = availability

    def judge(self, call: Call, error: ClusterError | None, seconds: float) -> None:
        """Check a call that has ended after so long, with an error or with an answer such as "not found"."""
        limits = [*self._availability.limits(call, seconds)]
        if isinstance(error, DamagedError) and call.request is not None and call.request.kind == READ:
            limits.append(Limit.DAMAGE)  # the model checks this for the version that was read
        self._count(call, error, limits)
        self._check_duration(call, seconds, must_succeed=not limits)
        if error is not None and not any(isinstance(error, limit.errors) for limit in limits):
            healthy = self._availability.healthy_masters(call)
            permitted = sorted({kind.__name__ for limit in limits for kind in limit.errors})
            expected = " or ".join(["success", *permitted])
            raise PROMISE.broken(
                f"{call} failed beside the healthy masters {healthy}; expected {expected}, not {error!r}"
            )

    def _count(self, call: Call, error: ClusterError | None, limits: list[Limit]) -> None:
        events = self._world.events
        if call.request is None:
            group = "repairs"
        else:
            group = "reads" if call.request.kind == READ else "changes"
        events.counts[group] += 1
        events.counts[f"exempt: {limits[0].description}" if limits else f"strict {group}"] += 1
        for kind, event in _RARE_EVENTS.items():
            if isinstance(error, kind):
                events.met(event)

    def _check_duration(self, call: Call, seconds: float, *, must_succeed: bool) -> None:
        world = self._world
        has_threads = len(world.nodes) > 1  # a single image has none that could wait for it
        if call.timeout is not None and has_threads and not self._history.is_client_impaired(call.client, call.began):
            is_in_time = seconds <= call.timeout + TIMEOUT_SLACK_SECONDS
            PROMISE.require(is_in_time, f"{call} took {seconds:.2f} s, with a timeout of {call.timeout} s")
        may_be_slow = call.is_slow or call.request is None or call.overlaps or QUEUE_BYTES in world.thresholds
        if seconds > LONGEST_CALL_SECONDS and must_succeed and not may_be_slow:
            quick = self._availability.quick_masters(call)
            PROMISE.require(
                len(quick) < world.majority,
                f"{call} took {seconds:.0f} s beside the quick masters {quick}; the limit is {LONGEST_CALL_SECONDS} s",
            )

    def must_succeed(self, call: Call) -> bool:
        """Return whether a call has met none of the limits of availability, apart from those of time."""
        return not any(self._availability.limits(call))


_RARE_EVENTS: Final = {
    NoSpaceError: Rare.NO_SPACE,
    UnknownOutcomeError: Rare.UNKNOWN_OUTCOME,
    TimedOutError: Rare.TIMEOUT,
}
