"""Proof that checking a property for 8 slots and for none covers all sizes.

Appending an absent slot changes neither a property's value nor whether it raises, for any verdicts. That it does not
change the decision follows from ``equivalence`` and ``symmetry``.
"""

from collections.abc import Iterator
from typing import cast

from hammer2_proofs.quorum.inputs import any_configuration, any_verdict
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import Obligation, Wanted, anything
from hammer2_proofs.smt.values import Optional, Truth, Value, conjunction, disjunction, equal
from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote.configuration import ABSENT, Configuration, Verdict
from hammer2_spec.vote.properties import (
    PROPERTIES,
    AnyProperty,
    PairProperty,
    Property,
    the_order_of_slots_decides_only_between_equals,
)


def obligations(wanted: Wanted = anything) -> Iterator[Obligation]:
    """Yield the wanted obligations for every property and every size below 8."""
    for prop in PROPERTIES:
        if prop.holds is the_order_of_slots_decides_only_between_equals:
            continue  # ``symmetry`` proves it for any number of slots
        for count in range(1, MAXCLUSTER):
            name = f"{prop.name}: {counted(count, 'slot')} and an absent one"
            if wanted(name):
                yield Obligation(name, *_question(prop, count), lemma="that the absent slot makes no difference")


def _question(prop: AnyProperty, count: int) -> tuple[tuple[Truth, ...], Truth]:
    lifter = Lifter()
    inputs = any_configuration(count)
    verdicts = any_verdict("one_"), any_verdict("other_")
    known = (*inputs.domain, *(_within(verdict, count) for verdict in verdicts))
    if isinstance(prop, Property):
        return known, _same_truth_value(lifter, prop, [inputs.configuration], verdicts[:1])
    other = any_configuration(count, "other_").configuration
    goals: list[Truth] = []
    for case in prop.cases:
        if case < count:
            second, is_defined = lifter.lift_partial(prop.second, inputs.configuration, verdicts[0], other, case)
            wider = lifter.lift_partial(prop.second, wide(inputs.configuration), verdicts[0], wide(other), case)
            goals += [
                equal((cast("Value", wide(second)), is_defined), wider),
                _same_truth_value(lifter, prop, [inputs.configuration, second], verdicts),
            ]
    return known, conjunction(*goals)


def wide(configuration: Configuration) -> Configuration:
    """Append an absent slot to a configuration."""
    return configuration._replace(slots=(*configuration.slots, ABSENT))


def _within(verdict: Verdict, count: int) -> Truth:
    """State that the focus is none, foreign, or one of ``count`` slots."""
    focus = cast("Optional", verdict.focus)
    return disjunction(focus.none, focus.value < count)  # type: ignore[operator]  # a number


def _same_truth_value(
    lifter: Lifter,
    prop: Property | PairProperty,
    configurations: list[Configuration],
    verdicts: tuple[Verdict, ...],
) -> Truth:
    pairs = list(zip(configurations, verdicts, strict=True))
    narrow = [part for pair in pairs for part in pair]
    wider = [part for configuration, verdict in pairs for part in (wide(configuration), verdict)]
    return conjunction(
        *(
            equal(lifter.lift_partial(predicate, *narrow), lifter.lift_partial(predicate, *wider))
            for predicate in (prop.given, prop.holds)
        )
    )
