"""State exactly when a function raises, which icontract has no contract for.

CrossHair counts a path that ends in an expected exception as confirmed. A function that always raised would then pass.
So a function must raise exactly where its rule in RULES says. Without a rule, an exception that the docstring names
leaves the function unconfirmed, and any other refutes it.
"""

import inspect
from collections.abc import Callable, Collection, Mapping
from functools import wraps
from typing import Any, Final

from crosshair import NoTracing

from hammer2_cluster.core.outcomes import KernelAssert, KernelPanic, NullDereference
from hammer2_cluster.original.modifying import Edited
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_spec.vocabulary import BrefType, ChainFlag

type Expected = type[Exception] | None


class RaisedAsStated(Exception):
    """Ends a path on which the function has raised an exception that its rule or its docstring states."""


def _needs_a_chain(chain: Chain | None, **_: object) -> Expected:
    return NullDereference if chain is None else None


def _needs_a_cluster(cluster: Cluster | None, **_: object) -> Expected:
    return NullDereference if cluster is None else None


def _needs_a_focus(cluster: Cluster | None) -> Expected:
    return NullDereference if cluster is None or cluster.focus is None else None


def _needs_a_modified_focus(cluster: Cluster | None) -> Expected:
    if cluster is None or cluster.focus is None:
        return NullDereference
    return None if cluster.focus.flags & ChainFlag.MODIFIED else KernelAssert


def _needs_a_loaded_inode_or_data(self: Edited) -> Expected:
    if self.type == BrefType.INODE:
        return NullDereference if self.data is None else None
    return None if self.type == BrefType.DATA else KernelPanic


RULES: Final[Mapping[str, Callable[..., Expected]]] = {
    "original.accessors.bref": _needs_a_focus,
    "original.accessors.clr_chainflags": _needs_a_cluster,
    "original.accessors.isunlinked": _needs_a_cluster,
    "original.accessors.modified": _needs_a_focus,
    "original.accessors.need_resize": _needs_a_cluster,
    "original.accessors.set_chainflags": _needs_a_cluster,
    "original.accessors.type": _needs_a_focus,
    "original.data.rdata": _needs_a_focus,
    "original.data.wdata": _needs_a_modified_focus,
    "original.life_cycle.from_chain": _needs_a_chain,
    "original.life_cycle.wait": _needs_a_cluster,
    "original.modifying.Edited.extent": _needs_a_loaded_inode_or_data,
}
"""A rule gets the arguments of a call, and returns the exception that the call must raise."""


def with_checked_exceptions(
    name: str, function: Callable[..., Any], documented: Collection[type[BaseException]], without_rule: list[str]
) -> Callable[..., Any]:
    """Wrap a function so that RaisedAsStated is its only acceptable exception.

    Documented exceptions that have no rule are added to ``without_rule``, and the search goes on.
    """
    signature = inspect.signature(function)
    rule = RULES.get(name)

    @wraps(function)
    def checked(*arguments: object, **keywords: object) -> object:
        with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
            by_name = signature.bind(*arguments, **keywords).arguments
        expected = rule(**by_name) if rule else None
        try:
            result = function(*arguments, **keywords)
        except Exception as error:
            if type(error) is expected:
                raise RaisedAsStated from None
            if rule is None and isinstance(error, tuple(documented)):
                without_rule.append(type(error).__name__)
                raise RaisedAsStated from None
            raise
        if expected is not None:
            raise AssertionError(f"it returns, but must raise {expected.__name__}")
        return result

    return checked
