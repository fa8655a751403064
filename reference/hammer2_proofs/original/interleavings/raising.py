"""Catch the exceptions of the code under test, and pass them on unchanged.

They may have any class. So nothing here copies one, tests its truth, or uses its own ``__setattr__``.
"""

import sys
import traceback
from collections.abc import Callable
from itertools import pairwise
from types import FrameType
from typing import NoReturn
from unittest import SkipTest

from hypothesis.errors import StopTest, UnsatisfiedAssumption

from hammer2_proofs.support import cpu_timer


class TimeIsUp(KeyboardInterrupt):
    """Interrupts a search between two steps, at its time limit."""


def raised_by(call: Callable[[], object]) -> BaseException | None:
    """Make a call, and return its exception, if any. An interrupt is not caught."""
    try:
        call()
    except BaseException as error:
        if is_interrupt(error):
            raise
        return error
    return None


def is_interrupt(error: BaseException) -> bool:
    """Return whether an exception comes from a signal. The timeout of pytest has the same type as ``pytest.fail``."""
    if isinstance(error, BaseExceptionGroup):
        return any(map(is_interrupt, error.exceptions))
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    if frames and frames[-1].f_globals is vars(cpu_timer):  # as an Exception, it reports an endless loop
        return not isinstance(error, Exception)
    return isinstance(error, KeyboardInterrupt) or any(_handles_a_signal(*pair) for pair in pairwise(frames))


def _handles_a_signal(outer: FrameType, inner: FrameType) -> bool:
    """A handler gets the frame that it has interrupted as its last argument, perhaps in ``*args``."""
    values = list(inner.f_locals.values())
    values += [value[-1] for value in values if type(value) is tuple and value]
    return any(value is outer for value in values)


def is_failure(error: BaseException) -> bool:
    """Return whether an exception is a verdict on a run, and neither an interrupt nor a request to the test runner."""
    requests: list[type[BaseException]] = [SkipTest, StopTest, UnsatisfiedAssumption]
    if pytest := sys.modules.get("pytest"):
        requests += [pytest.skip.Exception, pytest.xfail.Exception, pytest.exit.Exception]
    return not (isinstance(error, tuple(requests)) or is_interrupt(error))


def notes_of(error: BaseException) -> list[str]:
    """Return the list of an exception's notes, to be changed in place."""
    notes: list[str] = vars(error).setdefault("__notes__", [])
    return notes


def make_visible(error: BaseException) -> None:
    """Print the notes of an exception that Python or pytest shows without them, and let no failure exit with 0."""
    if isinstance(error, SystemExit) and not error.code and is_failure(error):
        error.code = 1
    if isinstance(error, SystemExit) or vars(error).get("pytrace") is False:
        print(repr(error), *notes_of(error), sep="\n", file=sys.stderr)


def raise_unchanged(error: BaseException) -> NoReturn:
    """Raise an exception again. Inside a handler, a plain ``raise`` would replace its context."""
    __tracebackhide__ = True  # for pytest
    context = error.__context__
    try:
        raise error
    finally:
        BaseException.__setattr__(error, "__context__", context)
