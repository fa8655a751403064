"""Log calls, texts and counters. They are evaluated, so that no exception or effect is lost, but have no known value.

An ``Opaque`` stands for such a value. It can be formatted, logged and counted with. Every other use is refused, so
nothing that the proof follows can depend on it.
"""

import ast
import logging
import operator
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from types import NoneType
from typing import Any, Final

from hammer2_proofs.interpreter.circuit import Condition
from hammer2_proofs.interpreter.comparisons import Relation
from hammer2_proofs.interpreter.interpreter import Interpreter
from hammer2_proofs.interpreter.operators import Operator
from hammer2_proofs.interpreter.values import (
    CONSTANT,
    NUMBERS,
    Method,
    Symbolic,
    Unusable,
    Value,
    is_object,
    options,
)

type Counters = Mapping[tuple[type, str], int | str | None]
"""The default of each field that the proof does not follow. No equality of its class may read it."""

LEVELS: Final = ("debug", "info", "warning", "error", "exception", "critical")
ONLY_LOGGED: Final = "a text, a logger or a counter, which the proof does not follow; only log it"
BY_VALUE: Final = tuple("cefgnEFG%")
"""These formats can fail for one integer and not for another."""


@dataclass(eq=False, slots=True)
class Opaque(Symbolic):
    """Any ``int``, any ``str``, a ``Logger``, or with ``object`` any value that can be printed."""

    kind: type


class Messages(Interpreter):
    """An interpreter for code that logs and counts. A counter keeps its default, whatever is assigned to it."""

    def __init__(self, stubs: Mapping[Any, Callable[..., Value]], counters: Counters) -> None:
        super().__init__(stubs)
        self._counters = counters
        self._open_messages = 0

    def described(self, leaf: Value) -> str:
        """Name the class of a leaf for a message."""
        return ONLY_LOGGED if type(leaf) is Opaque else super().described(leaf)

    def _compare(self, relation: Relation, one: Value, other: Value) -> Condition:
        if Opaque in (type(one), type(other)):
            self.refuse(f"a comparison of {ONLY_LOGGED}")
        return super()._compare(relation, one, other)

    @contextmanager
    def _in_a_message(self) -> Iterator[None]:
        """Meanwhile, a field that must not be read is opaque. So a message can name it."""
        self._open_messages += 1
        try:
            yield
        finally:
            self._open_messages -= 1

    # Logs

    def _call(self, function: Value, node: ast.Call) -> Value:
        if type(function) is not Method or type(function.owner) is not Opaque:
            return super()._call(function, node)
        with self._in_a_message():
            return super()._call(function, node)

    def constant(self, value: object, name: str) -> Value:
        """The module ``logging`` has the calls of a logger too."""
        if value is logging or isinstance(value, logging.Logger):
            return Opaque(logging.Logger)
        if value is logging.getLogger:
            self.refuse("getLogger in a function; call it once, at the top of the module")
        return super().constant(value, name)

    def method(self, owner: Value, name: str, arguments: list[Value], keywords: dict[str, Value]) -> Value:
        """``logging`` catches the errors of a format, so a call with a message cannot fail."""
        if type(owner) is not Opaque:
            return super().method(owner, name, arguments, keywords)
        if keywords or not arguments:
            self.refuse(f"this call of {name}; pass a message and its values, without keywords")
        return None

    # Texts

    def text(self, node: ast.JoinedStr) -> Value:
        """Evaluate the parts of an f-string."""
        for part in node.values:
            if isinstance(part, ast.FormattedValue):
                with self._in_a_message():
                    value = self.value(part.value)
                if isinstance(part.format_spec, ast.JoinedStr):
                    self.each(partial(self._format, part.format_spec), value if part.conversion < 0 else "")
        return Opaque(str)

    def _format(self, node: ast.JoinedStr, leaf: Value) -> None:
        """Only a specification can make a format fail, because no class has special methods."""
        parts = [str(part.value) for part in node.values if isinstance(part, ast.Constant)]
        specification = "".join(parts)
        kind = int if _is_integer(leaf) else leaf.kind if type(leaf) is Opaque else type(leaf)
        if len(parts) < len(node.values) or kind not in (int, str, NoneType) or specification.endswith(BY_VALUE):
            self.refuse("this format in an f-string; leave out the part behind the colon")
        self.natively(format, kind(), specification)

    # Counters

    def field(self, name: str, owner: Value) -> Value:
        """Return an attribute of a leaf."""
        if (type(owner), name) in self._counters:
            return Opaque(int if type(self._counters[type(owner), name]) is int else object)
        if type(owner) is Opaque and owner.kind is logging.Logger:
            if name not in LEVELS:
                self.refuse(f"{name} of logging; use only {', '.join(LEVELS)}")
            return Method(owner, name)
        if self._open_messages and is_object(owner) and type(vars(owner).get(name)) is Unusable:
            return Opaque(object)
        return super().field(name, owner)

    def set_field(self, name: str, value: Value, owner: Value) -> None:
        """Assign to a field of a leaf."""
        if (type(owner), name) in self._counters:
            self._require_countable(type(owner), name, value)
            return
        for when, leaf in options(value):
            if type(leaf) is Opaque:
                self.refuse_if(when, f"{name} gets {ONLY_LOGGED}")
        super().set_field(name, value, owner)

    def construct(self, kind: Any, arguments: tuple[Value, ...], keywords: dict[str, Value]) -> Value:
        """Make a dataclass or a named tuple."""
        instance = super().construct(kind, arguments, keywords)
        for (owner, name), default in self._counters.items():
            if owner is kind:
                self._require_countable(kind, name, vars(instance)[name])
                setattr(instance, name, default)
        return instance

    def _require_countable(self, kind: type, name: str, value: Value) -> None:
        """A counter that begins as an integer stays one, so that a sum with it cannot fail."""
        is_integer = type(self._counters[kind, name]) is int
        for when, leaf in options(value):
            if is_integer and not _is_integer(leaf):
                self.refuse_if(when, f"{kind.__name__}.{name} gets no integer; give it the default None")
            elif not isinstance(leaf, (*CONSTANT, *NUMBERS, Opaque)):
                self.refuse_if(when, f"{kind.__name__}.{name} gets an object; store only a number or a text in it")

    def _operate(self, function: Operator, one: Value, other: Value) -> Value:
        if Opaque not in (type(one), type(other)):
            return super()._operate(function, one, other)
        if function not in (operator.add, operator.sub) or not (_is_integer(one) and _is_integer(other)):
            self.refuse("this operator on a text or a counter; use an f-string, or + and - on an integer")
        return Opaque(int)

    def builtin(self, name: str, arguments: list[Value], keywords: dict[str, Value]) -> Value:
        """Call a built-in function."""
        if name in ("str", "repr") and len(arguments) == 1 and not keywords:
            return Opaque(str)
        if name in ("min", "max") and len(arguments) > 1 and not keywords:
            found = [leaf for argument in arguments for _, leaf in options(argument)]
            if Opaque in map(type, found) and all(map(_is_integer, found)):
                return Opaque(int)
        return super().builtin(name, arguments, keywords)


def _is_integer(leaf: Value) -> bool:
    return isinstance(leaf, NUMBERS) or (type(leaf) is Opaque and leaf.kind is int)
