"""Find the smallest run that shows a finding."""

from itertools import product
from typing import Final

from hammer2_proofs.sync.evaluation import at_once, history_of, violated, violates
from hammer2_proofs.sync.exploration import BOUNDS, SMALL_BOUNDS, runs
from hammer2_proofs.sync.shrinking import shrink, size
from hammer2_spec.sync.findings import Finding
from hammer2_spec.sync.repairs import NAMES, Repairs, applying
from hammer2_spec.sync.runs import Case

STAGES: Final = (
    SMALL_BOUNDS,
    [it for it in BOUNDS if it.disturbances < 2],
    [it for it in BOUNDS if it.disturbances > 1],
)
"""The search stops after the first of these that has a result."""
RANKED: Final = 200


def without(repair: str) -> Repairs:
    """Apply all repairs but one."""
    return applying({*NAMES} - {repair})


def evidence(case: Case, finding: Finding, name: str) -> tuple[bool, bool]:
    """Test whether a repair is necessary, and whether it is sufficient, to fix the violation of a property."""
    if not violates(name, applying(finding.shown_with), case):
        return False, False
    alone = applying({*finding.shown_with, finding.repair})
    return name in violated(case, without(finding.repair)), name not in violated(case, alone)


def smallest(finding: Finding, name: str) -> tuple[Case, int] | None:
    """Return the smallest case that shows a finding best, and the number of runs that were searched.

    At best the repair is necessary and sufficient, and the thread does not notice anything.
    """
    shown, needed = applying(finding.shown_with), without(finding.repair)

    def rank(case: Case) -> tuple[bool, bool, bool]:
        necessary, sufficient = evidence(case, finding, name)
        return necessary, sufficient, (necessary or sufficient) and history_of(case, shown).outcome.end == "done"

    searched = 0
    for repairs, stage in (*product((needed, shown), STAGES[:-1]), (needed, STAGES[-1])):
        found: list[Case] = []
        for bounds in stage:
            every = [*runs(bounds, repairs)]
            searched += len(every)
            # A schedule that was found with some repairs may miss the defect upstream, so also try the simplest.
            found += [it for case, names in every if name in names for it in (at_once(case), case)]
        if found and any(best := rank(case := max(sorted(dict.fromkeys(found), key=size)[:RANKED], key=rank))):
            return shrink(case, lambda it: rank(it) >= best), searched
    return None
