"""Let the exception of a signal handler reach the caller unchanged.

A handler runs between any two steps of the main thread, and may raise any type: a TimeoutError is also an OSError, and
must not count as a fault of a disk. So code that handles a built-in type names it through ``ordinary`` or ``tolerate``.
"""

import signal
import sys
from contextlib import suppress
from functools import partial
from itertools import pairwise
from traceback import walk_tb
from types import CodeType, FrameType, TracebackType


def is_interruption(error: BaseException | None) -> bool:
    """Return whether an exception comes from a signal handler, or asks the program to end, as Ctrl-C does."""
    if not isinstance(error, Exception):
        return error is not None and not isinstance(error, GeneratorExit)
    frames = [frame for frame, _ in walk_tb(error.__traceback__)]
    calls = [(caller, called) for caller, called in pairwise(frames) if not _is_ours(called)]
    if not calls:
        return False
    handlers = {_code_of(signal.getsignal(number)) for number in signal.valid_signals()}
    return any(called.f_code in handlers or _has_received(called, caller) for caller, called in calls)


def _is_ours(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith(("hammer2_cluster.", "hammer2_models.", "hammer2_spec."))


def _code_of(handler: object) -> CodeType | None:
    while isinstance(handler, partial):
        handler = handler.func
    if callable(handler) and not hasattr(handler, "__code__"):
        handler = type(handler).__call__
    return getattr(handler, "__code__", None)


def _has_received(called: FrameType, caller: FrameType) -> bool:
    """Recognize a handler that is no longer installed: it has got the interrupted frame as an argument."""
    for value in called.f_locals.values():
        if value is caller or (type(value) is tuple and value and value[-1] is caller):
            return True
    return False


def ordinary[Error: BaseException](*kinds: type[Error]) -> tuple[type[Error], ...]:
    """In an ``except`` clause: match these types, but no interruption."""
    error = sys.exception()
    return kinds if isinstance(error, kinds) and not is_interruption(error) else ()


class tolerate(suppress):  # noqa: N801 - like suppress
    """Like ``suppress``, but an interruption passes."""

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> bool:
        return kind is not None and super().__exit__(kind, error, traceback) and not is_interruption(error)


def raise_hidden_interruption(error: BaseException | None, earlier: BaseException | None) -> None:
    """Raise the interruption behind an error. A step that it has cut short can fail to clean up.

    earlier: the exception that the caller was handling before the step, if any.
    """
    while error is not None and error is not earlier:
        if is_interruption(error):
            raise error
        error = error.__context__
