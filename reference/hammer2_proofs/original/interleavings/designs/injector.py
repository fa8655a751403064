"""The object that another implementation asks about each of its messages and disk writes."""

from collections import Counter, defaultdict, deque
from dataclasses import dataclass
from functools import cached_property
from random import Random
from typing import Final, Protocol

from hammer2_proofs.original.interleavings.designs.hits import Hits
from hammer2_proofs.original.interleavings.faults import Fault, Kind

RECENT_MESSAGES_PER_NODE: Final = 4
LOSING: Final = frozenset({Kind.LOSS, Kind.PARTITION})
REPEATING: Final = frozenset({Kind.REPEAT})


class Faults(Protocol):
    """The argument of an implementation's optional method ``use_faults``."""

    def delays(self, source: int, target: int, *, ordered_at: int | None = None) -> tuple[int, ...]:
        """Return the extra ticks that each copy of one message takes. A lost message has no copy.

        Args:
            source: the node that sends it.
            target: the node that it is for.
            ordered_at: for an ordered link, such as TCP, the present tick. The message is then never repeated, and
                never due before an earlier one on its link. If it is lost, its connection has broken.
        """

    def crashes(self, node: int) -> bool:
        """Return whether a node loses power at this disk write. The implementation then restarts it from its disk."""


class _ActiveFault:
    """A fault, and how far it has got."""

    def __init__(self, fault: Fault, log: Hits) -> None:
        self.fault: Final = fault
        self.log: Final = log
        self._occasions = 0
        self._hits = 0
        self._is_random: Final = fault.chance < 1 or isinstance(fault.ticks, range)

    @cached_property
    def _rng(self) -> Random:
        """Its own generator keeps its choices when the shrinker removes another fault."""
        return Random(str(self.fault.as_step()))  # noqa: S311 - no secret

    def hits(self) -> bool:
        """Decide on the next message or write within its reach."""
        self._occasions += 1
        if self._occasions <= self.fault.after or self._hits == self.fault.times:
            return False
        if self._is_random and self._rng.random() >= self.fault.chance:
            return False
        self._hits += 1
        return True

    def draw_ticks(self) -> int:
        """Return the delay of a message that it has hit."""
        possible = self.fault.possible_ticks()
        return self._rng.choice(possible) if self._is_random else possible[0]


@dataclass
class _Connection:
    """One direction of an ordered link."""

    now: int
    last_due: int
    """The tick at which its last message was sent, plus its delay."""
    held_by: _ActiveFault | None = None
    broken_by: _ActiveFault | None = None

    def advance(self, now: int) -> None:
        """A new connection replaces a broken one in the next tick."""
        if now < self.now:
            raise ValueError(f"ordered_at must never go back, but {now} follows {self.now}; use one clock for a run")
        if now > self.now:
            self.now, self.broken_by = now, None


class Injector:
    """The ``Faults`` of one run."""

    def __init__(self, masters: int) -> None:
        self.injected: Final = Counter[str]()
        """For each kind: the messages or writes whose fate it has changed."""
        self.victims: Final = set[int]()
        """The nodes that have crashed, or lack a message, because of the active faults."""
        self.step_number = 0
        """That of the machine's present step, from 1."""
        self.hits: Final[dict[int, Hits]] = {}
        """By the number of the step that has injected the fault."""
        self._asked: Final = defaultdict[tuple[int, ...], int](int)
        """The number of messages on each link, and of writes on each node."""
        self._connections: Final[dict[tuple[int, int], _Connection]] = {}
        self._has_datagrams = False
        self._nodes: Final = range(masters)
        self._on_links: Final[dict[tuple[int, int], list[_ActiveFault]]] = {}
        self._on_disks: Final[dict[int, list[_ActiveFault]]] = {}
        self._recent_links: Final = deque[tuple[int, int]](maxlen=RECENT_MESSAGES_PER_NODE * masters)

    @property
    def is_active(self) -> bool:
        """Whether a fault was injected since the last ``heal``."""
        return bool(self._on_links or self._on_disks)

    @property
    def is_ordered(self) -> bool:
        """Whether there were messages, and all were on ordered links."""
        return bool(self._connections) and not self._has_datagrams

    def inject(self, fault: Fault) -> None:
        """Add a fault to those that are active."""
        fault.check(len(self._nodes))
        self._activate(fault, self.hits.setdefault(self.step_number, Hits()))

    def _activate(self, fault: Fault, log: Hits) -> None:
        active = _ActiveFault(fault, log)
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
        for connection in self._connections.values():
            connection.broken_by = None

    def busiest_node(self) -> int:
        """Return the node with the most recent messages. In most designs, it leads or coordinates."""
        ends = [node for link in self._recent_links for node in link]
        return max(self._nodes, key=ends.count)

    def delays(self, source: int, target: int, *, ordered_at: int | None = None) -> tuple[int, ...]:
        """See ``Faults``."""
        if source not in self._nodes or target not in self._nodes:
            raise ValueError(
                f"faults.delays must get two node numbers below {len(self._nodes)}, not {source!r} and {target!r}; "
                "for a client, pass the number of a node"
            )
        link = (source, target)
        if source != target:
            self._recent_links.append(link)
        self._asked[link] += 1
        if ordered_at is not None:
            return self._ordered_delays(link, ordered_at)
        self._has_datagrams = True
        return self._datagram_delays(link) if link in self._on_links else (0,)

    def _datagram_delays(self, link: tuple[int, int]) -> tuple[int, ...]:
        delay, held_by = 0, None
        repeats = {}
        for active in self._on_links[link]:
            if not active.hits():
                continue
            if active.fault.kind in LOSING:
                self._record(link, active)
                return ()
            ticks = active.draw_ticks()
            if active.fault.kind in REPEATING:
                repeats[active] = ticks
            elif ticks > delay:
                delay, held_by = ticks, active
        if held_by:
            self._record(link, held_by)
        if not repeats:
            return (delay,)
        self._record(link, *repeats)
        return (delay, *repeats.values())

    def _ordered_delays(self, link: tuple[int, int], now: int) -> tuple[int, ...]:
        if type(now) is not int:
            raise TypeError(f"ordered_at must be the present tick, as an int, not {now!r}")
        if link not in self._connections:
            self._connections[link] = _Connection(now, last_due=now)
        connection = self._connections[link]
        connection.advance(now)
        due, held_by = max(now, connection.last_due), connection.held_by
        for active in self._on_links.get(link, ()):
            if connection.broken_by or active.fault.kind in REPEATING or not active.hits():
                continue
            if active.fault.kind in LOSING:
                connection.broken_by = active
            elif (later := now + active.draw_ticks()) > due:
                due, held_by = later, active
        if connection.broken_by:
            self._record(link, connection.broken_by)
            return ()
        connection.last_due, connection.held_by = due, held_by
        if held_by and due > now:
            self._record(link, held_by)
        return (due - now,)

    def crashes(self, node: int) -> bool:
        """See ``Faults``."""
        if node not in self._nodes:
            raise ValueError(f"faults.crashes must get a node number below {len(self._nodes)}, not {node!r}")
        self._asked[(node,)] += 1
        for active in self._on_disks.get(node, ()):
            if active.hits():
                self._record((node,), active)
                if others := tuple(other for other in active.fault.others if other != node):
                    self._activate(Fault(Kind.PARTITION, (node,), others), active.log)
                return True
        return False

    def _record(self, nodes: tuple[int, ...], *causes: _ActiveFault) -> None:
        """Note that faults of one kind have changed the fate of a node's write, or of a message between two nodes."""
        kind = causes[0].fault.kind
        self.injected[kind] += 1
        if kind not in REPEATING:
            self.victims.add(nodes[-1])
        for cause in causes:
            cause.log.add(self.step_number, nodes, self._asked[nodes])
