"""Explore the node lock for two clients, three masters and a slave, and show that each mechanism is needed."""

# The model and its mechanisms are in ``hammer2_models.store.locking_model``. ``found.never`` lists the actions and
# witnesses that the search did not reach. There must be none, or the invariants might hold vacuously.

import sys
from typing import Final

import click

from hammer2_models.store.locking_model import DESCRIPTIONS, MECHANISMS, Setup, State, locking_model
from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer.report import traces
from hammer2_proofs.engines.explorer.search import search
from hammer2_proofs.support.status import ExitStatus

MASTERS, SLAVES = 3, 1
_MEMORY_BYTES: Final = 1 << 30


def model_without(mechanism: str = "", masters: int = MASTERS, slaves: int = SLAVES) -> Model[Setup, State]:
    """Return the model with all mechanisms but one."""
    return locking_model(Setup(masters, *(name != mechanism for name in MECHANISMS)), slaves)


@click.command(help=__doc__)
def main() -> None:
    """Exit with status 1 if an invariant fails, or a mechanism is not needed."""
    found = search(model_without(), symmetry=True, memory=_MEMORY_BYTES)
    for invariant, trace in traces(found).items():
        print(*(step.told for step in trace.steps), f"locking: violated: {invariant}", sep="\n")
        sys.exit(ExitStatus.DIFFER)
    if not found.complete or found.never:
        print(f"locking: {found.stopped or 'never reached: ' + ', '.join(found.never)}")
        sys.exit(ExitStatus.DIFFER if found.complete else ExitStatus.UNDECIDED)
    for mechanism in MECHANISMS:
        broken = traces(search(model_without(mechanism), symmetry=True, memory=_MEMORY_BYTES))
        if not broken:
            print(f"locking: no invariant fails without this mechanism: {DESCRIPTIONS[mechanism]}")
            sys.exit(ExitStatus.DIFFER)
        invariant, trace = next(iter(broken.items()))
        print(f"without {mechanism}, this fails: {invariant}\n    {', '.join(step.told for step in trace.steps)}")
    print(
        f"locking: 2 clients, {MASTERS} masters and {SLAVES} slave are safe in all {found.states:,} states, "
        f"with any number of restarts and expired leases; each of {len(MECHANISMS)} mechanisms is needed"
    )


if __name__ == "__main__":
    main()
