"""``require``, ``ensure`` and ``snapshot`` for the operations: those of icontract, with the exemptions of a port.

The port reproduces the original's defects, so not every contract can hold in every run. ``Scope`` decides that, and no
condition has to. The contracts stay on under ``python -O``. A violation raises icontract.ViolationError, whose first
line names the operation and the contract.
"""

import inspect
from collections.abc import Callable, Collection, Mapping, Sequence
from enum import Enum
from typing import Any, Final, NamedTuple, TypeVar, cast

import icontract

from hammer2_cluster.core.slow_contracts import compiled
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_spec.original.semantics import REPAIRED_2, SEED, Semantics
from hammer2_spec.vocabulary import ClusterFlag

Operation = TypeVar("Operation", bound=Callable[..., Any])
Condition = Callable[..., object]
"""It gets those arguments of the operation that it names. A postcondition may also name ``result`` and ``OLD``."""

_CLUSTERS: Final = ("cluster", "cparent", "ocluster")
"""The arguments that may be NULL. Such a call is exempt, and ends as it does in C."""


class Kind(Enum):
    """The kinds of contract, with their words in a message."""

    PRECONDITION = "requires"
    POSTCONDITION = "failed to ensure:"


class Waiving(Sequential):
    """A runner that switches kinds of contract off, to replay calls that were not made under them."""

    def __init__(self, chains: ChainLayer, semantics: Semantics, waived: Collection[Kind]) -> None:
        super().__init__(chains, semantics)
        self.waived: Final = waived


class Scope(NamedTuple):
    """The runs in which a contract is checked."""

    kind: Kind
    needs: Sequence[str] = ()
    """The repairs without which the operations break it."""
    runner: type = object
    """Sequential if it reads state that nodes or other clients may still change when the operation returns."""

    def covers(self, on: Runner) -> bool:
        """Return whether the contract is checked under this runner."""
        if not isinstance(on, self.runner) or (isinstance(on, Waiving) and self.kind in on.waived):
            return False
        if on.semantics is REPAIRED_2:
            return True
        if self.kind is Kind.PRECONDITION and on.semantics == SEED:
            return False  # the original answers a wrong call with its own warning or assertion
        return all(getattr(on.semantics, repair) for repair in self.needs)


def require(condition: Condition, description: str, *, needs: Sequence[str] = ()) -> Callable[[Operation], Operation]:
    """Declare a precondition, as ``icontract.require`` does. See ``Scope`` for ``needs``."""
    return _contract(icontract.require, condition, description, Scope(Kind.PRECONDITION, needs))


def ensure(
    condition: Condition, description: str, *, needs: Sequence[str] = (), runner: type = object
) -> Callable[[Operation], Operation]:
    """Declare a postcondition, as ``icontract.ensure`` does. See ``Scope`` for ``needs`` and ``runner``."""
    return _contract(icontract.ensure, condition, description, Scope(Kind.POSTCONDITION, needs, runner))


def snapshot(capture: Condition, name: str) -> Callable[[Operation], Operation]:
    """Capture a value on entry, for postconditions to read as ``OLD.name``, as ``icontract.snapshot`` does."""

    def decorate(operation: Operation) -> Operation:
        scoped = _within(Scope(Kind.POSTCONDITION), capture, operation)
        return compiled(icontract.snapshot(scoped, name=name, enabled=True))(operation)

    return decorate


def is_void_in_the_original(on: Runner, result: int) -> bool:
    """Check that an operation whose C function returns nothing reports no error without repairs."""
    return on.semantics != SEED or (result == 0 and type(result) is int)


def descriptions(operation: Callable[..., Any], kind: Kind) -> list[str]:
    """Return the descriptions of an operation's contracts of one kind, in the order of the source."""
    if kind is Kind.PRECONDITION:
        declared = [contract for group in getattr(operation, "__preconditions__", ()) for contract in group]
    else:
        declared = getattr(operation, "__postconditions__", [])
    return [contract.description for contract in reversed(declared)]


def _contract(
    declare: Callable[..., Any], condition: Condition, description: str, scope: Scope
) -> Callable[[Operation], Operation]:
    if unknown := set(scope.needs) - set(Semantics._fields):
        raise ValueError(f"the contract {description!r} needs unknown repairs: {', '.join(sorted(unknown))}")

    def decorate(operation: Operation) -> Operation:
        def violation(**values: object) -> icontract.ViolationError:
            headline = f"{operation.__name__} {scope.kind.value} {description}"
            details = _details(values) if scope.kind is Kind.POSTCONDITION else []
            return icontract.ViolationError("\n".join([headline, *details]))

        cast("Any", violation).__signature__ = inspect.signature(condition)  # so icontract passes the same values
        scoped = _within(scope, condition, operation)
        return compiled(declare(scoped, description, enabled=True, error=violation))(operation)

    return decorate


def _within(scope: Scope, condition: Condition, operation: Callable[..., Any]) -> Condition:
    """Return a condition that also holds for NULL and outside the scope. An operation without a runner has no scope."""
    offered = _parameters(operation)
    if "on" not in offered:
        return condition
    wanted = _parameters(condition)
    clusters = [name for name in _CLUSTERS if name in offered]
    parameters = ", ".join(dict.fromkeys(["on", *clusters, *wanted]))
    exempt = " or ".join([*(f"{name} is None" for name in clusters), "not scope.covers(on)"])
    # icontract reads the names of the parameters, and passing them on as **keywords would double the cost.
    source = f"def scoped({parameters}): return {exempt} or condition({', '.join(wanted)})"
    namespace: dict[str, Any] = {"scope": scope, "condition": condition}
    exec(source, namespace)  # noqa: S102 - the text holds only the names of parameters
    return cast("Condition", namespace["scoped"])


def _parameters(function: Callable[..., object]) -> list[str]:
    return list(inspect.signature(function).parameters)


def _details(values: Mapping[str, object]) -> list[str]:
    return [f"{name} was {_summary(value)}" for name, value in values.items() if name not in ("on", "semantics", "OLD")]


def _summary(value: object) -> str:
    """Describe a value in one line. The ``repr`` of a cluster would include every block."""
    if isinstance(value, tuple):
        return f"({', '.join(map(_summary, value))})"
    if isinstance(value, Chain):
        return f"tid {value.bref.mirror_tid}, error {value.error}"
    if isinstance(value, Cluster):
        flags = "|".join(flag.name for flag in ClusterFlag if value.flags & flag) or "no flags"
        state = f"{flags}, focus {value.slot_of(value.focus)}, error {value.error}, refs {value.refs}"
        return "; ".join([state, *(f"slot {slot}: {_summary(chain)}" for slot, chain in value.members())])
    return repr(value)
