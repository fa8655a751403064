"""Copy the functions of several modules with one function or constant replaced, leaving the modules unchanged."""

from collections.abc import Mapping, Sequence
from inspect import isfunction
from types import FunctionType, ModuleType
from typing import Any

type Name = tuple[str, str]
"""The names of a module and a function."""


def rebound(
    modules: Sequence[ModuleType],
    functions: Mapping[Name, FunctionType] | None = None,
    constants: Mapping[str, Any] | None = None,
) -> dict[Name, FunctionType]:
    """Return copies of all functions of these modules, by module and name, which call each other.

    Args:
        modules: their imports from each other are rebound; other imports are shared.
        functions: the replacement functions.
        constants: the replacement values, in all the modules.
    """
    spaces = {module.__name__: dict(vars(module)) for module in modules}
    result = {}
    for module in modules:
        for name, function in vars(module).items():
            if isfunction(function) and function.__module__ == module.__name__:
                text = (functions or {}).get((module.__name__, name), function)
                copy = FunctionType(text.__code__, spaces[module.__name__], name, function.__defaults__)
                copy.__annotations__ = function.__annotations__
                copy.__doc__ = function.__doc__
                result[module.__name__, name] = copy
    for space in spaces.values():
        space.update(constants or {})
        for name, value in space.items():
            if isfunction(value) and (value.__module__, value.__name__) in result:
                space[name] = result[value.__module__, value.__name__]
    return result
