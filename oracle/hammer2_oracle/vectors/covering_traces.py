"""Turn the test cases of ``conform`` into traces of one step, and select those that increase branch coverage.

A *way* is one outcome of a condition. The search runs in a forked process, because watching the branches instruments
the operations for the rest of that process.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec
from msgspec import UNSET

from hammer2_oracle.conform.operation.case import OperationCase
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.record import Trace
from hammer2_oracle.operations.recorded import Diverged, RecordedWorld
from hammer2_oracle.operations.replay import Replay, check_trace
from hammer2_oracle.operations.results import CONTRACT
from hammer2_oracle.vectors.branches import every_way, reasons
from hammer2_proofs.original.operations.probes import Way, note_ways
from hammer2_proofs.support.isolation import in_subprocess
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER


def single_steps(cases: Iterable[OperationCase], semantics: Semantics) -> Iterator[Trace]:
    """Yield a trace for each case."""
    for number, case in enumerate(cases, 1):
        if trace := alone(case, semantics, f"{case.question.op}, case {number}"):
            yield trace


def adding_branches(kept: Sequence[Trace], semantics: Semantics, candidates: Iterable[Trace]) -> list[Trace]:
    """Return the candidates that take a branch which ``kept`` and the earlier candidates do not."""
    ways = reachable_branches(semantics)

    def work() -> list[bytes]:
        watch = BranchWatch(kept, semantics, ways)
        found = []
        for trace in candidates:
            if watch.has_seen_all:
                break
            watch.forget()  # producing a candidate also runs operations
            check_trace(trace, semantics)
            if watch.took_new_branch():
                found.append(msgspec.json.encode(trace))
        return found

    return [decode(line) for line in in_subprocess(work)]


GONE: Final = records.ClusterRecord(None, 0, 0, 0, None, 0, 0, [None] * MAXCLUSTER, [0] * MAXCLUSTER)
"""A placeholder for a freed cluster."""


def alone(performance: OperationCase, semantics: Semantics, name: str) -> records.Trace | None:
    """Return a one-step trace of an operation, or None if it makes other calls or violates a precondition."""
    question = performance.question
    calls = list(performance.calls)
    given = question.world
    clusters = [given.clusters.get(n, GONE) for n in range(given.next_cluster)]
    world = records.World(given.pmps, given.inodes, given.chains, clusters)
    args = records.decode_arguments(question.op, question.args)
    replay = Replay(RecordedWorld(world), semantics)
    try:
        outcome, result = replay.perform(question.op, args, calls)
        replay.chains.finish()
    except Diverged:
        return None
    if outcome.startswith(CONTRACT):
        return None
    step = records.STEPS[question.op](args=args, outcome=outcome, calls=calls, state=replay.changes())
    if result is not UNSET:
        step.result = result
    return records.Trace(name, "single", world, [step])


def reachable_branches(semantics: Semantics) -> frozenset[Way]:
    """Return the reachable branches. Call it before forking, so that the result is cached."""
    every = every_way(semantics)
    return every - {*reasons(every, semantics)}


class BranchWatch:
    """Records the branches that this process takes from now on."""

    def __init__(self, kept: Sequence[Trace], semantics: Semantics, ways: frozenset[Way]) -> None:
        self._every = ways
        self._now: set[Way] = set()
        note_ways(self._now)
        for trace in kept:
            check_trace(trace, semantics)
        self._known = self._now & self._every
        self.forget()

    def forget(self) -> None:
        """Discard the branches taken since the last query."""
        self._now.clear()

    @property
    def has_seen_all(self) -> bool:
        """Whether every reachable branch is covered."""
        return self._every == self._known

    def took_new_branch(self) -> bool:
        """Return whether a new branch was taken since the last query."""
        new = (self._now & self._every) - self._known
        self._known |= new
        self.forget()
        return bool(new)
