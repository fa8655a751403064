"""Every short sequence over all rules, on the smallest clusters.

The other searches take few rules on three masters. False alarms and wrong refusals more often come from rules that
rarely meet, and need only two nodes. A sequence is extended only if it is the first to reach its class of states, so
this is a systematic test, and no proof.
"""

from collections import Counter
from collections.abc import Hashable, Sequence
from contextlib import closing
from random import Random
from typing import Final, NamedTuple

from hammer2_cluster.reference import Phase
from hammer2_proofs.original.interleavings.bounds import ALL_EXTRAS, CACHE, MAX_STEPS, WITH_CUTS, Bounds
from hammer2_proofs.original.interleavings.cluster.classes.moves import Move, Run, Scope
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.rules import WRITES
from hammer2_proofs.original.interleavings.subject import Feature, Step, Target
from hammer2_proofs.support.progress import progress_display

_EXTRAS: Final = (*ALL_EXTRAS, str(Feature.READ_ONLY))
_ONE_MASTER: Final = Bounds(1, writes=MAX_STEPS, faults=MAX_STEPS, phases=tuple(map(str, Phase)), extras=_EXTRAS)
SMALLEST: Final = {
    "a master and a slave": _ONE_MASTER._replace(slaves=1),
    "two masters": _ONE_MASTER._replace(masters=2),
    "a master and a soft master": _ONE_MASTER._replace(soft_masters=1),
    "a master and a soft slave": _ONE_MASTER._replace(soft_slaves=1),
    "a master and a cache": _ONE_MASTER._replace(extras=(*_EXTRAS, CACHE)),
    "a master with trees behind a link": _ONE_MASTER._replace(extras=(*_EXTRAS, str(Feature.TREES), *WITH_CUTS)),
}
_EVERY_CRASH: Final = Scope(_ONE_MASTER.clients, tuple((phase,) for phase in Phase))
_SIMPLEST_ONLY: Final = ("during", "after", "size", "entries")
"""The arguments that take only their first value. A crash inside a step is a part of its move."""


class Reached(NamedTuple):
    """The extent of a search that has passed."""

    classes: int
    runs: int


class _RunOfAllRules(Run):
    def moves_without_crash(self) -> list[Move]:
        """Return the first enabled step of each kind."""
        steps: dict[Hashable, Step] = {}
        for step in self.enabled_steps():
            steps.setdefault(_kind_of(step), step)
        return [*map(Move, steps.values())]

    def finer_class(self) -> Hashable:
        """Return the class of the state, with the types of its nodes, the kinds of its locks and the other rules."""
        seen = self._now.seen
        nodes = [(self.key.nodes[place], seen.nodes[node].type) for place, node in enumerate(self.numberings[0].nodes)]
        locks = [(type(lock), lock.shared, lock.state) for lock in self.cluster.locks]
        directories = {node.contents[Target.DIRECTORY] for node in seen.nodes}
        writes = {(step.rule, _verb_of(step)) for step in self.steps if step.rule in WRITES}
        counts = len(directories), len(self._now.expected.soft_writes)
        return frozenset(Counter(nodes).items()), self.key.clients, tuple(locks), frozenset(writes), counts


def _verb_of(step: Step) -> object:
    return dict(step.arguments)["change"][0] if step.rule == "change" else None


def _kind_of(step: Step) -> Hashable:
    varied = [argument for argument in step.arguments if argument[0] not in (*_SIMPLEST_ONLY, "change")]
    return step.rule, _verb_of(step), *varied


def search_sequences(bounds: Bounds, depth: int) -> Reached | Failure:
    """Take the sequences of up to so many moves, the short ones first. Each new class must be able to heal."""
    classes: set[Hashable] = set()
    sequences: list[tuple[Move, ...]] = [()]
    runs = 0
    for length in range(depth + 1):
        longer: list[tuple[Move, ...]] = []
        with progress_display(f"sequences of length {length}") as update:
            while sequences:
                sequence = sequences.pop()
                with closing(_RunOfAllRules(_EVERY_CRASH, seed=0)) as run:
                    try:
                        run.begin(bounds)
                        sequences.extend(_take(run, sequence))
                        if (reached := run.finer_class()) not in classes:
                            classes.add(reached)
                            longer += [(*sequence, move) for move in run.moves_without_crash()]
                            run.recover()
                    except Exception as error:  # noqa: BLE001 - a crash of the code under test is a failure too
                        return run.failure_with(error)
                runs += 1
                update(1)
        sequences = longer
    return Reached(len(classes), runs)


def _take(run: Run, sequence: Sequence[Move]) -> list[tuple[Move, ...]]:
    """Make the moves, and return the sequence with each crash that its last move could have."""
    dice = Random(0)  # noqa: S311 - each crash has one phase, so nothing is drawn
    crashing: list[Move] = []
    for move in sequence:
        crashing = run.make(move, dice)
    return [(*sequence[:-1], move) for move in crashing]
