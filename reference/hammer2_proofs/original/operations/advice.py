"""Check the order of the 2015 repairs against the properties of resolve and the rules of the operations."""

# A repair can do harm without certain others, so ``GROUPS`` lists them in groups, to be applied in order. A group is
# *unsafe* if a property then fails on an input where it held before. z3 checks that for resolve. For the operations,
# each test program runs on each small initial cluster, a *world*.

import sys
from collections.abc import Iterator, Sequence
from functools import cache

import click

from hammer2_proofs.common.safe_repairs import Checker, Group, Planner, Switches
from hammer2_proofs.original.decision import advice as of_resolve
from hammer2_proofs.original.decision.matrix import with_repairs
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import cases
from hammer2_proofs.smt.regressions import Undecided
from hammer2_proofs.support.status import ExitStatus
from hammer2_spec.semantics import RESOLVE_REPAIRS, describe
from hammer2_spec.vote.advice import GROUPS, RESOLVE_GROUPS


def broken_runs(groups: Sequence[Group]) -> Iterator[str]:
    """Yield each group after which a fault-free run of the operations fails that passed before."""
    every = cases(PROGRAMS, WORLDS)

    @cache
    def violated(index: int, switches: Switches) -> set[str]:
        # The third result of a run is its violation.
        return set() if every[index].run(with_repairs(switches))[2] is None else {"the rules of the operations"}

    def show(index: int, switches: Switches) -> str:
        return f"{every[index].program_name} on {every[index].world_name}, {describe(with_repairs(switches))}"

    # The planner's inputs are the indices of the cases. Every case is tried before and after each group.
    return Planner(Checker(violated, lambda _before, _after: range(len(every)))).unsafe(groups, show)


@click.command(help=__doc__)
@click.option("--slots", type=click.IntRange(0, 8), default=5, show_default=True, help="The largest cluster for z3.")
def main(slots: int) -> None:
    """Print the unsafe groups, or a summary."""
    try:
        wrong = [*of_resolve.planner(slots).problems(RESOLVE_GROUPS, RESOLVE_REPAIRS, of_resolve.command)]
        wrong += broken_runs(GROUPS)
    except (KeyboardInterrupt, Undecided) as reason:
        click.echo(f"undecided: {str(reason) or 'interrupted'}")
        sys.exit(ExitStatus.UNDECIDED)
    if wrong:
        click.echo("\n".join([f"Reproduce with: {sys.executable} -m {__spec__.name} --slots {slots}", *wrong]))
        sys.exit(ExitStatus.DIFFER)
    calls = f"call of resolve with 0 to {slots} slots, no pair of calls with 0 to {of_resolve.pair_slots(slots)}"
    runs = len(PROGRAMS) * len(WORLDS)
    click.echo(f"{len(GROUPS)} groups of repairs break no {calls}, and none of {runs:,} runs of the operations")


if __name__ == "__main__":
    main()
