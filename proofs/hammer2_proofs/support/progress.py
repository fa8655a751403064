"""The progress display of every command: one transient line on standard error, if that is a terminal.

Only an update redraws the line. A thread for that would be unsafe, because many commands fork while they show progress.
"""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, Protocol

from hammer2_proofs.support.optional import missing

REDRAW_SECONDS: Final = 0.2
"""The least average time between two redraws."""
_SPARE_REDRAWS: Final = 10
"""Further redraws, so that an update which follows another at once is still shown during the long work after it."""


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


class _PlainLine:
    """The display of the small install, which lacks rich."""

    def __init__(self, text: str, total: int | None) -> None:
        self._text = text
        self._total = total
        self._done = 0
        self._pace = _Pace()

    def update(self, advance: int = 0, text: str | None = None) -> None:
        self._done += advance
        self._text = text or self._text
        if self._pace.allows_redraw():
            share = f", {self._done / self._total:.0%}" if self._total else ""
            self.draw(f"{self._text}{share}, {self._pace.seconds:.0f} s")

    def draw(self, line: str) -> None:
        """Overwrite the line, and return to its start."""
        width = (os.get_terminal_size(sys.stderr.fileno()).columns or 80) - 1
        print(line[:width].ljust(width), end="\r", file=sys.stderr, flush=True)


@contextmanager
def progress_display(text: str, total: int | None = None, *, in_bytes: bool = False) -> Iterator[Update]:
    """Show the text. Each update adds the elapsed time, or a bar and the remaining time if the total is known."""
    if sys.stderr is None or not sys.stderr.isatty():
        yield lambda advance=0, text=None: None  # noqa: ARG005 - the names belong to the protocol
        return
    if missing("rich"):
        line = _PlainLine(text, total)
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
