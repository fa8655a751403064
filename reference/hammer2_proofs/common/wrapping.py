"""Observing the calls of functions from outside, so that the implementation needs no hooks."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from types import ModuleType
from typing import Any, NamedTuple

Function = Callable[..., Any]


class Wrap(NamedTuple):
    """A function under the name by which one module calls it, and its decorator."""

    module: ModuleType
    name: str
    decorator: Callable[[Function], Function]


@contextmanager
def wrapped(wraps: Iterable[Wrap]) -> Iterator[None]:
    """Decorate functions for the duration of a ``with`` block."""
    with ExitStack() as stack:
        for module, name, decorator in wraps:
            function = getattr(module, name)
            stack.callback(setattr, module, name, function)
            setattr(module, name, decorator(function))
        yield
