"""Execute statements. Both sides of a branch are run, and their variables are merged."""

import ast
import operator
from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from typing import Final

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, both, either
from hammer2_proofs.interpreter.containers import GROWTH
from hammer2_proofs.interpreter.expressions import BINARY, Expressions
from hammer2_proofs.interpreter.runs import SET_ORDER, Assertion, Stop
from hammer2_proofs.interpreter.source import names_bound_by
from hammer2_proofs.interpreter.values import (
    CONSTANT,
    NUMBERS,
    Items,
    Unusable,
    Value,
    any_of,
    identity,
    kind_of,
    merged,
    options,
)
from hammer2_proofs.interpreter.visits import Statement, Visits

COMMUTING: Final = (ast.Add, ast.Sub, ast.BitOr, ast.BitAnd, ast.BitXor)
BY_ORDER: Final = Unusable(SET_ORDER)


class Statements(Expressions):
    """The layer of control flow."""

    def __init__(self) -> None:
        super().__init__()
        self.visited: Visits = []

    def block(self, statements: list[ast.stmt]) -> None:
        """Execute statements."""
        frame = self.frame
        for statement in statements:
            if self.path == FALSE:
                frame.live = FALSE
                return
            self.spend(1)
            frame.line, frame.began = statement.lineno, frame.live
            self.visited.append((Statement(frame.file, frame.line, statement.col_offset), self.path))
            try:
                self._statement(statement)
            except Stop:
                frame.live = FALSE

    def _statement(self, node: ast.stmt) -> None:
        frame = self.frame
        match node:
            case ast.Pass() | ast.Expr(ast.Constant()):
                pass
            case ast.Expr(expression):
                self.value(expression)
            case ast.Assign(targets, expression):
                value = self.value(expression)
                for target in targets:
                    self.assign(target, value)
            case ast.AnnAssign(target, _, assigned) if assigned or isinstance(target, ast.Name):
                if assigned:
                    self.assign(target, self.value(assigned))
            case ast.AugAssign(target, sign, expression) if type(sign) in BINARY:
                self._augment(target, lambda old: self.in_place(BINARY[type(sign)], old, self.value(expression)))
            case ast.If(test, body, orelse):
                self._branch(self.test(test), partial(self.block, body), partial(self.block, orelse))
            case ast.Match(subject, cases):
                self._match(self.value(subject), cases)
            case ast.For() | ast.While():
                self._loop(node)
            case ast.Break() | ast.Continue():
                self._leave(frame.broken if isinstance(node, ast.Break) else frame.continued, frame.names)
            case ast.Return(result):
                self._leave(frame.returned, self.value(result) if result else None)
            case ast.Assert(test, message):  # whatever a message does, an exception follows
                holds, frame.line = self.test(test), node.lineno
                text = message.value if isinstance(message, ast.Constant) else ast.unparse(test)
                self.fail_if(-holds, f"AssertionError: {text!s}", Assertion)
            case ast.Raise():
                self.fail(ast.unparse(node), Assertion)
            case _:
                self.refuse(f"the statement {ast.unparse(node)[:60]}")

    def _leave(self, runs: Items, value: Value) -> None:
        runs.append((self.frame.live, value))
        self.frame.live = FALSE

    # Assignments

    def assign(self, target: ast.expr, value: Value) -> None:
        """Bind a target."""
        match target:
            case ast.Name(name):
                self.frame.names[name] = value
            case ast.Tuple(targets) | ast.List(targets) if not any(isinstance(each, ast.Starred) for each in targets):
                for inner, item in zip(targets, self.unpacked(value, len(targets)), strict=True):
                    self.assign(inner, item)
            case ast.Attribute(owner, name):
                self.each(partial(self.set_field, name, value), self.value(owner))
            case ast.Subscript(owner, index):
                container, key = self.value(owner), self.value(index)
                self.each(lambda leaf: self.set_item(leaf, key, value), container)
            case _:
                self.refuse(f"an assignment to {ast.unparse(target)[:60]}")

    def _augment(self, target: ast.expr, change: Callable[[Value], Value]) -> None:
        """The parts of the target are evaluated once, and its old value is read before the operand."""
        match target:
            case ast.Attribute(expression, name):
                owner = self.value(expression)
                self.each(partial(self.set_field, name, change(self.attribute(owner, name))), owner)
            case ast.Subscript(expression, index):
                owner, key = self.value(expression), self.value(index)
                value = change(self.each(lambda leaf: self.get_item(leaf, key), owner))
                self.each(lambda leaf: self.set_item(leaf, key, value), owner)
            case _:
                self.assign(target, change(self.value(target)))

    # Branches

    def _exits(self) -> tuple[int, int, int]:
        return len(self.frame.returned), len(self.frame.broken), len(self.frame.continued)

    def _gather(self, runs: Items, live: Condition) -> None:
        """Go on with all these runs, each of which has a condition and its variables."""
        frame, runs = self.frame, [run for run in runs if run[0] != FALSE]
        frame.live = live if runs else FALSE
        if runs:
            self.spend(len(frame.names) // 4)
            frame.names = {name: merged([(when, names[name]) for when, names in runs]) for name in frame.names}

    def _branch(self, condition: Condition, if_true: Callable[[], None], if_false: Callable[[], None]) -> None:
        frame = self.frame
        names, live, exits, sides, lives = frame.names, frame.live, self._exits(), [], []
        for when, action in ((condition, if_true), (-condition, if_false)):
            frame.names, frame.live = dict(names), both(live, when)
            try:
                if self.path != FALSE:
                    action()
                    sides.append((when if frame.live != FALSE else FALSE, frame.names))
                    lives.append(frame.live)
            except Stop:
                pass
        self._gather(sides, live if self._exits() == exits else either(*lives))

    def _match(self, subject: Value, cases: list[ast.match_case]) -> None:
        def fits(pattern: ast.pattern) -> Condition:
            match pattern:
                case ast.MatchValue(expression):
                    return self.compare(operator.eq, subject, self.value(expression))
                case ast.MatchSingleton(constant):
                    return self.compare(operator.is_, subject, constant)
                case ast.MatchOr(patterns):
                    found = FALSE
                    for each in patterns:
                        found = either(found, self.provided(-found, fits, each))
                    return found
                case ast.MatchAs(None, name) if name is None or pattern is cases[0].pattern:
                    if name:
                        self.frame.names[name] = subject
                    return TRUE
            return self.refuse("this pattern")

        if cases:
            self.frame.began = self.frame.live
            holds = fits(cases[0].pattern)
            if cases[0].guard:
                holds = self.provided(holds, self.test, cases[0].guard)
            self._branch(holds, partial(self.block, cases[0].body), partial(self._match, subject, cases[1:]))

    # Loops

    def _loop(self, node: ast.For | ast.While) -> None:
        frame = self.frame
        live, exits, outer, frame.broken = frame.live, self._exits(), frame.broken, []
        ended: Items = []
        try:
            if isinstance(node, ast.For):
                self._for(node)
                ended.append((frame.live, frame.names))
            else:
                self._while(node, ended)
        except Stop:
            pass
        broken, frame.broken = frame.broken, outer
        self._gather(ended, any_of(ended))
        self.block(node.orelse)
        runs = [*broken, (frame.live, frame.names)]
        self._gather(runs, live if self._exits() == exits else any_of(runs))

    def _while(self, node: ast.While, ended: Items) -> None:
        frame = self.frame
        for _ in range(limits.ROUNDS + 1):
            frame.began = frame.live
            holds = self.test(node.test)
            ended.append((both(frame.live, -holds), dict(frame.names)))
            frame.live = both(frame.live, holds)
            self._round(node.body)
            if self.path == FALSE:
                return
        frame.line = node.lineno
        self.refuse(f"a while loop with more than {limits.ROUNDS} rounds")

    def _round(self, body: list[ast.stmt]) -> None:
        frame = self.frame
        live, exits, outer, frame.continued = frame.live, self._exits(), frame.continued, []
        self.block(body)
        continued, frame.continued = frame.continued, outer
        if continued:
            runs = [*continued, (frame.live, frame.names)]
            self._gather(runs, live if self._exits() == exits else any_of(runs))

    def _for(self, node: ast.For) -> None:
        with self.iterating(node.iter) as source:
            if self.is_ordered(source):
                self._rounds(node, self.items(source), {})
            elif any(isinstance(each, ast.Return) for statement in node.body for each in ast.walk(statement)):
                self._search_in_any_order(node, source)
            else:
                self._accumulate_in_any_order(node, self.items(source))

    def _one_round(self, node: ast.For, item: Value, unset: dict[str, Unusable]) -> None:
        self.frame.names |= unset
        self.frame.began = self.frame.live
        self.assign(node.target, item)
        self._round(node.body)

    def _rounds(self, node: ast.For, items: Items, unset: dict[str, Unusable]) -> None:
        for when, item in items:
            self.spend(10)
            self._branch(when, partial(self._one_round, node, item, unset), lambda: None)

    def _accumulate_in_any_order(self, node: ast.For, items: Items) -> None:
        """The rounds commute if they only add to sets and accumulators, which none of them reads."""
        frame = self.frame
        summed = {
            name
            for name, kind in _accumulators(node).items()
            if kind is not ast.AugAssign
            or all(isinstance(leaf, NUMBERS) or kind_of(leaf) is set for _, leaf in options(frame.names[name]))
        }
        unset = dict.fromkeys(names_bound_by(node.target, *node.body) - summed, BY_ORDER)
        live = frame.live
        with self.watching(SET_ORDER, lambda _, part: part == GROWTH) as watch:
            start = len(self.failures)
            self._rounds(node, items, unset)
        if frame.broken or watch.read & watch.changed:
            del self.failures[start:]
            frame.live, frame.line = live, node.lineno
            self.refuse(SET_ORDER)
        frame.names |= unset

    def _search_in_any_order(self, node: ast.For, source: Value) -> None:
        """The rounds commute if they change nothing, and all of them that return give the same constant."""
        frame = self.frame
        unset = dict.fromkeys(names_bound_by(node.target, *node.body), BY_ORDER)
        first, start = len(frame.returned), len(self.failures)

        def visit(_present: Condition, item: Value) -> Condition:
            before = len(frame.returned)
            with self._scope(dict(frame.names)):
                self._one_round(node, item, unset)
            return any_of(frame.returned[before:])

        ended = self.iterate(source, visit)
        results = [value for _, value in frame.returned[first:]]
        if frame.broken or len({*map(identity, results)}) > 1 or not all(isinstance(x, CONSTANT) for x in results):
            del self.failures[start:]
            frame.line = node.lineno
            self.refuse(SET_ORDER)
        frame.names, frame.live = frame.names | unset, both(frame.live, -ended)


def _accumulators(loop: ast.For) -> dict[str, type]:
    """Return the variables that a loop never reads, and changes only by one operator or only to one constant."""
    nodes = [node for tree in (loop.target, *loop.body) for node in ast.walk(tree)]
    uses = Counter(node.id if isinstance(node, ast.Name) else getattr(node, "name", "") for node in nodes)
    changes: defaultdict[str, list[tuple[type, object]]] = defaultdict(list)
    for node in nodes:
        match node:
            case ast.AugAssign(ast.Name(name), sign) if isinstance(sign, COMMUTING):
                changes[name].append((ast.AugAssign, type(sign)))
            case ast.Assign([ast.Name(name)], ast.Constant(constant)):
                changes[name].append((ast.Assign, repr(constant)))
    return {name: found[0][0] for name, found in changes.items() if len(found) == uses[name] and len({*found}) == 1}
