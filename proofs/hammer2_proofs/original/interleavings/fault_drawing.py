"""How one fault inside the calls is drawn: whom it hits, when it begins, and how long it lasts.

The machine knows nothing of a design's roles, messages or timeouts. So it aims at the busiest node more often than at
the others, and draws each number from several orders of magnitude.
"""

from random import Random
from typing import Final

from hammer2_proofs.original.interleavings.faults import MAX_DELAY_TICKS, Fault, Kind
from hammer2_proofs.original.interleavings.rounds import HALF_THE_TIME, MOSTLY, RARELY
from hammer2_proofs.original.interleavings.subject import majority_of

SOMETIMES: Final = 0.3
CHANCES: Final = (0.2, 0.3, 0.5)
CHANCES_OF_A_CRASH: Final = (0.05, 0.15, 0.3)
WRITES_IN_A_CALL: Final = (1, 2, 3, 5)
"""Guesses, for each node."""
LONGEST_DELAYS: Final = (4, 10, 30, 60, MAX_DELAY_TICKS)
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

    def fault(self, kind: Kind) -> Fault:
        """Return a fault of one kind. A partition needs two nodes."""
        match kind:
            case Kind.PARTITION:
                return self._between_two_sides(kind)._replace(after=self._spared())
            case Kind.LOSS:
                fault = self._of_messages(kind)
                return fault if fault.chance < 1 else fault._replace(times=self._up_to(MAX_SPARED))
            case Kind.DELAY:
                return self._of_messages(kind)._replace(ticks=self._ticks())
            case Kind.REPEAT:
                ticks = 0 if self._happens(SOMETIMES) else self._ticks()
                fault = self._of_messages(kind)
                return fault._replace(ticks=ticks, times=fault.times or MAX_REPEATS)
            case Kind.CRASH:
                return self._crash()

    def node(self) -> int:
        """Return the victim of a fault."""
        return self._busiest if self._happens(HALF_THE_TIME) else self._rng.choice(self._all)

    def _between_two_sides(self, kind: Kind) -> Fault:
        """Mostly a minority is apart from the rest. Otherwise some nodes reach both sides, or one link is hit."""
        victim = self.node()
        rest = [node for node in self._all if node != victim]
        self._rng.shuffle(rest)
        companions = max(0, len(self._all) - majority_of(len(self._all)) - 1)  # the rest is a bare majority
        if not self._happens(MOSTLY):
            companions = self._rng.randrange(len(self._all) // 2)
        nodes, others = [victim, *rest[:companions]], rest[companions:]
        if self._happens(RARELY):
            nodes, others = [victim], others[:1]
        elif self._happens(RARELY):
            others = others[: self._rng.randint(1, len(others))]
        one_way = not self._happens(MOSTLY if kind is Kind.PARTITION else RARELY)
        if one_way and self._happens(HALF_THE_TIME):
            nodes, others = others, nodes
        return Fault(kind, tuple(sorted(nodes)), tuple(sorted(others)), one_way)

    def _of_messages(self, kind: Kind) -> Fault:
        if len(self._all) > 1 and self._happens(SOMETIMES):
            fault = self._between_two_sides(kind)
        else:
            fault = Fault(kind, self._all, self._all)
        if self._happens(RARELY):
            return fault._replace(after=self._up_to(MAX_SPARED) - 1, times=1)
        is_everywhere = fault.nodes == self._all  # a loss or delay of all those messages would only stop the cluster
        if kind is not Kind.REPEAT and (is_everywhere or self._happens(RARELY)):
            return fault._replace(chance=self._rng.choice(CHANCES))
        return fault._replace(after=self._spared())

    def _crash(self) -> Fault:
        nodes = self._all if self._happens(MOSTLY) else (self.node(),)
        if self._happens(HALF_THE_TIME):
            return Fault(Kind.CRASH, nodes, times=MAX_CRASHES, chance=self._rng.choice(CHANCES_OF_A_CRASH))
        spared = self._rng.randrange(len(nodes) * self._rng.choice(WRITES_IN_A_CALL))
        return Fault(Kind.CRASH, nodes, after=spared, times=self._up_to(len(nodes)))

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
