"""The input and the result of an operation, reduced to the parts that its votes depend on."""

from enum import IntEnum
from typing import NamedTuple

from hammer2_spec.vote.configuration import Slot


class Roster(NamedTuple):
    """The nodes of a PFS, whether or not they can be reached."""

    types: tuple[int, ...]
    """The PfsType of each node."""
    nmasters: int | None
    """The number of masters that a quorum is a majority of. None means no PFS, and only super-roots."""


class Call(IntEnum):
    """An operation that votes."""

    LOCK = 0
    LOOKUP = 1
    NEXT = 2
    PARENT = 3
    PARENT_OF_A_ROOT = 4
    """parent, where the result consists of the devices' super-roots."""
    MODIFY = 5
    MODSYNC = 6
    RESIZE = 7
    RENAME = 8
    DELETE = 9
    SNAPSHOT = 10
    CREATE = 11
    ATTACH = 12
    """create with a supplied cluster."""
    LOAD = 13
    COMPARE = 14
    """resolve, after which the late members compare themselves with the quorum."""
    NARROW = 15
    """narrowed. The given focus stands for the preferred member, and a node that fails is not intact."""
    CACHE = 16
    """focus_a_cache, and then resolve. The given focus is the retained member, and the second cluster the directory."""


class Member(NamedTuple):
    """One slot of a cluster before the operation."""

    held: bool
    """Whether the slot has a chain. For a late member, this and the tid and error show only with its reply."""
    late: bool
    """Whether its node still owes a reply."""
    tid: int
    error: int


class Node(NamedTuple):
    """A node's members, and its behaviour during the operation."""

    member: Member
    """Its member of the given cluster. For a search or a creation, that is the parent."""
    other: Member
    """Its member of the second cluster: the scan's element, the supplied cluster, or the parent of a write."""
    modified: bool
    """Whether the member has a write that no flush has given a tid yet."""
    arrives: bool
    """Whether it replies before the operation goes on."""
    disconnects: bool
    """Whether it disconnects once the operation has sent its step."""
    fails: bool
    """Whether it cannot read the directory, has no parent, or cannot do the write."""
    element: int | None
    """A name for the element that it locks, finds or holds. None means that a search finds nothing."""
    tid: int
    """The tid of the chain that it locks, finds or creates."""
    error: int
    """The error of its chain after the step."""


class Situation(NamedTuple):
    """A call, its clusters, and the behaviour of all nodes. The focus and the flags may be those of an earlier vote."""

    call: int
    roster: Roster
    nodes: tuple[Node, ...]
    focus: int | None
    lost_tid: int | None
    """The tid of a focus that has disconnected since the last vote."""
    flags: int
    """The whole word of flags."""
    other_flags: int
    """The flags of the second cluster."""
    granted: int
    """The write access that a snapshot had before it locked the super-roots."""
    error: int = 0
    """The error of the given cluster."""


class End(IntEnum):
    """How an operation ends."""

    SERVED = 0
    """It gives a cluster that can be read, or accepts a write."""
    NOTHING = 1
    """A search reports an empty range."""
    REFUSED = 2


class Result(NamedTuple):
    """The outcome of an operation. The members and the focus have a meaning only if it is served."""

    end: int
    members: tuple[Slot, ...]
    """The members of the resulting cluster that have answered, and have no error."""
    focus: int | None
    flags: int
    """The four access flags."""
    used: set[int]
    """The connected nodes that have done their step in time: they have answered, been written, or may be loaded.

    After NARROW they may be retained, and after CACHE they may be the focus until the next vote. The first one is.
    """
    is_decided: bool
    """Whether the operation stops waiting by itself. Otherwise it has gone on only at its deadline."""
