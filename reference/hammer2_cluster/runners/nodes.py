"""The state that the clients of a cluster share, and the messages about a node's connection."""

from collections.abc import Callable, Hashable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from hammer2_cluster.original.objects import Chain
from hammer2_cluster.runners.node import Errand, Node


class Gone(NamedTuple):
    """A node was disconnected. No step sent before will be answered."""

    node: int
    times_lost: int
    """The node's disconnect count, including this one."""


class Back(NamedTuple):
    """A node was remounted, and accepts steps again."""

    node: int


Mail = Errand | Gone | Back


@dataclass(slots=True)
class Nodes:
    """The nodes, and the callbacks that all clients share."""

    nodes: Sequence[Node]
    disconnect: Callable[[int], None]
    """Disconnects a node, and posts ``Gone`` to every client after the node's pending answers."""
    reconnect: Callable[[int], None]
    """Lets a node accept steps again, and posts ``Back`` to every client."""
    clock: Callable[[], int] = lambda: 0
    mutex: AbstractContextManager[Any] = field(default_factory=nullcontext)
    """Held during a fan-out, so that all nodes see all fan-outs in one order."""
    report: Callable[[Hashable, Chain], None] = lambda _client, _chain: None
    """Called at a node when a chain has failed a client and leaves the cluster (L1388-1393)."""
    cannot_read: Callable[[Chain], None] = lambda _chain: None
    """Called at a node for an unreadable chain that stays in its cluster, because there is no focus to compare with."""
    root_of: Callable[[int], Chain | None] = lambda _node: None
    """Returns the PFS root of a remounted node."""
    state: Callable[[], object] = lambda: None
    """Returns a value that changes with every action of the control state."""
    pulse: Callable[[int], Hashable] = lambda _node: None
    """Returns a value that changes with every completed call to a node's device."""
    overrun: Callable[[int], object] = field(init=False)
    """Evicts a node whose queue is full or whose step takes too long."""

    def __post_init__(self) -> None:
        self.overrun = self.disconnect

    def seen(self) -> tuple[list[tuple[bool, int]], Hashable]:
        """Return a value that changes whenever a retry might succeed."""
        return [(node.connected, node.times_lost) for node in self.nodes], self.state()

    def differ_from(self, seen: tuple[list[tuple[bool, int]], Hashable]) -> bool:
        """Return whether anything has changed since ``seen``."""
        return self.seen() != seen
