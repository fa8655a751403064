"""Inject each mutant that survived the tests, one at a time, and search for it in the running code.

`python -m hammer2_oracle.mutation --keep` adds survivors to data/survivors.json. The search explores small scenarios,
then random walks, then runs of the state machine. An equivalent mutant has a reason in the file, which is an argument
and not a proof. The exit status is 1 if a mutant is neither found nor explained, is found despite its reason, or no
longer matches the source. It is 3 if a search times out or crashes.
"""

# A *walk* is one random schedule of the store, and a *day* one run of the Hypothesis state machine. A ``Place``
# identifies a stored mutant by its module, its function and its changed lines.

import importlib
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import click
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_proofs.engines.mutation.mutants import Mutant, load
from hammer2_proofs.engines.mutation.runner import Draw, exit_status, run_mutants
from hammer2_proofs.engines.mutation.score import Outcome, outcome_of
from hammer2_proofs.engines.mutation.survivors import KEPT, Place, load_survivors, made_again
from hammer2_proofs.original.operations.mutation import StoppedError, outermost
from hammer2_proofs.original.operations.probes import replace
from hammer2_proofs.store.schedules.scenarios import EVERY, SHORT, STANDARD
from hammer2_proofs.store.schedules.search import search
from hammer2_proofs.store.schedules.walks import drawn_for, walk
from hammer2_proofs.store.stateful.machine import ClusterMachine
from hammer2_proofs.support.cpu_timer import cpu_limit, restart_cpu_limit
from hammer2_proofs.support.isolation import Died, in_subprocess
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.status import ExitStatus

SCENARIOS: Final = (*STANDARD, *SHORT, EVERY["a-record-fails"])
STEPS: Final = ClusterMachine.rules_per_run
"""Rules per run of the state machine."""
MAX_SECONDS: Final = 3600
"""The limit of CPU time per mutant."""
LOOP_SECONDS = 20.0
"""CPU time for one step of a schedule, or one run of the state machine, after which the code is taken to loop."""
UNFINISHED: Final = {Outcome.TIMED_OUT: "timed out", Outcome.CRASHED: "crashed"}


def still_going(*_: object) -> None:
    """Restart the timer that detects endless loops, if it is running."""
    restart_cpu_limit()


class Hunt(NamedTuple):
    """The result of the search for one mutant."""

    by: str
    """The method that found it; empty if none did."""
    what: str
    schedules: int
    """Runs of all methods."""
    seconds: float
    """CPU time."""
    unfinished: str = ""
    """One of UNFINISHED, if the search did not end."""


def hunt(mutant: Mutant, seconds: float, runs: int, first: int) -> Hunt:
    """Inject a mutant into this process, and search until a check fails.

    ``seconds`` is the CPU time for each scenario and for the walks. ``first`` is the first seed.
    """
    replace(importlib.import_module(mutant.module), vars(load(mutant)), outermost(mutant.function))
    began = time.process_time()
    schedules = 0
    by = what = unfinished = ""
    try:
        with cpu_limit(LOOP_SECONDS, StoppedError):
            for method, failure, count in attempts(seconds, runs, first):
                schedules += count
                if failure:
                    by, what = method, failure.splitlines()[0]
                    break
    except StoppedError as error:
        what, unfinished = str(error), UNFINISHED[Outcome.TIMED_OUT]
    return Hunt(by, what, schedules, round(time.process_time() - began, 1), unfinished)


def attempts(seconds: float, runs: int, first: int) -> Iterator[tuple[str, str, int]]:
    """Yield each method's name, its failure or the empty string, and its number of runs."""
    for scenario in SCENARIOS:
        found = search(scenario, seconds=seconds, note=still_going)
        wrong = found.counterexample
        yield f"exploration of {scenario.name}", wrong.what if wrong else "", found.schedules
    yield "walks", *bad_walk(seconds, first)
    yield "days", *bad_day(runs, first)


def bad_walk(seconds: float, first: int) -> tuple[str, int]:
    """Return the first failure of random walks or the empty string, and the number of walks."""
    count = 0
    for scenario, turns in drawn_for(seconds, first):
        count += 1
        if (wrong := walk(scenario, turns, still_going)) is not None:
            return wrong.what, count
    return "", count


def bad_day(runs: int, first: int) -> tuple[str, int]:
    """Return the first failure of the state machine or the empty string, and the number of runs."""
    begun = 0

    def new_machine() -> ClusterMachine:
        nonlocal begun
        begun += 1
        still_going()
        return ClusterMachine()

    limits = settings(
        max_examples=runs,
        stateful_step_count=STEPS,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        suppress_health_check=[*HealthCheck],  # slow generation is no failure
    )
    seeded: Any = seed(first)(new_machine)
    try:
        run_state_machine_as_test(seeded, settings=limits)
    except Exception as error:  # noqa: BLE001 - a mutant may raise anything
        return f"{type(error).__name__}: {error}".splitlines()[0], begun
    return "", begun


@click.command(help=__doc__)
@click.argument("functions", metavar="[FUNCTION]...", nargs=-1)
@click.option("--seconds", default=20.0, help="CPU time for each scenario, and for the walks.")
@click.option("--total-seconds", "budget", type=float, help="Start no more mutants after this much CPU time.")
@click.option("--runs", "--days", "runs", default=200, help="Runs of the state machine.")
@seed_option(0, "first")
@click.option("--file", type=click.Path(path_type=Path), default=KEPT, help="Where the survivors are.")
def main(functions: Sequence[str], seconds: float, budget: float | None, runs: int, first: int, file: Path) -> None:
    """Search for all survivors, or for those in the named functions."""
    survivors = {
        place: reason for place, reason in load_survivors(file).items() if not functions or place.function in functions
    }
    mutants = made_again(survivors)
    verdicts = Counter[str]()

    def check(place: Place) -> None:
        found = Hunt("", "", 0, 0.0)
        reason = survivors[place]
        try:
            if place in mutants:
                found = in_subprocess(partial(hunt, mutants[place], seconds, runs, first), MAX_SECONDS)
        except Died as died:
            found = Hunt("", str(died), 0, died.cpu_seconds, UNFINISHED[outcome_of(died, MAX_SECONDS)])
        verdict = verdict_on(found, reason) if place in mutants else "gone"
        verdicts[verdict] += 1
        spent = f"{found.schedules:6,} schedules {found.seconds:6.1f} CPU-s"
        detail = f"by {found.by}: {found.what}" if found.by else found.what or reason
        print(
            f"{verdict:9} {spent}  {place.module} {place.function}: {detail}",
            *place.difference,
            sep="\n    ",
            flush=True,
        )

    draw = Draw([*survivors], None, first, budget)
    done = len(run_mutants(map(check, draw), draw.count))
    print(f"survivors: {', '.join(f'{n} {word}' for word, n in verdicts.items())}; {draw.summary(done)}")
    status = exit_status(done, draw.count, passed=verdicts.keys() <= {"found", "explained", *UNFINISHED.values()})
    sys.exit(status or (ExitStatus.UNDECIDED if verdicts.keys() & UNFINISHED.values() else ExitStatus.AGREE))


def verdict_on(found: Hunt, reason: str) -> str:
    """Return "found", "explained", "open" (neither), "refuted" (both), or why the search did not end."""
    if found.unfinished:
        return found.unfinished
    if found.by:
        return "refuted" if reason else "found"
    return "explained" if reason else "open"


if __name__ == "__main__":
    main()
