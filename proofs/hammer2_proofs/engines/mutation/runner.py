"""The mutation runner: sampling, the time budget, progress, Ctrl-C and the exit status.

Each kind of mutation testing supplies only its mutants and its kill criterion.
"""

import os
import random
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, Generic, TypeVar

import click

from hammer2_proofs.support.isolation import Died
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus

Item = TypeVar("Item")
Result = TypeVar("Result")

seconds_option: Final = click.option(
    "--seconds",
    type=click.FloatRange(0, min_open=True),
    help="Start no more mutants after this much CPU time, not counting the start-up.",
)


def draw_sample(items: Sequence[Item], count: int | None, seed: int) -> list[Item]:
    """Draw up to ``count`` items, or return all of them for None or 0."""
    return random.Random(seed).sample(items, min(count, len(items))) if count else list(items)  # noqa: S311 - not a secret


def cpu_seconds() -> float:
    """Return the CPU time of this process and of its finished descendants."""
    return sum(os.times()[:4])


class Draw(Generic[Item]):
    """The mutants of one run: all or a sample. With a budget of CPU seconds, they come in a seeded order until it ends.

    The budget starts with the first mutant. A mutant that has started is finished.
    """

    def __init__(self, items: Sequence[Item], sample: int | None, seed: int, seconds: float | None) -> None:
        self.chosen = draw_sample(items, sample or (seconds is not None) * len(items), seed)
        self._available = len(items)
        self._sample = sample
        self._seed = seed
        self._seconds = seconds
        self.count = len(self.chosen)
        """The number of mutants in a complete run. It falls when the budget ends."""

    def __iter__(self) -> Iterator[Item]:
        began = cpu_seconds()
        for started, item in enumerate(self.chosen):
            if started and self._seconds is not None and cpu_seconds() - began >= self._seconds:
                self.count = started
                return
            yield item

    def summary(self, done: int) -> str:
        """Say how many of all mutants were tried."""
        budget = "" if self._seconds is None else f"a budget of {self._seconds:g} CPU-seconds, "
        drawn = f" ({budget}seed {self._seed})" if budget or self._sample else ""
        return f"{done} of {self._available} tried{drawn}"


def run_mutants(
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


def exit_status(done: int, total: int, *, passed: bool) -> ExitStatus:
    """Return the status of a run. An incomplete run is undecided."""
    if done < total:
        return ExitStatus.UNDECIDED
    return ExitStatus.AGREE if passed else ExitStatus.DIFFER
