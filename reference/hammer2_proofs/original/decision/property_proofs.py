"""Proving the decision's properties, or refuting them with the smallest configuration.

``questions`` has the proofs. They use the specification, which equals the implementation (``equivalence``).
Independence of slot order is proved for any size by ``symmetry``.

A counterexample is minimized by its number of slots, then pfs_nmasters, the previous focus, each slot's type, tid and
error, and the flags. CPython reproduces it before it is reported.
"""

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from enum import Enum
from functools import partial
from typing import Any, Final, NamedTuple, cast

import z3

from hammer2_cluster.original import resolve
from hammer2_proofs.original.decision import symmetry
from hammer2_proofs.original.decision.examples import Example, drawn, judge
from hammer2_proofs.quorum import counting
from hammer2_proofs.quorum.inputs import any_semantics
from hammer2_proofs.quorum.questions import Question, cases, for_all_sizes, question
from hammer2_proofs.smt.obligations import (
    TIMEOUT_SECONDS,
    NoAnswer,
    NotReproduced,
    Obligation,
    Read,
    Status,
    Wanted,
    anything,
    check_in_time,
    discharge,
)
from hammer2_proofs.smt.values import Bits, Optional, concrete, negation
from hammer2_spec.semantics import Semantics, describe
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote.configuration import FOREIGN, Configuration
from hammer2_spec.vote.properties import (
    PROPERTIES,
    AnyProperty,
    the_order_of_slots_decides_only_between_equals,
)

RESOURCES: Final = 60_000_000
"""z3's deterministic resource limit for finding an example, about twenty seconds."""


# ---------------------------------------------------------------- proofs


def obligations(prop: AnyProperty, semantics: Semantics, wanted: Wanted = anything) -> Iterator[Obligation]:
    """Yield the wanted obligations that prove a property under these semantics."""

    def reproduce(_: Read) -> str:
        search = Search(prop, semantics)
        example = search.smallest()
        if example is None and search.undecided:
            raise NoAnswer("z3 gave up")
        if example is None:
            raise NotReproduced(f"no example refutes {prop.name}, {describe(semantics)}")
        return "\n".join(drawn(prop, example, semantics))

    return _obligations(prop, semantics, f"{prop.name}, {describe(semantics)}", reproduce, wanted)


def with_at_least(
    prop: AnyProperty, repairs: Collection[str], refuted: Callable[[Semantics], object]
) -> Iterator[Obligation]:
    """Yield the obligations that prove a property for every superset of these repairs.

    If one fails, ``refuted`` is called with the semantics of the solver's counterexample.
    """
    semantics = any_semantics(repairs)

    def reproduce(read: Read) -> str:
        found = Semantics(*(bool(read(switch)) for switch in semantics))
        refuted(found)
        return describe(found)

    name = f"{prop.name}, with at least {' + '.join(repairs) or 'nothing'}"
    return _obligations(prop, semantics, name, reproduce, lambda _: True)


def _obligations(
    prop: AnyProperty,
    semantics: Semantics,
    name: str,
    reproduce: Callable[[Read], str],
    wanted: Wanted,
) -> Iterator[Obligation]:
    if prop.holds is the_order_of_slots_decides_only_between_equals:
        try:
            exchanged = symmetry.obligations(semantics)
        except symmetry.NotAFold:
            pass  # an assertion can end a loop early, so check each size and position instead
        else:
            for obligation in exchanged:
                yield replace(obligation, name=f"{name}: {obligation.name}", reproduce=reproduce, lemma="one step")
            return
    yield from for_all_sizes(prop, semantics, resolve.resolve, name, reproduce, wanted)


def all_properties(semantics: Semantics, wanted: Wanted) -> Iterator[Obligation]:
    """Yield the wanted obligations of all properties under these semantics."""
    for prop in PROPERTIES:
        yield from obligations(prop, semantics, wanted)


# ---------------------------------------------------------------- examples


@dataclass
class Search:
    """A search for the smallest counterexample to a property."""

    prop: AnyProperty
    semantics: Semantics
    undecided: bool = False
    """Whether z3 gave up on any query."""

    def smallest(self, up_to: int = MAXCLUSTER) -> Example | None:
        """Return the smallest counterexample of up to ``up_to`` slots, or None.

        Raises NotReproduced if CPython does not confirm it.
        """
        for count in range(up_to + 1):
            for case in cases(self.prop, count):
                asked = question(self.prop, self.semantics, count, case, resolve.resolve)
                solver = z3.SimpleSolver()
                solver.set("rlimit", RESOURCES)
                solver.add(*map(counting.formula, asked.given), counting.formula(negation(asked.holds)))
                answer = check_in_time(solver)
                self.undecided |= answer == z3.unknown
                if answer == z3.sat:
                    return self._reproduced(self._minimal(solver, asked, case))
        return None

    def _minimal(self, solver: z3.Solver, asked: Question, case: int) -> Example:
        """Minimize a model, one number at a time."""
        for inputs in (asked.inputs, asked.other):
            if inputs is not None:
                for x in _ordered(inputs.configuration):
                    self.undecided |= not _least(solver, x)
        evaluate = partial(solver.model().eval, model_completion=True)
        first: Any = concrete(asked.inputs.configuration, evaluate)
        other: Any = concrete(asked.other.configuration, evaluate) if asked.other else None
        return Example(first, other, case)

    def _reproduced(self, example: Example) -> Example:
        if judge(self.prop, example, self.semantics).holds:
            raise NotReproduced(f"{self.prop.name} should not hold of {example}")
        return example


def _ordered(configuration: Configuration) -> Iterator[z3.ArithRef]:
    """Yield a configuration's numbers in order of importance, encoded so that smaller is simpler."""
    slots, pfs_nmasters, prior, flags = cast("Any", configuration)
    if isinstance(pfs_nmasters, Optional):  # no PFS sorts last
        yield z3.If(counting.formula(pfs_nmasters.none), 256, pfs_nmasters.value)
    if isinstance(prior, Optional):  # none, a slot, foreign
        place = prior.value
        yield z3.If(counting.formula(prior.none), -1, z3.If(place == FOREIGN, MAXCLUSTER, place))
    for slot in slots:
        yield z3.If(counting.formula(slot.present), 1, 0)
        yield slot.type
        yield slot.tid
        yield z3.If(slot.error > 0, 2 * slot.error - 1, -2 * slot.error)  # 0, 1, -1, 2, -2, ...
    if isinstance(flags, Bits):
        for _, bit in sorted(flags.bit.items(), reverse=True):
            yield z3.If(counting.formula(bit), 1, 0)


def _least(solver: z3.Solver, x: z3.ArithRef) -> bool:
    """Fix a number at its minimum. Return False if the solver gave up, so that a smaller value may exist."""
    best = solver.model().eval(x, model_completion=True).as_long()
    for guess in (-1, 0, 1, 2, 3):
        if guess >= best:
            break
        if check_in_time(solver, x == guess) == z3.sat and check_in_time(solver, x < guess) == z3.unsat:
            best = guess
            break
    while (answer := check_in_time(solver, x < best)) == z3.sat:
        best = solver.model().eval(x, model_completion=True).as_long()
    solver.add(x == best)
    return bool(check_in_time(solver) == z3.sat and answer == z3.unsat)


# ---------------------------------------------------------------- results


class PropertyStatus(Enum):
    """The status of a property under some semantics."""

    HOLDS = "holds"
    REFUTED = "refuted"
    UNDECIDED = "undecided"


class Judgement(NamedTuple):
    """A property's status, with its counterexample if it is refuted."""

    standing: PropertyStatus
    example: Example | None = None
    detail: str = ""


def proved(prop: AnyProperty, semantics: Semantics, timeout: float = TIMEOUT_SECONDS) -> Judgement:
    """Try to prove a property, with ``timeout`` CPU seconds per query. A failure is UNDECIDED, never REFUTED."""
    for obligation in obligations(prop, semantics):
        result = discharge(replace(obligation, reproduce=None), timeout=timeout)
        if result.status is not Status.PROVED:
            return Judgement(PropertyStatus.UNDECIDED, detail=f"{result.name}: {result.status.value} {result.detail}")
    return Judgement(PropertyStatus.HOLDS)


FEW: Final = 4
"""The largest size searched for a counterexample before a proof is tried. All known ones are smaller."""


def judgement(prop: AnyProperty, semantics: Semantics) -> Judgement:
    """Refute a property by its smallest example, or prove it."""
    search = Search(prop, semantics)
    example = search.smallest(FEW)
    if example is not None:
        if search.undecided:
            return Judgement(PropertyStatus.UNDECIDED, example, "refuted, but maybe there is a smaller example")
        return Judgement(PropertyStatus.REFUTED, example)
    held = proved(prop, semantics)
    if held.standing is PropertyStatus.HOLDS:
        return held
    example = search.smallest()
    return Judgement(PropertyStatus.REFUTED, example) if example and not search.undecided else held
