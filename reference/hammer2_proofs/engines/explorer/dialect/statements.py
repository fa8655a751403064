"""Translate statements: if, match, for, assignment and return.

In the specification, an action returns a new state, or None if it is disabled. Its translation changes the state vector
in place, and returns True or False. So a guard after a change is refused, since a disabled action must leave the vector
as it was. So is a change inside a loop over the state's records, which would see the new values where Python sees the
old ones.
"""

import ast

from hammer2_proofs.engines.explorer.dialect.syntax import bound_names
from hammer2_proofs.engines.explorer.dialect.terms import UNREACHABLE, Flow, RecordValue, Scalar, Scope, StateValue
from hammer2_proofs.engines.explorer.dialect.updates import Updates
from hammer2_proofs.engines.explorer.layout import fields_of


class Statements(Updates):
    """Translates the statements of a function."""

    def _body(self, scope: Scope, statements: list[ast.stmt]) -> None:
        before = len(scope.lines)
        for statement in statements:
            if scope.reachable:
                self._statement(scope, statement)
        if len(scope.lines) == before:
            scope.emit("pass")

    def _statement(self, scope: Scope, node: ast.stmt) -> None:
        match node:
            case ast.Expr(value=ast.Constant(value=str())) | ast.Pass():
                return
            case ast.Assign(targets=[ast.Name(id=name)], value=value):
                self._assign(scope, node, name, value)
            case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
                self._assign_several(scope, node, targets, values)
            case ast.AnnAssign(target=ast.Name(id=name), value=ast.expr() as value):
                self._assign(scope, node, name, value)
            case ast.AugAssign(target=ast.Name(id=name), op=op, value=value):
                old = ast.copy_location(ast.Name(name, ast.Load()), node)
                self._assign(scope, node, name, ast.copy_location(ast.BinOp(old, op, value), node))
            case ast.If(test=test, body=body, orelse=orelse):
                self._if(scope, self._condition(scope, test), body, orelse)
            case ast.Match():
                self._match(scope, node)
            case ast.For():
                self._for(scope, node)
            case ast.Continue():
                scope.emit("continue")
                scope.flow = UNREACHABLE
            case ast.Break():
                scope.emit("break")
                scope.flow = UNREACHABLE
            case ast.Return():
                self._return(scope, node)
                scope.flow = UNREACHABLE
            case _:
                raise scope.refusal(node, "a statement outside the dialect")

    def _block(self, scope: Scope, body: list[ast.stmt]) -> Flow:
        """Translate indented statements that may be skipped. Return what is known at their end."""
        before = scope.flow
        scope.depth += 1
        self._body(scope, body)
        scope.depth -= 1
        end = scope.flow
        scope.flow = before
        return end

    def _if(self, scope: Scope, condition: str, body: list[ast.stmt], orelse: list[ast.stmt]) -> None:
        scope.emit(f"if {condition}:")
        end = self._block(scope, body)
        if orelse:
            scope.emit("else:")
            scope.flow = self._block(scope, orelse)
        scope.flow = scope.flow.joined(end)

    def _match(self, scope: Scope, node: ast.Match) -> None:
        subject = scope.hoisted(self._integer(scope, node.subject))
        depth = scope.depth
        end = UNREACHABLE
        otherwise = []
        for case in node.cases:
            if isinstance(case.pattern, ast.MatchAs):  # Python allows the wildcard only as the last case
                otherwise = case.body
                break
            patterns = case.pattern.patterns if isinstance(case.pattern, ast.MatchOr) else [case.pattern]
            tests = []
            for pattern in patterns:
                if not isinstance(pattern, ast.MatchValue):
                    raise scope.refusal(node, "a case that is no constant")
                tests.append(f"{subject} == {self._integer(scope, pattern.value)}")
            scope.emit(f"if {' or '.join(tests)}:")
            end = end.joined(self._block(scope, case.body))
            scope.emit("else:")
            scope.depth += 1
        self._body(scope, otherwise)
        scope.flow = scope.flow.joined(end)
        scope.depth = depth

    def _for(self, scope: Scope, node: ast.For) -> None:
        if scope.state in bound_names(node):  # then the body may also start after a change
            scope.updated = True
        before = scope.flow
        over_records = self._loop(scope, node.target, node.iter) is not None
        scope.over_records += over_records
        self._block(scope, node.body)
        scope.over_records -= over_records
        scope.flow = before

    def _assign(self, scope: Scope, node: ast.stmt, name: str, value: ast.expr) -> None:
        known = scope.locals.get(name)
        if isinstance(known, StateValue):
            if name != scope.state:
                raise scope.refusal(node, "a change of a state in a function that returns none")
            if scope.over_records:
                raise scope.refusal(node, "a change of the state while looping over its records")
            self._update(scope, value)
            scope.updated = True
            return
        result = self._expression(scope, value)
        match result:
            case Scalar(text=text, flag=flag):
                scope.emit(f"{name} = {text}")
                scope.bind(node, name, Scalar(name, flag))
            case RecordValue():
                self._bind_record(scope, node, name, result)
            case _:
                raise scope.refusal(node, "only numbers and records have names of their own")

    def _assign_several(self, scope: Scope, node: ast.stmt, targets: list[ast.expr], values: list[ast.expr]) -> None:
        names = [target.id for target in targets if isinstance(target, ast.Name)]
        read = {part.id for value in values for part in ast.walk(value) if isinstance(part, ast.Name)}
        if not len(names) == len(targets) == len(values):
            raise scope.refusal(node, "as many names as values are wanted")
        if read & set(names):
            raise scope.refusal(node, "several names at once, whose new values depend on their old ones")
        for name, value in zip(names, values, strict=True):
            self._assign(scope, node, name, value)

    def _return(self, scope: Scope, node: ast.Return) -> None:
        value = node.value
        if value is None:
            raise scope.refusal(node, "return without a value")
        if scope.result.kind == "state":
            if isinstance(value, ast.Constant) and value.value is None:
                if scope.updated:
                    raise scope.refusal(node, "a guard after a change of the state")
                if not scope.result.guarded:
                    raise scope.refusal(node, "the result is not what the annotation says")
                scope.emit("return False")
                return
            if (
                isinstance(value, ast.Call)
                and isinstance(value.func, ast.Name)
                and self._callee(scope, value).result.guarded
            ):
                if scope.updated or not scope.result.guarded:
                    raise scope.refusal(node, "a guard after a change of the state")
                scope.emit(f"return {self._call(scope, value)}")
                return
            self._update(scope, value)
            scope.emit("return True")
            return
        result = self._expression(scope, value)
        if isinstance(result, RecordValue) and result.record is scope.result.record:
            fields = ", ".join(result.fields[field_name] for field_name in fields_of(result.record))
            scope.emit(f"return ({fields})")
        elif isinstance(result, Scalar) and scope.result.kind == ("bool" if result.flag else "int"):
            scope.emit(f"return {result.text}")
        else:
            raise scope.refusal(node, "the result is not what the annotation says")
