"""Measure which of the 33 operations a run calls, directly or through other code.

A profiler would slow every call down. Here, an operation's code is replaced by a trap, which removes itself at the
first call.
"""

import inspect
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from typing import Any, Final

from hammer2_cluster.reference.operations import OPERATIONS

NAMES: Final = tuple(operation.__name__ for operation in OPERATIONS)
CALLERS: Final = "runs that call "
"""Followed by an operation's name, this is a key in the ``counts`` of a machine."""

_BODIES: Final = {operation.__name__: inspect.unwrap(operation) for operation in OPERATIONS}
_SIGNATURES: Final = {name: inspect.signature(body) for name, body in _BODIES.items()}


@contextmanager
def recording(called: set[str]) -> Iterator[None]:
    """Add the name of each operation that is called within the block."""
    traps = [_Trap(name, called) for name in NAMES if name not in called]
    try:
        yield
    finally:
        for trap in traps:
            trap.remove()


def described(called: Collection[str]) -> str:
    """Return the number of the operations that were called, and the names of the others."""
    missing = [name for name in NAMES if name not in called]
    count = f"{len(NAMES) - len(missing)} of {len(NAMES)} operations"
    return f"{count} (not {', '.join(missing)})" if missing else count


class _Trap:
    def __init__(self, name: str, called: set[str]) -> None:
        self._called: Final = called
        self._body: Final = _BODIES[name]
        self._saved: Final = self._body.__code__, self._body.__kwdefaults__
        self._is_set = True
        self._body.__signature__ = _SIGNATURES[name]  # Lock.call reads it
        self._body.__code__ = (_coroutine if inspect.iscoroutinefunction(self._body) else _function).__code__
        self._body.__kwdefaults__ = {"spring": self._spring}

    def remove(self) -> None:
        if self._is_set:
            self._is_set = False
            self._body.__code__, self._body.__kwdefaults__ = self._saved

    def _spring(self, *arguments: object, **options: object) -> object:
        self._called.add(self._body.__name__)
        self.remove()
        return self._body(*arguments, **options)


def _function(*arguments: object, spring: Callable[..., Any], **options: object) -> object:
    return spring(*arguments, **options)


async def _coroutine(*arguments: object, spring: Callable[..., Any], **options: object) -> object:
    return await spring(*arguments, **options)
