"""What the clients of a cluster share: its nodes, one order for all that is sent to them, and news of them."""

from collections.abc import Callable, Hashable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from hammer2_cluster.core.objects import Chain
from hammer2_cluster.runners.node import Errand, Node


class Gone(NamedTuple):
    """A node was disconnected: nothing that was sent to it before will be answered."""

    node: int
    times_lost: int
    """By then."""


class Back(NamedTuple):
    """A node takes steps again, with a memory of its own making."""

    node: int


Mail = Errand | Gone | Back


@dataclass(slots=True)
class Nodes:
    """What all clients of a cluster share."""

    nodes: Sequence[Node]
    disconnect: Callable[[int], None]
    """Disconnect a node, and post ``Gone`` to every client behind all answers that are on their way from it."""
    reconnect: Callable[[int], None]
    """Let a node take steps again, and post ``Back`` to every client."""
    clock: Callable[[], int] = lambda: 0
    mutex: AbstractContextManager[Any] = field(default_factory=nullcontext)
    """Held while one question goes to all nodes, so that all nodes see all clients' questions in one order."""
    report: Callable[[Hashable, Chain], None] = lambda _client, _chain: None
    """At its node: a chain has failed a client, and leaves the cluster (L1388-1393)."""
    cannot_read: Callable[[Chain], None] = lambda _chain: None
    """At its node: a chain cannot be read; it stays in its cluster, for without a quorum nobody is compared."""
    root_of: Callable[[int], Chain | None] = lambda _node: None
    """The root of the PFS in a node's memory, where it was mounted anew."""
    state: Callable[[], Hashable] = lambda: None
    """The control state, where there is one, in any form that is another one after each action."""
    pulse: Callable[[int], Hashable] = lambda _node: None
    """What changes whenever a node's device has done something."""
    overrun: Callable[[int], object] = field(init=False)
    """What becomes of a node whose queue is full, or that takes too long for a step: it is disconnected."""

    def __post_init__(self) -> None:
        self.overrun = self.disconnect

    def seen(self) -> tuple[list[tuple[bool, int]], Hashable]:
        """What changes whenever a quorum may have come back, or others have gone on."""
        return [(node.connected, node.times_lost) for node in self.nodes], self.state()

    def differ_from(self, seen: tuple[list[tuple[bool, int]], Hashable]) -> bool:
        """Whether it is worth trying again what was not possible then."""
        return self.seen() != seen
