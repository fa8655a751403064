"""The obligations of the family ``operation-votes``: the lemmas, and each property of each operation.

A property is proved in first-order logic. If that fails, z3 looks for a counterexample with real counts, from one
member up, and the real operation must reproduce it. Without one, the property is undecided.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from typing import Any, Final, NamedTuple

from hammer2_cluster.original import votes
from hammer2_models.votes import properties
from hammer2_models.votes.properties import OPERATIONS, PROPERTIES, Property
from hammer2_models.votes.situation import End
from hammer2_models.votes.terms import is_counted, is_possible
from hammer2_proofs.original.votes import outlines
from hammer2_proofs.original.votes.abstraction import COUNTS, ON_ONE_SLOT, OVERLAP, Abstraction
from hammer2_proofs.original.votes.description import described, is_usual
from hammer2_proofs.original.votes.inputs import any_roster, any_situation, domain, roster_domain
from hammer2_proofs.original.votes.lemmas import LEMMAS, Lemma
from hammer2_proofs.original.votes.replay import AS_OUTLINED, replay
from hammer2_proofs.smt.lift import Lifter, Refused
from hammer2_proofs.smt.obligations import (
    MOSTLY_BOOLEAN,
    NotReproduced,
    Obligation,
    Read,
    Status,
    Wanted,
    Z3Options,
    anything,
    discharge,
)
from hammer2_proofs.smt.unbounded import UnboundedLifter
from hammer2_proofs.smt.values import Members, Truth, Undefined, Value, conjunction, contains, equal, truth
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import ACROSS_CALLS, Semantics, all_but
from hammer2_spec.vocabulary import MAXCLUSTER

FAMILY: Final = "operation-votes"
ONLY_TESTED: Final = (
    "the new vote before a search or parent, rejoined scans, the marks before a write's last vote, "
    "and the refusal to replace a soft master"
)
"""The parts of the operations that the outlines lack."""
HIDDEN: Final = "  A repair across calls hides the fault in this run. Without those, the operation breaks the property."
SIZES: Final = range(1, MAXCLUSTER + 1)
SEARCH_SECONDS: Final = 10
"""The CPU time for a counterexample of one size. It can turn undecided into refuted, but never into proved."""
SMALL_NUMBERS: Final = 9
"""The largest tid, error and name in a counterexample, which is then easier to read."""
QUANTIFIED: Final[Z3Options] = (("random_seed", 0), ("arith.solver", 2))

_WAITS: Final = (votes.is_majority_decided,)
_MEMBERS: Final = (outlines.usable_members,)
_PARENTS: Final = (outlines.usable_members, outlines.writable_parents)
_START: Final = (outlines.is_known, *_WAITS, *_PARENTS)
PARTS: Final = (*_START, outlines.has_enough_replies)
NEEDED_PARTS: Final[Mapping[Callable[..., bool], Sequence[Callable[..., object]]]] = {
    properties.an_agreeing_majority_ends_the_wait: _WAITS,
    properties.an_impossible_majority_ends_the_wait: _WAITS,
    properties.an_agreeing_majority_is_awaited: _WAITS,
    properties.a_majority_for_a_write_is_awaited: (*_WAITS, *_MEMBERS),
    properties.only_trusted_members_are_used: _PARENTS,
    properties.every_trusted_master_is_used: _START,
    properties.the_soft_members_end_the_wait: (outlines.has_enough_replies,),
    properties.a_member_is_used_only_under_its_own_access: _PARENTS,
    properties.every_trusted_member_with_access_is_used: (outlines.is_known, *_MEMBERS),
    properties.a_write_on_a_soft_master_is_accepted: _MEMBERS,
    properties.an_accepted_write_is_on_a_majority: (outlines.is_known, *_MEMBERS),
    properties.no_trusted_member_misses_an_accepted_write: (outlines.is_known, *_MEMBERS),
    properties.a_write_on_a_majority_is_accepted: _MEMBERS,
    properties.a_write_needs_writable_members: _PARENTS,
}
"""The parts of the outlines that a proof needs to know. A property holds whatever the other parts return."""


class _Question(NamedTuple):
    hypotheses: Sequence[Truth]
    goal: Truth
    example: Truth = True
    """A condition that the hypotheses must allow."""


def obligations(wanted: Wanted = anything) -> Iterator[Obligation]:
    """Yield the lemmas, and then the properties by operation."""
    for lemma in LEMMAS:
        needed_for = f"the property {lemma.needed_for.__name__}, among others"
        yield from (replace(obligation, needed_for=needed_for) for obligation in _of_lemma(lemma, wanted))
    for operation in OPERATIONS:
        claims = _Claims(operation, None)
        for prop in PROPERTIES:
            name = f"{operation}: {prop.holds.__name__}"
            if operation in prop.operations and wanted(name):
                yield _first_order(name, partial(claims.first_order, prop), partial(of_size, operation, prop))


def _first_order(name: str, lift: Callable[[], _Question], exactly: Callable[[int], Obligation]) -> Obligation:
    """Return an obligation for any size. If the source has no such form, only a counterexample can decide it."""
    search = partial(counterexample, exactly)
    try:
        hypotheses, goal, example = lift()
    except (Refused, Undefined) as refusal:
        return Obligation(name, (), goal=False, illustrate=search, inconclusive=str(refusal) or "it always raises")
    return Obligation(
        name,
        (conjunction(*hypotheses),),
        goal,
        instance=lambda hypothesis: ON_ONE_SLOT(conjunction(hypothesis, example)),
        stratified=True,
        z3_options=QUANTIFIED,
        illustrate=search,
        inconclusive="the first-order form has a model",
    )


def counterexample(exactly: Callable[[int], Obligation]) -> str:
    """Describe a failing run with the fewest members that z3 can show, or return the empty string."""
    for count in SIZES:
        result = discharge(exactly(count), timeout=SEARCH_SECONDS)
        if result.status is Status.REFUTED:
            return result.detail
        if result.status is Status.UNDECIDED:
            break
    return ""


def confirmed(holds: Callable[[], bool], text: str) -> str:
    """Return the description of a counterexample, if CPython breaks the rule too or raises."""
    try:
        is_kept = holds()
    except Exception:  # noqa: BLE001 - the goal includes that nothing raises
        is_kept = False
    if is_kept:
        raise NotReproduced(f"the running code keeps the rule that z3 has refuted:\n{text}")
    return text


def plain(value: Value) -> object:
    """Return a value of a counterexample as CPython takes it."""
    return {k for k in value.holds if value.holds[k]} if isinstance(value, Members) else value


# ---- lemmas


def _of_lemma(lemma: Lemma, wanted: Wanted) -> Iterator[Obligation]:
    name = f"lemma: {lemma.holds.__name__}"
    if not lemma.is_for_any_size:
        names = {count: f"{name}, {counted(count, 'member')}" for count in SIZES}
        yield from (_lemma_of_size(lemma, names[count], count) for count in SIZES if wanted(names[count]))
    elif wanted(name):
        yield _first_order(name, partial(_any_size_lemma, lemma), partial(_lemma_of_size, lemma, name))


def _any_size_lemma(lemma: Lemma) -> _Question:
    lifter = UnboundedLifter(COUNTS)
    holds, is_defined = lifter.lift_partial(lemma.holds, any_roster(None), *lemma.instance(None).arguments)
    return _Question([OVERLAP], conjunction(holds, is_defined))


def _lemma_of_size(lemma: Lemma, name: str, count: int) -> Obligation:
    lifter, roster = Lifter(), any_roster(count)
    arguments, ranges = lemma.instance(count)
    hypotheses = *roster_domain(count), *ranges, truth(lifter.lift(is_counted, roster))

    def reproduce(read: Read) -> str:
        values = [plain(read(argument)) for argument in (roster, *arguments)]
        text = f"{lemma.holds.__doc__}\nThe running code breaks that for {', '.join(map(repr, values))}"
        return confirmed(lambda: lemma.holds(*values), text)

    try:
        goal = conjunction(*lifter.lift_partial(lemma.holds, roster, *arguments))
    except Undefined:
        goal = False
    return Obligation(name, hypotheses, goal, reproduce, z3_options=MOSTLY_BOOLEAN)


# ---- properties


class _Run(NamedTuple):
    """An outline in one symbolic situation."""

    situation: Any
    result: Any
    is_possible: Truth
    is_stated: Truth
    """The condition that the situation and its hypothesis raise nothing."""
    is_defined: Truth
    """The same, of the outline."""


class _Claims:
    """The properties of one operation with so many members. They share the lifted outline."""

    def __init__(self, operation: str, count: int | None) -> None:
        self._operation = operation
        self._count = count
        self._lifter = Abstraction(PARTS) if count is None else Lifter()
        self._run = cache(self._lift_run)

    def _lift_run(self, second: Callable[..., Any] | None) -> _Run:
        lifter = self._lifter
        situation: Any = any_situation(self._count, "s")
        is_made: Truth = True
        if second is not None:
            situation, is_made = lifter.lift_partial(second, situation, any_situation(self._count, "t"))
        is_its_call = contains(tuple(map(int, OPERATIONS[self._operation])), situation.call)
        possible, is_stated = lifter.lift_partial(is_possible, situation)
        result, is_defined = lifter.lift_partial(outlines.OUTLINES[self._operation], situation)
        return _Run(situation, result, conjunction(is_its_call, possible), conjunction(is_made, is_stated), is_defined)

    def runs(self, prop: Property) -> list[_Run]:
        """Return the one or two runs that a property is about."""
        return [self._run(None)] if prop.second is None else [self._run(None), self._run(prop.second)]

    def question(self, prop: Property) -> _Question:
        """Return a property without the facts of the abstraction."""
        runs = self.runs(prop)
        goal = conjunction(*self._lifter.lift_partial(prop.holds, *(part for run in runs for part in run[:2])))
        goal = conjunction(goal, *(run.is_stated for run in runs))
        if prop.holds is properties.a_result_has_a_focus_and_its_access or self._count is not None:
            goal = conjunction(goal, *(run.is_defined for run in runs))
        return _Question([run.is_possible for run in runs], goal, equal(runs[0].result.end, End.SERVED))

    def first_order(self, prop: Property) -> _Question:
        """Return a property with the facts that it needs."""
        hypotheses, goal, example = self.question(prop)
        assert isinstance(self._lifter, Abstraction)  # noqa: S101 - there is no count
        needed = self._lifter.facts_for([*hypotheses, goal], NEEDED_PARTS.get(prop.holds, ()))
        return _Question([*hypotheses, *needed], goal, example)


def of_size(operation: str, prop: Property, count: int) -> Obligation:
    """Return the search for a counterexample with so many members. It proves nothing, because its numbers are small."""
    claims = _Claims(operation, count)
    try:
        hypotheses, goal, _ = claims.question(prop)
    except Undefined:
        return Obligation(prop.holds.__name__, (), goal=True)
    ranges = *roster_domain(count), *domain(count, "s", SMALL_NUMBERS), *domain(count, "t", SMALL_NUMBERS)

    def reproduce(read: Read) -> str:
        situations: list[Any] = [read(run.situation) for run in claims.runs(prop)]
        text = prop.sentence + "\n" + "\nand in the second situation: ".join(map(described, situations))

        def holds_under(semantics: Semantics) -> bool:
            return prop.holds(*(part for s in situations for part in (s, replay(s, semantics=semantics))))

        with suppress(NotReproduced):
            return confirmed(partial(holds_under, AS_OUTLINED), text)
        return confirmed(partial(holds_under, all_but(*ACROSS_CALLS)), f"{text}\n{HIDDEN}")

    given = *hypotheses, *ranges, truth(Lifter().lift(is_counted, any_roster(count)))
    search = Obligation(prop.holds.__name__, given, goal, reproduce, z3_options=MOSTLY_BOOLEAN)

    def more_usual_run() -> str:
        usual = (truth(Lifter().lift(is_usual, run.situation)) for run in claims.runs(prop))
        result = discharge(replace(search, hypotheses=(*given, *usual)), timeout=SEARCH_SECONDS)
        return result.detail if result.status is Status.REFUTED else ""

    return replace(search, illustrate=more_usual_run)
