"""Contracts that are checked at run time only if the environment variable ICONTRACT_SLOW is set.

They are on small, frequently called functions, and `make verify` has CrossHair confirm them for all arguments.
icontract declares them, but its matching of arguments to conditions costs far more than such a function. So that
matching is done once here, and icontract runs only to report a violation. The contracts of the operations, which are
always on, use ``compiled`` for the same reason.
"""

import functools
import inspect
import sys
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, NoReturn, TypeVar, cast

import icontract

Function = TypeVar("Function", bound=Callable[..., Any])


def _violated(contract: Any, values: dict[str, object]) -> NoReturn:  # noqa: ANN401 - icontract does not export its class
    """Let icontract evaluate a condition that has failed, and raise its error."""
    arguments = {name: values[name] for name in inspect.signature(contract.condition).parameters if name in values}
    raise icontract._checkers._create_violation_error(contract, arguments)  # noqa: SLF001 - it has no public form


def _compiled(decorated: Function) -> Function:
    """Return a function that checks the same contracts as one that icontract has decorated."""
    function = inspect.unwrap(decorated)
    declared = cast("Any", icontract._checkers.find_checker(decorated))  # noqa: SLF001 - icontract documents it for tools
    if declared is None:  # python -O switches contracts off
        return decorated
    signature = inspect.signature(function)
    known = {*signature.parameters, "result", "OLD"}
    now = declared.__preconditions__, declared.__postconditions__
    scope: dict[str, object] = {"_function": function, "_violated": _violated, "_Old": SimpleNamespace}
    scope |= {"_checker": declared, "_now": now, "_then": ([[*group] for group in now[0]], [*now[1]])}

    def call(callee: Callable[..., object]) -> str:
        scope[name := f"_{len(scope)}"] = callee
        passed = [
            it for it in inspect.signature(callee).parameters.values() if it.name in known or it.default is it.empty
        ]
        return f"{name}({', '.join(f'{it.name}={it.name}' for it in passed)})"

    def check(contract: Any) -> str:  # noqa: ANN401 - as above
        scope[name := f"_{len(scope)}"] = contract
        return f"if not {call(contract.condition)}: _violated({name}, locals())"

    parameters = [it.replace(annotation=it.empty, default=it.empty) for it in signature.parameters.values()]
    prefix, wait = ("async ", "await ") if inspect.iscoroutinefunction(function) else ("", "")
    old = ", ".join(f"{it.name}={call(it.capture)}" for it in declared.__postcondition_snapshots__)
    arguments = ", ".join(f"{it}={it}" for it in signature.parameters)
    lines = [
        f"{prefix}def checked{inspect.Signature(parameters)}:",
        f"if _now != _then: return {wait}_checker({arguments})",  # an ordinary contract was added later
        *(check(contract) for group in declared.__preconditions__ for contract in group),
        *[f"OLD = _Old({old})"] * bool(old),
        f"result = {wait}_function({arguments})",
        *map(check, declared.__postconditions__),
        "return result",
    ]
    exec("\n    ".join(lines), scope)  # noqa: S102 - the text holds only parameter names
    checked = cast("Any", scope["checked"])
    checked.__defaults__, checked.__kwdefaults__ = function.__defaults__, function.__kwdefaults__
    return cast("Function", functools.update_wrapper(checked, declared))


def compiled(decorator: Callable[[Any], Any]) -> Callable[[Function], Function]:
    """Return a decorator that checks the same as one of icontract's, without its matching at each call."""
    if "crosshair.core_and_libs" in sys.modules:  # it switches icontract's checks off, to make them itself
        return decorator
    return lambda function: _compiled(decorator(function))


def _slow(kind: Callable[..., Callable[[Any], Any]]) -> Callable[..., Callable[[Function], Function]]:
    def declare(*arguments: object, **options: object) -> Callable[[Function], Function]:
        if not icontract.SLOW:
            return lambda function: function
        return compiled(kind(*arguments, **options, enabled=True))

    return declare


require = _slow(icontract.require)
ensure = _slow(icontract.ensure)
snapshot = _slow(icontract.snapshot)
