"""Descent: a node's version is overwritten only by one that descends from the write on its receipt.

The protocol guarantees that as long as no disk forgets. After a restore there can be two histories, and a higher tid
no longer means a descendant. So each version carries its ancestry, and ``may_overwrite`` decides by that.

Each session begins at a random tid within its epoch, so a tid belongs to one history. An ancestry lists only the latest
sessions, which an absence can outlast. It therefore also keeps the last visit of each node, however old.
"""

from typing import Final, NamedTuple

EPOCH_BITS: Final = 32
"""A stored tid is its session's epoch followed by this many bits of sequence number."""


class Sighting(NamedTuple):
    """A node as a client has found it. Any version that it has taken since is at or after ``committed``."""

    held: int = 0  # the tid of its version
    committed: int = 0  # the highest tid on any receipt at that time


class Visit(NamedTuple):
    """The last session that began in a node's presence, and the last sighting of the node."""

    first: int = 0  # the tid of the session's restamp
    last: int = 0  # the session's last tid in this history
    sighting: Sighting = Sighting()
    earlier: int = 0  # the last tid of an earlier visit that is known to be committed; this one may never be


class Ancestry(NamedTuple):
    """The record of a version's origin."""

    known_from: int  # the tid at which the record begins
    listed_from: int  # the sessions include every write from this tid on
    sessions: tuple[tuple[int, int], ...]  # the first and the last tid of each, beginning with the version's own
    visits: tuple[Visit, ...]  # by node


class Holding(NamedTuple):
    """A node's version and receipt."""

    node: int
    tid: int
    committed: int  # the version on its receipt
    write: int  # the last write of that version
    visit: Visit  # according to its own version


def may_overwrite(version: Ancestry, holding: Holding) -> bool:
    """Return whether a version at or after the one on a node's receipt may take the place of the node's own."""
    if holding.write < version.known_from:
        return True  # it cannot tell, and the stores of earlier releases must go on working
    if holding.write >= version.listed_from:
        return any(first <= holding.write <= last for first, last in version.sessions)
    return not _visits_show_a_fork(version, holding) and not _is_another_disk(version, holding)


def is_too_old_to_tell(version: Ancestry, holding: Holding) -> bool:
    """Return whether ``may_overwrite`` refuses only for lack of evidence, as it does for a node's former disk."""
    is_unlisted = version.known_from <= holding.write < version.listed_from
    return is_unlisted and _is_another_disk(version, holding) and not _visits_show_a_fork(version, holding)


def _share_an_epoch(tid: int, other: int) -> bool:
    """Return whether two tids must be of one session, unless there are two histories."""
    return tid >> EPOCH_BITS == other >> EPOCH_BITS


def _is_another_disk(version: Ancestry, holding: Holding) -> bool:
    """Return whether a node has neither the version that it was seen with, nor one that it can have taken since."""
    sighting = version.visits[holding.node].sighting
    return holding.tid != sighting.held and holding.tid < sighting.committed


def _visits_show_a_fork(version: Ancestry, holding: Holding) -> bool:
    """Return whether a node has taken part in a session that a version's history cannot contain."""
    visit = version.visits[holding.node]
    _, tid = version.sessions[0]
    if version.known_from <= holding.visit.earlier <= tid and visit.last < holding.visit.earlier:
        return True
    restamp = holding.visit.first
    if _share_an_epoch(restamp, visit.sighting.committed) and visit.sighting.committed < restamp:
        return True  # its session is the second of that epoch
    return _was_elsewhere(holding, visit, version.known_from)


def _was_elsewhere(holding: Holding, visit: Visit, known_from: int) -> bool:
    """Return whether a node's committed visit is missing from a history."""
    own = holding.visit
    if not known_from <= own.first <= holding.committed:
        return False
    if _share_an_epoch(own.first, visit.first) and own.first != visit.first:
        return True
    return visit.last < min(own.last, holding.committed)
