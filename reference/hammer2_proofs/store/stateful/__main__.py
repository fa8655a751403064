"""Check the shipped stack with every short sequence of rules, with random longer ones, and with injected bugs."""

# The "shipped stack" is the whole store, on simulated disks, threads and links. A *rule* is one step of the state
# machine, such as a put or a fault, and a *program* a sequence of rules with their arguments.

import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Final

import click

from hammer2_proofs.store.stateful.injected_bugs import SIMULATED, is_still_exposed, stored
from hammer2_proofs.store.stateful.programs import (
    REBUILD_WITHOUT_SPACE,
    RESYNC_WITHOUT_SPACE,
    SMALL,
    Program,
    drawn,
    exhaustive,
)
from hammer2_proofs.store.stateful.races import RACES
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.paths import INSTALLED, ROOT
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted

MAX_LOST_SHARE: Final = 0.2
"""Changes of schedules may cost this share of the stored programs their bug. More points to a broken checker."""


def _all_pass(programs: Iterable[Program], total: int | None) -> bool:
    with progress_display("programs", total) as update:
        for program in programs:
            if program.failure() is not None:
                shortest = program.shrunk()
                print(f"Reproduce with:\n{shortest}\n\nstateful: {shortest.failure()!r}")
                return False
            update(1)
    return True


def _exposed_bugs() -> int:
    """Replay each bug's stored program, and return how many still expose their bug. This never searches."""
    exposures = stored()
    exposed = 0
    with progress_display("injected bugs", len(SIMULATED)) as update:
        for bug in SIMULATED:
            if bug in exposures and is_still_exposed(bug, exposures[bug].program):
                exposed += 1
                print(f"found again in {counted(len(exposures[bug].program.steps), 'step')}: {bug}", flush=True)
            else:
                print(f"its stored program no longer exposes it; run tools/find_injected_bugs.py: {bug}", flush=True)
            update(1)
    return exposed


def _renew_stored_programs() -> None:
    if INSTALLED:
        raise click.UsageError("--write changes the project's files; use a checkout")
    if status := subprocess.call([sys.executable, ROOT / "tools" / "find_injected_bugs.py"]):  # noqa: S603 - our script
        sys.exit(status)


@click.command(help=__doc__)
@click.option(
    "--depth",
    type=click.IntRange(0, 4),
    default=2,
    show_default=True,
    help="Of the exhaustive search. 0 also leaves out the races.",
)
@click.option("--runs", type=click.IntRange(0, 10**6), default=30, show_default=True, help="Random programs.")
@click.option("--seconds", type=click.IntRange(0), default=0, help="CPU time for more random programs after those.")
@click.option("--bugs", is_flag=True, help="Also replay the program that has exposed each injected bug.")
@click.option("--write", is_flag=True, help="With --bugs, first run tools/find_injected_bugs.py in a checkout.")
@seed_option(0)
def main(depth: int, runs: int, bugs: bool, seed: int, write: bool = False, seconds: int = 0) -> None:
    """Exit with status 1 if a program fails, or if many bugs are missed."""
    if bugs and write:
        _renew_stored_programs()
    short = [*exhaustive(depth)]
    races = [*chain.from_iterable(RACES.values())] if depth else []
    fixed = [*short, *races, RESYNC_WITHOUT_SPACE, REBUILD_WITHOUT_SPACE, *map(drawn, range(seed, seed + runs))]

    def more() -> Iterator[Program]:
        nonlocal runs
        until = time.process_time() + seconds
        while time.process_time() < until:
            yield drawn(seed + runs)
            runs += 1

    try:
        if not _all_pass(chain(fixed, more()), None if seconds else len(fixed)):
            sys.exit(ExitStatus.DIFFER)
        exposed = _exposed_bugs() if bugs else None
    except KeyboardInterrupt:
        print("stateful: interrupted")
        sys.exit(ExitStatus.UNDECIDED)
    except ValueError as error:
        print(f"stateful: {error}")
        sys.exit(ExitStatus.BAD_INPUT)
    replayed = "" if exposed is None else f"; stored programs expose {exposed} of {len(SIMULATED)} injected bugs"
    print(
        f"stateful: the store passes all {len(short)} sequences of up to {depth} of {len(SMALL)} steps on 3 local "
        f"masters, {len(races)} races of a write with a fault, and {runs} random programs on up to 5 local or served "
        f"nodes and 3 clients (seed {seed}){replayed}"
    )
    if exposed is not None and exposed < (1 - MAX_LOST_SHARE) * len(SIMULATED):
        sys.exit(ExitStatus.DIFFER)


if __name__ == "__main__":
    main()
