"""How one fault inside the calls is drawn: whom it hits, when it begins, and how long it lasts.

The machine knows nothing of a design's roles, messages or timeouts. So it aims at the busiest node more often than at
the others, and draws each number from several orders of magnitude.
"""

from collections.abc import Iterator, Sequence
from random import Random
from typing import Final

from hammer2_proofs.original.interleavings.designs.rounds import HALF_THE_TIME, MOSTLY, RARELY, SOMETIMES
from hammer2_proofs.original.interleavings.faults import MAX_DELAY_TICKS, Fault, Kind
from hammer2_proofs.original.interleavings.subject import majority_of

CHANCES_FOR_A_MESSAGE: Final = (0.2, 0.3, 0.5)
CHANCES_OF_A_CRASH: Final = (0.05, 0.15, 0.3)
WRITES_IN_A_CALL: Final = (1, 2, 3, 5)
"""Guesses, for each node."""
WRITES_BEFORE_A_CRASH: Final = (0, 0, 1, 1, 1, 2, 3)
LONGEST_DELAYS: Final = (4, 10, 30, 60, MAX_DELAY_TICKS)
SHORT_DELAYS: Final = range(2, 10)
"""Longer than a round trip, and shorter than an election."""
SHORTEST_HOLD: Final = 15
LONGEST_HOLDS: Final = (50, 50, MAX_DELAY_TICKS)
MAX_SPARED: Final = 16
"""The most messages that pass before a fault begins."""
MAX_REPEATS: Final = 200
"""A design that answers each copy would otherwise double its traffic with every tick."""
MAX_CRASHES: Final = 16
"""A node that crashes whenever it starts must come up in the end."""


class FaultDrawing:
    """Draws faults for a cluster in its present state."""

    def __init__(self, rng: Random, masters: int, busiest: int) -> None:
        self._rng: Final = rng
        self._all: Final = tuple(range(masters))
        self._busiest: Final = busiest

    def partition(self) -> Fault:
        """Cut the links between two sides. It needs two nodes."""
        return self._between_two_sides(Kind.PARTITION, chance_of_one_way=SOMETIMES)._replace(after=self._spared())

    def hold(self) -> Fault:
        """Keep the messages between two sides back for so long that they are stale. It needs two nodes."""
        ticks = self._rng.randint(SHORTEST_HOLD, self._rng.choice(LONGEST_HOLDS))
        return self._between_two_sides(Kind.DELAY, chance_of_one_way=MOSTLY)._replace(ticks=ticks, after=self._spared())

    def loss(self) -> Fault:
        """Lose some messages."""
        fault = self._of_messages(Kind.LOSS)
        return fault if fault.chance < 1 or fault.times else fault._replace(times=self._up_to(MAX_SPARED))

    def delay(self) -> Fault:
        """Delay some messages, so that others overtake them."""
        return self._of_messages(Kind.DELAY)._replace(ticks=self._ticks())

    def repeat(self) -> Fault:
        """Deliver messages twice."""
        fault = self._of_messages(Kind.REPEAT)
        ticks = 0 if self._happens(SOMETIMES) else self._ticks()
        return fault._replace(ticks=ticks, times=fault.times or MAX_REPEATS)

    def crash(self) -> Fault:
        """Crash nodes at random disk writes, or from one write on."""
        nodes = self._all if self._happens(MOSTLY) else (self._victim(),)
        if self._happens(HALF_THE_TIME):
            return Fault(Kind.CRASH, nodes, times=MAX_CRASHES, chance=self._rng.choice(CHANCES_OF_A_CRASH))
        spared = self._rng.randrange(len(nodes) * self._rng.choice(WRITES_IN_A_CALL))
        return Fault(Kind.CRASH, nodes, after=spared, times=self._up_to(len(nodes)))

    def lasting_crash(self, nodes: Sequence[int]) -> Fault:
        """Crash one of these nodes at one write. It stays cut off, or the same call would repair its disk."""
        node = self._rng.choice(nodes)
        others = tuple(other for other in self._all if other != node)
        return Fault(Kind.CRASH, (node,), others, after=self._up_to(max(WRITES_IN_A_CALL)) - 1, times=1)

    def second_copies(self, targets: tuple[int, ...], *, is_ordered: bool) -> Iterator[Fault]:
        """Let nodes get a request twice. On an ordered link, only a slow or broken connection causes a retry."""
        senders = tuple(node for node in self._all if node not in targets) or targets
        ticks = self._rng.choice(SHORT_DELAYS)
        if not is_ordered and self._happens(MOSTLY):
            yield Fault(Kind.REPEAT, senders, targets, one_way=True, ticks=ticks, times=MAX_REPEATS)
            return
        if self._happens(MOSTLY):
            yield Fault(Kind.LOSS, senders, targets, one_way=True, times=len(targets))
        yield Fault(Kind.DELAY, senders, targets, one_way=True, ticks=ticks)

    def early_crashes(self, nodes: tuple[int, ...]) -> Iterator[Fault]:
        """Crash each node at the same one of its next few writes."""
        spared = self._rng.choice(WRITES_BEFORE_A_CRASH)
        for node in nodes:
            yield Fault(Kind.CRASH, (node,), after=spared, times=1)

    def _victim(self) -> int:
        return self._busiest if self._happens(HALF_THE_TIME) else self._rng.choice(self._all)

    def _between_two_sides(self, kind: Kind, chance_of_one_way: float) -> Fault:
        """Mostly a minority is apart from the rest. Otherwise some nodes reach both sides, or one link is hit."""
        victim = self._victim()
        rest = [node for node in self._all if node != victim]
        self._rng.shuffle(rest)
        if self._happens(MOSTLY):  # the rest is a bare majority
            companions = max(0, len(rest) - majority_of(len(self._all)))
        else:
            companions = self._rng.randrange(len(self._all) // 2)
        nodes, others = [victim, *rest[:companions]], rest[companions:]
        if self._happens(RARELY):
            nodes, others = [victim], others[:1]
        elif self._happens(RARELY):
            others = others[: self._rng.randint(1, len(others))]
        one_way = self._happens(chance_of_one_way)
        if one_way and self._happens(HALF_THE_TIME):
            nodes, others = others, nodes
        return Fault(kind, tuple(sorted(nodes)), tuple(sorted(others)), one_way)

    def _of_messages(self, kind: Kind) -> Fault:
        if len(self._all) > 1 and self._happens(SOMETIMES):
            fault = self._between_two_sides(kind, chance_of_one_way=MOSTLY)
        else:
            fault = Fault(kind, self._all, self._all)
        if self._happens(RARELY):
            return fault._replace(after=self._up_to(MAX_SPARED) - 1, times=1)
        is_everywhere = fault.nodes == self._all  # a loss or delay of all those messages would only stop the cluster
        if kind is not Kind.REPEAT and (is_everywhere or self._happens(RARELY)):
            return fault._replace(chance=self._rng.choice(CHANCES_FOR_A_MESSAGE))
        return fault._replace(after=self._spared())

    def _ticks(self) -> int | range:
        """A short delay reorders the messages of one call. A long one carries them over elections and later calls."""
        longest = self._rng.choice(LONGEST_DELAYS)
        if self._happens(MOSTLY):
            return range(1, longest)
        return self._rng.randint(1, longest)

    def _spared(self) -> int:
        return 0 if self._happens(HALF_THE_TIME) else self._up_to(MAX_SPARED)

    def _up_to(self, limit: int) -> int:
        """Return a number from 1. Each order of magnitude is equally likely."""
        return min(limit, int((limit + 1) ** self._rng.random()))

    def _happens(self, chance: float) -> bool:
        return self._rng.random() < chance
