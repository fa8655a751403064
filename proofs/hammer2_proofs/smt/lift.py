"""The lifter, which translates the source of dialect functions to z3 terms.

    lifter = Lifter()
    verdict = lifter.lift(resolve, slots, pfs_nmasters, prior, flags, SEED)  # any argument may be symbolic
    lifter.demanded  # the conditions under which CPython would raise
    lifter.defined  # the condition that none of them holds

It follows all paths and merges them at join points. It never approximates: a construct that it cannot translate exactly
raises ``Refused`` with its location. A lifted value is meaningful only where no condition in ``demanded`` holds.

Loops are unrolled, since every iterable has a known length. A call is lifted once for the same arguments, without the
caller's path condition; each call site then adds its own to the conditions under which the callee raises.
"""

import ast
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from types import FunctionType
from typing import Any, Final, NamedTuple

from hammer2_proofs.smt.expressions import BINARY, Demanded, Expressions, Here, Names, Partial, Provided
from hammer2_proofs.smt.source import Place, Refused, Source, class_with_own_operators, source_of
from hammer2_proofs.smt.values import (
    Members,
    Truth,
    Unbounded,
    Undefined,
    Unliftable,
    Value,
    choose,
    choose_truth,
    conjunction,
    disjunction,
    equal,
    negation,
)
from hammer2_proofs.support.words import counted

__all__ = ["Demanded", "Flow", "Lifter", "Place", "Refused", "loops"]

type Stand = Callable[..., Value | Provided]
"""A stub: Python code that builds the value of a call instead of lifting the function."""
DECLINED: Final[Any] = object()
"""A stub's result for arguments that it does not cover. The function is then lifted."""


@dataclass(frozen=True, eq=False)
class Flow:
    """The exits of a block, each with its condition relative to the block's start.

    The conditions are disjoint, and cover every case in which CPython does not raise.
    """

    onward: Truth
    names: Names
    """The variables at the normal exit."""
    continues: list[tuple[Truth, Names]] = field(default_factory=list)
    returns: list[tuple[Truth, Value]] = field(default_factory=list)


def loops(function: Callable[..., object]) -> list[ast.For]:
    """Return the top-level for statements of a function, in order."""
    return [node for node in source_of(function).tree.body if isinstance(node, ast.For)]


class Called(NamedTuple):
    """The cached result of a call, independent of the call site."""

    arguments: Mapping[str, Value | FunctionType]
    """Kept alive because the cache key uses their identities."""
    value: Value | type[Undefined]
    demanded: list[Demanded]


class Lifter(Expressions):
    """Lifts functions. ``demanded`` accumulates over all calls."""

    def __init__(self, standing_in: Mapping[Callable[..., object], Stand] | None = None) -> None:
        """Optionally replace the functions in ``standing_in`` with stubs."""
        super().__init__(self._follow)
        self._stubs = standing_in or {}
        self._sources: dict[Callable[..., object], Source] = {}
        self._call_stack: list[Callable[..., object]] = []
        self._call_cache: dict[tuple[object, ...], Called] = {}

    def lift(
        self, function: Callable[..., object], *arguments: Value | FunctionType, **named: Value | FunctionType
    ) -> Value:
        """Return the value of a call. Raises Refused, or Undefined if CPython raises on every path."""
        source = self._source(function)
        given = {**dict(zip(source.parameters, arguments, strict=False)), **named}
        if sorted(given) != sorted(source.parameters) or len(given) != len(arguments) + len(named):
            names = ", ".join(source.parameters)
            raise source.refuse(source.tree, f"{counted(len(arguments) + len(named), 'argument')}, not just ({names})")
        if kind := class_with_own_operators(tuple(given.values())):
            raise source.refuse(source.tree, f"an argument holds a {kind.__name__}, which is no plain int or tuple")
        return self._run(source, given)

    @property
    def defined(self) -> Truth:
        """The condition that nothing lifted so far raises."""
        return self._defined_since(0)

    def _defined_since(self, earlier: int) -> Truth:
        return conjunction(*(negation(demanded.when) for demanded in self.demanded[earlier:]))

    def lift_partial(self, function: Callable[..., object], *arguments: Value | FunctionType) -> tuple[Any, Truth]:
        """Return the value of a call, and the condition that this call raises nothing."""
        earlier = len(self.demanded)
        value = self.lift(function, *arguments)
        return value, self._defined_since(earlier)

    def statements(
        self, function: Callable[..., object], body: Sequence[ast.stmt], names: Names, path: Truth = True
    ) -> Flow:
        """Lift some statements of a function from the given variables, for an inductive proof of a loop."""
        return self._block(body, Here(self._source(function), names).under(path))

    # ------------------------------------------------------------ calls

    def _follow(
        self, function: FunctionType, arguments: Mapping[str, Value | FunctionType], here: Here
    ) -> Value | Provided:
        if function in self._stubs and (result := self._stubs[function](**arguments)) is not DECLINED:
            return result
        if function in self._call_stack:
            raise Unliftable(f"recursion: {function.__name__} calls itself")
        if self._source(function).function is not function:
            raise Unliftable(f"a call of {function.__name__}, whose contracts may raise")
        key = (function, *((name, id(value)) for name, value in arguments.items()))
        if key not in self._call_cache:
            self._call_cache[key] = self._lift_without_path(function, arguments)
        called = self._call_cache[key]
        for place, reason, when in called.demanded:
            self.demand_never(place, reason, when, here)
        if called.value is Undefined:
            raise Undefined
        return called.value

    def _lift_without_path(self, function: FunctionType, arguments: Mapping[str, Value | FunctionType]) -> Called:
        before = self.demanded
        self.demanded = []
        try:
            value = self._run(self._source(function), arguments)
        except Undefined:
            value = Undefined
        finally:
            demanded, self.demanded = self.demanded, before
        return Called(arguments, value, demanded)

    def _source(self, function: Callable[..., object]) -> Source:
        if function not in self._sources:
            self._sources[function] = source_of(function)
        return self._sources[function]

    def _run(self, source: Source, arguments: Mapping[str, Value | FunctionType]) -> Value:
        self._call_stack.append(source.function)
        try:
            flow = self._block(source.tree.body, Here(source, arguments))
        finally:
            self._call_stack.pop()
        if flow.onward is not False:
            raise source.refuse(source.tree, "a path that ends without return")
        if not flow.returns:
            raise Undefined
        *others, (_, result) = flow.returns
        for condition, value in reversed(others):
            try:
                result = choose(condition, value, result)
            except Unliftable as reason:
                raise source.refuse(source.tree, f"returns {reason}") from None
        return result

    # ------------------------------------------------------------ statements

    def _block(self, body: Sequence[ast.stmt], here: Here) -> Flow:
        """Lift statements in sequence, each under the condition that the earlier ones ended normally."""
        flow = Flow(True, here.names)
        for statement in body:
            if flow.onward is False:
                break
            inside = Here(here.source, flow.names, here.path).under(flow.onward)
            try:
                step = self._statement(statement, inside)
            except Undefined:  # already recorded; this path ends
                step = Flow(False, {})
            except Unliftable as reason:
                raise here.source.refuse(statement, str(reason)) from None
            flow = Flow(
                conjunction(flow.onward, step.onward),
                step.names,
                flow.continues + [(conjunction(flow.onward, when), names) for when, names in step.continues],
                flow.returns + [(conjunction(flow.onward, when), value) for when, value in step.returns],
            )
        return flow

    def _statement(self, node: ast.stmt, here: Here) -> Flow:
        match node:
            case ast.Pass() | ast.Expr():  # source_of allows no bare expression but a docstring
                return Flow(True, here.names)
            case ast.Continue():
                return Flow(False, {}, continues=[(True, here.names)])
            case ast.Return(value=expression) if expression is not None:
                return Flow(False, {}, returns=[(True, self.value(expression, here))])
            case ast.Assign(targets=[target], value=expression):
                return Flow(True, here.binding(self.bind(target, self.value(expression, here), here.source)).names)
            case ast.AnnAssign(target=ast.Name(id=name), value=expression) if expression is not None:
                return Flow(True, here.binding({name: self.value(expression, here)}).names)
            case ast.AugAssign(target=ast.Name(id=name) as target, op=op, value=expression) if type(op) in BINARY:
                before = self.value(ast.copy_location(ast.Name(name, ast.Load()), target), here)
                if isinstance(before, Members | Unbounded):
                    raise Unliftable(f"changes a set in place: write {name} = {name} ...")
                after = BINARY[type(op)](before, self.value(expression, here), self.demand(node, here))
                return Flow(True, here.binding({name: after}).names)
            case ast.If(test=test, body=body, orelse=orelse):
                return self._branch(
                    node, self.truth(test, here), body, lambda inside: self._block(orelse, inside), here
                )
            case ast.Match(subject=subject, cases=cases):
                return self._match(self.value(subject, here), cases, here)
            case ast.For():
                return self._for(node, here)
        raise Unliftable("not in the dialect")

    def _branch(
        self, node: ast.AST, test: Truth, body: Sequence[ast.stmt], otherwise: Callable[[Here], Flow], here: Here
    ) -> Flow:
        """Lift both sides of a test, and merge the variables of those that can end normally."""
        if isinstance(test, bool):
            return self._block(body, here) if test else otherwise(here)
        if_true = self._block(body, here.under(test))
        if_false = otherwise(here.under(negation(test)))
        arriving = [
            (when, flow.names)
            for when, flow in ((test, if_true), (negation(test), if_false))
            if flow.onward is not False
        ]
        always = if_true.onward is True and if_false.onward is True
        return Flow(
            always or disjunction(conjunction(test, if_true.onward), conjunction(negation(test), if_false.onward)),
            self._merged(arriving, node, here.source),
            [(conjunction(test, when), names) for when, names in if_true.continues]
            + [(conjunction(negation(test), when), names) for when, names in if_false.continues],
            [(conjunction(test, when), value) for when, value in if_true.returns]
            + [(conjunction(negation(test), when), value) for when, value in if_false.returns],
        )

    def _match(self, subject: Value, cases: Sequence[ast.match_case], here: Here) -> Flow:
        if not cases:
            return Flow(True, here.names)
        case, *rest = cases
        test = self._matches(subject, case.pattern, here)
        return self._branch(case.pattern, test, case.body, lambda inside: self._match(subject, rest, inside), here)

    def _matches(self, subject: Value, pattern: ast.pattern, here: Here) -> Truth:
        match pattern:
            case ast.MatchAs(pattern=None, name=None):
                return True
            case ast.MatchOr(patterns=patterns):
                return disjunction(*(self._matches(subject, alternative, here) for alternative in patterns))
            case ast.MatchValue(value=expression):
                if isinstance(expression, ast.Attribute) and self._enumeration_member(expression, here) is None:
                    raise here.source.refuse(pattern, "a pattern that is no number and no member of an enumeration")
                try:
                    return equal(subject, self.value(expression, here))
                except Unliftable as reason:
                    raise here.source.refuse(pattern, str(reason)) from None
        raise here.source.refuse(pattern, "not in the dialect")

    def _for(self, node: ast.For, here: Here) -> Flow:
        """Unroll a loop. Each round starts from the merge of the previous round's normal end and its continues."""
        flow = Flow(True, here.names)
        for is_present, element in self.items(node.iter, here, ordered=True):
            if flow.onward is False:
                break
            before = Here(here.source, flow.names, here.path).under(flow.onward)
            step = self._round(node, is_present, element, before)
            arriving = list(step.continues)
            if step.onward is not False:
                arriving.append((step.onward, step.names))
            returned = disjunction(*(when for when, _ in step.returns))
            flow = Flow(
                conjunction(flow.onward, negation(returned)) if arriving else False,
                self._merged(arriving, node, here.source),
                returns=flow.returns + [(conjunction(flow.onward, when), value) for when, value in step.returns],
            )
        return flow

    def _round(self, node: ast.For, is_present: Truth, element: Value, here: Here) -> Flow:
        """Lift one round of a loop. Where its element is absent, the variables stay as they are."""
        inside = here.binding(self.bind(node.target, element, here.source))
        return self._branch(node, is_present, node.body, lambda _: Flow(True, here.names), inside)

    def _merged(self, arriving: list[tuple[Truth, Names]], node: ast.AST, source: Source) -> Names:
        """Merge the variables at a join point. The conditions are disjoint, so the last one is implied."""
        if not arriving:
            return {}
        *others, (_, names) = arriving
        for condition, other_names in reversed(others):
            merged = {}
            for name in {**other_names, **names}:
                try:
                    merged[name] = _join(condition, other_names.get(name, UNBOUND), names.get(name, UNBOUND))
                except Unliftable as reason:
                    raise source.refuse(node, f"{name!r} is {reason}") from None
            names = merged
        return names


UNBOUND = Partial(False, None)


def _join(
    condition: Truth, x: Value | Partial | FunctionType, y: Value | Partial | FunctionType
) -> Value | Partial | FunctionType:
    """Return ``x if condition else y`` for variables that may be unbound."""
    if x is y:
        return x
    if isinstance(x, FunctionType) or isinstance(y, FunctionType):
        raise Unliftable("one function on one path, something else on another")
    if not isinstance(x, Partial) and not isinstance(y, Partial):
        return choose(condition, x, y)
    left = x if isinstance(x, Partial) else Partial(True, x)
    right = y if isinstance(y, Partial) else Partial(True, y)
    if left.bound is False:
        value = right.value
    elif right.bound is False:
        value = left.value
    else:
        value = choose(condition, left.value, right.value)
    return Partial(choose_truth(condition, left.bound, right.bound), value)
