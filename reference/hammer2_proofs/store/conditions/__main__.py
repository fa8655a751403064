"""Try every call in each combination of conditions of three masters, and follow the advice in the errors.

A STATE is a name that a failure has printed. Without any, all states with one kind of damage are tried.
"""

import shlex
import sys
from collections import Counter
from collections.abc import Iterator
from multiprocessing import get_context
from random import Random
from typing import Final

import click

from hammer2_proofs.store.conditions.states import State, all_states, mixed_states, parse
from hammer2_proofs.store.conditions.steps import Breach
from hammer2_proofs.store.conditions.trial import Failure, failures_in
from hammer2_proofs.support.options import seed_option, worker_count
from hammer2_proofs.support.status import ExitStatus

_STATES_PER_PROGRESS_LINE: Final = 100


def _results(states: list[State], jobs: int) -> Iterator[list[Failure]]:
    if jobs == 1:
        yield from map(failures_in, states)
    else:
        with get_context("fork").Pool(jobs) as pool:
            yield from pool.imap(failures_in, states)


def _failed_states(states: list[State], jobs: int) -> dict[State, list[Failure]]:
    failed = {}
    for done, (state, failures) in enumerate(zip(states, _results(states, jobs), strict=True), 1):
        if failures:
            failed[state] = failures
            one_of_each_kind = {failure.breach: failure for failure in reversed(failures)}.values()
            print(state, *(failures if len(states) == 1 else one_of_each_kind), sep="\n", flush=True)
        if done % _STATES_PER_PROGRESS_LINE == 0:
            print(f"{done} of {len(states)} states, {len(failed)} failed", file=sys.stderr)
    return failed


def _report(failed: dict[State, list[Failure]], total: int) -> None:
    kinds = Counter(breach for failures in failed.values() for breach in {failure.breach for failure in failures})
    counts = ", ".join(f"{breach.value} in {kinds[breach]}" for breach in Breach if kinds[breach])
    print(f"conditions: the store fails in {len(failed)} of {total} states: {counts}")
    print("Reproduce with:", shlex.join([sys.executable, "-m", __package__, str(next(iter(failed)))]))


@click.command(help=__doc__)
@click.argument("named", metavar="[STATE]...", nargs=-1, type=parse)
@click.option("--mixed", is_flag=True, help="Take the states in which nodes have different kinds of damage instead.")
@click.option("--sample", type=click.IntRange(1), help="Number of states to draw.  [default: all]")
@click.option("--jobs", type=worker_count, default="1", metavar="N", help="Processes, or auto.  [default: 1]")
@seed_option(0)
def main(named: tuple[State, ...], mixed: bool, sample: int | None, jobs: int, seed: int) -> None:
    """Exit with status 1 if the store fails in a state."""
    states = [*named] or (mixed_states() if mixed else all_states())
    scope = f"all {len(states)} states"
    if sample is not None and sample < len(states):
        scope = f"{sample} of {len(states)} states (seed {seed})"
        states = Random(seed).sample(states, sample)  # noqa: S311 - reproducible, not secret
    try:
        failed = _failed_states(states, jobs)
    except KeyboardInterrupt:
        print("conditions: interrupted")
        sys.exit(ExitStatus.UNDECIDED)
    if failed:
        _report(failed, len(states))
        sys.exit(ExitStatus.DIFFER)
    damage = " with mixed damage" if mixed else ""
    print(f"conditions: no wrong answer, loss or dead end in {scope} of 3 masters{damage}")


if __name__ == "__main__":
    main()
