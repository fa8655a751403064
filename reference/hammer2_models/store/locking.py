"""The rules that make several clients safe: a node's lock, its tokens and its stamps.

Served nodes and their clients take these steps by calling these functions. ``locking_model`` explores them. Tokens and
stamps are never reused, and 0 stands for none. No rule reads a clock: a lease only decides when a node grants again.
"""

from typing import NamedTuple


class NodeLock(NamedTuple):
    """The state of one node's lock. It is in memory only."""

    token: int
    """Identifies the present grant."""
    stamp: int
    """Names the node's present content."""


def after_start(new_stamp: int) -> NodeLock:
    """A node starts unlocked and with a new stamp, because a crash may have changed its content."""
    return NodeLock(token=0, stamp=new_stamp)


def after_grant(lock: NodeLock, new_token: int) -> NodeLock:
    """A grant invalidates the previous one, whose holder may only be paused."""
    return lock._replace(token=new_token)


def after_release(lock: NodeLock) -> NodeLock:
    """A release invalidates the grant."""
    return lock._replace(token=0)


def admits(lock: NodeLock, token: int) -> bool:
    """A node serves a read or a write only under its present grant."""
    return token != 0 and token == lock.token


def after_write(lock: NodeLock, new_stamp: int) -> NodeLock:
    """Every write changes the stamp, even one that fails."""
    return lock._replace(stamp=new_stamp)


def is_unchanged(seen_stamp: int, stamp: int) -> bool:
    """A client with caches uses a grant only if the node still has the stamp that this client saw last."""
    return seen_stamp == stamp


def caches_are_valid(unchanged_masters: int, majority: int) -> bool:
    """A client trusts its caches if a majority is unchanged: any acknowledged write has changed one of these."""
    return unchanged_masters >= majority
