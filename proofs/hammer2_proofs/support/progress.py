"""The progress of every command, on standard error: one transient line on a terminal, and regular lines in a log.

On a terminal, only an update redraws the line. In a log the lines come from a thread, so long work cannot delay them.
Many commands fork while they show progress. That thread ends before each fork, and only the parent gets a new one.
"""

import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final, Protocol

from hammer2_proofs.support.optional import missing

REDRAW_SECONDS: Final = 0.2
"""The least average time between two redraws."""
_SPARE_REDRAWS: Final = 10
"""Further redraws, so that an update which follows another at once is still shown during the long work after it."""
LOG_SECONDS: Final = 20
"""The time before each line of a log."""
NO_PROGRESS: Final = "HAMMER2_NO_PROGRESS"
"""The environment variable that keeps progress out of a log."""


class Update(Protocol):
    """Callback that reports progress."""

    def __call__(self, advance: int = 0, text: str | None = None) -> None:
        """Count more completed work, and replace the text if one is given."""


class _Pace:
    """The time since a display began, and the limit on its redraws."""

    def __init__(self) -> None:
        self._started = time.monotonic()
        self._redraws = 0

    @property
    def seconds(self) -> float:
        return time.monotonic() - self._started

    def allows_redraw(self) -> bool:
        is_due = (self._redraws - _SPARE_REDRAWS) * REDRAW_SECONDS <= self.seconds
        self._redraws += is_due
        return is_due


class _Work:
    """What a display says."""

    def __init__(self, text: str, total: int | None) -> None:
        self._text = text
        self._total = total
        self._done = 0

    def update(self, advance: int = 0, text: str | None = None) -> None:
        self._done += advance
        self._text = text or self._text

    def __str__(self) -> str:
        return f"{self._text}, {self._done / self._total:.0%}" if self._total else self._text


class _Log:
    """The lines of one command. They share one clock, so that a series of short displays gets lines too."""

    def __init__(self, name: str) -> None:
        self.displays: Final[list[_Work]] = []
        self._name: Final = name
        self._stream: Final = sys.stderr
        self._started: Final = time.monotonic()
        self._due = self._started + LOG_SECONDS
        self._writers: Final[dict[threading.Event, threading.Thread]] = {}
        """The running thread, if there is one, by the event that ends it."""

    def start(self) -> None:
        self.stop()  # several threads may have forked at once
        end = threading.Event()
        writer = threading.Thread(target=self._write_until, args=[end], daemon=True)
        writer.start()
        self._writers[end] = writer

    def stop(self) -> None:
        with suppress(KeyError):
            while True:
                end, writer = self._writers.popitem()
                end.set()
                writer.join()

    def _write_until(self, end: threading.Event) -> None:
        with suppress(OSError, ValueError):  # a full or closed log does not end the command
            while not end.wait(self._due - time.monotonic()):
                now = time.monotonic()
                self._due = now + LOG_SECONDS
                work = "; ".join(map(str, self.displays.copy())) or "running"
                self._stream.write(f"{self._name}: after {now - self._started:.0f} s: {work}\n")
                self._stream.flush()


_logs: Final[list[_Log]] = []
"""The log of the running command, if it has one."""


def _for_the_log(action: Callable[[_Log], None]) -> None:
    for log in _logs.copy():
        action(log)


os.register_at_fork(
    before=lambda: _for_the_log(_Log.stop), after_in_parent=lambda: _for_the_log(_Log.start), after_in_child=_logs.clear
)


@contextmanager
def progress_log(name: str) -> Iterator[None]:
    """Unless standard error is a terminal, print a line with the open displays at regular times."""
    if sys.stderr is None or sys.stderr.isatty() or os.environ.get(NO_PROGRESS) or _logs:
        yield
        return
    try:
        _logs.append(_Log(name))
        _for_the_log(_Log.start)
        yield
    finally:
        end_progress_log()


def end_progress_log() -> None:
    """Print no further lines for the running command."""
    if _logs:
        _logs.pop().stop()


class _PlainLine:
    """The display of the small install, which lacks rich."""

    def __init__(self, work: _Work) -> None:
        self._work = work
        self._pace = _Pace()

    def update(self, advance: int = 0, text: str | None = None) -> None:
        self._work.update(advance, text)
        if self._pace.allows_redraw():
            self.draw(f"{self._work}, {self._pace.seconds:.0f} s")

    def draw(self, line: str) -> None:
        """Overwrite the line, and return to its start."""
        width = (os.get_terminal_size(sys.stderr.fileno()).columns or 80) - 1
        print(line[:width].ljust(width), end="\r", file=sys.stderr, flush=True)


@contextmanager
def progress_display(text: str, total: int | None = None, *, in_bytes: bool = False) -> Iterator[Update]:
    """Show the text. Each update adds the elapsed time, or a bar and the remaining time if the total is known."""
    if sys.stderr is None or not sys.stderr.isatty():
        work = _Work(text, total)
        displays = _logs[0].displays if _logs else []
        displays.append(work)
        try:
            yield work.update
        finally:
            displays.remove(work)
        return
    if missing("rich"):
        line = _PlainLine(_Work(text, total))
        try:
            yield line.update
        finally:
            line.draw("")
        return
    from rich import console, progress  # noqa: PLC0415 - slow to import

    columns: list[progress.ProgressColumn] = [progress.TextColumn("{task.description}", markup=False)]
    if total is not None:
        columns += [progress.BarColumn(), *([] if in_bytes else [progress.MofNCompleteColumn()])]
    if in_bytes:
        columns += [progress.DownloadColumn(), progress.TransferSpeedColumn()]
    columns.append(progress.TextColumn("{task.fields[elapsed]}") if total is None else progress.TimeRemainingColumn())
    # Output that goes to a pipe must not be diverted to the terminal.
    shared = sys.stdout is not None and sys.stdout.isatty()
    with progress.Progress(
        *columns, console=console.Console(stderr=True), auto_refresh=False, transient=True, redirect_stdout=shared
    ) as display:
        task = display.add_task(text, total=total, elapsed="")
        pace = _Pace()

        def update(advance: int = 0, text: str | None = None) -> None:
            elapsed = f"{pace.seconds:.0f} s"
            display.update(task, advance=advance, description=text, elapsed=elapsed, refresh=pace.allows_redraw())

        yield update
