"""Symbolic evaluation of the dialect's expressions.

The dialect is stricter than Python. ``and``, ``or`` and ``not`` give bools, ``is`` tests only for None, and bools are
not numbers. An index must be in 0..len-1. Every element of a generator must be defined, even one that ``any`` or
``all`` would skip.

Each expression is evaluated under a *path condition*, which says when CPython reaches it. A possible exception is
recorded together with that condition. So in ``x is not None and x > 0``, the comparison needs a number only where the
first operand is true.
"""

import ast
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import IntEnum
from types import FunctionType
from typing import NamedTuple

from hammer2_proofs.smt import values
from hammer2_proofs.smt.source import Place, Source, is_constant
from hammer2_proofs.smt.values import (
    Members,
    Truth,
    Undefined,
    Unliftable,
    Value,
    choose,
    conjunction,
    disjunction,
    negation,
)


class Demanded(NamedTuple):
    """A condition under which CPython would raise. A separate proof must show that it is impossible."""

    place: Place
    what: str
    when: Truth


class Partial(NamedTuple):
    """A variable that is bound on only some paths."""

    bound: Truth
    value: Value


class Provided(NamedTuple):
    """The result of a stub that is exact only under a condition, which the lifter then demands."""

    condition: Truth
    otherwise: str
    value: Value


type Names = Mapping[str, Value | Partial | FunctionType]


class Here(NamedTuple):
    """The evaluation context: the function, its variables, and the path condition."""

    source: Source
    names: Names
    path: tuple[Truth, ...] = ()

    def under(self, condition: Truth) -> "Here":
        """Return this context with a stronger path condition."""
        return self if condition is True else Here(self.source, self.names, (*self.path, condition))

    def binding(self, names: Names) -> "Here":
        """Return this context with more variables."""
        return Here(self.source, {**self.names, **names}, self.path)


BINARY: Mapping[type[ast.operator], Callable[[Value, Value, values.Demand], Value]] = {
    ast.Add: values.add,
    ast.Sub: values.subtract,
    ast.Mult: values.multiply,
    ast.FloorDiv: values.floor_divide,
    ast.Mod: values.modulo,
    ast.LShift: values.shift_left,
    ast.RShift: values.shift_right,
    ast.BitAnd: values.bit_and,
    ast.BitOr: values.bit_or,
    ast.BitXor: values.bit_xor,
}


class Expressions:
    """The expression evaluator. ``demanded`` collects the conditions under which CPython would raise."""

    def __init__(
        self, call: Callable[[FunctionType, Mapping[str, Value | FunctionType], Here], Value | Provided]
    ) -> None:
        """Use ``call`` to evaluate calls of other dialect functions."""
        self._call_of = call
        self.demanded: list[Demanded] = []

    def demand(self, node: ast.AST, here: Here) -> values.Demand:
        """Return the callback through which an operation at this node states its preconditions."""

        def demand(condition: Truth, otherwise: str) -> None:
            if condition is not True:
                self.demand_never(here.source.place(node), otherwise, negation(condition), here)

        return demand

    def demand_never(self, place: Place, what: str, when: Truth, here: Here) -> None:
        """Record a condition that must be impossible here."""
        if (reached := conjunction(*here.path, when)) is not False:
            self.demanded.append(Demanded(place, what, reached))

    # ------------------------------------------------------------ expressions as values and as conditions

    def value(self, node: ast.expr, here: Here) -> Value:
        """Evaluate an expression. Raises Refused outside the dialect, and Undefined if CPython always raises."""
        try:
            return self._value(node, here)
        except Unliftable as reason:
            raise here.source.refuse(node, str(reason)) from None

    def truth(self, node: ast.expr, here: Here) -> Truth:
        """Evaluate a condition, in which ``and``, ``or`` and ``not`` also take sets and ints."""
        match node:
            case ast.BoolOp(op=op, values=operands):
                return self._logic(isinstance(op, ast.And), operands, here, self.truth)
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                return negation(self.truth(operand, here))
        value = self.value(node, here)
        try:
            return values.truth(value)
        except Unliftable as reason:
            raise here.source.refuse(node, str(reason)) from None

    # ------------------------------------------------------------ by construct

    def _value(self, node: ast.expr, here: Here) -> Value:
        demand = self.demand(node, here)
        match node:
            case ast.Constant(value=None | bool() | int() as constant):
                return constant
            case ast.Name():
                resolved = self.look_up(node, here)
                if callable(resolved):
                    raise Unliftable(f"{node.id} used as a value")
                return resolved
            case ast.Attribute():
                return self._attribute(node, here)
            case ast.Tuple(elts=elements):
                return self._tuple(elements, here)
            case ast.Set(elts=elements):
                return self._set([self.value(element, here) for element in elements])
            case ast.SetComp():
                return _members(list(self.elements(node, here, self.value)))
            case ast.Subscript(value=sequence, slice=ast.Slice(lower=lower, upper=upper, step=None)):
                return _cut(self.value(sequence, here), *(self._bound(bound, here) for bound in (lower, upper)))
            case ast.Subscript(value=sequence, slice=index):
                return self._element(self.value(sequence, here), self.value(index, here), demand)
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                return negation(self.truth(operand, here))
            case ast.UnaryOp(op=ast.USub(), operand=operand):
                return values.subtract(0, self.value(operand, here), demand)
            case ast.UnaryOp(op=ast.Invert(), operand=operand):
                return values.bit_not(self.value(operand, here), demand)
            case ast.BoolOp(op=op, values=operands):
                return self._logic(isinstance(op, ast.And), operands, here, self._bool)
            case ast.BinOp(op=op, left=left, right=right) if type(op) in BINARY:
                return BINARY[type(op)](self.value(left, here), self.value(right, here), demand)
            case ast.Compare(left=left, ops=[op], comparators=[right]):
                return self._compare(op, left, right, here)
            case ast.IfExp():
                return self._conditional(node, here)
            case ast.Call():
                return self._call(node, here)
        raise Unliftable("not in the dialect")

    def look_up(self, node: ast.Name, here: Here) -> Value | Callable[..., object]:
        """Resolve a name, and require that it is bound."""
        if node.id in here.names:
            resolved = here.names[node.id]
            if isinstance(resolved, Partial):
                self.demand(node, here)(resolved.bound, f"{node.id!r} is not bound")
                return resolved.value
            return resolved
        if node.id in here.source.locals:
            self.demand(node, here)(False, f"{node.id!r} is not bound")
            raise Undefined
        constant = here.source.constant(node)
        return constant if callable(constant) else values.lifted_constant(constant)

    def _attribute(self, node: ast.Attribute, here: Here) -> Value:
        member = self._enumeration_member(node, here)
        return self._field(self.value(node.value, here), node, here) if member is None else member

    def _enumeration_member(self, node: ast.Attribute, here: Here) -> int | None:
        """Return the value of ``Enumeration.MEMBER``, or None for an attribute of anything else."""
        if not isinstance(node.value, ast.Name) or node.value.id in here.names or node.value.id in here.source.locals:
            return None
        owner = here.source.constant(node.value)
        if not (isinstance(owner, type) and issubclass(owner, IntEnum)):
            return None
        if node.attr not in owner.__members__:
            raise Unliftable(f"{owner.__name__} has no member {node.attr!r}")
        return int(owner.__members__[node.attr])

    def _field(self, owner: Value, node: ast.Attribute, here: Here) -> Value:
        record = values.optional(owner)
        self.demand(node, here)(negation(record.none), "an attribute of None")
        if record.none is True:
            raise Undefined
        if node.attr not in getattr(record.value, "_fields", ()):
            raise Unliftable(f"attribute {node.attr!r} of {values.kind(record.value)}")
        field: Value = getattr(record.value, node.attr)
        return field

    def _set(self, elements: list[Value]) -> Value:
        return _members([(True, member) for member in elements])

    def _element(self, sequence: Value, index: Value, demand: values.Demand) -> Value:
        return _subscript(sequence, index, demand)

    def _tuple(self, elements: list[ast.expr], here: Here) -> Value:
        """Evaluate a tuple display, unpacking starred elements."""
        found: list[Value] = []
        for element in elements:
            if isinstance(element, ast.Starred):
                found += self.sequence(element.value, here)
            else:
                found.append(self.value(element, here))
        return tuple(found)

    def _bound(self, node: ast.expr | None, here: Here) -> int | None:
        """Evaluate a slice bound."""
        value = None if node is None else self.value(node, here)
        if value is not None and not (isinstance(value, int) and not isinstance(value, bool) and value >= 0):
            raise Unliftable("a slice whose bounds are no constants of at least 0")
        return value

    def _bool(self, node: ast.expr, here: Here) -> Truth:
        value = self.value(node, here)
        if not values.is_truth(value):
            raise here.source.refuse(node, f"and/or used for the value of {values.kind(value)}")
        return values.truth(value)

    def _logic(
        self, is_and: bool, operands: list[ast.expr], here: Here, read: Callable[[ast.expr, Here], Truth]
    ) -> Truth:
        """Evaluate and/or, with each operand under the condition that the earlier ones did not decide."""
        found: list[Truth] = []
        for operand in operands:
            try:
                found.append(read(operand, here))
            except Undefined:  # already recorded; the value is irrelevant
                if not found:
                    raise
                break
            is_undecided = found[-1] if is_and else negation(found[-1])
            if is_undecided is False:
                break
            here = here.under(is_undecided)
        return conjunction(*found) if is_and else disjunction(*found)

    def _compare(self, op: ast.cmpop, left: ast.expr, right: ast.expr, here: Here) -> Truth:
        left_value, right_value = self.value(left, here), self.value(right, here)
        demand = self.demand(left, here)
        match op:
            case ast.Is() | ast.IsNot():
                if not (isinstance(right, ast.Constant) and right.value is None):
                    raise Unliftable("is, with anything but None on its right")
                none = values.optional(left_value).none
                return none if isinstance(op, ast.Is) else negation(none)
            case ast.Eq():
                return values.equal(left_value, right_value)
            case ast.NotEq():
                return negation(values.equal(left_value, right_value))
            case ast.In():
                return values.contains(right_value, left_value)
            case ast.NotIn():
                return negation(values.contains(right_value, left_value))
            case ast.Lt():
                return values.less(left_value, right_value, demand)
            case ast.LtE():
                return values.less_or_equal(left_value, right_value, demand)
            case ast.Gt():
                return values.less(right_value, left_value, demand)
            case ast.GtE():
                return values.less_or_equal(right_value, left_value, demand)
        raise Unliftable("not in the dialect")

    def _conditional(self, node: ast.IfExp, here: Here) -> Value:
        test = self.truth(node.test, here)
        if isinstance(test, bool):
            return self.value(node.body if test else node.orelse, here)
        found: list[Value] = []
        for branch, condition in ((node.body, test), (node.orelse, negation(test))):
            try:
                found.append(self.value(branch, here.under(condition)))
            except Undefined:  # already recorded; use the other branch
                continue
        if not found:
            raise Undefined
        return choose(test, found[0], found[-1])

    # ------------------------------------------------------------ collections

    def sequence(self, node: ast.expr, here: Here) -> tuple[Value, ...]:
        """Return the elements of an iterable in order. Refuse it if the presence of one depends on a condition."""
        members = []
        for is_present, member in self.items(node, here, ordered=True):
            if is_present is not True:
                raise Unliftable("a tuple whose length depends on a condition")
            members.append(member)
        return tuple(members)

    def items(self, node: ast.expr, here: Here, *, ordered: bool = False) -> list[tuple[Truth, Value]]:
        """Return the elements of an iterable, each with the condition under which it is present.

        ``enumerate``, ``range`` and ``zip`` are supported only here. With ``ordered``, sets are refused.
        A caller that has no use for the conditions must call ``sequence`` instead.
        """
        if isinstance(node, ast.GeneratorExp):
            return list(self.elements(node, here, self.value, ordered=ordered))
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            function = self.look_up(node.func, here)
            if function is enumerate or function is range or function is zip:
                return [(True, value) for value in self._run_over(function, node, here)]
        value = self.value(node, here)
        if isinstance(value, tuple):
            return [(True, member) for member in value]
        if isinstance(value, Members) and not ordered:
            return [(is_present, k) for k, is_present in sorted(value.holds.items())]
        detail = " where order matters" if ordered else ""
        raise here.source.refuse(node, f"iteration over {values.kind(value)}{detail}")

    def _run_over(self, function: object, node: ast.Call, here: Here) -> Sequence[Value]:
        """Evaluate a call of enumerate, range or zip, whose length must be constant."""
        found = [self.value(argument, here) for argument in node.args]
        options = {keyword.arg: self.value(keyword.value, here) for keyword in node.keywords}
        tuples = [value for value in found if isinstance(value, tuple)]
        numbers = [value for value in found if isinstance(value, int) and not isinstance(value, bool)]
        if function is enumerate and len(tuples) == len(found) == 1 and not options:
            return list(enumerate(tuples[0]))
        if function is range and len(numbers) == len(found) and not options:
            with suppress(TypeError, ValueError):  # too few or too many arguments, or a step of 0
                return range(*numbers)
        if function is zip and len(tuples) == len(found) and options.keys() == {"strict"}:
            if options["strict"] is True and len({len(value) for value in tuples}) == 1:
                return list(zip(*tuples, strict=True))
        raise here.source.refuse(
            node, "not enumerate(tuple), range(constants), or zip(tuples, strict=True) of one length"
        )

    def elements[T](
        self,
        node: ast.GeneratorExp | ast.SetComp,
        here: Here,
        read: Callable[[ast.expr, Here], T],
        *,
        ordered: bool = False,
    ) -> Iterator[tuple[Truth, T]]:
        """Evaluate a comprehension's elements with ``read``, each with the condition under which it is present."""

        def each(generators: list[ast.comprehension], here: Here, is_present: Truth) -> Iterator[tuple[Truth, T]]:
            if not generators:
                yield is_present, read(node.elt, here)
                return
            generator, *inner = generators
            for guard, member in self.items(generator.iter, here, ordered=ordered):
                try:
                    inside = here.binding(self.bind(generator.target, member, here.source)).under(guard)
                    condition = conjunction(is_present, guard)
                    for test in generator.ifs:
                        holds = self.truth(test, inside)
                        condition, inside = conjunction(condition, holds), inside.under(holds)
                    if condition is not False:
                        yield from each(inner, inside, condition)
                except Undefined:  # already recorded; skip the element
                    continue

        return each(node.generators, here, True)

    def bind(self, target: ast.expr, x: Value, source: Source) -> dict[str, Value]:
        """Return the variables that assigning x to a target binds."""
        match target:
            case ast.Name(id=name):
                return {name: x}
            case ast.Tuple(elts=targets) if isinstance(x, tuple) and len(x) == len(targets):
                bindings: dict[str, Value] = {}
                for inner_target, part in zip(targets, x, strict=True):
                    bindings |= self.bind(inner_target, part, source)
                return bindings
        raise source.refuse(target, f"assignment of {values.kind(x)} to this target")

    # ------------------------------------------------------------ calls

    def _call(self, node: ast.Call, here: Here) -> Value:
        match node.func:
            case ast.Attribute(value=owner, attr="_replace"):
                return self._replace(self.value(owner, here), node, here)
            case ast.Attribute(value=owner, attr="bit_count") if not node.args and not node.keywords:
                return values.bit_count(self.value(owner, here))
        if not isinstance(node.func, ast.Name):
            raise here.source.refuse(node.func, "a call of something that is no name")
        function = self.look_up(node.func, here)
        if isinstance(function, FunctionType):
            code = function.__code__
            result = self._call_of(function, self._arguments(node, code.co_varnames[: code.co_argcount], here), here)
            if isinstance(result, Provided):
                self.demand(node, here)(result.condition, result.otherwise)
                return result.value
            return result
        if isinstance(function, type) and hasattr(function, "_fields") and hasattr(function, "_field_defaults"):
            defaults = [name for name, default in function._field_defaults.items() if is_constant(default)]
            absent = {name: values.lifted_constant(function._field_defaults[name]) for name in defaults}
            record: Value = function(**{**absent, **self._arguments(node, function._fields, here, defaults)})
            return record
        if function is max or function is min:
            return self._extreme(function is max, node, here)
        if not node.keywords and len(node.args) == 1:
            return self._aggregate(function, node.args[0], here)
        if (function is set or function is frozenset) and not node.args and not node.keywords:
            return Members({})
        raise Unliftable("not in the dialect")

    def _arguments(
        self, node: ast.Call, parameters: Sequence[str], here: Here, defaults: Sequence[str] = ()
    ) -> dict[str, Value | FunctionType]:
        """Match a call's arguments to parameter names. Only those in ``defaults`` may be missing."""
        given = [
            *zip(parameters, node.args, strict=False),
            *((keyword.arg or "**", keyword.value) for keyword in node.keywords),
        ]
        names = [name for name, _ in given]
        missing = [name for name in parameters if name not in names and name in defaults]
        if sorted([*names, *missing]) != sorted(parameters) or len(node.args) > len(parameters):
            raise Unliftable(f"arguments other than ({', '.join(parameters)})")
        return {name: self._argument(argument, here) for name, argument in given}

    def _argument(self, node: ast.expr, here: Here) -> Value | FunctionType:
        if isinstance(node, ast.Name):
            resolved = self.look_up(node, here)
            if isinstance(resolved, FunctionType):
                return resolved
        return self.value(node, here)

    def _replace(self, record: Value, node: ast.Call, here: Here) -> Value:
        """Evaluate ``record._replace(field=...)``."""
        fields = {keyword.arg: self.value(keyword.value, here) for keyword in node.keywords}
        known = getattr(record, "_fields", ())
        if node.args or not known or not set(fields) <= set(known) or not isinstance(record, tuple):
            raise Unliftable(f"_replace of {values.kind(record)} with {', '.join(map(str, fields))}")
        return values.rebuilt(record, [fields.get(name, value) for name, value in zip(known, record, strict=True)])

    def _aggregate(self, function: object, argument: ast.expr, here: Here) -> Value:
        """Evaluate a one-argument builtin."""
        if function is any:
            return disjunction(
                *(conjunction(is_present, member) for is_present, member in self._conditions(argument, here))
            )
        if function is all:
            return conjunction(
                *(disjunction(negation(is_present), member) for is_present, member in self._conditions(argument, here))
            )
        if function is bool:
            return self.truth(argument, here)
        if function is frozenset and isinstance(argument, ast.Set | ast.SetComp):
            return self.value(argument, here)
        if function is len:
            return _length(self.value(argument, here))
        if function is sum:
            return self._sum(argument, here)
        if function is tuple:
            return self.sequence(argument, here)
        raise Unliftable("not in the dialect")

    def _conditions(self, node: ast.expr, here: Here) -> list[tuple[Truth, Truth]]:
        if isinstance(node, ast.GeneratorExp):
            return list(self.elements(node, here, self.truth))
        return [(is_present, values.truth(member)) for is_present, member in self.items(node, here)]

    def _extreme(self, is_max: bool, node: ast.Call, here: Here) -> Value:
        """Evaluate max or min of a collection or of several numbers."""
        if len(node.args) == 1 and [keyword.arg for keyword in node.keywords] in ([], ["default"]):
            items = self.items(node.args[0], here)
        elif len(node.args) > 1 and not node.keywords:
            items = [(True, self.value(argument, here)) for argument in node.args]
        else:
            raise Unliftable("max and min take a collection and perhaps a default, or several numbers")
        demand = self.demand(node, here)
        has_any: Truth = False
        best: Value = None
        for is_present, item in self._numbers(items, node, here):
            candidate = item
            if has_any is not False:
                better = values.less(best, candidate, demand) if is_max else values.less(candidate, best, demand)
                candidate = choose(conjunction(is_present, disjunction(negation(has_any), better)), candidate, best)
            best = candidate
            has_any = disjunction(has_any, is_present)
        if node.keywords:
            default = self.value(node.keywords[0].value, here)
            return default if has_any is False else choose(has_any, best, default)
        demand(has_any, f"{'max' if is_max else 'min'} of nothing")
        if has_any is False:
            raise Undefined
        return best

    def _sum(self, node: ast.expr, here: Here) -> Value:
        total: Value = 0
        demand = self.demand(node, here)
        for is_present, item in self._numbers(self.items(node, here), node, here):
            total = values.add(total, choose(is_present, values.number(item, demand), 0), demand)
        return total

    def _numbers(self, items: list[tuple[Truth, Value]], node: ast.expr, here: Here) -> Iterator[tuple[Truth, Value]]:
        """Yield the items, and require that each is a number where it is present."""
        for is_present, item in items:
            demand = self.demand(node, here.under(is_present))
            try:
                number = item if isinstance(item, values.Bits) else values.number(item, demand)
            except Undefined:  # already recorded; the others still count where this one is absent
                continue
            yield is_present, number


def _members(items: list[tuple[Truth, Value]]) -> Members:
    """Build a set from conditionally present elements."""
    holds: dict[int, Truth] = {}
    for is_present, member in items:
        if (
            isinstance(member, values.Bits)
            and member.sign is False
            and max(member.bit, default=0) <= values.MAX_SHIFT_BIT
        ):
            candidates: Sequence[int] = range(2 << max(member.bit, default=0))
        elif isinstance(member, int) and not isinstance(member, bool):
            candidates = [member]
        else:
            raise Unliftable(f"{values.kind(member)} that is no constant number, as the element of a set")
        for k in candidates:
            holds[k] = disjunction(holds.get(k, False), conjunction(is_present, values.equal(member, k)))
    return Members(holds)


def _length(value: Value) -> Value:
    if isinstance(value, Members):
        return values.count([is_present for _, is_present in sorted(value.holds.items())])
    if isinstance(value, tuple) and not hasattr(value, "_fields"):
        return len(value)
    raise Unliftable(f"the length of {values.kind(value)}")


def _cut(sequence: Value, lower: int | None, upper: int | None) -> Value:
    if not isinstance(sequence, tuple) or hasattr(sequence, "_fields"):
        raise Unliftable(f"a slice of {values.kind(sequence)}")
    return sequence[lower:upper]


def _subscript(sequence: Value, index: Value, demand: values.Demand) -> Value:
    """Select a tuple's element by a chain of choices. The index must be in range, so the last needs no test."""
    if not isinstance(sequence, tuple) or hasattr(sequence, "_fields"):
        raise Unliftable(f"a subscript of {values.kind(sequence)}")
    position = values.number(index, demand)
    within = [candidate for candidate in range(len(sequence)) if not isinstance(position, int) or position == candidate]
    demand(
        disjunction(*(values.equal(position, candidate) for candidate in within)),
        f"an index outside 0..{len(sequence) - 1}",
    )
    if not within:
        raise Undefined
    *others, last = within
    result = sequence[last]
    for candidate in reversed(others):
        result = choose(values.equal(position, candidate), sequence[candidate], result)
    return result
