"""Lifting over domains of any size, to first-order logic.

A tuple becomes a function of its index, a set becomes a predicate, and ``any`` and ``all`` become quantifiers. Indices
and elements belong to uninterpreted sorts. They can be compared but not computed with, so ``len``, ``sum``, ``max``
and ``for`` statements over them are refused.
"""

import ast
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import z3

from hammer2_proofs.smt import values
from hammer2_proofs.smt.expressions import Here, Provided
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.values import (
    Members,
    Truth,
    Unbounded,
    Unliftable,
    Value,
    conjunction,
    disjunction,
    negation,
)


class Domain:
    """An uninterpreted sort. If ``least`` is given, it is totally ordered and that Python constant is its minimum."""

    def __init__(self, name: str, least: Value = None, fields: Mapping[str, "Domain"] | None = None) -> None:
        """``fields`` are the attributes that can be read from an element."""
        self.name = name
        self.least = least
        self.sort = z3.DeclareSort(name)
        self.at_most = z3.Function(f"{name}.at_most", self.sort, self.sort, z3.BoolSort())
        self.fields = {
            attribute: (z3.Function(f"{name}.{attribute}", self.sort, target.sort), target)
            for attribute, target in (fields or {}).items()
        }

    def named(self, name: str) -> "Element":
        """Return the constant of this name."""
        return Element(self, z3.Const(name, self.sort))

    def fresh(self) -> "Element":
        """Return a constant that occurs nowhere else."""
        return Element(self, z3.FreshConst(self.sort, self.name))

    def term(self, x: Value) -> z3.ExprRef:
        """Return the term of an element, or of the least constant."""
        if isinstance(x, Element) and x.domain is self:
            return x.term
        if self.least is not None and type(x) is type(self.least) and values.equal(x, self.least) is True:
            return z3.Const(f"{self.name}.least", self.sort)
        raise Unliftable(f"{values.kind(x)} where an element of {self.name} is needed")

    def order(self) -> list[Truth]:
        """Return the axioms of a total order with a minimum."""
        x, y, z = z3.Consts("x y z", self.sort)
        at_most = self.at_most
        return [
            z3.ForAll([x, y, z], z3.Implies(z3.And(at_most(x, y), at_most(y, z)), at_most(x, z))),
            z3.ForAll([x, y], z3.Implies(z3.And(at_most(x, y), at_most(y, x)), x == y)),
            z3.ForAll([x, y], z3.Or(at_most(x, y), at_most(y, x))),
            z3.ForAll([x], at_most(self.term(self.least), x)),
        ]


def for_all(variables: list["Element"], body: Truth) -> Truth:
    """Quantify a condition. No domain is empty."""
    return (
        body if isinstance(body, bool) or not variables else z3.ForAll([variable.term for variable in variables], body)
    )


def exists(variables: list["Element"], body: Truth) -> Truth:
    """Quantify a condition. No domain is empty."""
    return (
        body if isinstance(body, bool) or not variables else z3.Exists([variable.term for variable in variables], body)
    )


@dataclass(frozen=True, repr=False, eq=False)
class Element(Unbounded):
    """A member of a domain."""

    domain: Domain
    term: z3.ExprRef

    def __repr__(self) -> str:
        return f"an element of {self.domain.name}"

    def operate(self, operator: str, x: Value, y: Value) -> Value:
        """Compare two elements."""
        left, right = self.domain.term(x), self.domain.term(y)
        if operator == "==":
            return left.eq(right) or left == right
        if operator not in ("<", "<=") or self.domain.least is None:
            raise Unliftable(f"{operator} on {self}")
        return self.domain.at_most(left, right) if operator == "<=" else z3.Not(self.domain.at_most(right, left))

    def choose(self, condition: Truth, x: Value, y: Value) -> Value:
        """Choose between two elements."""
        left, right = self.domain.term(x), self.domain.term(y)
        return Element(self.domain, left if left.eq(right) else z3.If(condition, left, right))


@dataclass(frozen=True, repr=False, eq=False)
class Subset(Unbounded):
    """A set of members of a domain."""

    domain: Domain
    has: Callable[[Element], Truth]

    def __repr__(self) -> str:
        return f"a set of {self.domain.name}"

    def _predicate(self, x: Value) -> Callable[[Element], Truth]:
        if isinstance(x, Subset) and x.domain is self.domain:
            return x.has
        if isinstance(x, Members) and not x.holds:
            return lambda _: False
        raise Unliftable(f"{values.kind(x)} where {self} is needed")

    def operate(self, operator: str, x: Value, y: Value) -> Value:
        """Test membership, or combine or compare two sets."""
        if operator == "in" and isinstance(x, values.Optional):
            return conjunction(negation(x.none), self.operate("in", x.value, y))
        if operator == "in":
            return self.has(Element(self.domain, self.domain.term(x)))
        left = self._predicate(x)
        right = self._predicate(y)
        member = self.domain.fresh()
        match operator:
            case "|":
                return Subset(self.domain, lambda element: disjunction(left(element), right(element)))
            case "&":
                return Subset(self.domain, lambda element: conjunction(left(element), right(element)))
            case "-":
                return Subset(self.domain, lambda element: conjunction(left(element), negation(right(element))))
            case "<=":
                return for_all([member], disjunction(negation(left(member)), right(member)))
            case "==":
                return for_all([member], values.same_truth(left(member), right(member)))
        raise Unliftable(f"{operator} on {self}")

    def choose(self, condition: Truth, x: Value, y: Value) -> Value:
        """Choose between two sets."""
        left, right = self._predicate(x), self._predicate(y)
        return Subset(self.domain, lambda element: values.choose_truth(condition, left(element), right(element)))


@dataclass(frozen=True, repr=False, eq=False)
class Table(Unbounded):
    """A tuple with one value for each member of a domain."""

    domain: Domain
    compute: Callable[[Element], Value]
    computed: dict[int, tuple[Element, Value]] = field(default_factory=dict)
    is_mapping: bool = False
    """Whether it stands for a mapping. Iteration is then refused, since it would give the keys."""

    def __repr__(self) -> str:
        return f"a {'mapping' if self.is_mapping else 'tuple'} indexed by {self.domain.name}"

    def at(self, index: Value) -> Any:  # noqa: ANN401 - a record, whose fields the caller knows
        """Return the value at an index."""
        member = Element(self.domain, self.domain.term(index))
        if member.term.get_id() not in self.computed:
            self.computed[member.term.get_id()] = member, self.compute(member)  # k keeps its id in use
        return self.computed[member.term.get_id()][1]

    def operate(self, operator: str, x: Value, y: Value) -> Value:  # noqa: ARG002 - a tuple has no operators
        """Refuse."""
        raise Unliftable(f"{operator} on {self}")

    def choose(self, condition: Truth, x: Value, y: Value) -> Value:
        """Choose between two tuples."""
        if not (isinstance(x, Table) and isinstance(y, Table) and x.domain is y.domain):
            raise Unliftable(f"{values.kind(x)} on one path, {values.kind(y)} on another")
        return Table(
            self.domain,
            lambda member: values.choose(condition, x.at(member), y.at(member)),
            is_mapping=x.is_mapping or y.is_mapping,
        )


def replaced(records: Value, index: Value, record: Value) -> Value | Provided:
    """Stand in for ``transition_system.replaced``, with a symbolic index that must be in range."""
    if isinstance(records, Table):
        changed = Element(records.domain, records.domain.term(index))
        return Table(
            records.domain,
            lambda position: values.choose(values.equal(position, changed), record, records.at(position)),
            is_mapping=records.is_mapping,
        )
    if not isinstance(records, tuple):
        raise Unliftable(f"a replacement in {values.kind(records)}")
    is_at = [values.equal(index, position) for position in range(len(records))]
    result = tuple(values.choose(is_here, record, old) for is_here, old in zip(is_at, records, strict=True))
    return Provided(disjunction(*is_at), f"an index outside 0..{len(records) - 1}", result)


def _substituted(condition: Truth, probe: Element, member: Element) -> Truth:
    """Return the condition for a member, given that for an arbitrary one. Lifting it again would be much slower."""
    return condition if isinstance(condition, bool) else z3.substitute(condition, (probe.term, member.term))


class UnboundedLifter(Lifter):
    """A lifter whose tuples and sets may be Tables and Subsets.

    A condition in ``demanded`` may mention quantified variables, so a caller must require that there is none.
    """

    def _field(self, owner: Value, node: ast.Attribute, here: Here) -> Value:
        if isinstance(owner, Element) and node.attr in owner.domain.fields:
            function, domain = owner.domain.fields[node.attr]
            return Element(domain, function(owner.term))
        return super()._field(owner, node, here)

    def _element(self, sequence: Value, index: Value, demand: values.Demand) -> Value:
        if not isinstance(sequence, Table):
            return super()._element(sequence, index, demand)
        if isinstance(index, values.Optional):
            demand(negation(index.none), "None as an index")
            index = index.value
        return sequence.at(index)

    def _set(self, elements: list[Value]) -> Value:
        if isinstance(elements[0], Element):
            domain = elements[0].domain
            members = tuple(Element(domain, domain.term(element)) for element in elements)
            return Subset(domain, lambda member: values.contains(members, member))
        return super()._set(elements)

    def _value(self, node: ast.expr, here: Here) -> Value:
        if isinstance(node, ast.SetComp):
            generator, *more = node.generators
            domain, enter = self._range(generator, here)
            probe = domain.fresh()
            is_member, inside = enter(probe)
            if more or self.value(node.elt, inside) is not probe:
                raise Unliftable(f"a set of anything but the members of {ast.unparse(generator.iter)}")
            return Subset(domain, partial(_substituted, is_member, probe))
        return super()._value(node, here)

    def _aggregate(self, function: object, argument: ast.expr, here: Here) -> Value:
        if not isinstance(argument, ast.GeneratorExp) or function not in (any, all, tuple):
            return super()._aggregate(function, argument, here)
        if function is tuple:
            domain, enter = self._range(argument.generators[0], here, ordered=True)
            is_present, inside = enter(domain.fresh())
            if len(argument.generators) > 1 or is_present is not True:
                raise Unliftable("a tuple whose length depends on a condition")
            self.value(argument.elt, inside)  # a Table is lazy, but CPython raises even for an element nobody reads
            return Table(domain, lambda member: self.value(argument.elt, enter(member)[1]))
        variables = []
        guards = []
        for generator in argument.generators:
            domain, enter = self._range(generator, here)
            variables.append(domain.fresh())
            guard, here = enter(variables[-1])
            guards.append(guard)
        body = self.truth(argument.elt, here)
        if function is any:
            return exists(variables, conjunction(*guards, body))
        return for_all(variables, disjunction(negation(conjunction(*guards)), body))

    def _range(
        self, loop: ast.comprehension, here: Here, *, ordered: bool = False
    ) -> tuple[Domain, Callable[[Element], tuple[Truth, Here]]]:
        """Return a generator's domain, and a function that gives a member's condition and variables."""
        match loop.iter:
            case ast.Call(func=ast.Name(id="enumerate") as name, args=[inner], keywords=[]):
                numbered = self.look_up(name, here) is enumerate
                collection = self.value(inner, here)
                if not numbered or not isinstance(collection, Table):
                    raise Unliftable(f"enumerate of {values.kind(collection)}")
            case _:
                numbered = False
                collection = self.value(loop.iter, here)
        if not isinstance(collection, Table | Subset):
            raise Unliftable(f"a generator over {values.kind(collection)}, whose domain is unknown")
        if isinstance(collection, Table) and collection.is_mapping:
            raise Unliftable(f"iteration over {collection}")
        if isinstance(collection, Subset) and ordered:
            raise Unliftable(f"iteration over {collection} where order matters")

        def enter(member: Element) -> tuple[Truth, Here]:
            is_present, item = (
                (collection.has(member), member) if isinstance(collection, Subset) else (True, collection.at(member))
            )
            inside = here.binding(self.bind(loop.target, (member, item) if numbered else item, here.source))
            return conjunction(is_present, *(self.truth(test, inside) for test in loop.ifs)), inside

        return collection.domain, enter
