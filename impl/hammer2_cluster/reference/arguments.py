"""Check the arguments of the reference cluster's calls, before they can change its state."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from types import UnionType
from typing import Any, get_args, get_origin

from hammer2_cluster.original.runner import Runner
from hammer2_cluster.reference.disk import Phase
from hammer2_cluster.reference.operations import OPERATIONS
from hammer2_cluster.store.tree.layout import MAX_RADIX, MIN_RADIX
from hammer2_spec.vocabulary import ChainFlag


def check_number(name: str, value: object, least: int, most: int) -> None:
    """Raise TypeError or ValueError unless the value is an integer in the range."""
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} must be an integer, not {value!r}")
    if not least <= value <= most:
        raise ValueError(f"{name} must be from {least} to {most}, not {value}")


def check_switches(**switches: object) -> None:
    """Raise TypeError unless each value is True or False."""
    for name, value in switches.items():
        if not isinstance(value, bool):
            raise TypeError(f"{name} must be True or False, not {value!r}")


def phase_named(name: str) -> Phase:
    """Return a phase, or raise a ValueError that lists all of them."""
    if name not in list(Phase):
        raise ValueError(f"during must be one of {', '.join(Phase)}; not {name!r}")
    return Phase(name)


def bind(
    operation: Callable[..., Any], on: Runner, arguments: Sequence[object], options: Mapping[str, object]
) -> inspect.BoundArguments:
    """Complete an operation's arguments with ``on`` and ``semantics``. Raises TypeError if they do not fit."""
    if operation not in OPERATIONS:
        raise TypeError(f"{operation!r} is not a function of hammer2_cluster.reference.operations")
    signature = inspect.signature(operation)
    expected = [name for name in signature.parameters if name not in ("on", "semantics")]
    usage = f"{operation.__name__}({', '.join(expected)})"
    if "on" in signature.parameters:
        arguments = (on, *arguments)
    if "semantics" in signature.parameters:
        options = {**options, "semantics": on.semantics}
    try:
        bound = signature.bind(*arguments, **options)
    except TypeError as error:
        raise TypeError(f"{usage}: {error}") from None
    for name in expected:
        classes = _classes_in(signature.parameters[name].annotation)
        if not isinstance(bound.arguments[name], classes):
            raise TypeError(
                f"{usage}: {name} must be {classes[0].__name__}, not {type(bound.arguments[name]).__name__}"
            )
    _check_for_chain_layer(operation.__name__, bound.arguments)
    return bound


def _check_for_chain_layer(operation: str, arguments: Mapping[str, Any]) -> None:
    """Refuse arguments that the operations pass on unchecked, as in C, and that would corrupt a node."""
    if operation in ("set_chainflags", "clr_chainflags") and arguments["flags"] & ~ChainFlag.UNLINKED:
        raise ValueError(f"{operation} may change only UNLINKED here, because the chain layer owns the other flags")
    if operation == "resize":
        check_number("nradix", arguments["nradix"], MIN_RADIX, MAX_RADIX)
    attached = arguments["cluster"] if operation == "rename" else arguments.get("supplied")
    if attached is not None:
        if all(chain.parent is not None for _, chain in attached.members()):
            raise ValueError(f"{operation} attaches a cluster that has no parent; call delete first")


def _classes_in(annotation: object) -> tuple[type, ...]:
    alternatives = get_args(annotation) if isinstance(annotation, UnionType) else (annotation,)
    return tuple(get_origin(alternative) or alternative for alternative in alternatives)
