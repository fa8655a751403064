"""Check lock, modify, unlock, fail, reconnect and resync in every order, on a model and on the real cluster."""

import gc
import sys
from collections import Counter
from collections.abc import Sequence
from enum import Enum
from typing import Final, NamedTuple

import click

from hammer2_cluster.reference import Phase
from hammer2_proofs.original.interleavings import coverage, repairs
from hammer2_proofs.original.interleavings.absences import (
    BESIDE_A_READER,
    SHAPES,
    THREE_MASTERS,
    WITH_A_READER,
    Coverage,
    absences_of,
)
from hammer2_proofs.original.interleavings.classes.moves import Scope
from hammer2_proofs.original.interleavings.classes.tour import Counts, search_classes
from hammer2_proofs.original.interleavings.drawing import COMMIT_PHASES
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.fixed_point import Counterexample, compare_without_renumbering, explore
from hammer2_proofs.original.interleavings.interface.losses import losses
from hammer2_proofs.original.interleavings.interface.outcomes import Outcome
from hammer2_proofs.original.interleavings.interface.statements import documented_outcomes
from hammer2_proofs.original.interleavings.model.values import World
from hammer2_proofs.original.interleavings.prepared import (
    BASIC,
    OF_HARD_WRITES,
    OF_SOFT_WRITES,
    OF_THE_OTHER_RULES,
    PREPARED,
    Prepared,
)
from hammer2_proofs.original.interleavings.trees.search import (
    STARTS,
    Case,
    outlived_elements,
    related_pairs,
    sampled_pairs,
    single_changes,
)
from hammer2_proofs.support.broken_rule import BROKEN_RULE
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus

COMMAND: Final = "python -m hammer2_proofs.original.interleavings"


class Refuted(Exception):
    """A part has failed. The message is its report."""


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
                raise Refuted(ended.failure.report(where))
            totals["sequences"] += ended.runs
            print(f"{where}: sequences to depth {ended.depth}, {ended.runs:,} runs", flush=True)


class Absences(NamedTuple):
    """The ways in which a node leaves the reference cluster, misses something, and returns."""

    shape: str
    coverage: Coverage

    def run(self, totals: Counter[str]) -> None:
        """Print the result, and add it to the totals."""
        absences = list(absences_of(self.shape, self.coverage))
        with progress_display(f"absences of {self.shape}", len(absences)) as update:
            for absence in absences:
                if failure := absence.failure(DEFAULT_SEED):
                    raise Refuted(failure.report(f"real cluster, shortened from this run: {absence}"))
                update(1)
        totals["absences"] += len(absences)
        print(f"real cluster, absences of {self.shape}: {self.coverage.value}, {len(absences):,} runs", flush=True)


class Trees(Enum):
    """Changes of small trees on the reference cluster, which one node misses or alone has."""

    SINGLE = "every single change"
    PAIRS = f"a sample of pairs of changes, seed {DEFAULT_SEED}"

    def run(self, totals: Counter[str]) -> None:
        """Print the result, and add it to the totals."""
        where = f"real cluster, {len(STARTS)} small trees"
        cases = list(single_changes() if self is Trees.SINGLE else sampled_pairs(DEFAULT_SEED))
        with progress_display("changes of small trees", len(cases)) as update:
            for case in cases:
                if failure := case.failure():
                    raise Refuted(failure.report(where))
                update(1)
        totals["trees"] += len(cases)
        print(f"{where}: {self.value}, {len(cases):,} runs", flush=True)


class Interface(Enum):
    """Runs that are derived from the interface of the reference cluster, and require its documented results."""

    OUTCOMES = "the documented outcomes"
    OTHER_OUTCOMES = "the documented outcomes, with the opposite choice of links"
    LOSSES = f"each kind of lock loses each node, seed {DEFAULT_SEED}"
    ALL_LOSSES = "each kind of lock loses each node at every moment"
    CHANGES = f"two related changes of a tree, seed {DEFAULT_SEED}"

    def cases(self) -> Sequence[Outcome | Case]:
        """Return the runs, which are independent."""
        if self is Interface.CHANGES:
            return [*related_pairs(DEFAULT_SEED), *outlived_elements()]
        if self in (Interface.LOSSES, Interface.ALL_LOSSES):
            return list(losses(DEFAULT_SEED, deep=self is Interface.ALL_LOSSES))
        return list(documented_outcomes(deep=self is Interface.OTHER_OUTCOMES))

    def run(self, totals: Counter[str]) -> None:
        """Print the result, and add it to the totals."""
        where = f"real cluster, {self.value}"
        cases = self.cases()
        with progress_display(self.value, len(cases)) as update:
            for case in cases:
                if failure := case.failure():
                    raise Refuted(failure.report(where))
                update(1)
        totals["interface"] += len(cases)
        print(f"{where}: {len(cases):,} cases", flush=True)


class Classes(NamedTuple):
    """Every move of the reference cluster, from every class of states."""

    scope: Scope
    pinned: Counts
    """A fault that breaks no invariant often changes these."""

    def run(self, totals: Counter[str]) -> None:
        """Print the result, and add it to the totals."""
        where = f"real cluster, {self.scope}, seed {DEFAULT_SEED}"
        result = search_classes(self.scope, DEFAULT_SEED)
        if isinstance(result, Failure):
            raise Refuted(result.report(where))
        if result != self.pinned:
            raise Refuted(
                f"{BROKEN_RULE}the search of the real cluster keeps its pinned counts\n"
                f"{where}: {result}, expected {self.pinned}\n"
                f"No invariant is violated. If the change of behaviour is intended, pin {result!r} in {__file__}."
            )
        totals.update(classes=result.classes, moves=result.moves, splits=result.splits)
        print(f"{where}: no new class after {result}", flush=True)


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
            raise Refuted(
                f"{BROKEN_RULE}the stored traces are current\n"
                f"the traces without {', '.join(outdated)} have changed; store them with --write-repairs"
            )
        detections = repairs.stored().values()
        print(f"model: {sum(map(bool, detections))} of {len(detections)} missing repairs are detected", flush=True)


OnCluster = Replay | Absences | Trees | Interface | Classes
Part = Explore | CompareRenumbering | RemoveRepairs | OnCluster
_OTHER_SHAPES: Final = [shape for shape in SHAPES if shape != THREE_MASTERS]

# The cheap parts come first, so that most bugs show within seconds.
STANDARD: Final[Sequence[Part]] = (
    Explore(World("MM")),
    Replay(OF_HARD_WRITES, depth=1),
    # The unlimited world of three masters contains the other small ones.
    *(Explore(repairs.SMALL_WORLDS[name]) for name in ("soft members", "miscounted masters", "all routes")),
    Explore(World("MMMM", writes=1, faults=2)),
    Replay(BASIC, depth=2),
    Explore(World("SMMM", writes=2, faults=2)),
    Explore(World("MMS", clients=1, writes=3, faults=1, merges=True)),
    Explore(World("MMMS", clients=1, writes=2, faults=1, merges=True)),
    Explore(World("MMM")),
    Explore(World("MMM", clients=1, broken_sessions=True)),
    Replay(OF_SOFT_WRITES, depth=1),
    Absences(THREE_MASTERS, Coverage.PAIRS),
    *(Absences(shape, Coverage.PARTS) for shape in _OTHER_SHAPES),
    Classes(Scope(clients=1), pinned=Counts(359, 2660, 3)),
    Trees.SINGLE,
    Interface.OUTCOMES,
    Interface.LOSSES,
    Interface.CHANGES,
    Absences(BESIDE_A_READER, Coverage.ONCE),
    Replay(OF_THE_OTHER_RULES, depth=0),
)
DEEP: Final[Sequence[Part]] = (
    CompareRenumbering(World("MMM", writes=2, faults=2, half_copies=True)),
    RemoveRepairs(),
    Explore(World("MMM", writes=1, faults=2, all_routes=True)),
    Explore(World("MMM", half_copies=True)),
    Explore(World("MMMS", clients=1, writes=3, faults=1, merges=True)),
    Explore(World("MMMS", clients=1, writes=2, faults=2, merges=True)),
    Replay(PREPARED, depth=2),
    Replay(BASIC, depth=3),
    Explore(World("MMM", broken_sessions=True)),
    Absences(THREE_MASTERS, Coverage.ALL),
    *(Absences(shape, Coverage.PAIRS) for shape in _OTHER_SHAPES),
    Classes(Scope(clients=2), pinned=Counts(578, 4834, 8)),
    Classes(Scope(1, (COMMIT_PHASES, (Phase.PROMISE,), (Phase.READ,))), pinned=Counts(370, 4534, 4)),
    Trees.PAIRS,
    Interface.OTHER_OUTCOMES,
    Interface.ALL_LOSSES,
    *(Absences(shape, Coverage.PAIRS) for shape in WITH_A_READER),
)


def subject_of(part: Part) -> str | None:
    """Return the subject of `verify` that a part belongs to: none for a second opinion, and the store for merges."""
    match part:
        case Explore(world) if world.merges:
            return "store"
        case Replay(states) if states is OF_SOFT_WRITES:
            return "store"
        case Replay(_, depth) if depth > 1 and part in STANDARD:
            return None
    return "original"


def summary(totals: Counter[str]) -> str:
    """Return the last line of a run that has passed."""
    results = []
    if totals["states"]:
        results.append(f"fixed points with {totals['states']:,} states in all, where commit and copy are a model")
    if totals["classes"]:
        counts = Counts(totals["classes"], totals["moves"], totals["splits"])
        results.append(f"a systematic test of the real cluster, and no proof: {counts}")
    if totals["absences"]:
        results.append(f"{totals['absences']:,} absences of a node")
    if totals["trees"]:
        results.append(f"{totals['trees']:,} resyncs of changed trees")
    if totals["interface"]:
        results.append(f"{totals['interface']:,} cases from the interface")
    if totals["sequences"]:
        results.append(f"{totals['sequences']:,} short runs from prepared states")
    results += [
        f"{kind} searches call {len(called)} of {len(coverage.NAMES)} operations"
        for kind, called in _called(totals).items()
    ]
    return "; ".join(results) or "passed"


def _called(totals: Counter[str]) -> dict[str, list[str]]:
    """Return the operations that the model has called, for each kind of search that has run."""
    called = {kind: [name for name in coverage.NAMES if totals[f"{kind} {name}"]] for kind in ("unlimited", "bounded")}
    return {kind: names for kind, names in called.items() if names}


def verify(*, deep: bool, only: int | None, subject: str | None = None, on: str | None = None) -> ExitStatus:
    """Run the parts in order, until one fails."""
    parts = dict(enumerate(DEEP if deep else STANDARD, start=1))
    if only is not None and only not in parts:
        raise click.BadParameter(f"the parts are 1 to {len(parts)}", param_hint="--part")
    totals = Counter[str]()
    chosen = [
        number
        for number, part in parts.items()
        if subject in (None, subject_of(part)) and on in (None, "cluster" if isinstance(part, OnCluster) else "model")
    ]
    for number in chosen if only is None else [only]:
        try:
            parts[number].run(totals)
        except (Counterexample, Refuted) as failure:
            print(failure.report() if isinstance(failure, Counterexample) else failure)
            print(f"Reproduce with: {COMMAND}{' --deep' if deep else ''} --part {number}")
            return ExitStatus.DIFFER
    for kind, called in _called(totals).items():
        print(f"model: {kind} searches call {coverage.described(called)}")
    print(summary(totals))
    return ExitStatus.AGREE


@click.command(help=__doc__)
@click.option("--deep", is_flag=True, help="Run the larger searches, and the checks of the search itself, instead.")
@click.option("--part", type=int, help="Run only the part of this number.")
@click.option("--subject", type=click.Choice(["original", "store"]), help="Run only the parts of this subject.")
@click.option("--on", type=click.Choice(["model", "cluster"]), help="Search only the model, or the real cluster.")
@click.option("--write-repairs", is_flag=True, help="Store a shortest trace for each missing repair instead.")
def main(deep: bool, part: int | None, write_repairs: bool, subject: str | None = None, on: str | None = None) -> None:
    """Exit with status 1 at the first part that fails."""
    try:
        if write_repairs:
            repairs.store()
        else:
            sys.exit(verify(deep=deep, only=part, subject=subject, on=on))
    except KeyboardInterrupt:
        print("interleavings: interrupted")
        sys.exit(ExitStatus.UNDECIDED)


if __name__ == "__main__":
    gc.set_threshold(50_000)  # the states are many small tuples, and none of them is garbage
    main()
