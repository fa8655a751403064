"""Progress, Ctrl-C and the output of a run of mutants or ablations."""

import os
import sys
from collections.abc import Callable, Iterable

from hammer2_proofs.support.isolation import Died
from hammer2_proofs.support.progress import progress_display


def cpu_seconds() -> float:
    """Return the CPU time of this process and of its finished descendants."""
    return sum(os.times()[:4])


def run_mutants[Result](
    results: Iterable[Result], total: int, report: Callable[[Result], object] = lambda _: None
) -> list[Result]:
    """Collect and report lazily computed results. After Ctrl-C or the death of a worker, return the complete ones."""
    done: list[Result] = []
    try:
        with progress_display("mutants", total) as update:
            for result in results:
                done.append(result)
                report(result)
                update(1)
    except KeyboardInterrupt:
        print(f"stopped after {len(done)} of {total} mutants", file=sys.stderr)
    except Died as death:
        print(f"a worker was lost after {len(done)} of {total} mutants: {death}", file=sys.stderr)
    return done


def print_result(check: str, description: str, otherwise: str = "survives") -> None:
    """Print which check killed a mutant, in the form that the claims ledger records."""
    print(f"{f'noticed by {check}' if check else otherwise}: {description}", flush=True)
