"""Dependencies that are not available on every system."""

from importlib.util import find_spec
from typing import Final

OPTIONAL: Final = ("numba", "llvmlite", "cvc5")


def missing(*packages: str) -> list[str]:
    """Return those of the packages that are not installed."""
    return [name for name in packages if find_spec(name) is None]
