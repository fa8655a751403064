"""Translate loops, and any, all, sum, max and min over generators.

This is one layer of the translator in ``explorer.translate``, which turns a model's Python into source for the
explorer's compiler. A state is a flat vector there, so a loop over its records, such as the nodes, becomes a loop over
their indices. A generator becomes a helper function that takes the local variables it reads as arguments.
"""

import ast

from hammer2_proofs.engines.explorer.dialect.arithmetic import operation
from hammer2_proofs.engines.explorer.dialect.expressions import Expressions
from hammer2_proofs.engines.explorer.dialect.syntax import bound_names
from hammer2_proofs.engines.explorer.dialect.terms import FAILED, INDENT, RecordTuple, Result, Scalar, Scope


class Loops(Expressions):
    """Translates loop headers and generators."""

    def _loop(self, scope: Scope, target: ast.expr, source: ast.expr) -> str | None:
        """Emit a loop header and bind its variables. For a loop over records, return the name of their index."""
        match target, source:
            case ast.Name(id=name), ast.Call(func=ast.Name(id="range")) as call:
                scope.emit(f"for {name} in range({self._bounds(scope, call)}):")
                scope.bind(target, name, Scalar(name, False))
                return None
            case ast.Tuple([ast.Name(id=index), ast.Name(id=name)]), ast.Call(ast.Name(id="enumerate"), [inner]):
                records = self._expression(scope, inner)
                scope.bind(target, index, Scalar(index, False))
            case ast.Name(id=name), _:
                records = self._expression(scope, source)
                index = scope.temporary()
            case _:
                raise scope.refusal(target, "a loop target outside the dialect")
        if not isinstance(records, RecordTuple):
            raise scope.refusal(source, "a loop over something else than range or records")
        scope.emit(f"for {index} in range({len(self.layout.tuples[records.name])}):")
        scope.depth += 1
        self._bind_record(scope, target, name, self._element(records, index))
        scope.depth -= 1
        return index

    def _bounds(self, scope: Scope, call: ast.Call) -> str:
        """Translate the arguments of range."""
        bounds = [self._integer(scope, argument) for argument in call.args]
        match bounds:
            case [_] | [_, _]:
                pass
            case [_, stop, step] if step.isdigit() and step != "0":
                operation(scope, call, stop, "+", step)  # the counter passes the stop, and must not overflow there
            case _:
                raise scope.refusal(call, "range takes one or two bounds, and a positive constant as its step")
        return ", ".join(bounds)

    def _reduction(self, scope: Scope, name: str, generator: ast.GeneratorExp, keywords: list[ast.keyword]) -> Scalar:
        """Translate a generator into its own function, so that it runs only where Python would run it."""
        default = next((keyword.value for keyword in keywords if keyword.arg == "default"), None)
        if name in ("max", "min") and default is None:
            raise scope.refusal(generator, "max and min over a generator take a default")
        captured = self._captured(scope, generator)
        inner = Scope(scope.function, scope.line, scope.path, scope.constants, Result("int"), failures=scope.failures)
        inner.uses = scope.uses
        inner.helpers = scope.helpers
        inner.locals = {local: scope.locals[local] for local in captured}
        inner.assigned = frozenset(captured)
        arguments = [FAILED, *(part.partition(":")[0] for local in captured for part in self._typed(scope, local))]
        initial = {"any": "False", "all": "True", "sum": "0"}.get(name, "_default")
        if default is not None:
            inner.locals["_default"] = Scalar("_default", False)
            captured.append("_default")
            arguments.append(self._integer(scope, default))
        function = self._name(f"{scope.function.__name__}_{name}")
        head = self._head(inner, function, captured, "bool" if name in ("any", "all") else "int")
        if name in ("sum", "max", "min"):
            inner.emit(f"_result = {initial}")
            if default is not None:
                inner.emit("_some = False")
        for loop in generator.generators:
            self._loop(inner, loop.target, loop.iter)
            inner.depth += 1
            for condition in loop.ifs:
                inner.emit(f"if not {self._condition(inner, condition)}:")
                inner.emit(INDENT + "continue")
        self._accumulate(inner, name, generator.elt)
        inner.depth = 1
        inner.emit("return " + (initial if name in ("any", "all") else "_result"))
        scope.helpers.append("\n".join([head, *inner.lines]))
        return Scalar(f"{function}({', '.join(arguments)})", name in ("any", "all"))

    def _accumulate(self, inner: Scope, name: str, element: ast.expr) -> None:
        if name in ("any", "all"):
            condition = self._condition(inner, element)
            inner.emit(f"if {condition if name == 'any' else f'not {condition}'}:")
            inner.emit(INDENT + f"return {name == 'any'}")
        elif name == "sum":
            term = self._integer(inner, element)
            # No loop runs long enough for a count to overflow.
            total = "_result + 1" if term == "1" else operation(inner, element, "_result", "+", term)
            inner.emit(f"_result = {total}")
        else:
            text = inner.hoisted(self._integer(inner, element))
            inner.emit(f"if not _some or {text} {'>' if name == 'max' else '<'} _result:")
            inner.emit(INDENT + f"_result = {text}")
            inner.emit("_some = True")

    @staticmethod
    def _captured(scope: Scope, generator: ast.GeneratorExp) -> list[str]:
        """Return the assigned variables that a generator reads, and does not hide with its own."""
        names = {node.id for node in ast.walk(generator) if isinstance(node, ast.Name)}
        for loop in generator.generators:
            names -= bound_names(loop.target)
        return sorted(names & scope.assigned)
