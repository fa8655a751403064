"""The mutation score of operation traces.

The score, called *strength* in the code, estimates how well these test vectors would detect a faulty port of the 2015
operations. The traces take the place of the test suite in ``hammer2_proofs.original.operations.mutation``. A generated
trace has an id such as ``PROGRAM on WORLD, [0, 1]``, from which ``case_of`` recovers its run.
"""

from collections.abc import Sequence
from functools import cache, partial

from hammer2_oracle.conform.operation.generation import every_case
from hammer2_oracle.operations.record import OPERATIONS, Trace
from hammer2_oracle.vectors.branches import Replayed
from hammer2_oracle.vectors.strength import TimeLimitExceeded, score
from hammer2_proofs.engines.mutation.mutants import Mutant, load
from hammer2_proofs.engines.mutation.score import MutationScore, Outcome
from hammer2_proofs.original.operations.mutation import (
    CASE_SECONDS,
    belongs_to,
    code_of,
    coverage_of,
    mutants,
    outermost,
    run_all,
)
from hammer2_proofs.original.operations.probes import modules, replace
from hammer2_proofs.original.operations.search import Case
from hammer2_proofs.support.isolation import Died, in_subprocess
from hammer2_spec.original.semantics import Semantics


class Judged(Replayed):
    """Valid and invalid traces in the role of a test suite for the operations."""

    def __init__(self, right: Sequence[Trace], wrong: Sequence[Trace], semantics: Semantics) -> None:
        super().__init__([*right, *wrong], semantics)
        self.right = len(right)

    def wrong_in(self, case: int) -> str | None:
        """Return None if a valid trace agrees or an invalid one diverges."""
        return None if (super().wrong_in(case) is None) == (case < self.right) else ""


@cache
def _cases() -> dict[str, Case]:
    return {f"{case.program_name} on {case.world_name}": case for case in every_case()}


def case_of(trace: Trace) -> tuple[Case, list[int]] | None:
    """Return the program and the injected faults behind a trace, or None if it has no program."""
    name, _, picks = trace.id.partition(", [")
    case = _cases().get(name)
    return None if case is None else (case, [int(pick) for pick in picks.rstrip("]").split(", ") if pick])


def broken(mutant: Mutant, trace: Trace, semantics: Semantics) -> str | None:
    """Return the invariant that a mutant violates in a trace's program and the unmutated code does not."""
    if (known := case_of(trace)) is None:
        return None
    case, picks = known

    def work(*, mutated: bool) -> str | None:
        if mutated:
            module = modules()[mutant.module.rpartition(".")[2]]
            replace(module, vars(load(mutant)), outermost(mutant.function))
        violation = case.run(semantics, picks)[2]
        return None if violation is None else violation.rule

    try:
        rule = in_subprocess(partial(work, mutated=True), CASE_SECONDS)
    except Died:  # a crash violates no named invariant
        return None
    return rule if rule != work(mutated=False) else None


def strength(
    right: Sequence[Trace], wrong: Sequence[Trace], semantics: Semantics, every: int = 1, processes: int = 1
) -> MutationScore:
    """Replay the traces on every n-th mutant that changes the operations under these semantics.

    A mutant is killed if a valid trace diverges or an invalid one agrees. If that trace comes from a program, the
    program is run to find the violated invariant.
    """
    judge = Judged(right, wrong, semantics)
    code = code_of(semantics, list(OPERATIONS))
    chosen = [mutant for mutant in mutants()[::every] if belongs_to(mutant, code)]
    results = {result.mutant: result for result in run_all(judge, coverage_of(judge), chosen, processes)}

    def check(mutant: Mutant) -> list[str] | None:
        result = results[mutant]
        if result.outcome is Outcome.TIMED_OUT:
            raise TimeLimitExceeded
        if result.outcome is Outcome.CRASHED:
            raise ChildProcessError
        if result.outcome is Outcome.SURVIVED:
            return None
        rule = None if result.case is None else broken(mutant, judge.traces[result.case], semantics)
        return [rule] if rule else []

    return score(chosen, check)
