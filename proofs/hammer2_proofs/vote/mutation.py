"""Mutation testing of check and collect, against the properties and the cases that conform sends to a port."""

from functools import cache, partial
from typing import Final

from hammer2_cluster.decision import cluster_check, xop
from hammer2_proofs.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.mutation.runner import draw_sample
from hammer2_proofs.mutation.score import MutantResult, measure
from hammer2_proofs.support.cpu_timer import cpu_limit
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.vote.cases import cases
from hammer2_proofs.vote.evaluation import Answers, Case, answer, violated_by
from hammer2_spec.vote.repairs import REPAIRED, UPSTREAM, Repairs

COMPARISON: Final = "comparison"
CRASH: Final = "a crash or timeout"
PARTIAL: Final = (UPSTREAM, *(Repairs(**{name: True}) for name in Repairs._fields))


@cache
def _expected(decision: str, repairs: Repairs) -> list[tuple[Case, Answers]]:
    count = (400 if decision == "check" else 20) * (10 if repairs in (UPSTREAM, REPAIRED) else 1)
    return [(case, answer(case, repairs)) for case in cases(decision, 2, count, DEFAULT_SEED)]


def killer(mutant: Mutant) -> str:
    """Name the property that a mutant violates, or another check that detects it. Return "" for a survivor."""
    decision = "collect" if mutant.module == xop.__name__ else "check"
    module, expected = load(mutant), {it: _expected(decision, it) for it in (REPAIRED, *PARTIAL)}

    def ask(repairs: Repairs, case: Case) -> Answers:
        return tuple(module.play(case, repairs) if decision == "collect" else [module.check(case, repairs)])

    differs = False
    try:
        with cpu_limit(10):
            for case, right in expected[REPAIRED]:
                if ask(REPAIRED, case) != right:
                    differs = True
                    if names := violated_by(case, partial(ask, REPAIRED)):
                        return min(names)
            differs = differs or any(ask(it, case) != right for it in PARTIAL for case, right in expected[it])
            return COMPARISON if differs else ""
    except Exception:  # noqa: BLE001 - a mutant can raise anything
        return CRASH


def run(sample: int | None, seed: int, least: int) -> ExitStatus:
    """Test the mutants, and require that ``least`` percent are killed."""
    mutants = draw_sample([*mutate(cluster_check).mutants, *mutate(xop).mutants], sample, seed)
    score = measure("the vote", (MutantResult.of(it, killer(it)) for it in mutants), len(mutants))
    by_property = score.killed - score.properties[COMPARISON] - score.properties[CRASH]
    print(f"{score.summary}; {by_property} killed by a property (seed {seed})")
    return score.status(len(mutants), least)
