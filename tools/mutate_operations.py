"""Measure the mutation score and branch coverage of the two checks of the operations.

    python tools/mutate_operations.py [replay|properties]... [--sample N] [--seconds N] [--seed S] [--keep]

`replay` runs the recorded traces against the original's semantics on the sequential runner. `properties` checks the
rules on the model with all repairs, including late members. Only mutants and branches in the code that is live for a
check count towards its score. Every survivor counts against it, even an equivalent one. Contracts are not mutated, and
the decision has its own run (`hammer2-cluster prove --mutation`).

`--keep` adds the survivors to those that hunt_survivors injects into the running store.
"""

import lzma
import shlex
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import ModuleType
from typing import Final

import click

import traces_by_reading
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_oracle.vectors.branches import Replayed
from hammer2_proofs.engines.mutation.mutants import Mutant
from hammer2_proofs.engines.mutation.runner import Draw, least_option, print_result, run_mutants, seconds_option
from hammer2_proofs.engines.mutation.score import MutantResult, MutationScore, Outcome
from hammer2_proofs.engines.mutation.survivors import KEPT, keep
from hammer2_proofs.original.operations.mutation import (
    Coverage,
    Judge,
    Trial,
    belongs_to,
    code_of,
    coverage_of,
    mutants,
    run_all,
    ways_through,
)
from hammer2_proofs.original.operations.probes import STATEMENT_KIND, Place, modules
from hammer2_proofs.original.operations.properties import Properties
from hammer2_proofs.support.options import sample_option, seed_option, usable_cores
from hammer2_proofs.support.status import ExitStatus, worst
from hammer2_spec.original.semantics import REPAIRED_2, SEED, describe

GOLDEN: Final = Path(__file__).parents[1] / "data" / "golden" / "traces-public.jsonl.xz"
FLOOR: Final = 95
"""The required percentage of covered branches."""


class Replay(Replayed):
    """The recorded traces, shortest first, followed by the scripted ones."""

    name = "replay"

    def __init__(self) -> None:
        with lzma.open(GOLDEN) as file:
            recorded = sorted(map(decode, file.read().splitlines()), key=lambda trace: len(trace.steps))
        read = traces_by_reading.traces()
        self._parts = {"recorded traces": len(recorded), "traces by reading": len(recorded) + len(read)}
        super().__init__(recorded + read, SEED)

    def parts(self) -> Mapping[str, int]:
        """Return the index at which the recorded and the scripted traces end."""
        return self._parts


JUDGES: Final = {"replay": Replay, "properties": Properties}


def report_branches(judge: Judge, coverage: Coverage) -> float:
    """Print the branches that a judge never takes, and return the percentage taken."""
    ways = ways_through(code_of(judge.semantics, list(OPERATIONS), straight=judge.straight))
    missed = sorted(ways - coverage.ways)
    for where, way in missed:
        print(f"  never: {described(where)} {'' if where.kind == 'case' else 'true' if way else 'false'}".rstrip())
    share = 100 * (len(ways) - len(missed)) / len(ways)
    print(f"{judge.name}: {len(ways) - len(missed)} of {len(ways)} branches taken ({share:.1f} %)")
    return share


def described(where: Place) -> str:
    """Format a location."""
    return f"{where.module}.py:{where.line}:{where.column + 1} {where.kind}"


def mutants_for(judge: Judge) -> list[Mutant]:
    """Return the mutants in a judge's live code."""
    code = code_of(judge.semantics, list(OPERATIONS), straight=judge.straight)
    every = mutants()
    concerned = [mutant for mutant in every if belongs_to(mutant, code)]
    print(f"{judge.name}: {len(concerned)} of all {len(every)} mutants are in its code", flush=True)
    return concerned


def check_of(operation: str) -> str:
    """Return the name of an operation's check in the list of claims, or ""."""
    homes = (name for name, module in modules().items() if is_defined_in(module, operation))
    return next((f"{name}.{operation}" for name in homes), "")


def is_defined_in(module: ModuleType, name: str) -> bool:
    """Return whether the module itself defines a function of this name."""
    return getattr(vars(module).get(name), "__module__", "") == module.__name__


def report_mutants(judge: Judge, results: Sequence[Trial]) -> MutationScore:
    """Print the kills and the other mutants, and return the score."""
    score = MutationScore(subject=f"the operations ({judge.name}, {describe(judge.semantics)})")
    for result in sorted(results, key=lambda result: result.mutant.description):
        score.add(MutantResult(result.mutant, result.outcome))
        if judge.semantics == REPAIRED_2 and (check := check_of(result.operation)):
            print_result(check, result.mutant.description)
        elif result.outcome is not Outcome.KILLED:
            mutant = result.mutant
            print(f"  {result.outcome.value}: {mutant.description} ({mutant.function}; {result.tried} cases)")
    begins = 0
    for part, end in judge.parts().items():
        killed = sum(result.case is not None and begins <= result.case < end for result in results)
        print(f"  {killed} killed by {end - begins} {part}{' alone' if begins else ''}")
        begins = end
    return score


@click.command()
@click.argument("judges", metavar="[JUDGE]...", nargs=-1, type=click.Choice(sorted(JUDGES)))
@sample_option()
@seed_option()
@seconds_option
@least_option
@click.option("--processes", type=click.IntRange(1), default=usable_cores, show_default="one per core")
@click.option("--keep", "is_kept", is_flag=True, help="Add survivors to those that hunt_survivors injects.")
def main(
    judges: Sequence[str],
    sample: int | None,
    seed: int,
    seconds: float | None,
    least: float,
    processes: int,
    is_kept: bool,
) -> None:
    """Measure each check's mutation score and branch coverage. Exit with 1 if it takes under 95% of the branches.

    Each check has the budget of --seconds to itself.
    """
    status = ExitStatus.AGREE
    summaries = []
    for name in judges or sorted(JUDGES, reverse=True):
        judge = JUDGES[name]()
        coverage = coverage_of(judge)
        statements = sum(where.kind == STATEMENT_KIND for where, _ in coverage.ways)
        print(f"{name}: {judge.count()} cases cover {statements} statements", flush=True)
        taken = report_branches(judge, coverage)
        draw = Draw(mutants_for(judge), sample, seed, seconds)
        results = run_mutants(run_all(judge, coverage, draw, processes), draw.count)
        score = report_mutants(judge, results)
        if is_kept:
            keep([result.mutant for result in results if result.outcome is Outcome.SURVIVED], KEPT)
        summaries.append(f"{score.summary}; {taken:.1f}% of branches taken; {draw.summary(score.mutants)}")
        status = worst(status, score.status(draw.count, least), ExitStatus(taken < FLOOR))
        if score.mutants < draw.count:
            break
    print("; ".join(summaries))
    if status is ExitStatus.DIFFER:
        print(f"Reproduce with: .venv/bin/python tools/mutate_operations.py {shlex.join(sys.argv[1:])}")
    sys.exit(status)


if __name__ == "__main__":
    main()
