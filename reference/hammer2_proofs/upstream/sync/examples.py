"""Find the smallest run that shows a finding.

Several defects of resynchronization can violate the same property, so a violation alone does not show a particular one.
A finding's repair is *necessary* for a case if the property fails with the other repairs until this one is added. It is
*sufficient* if it fixes the case without them. The search explores growing bounds, ranks the violations by these two
tests, and shrinks the best.
"""

from functools import cache, partial
from itertools import product
from typing import Final

from hammer2_models.upstream.sync.assumptions import occurs_in_the_kernel
from hammer2_models.upstream.sync.findings import THREE_PATCHES, Finding
from hammer2_models.upstream.sync.properties import the_thread_never_panics
from hammer2_models.upstream.sync.repairs import NAMES, Repairs, applying
from hammer2_models.upstream.sync.runs import Case
from hammer2_proofs.upstream.sync.evaluation import at_once, history_of, violated, violates
from hammer2_proofs.upstream.sync.exploration import BOUNDS, DEEP_BOUNDS, MOUNTED, SMALL_BOUNDS, runs
from hammer2_proofs.upstream.sync.shrinking import oddities, shrink, size
from hammer2_proofs.upstream.sync.worlds import SMALL_FILES, Bounds

STAGES: Final = (
    (*SMALL_BOUNDS, Bounds(3, 1, SMALL_FILES[:1], 0, 1)),
    BOUNDS,
    [bounds for bounds in DEEP_BOUNDS if bounds.disturbances > 1],
)
"""The search stops after the first of these that has a result."""
BLANKET_REPAIRS: Final = ("avoid_panics", "hold_writes")
"""Each hides the effects of several defects."""
RANKED: Final = 200
"""Only this many of the smallest candidates are ranked, because each ranking takes several runs."""


def others(finding: Finding) -> set[str]:
    """Name the other repairs, except those that would hide a finding."""
    return {*NAMES} - {finding.repair, *finding.also_cured_by, *BLANKET_REPAIRS}


def evidence(case: Case, finding: Finding, name: str) -> tuple[bool, bool]:
    """Test whether a repair fixes the violation of a property when the others do not, and whether it does alone."""
    if not occurs_in_the_kernel(case) or not violates(name, applying(finding.shown_with), case):
        return False, False

    def is_fixed(applied: set[str]) -> bool:
        return name not in violated(case, applying({*applied, finding.repair}))

    rest = others(finding)
    return name in violated(case, applying(rest)) and is_fixed(rest), is_fixed({*finding.shown_with})


@cache
def _violations(bounds: Bounds, repairs: Repairs) -> tuple[int, list[tuple[Case, set[str]]]]:
    """Return the number of runs, and those that violate a property."""
    every = [*runs(bounds, repairs)]
    return len(every), [(case, names) for case, names in every if names]


def smallest(finding: Finding, name: str) -> tuple[Case, int] | None:
    """Return the simplest everyday case that shows a finding best, and the number of runs that were searched.

    At best the repair is necessary and sufficient, and the thread does not notice anything.
    """
    shown, needed = applying(finding.shown_with), applying(others(finding))

    def rank(case: Case) -> tuple[bool, bool, bool]:
        necessary, sufficient = evidence(case, finding, name)
        return necessary, sufficient, (necessary or sufficient) and history_of(case, shown).outcome.end == "done"

    def simplicity(case: Case) -> tuple[int, ...]:
        return *size(case)[:3], len(history_of(case, shown).outcome.log)

    def shrunk(case: Case) -> Case:
        most_oddities = oddities(case)
        least_rank = rank(case)
        return shrink(case, lambda smaller: oddities(smaller) <= most_oddities and rank(smaller) >= least_rank)

    searched = 0
    for repairs, stage in (*product((needed, shown), STAGES[:-1]), (needed, STAGES[-1])):
        found: list[Case] = []
        for bounds in stage:
            count, every = _violations(bounds, repairs)
            searched += count
            # A schedule that was found with some repairs may miss the defect upstream, so also try the simplest.
            found += [variant for case, names in every if name in names for variant in (at_once(case), case)]
        candidates = sorted(sorted(dict.fromkeys(found), key=size)[:RANKED], key=simplicity)
        if candidates and any(rank(best := max(candidates, key=rank))):
            return shrunk(best), searched
    return None


def crash_after_the_patches() -> tuple[Case, int] | None:
    """Return a smallest case that still crashes after step 3 (S19), and the number of runs that were searched."""
    name = the_thread_never_panics.__name__
    for searched, (case, names) in enumerate(runs(MOUNTED, THREE_PATCHES), 1):
        if name in names:
            return shrink(case, partial(violates, name, THREE_PATCHES)), searched
    return None
