"""Check the contracts that icontract has stored on a function.

icontract's own wrapper matches arguments to conditions at every call, which costs more than most of our functions. It
also skips the contracts of a coroutine while another call of it is suspended, and importing CrossHair switches it off.
``enforced`` replaces that wrapper. A contract that a program adds with icontract is checked here too, or is refused.
"""

import copy
import functools
import inspect
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from itertools import takewhile
from types import CoroutineType, SimpleNamespace
from typing import Any, Final, NamedTuple, cast

import icontract
from icontract._checkers import _create_violation_error, find_checker
from icontract._types import Contract

from hammer2_spec.breach import Breach

Condition = Callable[..., object]
Values = dict[str, Any]
"""The arguments of a call by name, and later also ``OLD`` and ``result``."""

_NO_NEEDS: Final = frozenset[object]()
_OF_ICONTRACT: Final = ("_ARGS", "_KWARGS")
"""Further names that icontract's own wrapper gives to a condition."""


class Kind(Enum):
    """The kinds of contract, with their words in a message."""

    PRECONDITION = "requires"
    POSTCONDITION = "failed to ensure:"


class Scope(NamedTuple):
    """The attribute ``scope`` of a function whose contracts apply only to some calls."""

    possible: Collection[str]
    """The needs that a contract may name."""
    met_by: Callable[[Mapping[str, Any]], frozenset[object]]
    """Returns the needs that a call's arguments meet."""


class Check(NamedTuple):
    """One of icontract's contracts or snapshots, ready to be evaluated."""

    declared: Any
    condition: Condition
    names: tuple[str, ...]
    """The values to pass, by position. An optional one that the function lacks is passed as None."""


@dataclass(frozen=True, slots=True)
class Checks:
    """The checks that apply to a call."""

    preconditions: list[Check]
    snapshots: list[Check]
    postconditions: list[Check]


class Contracts:
    """The contracts of one function."""

    def __init__(self, decorated: Callable[..., Any]) -> None:
        self._checker: Final = cast("Any", find_checker(decorated))
        self.function: Final = self._checker.__wrapped__
        self._signature: Final = inspect.signature(self.function)
        parameters = self._signature.parameters.values()
        self._names: Final = [parameter.name for parameter in parameters]
        self._defaults: Final = {each.name: each.default for each in parameters if each.default is not each.empty}
        self._scope: Final[Scope | None] = getattr(self.function, "scope", None)
        self._checks: Final[dict[object, Checks]] = {}
        self.calls = 0

    def checks_of(self, values: Values) -> Checks:
        """Return the checks whose needs a call meets."""
        met = self._scope.met_by(values) if self._scope else _NO_NEEDS
        groups, postconditions = self._checker.__preconditions__, self._checker.__postconditions__
        preconditions = groups[0] if groups else ()  # only icontract's base class makes further groups
        snapshots = self._checker.__postcondition_snapshots__
        key = met, len(preconditions) + len(snapshots) + len(postconditions)  # a program may add more at any time
        checks = self._checks.get(key)
        if checks is None:
            checks = self._checks[key] = Checks(
                self._select(preconditions, "condition", met, self._names),
                self._select(snapshots, "capture", met, self._names),
                self._select(postconditions, "condition", met, [*self._names, "OLD", "result"]),
            )
        return checks

    def _select(
        self, declarations: Collection[Any], attribute: str, met: frozenset[object], offered: Collection[str]
    ) -> list[Check]:
        checks = []
        for declared in declarations:
            condition = getattr(declared, attribute)
            if needs_of(condition) <= met:
                condition = getattr(condition, "unguarded", condition)
                checks.append(Check(declared, condition, self._names_for(condition, offered)))
        return checks

    def _names_for(self, condition: Condition, offered: Collection[str]) -> tuple[str, ...]:
        parameters = inspect.signature(condition).parameters
        names = tuple(takewhile(lambda name: name in offered or parameters[name].default is None, parameters))
        for name in [*parameters][len(names) :]:
            if name in offered or name in _OF_ICONTRACT:
                raise TypeError(
                    f"a contract of {self.function.__qualname__} cannot get {name}: name the function's own arguments, "
                    "and put any others after them"
                )
        return names

    def enter(self, arguments: tuple[object, ...], keywords: Values) -> tuple[Checks, Values]:
        """Check the preconditions of a call, and take its snapshots."""
        self.calls += 1
        values = dict(zip(self._names, arguments))  # noqa: B905 - any keyword makes zip much slower
        if len(arguments) != len(self._names):
            values = self._defaults | values | keywords
            if values.keys() != self._signature.parameters.keys():
                self._signature.bind(*arguments, **keywords)  # raises the TypeError
        checks = self.checks_of(values)
        for declared, condition, names in checks.preconditions:
            answer = condition(*map(values.get, names))
            if answer is not True and not self._finished(answer):
                raise self._violation(Kind.PRECONDITION, declared, names, values, answer)
        if checks.snapshots:
            old = values["OLD"] = SimpleNamespace()
            for declared, capture, names in checks.snapshots:
                setattr(old, declared.name, self._finished(capture(*map(values.get, names))))
        return checks, values

    def leave(self, checks: Checks, values: Values, result: object) -> object:
        """Check the postconditions of a call, and return its result."""
        values["result"] = result
        for declared, condition, names in checks.postconditions:
            answer = condition(*map(values.get, names))
            if answer is not True and not self._finished(answer):
                raise self._violation(Kind.POSTCONDITION, declared, names, values, answer)
        return result

    def _finished(self, answer: object) -> object:
        """Return the value of a condition or snapshot. Refuse a coroutine, which is true although it has not run."""
        if isinstance(answer, CoroutineType):
            answer.close()
            raise TypeError(f"a contract of {self.function.__qualname__} is a coroutine: make it a plain function")
        return answer

    def _violation(
        self, kind: Kind, declared: Contract, names: tuple[str, ...], values: Values, answer: object
    ) -> BaseException:
        description = declared.description or ("" if is_lambda(declared.condition) else declared.condition.__name__)
        headline = f"{self.function.__qualname__} {kind.value} {description}".rstrip(": ")
        read = {name: values[name] for name in names if name in values}
        retitled = copy.copy(declared)
        retitled.location, retitled.description = headline, None
        if declared.error:
            return _create_violation_error(retitled, values)
        if is_lambda(declared.condition):  # icontract shows the value of each part, if the lambda is in a decorator
            with suppress(SyntaxError, AssertionError, ValueError):
                return _create_violation_error(retitled, read)
        shown = [] if self._scope and kind is Kind.PRECONDITION else read.keys() - {"on", "semantics", "OLD"}
        details = [f"{name} was {summary(value)}" for name, value in read.items() if name in shown]
        breach = [str(answer)] if isinstance(answer, Breach) else []
        return icontract.ViolationError("\n".join([headline, *breach, *details]))


def enforced(decorated: Callable[..., Any]) -> Callable[..., Any]:
    """Return a function that checks the same contracts as one that icontract has decorated.

    It takes the place of icontract's wrapper, so icontract's decorators add their contracts to it, and return it.
    """
    if "contracts" in vars(find_checker(decorated)):
        return decorated
    contracts = Contracts(decorated)

    def checked(*arguments: object, **keywords: object) -> object:
        checks, values = contracts.enter(arguments, keywords)
        return contracts.leave(checks, values, contracts.function(*arguments, **keywords))

    async def checked_coroutine(*arguments: object, **keywords: object) -> object:
        checks, values = contracts.enter(arguments, keywords)
        result = await contracts.function(*arguments, **keywords)
        return contracts.leave(checks, values, result)

    wrapper = checked_coroutine if inspect.iscoroutinefunction(contracts.function) else checked
    functools.update_wrapper(wrapper, decorated)
    vars(wrapper).update(contracts=contracts, __wrapped__=contracts.function)
    return wrapper


def calls_of(function: Callable[..., Any]) -> int:
    """Return how often a function has been called under its contracts."""
    contracts: Contracts | None = vars(function).get("contracts")
    return contracts.calls if contracts else 0


def needs_of(condition: Condition) -> frozenset[object]:
    """Return the needs of a condition that icontract holds."""
    return getattr(condition, "needs", _NO_NEEDS)


def is_lambda(condition: Condition) -> bool:
    """Return whether a condition has no name."""
    return condition.__name__ == "<lambda>"


@functools.singledispatch
def summary(value: object) -> str:
    """Describe a value in one line of a violation. A type with a long ``repr`` registers its own form."""
    return f"({', '.join(map(summary, value))})" if type(value) is tuple else repr(value)
