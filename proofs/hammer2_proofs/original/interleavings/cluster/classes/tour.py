"""One cluster walks from class to class, until it has taken every move of each.

A running cluster cannot be copied. So it takes an untried move of its present class, or follows known moves to the
nearest class that has one. That repeats moves from other states of a class. A move that then leads to another class
than before is a *split*: it shows a difference that the key has left out.
"""

from collections import deque
from collections.abc import Sequence
from contextlib import closing
from random import Random
from typing import Final, NamedTuple

from hammer2_proofs.original.interleavings.cluster.classes.keys import Key
from hammer2_proofs.original.interleavings.cluster.classes.moves import Move, Run, Scope, in_key_order, renamed
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.invariants import HEALING, violation
from hammer2_proofs.support.progress import progress_display

LONGEST_RUN: Final = 300
"""After so many moves the tour goes on with a new cluster, so that a failing run is short enough to shrink."""


class Counts(NamedTuple):
    """The size of a search that has ended."""

    classes: int
    moves: int
    splits: int

    def __str__(self) -> str:
        return f"{self.classes:,} classes of states, {self.moves:,} moves and {self.splits:,} splits"


class _Class:
    """What is known of one class. Its moves are in the order of its key."""

    def __init__(self, run: Run) -> None:
        self.is_healthy: Final = run.is_healthy
        self.witness = tuple(run.moves)
        """The shortest run that has reached it."""
        self.untried: Final[list[Move]] = []
        self.results: Final[dict[Move, set[_Class]]] = {}
        self.ways: Final[dict[_Class, Move]] = {}
        """For each successor: a move that is expected to lead there."""
        for move in run.moves_without_crash():
            self.add(in_key_order(move, run.numberings))

    def add(self, move: Move) -> None:
        if move not in self.results:
            self.results[move] = set()
            self.untried.append(move)


def search_classes(scope: Scope, seed: int) -> Counts | Failure:
    """Check the invariants after every move, and that every class can heal. A failure is shortened."""
    tour = _Tour(scope, seed)
    try:
        with closing(tour):
            tour.take_all_moves()
            tour.require_healing()
    except Exception as error:  # noqa: BLE001 - a crash of the code under test is a failure too
        found = error
    else:
        return tour.counts()
    return tour.run.failure_with(found)  # outside the handler, or the short run's error would lead to the long one's


class _Tour:
    def __init__(self, scope: Scope, seed: int) -> None:
        self._scope: Final = scope
        self._seed: Final = seed
        self._dice: Final = Random(seed)  # noqa: S311 - no secret
        self._classes: Final[dict[Key, _Class]] = {}
        self.run = Run(scope, seed)

    def close(self) -> None:
        self.run.close()

    def counts(self) -> Counts:
        results = [result for known in self._classes.values() for result in known.results.values()]
        return Counts(len(self._classes), len(results), sum(len(result) > 1 for result in results))

    def take_all_moves(self) -> None:
        self._begin(())
        with progress_display("classes of states") as update:
            while unfinished := [known for known in self._classes.values() if known.untried]:
                update(text=f"{len(self._classes) - len(unfinished):,} of {len(self._classes):,} classes of states")
                if len(self.run.moves) > LONGEST_RUN:
                    self._begin(())
                if not self._walk_to_an_untried_move():
                    self._begin(min((known.witness for known in unfinished), key=len))
                while self._here.untried:
                    self._take(self._here.untried.pop())

    def require_healing(self) -> None:
        """Walk backwards from the healthy classes, along the moves without a fault."""
        sources: dict[_Class, set[_Class]] = {known: set() for known in self._classes.values()}
        for known in sources:
            for move, results in known.results.items():
                for result in () if move.is_fault else results:
                    sources[result].add(known)
        pending = [known for known in sources if known.is_healthy]
        stuck = set(sources).difference(pending)
        while pending:
            healing = stuck & sources[pending.pop()]
            stuck -= healing
            pending += healing
        if stuck:
            self._begin(min((known.witness for known in sources if known in stuck), key=len))
            raise violation(HEALING, "no steps without a fault bring all nodes in sync")

    def _begin(self, moves: Sequence[Move]) -> None:
        self.run.close()
        self.run = Run(self._scope, self._seed)
        self.run.begin()
        for move in moves:
            self.run.make(move, self._dice)
        self._arrive()

    def _arrive(self) -> None:
        if self.run.key not in self._classes:
            self._classes[self.run.key] = _Class(self.run)
        self._here = self._classes[self.run.key]
        if len(self.run.moves) < len(self._here.witness):
            self._here.witness = tuple(self.run.moves)

    def _take(self, move: Move) -> None:
        source, numberings = self._here, self.run.numberings
        for with_crash in self.run.make(renamed(move, self._dice.choice(numberings)), self._dice):
            source.add(in_key_order(with_crash, numberings))
        self._arrive()
        source.results[move].add(self._here)
        source.ways.setdefault(self._here, move)

    def _walk_to_an_untried_move(self) -> bool:
        """Return False if no known way leads to one. A split ends the walk early, and its way is forgotten."""
        path = self._path_to_an_untried_move()
        for expected in path or ():
            source = self._here
            self._take(source.ways[expected])
            if self._here is not expected:
                del source.ways[expected]
                break
        return path is not None

    def _path_to_an_untried_move(self) -> list[_Class] | None:
        paths: dict[_Class, list[_Class]] = {self._here: []}
        waiting = deque([self._here])
        while waiting:
            source = waiting.popleft()
            if source.untried:
                return paths[source]
            for successor in source.ways:
                if successor not in paths:
                    paths[successor] = [*paths[source], successor]
                    waiting.append(successor)
        return None
