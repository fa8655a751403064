"""Check that, in the reference, each of the three patches makes nothing worse, and that every further step does.

A step makes an input worse if a property fails that held before, with the same schedule and the same events. A panic
counts as a failure of every property: it is the worst result, and the run has no later behaviour to compare with.

The subject is upstream's resynchronization thread. A *step* is a group of repairs that are applied together, and
``GROUPS`` has the three patches as one step each. A ``Case`` is one input: a cluster, a schedule and events. The
*property table* says that a property fails upstream only if a finding names it, and that none fails with all repairs.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from hammer2_models.upstream.sync.assumptions import assumed
from hammer2_models.upstream.sync.findings import GROUPS, GUARANTEED, PATCHES, findings_of, repairs_of
from hammer2_models.upstream.sync.properties import BY_NAME, the_thread_never_panics
from hammer2_models.upstream.sync.repairs import REPAIRED, UPSTREAM
from hammer2_models.upstream.sync.runs import Case
from hammer2_proofs.common.safe_repairs import Checker, Group, NoSafePlan, Planner, Switches
from hammer2_proofs.upstream.sync.evaluation import both_histories, violated, violated_in
from hammer2_proofs.upstream.sync.exploration import runs
from hammer2_proofs.upstream.sync.worlds import Bounds


def _counted(failing: set[str]) -> set[str]:
    return {*BY_NAME} if the_thread_never_panics.__name__ in failing else failing


def harm(case: Case, switches: Switches) -> set[str]:
    """Name the properties that count as violated."""
    return _counted(violated(case, repairs_of(switches)))


def problems_with(case: Case) -> Iterator[str]:
    """Yield whatever a case contradicts: a step, or the property table.

    The steps are checked on every case, and the table on those that meet the assumptions.
    """
    histories = both_histories(case, UPSTREAM)
    failing = violated_in(*histories)
    if assumed(histories[0]):
        yield from (f"{name} fails upstream, and has no finding" for name in sorted(failing) if not findings_of(name))
    applied: list[str] = []
    for group in GROUPS:
        applied += group
        if (changed := both_histories(case, repairs_of(applied))) != histories:
            before = _counted(failing)
            histories = changed
            failing = violated_in(*changed)
            yield from (f"{' + '.join(group)} breaks {name}" for name in sorted(failing - before))
    guaranteed = {*GUARANTEED}
    if case.halfway and case.refuse:
        guaranteed.remove(the_thread_never_panics.__name__)  # S19's crash remains
    yield from (f"{name} fails after the three patches" for name in sorted(guaranteed & failing))
    histories = both_histories(case, REPAIRED)
    if assumed(histories[0]):
        yield from (f"{name} fails with all repairs" for name in sorted(violated_in(*histories)))


def planner(all_bounds: Sequence[Bounds], samples: Sequence[Case] = ()) -> Planner[Case]:
    """Return a planner whose inputs are the runs within some bounds, and some more cases."""

    def suspects(_before: Switches, after: Switches) -> Iterator[Case]:
        yield from samples
        for bounds in all_bounds:
            yield from (case for case, names in runs(bounds, repairs_of(after)) if names)

    return Planner(Checker(harm, suspects))


def further_step(plans: Planner[Case]) -> Group | None:
    """Find a group of the remaining patches that makes no input worse after the first three."""
    applied = frozenset(repair for group in GROUPS for repair in group)
    with suppress(NoSafePlan):
        return plans.smallest(applied, [patch for patch in PATCHES if patch not in applied])
    return None
