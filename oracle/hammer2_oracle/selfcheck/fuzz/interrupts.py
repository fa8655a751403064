"""Make sure that a signal ends a campaign, although the code under test may swallow a KeyboardInterrupt."""

import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

_REPEAT_SECONDS: Final = 2.0


@contextmanager
def insistent_interrupts() -> Iterator[Callable[[], None]]:
    """After Ctrl-C, SIGTERM or SIGHUP, raise KeyboardInterrupt again and again until the block has ended.

    Yield a function that raises it at once if one of these signals has arrived.
    """
    arrived: list[int] = []

    def check() -> None:
        if arrived:
            raise KeyboardInterrupt

    def interrupt(number: int, _frame: object) -> None:
        if not arrived:
            stack.callback(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, interrupt))
            stack.callback(signal.setitimer, signal.ITIMER_REAL, 0)
            signal.setitimer(signal.ITIMER_REAL, _REPEAT_SECONDS, _REPEAT_SECONDS)
        arrived.append(number)
        check()

    def report_unless_interrupt(unraisable: "sys.UnraisableHookArgs") -> None:
        if unraisable.exc_type is not KeyboardInterrupt:  # one that lands in a finalizer is raised again later
            report(unraisable)

    report = sys.unraisablehook
    try:
        with ExitStack() as stack:
            stack.callback(setattr, sys, "unraisablehook", report)
            sys.unraisablehook = report_unless_interrupt
            if threading.current_thread() is threading.main_thread():
                for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                    if callable(signal.getsignal(number)):  # nohup ignores SIGHUP
                        stack.callback(signal.signal, number, signal.signal(number, interrupt))
            yield check
    finally:
        check()  # an error after the signal is its effect, and no failure of the code under test
