"""The store's contracts, in the compiled form that costs little more than their conditions.

``python -O`` switches them off, except in the checkers, which set ICONTRACT_SLOW.
"""

import sys
from collections.abc import Callable

import icontract

from hammer2_cluster.core import slow_contracts
from hammer2_cluster.core.slow_contracts import Function, compiled

ENABLED = slow_contracts.ENABLED or not sys.flags.optimize


def require(condition: Callable[..., object], description: str | None = None) -> Callable[[Function], Function]:
    """Like ``icontract.require``."""
    return compiled(icontract.require(condition, description, enabled=ENABLED))


def ensure(condition: Callable[..., object], description: str | None = None) -> Callable[[Function], Function]:
    """Like ``icontract.ensure``."""
    return compiled(icontract.ensure(condition, description, enabled=ENABLED))
