"""Translate expressions. A value is a scalar, a record, the state, the setup, or a tuple in one of them.

The result is source text over integers and flat vectors. The state is a vector with a slot for each field. A record
exists only during translation, as one expression for each of its fields, so the generated code allocates nothing.
``Scalar.flag`` marks a bool; bools and ints are never mixed implicitly.

Translating an expression may emit statements, such as assertions. They run exactly when CPython would evaluate it.
"""

import ast
import inspect
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from enum import IntEnum
from typing import Any

from hammer2_proofs.engines.explorer.dialect.arithmetic import INTEGERS, OPERATORS, operation, require_below
from hammer2_proofs.engines.explorer.dialect.signatures import Signatures
from hammer2_proofs.engines.explorer.dialect.terms import (
    FAILED,
    INDENT,
    NumberTuple,
    RecordTuple,
    RecordValue,
    Scalar,
    Scope,
    SetupValue,
    StateValue,
    Translated,
    Value,
)
from hammer2_proofs.engines.explorer.layout import fields_of
from hammer2_proofs.smt.source import is_enumeration

POPCOUNT = "popcount"
REDUCTIONS = ("any", "all", "sum", "max", "min")
COMPARISONS: dict[type, str] = {
    ast.Eq: "==",
    ast.NotEq: "!=",
    ast.Lt: "<",
    ast.LtE: "<=",
    ast.Gt: ">",
    ast.GtE: ">=",
}


class Expressions(Signatures, ABC):
    """Translates expressions. Subclasses translate functions and generators."""

    @abstractmethod
    def function(self, function: Callable[..., object]) -> Translated:
        """Translate a function."""

    @abstractmethod
    def _reduction(self, scope: Scope, name: str, generator: ast.GeneratorExp, keywords: list[ast.keyword]) -> Scalar:
        """Translate any, all, sum, max or min over a generator."""

    def _scalar(self, scope: Scope, node: ast.expr) -> Scalar:
        value = self._expression(scope, node)
        if not isinstance(value, Scalar):
            raise scope.refusal(node, "a number is wanted here")
        return value

    def _integer(self, scope: Scope, node: ast.expr) -> str:
        value = self._scalar(scope, node)
        if value.flag:
            raise scope.refusal(node, "an int is wanted here, not a bool")
        return value.text

    def _condition(self, scope: Scope, node: ast.expr) -> str:
        value = self._scalar(scope, node)
        if not value.flag:
            raise scope.refusal(node, "a condition must be a bool")
        return value.text

    def _record(self, scope: Scope, node: ast.expr) -> RecordValue:
        value = self._expression(scope, node)
        if not isinstance(value, RecordValue):
            raise scope.refusal(node, "a record is wanted here")
        return value

    def _expression(self, scope: Scope, node: ast.expr) -> Value:
        match node:
            case ast.Constant(value=constant):
                return self._constant(scope, node, constant)
            case ast.Name(id=name):
                if name in scope.assigned:
                    return scope.locals[name]
                if name in scope.locals:
                    raise scope.refusal(node, "a variable that may be unassigned")
                return self._constant(scope, node, scope.constants.get(name))
            case ast.Attribute():
                return self._attribute(scope, node)
            case ast.Subscript(value=inner, slice=index):
                return self._subscript(scope, node, self._expression(scope, inner), index)
            case ast.BinOp(left=left, op=op, right=right):
                first = self._integer(scope, left)
                return Scalar(operation(scope, node, first, OPERATORS[type(op)], self._integer(scope, right)), False)
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                return Scalar(f"(not {self._condition(scope, operand)})", True)
            case ast.UnaryOp(op=ast.USub(), operand=operand):
                text = self._integer(scope, operand)
                return Scalar(f"(-{text})" if text.isdigit() else operation(scope, node, "0", "-", text), False)
            case ast.UnaryOp(op=ast.Invert(), operand=operand):
                return Scalar(f"(~{self._integer(scope, operand)})", False)
            case ast.BoolOp(op=op, values=values):
                conditions = (self._condition(scope, value) for value in values)
                return self._short_circuit(scope, "and" if isinstance(op, ast.And) else "or", conditions)
            case ast.Compare():
                return self._compare(scope, node)
            case ast.Call():
                return self._call_value(scope, node)
            case _:
                raise scope.refusal(node, "an expression outside the dialect")

    @staticmethod
    def _short_circuit(scope: Scope, word: str, conditions: Iterator[str]) -> Scalar:
        """Join conditions with and or or. The iterator translates them, so their statements can be put under an if."""
        text = next(conditions)
        while True:
            start = len(scope.lines)
            condition = next(conditions, None)
            if condition is None:
                return Scalar(f"({text})", True)
            statements = scope.lines[start:]
            if not statements:
                text += f" {word} {condition}"
                continue
            del scope.lines[start:]
            result = scope.temporary()
            scope.emit(f"{result} = {text}")
            scope.emit(f"if {result}:" if word == "and" else f"if not {result}:")
            scope.lines += [INDENT + statement for statement in statements]
            scope.emit(f"{INDENT}{result} = {condition}")
            text = result

    def _constant(self, scope: Scope, node: ast.expr, value: object) -> Scalar:
        if isinstance(value, bool):
            return Scalar(str(value), True)
        # Other subclasses of int, such as IntFlag, have operators of their own.
        if isinstance(value, int) and (type(value) is int or is_enumeration(type(value))) and int(value) in INTEGERS:
            return Scalar(str(int(value)), False)
        raise scope.refusal(node, "neither an assigned variable nor a bool or 64-bit int")

    def _attribute(self, scope: Scope, node: ast.Attribute) -> Value:
        if isinstance(node.value, ast.Name) and node.value.id not in scope.locals:
            owner = scope.constants.get(node.value.id)
            if isinstance(owner, type) and issubclass(owner, IntEnum):
                return self._constant(scope, node, getattr(owner, node.attr, None))
            raise scope.refusal(node, "an unknown name")
        value = self._expression(scope, node.value)
        match value:
            case RecordValue():
                if node.attr not in value.fields:
                    raise scope.refusal(node, f"{value.record.__name__} has no field {node.attr}")
                return Scalar(value.fields[node.attr], (value.record, node.attr) in self.layout.flags)
            case StateValue(vector=vector):
                if node.attr in self.layout.tuples:
                    return RecordTuple(vector, node.attr)
                if node.attr not in self.layout.scalar_slots:
                    raise scope.refusal(node, f"the state has no field {node.attr}")
                text = f"{vector}[{self.layout.scalar_slots[node.attr]}]"
                flag = (self.state_class, node.attr) in self.layout.flags
                return Scalar(f"({text} != 0)" if flag else text, flag)
            case SetupValue(vector=vector):
                if node.attr not in fields_of(self.setup_class):
                    raise scope.refusal(node, f"the setup has no field {node.attr}")
                setting = getattr(self.setup, node.attr)
                if node.attr in self.setup_places:
                    if any(self._constant(scope, node, member).flag for member in setting):
                        raise scope.refusal(node, "a tuple of the setup holds only ints")
                    return NumberTuple(vector, self.setup_places[node.attr], len(setting))
                # Bounds and switches become constants, so that disabled code costs nothing.
                return self._constant(scope, node, setting)
            case _:
                raise scope.refusal(node, "no attribute of the dialect")

    def _subscript(self, scope: Scope, node: ast.expr, value: Value, index: ast.expr) -> Value:
        match value:
            case RecordTuple():
                position = self._index(scope, index, len(self.layout.tuples[value.name]))
                return self._element(value, position)
            case NumberTuple(vector=vector, first=first):
                return Scalar(f"{vector}[{first} + {self._index(scope, index, value.many)}]", False)
            case _:
                raise scope.refusal(node, "no index of the dialect")

    def _index(self, scope: Scope, node: ast.expr, length: int) -> str:
        """Translate an index to a name or literal. It must not be negative or too large."""
        text = self._integer(scope, node)
        constant = text.strip("()")
        if constant.removeprefix("-").isdigit() and int(constant) not in range(length):
            raise scope.refusal(node, f"no index of a tuple of {length}")
        position = scope.hoisted(text)
        require_below(scope, node, position, length, f"no index of a tuple of {length}")
        return position

    def _compare(self, scope: Scope, node: ast.Compare) -> Scalar:
        match node:
            case ast.Compare(ops=[ast.In() | ast.NotIn() as op], comparators=[ast.Tuple(elts=[_, *_] as choices)]):
                left, *others = (scope.hoisted(self._integer(scope, part)) for part in (node.left, *choices))
                text = " or ".join(f"{left} == {other}" for other in others)
                return Scalar(f"(not ({text}))" if isinstance(op, ast.NotIn) else f"({text})", True)
        return self._short_circuit(scope, "and", self._comparisons(scope, node))

    def _comparisons(self, scope: Scope, node: ast.Compare) -> Iterator[str]:
        """Translate the links of a chain such as ``a < b < c``."""
        left = self._scalar(scope, node.left)
        for op, comparator in zip(node.ops, node.comparators, strict=True):
            if type(op) not in COMPARISONS:
                raise scope.refusal(node, "in takes a tuple of numbers, and is not chained")
            right = self._scalar(scope, comparator)
            if left.flag != right.flag:
                raise scope.refusal(node, "an int compared with a bool")
            yield f"{left.text} {COMPARISONS[type(op)]} {right.text}"
            left = right

    # ------------------------------------------------------------------ records

    def _slot(self, name: str, record_field: str, index: str) -> str:
        """Return an expression for the position of a record's field in the state vector."""
        fields = fields_of(self.layout.records[name])
        first = self.layout.first_slots[name] + fields.index(record_field)
        stride = len(fields)
        if index.isdigit():
            return str(first + int(index) * stride)
        return f"{first} + {index} * {stride}"

    def _element(self, records: RecordTuple, index: str) -> RecordValue:
        record = self.layout.records[records.name]
        fields = {}
        for field_name in fields_of(record):
            text = f"{records.vector}[{self._slot(records.name, field_name, index)}]"
            fields[field_name] = f"({text} != 0)" if (record, field_name) in self.layout.flags else text
        return RecordValue(record, fields)

    def _changed_record(
        self, scope: Scope, node: ast.expr, record: type, fields: dict[str, str], keywords: list[ast.keyword]
    ) -> RecordValue:
        names = fields_of(record)
        for keyword in keywords:
            if keyword.arg not in names:
                raise scope.refusal(node, f"{record.__name__} has no field {keyword.arg}")
            value = self._scalar(scope, keyword.value)
            if value.flag != ((record, keyword.arg) in self.layout.flags):
                raise scope.refusal(keyword.value, f"{keyword.arg} is an int here and a bool there")
            fields[keyword.arg] = scope.hoisted(value.text)  # it may raise, even if nothing reads the field
        if set(fields) != set(names):
            raise scope.refusal(node, f"{record.__name__} without {sorted(set(names) - set(fields))}")
        return RecordValue(record, {field_name: fields[field_name] for field_name in names})

    def _bind_record(self, scope: Scope, node: ast.AST, name: str, value: RecordValue) -> None:
        """Assign a record to one variable for each used field. They change at once, as one may read another."""
        fields = self._used(scope, name, value.record)
        names = {field_name: f"{name}__{field_name}" for field_name in fields}
        changed = [field_name for field_name in fields if value.fields[field_name] != names[field_name]]
        if changed:
            left = ", ".join(names[field_name] for field_name in changed)
            right = ", ".join(value.fields[field_name] for field_name in changed)
            scope.emit(f"{left} = {right}")
        scope.bind(node, name, RecordValue(value.record, names))

    # ------------------------------------------------------------------ calls

    def _call_value(self, scope: Scope, node: ast.Call) -> Value:
        match node:
            case ast.Call(func=ast.Attribute(value=inner, attr="_replace"), args=[], keywords=keywords):
                value = self._record(scope, inner)
                return self._changed_record(scope, node, value.record, dict(value.fields), keywords)
            case ast.Call(func=ast.Attribute(value=inner, attr="bit_count"), args=[], keywords=[]):
                number = scope.hoisted(self._integer(scope, inner))
                return Scalar(f"{POPCOUNT}(max({number}, -{number}))", False)  # bit_count ignores the sign
            case ast.Call(func=ast.Name(id="int"), args=[inner], keywords=[]):
                return Scalar(f"int({self._scalar(scope, inner).text})", False)
            case ast.Call(func=ast.Name(id=name), args=[ast.GeneratorExp() as generator]) if name in REDUCTIONS:
                return self._reduction(scope, name, generator, node.keywords)
            case ast.Call(func=ast.Name(id=("max" | "min") as name), args=[first, second], keywords=[]):
                return Scalar(f"{name}({self._integer(scope, first)}, {self._integer(scope, second)})", False)
            case ast.Call(func=ast.Name(id=name), args=[], keywords=keywords) if self._is_record(
                scope.constants.get(name)
            ):
                record: Any = scope.constants[name]
                defaults = {}
                for field_name, default in record._field_defaults.items():
                    constant = self._constant(scope, node, default)
                    if constant.flag != ((record, field_name) in self.layout.flags):
                        raise scope.refusal(node, f"the default of {field_name} is not of its type")
                    defaults[field_name] = constant.text
                return self._changed_record(scope, node, record, defaults, keywords)
            case ast.Call(func=ast.Name()):
                text = self._call(scope, node)
                return self._call_result(scope, node, text)
            case _:
                raise scope.refusal(node, "a call outside the dialect")

    def _callee(self, scope: Scope, node: ast.Call) -> Translated:
        if not isinstance(node.func, ast.Name):
            raise scope.refusal(node, "a call outside the dialect")
        function = scope.constants.get(node.func.id)
        if not inspect.isfunction(function):
            raise scope.refusal(node, "a call of something that is no function of the dialect")
        return self.function(function)

    def _call(self, scope: Scope, node: ast.Call) -> str:
        callee = self._callee(scope, node)
        if len(node.args) != len(callee.parameters):
            raise scope.refusal(node, "arguments are given by position, all of them")
        texts = [FAILED]
        for argument, (_, kind, fields) in zip(node.args, callee.parameters, strict=True):
            value = self._expression(scope, argument)
            match value:
                case Scalar(text=text, flag=flag) if kind is (bool if flag else int):
                    texts.append(text)
                case RecordValue() if kind is value.record:
                    texts.extend(value.fields[field_name] for field_name in fields)
                case StateValue(vector=vector) if kind is self.state_class and vector not in texts:
                    if callee.result.kind == "state" and vector != scope.state:
                        raise scope.refusal(node, "only the state that is being changed can be passed on to be changed")
                    texts.append(vector)
                case SetupValue(vector=vector) if kind is self.setup_class and vector not in texts:
                    texts.append(vector)
                case _:
                    raise scope.refusal(argument, f"the argument is not what {callee.name} takes")
        return f"{callee.name}({', '.join(texts)})"

    def _call_result(self, scope: Scope, node: ast.Call, text: str) -> Value:
        result = self._callee(scope, node).result
        if result.kind == "state":
            raise scope.refusal(node, "a changed state must take the place of the old one")
        if result.record is None:
            return Scalar(text, result.kind == "bool")
        fields = fields_of(result.record)
        names = [scope.temporary() for _ in fields]
        scope.emit(f"{', '.join(names)} = {text}")
        return RecordValue(result.record, dict(zip(fields, names, strict=True)))
