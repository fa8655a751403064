"""Contracts that are checked at run time only if the environment variable ICONTRACT_SLOW is set.

They are on small, frequently called functions, and `make verify-all` has CrossHair confirm them for all arguments.
icontract declares them, but its matching of arguments to conditions costs far more than such a function. So that
matching is done once here, and icontract runs only to report a violation. The contracts of the operations, which are
always on, use ``compiled`` for the same reason.
"""

import copy
import functools
import inspect
import os
import sys
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, NoReturn, TypeVar, cast

import icontract

Function = TypeVar("Function", bound=Callable[..., Any])
ENABLED = bool(os.environ.get("ICONTRACT_SLOW"))
"""Unlike ``icontract.SLOW``, this also holds under ``python -O``."""


def _violated(headline: str, contract: Any, values: dict[str, object]) -> NoReturn:  # noqa: ANN401 - icontract does not export its class
    """Raise the error of a failed condition: the headline, then icontract's account of the values."""
    arguments = {name: values[name] for name in inspect.signature(contract.condition).parameters if name in values}
    retitled = copy.copy(contract)
    retitled.location = f"{headline}: {contract.description}" if contract.description else headline
    retitled.description = None
    raise icontract._checkers._create_violation_error(retitled, arguments)  # noqa: SLF001 - it has no public form


def _compiled(decorated: Function) -> Function:
    """Return a function that checks the same contracts as one that icontract has decorated.

    Its source is generated, as that of a dataclass is: one line for each condition, around the call of the function.
    """
    function = inspect.unwrap(decorated)
    checker = cast("Any", icontract._checkers.find_checker(decorated))  # noqa: SLF001 - icontract documents it for tools
    if checker is None:  # the contract is switched off
        return decorated
    signature = inspect.signature(function)
    available = {*signature.parameters, "result", "OLD"}
    scope: dict[str, object] = {
        "_function": function,
        "_violated": _violated,
        "_Old": SimpleNamespace,
        "_checker": checker,
        "_declared": (checker.__preconditions__, checker.__postconditions__),
        "_compiled": ([list(group) for group in checker.__preconditions__], list(checker.__postconditions__)),
    }

    def name_of(value: object) -> str:
        name = f"_{len(scope)}"
        scope[name] = value
        return name

    def call(callee: Callable[..., object]) -> str:
        passed = [
            f"{name}={name}"
            for name, parameter in inspect.signature(callee).parameters.items()
            if name in available or parameter.default is parameter.empty
        ]
        return f"{name_of(callee)}({', '.join(passed)})"

    def check(verb: str, contract: Any) -> str:  # noqa: ANN401 - as above
        headline = f"{function.__qualname__} {verb}"
        return f"if not {call(contract.condition)}: _violated({headline!r}, {name_of(contract)}, locals())"

    parameters = [inspect.Parameter(name, parameter.kind) for name, parameter in signature.parameters.items()]
    prefix, wait = ("async ", "await ") if inspect.iscoroutinefunction(function) else ("", "")
    arguments = ", ".join(f"{name}={name}" for name in signature.parameters)
    captures = [f"{old.name}={call(old.capture)}" for old in checker.__postcondition_snapshots__]

    lines = [f"{prefix}def checked{inspect.Signature(parameters)}:"]
    # A plain icontract decorator may be applied later. icontract then checks all conditions itself.
    lines.append(f"if _declared != _compiled: return {wait}_checker({arguments})")
    lines += [check("requires", contract) for group in checker.__preconditions__ for contract in group]
    if captures:
        lines.append(f"OLD = _Old({', '.join(captures)})")
    lines.append(f"result = {wait}_function({arguments})")
    lines += [check("failed to ensure", contract) for contract in checker.__postconditions__]
    lines.append("return result")

    exec("\n    ".join(lines), scope)  # noqa: S102 - the text holds only names from our own source
    checked = cast("Any", scope["checked"])
    checked.__defaults__ = function.__defaults__
    checked.__kwdefaults__ = function.__kwdefaults__
    return cast("Function", functools.update_wrapper(checked, checker))


def compiled(decorator: Callable[[Any], Any]) -> Callable[[Function], Function]:
    """Return a decorator that checks the same as one of icontract's, without its matching at each call."""
    if "crosshair.core_and_libs" in sys.modules:  # it switches icontract's checks off, to make them itself
        return decorator
    return lambda function: _compiled(decorator(function))


def _slow(kind: Callable[..., Callable[[Any], Any]]) -> Callable[..., Callable[[Function], Function]]:
    def declare(*arguments: object, **options: object) -> Callable[[Function], Function]:
        if not ENABLED:
            return lambda function: function
        return compiled(kind(*arguments, **options, enabled=True))

    return declare


require = _slow(icontract.require)
ensure = _slow(icontract.ensure)
snapshot = _slow(icontract.snapshot)
