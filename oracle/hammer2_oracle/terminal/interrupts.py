"""Turn Ctrl-C, SIGTERM and SIGHUP into a KeyboardInterrupt that cannot get lost."""

import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from enum import Enum, auto
from types import FrameType
from typing import Final

import click

_RETRY_SECONDS: Final = 0.01
"""The wait after a place that cannot pass an interrupt on."""
_REPEAT_SECONDS: Final = 2.0
"""The time that code under test gets for its cleanup."""


class Block(Enum):
    """The kind of code that a signal must stop."""

    COMMAND = auto()
    """It catches an interrupt only to clean up and report. That may take long, so only a lost interrupt is repeated."""
    CODE_UNDER_TEST = auto()
    """It may swallow an interrupt, so that is repeated until the block has ended."""


class _Interrupt(Enum):
    NOT_REQUESTED = auto()
    OWED = auto()
    DELIVERED = auto()


class _Listener:
    """The handlers of one block. ``cleanup`` undoes what they change."""

    def __init__(self, block: Block, cleanup: ExitStack) -> None:
        self.interrupt = _Interrupt.NOT_REQUESTED
        self._block: Final = block
        self._cleanup: Final = cleanup
        self._process: Final = os.getpid()
        self._report: Final = sys.unraisablehook

    def on_signal(self, number: int, frame: FrameType | None) -> None:
        if os.getpid() != self._process:  # a forked worker must not run its parent's cleanup
            os._exit(128 + number)
        if self.interrupt is _Interrupt.NOT_REQUESTED:
            self._cleanup.callback(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, self._on_timer))
            self._cleanup.callback(signal.setitimer, signal.ITIMER_REAL, 0)
        self._owe(_REPEAT_SECONDS)
        self._on_timer(number, frame)

    def on_unraisable(self, unraisable: "sys.UnraisableHookArgs") -> None:
        """Python drops the exceptions of finalizers and of callbacks from C."""
        # After a signal, an AttributeError is that of an object whose construction was interrupted.
        if self.interrupt is _Interrupt.NOT_REQUESTED or unraisable.exc_type not in (KeyboardInterrupt, AttributeError):
            self._report(unraisable)
        elif unraisable.exc_type is KeyboardInterrupt:
            self._owe(_RETRY_SECONDS)

    def check(self) -> None:
        if self.interrupt is _Interrupt.OWED:
            if self._block is Block.COMMAND:
                self.interrupt = _Interrupt.DELIVERED
                signal.setitimer(signal.ITIMER_REAL, 0)
            raise KeyboardInterrupt

    def _owe(self, seconds: float) -> None:
        self.interrupt = _Interrupt.OWED
        signal.setitimer(signal.ITIMER_REAL, seconds, _REPEAT_SECONDS)

    def _on_timer(self, _number: int, frame: FrameType | None) -> None:
        if not _is_unsafe(frame):
            self.check()
        elif self.interrupt is _Interrupt.OWED:
            self._owe(_RETRY_SECONDS)


def _is_unsafe(frame: FrameType | None) -> bool:
    """ctypes makes an ArgumentError of an exception in ``from_param``, and Python drops one in the hook."""
    return frame is not None and frame.f_code.co_name in ("from_param", "on_unraisable", "_owe")


def _release_frames(error: BaseException | None) -> None:
    """Finalize half-built objects now, while the hook keeps their errors from the user."""
    while error is not None:
        traceback.clear_frames(error.__traceback__)
        error = error.__context__


@contextmanager
def insistent_interrupts(block: Block) -> Iterator[Callable[[], None]]:
    """Stop the block with KeyboardInterrupt at the first signal, wherever that lands.

    Yield a function that raises it at once if it is owed.
    """
    cleanup = ExitStack()
    listener = _Listener(block, cleanup)
    try:
        with cleanup:
            cleanup.callback(setattr, sys, "unraisablehook", sys.unraisablehook)
            sys.unraisablehook = listener.on_unraisable
            if threading.current_thread() is threading.main_thread():
                for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                    if signal.getsignal(number) not in (signal.SIG_IGN, None):  # nohup ignores SIGHUP
                        cleanup.callback(signal.signal, number, signal.signal(number, listener.on_signal))
            try:
                yield listener.check
            except KeyboardInterrupt as interrupt:
                _release_frames(interrupt)
                raise
    except click.ClickException, OSError:  # these name a cause that the user must know
        raise
    except Exception:
        if listener.interrupt is _Interrupt.NOT_REQUESTED:
            raise
        raise KeyboardInterrupt from None  # the error is an effect of the signal, and no defect
    finally:
        listener.check()
