"""Proof that the properties determine the repaired decision.

Any two verdicts that satisfy all single-configuration properties are equal, up to the choice among equal members as the
focus. A missing or weak property would show up as two different verdicts.
"""

from collections.abc import Iterator, Sequence
from typing import Any, cast

from hammer2_proofs.quorum.counting import Counts, implies
from hammer2_proofs.quorum.inputs import any_configuration, any_verdict
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import Obligation, Read, Wanted, anything
from hammer2_proofs.smt.values import Optional, Truth, conjunction, disjunction, equal, negation
from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote import resolve as specification
from hammer2_spec.vote.configuration import Configuration, Outcome, Verdict
from hammer2_spec.vote.notation import verdict_lines
from hammer2_spec.vote.properties import PROPERTIES, AnyProperty, Property


def obligations(
    wanted: Wanted = anything, properties: Sequence[AnyProperty] = tuple(PROPERTIES)
) -> Iterator[Obligation]:
    """Yield, for each wanted size, the obligation that these properties allow only one verdict."""
    for count in range(MAXCLUSTER + 1):
        name = counted(count, "slot")
        if not wanted(name):
            continue
        inputs = any_configuration(count)
        one, other = any_verdict("one_"), any_verdict("other_")
        counts = Counts()
        lifter = Lifter({specification.votes_at: counts.votes_at})
        single = [prop for prop in properties if isinstance(prop, Property)]
        conditions = [
            _condition(lifter, prop, inputs.configuration, verdict) for verdict in (one, other) for prop in single
        ]
        ends = [disjunction(*(equal(verdict.outcome, outcome) for outcome in Outcome)) for verdict in (one, other)]
        known = (*inputs.domain, *ends, *conditions, *counts.facts())

        def reproduce(read: Read, records: Sequence[Any] = (inputs.configuration, one, other)) -> str:
            configuration, *verdicts = (cast("Any", read(value)) for value in records)
            return "\n".join(verdict_lines(Configuration(*configuration), [Verdict(*fields) for fields in verdicts]))

        yield Obligation(name, known, same(inputs.configuration, one, other), reproduce)


def _condition(lifter: Lifter, prop: Property, configuration: Configuration, verdict: Verdict) -> Truth:
    """State a property. It excludes no verdict on which it raises."""
    given, given_is_defined = lifter.lift_partial(prop.given, configuration, verdict)
    holds, holds_is_defined = lifter.lift_partial(prop.holds, configuration, verdict)
    return implies(conjunction(given_is_defined, given, holds_is_defined), holds)


def same(configuration: Configuration, one: Verdict, other: Verdict) -> Truth:
    """State that two verdicts are equal, allowing different focuses of equal type, tid and error."""
    mine, its = cast("Optional", one.focus), cast("Optional", other.focus)
    no_pfs = cast("Optional", configuration.pfs_nmasters).none
    equals = [
        conjunction(
            equal(mine.value, i),
            equal(its.value, j),
            equal(here.tid, there.tid),
            equal(here.error, there.error),
            disjunction(no_pfs, equal(here.type, there.type)),
        )
        for i, here in enumerate(configuration.slots)
        for j, there in enumerate(configuration.slots)
    ]
    return conjunction(
        equal(one.outcome, other.outcome),
        equal(one.error, other.error),
        equal(one.flags, other.flags),
        disjunction(
            conjunction(mine.none, its.none),
            conjunction(negation(mine.none), negation(its.none), disjunction(*equals)),
        ),
    )
