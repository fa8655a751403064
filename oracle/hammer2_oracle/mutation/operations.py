"""The mutation score and branch coverage of the two checks of the operations.

`replay` runs the recorded traces against the original's semantics on the sequential runner. `operations` checks the
rules on the model with all repairs, including late members. Only mutants and branches in the code that is live for a
check count towards its score. Every survivor counts against it, even an equivalent one. Contracts are not mutated, and
the decision has its own run (`hammer2-cluster prove --mutation`).
"""

import lzma
from collections.abc import Iterator, Mapping, Sequence
from types import ModuleType
from typing import Final

from hammer2_oracle.mutation import traces_by_reading
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_oracle.terminal.words import counted
from hammer2_oracle.vectors.branches import Replayed
from hammer2_proofs.engines.mutation.report import Options, Report
from hammer2_proofs.engines.mutation.score import MutantResult, Outcome, measure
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
from hammer2_proofs.original.operations.probes import Place, modules
from hammer2_proofs.original.operations.properties import Properties
from hammer2_proofs.original.operations.specialised import Code
from hammer2_proofs.support.paths import DATA
from hammer2_spec.original.semantics import REPAIRED, SEED, describe

GOLDEN: Final = DATA / "golden" / "traces-public.jsonl.xz"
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


def report_branches(judge: Judge, code: Code, coverage: Coverage) -> float:
    """Print the branches that a judge never takes, and return the percentage taken."""
    ways = ways_through(code)
    missed = sorted(ways - coverage.ways)
    for where, way in missed:
        print(f"  never: {described(where)} {'' if where.kind == 'case' else 'true' if way else 'false'}".rstrip())
    share = 100 * (len(ways) - len(missed)) / len(ways)
    print(f"{judge.name}: {len(ways) - len(missed)} of {len(ways)} branches taken ({share:.1f} %)")
    return share


def described(where: Place) -> str:
    """Format a location."""
    return f"{where.module}.py:{where.line}:{where.column + 1} {where.kind}"


def check_of(operation: str) -> str:
    """Return the name of an operation's check in the list of claims, or ""."""
    homes = (name for name, module in modules().items() if is_defined_in(module, operation))
    return next((f"{name}.{operation}" for name in homes), "")


def is_defined_in(module: ModuleType, name: str) -> bool:
    """Return whether the module itself defines a function of this name."""
    return getattr(vars(module).get(name), "__module__", "") == module.__name__


def result_of(judge: Judge, trial: Trial) -> MutantResult:
    """Return a trial as it counts in the score. Only a kill with all repairs is evidence for a claim."""
    if trial.outcome is not Outcome.KILLED:
        return MutantResult(
            trial.mutant, trial.outcome, detail=f"{trial.mutant.function}; {counted(trial.tried, 'case')}"
        )
    check = check_of(trial.operation) if judge.semantics == REPAIRED else ""
    return MutantResult.of(trial.mutant, check, Outcome.KILLED)


def report_kills(judge: Judge, trials: Sequence[Trial]) -> None:
    """Print how many mutants each kind of case kills."""
    begins = 0
    for part, end in judge.parts().items():
        killed = sum(trial.case is not None and begins <= trial.case < end for trial in trials)
        print(f"  {killed} killed by {end - begins} {part}{' alone' if begins else ''}")
        begins = end


def experiment(options: Options) -> Report:
    """Run the mutants in a judge's live code, and require that it takes enough of the branches."""
    judge: Judge = Replay() if options.target == "replay" else Properties()
    coverage = coverage_of(judge)
    code = code_of(judge.semantics, list(OPERATIONS), straight=judge.straight)
    taken = report_branches(judge, code, coverage)
    draw = options.draw([mutant for mutant in mutants() if belongs_to(mutant, code)])
    trials: list[Trial] = []

    def results() -> Iterator[MutantResult]:
        for trial in run_all(judge, coverage, draw, options.jobs):
            trials.append(trial)
            yield result_of(judge, trial)

    score = measure(f"the operations ({judge.name}, {describe(judge.semantics)})", results(), draw.count)
    report_kills(judge, trials)
    return Report(score, draw, f"{taken:.1f}% of branches taken", passed=taken >= FLOOR)
