"""Global names, the fields of objects, and their constructors."""

import inspect
from abc import ABC, abstractmethod
from dataclasses import MISSING, fields
from enum import EnumType
from functools import partial
from types import FunctionType, ModuleType
from typing import Any, Final

from hammer2_proofs.interpreter.classes import is_constant, is_generated, is_key, is_plain
from hammer2_proofs.interpreter.library import Library
from hammer2_proofs.interpreter.values import (
    Bytes,
    Collection,
    Method,
    Value,
    adopted,
    choose,
    is_frozen,
    is_object,
    kind_of,
)

ABSENT: Final = object()


class Objects(Library, ABC):
    """The layer of attributes."""

    def __init__(self) -> None:
        super().__init__()
        self._constants: dict[int, tuple[Value, Value]] = {}
        self._signatures: dict[object, inspect.Signature] = {}

    @abstractmethod
    def call(self, function: Value, /, *arguments: Value, **keywords: Value) -> Value:
        """Call a leaf."""

    def constant(self, value: object, name: str) -> Value:
        """Return a value that outlives the run: a constant, or a table of constants that nothing may change."""
        if id(value) not in self._constants:
            if not (is_constant(value) or _is_table(value)):
                self.refuse(f"{name} is no constant")
            self._constants[id(value)] = value, adopted(value, {})
            self._fixed[id(self._constants[id(value)][1])] = f"a change to {name}, which outlives the call"
        return self._constants[id(value)][1]

    def signature(self, function: Any) -> inspect.Signature:
        """Return the parameters of a function or a constructor."""
        if function not in self._signatures:
            self._signatures[function] = inspect.signature(function, follow_wrapped=False)
        return self._signatures[function]

    def bind(self, function: Any, arguments: tuple[Value, ...], keywords: dict[str, Value]) -> dict[str, Value]:
        """Return the value of each parameter, in their order."""
        parameters = self.signature(function).parameters
        if not keywords and len(arguments) == len(parameters):
            if all(each.kind is each.POSITIONAL_OR_KEYWORD for each in parameters.values()):
                return dict(zip(parameters, arguments, strict=True))
        passed = self.natively(partial(self.signature(function).bind, *arguments, **keywords)).arguments

        def default(name: str) -> Value:
            declared = getattr(function, "__dataclass_fields__", {}).get(name)
            if declared and declared.default_factory is not MISSING:
                return self.call(declared.default_factory)
            if parameters[name].kind is inspect.Parameter.VAR_POSITIONAL:
                return ()
            return self.constant(parameters[name].default, f"the default of {name}")

        return {name: passed[name] if name in passed else default(name) for name in parameters}

    def construct(self, kind: Any, arguments: tuple[Value, ...], keywords: dict[str, Value]) -> Value:
        """Make a dataclass or a named tuple."""
        if is_plain(kind) and hasattr(kind, "_fields") and issubclass(kind, tuple):
            return tuple.__new__(kind, self.bind(kind, arguments, keywords).values())
        is_dataclass = is_plain(kind) and is_generated(kind.__init__)
        if not is_dataclass or {each.name for each in fields(kind)} != self.signature(kind).parameters.keys():
            self.refuse(f"the constructor of {kind.__name__}")
        instance: Value = object.__new__(kind)
        for name, value in self.bind(kind, arguments, keywords).items():
            self._require_plain_field(instance, name)
            object.__setattr__(instance, name, value)
        return self.new(instance)

    def replaced(self, changes: dict[str, Value], original: Value) -> Value:
        """Return ``dataclasses.replace(original, **changes)``."""
        if not is_object(original) or not hasattr(original, "__dataclass_fields__"):
            self.refuse(f"replace of {self.described(original)}")
        kept = {each.name: self.field(each.name, original) for each in fields(original) if each.name not in changes}
        return self.construct(type(original), (), kept | changes)

    def field(self, name: str, owner: Value) -> Value:
        """Return an attribute of a leaf."""
        kind = kind_of(owner)
        if is_object(owner) or (isinstance(owner, tuple) and kind is not tuple):
            if not is_plain(kind):
                self.refuse(f"{kind.__name__} has a special method, or is no plain class")
            return self._attribute(name, owner)
        if isinstance(owner, (ModuleType, type)):
            members = owner.__members__ if isinstance(owner, EnumType) else vars(owner)
            if name in members and (isinstance(owner, ModuleType) or is_plain(owner)):
                return self.constant(members[name], name)
        elif isinstance(owner, (slice, range)) and name in ("start", "stop", "step"):
            return getattr(owner, name)
        elif owner is None or isinstance(owner, (Collection, Bytes, tuple)):
            if not hasattr(kind, name):
                self.fail(f"AttributeError: {kind.__name__} has no {name}")
            return Method(owner, name)
        return self.refuse(f"the attribute {name} of {self.described(owner)}")

    def _attribute(self, name: str, owner: Value) -> Value:
        shared = _class_attribute(type(owner), name)
        if type(shared) is property:
            return self.call(shared.fget, owner)
        if isinstance(owner, tuple):
            if name in type(owner)._fields:  # type: ignore[attr-defined]  # it is a named tuple
                return getattr(owner, name)
            if name == "_replace" or shared is getattr(tuple, name, None):
                return Method(owner, name)
        elif name in vars(owner):
            self._require_plain_field(owner, name)
            return self.usable(vars(owner)[name])
        if shared is ABSENT:
            self.fail(f"AttributeError: {type(owner).__name__} has no {name}")
        if isinstance(shared, FunctionType):
            return Method(owner, shared)
        return self.constant(shared, f"{type(owner).__name__}.{name}")

    def _require_plain_field(self, owner: Value, name: str) -> None:
        shared = type(_class_attribute(type(owner), name))
        if hasattr(shared, "__set__") or hasattr(shared, "__delete__"):
            self.refuse(f"{type(owner).__name__}.{name} is no plain field")

    def set_field(self, name: str, value: Value, owner: Value) -> None:
        """Assign to a field of a leaf."""
        if owner is None or isinstance(owner, tuple) or (is_object(owner) and is_frozen(owner)):
            self.fail(f"AttributeError: {name} of {self.described(owner)} cannot be set")
        if not is_object(owner) or not is_plain(type(owner)) or name not in vars(owner):
            self.refuse(f"an assignment to {name}, which is no field of {self.described(owner)}")
        self._require_plain_field(owner, name)
        if value is not vars(owner)[name]:
            setattr(owner, name, choose(self.changing(owner, name), value, vars(owner)[name]))


def _class_attribute(kind: type, name: str) -> object:
    for base in kind.__mro__:
        if name in vars(base):
            return vars(base)[name]
    return ABSENT


def _is_table(value: object) -> bool:
    if type(value) is dict:
        return all(map(is_key, value)) and all(map(is_constant, value.values()))
    return (type(value) is list and all(map(is_constant, value))) or (type(value) is set and all(map(is_key, value)))
