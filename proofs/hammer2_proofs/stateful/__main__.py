"""Check the shipped stack with every short sequence of rules, with random longer ones, and with injected bugs."""

import sys
import time
from collections.abc import Iterable, Iterator
from itertools import chain

import click

from hammer2_proofs.stateful.injected_bugs import BUGS, exposes, search, store, stored
from hammer2_proofs.stateful.programs import RESYNC_WITHOUT_SPACE, SMALL, Program, exhaustive, mixed
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus


def _all_pass(programs: Iterable[Program], total: int | None) -> bool:
    with progress_display("programs", total) as update:
        for program in programs:
            if program.failure() is not None:
                shortest = program.shrunk()
                print(f"Reproduce with:\n{shortest}\n\nstateful: {shortest.failure()!r}")
                return False
            update(1)
    return True


def _finds_all_bugs(*, renews: bool) -> bool:
    """Replay each bug's stored program. If it no longer exposes the bug, search for another."""
    exposures = stored()
    with progress_display("injected bugs", len(BUGS)) as update:
        for bug in BUGS:
            if bug not in exposures or not exposes(exposures[bug].program, bug):
                if (found := search(bug)) is None:
                    print(f"stateful: the random programs miss the injected bug: {bug}")
                    return False
                exposures[bug] = found
                if renews:
                    store(exposures)
            generator, seed, program = exposures[bug]
            print(
                f"found by {generator}({seed}), and shrunk to {len(program.steps)} steps: {bug}",
                flush=True,
            )
            update(1)
    return True


@click.command(help=__doc__)
@click.option("--depth", type=click.IntRange(0, 4), default=2, show_default=True, help="Of the exhaustive search.")
@click.option("--runs", type=click.IntRange(0, 10**6), default=30, show_default=True, help="Random programs.")
@click.option("--seconds", type=click.IntRange(0), default=0, help="CPU time for more random programs after those.")
@click.option("--bugs", is_flag=True, help="Also require that random programs find each injected bug.")
@click.option("--write", is_flag=True, help="With --bugs, store the programs that had to be searched for.")
@seed_option(0)
def main(depth: int, runs: int, bugs: bool, seed: int, write: bool = False, seconds: int = 0) -> None:
    """Exit with status 1 if a program fails or a bug is missed."""
    short = [*exhaustive(depth)]
    fixed = [*short, RESYNC_WITHOUT_SPACE, *map(mixed, range(seed, seed + runs))]

    def more() -> Iterator[Program]:
        nonlocal runs
        until = time.process_time() + seconds
        while time.process_time() < until:
            yield mixed(seed + runs)
            runs += 1

    try:
        passes = _all_pass(chain(fixed, more()), None if seconds else len(fixed))
        if not passes or (bugs and not _finds_all_bugs(renews=write)):
            sys.exit(ExitStatus.DIFFER)
    except KeyboardInterrupt:
        print("stateful: interrupted")
        sys.exit(ExitStatus.UNDECIDED)
    print(
        f"stateful: the store passes all {len(short)} sequences of up to {depth} of {len(SMALL)} steps on 3 local "
        f"masters, and {runs} random programs on up to 5 local or served nodes and 3 clients (seed {seed})"
        + f"; all {len(BUGS)} injected bugs are found"
        * bugs
    )


if __name__ == "__main__":
    main()
