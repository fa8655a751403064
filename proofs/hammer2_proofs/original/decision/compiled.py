"""Compiling the decision with numba, from the same source that CPython runs and the lifter lifts.

numba's own cache watches only a function's own file, so it would miss a change to a callee or constant elsewhere. The
cache directory is therefore named after a digest of everything that is compiled.

numba reads bytecode, so it overlooks no syntax. It differs from CPython in two ways that are not detected here: ints
wrap at 64 bits, and an unassigned variable may be read as 0.
"""

import builtins
import functools
import hashlib
import os
import pickle
import shutil
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from enum import IntEnum
from importlib.metadata import version
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final, ParamSpec, TypeVar, cast
from unittest.mock import patch

import numba
import numba.core.config
import numpy as np

from hammer2_proofs.engines.smt.source import codes_in
from hammer2_proofs.support.paths import cache_home

P = ParamSpec("P")
T = TypeVar("T")

OUTER: Final[dict[str, Any]] = {"error_model": "python", "boundscheck": True}
"""Options for functions that Python calls. A division by zero or an index out of range raises, as in CPython."""
INNER: Final[dict[str, Any]] = {**OUTER, "forceinline": True, "no_cpython_wrapper": True}
"""Options for functions that only compiled code calls. Inlining makes them three times faster."""

KEPT_DAYS: Final = 30
"""Cached code that has been unused for this long is removed when other code is compiled."""


class NotCompilable(TypeError):
    """A global's value cannot be digested, so a change to it could go unnoticed."""


def compiled(
    function: Callable[P, T], *, arguments: Sequence[type] = (), cache: bool = True, **substitutes: object
) -> Callable[P, T]:
    """Compile a function and the project functions that it calls.

    Args:
        function: a plain function. The functions that it calls by a global name are compiled with it.
        arguments: the NamedTuple types of its arguments, whose field order is compiled in.
        cache: whether to read and write compiled code on disk.
        substitutes: replacement values for global names in ``function``, such as another decision.

    Raises:
        NotCompilable: a global is not a number, NamedTuple, IntEnum, dtype, function or numpy.
    """
    bare = _Reader().copy(cast(FunctionType, function), substitutes)
    plain = numba.njit(bare, **OUTER)
    if not cache:
        return cast(Callable[P, T], plain)
    directory = cache_root() / digest(function, *arguments, **substitutes)
    try:
        kept = _kept_in(directory, bare)
    except (OSError, RuntimeError):  # no writable cache, for which numba raises RuntimeError
        return cast(Callable[P, T], plain)

    @functools.wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return cast(T, kept(*args, **kwargs))
        except (OSError, EOFError, pickle.UnpicklingError):  # a full disk or a damaged file: run without the cache
            shutil.rmtree(directory, ignore_errors=True)
            return cast(T, plain(*args, **kwargs))

    return call


def cache_root() -> Path:
    """Return the directory of compiled decisions, under $HAMMER2_CACHE or the user's cache directory."""
    return cache_home() / "decisions"


def _kept_in(directory: Path, function: FunctionType) -> Callable[..., Any]:
    """Return a dispatcher that caches in a directory, and remove unused sibling directories."""
    if not directory.exists():
        for other in directory.parent.glob("*"):
            with suppress(OSError):
                if time.time() - other.stat().st_mtime > KEPT_DAYS * 24 * 3600:
                    shutil.rmtree(other)
        directory.mkdir(parents=True, exist_ok=True)
    os.utime(directory)
    with patch.object(numba.core.config, "CACHE_DIR", str(directory)):
        return cast(Callable[..., Any], numba.njit(function, cache=True, **OUTER))


def globals_of(function: FunctionType) -> dict[str, object]:
    """Return the values of the global names that a function uses, excluding builtins."""
    names = {name for code in codes_in(function.__code__) for name in code.co_names}
    return {name: function.__globals__[name] for name in sorted(names) if name in function.__globals__}


class _Reader:
    """Copies each function once, with globals that numba understands."""

    def __init__(self) -> None:
        self.dispatchers: dict[FunctionType, object] = {}

    def copy(self, function: FunctionType, substitutes: Mapping[str, object]) -> FunctionType:
        """Return a copy of a function with its own globals."""
        values = globals_of(function) | dict(substitutes)
        namespace = {name: self.understood(value) for name, value in values.items()}
        namespace |= {"__name__": function.__module__, "__builtins__": builtins}
        copy = FunctionType(function.__code__, namespace, function.__name__, function.__defaults__)
        copy.__qualname__ = function.__qualname__
        return copy

    def understood(self, value: object) -> object:
        """Convert a global value to one that numba accepts."""
        if isinstance(value, FunctionType):
            if value not in self.dispatchers:
                self.dispatchers[value] = numba.njit(self.copy(value, {}), **INNER)
            return self.dispatchers[value]
        if isinstance(value, type) and issubclass(value, IntEnum):
            # numba gives IntEnum members a separate type that it does not unify with int.
            numbers = ModuleType(value.__name__)
            vars(numbers).update({name: int(member) for name, member in value.__members__.items()})
            return numbers
        return value


def digest(function: Callable[..., object], *arguments: type, **substitutes: object) -> str:
    """Hash everything that is compiled with a function: its code, constants, callees and argument types."""
    versions = (sys.version, np.__version__, numba.__version__, version("llvmlite"))
    content = hashlib.sha256(repr((versions, INNER, [_content("argument", one) for one in arguments])).encode())
    seen: set[object] = set()

    def add(name: str, value: object) -> None:
        content.update(f"{name} = {_content(name, value)}\n".encode())
        if isinstance(value, FunctionType) and value not in seen:
            seen.add(value)
            for inner, its_value in (globals_of(value) | (substitutes if value is function else {})).items():
                add(inner, its_value)

    add("", function)
    return content.hexdigest()


def _content(name: str, value: object) -> str:
    """Describe a global value for the digest, without following its references."""
    if isinstance(value, FunctionType):
        return repr([_code_content(code) for code in codes_in(value.__code__)] + [value.__defaults__])
    if value is np:  # the digest has its version, but would miss a change in any other module
        return np.__name__
    if isinstance(value, type) and issubclass(value, IntEnum):
        return repr([(name, int(member)) for name, member in value.__members__.items()])
    if isinstance(value, type) and issubclass(value, tuple) and hasattr(value, "_fields"):
        return repr((value.__name__, value._fields, getattr(value, "_field_defaults", None)))
    if isinstance(value, np.dtype):
        return repr(value.descr)
    if isinstance(value, bool | int | str) or value is None:
        return repr(value)
    raise NotCompilable(f"{name} is {value!r}, expected a number, NamedTuple, IntEnum, dtype, function or numpy")


def _code_content(code: CodeType) -> tuple[object, ...]:
    constants = [constant for constant in code.co_consts if not isinstance(constant, CodeType)]
    return (code.co_code, constants, code.co_names, code.co_varnames, code.co_argcount, code.co_exceptiontable)
