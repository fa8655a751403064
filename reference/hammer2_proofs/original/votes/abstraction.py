"""Lifting outlines and properties to first-order logic. With unrolled counts, z3 is too slow from five members on.

Sets of slots become a sort of their own, and of those with more than half only one thing is known: any two overlap.
The functions that count for each member in turn are replaced by any results that meet ``facts``. No quantifier over
slots then encloses one over sets, so the queries are stratified, and decidable.
"""

import ast
import re
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping
from contextlib import contextmanager
from types import FunctionType
from typing import Any, Final, NamedTuple, cast

import z3

from hammer2_cluster.original import resolve, votes
from hammer2_models.votes import terms
from hammer2_models.votes.situation import Roster
from hammer2_proofs.original.votes import facts
from hammer2_proofs.original.votes.inputs import BOOL, SLOT, any_roster, any_set
from hammer2_proofs.quorum.counting import formula, implies
from hammer2_proofs.quorum.inputs import any_verdict
from hammer2_proofs.smt.expressions import Here, Provided
from hammer2_proofs.smt.fragment import Finite, TermKey
from hammer2_proofs.smt.lift import Stand
from hammer2_proofs.smt.unbounded import Domain, Element, Subset, Table, UnboundedLifter, exists, for_all
from hammer2_proofs.smt.values import (
    Bits,
    Members,
    Optional,
    Truth,
    Unliftable,
    Value,
    conjunction,
    contains,
    disjunction,
    truth,
)
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import Quorum

SET: Final = Domain("Set")
_HAS: Final = z3.Function("has", SET.sort, SLOT.sort, BOOL)
_IS_LARGE: Final = z3.Function("is_more_than_half", SET.sort, BOOL)
_ROSTER: Final[Any] = any_roster(None)
_SUPER_ROOTS: Final = Roster._make([Table(SLOT, lambda _: int(PfsType.SUPROOT)), None])
_ANY_SLOT: Final = SLOT.fresh()
_NAME: Final = re.compile(r"defined\d+")


def _large_sets_overlap() -> Truth:
    """State that two sets of more than half overlap, unless one has a node that is no master."""
    one, other, slot = SET.fresh(), SET.fresh(), SLOT.fresh()
    in_one, in_other = _HAS(one.term, slot.term), _HAS(other.term, slot.term)
    is_no_master = _ROSTER.types.at(slot) != PfsType.MASTER
    overlap = exists([slot], z3.Or(z3.And(in_one, in_other), z3.And(z3.Or(in_one, in_other), is_no_master)))
    return for_all([one, other], implies(conjunction(_IS_LARGE(one.term), _IS_LARGE(other.term)), overlap))


OVERLAP: Final = _large_sets_overlap()


ON_ONE_SLOT: Final = Finite({SLOT.sort: [SLOT.named("the slot").term], SET.sort: [SET.named("the set").term]})
"""Restricts a condition to a cluster of one node, for which z3 quickly finds a model."""


def _is_more_than_half(voters: Value, nmasters: Value) -> Truth:
    if nmasters is None:
        return False
    if nmasters is not _ROSTER.nmasters:
        raise Unliftable("a majority of another number of masters than the roster's")
    large, slot = SET.fresh(), SLOT.fresh()
    is_within = for_all([slot], implies(_HAS(large.term, slot.term), contains(voters, slot)))
    return exists([large], conjunction(_IS_LARGE(large.term), is_within))


COUNTS: Final[Mapping[Callable[..., object], Stand]] = dict.fromkeys(
    (votes.is_more_than_half, terms.is_more_than_half), _is_more_than_half
)
"""The stubs for all counting. They rest on ``OVERLAP``."""


class _Definition(NamedTuple):
    """All that is known of the symbols with one name."""

    formula: Truth
    uses: tuple[str, ...]
    part: Callable[..., object] | None
    """The function whose result it defines, if a proof may leave that open."""


class Abstraction(UnboundedLifter):
    """A lifter in which the votes are abstract too. It keeps each fact with the name that it is about.

    z3's time grows steeply with the number of votes in a query, so a query gets only the facts that it needs.
    Leaving out a fact can lose a proof, but cannot give a wrong one.
    """

    def __init__(self, parts: Collection[Callable[..., object]]) -> None:
        """``parts`` are functions of the outlines whose results most proofs need not know."""
        self._votes: dict[Callable[..., object], Stand] = {
            votes.agreeing: self._agreeing,
            terms.within_reach: self._agreeing,
            resolve.quorum: self._quorum,
            resolve.resolve: self._resolve,
        }
        super().__init__({**COUNTS, **self._votes})
        self._parts = parts
        self._definitions: dict[str, _Definition] = {}
        self._names = 0
        self._results: dict[Hashable, Any] = {}
        self._is_quantified = False

    def facts_for(self, conditions: Collection[Truth], parts: Collection[Callable[..., object]]) -> list[Truth]:
        """Return the facts of the names that these conditions depend on. Of the parts, only those given are defined."""
        found: dict[str, Truth] = {}
        ahead = [name for condition in conditions for name in _names_in(condition)]
        while ahead:
            name = ahead.pop()
            definition = self._definitions[name]
            if name not in found and (definition.part is None or definition.part in parts):
                found[name] = definition.formula
                ahead += definition.uses
        return [OVERLAP, *found.values()]

    def _new_name(self) -> str:
        self._names += 1
        return f"defined{self._names}"

    def _define(self, name: str, fact: Truth, part: Callable[..., object] | None = None) -> None:
        self._definitions[name] = _Definition(fact, _names_in(fact), part)

    # ---- names. There are none within a quantifier, because one name cannot stand for each member's result.

    def _depends_on_a_member(self, here: Here) -> bool:
        """Return whether an expression is within a comprehension, here or in a caller."""
        return self._is_quantified or not here.source.locals.issuperset(here.names)

    @contextmanager
    def _without_names(self, is_quantified: bool = True) -> Iterator[None]:
        outside, self._is_quantified = self._is_quantified, is_quantified
        try:
            yield
        finally:
            self._is_quantified = outside

    def truth(self, node: ast.expr, here: Here) -> Truth:
        """Name a quantified condition. Otherwise z3 would get a copy of it in each quantifier that uses it."""
        condition = super().truth(node, here)
        if isinstance(condition, bool) or self._depends_on_a_member(here):
            return condition
        is_quantifier = z3.is_quantifier(condition.arg(0) if z3.is_not(condition) else condition)
        return self._named(condition) if is_quantifier else condition

    def _named(self, value: Any, part: Callable[..., object] | None = None) -> Any:  # noqa: ANN401 - a bool or a set
        name = self._new_name()
        if isinstance(value, Subset):
            named: Any = any_set(None, name)
            slot = SLOT.fresh()
            self._define(name, for_all([slot], named.has(slot) == formula(value.has(slot))), part)
            return named
        self._define(name, z3.Bool(name) == formula(value), part)
        return z3.Bool(name)

    def _follow(self, function: FunctionType, arguments: Mapping[str, Any], here: Here) -> Value | Provided:
        """Give equal calls of a vote or a part one result."""
        with self._without_names(self._depends_on_a_member(here)):
            if self._is_quantified and function in self._votes:
                raise Unliftable(f"{function.__name__} within a comprehension")
            if self._is_quantified or (function not in self._votes and function not in self._parts):
                return super()._follow(function, arguments, here)
            call = function, *((name, _key(value)) for name, value in arguments.items())
            if call not in self._results:
                earlier = len(self.demanded)
                result = super()._follow(function, arguments, here._replace(path=()))
                demanded = self.demanded[earlier:]
                del self.demanded[earlier:]
                self._results[call] = self._named(result, function) if function in self._parts else result, demanded
            result, demanded = self._results[call]
            for place, what, when in demanded:
                self.demand_never(place, what, when, here)
            return result

    # ---- the votes

    def _fact(self, fact: Callable[..., bool], *arguments: Value) -> Truth:
        """Lift a fact. Its lemma has shown that it raises nothing."""
        earlier = len(self.demanded)
        with self._without_names():
            lifted = truth(self.lift(fact, *arguments))
        del self.demanded[earlier:]
        return lifted

    def _of_each_large_set(self, fact: Callable[..., bool], *arguments: Value) -> Truth:
        """State a fact of every set of more than half, which is its last argument."""
        large = SET.fresh()
        members = Subset(SLOT, lambda slot: _HAS(large.term, slot.term))
        return for_all([large], implies(_IS_LARGE(large.term), self._fact(fact, *arguments, members)))

    def _agreeing(self, roster: Value, voters: Value, answers: Value, helpers: Value) -> Value:
        if _key(roster) != _key(_ROSTER):
            raise Unliftable("a vote among other nodes than the roster's")
        name = self._new_name()
        result: Any = any_set(None, name)
        first = SLOT.named(f"{name}.first")  # any member of the result, if it has one
        vote = roster, voters, answers, helpers
        is_justified = self._fact(facts.a_winner_has_a_majority, *vote, result, first)
        is_complete = disjunction(result.has(first), self._of_each_large_set(facts.is_no_majority, *vote))
        self._define(name, conjunction(implies(truth(result), result.has(first)), is_justified, is_complete))
        return result

    def _quorum(self, slots: Value, pfs_nmasters: Value, semantics: Value) -> Provided:
        if semantics is not REPAIRED or (pfs_nmasters is not None and pfs_nmasters is not _ROSTER.nmasters):
            raise Unliftable("a quorum under other repairs, or of another number of masters than the roster's")
        call = resolve.quorum, _key(slots), pfs_nmasters is None
        if call not in self._results:  # resolve uses it too
            roster = _SUPER_ROOTS if pfs_nmasters is None else _ROSTER
            fits = self._fact(facts.fits, roster, slots)
            name = self._new_name()
            agreed = Quorum._make([*z3.Ints(f"{name}.tid {name}.votes {name}.masters"), z3.Bool(f"{name}.reached")])
            is_justified = self._fact(
                facts.a_quorum_is_an_error_free_majority, roster, slots, agreed, SLOT.named(f"{name}.one")
            )
            is_complete = disjunction(agreed.reached, self._of_each_large_set(facts.is_no_quorum, slots))
            self._define(name, pfs_nmasters is None or implies(fits, conjunction(is_justified, is_complete)))
            self._results[call] = Provided(fits, "slots of other types than the roster's", agreed)
        provided: Provided = self._results[call]
        return provided

    def _resolve(self, slots: Value, pfs_nmasters: Value, prior: Value, flags: Value, semantics: Value) -> Provided:
        """The lemmas hold for any flags, and say nothing of the verdict's flags besides its access."""
        del flags
        if prior is not None:
            raise Unliftable("resolve with a previous focus")
        fits, otherwise, agreed = self._quorum(slots, pfs_nmasters, semantics)
        name = self._new_name()
        focus: Any = Optional(z3.Bool(f"{name}.none"), SLOT.named(f"{name}.slot"))
        verdict = any_verdict(f"{name}.")._replace(focus=focus)
        self._define(name, implies(fits, self._fact(facts.the_focus_is_the_best_candidate, slots, agreed, verdict)))
        return Provided(fits, otherwise, verdict)


def _names_in(condition: Truth) -> tuple[str, ...]:
    return () if isinstance(condition, bool) else tuple(dict.fromkeys(_NAME.findall(_plain_text(condition))))


def _plain_text(term: z3.ExprRef) -> str:
    """Print a term without a layout, on which z3's default printer spends most of its time."""
    z3.Z3_set_ast_print_mode(term.ctx_ref(), z3.Z3_PRINT_LOW_LEVEL)
    try:
        return str(term.sexpr())
    finally:
        z3.Z3_set_ast_print_mode(term.ctx_ref(), z3.Z3_PRINT_SMTLIB2_COMPLIANT)


def _key(value: Value) -> Hashable:
    """Return a key that two values share only if they are built of the same terms."""
    match value:
        case Table():
            return Table, _key(value.at(_ANY_SLOT))
        case Subset():
            return Subset, _key(value.has(_ANY_SLOT))
        case Element():
            return Element, _key(value.term)
        case Optional():
            return Optional, _key(value.none), _key(value.value)
        case Bits():
            return Bits, _key(value.sign), *((k, _key(bit)) for k, bit in value.bit.items())
        case Members():
            return Members, *((k, _key(holds)) for k, holds in value.holds.items())
        case tuple():
            return type(value), *map(_key, value)
    return TermKey(value) if isinstance(value, z3.ExprRef) else cast("Hashable", (type(value), value))
