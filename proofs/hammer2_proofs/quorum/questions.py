"""The proof that the repaired vote has each of its properties, as questions for z3.

A property is proved for 8 slots and for none. That covers the sizes between, because a trailing absent slot changes
nothing (``sizes``). The proofs use the specification, and abstract the vote counts where possible (``counting``).
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

import z3

from hammer2_proofs.quorum import counting
from hammer2_proofs.quorum.counting import Counts
from hammer2_proofs.quorum.inputs import Inputs, any_configuration
from hammer2_proofs.smt.lift import Lifter, Stand
from hammer2_proofs.smt.obligations import (
    MOSTLY_BOOLEAN,
    Obligation,
    Read,
    Wanted,
)
from hammer2_proofs.smt.values import Truth, Value, conjunction, equal
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote import resolve as specification
from hammer2_spec.vote.master_count import INTERSECTION, with_raised_count
from hammer2_spec.vote.properties import (
    AnyProperty,
    PairProperty,
    Property,
    a_past_of_these_members,
    msynced_means_that_all_masters_are_at_the_quorum,
)

type Resolve = Callable[..., object]
"""The specification's ``resolve``, or a function that is proved to equal it."""

COUNTED: Final = (msynced_means_that_all_masters_are_at_the_quorum,)
"""MSYNCED compares two counts, so its property needs exact counting."""
_COUNTING_OPTIONS: Final = (("relevancy", 0), ("arith.solver", 2))
_COUNTING_TACTICS: Final = ("simplify", "lia2card")
"""These tactics turn sums of conditions into cardinality constraints, which need no arithmetic."""


def cases(prop: AnyProperty, count: int) -> Sequence[int]:
    """Return the case numbers that apply to this number of slots."""
    return (0,) if isinstance(prop, Property) else [case for case in prop.cases if case < max(count, 1)]


class Question(NamedTuple):
    """The formula ``Implies(And(*given), holds)``, over the z3 constants in ``inputs`` and ``other``."""

    inputs: Inputs
    other: Inputs | None
    given: tuple[Truth, ...]
    holds: Truth


# For every configuration c of ``count`` slots, with v = resolve(c):
#
#     valid(c) and prop.given(c, v)  ==>  prop.holds(c, v) and nothing raises
#
# A pair property, such as "two views that may both write share a master", relates two configurations.
# For every c and other, with c2 = prop.second(c, v, other, case) and v2 = resolve(c2):
#
#     valid(c) and valid(other) and prop.given(c, v, c2, v2)  ==>  prop.holds(c, v, c2, v2) and nothing raises
#
# The fields of c and other are free z3 constants, and ``Lifter.lift(f, x)`` turns the Python source of f into the z3
# term for f(x). The property is proved if And(*assumptions, Not(And(*goals))) is unsat.
def question(prop: AnyProperty, semantics: Semantics, count: int, case: int, voting: Counts | Resolve) -> Question:
    """Build the formula above.

    With a function, that is resolve, and a model is a counterexample. With ``Counts``, resolve is the specification,
    and the number of votes for a tid is an uninterpreted function, which z3 handles faster than a sum.
    """
    counts, decision = (voting, specification.resolve) if isinstance(voting, Counts) else (None, voting)
    stubs: dict[Callable[..., object], Stand] = {specification.votes_at: counts.votes_at} if counts else {}
    # A lifter collects the conditions under which its code raises. Those of the decision are needed separately.
    decision_lifter = Lifter(stubs)
    property_lifter = Lifter(stubs)

    inputs = any_configuration(count)
    first = inputs.configuration  # c
    first_verdict = _record(decision_lifter.lift(decision, *first, semantics))  # v
    assumptions = list(inputs.domain)  # valid(c)
    configurations: list[Value] = [first]
    arguments: list[Value] = [first, first_verdict]

    other = None
    if isinstance(prop, PairProperty):
        other = any_configuration(count, "other_")
        second = _record(property_lifter.lift(prop.second, first, first_verdict, other.configuration, case))  # c2
        second_verdict = _record(decision_lifter.lift(decision, *second, semantics))  # v2
        assumptions += other.domain  # valid(other)
        configurations.append(second)
        arguments += [second, second_verdict]

    conditions = []
    if semantics.counted_masters is not False and prop not in INTERSECTION:
        # Assume that pfs_nmasters is at least the number of masters. ``master_count`` reduces lower counts to these.
        for configuration in configurations:
            is_raised = equal(property_lifter.lift(with_raised_count, configuration), configuration)
            conditions.append(counting.implies(semantics.counted_masters, is_raised))
    conditions.append(_truth(property_lifter.lift(prop.given, *arguments)))
    # Where the code raises, its values mean nothing. Such an input must reach the goal, which it refutes.
    is_defined = conjunction(property_lifter.defined, bool(counts) or decision_lifter.defined)
    hypothesis = counting.implies(is_defined, conjunction(*conditions))
    goals = [_truth(property_lifter.lift(prop.holds, *arguments))]

    if counts:
        assumptions += counts.facts()  # the laws of finite sets, which ``counting`` proves
        # ``equivalence`` proves that the specification equals the implementation and never raises. That covers only
        # valid configurations, so the previous focus of c2 must be shown to be valid.
        assumptions.append(decision_lifter.defined)
        if isinstance(prop, PairProperty):
            goals.append(_truth(property_lifter.lift(a_past_of_these_members, *arguments)))
    else:
        goals.append(decision_lifter.defined)

    assumptions.append(hypothesis)
    goals.append(property_lifter.defined)
    return Question(inputs, other, given=tuple(assumptions), holds=conjunction(*goals))


def _record(value: Value) -> tuple[Value, ...]:
    """Check that a lifted value is a named tuple of terms, such as a configuration or a verdict."""
    if isinstance(value, tuple):
        return value
    raise TypeError(f"{value} is no record")


def _truth(value: Value) -> Truth:
    """Check that a lifted value is a Boolean term or constant."""
    if isinstance(value, bool) or z3.is_bool(value):
        return value
    raise TypeError(f"{value} is no condition")


def for_all_sizes(
    prop: AnyProperty, semantics: Semantics, exact: Resolve, name: str, reproduce: Callable[[Read], str], wanted: Wanted
) -> Iterator[Obligation]:
    """Yield the wanted obligations that prove a property. ``exact`` decides where the votes must be counted."""
    is_counted = prop.holds in COUNTED
    for count in (0, MAXCLUSTER):
        for case in cases(prop, count):
            has_cases = len(cases(prop, count)) > 1
            which = f"{name}: {counted(count, 'slot')}" + (f", case {case}" if has_cases else "")
            if count == 0 and _impossible(question(prop, semantics, 0, case, exact).given):
                continue  # the hypothesis excludes empty clusters
            if wanted(which):
                asked = question(prop, semantics, count, case, exact if is_counted else Counts())
                lemma = "one case" if has_cases else ""
                options, tactics = (_COUNTING_OPTIONS, _COUNTING_TACTICS) if is_counted else (MOSTLY_BOOLEAN, ())
                yield Obligation(
                    which, asked.given, asked.holds, reproduce, lemma=lemma, z3_options=options, z3_tactics=tactics
                )


def _impossible(conditions: Sequence[Truth]) -> bool:
    """Use no solver, so that the list of obligations does not depend on a timeout. A miss shows as vacuous."""
    return bool(z3.is_false(z3.simplify(z3.And(*map(counting.formula, conditions)))))
