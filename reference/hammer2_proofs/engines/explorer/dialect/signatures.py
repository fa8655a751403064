"""Translate function signatures. A record is passed as those of its fields that the function reads.

This is the lowest layer of the translator in ``explorer.translate``, which turns a model's Python into *kernels*:
functions over numbers and vectors that compile to machine code. The annotation of a parameter decides its form. The
state and the *setup* (the model's fixed parameters) each become a vector. A *record* is a NamedTuple such as a node,
and its field ``node.tid`` becomes the parameter ``node__tid``.
"""

import ast
from collections.abc import Iterable
from types import UnionType
from typing import Any, TypeGuard, Union, get_args, get_origin, get_type_hints

from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer.dialect.terms import (
    FAILED,
    RecordValue,
    Result,
    Scalar,
    Scope,
    SetupValue,
    StateValue,
)
from hammer2_proofs.engines.explorer.layout import Layout, fields_of
from hammer2_proofs.smt.source import is_record


def setup_vector(setup: Any) -> tuple[dict[str, int], list[int]]:  # noqa: ANN401  # of any model
    """Concatenate the tuples of a setup. Return the offset of each, and the values."""
    places: dict[str, int] = {}
    numbers: list[int] = []
    for name, value in zip(setup._fields, setup, strict=True):
        if isinstance(value, tuple):
            places[name] = len(numbers)
            numbers.extend(int(number) for number in value)
    return places, numbers


def attribute_uses(tree: ast.AST) -> dict[str, set[str] | None]:
    """Return the attributes read from each name, or None if the name is also used as a whole."""
    uses: dict[str, set[str] | None] = {}
    inside: set[int] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            if node.attr == "_replace":  # it copies all fields, so it uses the whole record
                continue
            inside.add(id(node.value))
            known = uses.setdefault(node.value.id, set())
            if known is not None:
                known.add(node.attr)
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load) and id(node) not in inside:
            uses[node.id] = None
    return uses


class Signatures:
    """Holds the classes of one model and the generated names in use.

    Args:
        model: the model.
        layout: the layout of its states.
        prefix: the prefix of generated names.
    """

    def __init__(self, model: Model[Any, Any], layout: Layout, prefix: str) -> None:
        self.layout = layout
        self.prefix = prefix
        self.setup = model.setup
        self.state_class = layout.state_class
        self.setup_class = type(model.setup)
        self.record_classes = set(layout.records.values())
        self.setup_places, _ = setup_vector(model.setup)
        self._names: set[str] = set()

    def _is_record(self, thing: object) -> TypeGuard[type]:
        """Return whether this is a record of the state, or another NamedTuple of plain ints."""
        if not (isinstance(thing, type) and is_record(thing)) or thing in (self.state_class, self.setup_class):
            return False
        return thing in self.record_classes or {*get_type_hints(thing).values()} == {int}

    def _head(self, scope: Scope, name: str, parameters: Iterable[str], result: str) -> str:
        """Return the first line of a generated function."""
        typed = [part for parameter in parameters for part in self._typed(scope, parameter)]
        return f"def {name}({', '.join([f'{FAILED}: ints', *typed])}) -> {result}:"

    def _given(self, result: Result) -> str:
        """Return the kernel type of a result."""
        if result.record is None:
            return "int" if result.kind == "int" else "bool"
        return "(" + ", ".join(self._field_type(result.record, name) for name in fields_of(result.record)) + ")"

    def _field_type(self, record: type, name: str) -> str:
        return "bool" if (record, name) in self.layout.flags else "int"

    def _typed(self, scope: Scope, name: str) -> list[str]:
        """Return the kernel parameters for a local name: one per field for a record."""
        match scope.locals[name]:
            case Scalar(text=text, flag=flag):
                return [f"{text}: {'bool' if flag else 'int'}"]
            case RecordValue(record=record, fields=fields):
                return [f"{text}: {self._field_type(record, field)}" for field, text in fields.items()]
            case StateValue(vector=vector):
                return [f"{vector}: values"]
            case SetupValue(vector=vector):
                return [f"{vector}: ints"]
            case other:
                raise TypeError(other)

    def _name(self, wanted: str) -> str:
        """Reserve a unique name for a generated function."""
        name = self.prefix + wanted
        while name in self._names:
            name += "_"
        self._names.add(name)
        return name

    def _result(self, scope: Scope, tree: ast.FunctionDef, annotation: object) -> Result:
        arguments = get_args(annotation) if get_origin(annotation) in (Union, UnionType) else (annotation,)
        if self.state_class in arguments:
            return Result("state", guarded=len(arguments) > 1)
        if annotation is bool:
            return Result("bool")
        if isinstance(annotation, type) and issubclass(annotation, int):
            return Result("int")
        if self._is_record(annotation):
            return Result("record", annotation)
        raise scope.refusal(tree, f"the result {annotation} is not of the dialect")

    def _parameter(
        self, scope: Scope, node: ast.arg, name: str, annotation: object
    ) -> tuple[str, type, tuple[str, ...]]:
        if annotation is self.setup_class:
            scope.bind(node, name, SetupValue(name))
            return name, self.setup_class, ()
        if annotation is self.state_class:
            scope.bind(node, name, StateValue(name))
            if scope.result.kind == "state":
                if scope.state:
                    raise scope.refusal(node, "a function that changes a state takes one state")
                scope.state = name
            return name, self.state_class, ()
        if annotation is bool:
            scope.bind(node, name, Scalar(name, True))
            return name, bool, ()
        if isinstance(annotation, type) and issubclass(annotation, int):
            scope.bind(node, name, Scalar(name, False))
            return name, int, ()
        if self._is_record(annotation):
            fields = self._used(scope, name, annotation)
            scope.bind(node, name, RecordValue(annotation, {f: f"{name}__{f}" for f in fields}))
            return name, annotation, fields
        raise scope.refusal(node, f"an argument of type {annotation} is not of the dialect")

    @staticmethod
    def _used(scope: Scope, name: str, record: type) -> tuple[str, ...]:
        uses = scope.uses.get(name, set())
        fields = fields_of(record)
        return fields if uses is None else tuple(f for f in fields if f in uses)
