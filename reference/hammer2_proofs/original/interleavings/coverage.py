"""Measure which of the 33 operations a run calls, directly or through other code."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Final

from hammer2_cluster.core.enforcement import calls_of
from hammer2_cluster.reference.operations import OPERATIONS

NAMES: Final = tuple(operation.__name__ for operation in OPERATIONS)
CALLERS: Final = "runs that call "
"""Followed by an operation's name, this is a key in the ``counts`` of a machine."""


@contextmanager
def recording(called: set[str]) -> Iterator[None]:
    """Add the name of each operation that is called within the block."""
    before = {operation: calls_of(operation) for operation in OPERATIONS}
    try:
        yield
    finally:
        called.update(operation.__name__ for operation, calls in before.items() if calls_of(operation) > calls)


def described(called: Collection[str]) -> str:
    """Return the number of the operations that were called, and the names of the others."""
    missing = [name for name in NAMES if name not in called]
    count = f"{len(NAMES) - len(missing)} of {len(NAMES)} operations"
    return f"{count} (not {', '.join(missing)})" if missing else count
