"""Explain why an action is disabled, by tracing its function to the guard that failed.

The function is called to find the line at which it returns, and its local variables there. The test around that line is
then evaluated part by part. So the explanations come from the specification's own text, and cannot go out of date.
"""

import ast
import inspect
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from enum import IntEnum
from functools import cache
from inspect import isfunction
from pathlib import Path
from types import CodeType, FrameType
from typing import Any, Final, NamedTuple

from hammer2_models.replication.protocol.state import Setup, State
from hammer2_oracle.protocol.notation import CONTENTS, FORMS, TIDS, plain

Function = Callable[..., Any]
SPECIFICATION: Final = "hammer2_models.replication.protocol."
OPPOSITE: Final[Mapping[type[ast.cmpop], str]] = {
    ast.Eq: "!=", ast.NotEq: "==", ast.Lt: ">=", ast.GtE: "<", ast.Gt: "<=", ast.LtE: ">",
    ast.In: "not in", ast.NotIn: "in", ast.Is: "is not", ast.IsNot: "is",
}  # fmt: skip
SIGNS: Final[Mapping[type[ast.cmpop], str]] = {
    ast.Eq: "==", ast.NotEq: "!=", ast.Lt: "<", ast.GtE: ">=", ast.Gt: ">", ast.LtE: "<=",
    ast.In: "in", ast.NotIn: "not in", ast.Is: "is", ast.IsNot: "is not",
}  # fmt: skip


class Reason(NamedTuple):
    """A condition that disabled an action."""

    text: str
    """The source text."""
    values: str
    """The text with values substituted, or "" if that adds nothing."""
    place: str
    """The file and line."""

    def __str__(self) -> str:
        values = f" ({self.values})" if self.values else ""
        return f"{self.text}{values}, {self.place}"


class _Text(NamedTuple):
    """The syntax tree of a function, with the line numbers of its file."""

    tree: ast.FunctionDef
    file: str


@cache
def _text_of(code: CodeType) -> _Text:
    lines, first = inspect.getsourcelines(code)
    tree = ast.parse("".join(lines)).body[0]
    assert isinstance(tree, ast.FunctionDef)  # noqa: S101 - for the type checker
    ast.increment_lineno(tree, first - 1)
    return _Text(tree, Path(code.co_filename).name)


def why(m: Setup, function: Function, *arguments: Any) -> Iterator[Reason]:  # noqa: ANN401 - any arguments
    """Yield the conditions that made a specification function return None, False or True."""
    line, names = _last_line(function, arguments)
    text = _text_of(function.__code__)
    statement, test = _return_at(text.tree, line)
    scope = _Scope(m, function, names, text.file)
    value = statement.value
    if test is not None and isinstance(value, ast.Constant):
        yield from scope.because(test, wanted=True)
    elif isinstance(value, ast.Call) and (called := scope.called(value)):
        yield from why(m, called, *map(scope.value, value.args))
    elif value is not None and not isinstance(value, ast.Constant):
        yield from scope.because(value, wanted=bool(scope.value(value)))
    else:
        yield Reason(f"{function.__name__} finds no match", "", scope.place(statement))


def _last_line(function: Function, arguments: tuple[Any, ...]) -> tuple[int, dict[str, Any]]:
    """Call a function, and return the line at which it returned and its local variables."""
    last = 0
    names = dict[str, Any]()

    def watch(frame: FrameType, event: str, _: object) -> Any:  # noqa: ANN401 - required by settrace
        nonlocal last, names
        if frame.f_code is not function.__code__:
            return None
        if event == "return":
            last = frame.f_lineno
            names = dict(frame.f_locals)
        return watch

    before = sys.gettrace()
    sys.settrace(watch)
    try:
        function(*arguments)
    finally:
        sys.settrace(before)
    return last, names


def _return_at(tree: ast.FunctionDef, line: int) -> tuple[ast.Return, ast.expr | None]:
    """Return the return statement at a line, and the test that encloses it."""

    def below(statements: list[ast.stmt], test: ast.expr | None) -> Iterator[tuple[ast.Return, ast.expr | None]]:
        for statement in statements:
            if isinstance(statement, ast.Return) and statement.lineno <= line <= (statement.end_lineno or 0):
                yield statement, test
            if isinstance(statement, ast.If):
                yield from below(statement.body, statement.test)
                yield from below(statement.orelse, None)
            if isinstance(statement, ast.For):
                yield from below(statement.body, None)

    return next(below(tree.body, None))


class _Scope(NamedTuple):
    """The variables of a finished call."""

    m: Setup
    function: Function
    names: dict[str, Any]
    file: str

    def value(self, expression: ast.expr) -> Any:  # noqa: ANN401 - any value
        """Evaluate an expression."""
        code = compile(ast.Expression(expression), self.file, "eval")
        # Merge the scopes, because generator expressions cannot see eval's locals.
        return eval(code, {**self.function.__globals__, **self.names})  # noqa: S307 - our own source

    def place(self, node: ast.stmt | ast.expr) -> str:
        """Return the file and line of a node."""
        return f"{self.file}:{node.lineno}"

    def because(self, test: ast.expr, *, wanted: bool) -> Iterator[Reason]:
        """Yield the conditions that gave an expression the wanted value."""
        match test:
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                yield from self.because(operand, wanted=not wanted)
            case ast.BoolOp(op=op, values=values) if isinstance(op, ast.Or) == wanted:
                decides = next(value for value in values if bool(self.value(value)) == wanted)
                yield from self.because(decides, wanted=wanted)
            case ast.BoolOp(values=values):
                for allowed in values:
                    if not self._is_setting(allowed):
                        yield from self.because(allowed, wanted=wanted)
            case ast.Call(args=args) if (called := self.called(test)) is not None:
                yield from why(self.m, called, *map(self.value, args))
            case _:
                yield Reason(*self._describe_test(test, wanted=wanted), self.place(test))

    def _is_setting(self, test: ast.expr) -> bool:
        """Return whether a test depends only on the setup, and so explains nothing."""
        names = {node.id for node in ast.walk(test) if isinstance(node, ast.Name)}
        return names == {"m"}

    def called(self, call: ast.Call) -> Function | None:
        """Return the called function if it is a guard or an action of the specification."""
        function = self.function.__globals__.get(call.func.id) if isinstance(call.func, ast.Name) else None
        if not isfunction(function) or not function.__module__.startswith(SPECIFICATION):
            return None
        return function if function.__annotations__.get("return") in (bool, State | None) else None

    def _describe_test(self, test: ast.expr, *, wanted: bool) -> tuple[str, str]:
        if isinstance(test, ast.Compare) and len(test.ops) == 1:
            sign = (SIGNS if wanted else OPPOSITE)[type(test.ops[0])]
            sides = (test.left, test.comparators[0])
            left, right = map(self._shown, sides)
            return f"{_plain(sides[0])} {sign} {_plain(sides[1])}", f"{left} {sign} {right}"
        text = _plain(test)
        return (text if wanted else f"not {text}"), ""

    def _shown(self, side: ast.expr) -> str:
        value = self.value(side)
        name = next((n for n in re.findall(r"[a-z_]+", ast.unparse(side))[::-1] if n in FORMS), "")
        if isinstance(value, tuple):
            return "(" + ", ".join(_written(self.m, name, element) for element in value) + ")"
        return _written(self.m, name, value)


def _written(m: Setup, name: str, value: Any) -> str:  # noqa: ANN401 - any value
    if isinstance(value, IntEnum):
        return value.name
    form = FORMS.get(name)
    if isinstance(value, int) and form in (TIDS, CONTENTS):
        return plain(form.write(m, value))
    return str(value)


def _plain(expression: ast.expr) -> str:
    """Return an expression's text without the ubiquitous setup and state arguments."""
    return re.sub(r"\((?:m, )?s(?:, |(?=\)))|\(m(?:, |(?=\)))", "(", ast.unparse(expression))
