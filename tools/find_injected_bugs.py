"""Run `fuzz --machine cluster` with each injected bug of the simulation, and store the program that exposes it.

By default it searches only for the bugs that their stored program no longer exposes. The exit status is 1 if one is
not found in its time.
"""

import os

if __name__ == "__main__":
    os.environ["ICONTRACT_SLOW"] = "1"  # as in fuzz; the decorators read it when they are first imported

import logging
import math
import sys
import time
from collections.abc import Sequence
from functools import partial
from itertools import count

import click

from hammer2_oracle.selfcheck.fuzz.cluster_player import program_of
from hammer2_oracle.selfcheck.fuzz.examples import example_in
from hammer2_oracle.selfcheck.fuzz.machines import Turn
from hammer2_oracle.selfcheck.fuzz.schedule import TURN_SECONDS
from hammer2_proofs.store.stateful.injected_bugs import (
    SIMULATED,
    Exposure,
    exposes,
    injected,
    is_still_exposed,
    store,
    stored,
)
from hammer2_proofs.support.isolation import in_subprocess
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.status import ExitStatus


def search(bug: str, seed: int, cpu_seconds: int) -> Exposure | None:
    """Run the rounds of a campaign with a bug until one fails, and shrink its program."""
    began = time.process_time()
    with injected(bug):
        for number in count(seed):
            if (left := cpu_seconds - (time.process_time() - began)) <= 0:
                return None
            turn = Turn("cluster", number)
            turn.generate(min(left, TURN_SECONDS))
            spent = math.ceil(time.process_time() - began)
            turn.shrink()
            if turn.failed is None:
                continue
            if turn.failed.token:
                return Exposure(seed, spent, program_of(example_in(turn.failed.token).steps))
            click.echo(f"seed {number} fails, but no program repeats that: {bug}\n{turn.failed.report}", err=True)
    return None


@click.command(help=__doc__)
@click.argument("bugs", metavar="[BUG]...", nargs=-1, type=click.Choice(SIMULATED))
@click.option("--seconds", type=click.IntRange(1), default=300, show_default=True, help="CPU time for each bug.")
@click.option("--all", "searches_all", is_flag=True, help="Also search for those that a stored program exposes.")
@seed_option(1)
def main(bugs: Sequence[str], seconds: int, searches_all: bool, seed: int) -> None:
    """Search for the named bugs, or for all."""
    logging.disable()
    missed = 0
    for bug in bugs or SIMULATED:
        known = stored().get(bug)
        if known and not searches_all and is_still_exposed(bug, known.program):
            continue
        found = in_subprocess(partial(search, bug, seed, seconds))
        if found is None:
            print(f"not found in {seconds} CPU-seconds: {bug}", flush=True)
        elif not exposes(found.program, bug):
            print(f"injected bugs: the store fails without one\nReproduce with:\n{found.program}")
            sys.exit(ExitStatus.DIFFER)
        else:
            print(f"found in {found.cpu_seconds} CPU-seconds, with {len(found.program.steps)} steps: {bug}", flush=True)
            store(stored() | {bug: found})
            continue
        missed += 1
    total = len(bugs or SIMULATED)
    print(f"injected bugs: fuzz finds {total - missed} of {total} in the simulated store (seed {seed})")
    sys.exit(ExitStatus.DIFFER if missed else ExitStatus.AGREE)


if __name__ == "__main__":
    main()
