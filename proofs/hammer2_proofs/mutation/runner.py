"""The mutation runner: sampling, worker processes, progress, Ctrl-C and the exit status.

Each kind of mutation testing supplies only its mutants and its kill criterion.
"""

import gc
import random
import signal
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from multiprocessing import get_context
from typing import Any, TypeVar

from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus

Item = TypeVar("Item")
Result = TypeVar("Result")

_worker_check: list[Callable[[Any], Any]] = []


def draw_sample(items: Sequence[Item], count: int | None, seed: int) -> list[Item]:
    """Draw up to ``count`` items, or return all of them for None or 0."""
    return random.Random(seed).sample(items, min(count, len(items))) if count else list(items)  # noqa: S311 - not a secret


def in_workers(check: Callable[[Item], Result], items: Iterable[Item], processes: int | None) -> Iterator[Result]:
    """Yield the results in order. Each comes from a fresh fork, so a check cannot affect the next one."""
    gc.freeze()  # a collection in a worker would copy every page
    with get_context("fork").Pool(processes, _start_worker, (check,), maxtasksperchild=1) as pool:
        yield from pool.imap(_check, items)


def _start_worker(check: Callable[[Any], Any]) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent ends the workers
    _worker_check[:] = [check]  # inherited by fork, because a closure cannot be pickled


def _check(item: object) -> Any:  # noqa: ANN401 - the result type of the check
    return _worker_check[0](item)


def run_mutants(
    results: Iterable[Result], total: int, report: Callable[[Result], object] = lambda _: None
) -> list[Result]:
    """Collect and report lazily computed results. After Ctrl-C, return those that are complete."""
    done: list[Result] = []
    try:
        with progress_display("mutants", total) as update:
            for result in results:
                done.append(result)
                report(result)
                update(1)
    except KeyboardInterrupt:
        print(f"stopped after {len(done)} of {total} mutants", file=sys.stderr)
    return done


def print_result(check: str, description: str, otherwise: str = "survives") -> None:
    """Print which check killed a mutant, in the form that the claims ledger records."""
    print(f"{f'noticed by {check}' if check else otherwise}: {description}", flush=True)


def exit_status(done: int, total: int, *, passed: bool) -> ExitStatus:
    """Return the status of a run. An incomplete run is undecided."""
    if done < total:
        return ExitStatus.UNDECIDED
    return ExitStatus.AGREE if passed else ExitStatus.DIFFER
