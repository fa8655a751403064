"""Retry policies and cancellation (L85-88)."""

from typing import Final, NamedTuple

__all__ = ["FAIL", "WAIT", "Cancelled", "RetryPolicy", "fail_after"]


class Cancelled(Exception):
    """Raised when an operation is cancelled. Its resources have been released."""


class RetryPolicy(NamedTuple):
    """Retry policy for a lost quorum: the management mode of L88."""

    again: bool
    """Whether to wait for nodes to return and then retry the operation."""
    ticks: int | None = None
    """Timeout, counted from the start of the operation. None waits forever."""


WAIT: Final = RetryPolicy(again=True)
FAIL: Final = RetryPolicy(again=False)
"""Fail as soon as a quorum is known to be unreachable. A silent node may still reply until it is disconnected."""


def fail_after(ticks: int) -> RetryPolicy:
    """Return a policy that retries for at most ``ticks`` ticks.

    Args:
        ticks: the timeout, counted from the start of the operation. A tick of a ``Service`` is 10 ms.
    """
    return RetryPolicy(again=True, ticks=ticks)
