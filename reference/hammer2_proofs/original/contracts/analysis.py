"""Run one of CrossHair's analyses so that "confirmed" covers every path.

By default CrossHair takes the postconditions of a called function for granted: it may skip the body, and it drops the
paths on which they fail. Here a called function must get what it requires, and then its body always runs.
"""

import inspect
from collections.abc import Callable, Sequence
from functools import cache
from types import FunctionType
from typing import Any, NamedTuple
from unittest.mock import patch

import icontract
from crosshair import NoTracing, core
from crosshair.condition_parser import NoEnforce
from crosshair.enforce import EnforcedConditions, PreconditionFailed
from crosshair.statespace import AnalysisMessage, context_statespace
from crosshair.util import UnknownSatisfiability


class Analysis(NamedTuple):
    """The result for one postcondition."""

    messages: list[AnalysisMessage]
    solver_gave_up: bool
    """Whether a query had no answer. z3's limit is in wall-clock time, so a busy machine can cause that."""


def analyze(checkable: core.Checkable) -> Analysis:
    """Explore the paths of a function."""
    solver_gave_up = False

    def note_giving_up(*_: object) -> None:
        nonlocal solver_gave_up
        solver_gave_up = True

    # CrossHair's own ``set`` makes ``a - b`` a view that follows later changes of b. A real set realizes its elements.
    core._PATCH_REGISTRATIONS.pop(set, None)  # noqa: SLF001 - CrossHair can only add a patch
    # CrossHair catches this exception itself, and then reports the path like one that it does not support.
    watching = patch.object(UnknownSatisfiability, "__init__", note_giving_up)
    with patch.multiple(core, EnforcedConditions=_Calls, proxy_for_one_of=_one_of), watching:
        messages = list(checkable.analyze())
    return Analysis(messages, solver_gave_up)


def _one_of(values: Sequence[object], name: str) -> object:
    """Choose the member of an enum. CrossHair's own choice crashes once its heuristics make the index concrete."""
    for number, value in enumerate(values[:-1]):
        if context_statespace().smt_fork(desc=f"{name}_is_{number}"):
            return value
    return values[-1]


class _Calls(EnforcedConditions):  # type: ignore[no-untyped-call] # CrossHair's
    """CrossHair asks this tracer at each call for a function to run in place of the called one."""

    def trace_call(self, _frame: object, fn: Callable[..., Any], _receiver: object) -> Callable[..., Any] | None:
        if isinstance(fn, NoEnforce):
            return fn.fn  # type: ignore[no-any-return] # CrossHair's
        return _with_preconditions_only(fn) if _is_checker(fn) else None


def _is_checker(function: object) -> bool:
    """Return whether this is the wrapper that checks a function's contracts. Further decorators copy its attributes."""
    if type(function) is not FunctionType or "__preconditions__" not in vars(function):
        return False
    return icontract._checkers.find_checker(function) is function  # noqa: SLF001 - icontract documents it for tools


@cache
def _with_preconditions_only(checker: Any) -> Callable[..., Any]:  # noqa: ANN401 - icontract adds attributes
    signature = inspect.signature(checker)
    preconditions = [contract for group in checker.__preconditions__ for contract in group]

    def call(*arguments: object, **keywords: object) -> object:
        with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
            bound = signature.bind(*arguments, **keywords)
            bound.apply_defaults()
        for contract in preconditions:
            if not contract.condition(**{name: bound.arguments[name] for name in contract.condition_args}):
                raise PreconditionFailed(f"{checker.__name__} requires {contract.description or contract.location}")
        return checker.__wrapped__(*arguments, **keywords)

    return call if preconditions else checker.__wrapped__
