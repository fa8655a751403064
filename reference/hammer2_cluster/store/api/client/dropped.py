"""Close a cluster that a program has dropped, as Python closes a dropped file."""

import os
import warnings
import weakref
from collections.abc import Callable

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import NO_DEADLINE


def close_when_dropped(owner: object, close: Callable[[], None]) -> Callable[[], object]:
    """Call ``close`` and warn once an object is collected. Return a function that cancels this.

    ``close`` must not refer to the object.
    """
    creator = host.current(), os.getpid()
    message = f"unclosed {type(owner).__name__}; call close(), or use a with statement"

    def finalize() -> None:
        if (host.current(), os.getpid()) == creator:
            _close_in_a_thread(close)
            warnings.warn(message, ResourceWarning, stacklevel=3)

    finalizer = weakref.finalize(owner, finalize)
    finalizer.atexit = False  # the end of the process releases everything
    return finalizer.detach


def _close_in_a_thread(close: Callable[[], None]) -> None:
    """Call ``close`` in a new thread, and wait only briefly: the collector may run in a thread that it needs."""
    closed = host.current().event()

    def run() -> None:
        try:
            NO_DEADLINE.run(close)
        finally:
            closed.set()

    try:
        host.current().start_thread(run, "close")
    except RuntimeError:
        run()
    closed.wait(timing.DROPPED_SECONDS)
