"""The kinds of part that the command runs. A part has one or more independent *pieces*, which can run in parallel."""

from collections import Counter
from collections.abc import Callable, Sequence
from enum import Enum
from functools import partial
from typing import Final, NamedTuple

from hammer2_proofs.common.pieces import NotPassed, drawn_and_rest
from hammer2_proofs.original.interleavings import coverage, repairs
from hammer2_proofs.original.interleavings.cluster.absences import Coverage, absences_of
from hammer2_proofs.original.interleavings.cluster.interface.filling import fillings
from hammer2_proofs.original.interleavings.cluster.interface.losses import losses
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import Outcome
from hammer2_proofs.original.interleavings.cluster.interface.statements import documented_outcomes
from hammer2_proofs.original.interleavings.cluster.prepared import Prepared
from hammer2_proofs.original.interleavings.cluster.retries import retries
from hammer2_proofs.original.interleavings.cluster.sweeps import programs
from hammer2_proofs.original.interleavings.cluster.sweeps.sweep import Sweep, sweeps_of
from hammer2_proofs.original.interleavings.cluster.transactions import AIMED_TRANSACTIONS, Transaction, transactions
from hammer2_proofs.original.interleavings.cluster.trees.faulty_resyncs import any_changes
from hammer2_proofs.original.interleavings.cluster.trees.histories import History
from hammer2_proofs.original.interleavings.cluster.trees.search import (
    STARTS,
    Case,
    outlived_elements,
    related_pairs,
    sampled_pairs,
    split_single_changes,
)
from hammer2_proofs.original.interleavings.cluster.trees.uneven import UnevenCase, uneven_cases
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.fixed_point import compare_without_renumbering, explore
from hammer2_proofs.original.interleavings.model.values import World
from hammer2_proofs.support.broken_rule import BROKEN_RULE
from hammer2_proofs.support.options import DEFAULT_SEED

RUNS_OF_A_PIECE: Final = 100
SWEEPS_OF_A_PIECE: Final = 8
ONE_IN: Final = 10
"""The sample has one in so many runs of a list. Of the disk errors, it has only the aimed ones."""
HISTORIES: Final = 40
WORLDS_OF_THE_SAMPLE: Final = (
    World("MM"),
    *repairs.SMALL_WORLDS.values(),
    World("MMS", clients=1, writes=3, faults=1, merges=True),
)
"""Each takes only seconds."""


class Explore(NamedTuple):
    """The fixed point of a world."""

    world: World

    def run(self, totals: Counter[str]) -> None:
        """Print the result, and add it to the totals."""
        called: set[str] = set()
        with coverage.recording(called):
            result = explore(self.world)
        is_unlimited = self.world.writes is None and self.world.faults is None
        totals.update(f"{'unlimited' if is_unlimited else 'bounded'} {name}" for name in called)
        totals["states"] += len(result.points)
        print(f"model, {self.world}: {result}; {len(called)} operations", flush=True)


class Replay(NamedTuple):
    """Every sequence on the reference cluster, from each prepared state."""

    states: Sequence[Prepared]
    depth: int

    def run(self, totals: Counter[str]) -> None:
        """Print the results, and add them to the totals."""
        for prepared in self.states:
            where = f"real cluster, from {prepared.name}"
            ended = prepared.search(self.depth)
            if ended.failure:
                raise NotPassed(ended.failure.report(where))
            totals["sequences"] += ended.runs
            print(f"{where}: sequences to depth {ended.depth}, {ended.runs:,} runs", flush=True)


class Runs(NamedTuple):
    """Independent runs on the reference cluster. Each returns the report of its failure, or the empty string."""

    title: str
    total: str
    """The key under which they are counted."""
    runs: Sequence[Callable[[], str]]

    def run(self, totals: Counter[str]) -> None:
        """Print the result, and add it to the totals."""
        for run in self.runs:
            if report := run():
                raise NotPassed(report)
        totals[self.total] += len(self.runs)
        print(f"real cluster, {self.title}", flush=True)


def _report(run: Callable[[], Failure | None], where: str) -> str:
    failure = run()
    return failure.report(f"real cluster, {where}") if failure else ""


class Absences(NamedTuple):
    """The ways in which a node leaves the reference cluster, misses something, and returns."""

    shape: str
    coverage: Coverage

    def runs(self) -> Runs:
        """Return a run for each absence."""
        runs = [
            partial(_report, partial(absence.failure, DEFAULT_SEED), f"shortened from this run: {absence}")
            for absence in absences_of(self.shape, self.coverage)
        ]
        return Runs(f"absences of {self.shape}: {self.coverage.value}", "absences", runs)


class Restarts(NamedTuple):
    """A restart of each prepared state while a master is down."""

    states: Sequence[Prepared]

    def runs(self) -> Runs:
        """Return a run for each state and each master."""
        runs = [
            partial(_report, partial(prepared.restart_without, master), f"from {prepared.name}")
            for prepared in self.states
            for master in range(prepared.bounds.masters)
        ]
        return Runs("a restart of each prepared state without each master", "sequences", runs)


class Retries(NamedTuple):
    """Operations that lose their quorum at every so many moments, and wait for it."""

    every: int

    def runs(self) -> Runs:
        """Return a run for each moment of the loss. It tries every moment of the return."""
        title = f"operations that wait for a quorum, which they lose at 1 of {self.every} moments"
        return Runs(title, "retries", [partial(_report, retry.failure, title) for retry in retries(self.every)])


class DiskErrors(Enum):
    """Transactions on one entry, short programs and resyncs of changed trees, in which each access fails in turn."""

    AIMED = "a write and a second use of its entry"
    PAIRS = f"a sample of the pairs of operations, seed {DEFAULT_SEED}"
    ALL_PAIRS = "each pair of operations, with each error and each state of the workers"
    TRIPLES = f"a sample of the triples of operations, seed {DEFAULT_SEED}"
    PROGRAMS = "commits, resyncs, restarts, snapshots, soft writes and merges"
    RESYNCS = f"the resyncs of a sample of the single changes, seed {DEFAULT_SEED}"

    def cases(self) -> Sequence[Transaction] | Sequence[Sweep]:
        """Return the transactions or the sweeps."""
        if self is DiskErrors.PROGRAMS:
            return sweeps_of(programs.STANDARD)
        if self is DiskErrors.RESYNCS:
            return any_changes(DEFAULT_SEED, 60)
        if self is DiskErrors.AIMED:
            return AIMED_TRANSACTIONS
        cases = transactions(DEFAULT_SEED, length=3 if self is DiskErrors.TRIPLES else 2)
        return cases if self is DiskErrors.ALL_PAIRS else drawn_and_rest(cases, 5)[0]

    def runs(self) -> Runs:
        """Return a run for each case. It tries every access."""
        title = f"disk errors in {self.value}"
        return Runs(title, "transactions", [partial(_report, case.failure, title) for case in self.cases()])


class Trees(Enum):
    """Changes of small trees on the reference cluster, which one node misses or alone has."""

    SINGLE = "single changes of every kind"
    OTHER_SINGLE = "the other single changes"
    PAIRS = f"a sample of pairs of changes, seed {DEFAULT_SEED}"
    HISTORIES = f"random histories, seed {DEFAULT_SEED}"
    OTHER_HISTORIES = f"further random histories, seed {DEFAULT_SEED}"

    def runs(self) -> Runs:
        """Return a run for each case."""
        where = f"{len(STARTS)} small trees"
        cases: Sequence[Case | History]
        if self in (Trees.HISTORIES, Trees.OTHER_HISTORIES):
            where = "tiny block tables"
            offsets = range(HISTORIES) if self is Trees.HISTORIES else range(HISTORIES, 10 * HISTORIES)
            cases = [History(DEFAULT_SEED + offset) for offset in offsets]
        elif self is Trees.PAIRS:
            cases = list(sampled_pairs(DEFAULT_SEED))
        else:
            standard, others = split_single_changes()
            cases = standard if self is Trees.SINGLE else others
        return Runs(f"{where}: {self.value}", "trees", [partial(_report, case.failure, where) for case in cases])


class Interface(Enum):
    """Runs that are derived from the interface of the reference cluster, and require its documented results."""

    OUTCOMES = "the documented outcomes"
    OTHER_OUTCOMES = "the documented outcomes, in further forms"
    LOSSES = f"each kind of lock loses each node, seed {DEFAULT_SEED}"
    ALL_LOSSES = "each kind of lock loses each node at every moment"
    FULL_DISKS = f"each way of filling a disk, seed {DEFAULT_SEED}"
    ALL_FULL_DISKS = "each way of filling a disk, from each amount of free space"
    CHANGES = f"two related changes of a tree, seed {DEFAULT_SEED}"
    UNEVEN = f"changes of uneven block tables beside a late node, seed {DEFAULT_SEED}"

    def cases(self) -> Sequence[Outcome | Case | UnevenCase]:
        """Return the cases, which are independent."""
        if self is Interface.UNEVEN:
            return list(uneven_cases(DEFAULT_SEED))
        if self is Interface.CHANGES:
            return [*related_pairs(DEFAULT_SEED), *outlived_elements()]
        if self in (Interface.FULL_DISKS, Interface.ALL_FULL_DISKS):
            return list(fillings(DEFAULT_SEED, deep=self is Interface.ALL_FULL_DISKS))
        if self in (Interface.LOSSES, Interface.ALL_LOSSES):
            return list(losses(DEFAULT_SEED, deep=self is Interface.ALL_LOSSES))
        return list(documented_outcomes(deep=self is Interface.OTHER_OUTCOMES))

    def runs(self) -> Runs:
        """Return a run for each case."""
        return Runs(self.value, "interface", [partial(_report, case.failure, self.value) for case in self.cases()])


class CompareRenumbering(NamedTuple):
    """The same world with and without renumbering."""

    world: World

    def run(self, _totals: Counter[str]) -> None:
        """Print the result."""
        print(f"model, {self.world}: {compare_without_renumbering(self.world)}", flush=True)


class RemoveRepairs:
    """The traces in the manual's table of repairs."""

    def run(self, _totals: Counter[str]) -> None:
        """Print the result."""
        if outdated := repairs.outdated():
            raise NotPassed(
                f"{BROKEN_RULE}the stored traces are current\n"
                f"the traces without {', '.join(outdated)} have changed; store them with --write-repairs"
            )
        detections = repairs.stored().values()
        print(f"model: {sum(map(bool, detections))} of {len(detections)} missing repairs are detected", flush=True)


OnCluster = Replay | Restarts | Retries | DiskErrors | Absences | Trees | Interface
Part = Explore | CompareRenumbering | RemoveRepairs | OnCluster
Piece = Explore | CompareRenumbering | RemoveRepairs | Replay | Runs


def sample_and_rest(part: Part) -> tuple[list[Piece], list[Piece]]:
    """Split a part into the pieces of ``--quick`` and the others. A fixed point is one search."""
    match part:
        case Explore(world) if world in WORLDS_OF_THE_SAMPLE:
            return [part], []
        case Replay(states, depth) if depth > 1:
            return [], [Replay([prepared], depth) for prepared in states]
        case Replay(states, depth):
            drawn, rest = drawn_and_rest(states, ONE_IN)
            return [Replay(drawn, depth)], [Replay(rest, depth)]
        case Restarts() | Retries() | DiskErrors() | Absences() | Trees() | Interface():
            return _split_runs(part)
    return [], [part]


def _split_runs(
    part: Restarts | Retries | DiskErrors | Absences | Trees | Interface,
) -> tuple[list[Piece], list[Piece]]:
    title, total, runs = part.runs()
    if part is DiskErrors.AIMED:
        sample, rest = [*runs], []
    elif isinstance(part, DiskErrors):
        sample, rest = [], [*runs]
    else:
        sample, rest = drawn_and_rest(runs, ONE_IN)
    ordered = sample + rest
    size = SWEEPS_OF_A_PIECE if part is DiskErrors.PROGRAMS else RUNS_OF_A_PIECE

    def pieces(first: int, last: int) -> list[Piece]:
        spans = ((start, min(start + size, last)) for start in range(first, last, size))
        return [
            Runs(f"{title}, runs {start + 1:,} to {end:,} of {len(runs):,}", total, ordered[start:end])
            for start, end in spans
        ]

    return pieces(0, len(sample)), pieces(len(sample), len(runs))
