"""Check lock, modify, unlock, fail, reconnect and resync in every order. This is a step of `make verify`."""

import gc
import sys
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

import click

from hammer2_proofs.original.interleavings import coverage, repairs
from hammer2_proofs.original.interleavings.fixed_point import Counterexample, compare_without_renumbering, explore
from hammer2_proofs.original.interleavings.model.values import World
from hammer2_proofs.original.interleavings.prepared import BASIC, PREPARED, Prepared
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
    """Every sequence on the real engine, from each prepared state."""

    states: Sequence[Prepared]
    depth: int

    def run(self, totals: Counter[str]) -> None:
        """Print the results, and add them to the totals."""
        for prepared in self.states:
            result = prepared.search(self.depth)
            if result.error:
                raise Refuted(f"{result.program}\n\nreal engine, from {prepared.name}: {result.error}")
            totals["runs"] += result.states
            print(f"real engine, from {prepared.name}: {result}", flush=True)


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
            raise Refuted(f"the traces without {', '.join(outdated)} have changed; store them with --write-repairs")
        detections = repairs.stored().values()
        print(f"model: {sum(map(bool, detections))} of {len(detections)} missing repairs are detected", flush=True)


Part = Explore | Replay | CompareRenumbering | RemoveRepairs

# The cheap parts come first, so that most bugs show within seconds.
STANDARD: Final[Sequence[Part]] = (
    Explore(World("MM")),
    Explore(World("SMMM", clients=1, writes=1, faults=2)),
    Replay([state for state in PREPARED if state not in BASIC], depth=1),  # depth 2 includes depth 1
    *map(Explore, repairs.SMALL_WORLDS.values()),
    Explore(World("MMMM", writes=1, faults=2)),
    Replay(BASIC, depth=2),
    Explore(World("SMMM", writes=2, faults=2)),
    Explore(World("MMS", clients=1, writes=3, faults=1, merges=True)),
    Explore(World("MMMS", clients=1, writes=2, faults=1, merges=True)),
    Explore(World("MMM")),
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
)


def subject_of(part: Part) -> str:
    """Return the subject of `verify` that a part belongs to. The real engine and soft merges are the store's."""
    is_about_merges = isinstance(part, Explore) and part.world.merges
    return "store" if isinstance(part, Replay) or is_about_merges else "original"


def summary(totals: Counter[str]) -> str:
    """Return the last line of a run that has passed."""
    results = []
    if totals["states"]:
        results.append(f"fixed points with {totals['states']:,} states in all, where commit and copy are a model")
    if totals["runs"]:
        results.append(f"the real commit and copy in {totals['runs']:,} short runs from prepared states")
    results += [
        f"{kind} searches call {len(called)} of {len(coverage.NAMES)} operations"
        for kind, called in _called(totals).items()
    ]
    return "; ".join(results) or "passed"


def _called(totals: Counter[str]) -> dict[str, list[str]]:
    """Return the operations that the model has called, for each kind of search that has run."""
    called = {kind: [name for name in coverage.NAMES if totals[f"{kind} {name}"]] for kind in ("unlimited", "bounded")}
    return {kind: names for kind, names in called.items() if names}


def verify(*, deep: bool, only: int | None, subject: str | None = None) -> ExitStatus:
    """Run the parts in order, until one fails."""
    parts = dict(enumerate(DEEP if deep else STANDARD, start=1))
    if only is not None and only not in parts:
        raise click.BadParameter(f"the parts are 1 to {len(parts)}", param_hint="--part")
    totals = Counter[str]()
    of_subject = [number for number, part in parts.items() if subject in (None, subject_of(part))]
    for number in of_subject if only is None else [only]:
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
@click.option("--write-repairs", is_flag=True, help="Store a shortest trace for each missing repair instead.")
def main(deep: bool, part: int | None, write_repairs: bool, subject: str | None = None) -> None:
    """Exit with status 1 at the first part that fails."""
    try:
        if write_repairs:
            repairs.store()
        else:
            sys.exit(verify(deep=deep, only=part, subject=subject))
    except KeyboardInterrupt:
        print("interleavings: interrupted")
        sys.exit(ExitStatus.UNDECIDED)


if __name__ == "__main__":
    gc.set_threshold(50_000)  # the states are many small tuples, and none of them is garbage
    main()
