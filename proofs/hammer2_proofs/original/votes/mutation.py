"""Mutation testing of ``votes``, against its properties. A mutant is killed only by a failing run of real code."""

from itertools import chain
from typing import Final

from hammer2_cluster.original import votes
from hammer2_proofs.engines.mutation.injection import compiled, running
from hammer2_proofs.engines.mutation.mutants import Mutant, mutate
from hammer2_proofs.engines.mutation.report import Options, Report
from hammer2_proofs.engines.mutation.score import MutantResult, Outcome, measure
from hammer2_proofs.engines.smt.obligations import Status, discharge
from hammer2_proofs.engines.smt.source import Refused
from hammer2_proofs.original.votes import mark_proofs
from hammer2_proofs.original.votes.comparison import RUNS, first_failure
from hammer2_proofs.original.votes.obligations import obligations
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.support.workers import in_workers

QUERY_SECONDS: Final = 10
RANDOM_RUN: Final = "a random run"


def result_of(mutant: Mutant) -> MutantResult:
    """Run the checks of the step on a mutant. The random runs come first, because they are quick."""
    with running(compiled(mutant.text, mutant.function), votes, mutant.function):
        try:
            if first_failure(RUNS, DEFAULT_SEED) is not None:
                return MutantResult.of(mutant, RANDOM_RUN)
            return _proved(mutant)
        except Refused as refusal:
            return MutantResult(mutant, Outcome.INVALID, detail=refusal.reason)
        except Exception as error:  # noqa: BLE001 - one mutant must not end the run; it counts as not killed
            return MutantResult(mutant, Outcome.CRASHED, detail=repr(error))


def _proved(mutant: Mutant) -> MutantResult:
    for obligation in chain(mark_proofs.obligations(), obligations()):
        status = discharge(obligation, timeout=QUERY_SECONDS).status
        if status is Status.REFUTED:
            return MutantResult.of(mutant, obligation.name)
        if status is not Status.PROVED:
            return MutantResult(mutant, Outcome.UNDECIDED, detail=obligation.name)
    return MutantResult(mutant, Outcome.SURVIVED)


def experiment(options: Options) -> Report:
    """Test the mutants, and count those that only z3 detects."""
    draw = options.draw(mutate(votes).mutants)
    score = measure("the operations' votes", in_workers(result_of, draw, options.jobs), draw.count)
    return Report(score, draw, f"{score.killed - score.properties[RANDOM_RUN]} killed only by z3")
