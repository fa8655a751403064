"""Save the state of some objects, and later put it back into the same objects.

Unlike a copy, this keeps every closure and bound method valid. An object of an unknown type is refused, and so is a
suspended coroutine.
"""

import threading
import weakref
from collections import Counter, deque
from collections.abc import Callable, Iterable
from contextlib import nullcontext
from contextvars import Context
from enum import Enum
from functools import cache, partial
from types import BuiltinMethodType, CellType, FunctionType, MethodType, ModuleType, NoneType
from typing import Any, Final

_IMMUTABLE: Final = (NoneType, int, float, str, bytes, range, Enum, type, ModuleType, nullcontext, weakref.ref)
_EMPTY_BETWEEN_CALLS: Final = (Context, threading.local)
_REFILL: Final[dict[type, Callable[[Any, Any], object]]] = {
    list: list.extend,
    deque: deque.extend,
    bytearray: bytearray.extend,
    set: set.update,
    dict: dict.update,
    Counter: dict.update,
}


class Checkpoint:
    """The state of all objects that ``root`` reaches, except through ``without``. Raises TypeError."""

    def __init__(self, root: object, without: Iterable[object] = ()) -> None:
        self._fields: Final[list[tuple[object, str, object]]] = []
        self._containers: Final[list[tuple[Any, object]]] = []
        seen = set(map(id, without))
        reached = [root]
        for value in reached:  # the list grows meanwhile
            kind: type = type(value)
            if _has_state(kind) and id(value) not in seen:
                seen.add(id(value))
                reached += self._save_container(value) if kind in _REFILL else self._save_object(value)

    def restore(self) -> None:
        """Undo all changes since the checkpoint."""
        for owner, name, value in self._fields:
            setattr(owner, name, value)
        for container, content in self._containers:
            container.clear()
            _REFILL[type(container)](container, content)

    def _save_container(self, container: Any) -> Iterable[object]:  # noqa: ANN401 - one of _REFILL
        """Return the objects that it holds."""
        self._containers.append((container, container.copy()))
        if isinstance(container, dict):
            return [*container, *container.values()]
        return () if isinstance(container, bytearray) else container

    def _save_object(self, value: object) -> Iterable[object]:
        """Return the objects that it refers to."""
        match value:
            case tuple() | frozenset():
                return value
            case FunctionType():
                return value.__closure__ or ()
            case MethodType() | BuiltinMethodType():
                return [value.__self__]
            case partial():
                return value.func, value.args, value.keywords
        kind: type = type(value)
        fields = {name: getattr(value, name) for name in _slots_of(kind)}
        if _is_frozen(kind):
            return [*fields.values(), *getattr(value, "__dict__", {}).values()]
        self._fields.extend((value, name, content) for name, content in fields.items())
        return [*fields.values(), getattr(value, "__dict__", None)]


@cache
def _has_state(kind: type) -> bool:
    return kind is not object and not issubclass(kind, _IMMUTABLE + _EMPTY_BETWEEN_CALLS)


@cache
def _is_frozen(kind: type) -> bool:
    return hasattr(kind, "__dataclass_params__") and kind.__dataclass_params__.frozen


@cache
def _slots_of(kind: type) -> list[str]:
    if kind is CellType:
        return ["cell_contents"]
    if not kind.__module__.startswith("hammer2_") or issubclass(kind, tuple(_REFILL)):
        raise TypeError(f"a checkpoint cannot save a {kind.__name__}")
    return [name for base in kind.__mro__ for name in vars(base).get("__slots__", ())]
