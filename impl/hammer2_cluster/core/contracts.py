"""Contracts that are always checked, even under ``python -O``, in the compiled form that costs little."""

from collections.abc import Callable

import icontract

from hammer2_cluster.core.slow_contracts import Function, compiled


def require(condition: Callable[..., object], description: str | None = None) -> Callable[[Function], Function]:
    """Like ``icontract.require``."""
    return compiled(icontract.require(condition, description, enabled=True))


def ensure(condition: Callable[..., object], description: str | None = None) -> Callable[[Function], Function]:
    """Like ``icontract.ensure``."""
    return compiled(icontract.ensure(condition, description, enabled=True))
