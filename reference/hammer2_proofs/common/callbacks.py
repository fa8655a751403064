"""Raise the exceptions of callbacks from C. They cannot pass through C, so ctypes and cffi only print them."""

import sys
import threading
from collections.abc import Callable
from typing import Final

_SOURCES: Final = ("ctypes callback", "cffi callback")
"""Python reports the exceptions of finalizers in the same way, but those may belong to any earlier test."""


class _Call:
    """A running call of the code under test."""

    def __init__(self) -> None:
        self.thread: Final = threading.get_ident()
        self.first_error: BaseException | None = None


class _Hook:
    """Stands in for ``sys.unraisablehook``, which all threads share, while any call runs."""

    def __init__(self) -> None:
        self._lock: Final = threading.Lock()
        self._calls: Final[list[_Call]] = []
        self._previous = sys.unraisablehook

    def add(self, call: _Call) -> None:
        with self._lock:
            if not self._calls and sys.unraisablehook is not self:
                self._previous, sys.unraisablehook = sys.unraisablehook, self
            self._calls.append(call)

    def remove(self, call: _Call) -> None:
        with self._lock:
            if call in self._calls:  # an interrupt may have come first
                self._calls.remove(call)
            if not self._calls and sys.unraisablehook is self:
                sys.unraisablehook = self._previous

    def __call__(self, report: "sys.UnraisableHookArgs") -> None:
        calls = self._calls.copy()
        if not calls or not any(source in (report.err_msg or "") for source in _SOURCES):
            self._previous(report)
            return
        on_this_thread = [call for call in calls if call.thread == threading.get_ident()]
        for call in on_this_thread or calls:  # a library's own thread may work for any of them
            if call.first_error is None or report.exc_type is KeyboardInterrupt:
                call.first_error = report.exc_value


_HOOK: Final = _Hook()


def with_callback_errors[Result](function: Callable[..., Result], *arguments: object) -> Result:
    """Call a function, and raise the first exception of a callback meanwhile. It may have caused any later error."""
    __tracebackhide__ = True  # for pytest
    call = _Call()
    try:
        _HOOK.add(call)
        result = function(*arguments)
        if call.first_error is None:
            return result
    except Exception:
        if call.first_error is None:
            raise
    finally:
        _HOOK.remove(call)
    raise call.first_error
