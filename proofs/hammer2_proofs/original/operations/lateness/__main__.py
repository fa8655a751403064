"""Run every program under the schedules of slow nodes, disconnects and faults, and compare it with its sequential run.

A world is a small initial cluster, and a size a world with bounds on the lateness and the faults.
"""

import gc
import sys
import time
from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import Final

import click

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.program import python, quoted
from hammer2_proofs.original.operations.hypotheses import asserting_hypotheses
from hammer2_proofs.original.operations.lateness.late_run import Pace
from hammer2_proofs.original.operations.lateness.schedules import REDUCTIONS, Faults, Result, Size, search
from hammer2_proofs.original.operations.lateness.sequential import Program
from hammer2_proofs.original.operations.lateness.sizes import DEEP, DEFAULT
from hammer2_proofs.original.operations.programs import PROGRAMS
from hammer2_proofs.support.status import ExitStatus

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
    bounds = [f"late for up to {size.calls} waiting call{'s' * (size.calls > 1)}"]
    if size.episodes > 1:
        bounds.append(f"up to {size.episodes} times")
    if size.paces == tuple(Pace):
        bounds.append("at every pace")
    bounds.append(f"up to {size.faults} × {_KINDS[size.kinds]}" if size.faults else "no fault")
    used = size._replace(alike_faults=size.alike_faults and size.faults > 1)
    heuristics = [text for name, text in _HEURISTICS.items() if getattr(used, name)]
    return ", ".join(bounds) + (f" ({'; '.join(heuristics)})" if heuristics else "")


def report(size: Size, result: Result, *, deep: bool) -> None:
    """Print a counterexample, and the command that finds it again."""
    options = [*["--deep"] * deep, "--world", size.name, "--program", result.program]
    print(f"{result.violation}\n  {result.program} on {size.name} {result.story}{deref(result.violation).frames}")
    print(f"Reproduce with: {' '.join(map(quoted, [python(), '-m', str(__package__), *options]))}")


@asserting_hypotheses()
def verify(sizes: Sequence[Size], programs: Mapping[str, Program], *, deep: bool, keep_going: bool) -> ExitStatus:
    """Search the sizes in order, until a rule is violated."""
    began = time.process_time()
    total = 0
    violated: set[tuple[str, str]] = set()
    for bounds, group in groupby(sizes, bounds_of):
        runs = {}
        for size in group:
            print(f"late nodes: {size.name}", file=sys.stderr, flush=True)
            runs[size.name] = 0
            for result in search(size, programs):
                runs[size.name] += 1
                if result.violation and (result.violation.rule, result.violation.operation) not in violated:
                    violated.add((result.violation.rule, result.violation.operation))
                    report(size, result, deep=deep)
                    if not keep_going:
                        print(f"late nodes, repaired-2: {result.violation}")
                        return ExitStatus.DIFFER
        total += sum(runs.values())
        print(f"{sum(runs.values()):,} runs, {bounds}", *runs, sep="\n  ", flush=True)
    print("Heuristic reductions of every size:", *REDUCTIONS, sep="\n  ")
    print(
        f"late nodes, repaired-2: {len(violated)} violations in {total:,} runs; programs: {len(programs)}, "
        f"worlds: {len({size.name for size in sizes})}; {time.process_time() - began:.0f} CPU-seconds"
    )
    return ExitStatus.DIFFER if violated else ExitStatus.AGREE


@click.command(help=__doc__)
@click.option("--deep", is_flag=True, help="Search the larger sizes.")
@click.option("--world", help="Search only the sizes of this world.")
@click.option("--program", help="Run only this program.")
@click.option("--keep-going", is_flag=True, help="Show the first counterexample for each rule and operation.")
def main(deep: bool, world: str | None, program: str | None, keep_going: bool) -> None:
    """Exit with status 1 if a rule is violated."""
    every = DEEP if deep else DEFAULT
    sizes = [size for size in every if world in (None, size.name)]
    if not sizes:
        raise click.BadParameter(
            f"the worlds {'with' if deep else 'without'} --deep are: {'; '.join({size.name: 0 for size in every})}",
            param_hint="--world",
        )
    if program is not None and program not in PROGRAMS:
        raise click.BadParameter(f"the programs are: {'; '.join(PROGRAMS)}", param_hint="--program")
    try:
        programs = PROGRAMS if program is None else {program: PROGRAMS[program]}
        sys.exit(verify(sizes, programs, deep=deep, keep_going=keep_going))
    except KeyboardInterrupt:
        print("late nodes: interrupted")
        sys.exit(ExitStatus.UNDECIDED)


if __name__ == "__main__":
    gc.set_threshold(50_000)  # each run leaves many small objects
    main()
