"""Whether the judges of the operations have teeth: how many mutants, and which branches, each notices alone.

    python tools/mutate_operations.py [replay|properties]... [--sample N] [--seed S] [--keep]

The replay of the recorded traces judges the operations as the seed has them, on the straight runner; the rules, on the
model, as they are repaired, with members that are late too. Each judge answers for the code that is left under its
semantics and its runners: a mutant that does not change that code, or a branch that is not in it, cannot be noticed and
is not counted. Contracts are not mutated;
the decision, which the operations call, has teeth of its own (`hammer2-cluster prove --teeth`). No mutant is called
equivalent: what is noticed by nobody counts against the score.
`--keep` adds the survivors to those that hunt_survivors.py plants in the running code.
"""

import lzma
import os
import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import ModuleType
from typing import Final

import click

import traces_by_reading
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_oracle.vectors.branches import Replayed
from hammer2_proofs.mutation.mutants import Mutant
from hammer2_proofs.mutation.runner import draw_sample, print_result, run_mutants
from hammer2_proofs.mutation.survivors import KEPT, keep
from hammer2_proofs.operations.mutation import (
    Coverage,
    Fate,
    Judge,
    Outcome,
    belongs_to,
    code_of,
    coverage_of,
    fates_of,
    mutants,
    ways_through,
)
from hammer2_proofs.operations.probes import STATEMENT_KIND, Place, modules
from hammer2_proofs.operations.properties import Properties
from hammer2_proofs.support.options import sample_option, seed_option
from hammer2_spec.semantics import REPAIRED_2, SEED, describe

GOLDEN: Final = Path(__file__).parents[1] / "data" / "golden" / "traces-public.jsonl.xz"
FLOOR: Final = 95
"""Per cent of the mutants that must be killed, and of the branches that must be taken."""
LEAST_MUTANTS: Final = 150


class Replay(Replayed):
    """The recorded traces, the shortest first, then those that nobody recorded."""

    name = "replay"

    def __init__(self) -> None:
        with lzma.open(GOLDEN) as file:
            recorded = sorted(map(decode, file.read().splitlines()), key=lambda trace: len(trace.steps))
        read = traces_by_reading.traces()
        self._parts = {"recorded traces": len(recorded), "traces by reading": len(recorded) + len(read)}
        super().__init__(recorded + read, SEED)

    def parts(self) -> Mapping[str, int]:
        """Those that were recorded, then those that follow from the text of the seed."""
        return self._parts


JUDGES: Final = {"replay": Replay, "properties": Properties}


def report_branches(judge: Judge, coverage: Coverage) -> float:
    """Print which branches a judge never takes; the share of those taken, in per cent."""
    ways = ways_through(code_of(judge.semantics, list(OPERATIONS), straight=judge.straight))
    missed = sorted(ways - coverage.ways)
    for where, way in missed:
        print(f"  never: {described(where)} {'' if where.kind == 'case' else 'true' if way else 'false'}".rstrip())
    share = 100 * (len(ways) - len(missed)) / len(ways)
    print(f"{judge.name}: {len(ways) - len(missed)} of {len(ways)} branches taken ({share:.1f} %)")
    return share


def described(where: Place) -> str:
    """A place for people."""
    return f"{where.module}.py:{where.line}:{where.column + 1} {where.kind}"


def drawn_for(judge: Judge, sample: int | None, seed: int) -> list[Mutant]:
    """So many of the mutants that a judge answers for, or all."""
    code = code_of(judge.semantics, list(OPERATIONS), straight=judge.straight)
    every = mutants()
    concerned = [mutant for mutant in every if belongs_to(mutant, code)]
    print(f"{judge.name}: {len(concerned)} of all {len(every)} mutants are in its code", flush=True)
    return draw_sample(concerned, sample, seed)


def check_of(operation: str) -> str:
    """What the ledger of claims calls the check of an operation, after its module, or nothing."""
    homes = (name for name, module in modules().items() if is_defined_in(module, operation))
    return next((f"{name}.{operation}" for name in homes), "")


def is_defined_in(module: ModuleType, name: str) -> bool:
    """Whether a function of that name is the module's own."""
    return getattr(vars(module).get(name), "__module__", "") == module.__name__


def report_mutants(judge: Judge, coverage: Coverage, chosen: Sequence[Mutant], processes: int) -> list[Fate]:
    """Print which mutants a judge notices by what, which not, and how many; the fate of each that was judged."""
    fates = run_mutants(fates_of(judge, coverage, chosen, processes), len(chosen))
    for fate in sorted(fates, key=lambda fate: fate.mutant.description):
        if judge.semantics == REPAIRED_2 and (check := check_of(fate.operation)):
            print_result(check, fate.mutant.description)
        elif fate.outcome is not Outcome.KILLED:
            print(f"  {fate.outcome.value}: {fate.mutant.description} ({fate.mutant.function}; {fate.tried} cases)")
    counts = Counter(fate.outcome for fate in fates)
    share = 100 * counts[Outcome.KILLED] / max(1, len(fates))
    begins = 0
    for part, end in judge.parts().items():
        killed = sum(fate.case is not None and begins <= fate.case < end for fate in fates)
        print(f"  {killed} killed by {end - begins} {part}{' alone' if begins else ''}")
        begins = end
    print(
        f"{judge.name} ({describe(judge.semantics)}): {counts[Outcome.KILLED]} of {len(fates)} mutants killed "
        f"({share:.1f} %), {counts[Outcome.ALIVE]} survived, {counts[Outcome.STOPPED]} stopped for their time"
    )
    return fates


@click.command()
@click.argument("judges", metavar="[JUDGE]...", nargs=-1, type=click.Choice(sorted(JUDGES)))
@sample_option(LEAST_MUTANTS)
@seed_option()
@click.option("--processes", type=click.IntRange(1), default=os.cpu_count(), show_default=True)
@click.option("--keep", "is_kept", is_flag=True, help="Add survivors to those that hunt_survivors.py plants.")
def main(judges: Sequence[str], sample: int | None, seed: int, processes: int, is_kept: bool) -> None:
    """Judge the judges; exit status 1 if a score is below 95 in a hundred."""
    good = True
    for name in judges or sorted(JUDGES, reverse=True):
        judge = JUDGES[name]()
        coverage = coverage_of(judge)
        statements = sum(where.kind == STATEMENT_KIND for where, _ in coverage.ways)
        print(f"{name}: {judge.count()} cases come by {statements} statements", flush=True)
        good &= report_branches(judge, coverage) >= FLOOR
        chosen = drawn_for(judge, sample, seed)
        fates = report_mutants(judge, coverage, chosen, processes)
        unnoticed = [fate.mutant for fate in fates if fate.outcome is not Outcome.KILLED]
        if is_kept:
            keep(unnoticed, KEPT)
        if len(fates) < len(chosen):
            sys.exit(3)
        good &= 100 * len(unnoticed) <= (100 - FLOOR) * len(fates)
    if not good:
        drawn = "" if sample is None else f" --sample {sample} --seed {seed}"
        print(f"Reproduce with: .venv/bin/python tools/mutate_operations.py {' '.join(judges)}{drawn}")
        sys.exit(1)


if __name__ == "__main__":
    main()
