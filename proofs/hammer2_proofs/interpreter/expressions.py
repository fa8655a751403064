"""Evaluate expressions in CPython's order.

An iterator is lazy and can be used only once. So a generator expression, ``enumerate``, ``zip`` and ``reversed`` may
stand only where they are consumed at once, and no value ever holds one.
"""

import ast
import builtins
import operator
from abc import abstractmethod
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Final

from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, both, either, given
from hammer2_proofs.interpreter.classes import is_constant
from hammer2_proofs.interpreter.objects import Objects
from hammer2_proofs.interpreter.runs import SET_ORDER, Unsupported
from hammer2_proofs.interpreter.source import names_bound_by
from hammer2_proofs.interpreter.values import (
    Collection,
    Items,
    Method,
    Unusable,
    Value,
    View,
    boolean,
    choose,
    has_identity,
    kind_of,
    new_list,
    options,
)

type Comprehension = ast.ListComp | ast.SetComp | ast.DictComp | ast.GeneratorExp

BINARY: Final[dict[type, Callable[[Value, Value], Value]]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.FloorDiv: operator.floordiv,
    ast.Mod: operator.mod,
    ast.Pow: operator.pow,
    ast.BitAnd: operator.and_,
    ast.BitOr: operator.or_,
    ast.BitXor: operator.xor,
    ast.LShift: operator.lshift,
    ast.RShift: operator.rshift,
}
RELATIONS: Final[dict[type, Callable[[Value, Value], Value]]] = {
    ast.Eq: operator.eq,
    ast.NotEq: operator.eq,
    ast.Lt: operator.lt,
    ast.Gt: operator.lt,
    ast.LtE: operator.le,
    ast.GtE: operator.le,
    ast.Is: operator.is_,
    ast.IsNot: operator.is_,
}
CONSUMERS: Final = (tuple, list, set, frozenset, dict, bytes, bytearray, sum, min, max, sorted)
"""These take all items of their first argument."""
CONSUMING_METHODS: Final = ("update", "extend", "union", "difference")

UNBOUND: Final = object()
LEAKED: Final = Unusable("a variable that another round of a comprehension may have set")


def is_one_of(value: Value, *functions: object) -> bool:
    """Compare by identity, because a symbolic value has no ``==``."""
    return any(value is each for each in functions)


class Expressions(Objects):
    """The layer of expressions."""

    @abstractmethod
    def assign(self, target: ast.expr, value: Value) -> None:
        """Bind a target."""

    def test(self, node: ast.expr) -> Condition:
        """Return the truth of an expression."""
        match node:
            case ast.UnaryOp(ast.Not(), operand):
                return -self.test(operand)
            case ast.BoolOp(ast.And(), operands):
                return self._all(operands, 1)
            case ast.BoolOp(ast.Or(), operands):
                return -self._all(operands, -1)
            case ast.Compare(left, relations, operands):
                return self._chain(self.value(left), relations, operands)
        return self.truth(self.value(node))

    def _all(self, operands: list[ast.expr], sign: int) -> Condition:
        holds = TRUE
        for operand in operands:
            holds = self.provided(holds, lambda node: sign * self.test(node), operand)
        return holds

    def _chain(self, left: Value, relations: list[ast.cmpop], operands: list[ast.expr]) -> Condition:
        right, kind = self.value(operands[0]), type(relations[0])
        if kind in (ast.In, ast.NotIn):
            holds = self.contains(right, left)
        else:
            holds = self.compare(RELATIONS[kind], *((right, left) if kind in (ast.Gt, ast.GtE) else (left, right)))
        holds = -holds if kind in (ast.NotIn, ast.NotEq, ast.IsNot) else holds
        return self.provided(holds, self._chain, right, relations[1:], operands[1:]) if relations[1:] else holds

    def value(self, node: ast.expr) -> Value:
        """Return the value of an expression."""
        self.spend(1)
        self.frame.line = node.lineno
        match node:
            case ast.Name(name):
                return self._variable(name)
            case ast.Attribute(owner, name):
                return self.attribute(self.value(owner), name)
            case ast.Call():
                return self._call(self.value(node.func), node)
            case ast.Constant(constant) if is_constant(constant):
                return constant
            case ast.Subscript(owner, index):
                container, key = self.value(owner), self.value(index)
                return self.each(lambda leaf: self.get_item(leaf, key), container)
            case ast.Compare() | ast.UnaryOp(ast.Not()):
                return boolean(self.test(node))
            case ast.UnaryOp(ast.USub(), operand):
                return self.operate(operator.sub, 0, self.value(operand))
            case ast.UnaryOp(ast.Invert(), operand):
                return self.invert(self.value(operand))
            case ast.BinOp(left, sign, right) if type(sign) in BINARY:
                return self.operate(BINARY[type(sign)], self.value(left), self.value(right))
            case ast.BoolOp(sign, operands):
                return self._first_decisive(operands, 1 if isinstance(sign, ast.And) else -1)
            case ast.IfExp(test, body, orelse):
                holds = self.test(test)
                return self.join(self.under(holds, self.value, body) + self.under(-holds, self.value, orelse))
            case ast.NamedExpr(ast.Name(name), expression):
                value = self.value(expression)
                self._bind_here(name, value)
                return value
            case ast.Tuple(items):
                return self.as_tuple(self._display(items))
            case ast.List(items):
                return self._display(items)
            case ast.Set(items):
                return self.set_of(self.items(self._display(items)))
            case ast.Dict(keys, values) if all(keys):
                pairs = [(self.value(key), self.value(item)) for key, item in zip(keys, values, strict=True) if key]
                return self.dictionary([(TRUE, pair) for pair in pairs], is_ordered=True)
            case ast.ListComp():
                return self._collect(node)
            case ast.SetComp():
                return self.set_of(self._collect(node).entries)
            case ast.DictComp():
                found = self._collect(node)
                return self.dictionary(found.entries, is_ordered=found.is_ordered)
            case ast.Slice(lower, upper, step):
                bounds = [self.small(self.value(bound)) if bound else None for bound in (lower, upper, step)]
                return self.each(self._slice, *bounds)
            case ast.JoinedStr():
                return self.text(node)
            case ast.GeneratorExp():
                self.refuse("a generator that is not consumed at once; use a list")
            case ast.Lambda():
                self.refuse("a lambda that is not the key of min, max or a sort")
        return self.refuse(f"the expression {ast.unparse(node)[:60]}")

    def text(self, node: ast.JoinedStr) -> Value:
        """Return the value of an f-string. Only ``Messages`` has one."""
        return self.refuse(f"the expression {ast.unparse(node)[:60]}")

    def attribute(self, owner: Value, name: str) -> Value:
        """Return ``owner.name``."""
        return self.each(partial(self.field, name), owner)

    def _slice(self, *bounds: Value) -> slice:
        return slice(*bounds) if is_constant(slice(*bounds)) else self.refuse("a slice whose bounds are no numbers")

    def _first_decisive(self, operands: list[ast.expr], sign: int) -> Value:
        value = self.value(operands[0])
        if len(operands) == 1:
            return value
        goes_on = sign * self.truth(value)
        return self.join([(-goes_on, value), *self.under(goes_on, self._first_decisive, operands[1:], sign)])

    def _display(self, nodes: list[ast.expr]) -> Value:
        found = new_list([])
        for node in nodes:
            source = self.consumed(node.value) if isinstance(node, ast.Starred) else (self.value(node),)
            found.entries += self.items(source)
            found.is_ordered &= self.is_ordered(source)
        return self.new(found)

    # Variables

    def _variable(self, name: str) -> Value:
        frame = self.frame
        if name not in frame.names:
            value = frame.module.get(name, vars(builtins).get(name, UNBOUND))
            return self.fail(f"NameError: {name}") if value is UNBOUND else self.constant(value, name)
        value = frame.names[name]
        if any(leaf is UNBOUND for _, leaf in options(value)):
            value = self.each(lambda leaf: self.fail(f"UnboundLocalError: {name}") if leaf is UNBOUND else leaf, value)
        return self.usable(value)

    def _bind_here(self, name: str, value: Value) -> None:
        """Bind a name within an expression, which not all runs of its statement need evaluate."""
        frame = self.frame
        frame.names[name] = choose(given(frame.began, frame.live), value, frame.names[name])

    # Calls

    def _call(self, function: Value, node: ast.Call) -> Value:
        if any(keyword.arg is None for keyword in node.keywords):
            self.refuse("an argument with **")
        if any(isinstance(each, ast.Starred) for each in node.args):
            if node.keywords:
                self.refuse("an argument with * beside a keyword")
            packed = self.as_tuple(self._display(node.args))
            return self.each(lambda leaf, found: self.call(leaf, *found), function, packed)
        if node.args and isinstance(node.args[0], ast.GeneratorExp) and is_one_of(function, any, all, next):
            return self._search(function, node.args[0], node)
        methods = [leaf for _, leaf in options(function) if isinstance(leaf, Method)]
        is_method = len(methods) == len(options(function))
        is_consumer = is_one_of(function, *CONSUMERS) and not (is_one_of(function, min, max) and node.args[1:])
        is_consumer |= is_method and all(each.function in CONSUMING_METHODS for each in methods)
        if is_consumer and node.args and self._is_iterator(node.args[0]):
            arguments, keywords = self._lazy_arguments(function, node, methods)
        else:
            arguments, keywords = [*map(self.value, node.args)], self._keywords(function, node)
        self.frame.line = node.lineno
        return self.each(lambda leaf: self.call(leaf, *arguments, **keywords), function)

    def _lazy_arguments(self, function: Value, node: ast.Call, methods: list[Method]) -> tuple[Value, dict[str, Value]]:
        """CPython evaluates the other arguments before the iterator's items, and a method acts between those."""
        first, *others = node.args
        if not (others or node.keywords or methods):
            return [self.consumed(first)], {}
        cause = "an iterator beside an argument or a method, if one affects the other; use a list"
        with self.watching(cause) as watch:
            found = [self.consumed(first), *map(self.value, others)], self._keywords(function, node)
        if names_bound_by(node) or any(id(each.owner) in watch.read for each in methods):
            self.refuse(cause)
        return found

    def _keywords(self, function: Value, node: ast.Call) -> dict[str, Value]:
        sorts = is_one_of(function, min, max, sorted) or (isinstance(function, Method) and function.function == "sort")
        return {
            str(each.arg): self._key(each.value) if sorts and each.arg == "key" else self.value(each.value)
            for each in node.keywords
        }

    def _key(self, node: ast.expr) -> Value:
        if not isinstance(node, ast.Lambda):
            return self.value(node)
        parameters, frame = node.args, self.frame
        if len(parameters.args) != 1 or len([*ast.iter_child_nodes(parameters)]) != 1:
            self.refuse("a key function that has not exactly one plain parameter")

        def key(item: Value) -> Value:
            with self._scope(frame.names | {parameters.args[0].arg: item}):
                return self.value(node.body)

        return partial(key)

    def _search(self, function: Value, generator: ast.GeneratorExp, node: ast.Call) -> Value:
        """Evaluate ``any``, ``all`` or ``next``, which stop at the first item that decides."""
        others = node.args[1:]
        if node.keywords or len(others) > (function is next) or names_bound_by(*others):
            self.refuse(f"this call of {function.__name__}")
        if function is not next:
            sign = 1 if function is any else -1
            is_decided, _ = self._comprehend(generator, lambda _: sign * self.test(generator.elt))
            return boolean(sign * is_decided)
        with ExitStack() as stack:
            if others:
                stack.enter_context(self.watching("next with a default, if either changes something"))
                if names_bound_by(generator):
                    self.refuse("next with a default and an assignment")
            default = [*map(self.value, others)]
            first = self.sequence(self._collect(generator, stops=TRUE))[:1]
        is_empty = -first[0][0] if first else TRUE
        if not default:
            self.fail_if(is_empty, "StopIteration")
        return self.join(first + [(is_empty, each) for each in default])

    # Iterators

    def _is_iterator(self, node: ast.expr) -> bool:
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            return is_one_of(self._variable(node.func.id), enumerate, zip, reversed)
        return isinstance(node, ast.GeneratorExp)

    def consumed(self, node: ast.expr) -> Value:
        """Return a container with the items of an expression, for a consumer that runs no other code meanwhile."""
        if isinstance(node, ast.GeneratorExp):
            return self._collect(node)
        with self.iterating(node) as source:
            return source

    @contextmanager
    def iterating(self, node: ast.expr) -> Iterator[Value]:
        """Give a container with the items of a loop. Meanwhile, nothing may change those from which they come."""
        fixed: list[Value] = []
        try:
            yield self._source(node, fixed)
        finally:
            for container in fixed:
                del self._fixed[id(container)]

    def _source(self, node: ast.expr, fixed: list[Value]) -> Value:
        if not isinstance(node, ast.Call) or not self._is_iterator(node):
            value = self.value(node)
            for _, leaf in options(value):
                container = leaf.owner if isinstance(leaf, View) else leaf
                if has_identity(container) and id(container) not in self._fixed:
                    self._fixed[id(container)] = "a change to a container during a loop over it"
                    fixed.append(container)
            return value
        name = self.value(node.func).__name__
        sources = [self._source(each, fixed) for each in node.args]
        match name, sources, {each.arg: self.value(each.value) for each in node.keywords}:
            case "enumerate", [source, *start], keywords if len(start) + len(keywords) <= 1 and {*keywords} <= {
                "start"
            }:
                first = self.builtin("int", [*start, *keywords.values(), 0][:1], {})
                items = enumerate(self._sequence_of(source))
                return new_list((when, (self.operate(operator.add, first, k), item)) for k, (when, item) in items)
            case "reversed", [source], keywords if not keywords and not self._is_iterator(node.args[0]):
                for when, leaf in options(source):
                    self.fail_if(when if kind_of(leaf) in (set, frozenset) else FALSE, "TypeError: a set has no order")
                return new_list(reversed(self.items(source)), is_ordered=self.is_ordered(source))
            case "zip", [_, *_], keywords if {*keywords} <= {"strict"}:
                if (is_strict := self.truth(keywords.get("strict", False))) != FALSE:
                    first, *others = [self.builtin("len", [each], {}) for each in sources]
                    for other in others:  # CPython raises only at the end, which the loop may never reach
                        self.refuse_if(both(is_strict, -self.compare(operator.eq, first, other)), "unequal lengths")
                rows = zip(*map(self._sequence_of, sources), strict=False)
                return new_list((both(*[when for when, _ in row]), tuple(item for _, item in row)) for row in rows)
        return self.refuse(f"this call of {name}")

    def _sequence_of(self, source: Value) -> Items:
        if len(options(source)) > 1:
            source = new_list(self.items(source), is_ordered=self.is_ordered(source))
        return self.sequence(source)

    def iterate(self, source: Value, visit: Callable[[Condition, Value], Condition]) -> Condition:
        """Visit each item, until a visit returns true. Return the condition that one has."""
        ended = FALSE
        if self.is_ordered(source):
            for when, item in self.items(source):
                ended = either(ended, self.provided(both(when, -ended), visit, when, item))
            return ended
        # Any item can come first. So each is visited, and none may affect another.
        items, start, ends_well = self.items(source), len(self.failures), FALSE
        with self.watching(SET_ORDER):
            for when, item in items:
                before = len(self.failures)
                ends = self.provided(when, visit, when, item)
                if ends != FALSE:
                    ended = either(ended, ends)
                    ends_well = either(ends_well, both(ends, *[-each.when for each in self.failures[before:]]))
        if ends_well != FALSE and self.failures[start:]:
            is_a_race = both(ends_well, either(*[each.when for each in self.failures[start:]]))
            self.failures.insert(start, Unsupported(is_a_race, self.frame.file, self.frame.line, SET_ORDER))
        return ended

    # Comprehensions

    @contextmanager
    def _scope(self, names: dict[str, Value]) -> Iterator[None]:
        frame, outer = self.frame, self.frame.names
        frame.names = names
        try:
            yield
        finally:
            frame.names = outer

    def _comprehend(self, node: Comprehension, visit: Callable[[Condition], Condition]) -> tuple[Condition, bool]:
        """Visit each binding until a visit returns true. Return that condition, and whether the order is known."""
        loops, orders = node.generators, []
        results = (node.key, node.value) if isinstance(node, ast.DictComp) else (node.elt,)

        def level(depth: int, when: Condition) -> Condition:
            if depth == len(loops):
                return visit(when)
            unset = dict.fromkeys(names_bound_by(*loops[depth:], *results), LEAKED)

            def one_round(present: Condition, item: Value) -> Condition:
                with self._scope(self.frame.names | unset):
                    self.assign(loops[depth].target, item)
                    passes = self._all(loops[depth].ifs, 1)
                    return self.provided(passes, level, depth + 1, both(when, present, passes))

            with self.iterating(loops[depth].iter) as source:
                orders.append(self.is_ordered(source))
                return self.iterate(source, one_round)

        ended = level(0, TRUE)
        for name in names_bound_by(node):
            self._bind_here(name, LEAKED)
        return ended, all(orders)

    def _collect(self, node: Comprehension, stops: Condition = FALSE) -> Collection:
        found: Items = []

        def visit(when: Condition) -> Condition:
            if isinstance(node, ast.DictComp):
                found.append((when, (self.value(node.key), self.value(node.value))))
            else:
                found.append((when, self.value(node.elt)))
            return stops

        _, is_ordered = self._comprehend(node, visit)
        result = new_list(found, is_ordered=is_ordered)
        self.new(result)
        return result
