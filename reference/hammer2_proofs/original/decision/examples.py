"""Concrete examples for the decision's properties: running them in CPython, and drawing them.

The *decision* is ``resolve``: it maps a configuration (the slots, the number of masters, and the prior focus and flags)
to a verdict. These functions need no solver, so they can confirm a solver's counterexample independently. A *pair
property* relates the verdicts on two configurations. A property holds trivially where its hypothesis, ``given``, is
false.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hammer2_cluster.original import resolve
from hammer2_proofs.support.command_lines import pasted
from hammer2_spec.semantics import Semantics, describe
from hammer2_spec.vote.configuration import Configuration, Verdict
from hammer2_spec.vote.notation import (
    arguments,
    verdict_lines,
)
from hammer2_spec.vote.properties import AnyProperty, Property


class Example(NamedTuple):
    """A concrete input for a property."""

    first: Configuration
    other: Configuration | None = None
    """For a pair property: the arbitrary configuration from which the second one is built."""
    case: int = 0


class Evaluation(NamedTuple):
    """The verdicts on an example, and the truth of the hypothesis and the property."""

    verdict: Verdict
    second: Configuration | None
    then: Verdict | None
    """The verdict on ``second``. Both are None unless the property is a pair property."""
    given: bool
    holds: bool


def decided(configuration: Configuration, semantics: Semantics) -> Verdict:
    """Run the decision in CPython."""
    return resolve.resolve(*configuration, semantics)


def judge(prop: AnyProperty, example: Example, semantics: Semantics) -> Evaluation:
    """Run an example in CPython."""
    verdict = decided(example.first, semantics)
    if isinstance(prop, Property):
        given = prop.given(example.first, verdict)
        return Evaluation(verdict, None, None, given, not given or prop.holds(example.first, verdict))
    if example.other is None:
        raise ValueError(f"{prop.name} relates two configurations")
    second = prop.second(example.first, verdict, example.other, example.case)
    then = decided(second, semantics)
    given = prop.given(example.first, verdict, second, then)
    return Evaluation(verdict, second, then, given, not given or prop.holds(example.first, verdict, second, then))


def known(prop: AnyProperty, semantics: Semantics, examples: Sequence[Example]) -> Example | None:
    """Return the first of the examples that refutes the property under these semantics."""
    return next((e for e in examples if not judge(prop, e, semantics).holds), None)


def drawn(prop: AnyProperty, example: Example, semantics: Semantics) -> Iterator[str]:
    """Yield lines that show an example's slots, its verdicts and the commands that reproduce them."""
    evaluation = judge(prop, example, semantics)
    yield from _drawn(example.first, evaluation.verdict, semantics)
    if evaluation.second is not None and evaluation.then is not None:
        yield "and then"
        yield from _drawn(evaluation.second, evaluation.then, semantics)


def _drawn(configuration: Configuration, verdict: Verdict, semantics: Semantics) -> Iterator[str]:
    yield from verdict_lines(configuration, [verdict])
    yield f"$ {pasted('resolve', '--semantics', describe(semantics), *arguments(configuration))}"
