"""The object that another implementation asks about each of its messages and disk writes."""

from collections import Counter, deque
from random import Random
from typing import Final, Protocol

from hammer2_proofs.original.interleavings.faults import Fault, Kind

RECENT_MESSAGES_PER_NODE: Final = 4


class Faults(Protocol):
    """The argument of an implementation's optional method ``use_faults``."""

    def delays(self, source: int, target: int) -> tuple[int, ...]:
        """Return the extra ticks that each copy of one message takes. A lost message has no copy."""

    def crashes(self, node: int) -> bool:
        """Return whether a node loses power at this disk write. The implementation then restarts it from its disk."""


class _ActiveFault:
    """A fault, and how far it has got."""

    def __init__(self, fault: Fault) -> None:
        self.fault: Final = fault
        self._occasions = 0
        self._hits = 0
        # Its own generator keeps its choices when the shrinker removes another fault.
        self._rng: Final = Random(str(fault.as_step()))  # noqa: S311 - no secret

    def hits(self) -> bool:
        """Decide on the next message or write within its reach."""
        self._occasions += 1
        if self._occasions <= self.fault.after or self._hits == self.fault.times:
            return False
        if self._rng.random() >= self.fault.chance:
            return False
        self._hits += 1
        return True

    def draw_ticks(self) -> int:
        """Return the delay of a message that it has hit."""
        return self._rng.choice(self.fault.possible_ticks())


class Injector:
    """The ``Faults`` of one run."""

    def __init__(self, masters: int) -> None:
        self.injected: Final = Counter[str]()
        """For each kind: the messages or writes whose fate it has changed."""
        self.victims: Final = set[int]()
        """The nodes that have crashed, or lack a message, because of the active faults."""
        self._nodes: Final = range(masters)
        self._on_links: Final[dict[tuple[int, int], list[_ActiveFault]]] = {}
        self._on_disks: Final[dict[int, list[_ActiveFault]]] = {}
        self._recent_links: Final = deque[tuple[int, int]](maxlen=RECENT_MESSAGES_PER_NODE * masters)

    @property
    def is_active(self) -> bool:
        """Whether a fault was injected since the last ``heal``."""
        return bool(self._on_links or self._on_disks)

    def inject(self, fault: Fault) -> None:
        """Add a fault to those that are active."""
        fault.check(len(self._nodes))
        active = _ActiveFault(fault)
        if fault.kind == Kind.CRASH:
            for node in set(fault.nodes):
                self._on_disks.setdefault(node, []).append(active)
        else:
            for link in fault.links():
                self._on_links.setdefault(link, []).append(active)

    def heal(self) -> None:
        """End all faults. The messages that are already delayed still arrive."""
        self._on_links.clear()
        self._on_disks.clear()
        self.victims.clear()

    def busiest_node(self) -> int:
        """Return the node with the most recent messages. In most designs, it leads or coordinates."""
        ends = [node for link in self._recent_links for node in link]
        return max(self._nodes, key=ends.count)

    def delays(self, source: int, target: int) -> tuple[int, ...]:
        """See ``Faults``."""
        if source not in self._nodes or target not in self._nodes:
            raise ValueError(
                f"faults.delays must get two node numbers below {len(self._nodes)}, not {source!r} and {target!r}; "
                "for a client, pass the number of a node"
            )
        link = (source, target)
        if source != target:
            self._recent_links.append(link)
        delay = 0
        repeats = []
        for active in self._on_links.get(link, ()):
            if not active.hits():
                continue
            kind = active.fault.kind
            if kind == Kind.DELAY:
                delay = max(delay, active.draw_ticks())
            elif kind == Kind.REPEAT:
                repeats.append(active.draw_ticks())
            else:
                self._record(kind, target)
                return ()
        if delay:
            self._record(Kind.DELAY, target)
        if repeats:
            self.injected[Kind.REPEAT] += 1
        return (delay, *repeats)

    def crashes(self, node: int) -> bool:
        """See ``Faults``."""
        if node not in self._nodes:
            raise ValueError(f"faults.crashes must get a node number below {len(self._nodes)}, not {node!r}")
        for active in self._on_disks.get(node, ()):
            if active.hits():
                self._record(Kind.CRASH, node)
                if others := tuple(other for other in active.fault.others if other != node):
                    self.inject(Fault(Kind.PARTITION, (node,), others))
                return True
        return False

    def _record(self, kind: str, victim: int) -> None:
        self.injected[kind] += 1
        self.victims.add(victim)
