"""Inputs and outputs of check and collect.

*Check* is ``hammer2_cluster_check``, which votes on one key. *Collect* is ``hammer2_xop_collect``, which takes the next
key from the nodes' queues and calls check. Most fields are those of the C structures: a chain covers ``2**keybits``
keys, and ``ddflag`` is nonzero if the members are inodes.
"""

from typing import Final, Literal, NamedTuple

from hammer2_models.upstream.vote.constants import INODE, LOCKED, NOWAIT


class Chain(NamedTuple):
    """One node's copy of an entry. The key None stands for a NULL pointer."""

    key: int | None = None
    keybits: int = 0
    type: int = INODE
    bytes: int = 1024
    tid: int = 0
    error: int = 0
    flags: int = 0


NO_CHAIN: Final = Chain()


class Slot(NamedTuple):
    """One node of a cluster: its PFS type, item flags, node error and chain."""

    type: int
    flags: int = 0
    error: int = 0
    chain: Chain = NO_CHAIN


class Call(NamedTuple):
    """The arguments of check, with the cluster's fields before the call."""

    slots: tuple[Slot, ...]
    nmasters: int | None
    """None: the cluster has no PFS."""
    key: int = 1
    end: bool = False
    """CHECK_NULL: vote on the end of the scan instead of a key."""
    flags: int = LOCKED
    ddflag: int = 0
    focus_index: int = 0


class Result(NamedTuple):
    """The return code of check, with the cluster's fields after the call."""

    code: int | None
    """None: a kernel assertion failed."""
    error: int
    focus: int | None
    focus_index: int
    slot_flags: tuple[int, ...]
    flags: int
    ddflag: int


class Entry(NamedTuple):
    """An element of a node's queue: a chain, or an end mark."""

    chain: Chain = NO_CHAIN
    error: int = 0


class Event(NamedTuple):
    """A node feeds an entry or leaves, or the caller collects."""

    kind: Literal["feed", "done", "collect"]
    slot: int = 0
    entry: Entry = Entry()
    mode: int = NOWAIT


COLLECT: Final = Event("collect")


class Run(NamedTuple):
    """The events of one operation, from its start."""

    types: tuple[int, ...]
    nmasters: int
    events: tuple[Event, ...] = ()


class Collected(NamedTuple):
    """The return code of collect, with the operation's fields after the call."""

    code: int
    key: int | None
    """The key of the focus."""
    focus: int | None
    slot_flags: tuple[int, ...]
    error: int
    flags: int
    ddflag: int
    cursor: int
    """The lowest key that the next collect may return."""
