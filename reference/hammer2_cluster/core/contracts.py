"""The decorators of all contracts in this package: icontract's ``require``, ``ensure`` and ``snapshot``.

A contract is always checked, also under ``python -O``, unless it has one of two further arguments:

``costly``
    Only the checkers evaluate it. They set ICONTRACT_SLOW or, for an operation, give its runner a ``CallLog``.
``needs``
    It applies to an operation only under these repairs. See ``hammer2_cluster.original.contracts``.

A condition gets the arguments that it names; a postcondition may also name ``result`` and ``OLD``. Its description
defaults to its name. A violation raises icontract.ViolationError, whose first line names the function and the contract.
"""

import inspect
import os
from collections.abc import Callable, Collection
from functools import partial
from typing import Any, Final, cast

import icontract

from hammer2_cluster.core.enforcement import Condition, Kind, Scope, enforced, is_lambda

CHECKS_COSTLY = bool(os.environ.get("ICONTRACT_SLOW"))
"""Unlike ``icontract.SLOW``, this also holds under ``python -O``."""
COSTLY: Final = "costly"
"""The need of a costly contract."""


def require[Function: Callable[..., Any]](
    condition: Condition,
    description: str | None = None,
    *,
    needs: Collection[str] = (),
    costly: bool = False,
    error: Callable[[], Exception] | None = None,
) -> Callable[[Function], Function]:
    """Declare a precondition. ``error`` makes the exception to raise in place of a ViolationError."""
    declare = partial(icontract.require, description=description or _words_of(condition), enabled=True, error=error)
    return _decorator(declare, condition, Kind.PRECONDITION, needs, costly)


def ensure[Function: Callable[..., Any]](
    condition: Condition, description: str | None = None, *, needs: Collection[str] = (), costly: bool = False
) -> Callable[[Function], Function]:
    """Declare a postcondition."""
    declare = partial(icontract.ensure, description=description or _words_of(condition), enabled=True)
    return _decorator(declare, condition, Kind.POSTCONDITION, needs, costly)


def snapshot[Function: Callable[..., Any]](
    capture: Condition, name: str, *, needs: Collection[str] = (), costly: bool = False
) -> Callable[[Function], Function]:
    """Capture a value on entry, for postconditions to read as ``OLD.name``."""
    return _decorator(partial(icontract.snapshot, name=name, enabled=True), capture, Kind.POSTCONDITION, needs, costly)


def _words_of(condition: Condition) -> str | None:
    return None if is_lambda(condition) else condition.__name__.replace("_", " ").strip()


def _decorator[Function: Callable[..., Any]](
    declare: Callable[[Condition], Any], condition: Condition, kind: Kind, needs: Collection[str], costly: bool
) -> Callable[[Function], Function]:
    def decorate(function: Function) -> Function:
        scope: Scope | None = getattr(function, "scope", None)
        if unknown := set(needs).difference(scope.possible if scope else ()):
            raise ValueError(f"a contract of {function.__name__} has unknown needs: {', '.join(sorted(unknown))}")
        if scope:
            all_needs = frozenset([kind, COSTLY, *needs] if costly else [kind, *needs])
            declared = _guarded(condition, all_needs, scope, function)
        elif CHECKS_COSTLY or not costly:
            declared = condition
        else:
            return function
        return cast("Function", enforced(declare(declared)(function)))

    return decorate


def _guarded(condition: Condition, needs: frozenset[object], scope: Scope, function: Callable[..., Any]) -> Condition:
    """Return a condition that also holds if a need is not met. icontract and CrossHair know nothing of needs."""
    wanted = inspect.signature(condition).parameters

    def guarded(**values: object) -> object:
        if not needs <= scope.met_by(values):
            return True
        return condition(**{name: values[name] for name in wanted if name in values})

    names = [*inspect.signature(function).parameters, *(name for name in ("result", "OLD") if name in wanted)]
    signature = inspect.Signature([inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY) for name in names])
    vars(guarded).update(__signature__=signature, needs=needs, unguarded=condition)
    return guarded
