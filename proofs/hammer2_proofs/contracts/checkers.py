"""Replace icontract's wrapper, which CrossHair switches off, and would trace slowly.

A called function must get what it requires, and then its body runs. No postcondition of it is taken for granted.
"""

import inspect
from collections.abc import Callable, Mapping, Sequence
from functools import wraps
from typing import Any

from crosshair import NoTracing

type Groups = Sequence[Sequence[Any]]
"""Contracts as icontract stores them. Only a base class makes more than one group."""


def with_preconditions_only(func: Callable[..., Any]) -> Callable[..., Any]:
    """Return a wrapper to which icontract can add its contracts. It passes ``func`` by that name."""

    @wraps(func)
    def checker(*arguments: object, **keywords: object) -> object:
        check(preconditions, values_of(func, arguments, keywords))
        return func(*arguments, **keywords)

    preconditions: Groups = []
    vars(checker).update(__preconditions__=preconditions, __postconditions__=[], __postcondition_snapshots__=[])
    return checker


def values_of(function: Callable[..., Any], arguments: Sequence[object], keywords: Mapping[str, object]) -> Any:
    """Return the arguments of a call by name."""
    with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
        bound = inspect.signature(function).bind(*arguments, **keywords)
        bound.apply_defaults()
        return bound.arguments


def violated(groups: Groups, values: Mapping[str, object]) -> str | None:
    """Name the first contract that these values break."""
    for contract in [contract for group in groups for contract in group]:
        if not contract.condition(**{name: values[name] for name in contract.condition_args}):
            return str(contract.description or contract.condition.__name__)
    return None


def check(groups: Groups, values: Mapping[str, object]) -> None:
    """Raise AssertionError if a contract is broken."""
    if name := violated(groups, values):
        raise AssertionError(name)
