"""Plants again, one at a time, each mutant that the tests did not notice once, and hunts for it in the running code.

    python tools/hunt_survivors.py [FUNCTION]... [--seconds N] [--days N] [--seed S]

`mutate_store.py --keep` adds them to data/survivors.json. Small bounds are explored first, then runs are drawn at
random, then Hypothesis looks for a bad day; code that loops is found, too. One that cannot show has a reason there,
which is no proof; one whose text has changed is gone, and to be taken from the list. The exit status is 1 for such a
one, if one is neither found nor explained, and if one is found though it was explained.
"""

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

from hammer2_proofs.mutation.mutants import Mutant, load
from hammer2_proofs.mutation.runner import exit_status, run_mutants
from hammer2_proofs.mutation.survivors import KEPT, Place, kept, made_again
from hammer2_proofs.operations.mutation import outermost
from hammer2_proofs.operations.probes import replace
from hammer2_proofs.schedules.scenarios import EVERY, SHORT, STANDARD
from hammer2_proofs.schedules.search import search
from hammer2_proofs.schedules.walks import drawn_for, walk
from hammer2_proofs.support.cpu_timer import cpu_limit, restart_cpu_limit
from hammer2_proofs.support.isolation import apart
from hammer2_proofs.support.options import seed_option

ROOT: Final = Path(__file__).parents[1]
SCENARIOS: Final = (*STANDARD, *SHORT, EVERY["a-record-fails"])
STEPS: Final = 60
"""Of a day."""
MOST_SECONDS: Final = 3600
"""CPU time for one survivor, should it never end."""
LOOP_SECONDS = 20.0
"""CPU time between two steps of a run, or for a day, which takes less than a second."""


def still_going(*_: object) -> None:
    """Put off the moment at which a hunt takes the code to be in a loop. Outside of a hunt it does nothing."""
    restart_cpu_limit()


class Hunt(NamedTuple):
    """What came of it."""

    by: str
    """What has found it, or nothing."""
    what: str
    schedules: int
    """Runs and days, of all that was tried."""
    seconds: float
    """CPU time."""


def hunt(mutant: Mutant, seconds: float, days: int, first: int) -> Hunt:
    """Let this process run with a mutant, until something breaks.

    seconds: CPU time for each scenario, and for the walks. first: the first seed.
    """
    replace(importlib.import_module(mutant.module), vars(load(mutant)), outermost(mutant.function))
    began, schedules = time.process_time(), 0
    by = what = ""
    try:
        with cpu_limit(LOOP_SECONDS):
            for method, failure, count in attempts(seconds, days, first):
                schedules += count
                if failure:
                    by, what = method, failure.splitlines()[0]
                    break
    except TimeoutError as error:
        by, what = "the beginning or end of a run", str(error)
    return Hunt(by, what, schedules, round(time.process_time() - began, 1))


def attempts(seconds: float, days: int, first: int) -> Iterator[tuple[str, str, int]]:
    """Each with what breaks, or nothing, and how many schedules that took."""
    for scenario in SCENARIOS:
        found = search(scenario, seconds=seconds, note=still_going)
        wrong = found.counterexample
        yield f"exploration of {scenario.name}", wrong.what if wrong else "", found.schedules
    yield "walks", *bad_walk(seconds, first)
    yield "days", *bad_day(days, first)


def bad_walk(seconds: float, first: int) -> tuple[str, int]:
    """What a random run breaks, or nothing, and how many there were."""
    count = 0
    for scenario, turns in drawn_for(seconds, first):
        count += 1
        if (wrong := walk(scenario, turns, still_going)) is not None:
            return wrong.what, count
    return "", count


def bad_day(days: int, first: int) -> tuple[str, int]:
    """What goes wrong on one of so many random days, or nothing, and how many there were."""
    sys.path.append(str(ROOT))
    begun = 0

    def day() -> Any:  # noqa: ANN401 - a machine of the tests
        nonlocal begun
        begun += 1
        still_going()
        return machine()

    machine = importlib.import_module("tests.stateful.test_cluster_machine").Days
    limits = settings(
        max_examples=days,
        stateful_step_count=STEPS,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        suppress_health_check=[*HealthCheck],  # a day that takes long to draw is no bad day
    )
    seeded: Any = seed(first)(day)
    try:
        run_state_machine_as_test(seeded, settings=limits)
    except Exception as error:  # noqa: BLE001 - whatever a wrong version raises
        return f"{type(error).__name__}: {error}".splitlines()[0], begun
    return "", begun


@click.command(help=__doc__)
@click.argument("functions", metavar="[FUNCTION]...", nargs=-1)
@click.option("--seconds", default=20.0, help="CPU time for each scenario, and for the walks.")
@click.option("--days", default=200, help="How many random ones.")
@seed_option(0, "first")
@click.option("--file", type=click.Path(path_type=Path), default=KEPT, help="Where the survivors are.")
def main(functions: Sequence[str], seconds: float, days: int, first: int, file: Path) -> None:
    """Hunt for all, or for those in some functions."""
    survivors = {place: reason for place, reason in kept(file).items() if not functions or place.function in functions}
    mutants, verdicts = made_again(survivors), Counter[str]()

    def check(place: Place, reason: str) -> None:
        found = Hunt("", "", 0, 0.0)
        if place in mutants:
            found = apart(partial(hunt, mutants[place], seconds, days, first), MOST_SECONDS)
        verdict = verdict_on(found, reason) if place in mutants else "gone"
        verdicts[verdict] += 1
        spent = f"{found.schedules:6,} schedules {found.seconds:6.1f} CPU-s"
        told = f"by {found.by}: {found.what}" if found.by else reason
        print(
            f"{verdict:9} {spent}  {place.module} {place.function}: {told}", *place.difference, sep="\n    ", flush=True
        )

    done = run_mutants(map(check, survivors, survivors.values()), len(survivors))
    print(f"survivors: {len(survivors)}: {', '.join(f'{n} {word}' for word, n in verdicts.items())}")
    sys.exit(exit_status(len(done), len(survivors), passed=verdicts.keys() <= {"found", "explained"}))


def verdict_on(found: Hunt, reason: str) -> str:
    """found, explained, open: neither of them, or refuted: both."""
    if found.by:
        return "refuted" if reason else "found"
    return "explained" if reason else "open"


if __name__ == "__main__":
    main()
