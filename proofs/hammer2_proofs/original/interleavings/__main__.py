"""Check lock, modify, unlock, fail, reconnect and resync in every order. This is a step of `make verify`."""

# The search merges runs whose states have equal summaries, and continues only one of them. That equal summaries have
# equal futures is not proved, so the deep plans check it with a ``lookahead``.

import sys
from typing import Final, NamedTuple

import click

from hammer2_proofs.original.interleavings import Bounds, search
from hammer2_proofs.support.status import ExitStatus


class Plan(NamedTuple):
    """The arguments of one search."""

    bounds: Bounds
    depth: int
    """The most steps in a run."""
    lookahead: int = 0

    def __str__(self) -> str:
        bounds = self.bounds
        inside = f" or during {'/'.join(bounds.phases)}" if bounds.phases else ""
        merging = "; exact" if self.lookahead == self.depth else "; every merge checked"
        return (
            f"{bounds.masters} masters, {bounds.clients} clients, writes: {bounds.writes}, "
            f"faults: {bounds.faults} between steps{inside}{merging if self.lookahead else ''}"
        )


STANDARD: Final = (Plan(Bounds(phases=("reply",)), depth=6),)
DEEP: Final = (
    Plan(Bounds(phases=()), depth=4, lookahead=4),
    Plan(Bounds(phases=()), depth=5, lookahead=1),
    Plan(Bounds(writes=2, faults=2, phases=()), depth=6),
)


def finds_the_originals_assertion() -> bool:
    """Search the original's semantics, which shows that the search can fail."""
    result = search(Bounds(faults=2, phases=()), "original", depth=4)
    print(f"the original, which must fail at L1274: {result}", flush=True)
    return "L1274" in result.error


def holds(plan: Plan) -> bool:
    """Run a search with all repairs, and print its result."""
    result = search(plan.bounds, depth=plan.depth, lookahead=plan.lookahead)
    if result.error:
        print(f"Reproduce with:\n{result.program}\n")
    print(f"{plan}: {result.error or result}", flush=True)
    return not result.error


@click.command(help=__doc__)
@click.option("--deep", is_flag=True, help="Run the larger searches, and the checks of the search itself, instead.")
def main(deep: bool) -> None:
    """Exit with status 1 at the first search that does not end as expected."""
    try:
        if deep and not finds_the_originals_assertion():
            sys.exit(ExitStatus.DIFFER)
        if not all(map(holds, DEEP if deep else STANDARD)):
            sys.exit(ExitStatus.DIFFER)
    except KeyboardInterrupt:
        print("interleavings: interrupted")
        sys.exit(ExitStatus.UNDECIDED)


if __name__ == "__main__":
    main()
