"""Check lock, modify, unlock, fail, reconnect and resync in every order, on a model and on the real cluster."""

import gc
import sys
from collections import Counter
from collections.abc import Sequence
from typing import Final

import click

from hammer2_proofs.common.pieces import NotPassed, results_of
from hammer2_proofs.original.interleavings import coverage, repairs
from hammer2_proofs.original.interleavings.cluster.absences import (
    BESIDE_A_READER,
    SHAPES,
    THREE_MASTERS,
    WITH_A_READER,
    Coverage,
)
from hammer2_proofs.original.interleavings.cluster.prepared import (
    BASIC,
    BESIDE_A_LATE_MASTER,
    OF_HARD_WRITES,
    OF_SOFT_WRITES,
    OF_THE_OTHER_RULES,
    PREPARED,
)
from hammer2_proofs.original.interleavings.fixed_point import Counterexample
from hammer2_proofs.original.interleavings.model.values import World
from hammer2_proofs.original.interleavings.parts import (
    Absences,
    CompareRenumbering,
    DiskErrors,
    Explore,
    Interface,
    OnCluster,
    Part,
    Piece,
    RemoveRepairs,
    Replay,
    Restarts,
    Retries,
    Trees,
    sample_and_rest,
)
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.support.status import ExitStatus

COMMAND: Final = "python -m hammer2_proofs.original.interleavings"


_OTHER_SHAPES: Final = [shape for shape in SHAPES if shape != THREE_MASTERS]

STANDARD: Final[Sequence[Part]] = (
    Explore(World("MM")),
    Replay(OF_HARD_WRITES, depth=1),
    # The unlimited world of three masters contains the other small ones.
    *(
        Explore(repairs.SMALL_WORLDS[name])
        for name in ("soft members", "one soft master", "miscounted masters", "all routes")
    ),
    Explore(World("MMMM", writes=1, faults=2)),
    Replay(BASIC, depth=2),
    Explore(World("SMMM", clients=1, writes=2, faults=2)),
    Explore(World("MMS", clients=1, writes=3, faults=1, merges=True)),
    Explore(World("MMMS", clients=1, writes=2, faults=1, merges=True)),
    Explore(World("MMM")),
    Replay(OF_SOFT_WRITES, depth=1),
    Absences(THREE_MASTERS, Coverage.PARTS),
    *(Absences(shape, Coverage.ONCE) for shape in _OTHER_SHAPES),
    Trees.SINGLE,
    Interface.OUTCOMES,
    Interface.LOSSES,
    Interface.CHANGES,
    Interface.UNEVEN,
    Restarts(PREPARED),
    Absences(BESIDE_A_READER, Coverage.ONCE),
    Replay(OF_THE_OTHER_RULES, depth=0),
    Retries(every=20),
    Replay(BESIDE_A_LATE_MASTER, depth=1),
    Interface.FULL_DISKS,
    DiskErrors.AIMED,
    DiskErrors.PAIRS,
    Trees.HISTORIES,
    DiskErrors.PROGRAMS,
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
    Trees.PAIRS,
    Interface.OTHER_OUTCOMES,
    Interface.ALL_LOSSES,
    *(Absences(shape, Coverage.PAIRS) for shape in WITH_A_READER),
    Retries(every=1),
    Trees.OTHER_SINGLE,
    Explore(World("SMMM", writes=2, faults=2)),
    Replay(BESIDE_A_LATE_MASTER, depth=2),
    Interface.ALL_FULL_DISKS,
    DiskErrors.ALL_PAIRS,
    DiskErrors.TRIPLES,
    Trees.OTHER_HISTORIES,
    DiskErrors.RESYNCS,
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
    if totals["absences"]:
        results.append(f"{totals['absences']:,} absences of a node")
    if totals["trees"]:
        results.append(f"{totals['trees']:,} resyncs of changed trees")
    if totals["interface"]:
        results.append(f"{totals['interface']:,} cases from the interface")
    if totals["retries"]:
        results.append(f"{totals['retries']:,} losses of a quorum for which an operation waits")
    if totals["transactions"]:
        results.append(f"{totals['transactions']:,} transactions and sweeps with an error at each access of a disk")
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


def _totals_of(number: int, piece: Piece, *, deep: bool) -> Counter[str]:
    """Run a piece of the part with this number. Raises NotPassed."""
    totals = Counter[str]()
    try:
        piece.run(totals)
    except (Counterexample, NotPassed) as failure:
        report = failure.report() if isinstance(failure, Counterexample) else failure
        raise NotPassed(f"{report}\nReproduce with: {COMMAND}{' --deep' if deep else ''} --part {number}") from failure
    return totals


def verify(
    *, deep: bool, only: int | None, subject: str | None = None, on: str | None = None, quick: bool = False
) -> ExitStatus:
    """Run the sample of the parts, and then their other pieces unless ``quick``, until one fails."""
    parts = dict(enumerate(DEEP if deep else STANDARD, start=1))
    if only is not None and only not in parts:
        raise click.BadParameter(f"the parts are 1 to {len(parts)}", param_hint="--part")
    chosen = [
        number
        for number, part in parts.items()
        if subject in (None, subject_of(part)) and on in (None, "cluster" if isinstance(part, OnCluster) else "model")
    ]
    split = {number: sample_and_rest(parts[number]) for number in (chosen if only is None else [only])}
    sample = [(number, piece) for number, (pieces, _) in split.items() for piece in pieces]
    rest = [] if quick else [(number, piece) for number, (_, pieces) in split.items() for piece in pieces]
    if quick and not sample:
        raise click.UsageError("the sample has no piece of these parts: leave out --quick")
    try:
        results = results_of(lambda numbered: _totals_of(*numbered, deep=deep), sample + rest, len(sample))
        totals = sum(results, Counter[str]())
    except NotPassed as failure:
        print(failure)
        return failure.status
    for kind, called in _called(totals).items():
        print(f"model: {kind} searches call {coverage.described(called)}")
    print(f"only a sample, seed {DEFAULT_SEED}: {summary(totals)}" if quick else summary(totals))
    return ExitStatus.AGREE


@click.command(help=__doc__)
@click.option("--deep", is_flag=True, help="Run the larger searches, and the checks of the search itself, instead.")
@click.option("--part", type=int, help="Run only the part of this number.")
@click.option("--subject", type=click.Choice(["original", "store"]), help="Run only the parts of this subject.")
@click.option("--on", type=click.Choice(["model", "cluster"]), help="Search only the model, or the real cluster.")
@click.option("--write-repairs", is_flag=True, help="Store a shortest trace for each missing repair instead.")
@click.option("--quick", is_flag=True, help="Run only the sample with which every run begins.")
def main(
    deep: bool,
    part: int | None,
    write_repairs: bool,
    subject: str | None = None,
    on: str | None = None,
    quick: bool = False,
) -> None:
    """Exit with status 1 at the first part that fails."""
    try:
        if write_repairs:
            repairs.store()
        else:
            sys.exit(verify(deep=deep, only=part, subject=subject, on=on, quick=quick))
    except KeyboardInterrupt:
        print("interleavings: interrupted")
        sys.exit(ExitStatus.UNDECIDED)


if __name__ == "__main__":
    gc.set_threshold(50_000)  # the states are many small tuples, and none of them is garbage
    main()
