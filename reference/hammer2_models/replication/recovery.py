"""Recovery: which version a session adopts, and which one can be read if no session can open.

The protocol lets a session adopt the highest version of any majority of the masters. Each such choice keeps every
known write, which is one that was acknowledged or read. But adopting a version replaces all others, so a damaged one
that was never acknowledged must not win. ``choose`` makes the choice before anything is written.

``masters`` has an entry for every master, absent ones included. ``committed`` is the highest tid on any receipt, and
``n`` is the index of a master. ``recovery_model`` has the theorem.
"""

from typing import NamedTuple

NONE = -1
"""Stands for no master."""


class Master(NamedTuple):
    """A master and its version, as one client sees them."""

    is_seen: bool  # its version is known: it is neither absent nor blank
    votes: bool  # it is seen, and can promise
    tid: int = 0
    last_write: int = 0  # a restamp changes the tid, but not this; 0 if it is unknown
    is_whole: bool = True  # its version can be assembled from the good blocks of all nodes
    takers: int = 0  # the voters that hold its version, or have space for it


def _is_majority(count: int, masters: tuple[Master, ...]) -> bool:
    return 2 * count > len(masters)


def _is_behind(one: Master, other: Master) -> bool:
    return one.is_seen and one.tid < other.tid


def is_safe(masters: tuple[Master, ...], committed: int, n: int) -> bool:
    """Return whether a master's version is the highest of some majority of voters, and no receipt contradicts it."""
    tid = masters[n].tid
    not_ahead = sum(1 for other in masters if other.votes and other.tid <= tid)
    return masters[n].votes and tid >= committed and _is_majority(not_ahead, masters)


def may_be_needed(masters: tuple[Master, ...], committed: int, n: int) -> bool:
    """Return whether a master's version may be the only one with some known write.

    It is not if a majority is seen to be behind it, and one of those has the last version on any receipt. Half of the
    masters are not enough: they cannot elect their version, so refusing this one would stop the store for good.
    """
    master = masters[n]
    behind = sum(1 for other in masters if _is_behind(other, master))
    has_committed = any(_is_behind(other, master) and other.tid >= committed for other in masters)
    return not (_is_majority(behind, masters) and has_committed)


def is_candidate(masters: tuple[Master, ...], committed: int, n: int) -> bool:
    """Return whether a session may adopt a master's version, and a majority can take it."""
    is_worth_it = masters[n].is_whole or may_be_needed(masters, committed, n)
    return is_safe(masters, committed, n) and is_worth_it and _is_majority(masters[n].takers, masters)


def choose(masters: tuple[Master, ...], committed: int) -> int:
    """Return the master with the newest candidate, or NONE if a recovery must change nothing.

    A whole version wins even if a majority lacks it, because that majority may include an image that was restored from
    a backup, and the receipt that would tell may have been lost.
    """
    chosen = NONE
    chosen_tid = -1
    for n, master in enumerate(masters):
        if master.tid > chosen_tid and is_candidate(masters, committed, n):
            chosen = n
            chosen_tid = master.tid
    return chosen


def is_readable(masters: tuple[Master, ...], committed: int, n: int) -> bool:
    """Return whether a master's version can be read without a session.

    A majority must hold its content. If a failed recovery has left them with different tids, a receipt must show that
    the content is committed: it names a version at or after the last write.
    """
    master = masters[n]
    same_tid = sum(1 for other in masters if other.is_seen and other.tid == master.tid)
    same_content = sum(1 for other in masters if other.is_seen and other.last_write == master.last_write)
    is_committed = master.last_write > 0 and master.last_write <= committed and _is_majority(same_content, masters)
    return master.is_seen and master.tid >= committed and (_is_majority(same_tid, masters) or is_committed)
