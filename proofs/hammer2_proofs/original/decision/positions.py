"""Carry a property from one slot to the next by the symmetry of slots, so that one proof serves for eight.

Some properties have a case for each slot, such as the slot in which a member is added. Case k follows from case k - 1
if exchanging these two slots is irrelevant both to the decision and to the property's own statement. Neither is
assumed. z3 must prove both under the semantics at hand, or else the case gets a proof of its own.
"""

from functools import cache
from typing import Any

from hammer2_proofs.engines.smt.lift import Lifter
from hammer2_proofs.engines.smt.obligations import Obligation, Status, discharge
from hammer2_proofs.engines.smt.values import conjunction, equal
from hammer2_proofs.original.decision import symmetry
from hammer2_proofs.original.decision.counting import implies
from hammer2_proofs.original.decision.inputs import any_configuration, any_verdict
from hammer2_spec.original.decision.properties import AnyProperty, PairProperty, with_neighbours_exchanged
from hammer2_spec.original.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER


def follows_from_the_previous_case(prop: AnyProperty, semantics: Semantics, case: int) -> bool:
    """Return whether z3 proves that a case holds for 8 slots if the one before it does."""
    if not isinstance(prop, PairProperty) or case - 1 not in prop.cases:
        return False
    return _is_symmetric(semantics) and discharge(_exchange(prop, case)).status is Status.PROVED


@cache
def _is_symmetric(semantics: Semantics) -> bool:
    try:
        return all(discharge(obligation).status is Status.PROVED for obligation in symmetry.obligations(semantics))
    except symmetry.NotAFold:
        return False


def _exchange(prop: PairProperty, case: int) -> Obligation:
    """State that exchanging two slots turns any counterexample to a case into one to the case before it."""
    lifter = Lifter()
    lift: Any = lifter.lift
    first, domain = any_configuration(MAXCLUSTER)
    other, other_domain = any_configuration(MAXCLUSTER, "other_")
    verdict, then = any_verdict("verdict_"), any_verdict("then_")
    second = lift(prop.second, first, verdict, other, case)

    moved_first, moved_other, moved_second = (
        lift(with_neighbours_exchanged, configuration, verdict, other, case - 1)
        for configuration in (first, other, second)
    )
    # By the symmetry, only the focus of a verdict can change.
    moved_verdict = verdict._replace(focus=any_verdict("moved_verdict_").focus)
    moved_then = then._replace(focus=any_verdict("moved_then_").focus)

    here = first, verdict, second, then
    there = moved_first, moved_verdict, moved_second, moved_then
    goals = [
        equal(moved_second, lift(prop.second, moved_first, moved_verdict, moved_other, case - 1)),
        implies(lift(prop.given, *here), lift(prop.given, *there)),
        implies(lift(prop.holds, *there), lift(prop.holds, *here)),
    ]
    return Obligation(
        f"{prop.name}: case {case} is like case {case - 1}",
        (*domain, *other_domain),
        conjunction(*goals, lifter.defined),
    )
