"""Which classes and constants are plain: no code of theirs runs unseen when an instance is made, read or compared."""

import inspect
from dataclasses import dataclass
from enum import Enum, EnumType, IntEnum, StrEnum
from functools import lru_cache
from types import FunctionType, NoneType
from typing import Final, NamedTuple

from hammer2_proofs.interpreter.values import CODE


@dataclass(frozen=True)
class _Dataclass:
    field: int


class _NamedTuple(NamedTuple):
    field: int


def _special_names(kind: type) -> set[str]:
    caches = {"__slotnames__", "__annotations_cache__"}  # they appear at the first pickling, or reading of annotations
    return {name for name in vars(kind) if name.startswith("__")} - caches


GENERATED: Final = ("__eq__", "__hash__", "__setattr__")
"""A class may have these only from ``dataclass``."""


def is_generated(function: object) -> bool:
    """Return whether ``dataclass`` has written a method."""
    return isinstance(function, FunctionType) and function.__code__.co_filename == "<string>"


def is_plain(kind: type) -> bool:
    """Return whether a class is an enumeration, a named tuple or an ordinary class without special methods."""
    return _is_plain(kind)


@lru_cache(maxsize=64)
def _is_plain(kind: type) -> bool:
    if type(kind) is EnumType:
        own = [vars(kind)[name] for name in _special_names(kind)]
        is_overridden = any(inspect.isfunction(each) and each.__module__ != "enum" for each in own)
        return kind.__bases__ in ((Enum,), (IntEnum,), (StrEnum,)) and not is_overridden
    if type(kind) is not type:
        return False
    if issubclass(kind, tuple):
        return kind.__bases__ == (tuple,) and _special_names(kind) <= _special_names(_NamedTuple)
    if len(kind.__mro__) > 2 and hasattr(kind, "__dataclass_fields__"):
        return False
    return all(
        _special_names(base) <= _special_names(_Dataclass)
        and all(is_generated(vars(base)[name]) for name in GENERATED if vars(base).get(name))
        and vars(base).get("__eq__", True) is not None
        for base in kind.__mro__[:-1]
    )


def is_constant(value: object) -> bool:
    """Return whether nothing can change a value, and the interpreter knows its class."""
    kind = type(value)
    if isinstance(value, (tuple, frozenset)):
        has_bools = kind is frozenset and not all(map(is_key, value))
        return (kind in (tuple, frozenset) or is_plain(kind)) and all(map(is_constant, value)) and not has_bools
    if isinstance(value, slice):
        return all(each is None or isinstance(each, int) for each in (value.start, value.stop, value.step))
    if isinstance(value, Enum):
        return is_plain(kind)
    return kind in (int, bool, str, bytes, NoneType, range) or isinstance(value, CODE)


def is_key(value: object) -> bool:
    """Return whether a constant can be in a set, where equal values must be interchangeable."""
    if type(value) is tuple:
        return all(map(is_key, value))
    return type(value) in (int, str, bytes, NoneType) or (isinstance(value, Enum) and is_plain(type(value)))
