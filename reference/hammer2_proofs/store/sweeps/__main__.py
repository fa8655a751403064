"""Let each disk access of some short programs of the store fail once, twice and for good, and flip it."""

import logging
import sys
from random import Random

import click

from hammer2_proofs.common.pieces import NotPassed, results_of
from hammer2_proofs.original.interleavings.cluster.striking import Strike
from hammer2_proofs.original.interleavings.cluster.sweeps import programs as of_the_reference
from hammer2_proofs.original.interleavings.cluster.sweeps.sweep import Sweep, sweeps_of
from hammer2_proofs.store.sweeps import programs
from hammer2_proofs.support.options import DEFAULT_SEED, seed_option
from hammer2_proofs.support.status import ExitStatus


def _check(sweep: Sweep) -> None:
    if failure := sweep.failure():
        raise NotPassed(failure.report(str(sweep)))
    print(sweep, flush=True)


@click.command(help=__doc__)
@click.option(
    "--sample",
    type=click.IntRange(1),
    help="Draw so many sweeps instead, from all programs of the store and the reference, in all their first states.",
)
@seed_option(DEFAULT_SEED)
def main(sample: int | None, seed: int) -> None:
    """Exit with status 1 at the first run that fails."""
    logging.disable(logging.WARNING)  # the store reports each fault
    sweeps = sweeps_of(programs.STANDARD)
    scope = f"{len(programs.STANDARD)} programs"
    if sample is not None:
        every = sweeps_of([*programs.all_programs(), *of_the_reference.all_programs()], [*Strike])
        sweeps = Random(seed).sample(every, min(sample, len(every)))  # noqa: S311 - reproducible, not secret
        scope = f"{len(sweeps)} of {len(every)} sweeps (seed {seed})"
    try:
        [*results_of(_check, sweeps)]
    except NotPassed as failure:
        print(failure)
        sys.exit(failure.status)
    except KeyboardInterrupt:
        print("sweeps: interrupted")
        sys.exit(ExitStatus.UNDECIDED)
    print(f"no failed access loses or revives data, or stops the healing, in {scope}")


if __name__ == "__main__":
    main()
