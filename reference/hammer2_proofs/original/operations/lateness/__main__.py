"""Run every program under the schedules of slow nodes, disconnects and faults, and compare it with its sequential run.

A world is a small initial cluster, and a size a world with bounds on the lateness and the faults.
"""

import gc
import sys
from collections.abc import Mapping, Sequence
from contextlib import closing
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple

import click

from hammer2_cluster.core.outcomes import deref
from hammer2_proofs.common.pieces import NotPassed, results_of
from hammer2_proofs.engines.mutation.runner import cpu_seconds
from hammer2_proofs.original.operations.hypotheses import asserting_hypotheses
from hammer2_proofs.original.operations.lateness.late_programs import LATE_PROGRAMS
from hammer2_proofs.original.operations.lateness.late_run import Pace
from hammer2_proofs.original.operations.lateness.schedules import REDUCTIONS, Faults, Result, Size, search
from hammer2_proofs.original.operations.lateness.sequential import Program
from hammer2_proofs.original.operations.lateness.sizes import DEEP, DEFAULT, SAMPLE
from hammer2_proofs.support.command_lines import python, quoted
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted

_KINDS: Final = {
    Faults.DISCONNECTS: "disconnect",
    Faults.BAD_ANSWERS: "bad answer",
    Faults.OF_NODES: "disconnect or bad answer",
    Faults.CANCELLATIONS: "cancelled call",
}
_HEURISTICS: Final = {
    "shared_episodes": "a sequence of calls is varied in one program only",
    "alike_faults": "a further fault repeats the first on another node",
    "only_masters": "only masters are slow or faulty",
    "whole_clusters": "only until the sequential run drops a node",
}


def bounds_of(size: Size) -> str:
    """Describe the bounds and the heuristics of a size."""
    bounds = [f"late for up to {counted(size.calls, 'waiting call')}"]
    if size.episodes > 1:
        bounds.append(f"up to {counted(size.episodes, 'time')}")
    if size.paces == tuple(Pace):
        bounds.append("at every pace")
    bounds.append(f"up to {size.faults} × {_KINDS[size.kinds]}" if size.faults else "no fault")
    if size.program:
        bounds.append(f"only {size.program!r}")
    used = size._replace(alike_faults=size.alike_faults and size.faults > 1)
    heuristics = [text for name, text in _HEURISTICS.items() if getattr(used, name)]
    return ", ".join(bounds) + (f" ({'; '.join(heuristics)})" if heuristics else "")


def report(size: Size, result: Result, *, deep: bool) -> str:
    """Return a counterexample, and the command that finds it again."""
    options = [*["--deep"] * deep, "--world", size.name, "--program", result.program]
    return (
        f"{result.violation}\n  {result.program} on {size.name} {result.story}{deref(result.violation).frames}\n"
        f"Reproduce with: {' '.join(map(quoted, [python(), '-m', str(__package__), *options]))}"
    )


class Searched(NamedTuple):
    """The result of one size."""

    runs: int
    reports: dict[tuple[str, str], str]
    """The first counterexample for each rule and operation."""


@asserting_hypotheses()
def search_size(size: Size, programs: Mapping[str, Program], *, deep: bool, keep_going: bool) -> Searched:
    """Search one size. Without ``keep_going``, raise NotPassed at the first violation."""
    runs = 0
    reports: dict[tuple[str, str], str] = {}
    for result in search(size, programs):
        runs += 1
        if violation := result.violation:
            text = report(size, result, deep=deep)
            if not keep_going:
                raise NotPassed(f"{text}\nlate nodes: {violation}")
            reports.setdefault((violation.rule, violation.operation), text)
    return Searched(runs, reports)


def verify(
    sizes: Sequence[Size], programs: Mapping[str, Program], *, deep: bool, keep_going: bool, quick: bool = False
) -> ExitStatus:
    """Search the sizes of the sample, and then the others unless ``quick``, until a rule is violated."""
    began = cpu_seconds()
    total = 0
    violated: set[tuple[str, str]] = set()
    check = partial(search_size, programs=programs, deep=deep, keep_going=keep_going)
    sample = [size for size in sizes if size in SAMPLE]
    if quick and not sample:
        raise click.UsageError("the sample has no size of this world: leave out --quick")
    sizes = sample if quick else sample + [size for size in sizes if size not in SAMPLE]
    try:
        with closing(results_of(check, sizes, len(sample))) as results:
            for bounds, group in groupby(sizes, bounds_of):
                runs = {}
                for size in group:
                    print(f"late nodes: {size.name}", file=sys.stderr, flush=True)
                    runs[size.name], reports = next(results)
                    for kind, text in reports.items():
                        if kind not in violated:
                            violated.add(kind)
                            print(text)
                total += sum(runs.values())
                print(f"{counted(sum(runs.values()), 'run')}, {bounds}", *runs, sep="\n  ", flush=True)
    except NotPassed as failure:
        print(failure)
        return failure.status
    print("Heuristic reductions of every size:", *REDUCTIONS, sep="\n  ")
    restriction = f"only a sample, seed {DEFAULT_SEED}: " if quick else ""
    print(
        f"{restriction}late nodes: {counted(len(violated), 'violation')} in {counted(total, 'run')}; "
        f"programs: {len(programs)}, "
        f"worlds: {len({size.name for size in sizes})}; {cpu_seconds() - began:.0f} CPU-seconds"
    )
    return ExitStatus.DIFFER if violated else ExitStatus.AGREE


@click.command(help=__doc__)
@click.option("--deep", is_flag=True, help="Search the larger sizes.")
@click.option("--world", help="Search only the sizes of this world.")
@click.option("--program", help="Run only this program.")
@click.option("--keep-going", is_flag=True, help="Show the first counterexample for each rule and operation.")
@click.option("--quick", is_flag=True, help="Search only the sample with which every run begins.")
def main(deep: bool, world: str | None, program: str | None, keep_going: bool, quick: bool = False) -> None:
    """Exit with status 1 if a rule is violated."""
    every = DEEP if deep else DEFAULT
    sizes = [size for size in every if world in (None, size.name)]
    if not sizes:
        raise click.BadParameter(
            f"the worlds {'with' if deep else 'without'} --deep are: {'; '.join({size.name: 0 for size in every})}",
            param_hint="--world",
        )
    if program is not None and program not in LATE_PROGRAMS:
        raise click.BadParameter(f"the programs are: {'; '.join(LATE_PROGRAMS)}", param_hint="--program")
    try:
        programs = LATE_PROGRAMS if program is None else {program: LATE_PROGRAMS[program]}
        sys.exit(verify(sizes, programs, deep=deep, keep_going=keep_going, quick=quick))
    except KeyboardInterrupt:
        print("late nodes: interrupted")
        sys.exit(ExitStatus.UNDECIDED)


if __name__ == "__main__":
    gc.set_threshold(50_000)  # each run leaves many small objects
    main()
