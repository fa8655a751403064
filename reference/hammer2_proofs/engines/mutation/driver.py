"""The driver of all mutation testing. A caller supplies the mutants, and a *judge* that runs a check on one of them."""

import random
import resource
import signal
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import click

from hammer2_proofs.engines.mutation.mutants import Mutant, unchanged
from hammer2_proofs.engines.mutation.runner import print_result, run_mutants
from hammer2_proofs.engines.mutation.score import Judgement, MutationScore, Outcome
from hammer2_proofs.support.cpu_timer import cpu_limit
from hammer2_proofs.support.isolation import Died
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.workers import in_workers

CPU_SECONDS: Final = 60
"""The limit for one mutant. It does not count the commands that a judge starts."""
MEMORY_BYTES: Final = 4 * 2**30

Judge = Callable[[Mutant], Judgement]


def draw_sample(mutants: Sequence[Mutant], count: int | None, seed: int) -> Sequence[Mutant]:
    """Draw up to ``count`` mutants, or return all of them for None."""
    if count is None:
        return mutants
    return random.Random(seed).sample(mutants, min(count, len(mutants)))  # noqa: S311 - not a secret


def limit_memory() -> None:
    """Let a mutant that runs in this process raise MemoryError before it fills the machine."""
    with suppress(ValueError, OSError):  # macOS refuses it, and so does a lower hard limit
        resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))


def print_judgement(mutant: Mutant, judgement: Judgement) -> None:
    """Print one line about a mutant."""
    print_result(" or ".join(judgement.checks), mutant.description, judgement.outcome.value)


def measure(
    mutants: Sequence[Mutant],
    judge: Judge,
    processes: int = 1,
    report: Callable[[Mutant, Judgement], object] = lambda *_: None,
) -> MutationScore:
    """Judge each mutant in a process of its own. After Ctrl-C, return the score so far.

    A check that fails anyway would kill every mutant. So it must first pass on each unchanged module, or
    click.UsageError is raised.
    """
    judgements = partial(in_workers, partial(_judged, judge), processes=processes, if_died=_without_verdict)
    controls = [unchanged(mutant) for mutant in {mutant.module: mutant for mutant in mutants}.values()]
    with progress_display("checking the unchanged code"):
        for control, judgement in zip(controls, judgements(controls), strict=True):
            if judgement.outcome is not Outcome.SURVIVED:
                check = " or ".join(judgement.checks) or "the check"
                raise click.UsageError(f"{check} does not pass on the unchanged {control.module}; make it pass first")
    results = zip(mutants, judgements(mutants), strict=True)
    return MutationScore(len(mutants), run_mutants(results, len(mutants), lambda result: report(*result)))


def _judged(judge: Judge, mutant: Mutant) -> Judgement:
    try:
        with cpu_limit(CPU_SECONDS, None):
            return judge(mutant)
    except Exception:  # noqa: BLE001 - one mutant must not end the run
        return Judgement(Outcome.CRASHED)


def _without_verdict(death: Died) -> Judgement:
    return Judgement(Outcome.TIMED_OUT if death.signal_number == signal.SIGPROF else Outcome.CRASHED)
