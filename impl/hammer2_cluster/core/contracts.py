"""Contracts that are always checked, in the compiled form that costs little more than their conditions."""

from collections.abc import Callable

import icontract

from hammer2_cluster.core.slow_contracts import Function, compiled


def require(condition: Callable[..., object], description: str | None = None) -> Callable[[Function], Function]:
    """Like ``icontract.require``."""
    return compiled(icontract.require(condition, description))


def ensure(condition: Callable[..., object], description: str | None = None) -> Callable[[Function], Function]:
    """Like ``icontract.ensure``."""
    return compiled(icontract.ensure(condition, description))
