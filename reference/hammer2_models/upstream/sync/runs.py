"""Inputs and outputs of a resynchronization thread.

The thread brings one node, the *own* node, up to date. A *request* asks the other nodes for an inode, or scans its
children. docs/reference/sync.md describes each event and log entry.
"""

from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

from hammer2_models.upstream.vote.constants import INODE, TOP

DATA: Final = 3
DIRENT: Final = 4
ENOSPC: Final = 0x20
EAGAIN: Final = 0x100
ROOT_NUMBER: Final = 1
QUEUE: Final = 16
"""The capacity of a node's queue."""
DIRECT_CHILDREN: Final = 4
"""The number of children that an inode holds without an indirect block."""

type Path = tuple[int, ...]
"""The keys that lead from the root to a chain."""
type End = Literal["done", "hang", "limit", "panic", "crash"]
"""A run ends normally, waits forever, reaches its limit of requests, fails an assertion, or follows a null pointer."""
type LogEntry = tuple[str, *tuple[int, ...]]


class Tree(NamedTuple):
    """A chain with everything below it. The fields that its type does not have are 0."""

    type: int = INODE
    key: int = 0
    keybits: int = 0
    """The chain covers 2**keybits keys."""
    tid: int = 0
    bytes: int = 1024
    error: int = 0
    value: int = 0
    """Stands for the contents of a data block."""
    name: int = 0
    target: int = 0
    """The inode to which a directory entry's ``name`` leads."""
    attr: int = 0
    """Stands for an inode's mode, owner, times and quotas."""
    rest: int = 0
    """Stands for its other metadata, which in a root includes the identity of the PFS."""
    snap: int = 0
    """Stands for its last snapshot."""
    embedded: int | None = None
    """Stands for the data of a small file, which the inode holds in place of children."""
    children: tuple["Tree", ...] = ()

    def walk(self, path: Path = ()) -> Iterator[tuple[Path, "Tree"]]:
        """Yield this chain and all below it, parents first."""
        yield path, self
        for child in self.children:
            yield from child.walk((*path, child.key))


def last_key(key: int, keybits: int) -> int:
    """Return the end of a chain's range."""
    return min(key + (1 << keybits) - 1, TOP)


class Event(NamedTuple):
    """A signal, a flush, a failing scan or a front-end write, just before a request.

    ``deliver`` brings a write to some nodes, and leaves the tids above it to a later flush. ``write`` includes that
    flush. Such events with the same tid are one write, which reaches the nodes at different times.
    """

    kind: Literal["stop", "freeze", "remaster", "flush", "fail", "write", "deliver"]
    request: int
    """The number of the request that follows it, from 0."""
    slots: tuple[int, ...] = ()
    """The slot whose scan fails, or the slots that are written or flushed. A flush of none is of the own node."""
    after: int = 0
    """The number of chains that a failing scan delivers."""
    code: int = 0
    """The error with which that scan ends."""
    path: Path = ()
    """The inode in which a write replaces the child with ``key`` by ``chain``."""
    key: int = 0
    tid: int = 0
    chain: Tree | None = None

    @property
    def is_write(self) -> bool:
        """Whether it brings a write to some nodes."""
        return self.kind in ("write", "deliver")


class Case(NamedTuple):
    """A cluster, and everything that happens to it during the life of the thread of slot ``own``."""

    nmasters: int
    types: tuple[int, ...]
    """The PFS type of each slot."""
    own: int
    nodes: tuple[Tree | None, ...]
    turns: tuple[tuple[int, ...], ...]
    """The schedule, which repeats: the number of entries that each slot feeds in each turn."""
    events: tuple[Event, ...] = ()
    refuse: tuple[int, ...] = ()
    """The numbers of the changes that the own node refuses."""
    passes: int = 1
    limit: int = 30
    """The number of requests after which the run is cut off."""
    indirect: bool = False
    """Whether a fifth child needs an indirect block. The real code needs further ones later, which are left out."""
    on_disk: bool = False
    """Whether the own node is a mounted PFS with a disk. The outcome then has the tree that is left on that disk."""
    halfway: bool = False
    """Whether a refused create has already linked its chain when it fails to allocate the block."""


class Outcome(NamedTuple):
    """The thread's actions, the reason why it ended, and the own node at that point, in memory or on disk."""

    log: tuple[LogEntry, ...]
    end: End
    tree: Tree


class Moment(NamedTuple):
    """All nodes at the start, or after a change by the thread, an event or a pass."""

    cause: Literal["start", "change", "event", "pass"]
    nodes: tuple[Tree | None, ...]
    requests: int = 0
    """The number of requests so far."""
    settled: bool = True
    """Whether each write that has begun has reached all its nodes, and has been flushed there."""


class History(NamedTuple):
    """A whole run. The thread can be interrupted at any of its moments."""

    case: Case
    moments: tuple[Moment, ...]
    outcome: Outcome
    stranded: bool = False
    """Whether another node's worker has gone to sleep for ever."""
