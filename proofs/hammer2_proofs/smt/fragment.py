"""The stratified fragment of first-order logic: a check of membership, and instances on small domains.

Draw an edge from the sort of a universally quantified variable to the sort of each function of it, and of each
existential in its scope. Without a cycle there are finitely many ground terms, so satisfiability is decidable.
Integers may be the values of functions, because the lifter's arithmetic is linear, but no variable may range over them.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from graphlib import CycleError, TopologicalSorter
from itertools import product
from typing import NamedTuple

import z3

from hammer2_proofs.smt.values import Truth, conjunction, disjunction

Edges = frozenset[tuple[str, str]]


def outside_fragment(conditions: Iterable[Truth]) -> str:
    """Return the reason why the conjunction of the conditions is not stratified, or an empty string."""
    order: TopologicalSorter[str] = TopologicalSorter()
    for condition in conditions:
        if isinstance(condition, bool):
            continue
        for source, target in sorted(_edges(TermKey(condition))):
            if not source:
                return f"it quantifies over the sort {target}"
            order.add(target, source)
    try:
        order.prepare()
    except CycleError as error:
        return f"its sorts form a cycle: {' -> '.join(error.args[1])}"
    return ""


class TermKey:
    """A term as the key of a cache. z3's own == builds a formula."""

    def __init__(self, term: z3.ExprRef) -> None:
        self.term = term
        self._id = term.get_id()

    def __hash__(self) -> int:
        return int(self._id)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, TermKey) and self._id == other._id


@cache
def _edges(formula: TermKey) -> Edges:
    """Return a formula's edges. After Skolemization all variables are universal, and existentials are functions."""
    return frozenset().union(*(_below(TermKey(part)).edges for part in z3.Tactic("snf")(formula.term)[0]))


class _Below(NamedTuple):
    has_variable: bool
    edges: Edges


@cache
def _below(key: TermKey) -> _Below:
    """Describe a term. A variable number is an edge without a source."""
    term = key.term
    if z3.is_quantifier(term):
        return _Below(has_variable=True, edges=_below(TermKey(term.body())).edges)
    if z3.is_var(term):
        is_interpreted = term.sort_kind() not in (z3.Z3_BOOL_SORT, z3.Z3_UNINTERPRETED_SORT)
        return _Below(has_variable=True, edges=frozenset({("", str(term.sort()))} if is_interpreted else ()))
    children = [(child, *_below(TermKey(child))) for child in term.children()]
    edges = frozenset().union(*(below for _, _, below in children))
    if not z3.is_bool(term) and term.decl().kind() == z3.Z3_OP_UNINTERPRETED:
        edges |= {(child.sort().name(), term.sort().name()) for child, has_variable, _ in children if has_variable}
    return _Below(any(has_variable for _, has_variable, _ in children), edges)


class Finite:
    """Small domains, on which quantifiers expand to conjunctions and disjunctions."""

    def __init__(self, members: Mapping[z3.SortRef, Sequence[z3.ExprRef]]) -> None:
        """Give each sort these members, which need not be distinct."""
        self._members = members
        self._expanded: dict[TermKey, tuple[z3.ExprRef, frozenset[z3.FuncDeclRef]]] = {}
        self._closed: dict[z3.FuncDeclRef, Truth] = {}

    def __call__(self, condition: Truth) -> Truth:
        """Return a condition without quantifiers, whose models are those of this one on the small domains."""
        if isinstance(condition, bool):
            return condition
        term, functions = self._expand(condition)
        return conjunction(term, *map(self._closure, sorted(functions, key=lambda function: function.name())))

    def _closure(self, function: z3.FuncDeclRef) -> Truth:
        """Return the condition that a function's values are members."""
        if function not in self._closed:
            everywhere = product(*(self._members[function.domain(position)] for position in range(function.arity())))
            results = self._members[function.range()]
            self._closed[function] = conjunction(
                *(disjunction(*(function(*arguments) == member for member in results)) for arguments in everywhere)
            )
        return self._closed[function]

    def _expand(self, term: z3.ExprRef) -> tuple[z3.ExprRef, frozenset[z3.FuncDeclRef]]:
        if (key := TermKey(term)) not in self._expanded:
            self._expanded[key] = self._quantifier(term) if z3.is_quantifier(term) else self._application(term)
        return self._expanded[key]

    def _quantifier(self, term: z3.QuantifierRef) -> tuple[z3.ExprRef, frozenset[z3.FuncDeclRef]]:
        variables = [z3.FreshConst(term.var_sort(position)) for position in range(term.num_vars())]
        body, functions = self._expand(z3.substitute_vars(term.body(), *reversed(variables)))
        join = conjunction if term.is_forall() else disjunction
        for variable in variables:
            body = join(*(z3.substitute(body, (variable, member)) for member in self._members[variable.sort()]))
        return body, functions - {variable.decl() for variable in variables}

    def _application(self, term: z3.ExprRef) -> tuple[z3.ExprRef, frozenset[z3.FuncDeclRef]]:
        children = term.children()
        parts = [self._expand(child) for child in children]
        functions = frozenset().union(*(below for _, below in parts))
        if term.sort_kind() == z3.Z3_UNINTERPRETED_SORT and term.decl().kind() == z3.Z3_OP_UNINTERPRETED:
            functions |= {term.decl()}
        if all(new.eq(old) for (new, _), old in zip(parts, children, strict=True)):
            return term, functions
        return term.update(*(new for new, _ in parts)), functions
