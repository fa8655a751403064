"""Spare CrossHair work that it would repeat on every path. It explores the same paths."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from inspect import Signature
from types import BuiltinFunctionType, FunctionType, MethodDescriptorType, ModuleType, WrapperDescriptorType
from typing import Any, Final
from unittest.mock import patch

import icontract
from crosshair import fnutil

_resolve_signature: Final = fnutil.resolve_signature
_known_signature: Final = cache(_resolve_signature)


def _signature(function: Callable[..., Any]) -> Signature | str:
    return _known_signature(function) if _outlives_a_path(function) else _resolve_signature(function)


def _outlives_a_path(function: object) -> bool:
    """Exclude closures, bound methods and symbolic callables, which hold the values of one path."""
    if type(function) is FunctionType:
        return not function.__closure__
    if type(function) is BuiltinFunctionType:
        return issubclass(type(function.__self__), ModuleType | type)
    return type(function) in (MethodDescriptorType, WrapperDescriptorType)


@contextmanager
def without_repeated_work() -> Iterator[None]:
    """Prepare icontract and CrossHair for an analysis."""
    # icontract makes this set at its first check. If CrossHair traced that, the set would be a symbolic one, which
    # keeps every change on every path and goes through them all for each lookup.
    in_progress = icontract._checkers._IN_PROGRESS  # noqa: SLF001 - icontract has no other way to make it
    token = in_progress.set(set())
    try:
        # CrossHair parses the signature at every call that it traces, to look for contracts.
        with patch.object(fnutil, "resolve_signature", _signature):
            yield
    finally:
        in_progress.reset(token)
