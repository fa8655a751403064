"""The progress display of every command: one transient line on standard error, if that is a terminal."""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, Protocol

from hammer2_proofs.support.optional import missing

REDRAW_SECONDS: Final = 0.2


class Update(Protocol):
    """Callback that reports progress."""

    def __call__(self, advance: int = 0, text: str | None = None) -> None:
        """Count more completed work, and replace the text if one is given."""


class _PlainLine:
    """The display of the small install, which lacks rich."""

    def __init__(self, text: str, total: int | None) -> None:
        self._text = text
        self._total = total
        self._done = 0
        self._started = self._drawn = time.monotonic()

    def update(self, advance: int = 0, text: str | None = None) -> None:
        self._done += advance
        self._text = text or self._text
        if (now := time.monotonic()) - self._drawn >= REDRAW_SECONDS:
            self._drawn = now
            share = f", {self._done / self._total:.0%}" if self._total else ""
            self.draw(f"{self._text}{share}, {now - self._started:.0f} s")

    def draw(self, line: str) -> None:
        """Overwrite the line, and return to its start."""
        width = (os.get_terminal_size(sys.stderr.fileno()).columns or 80) - 1
        print(line[:width].ljust(width), end="\r", file=sys.stderr, flush=True)


@contextmanager
def progress_display(text: str, total: int | None = None, *, in_bytes: bool = False) -> Iterator[Update]:
    """Show the text and the elapsed time, or a bar and the remaining time if the total is known."""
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
    columns.append(progress.TimeElapsedColumn() if total is None else progress.TimeRemainingColumn())
    # Output that goes to a pipe must not be diverted to the terminal.
    shared = sys.stdout is not None and sys.stdout.isatty()
    with progress.Progress(
        *columns, console=console.Console(stderr=True), transient=True, redirect_stdout=shared
    ) as display:
        task = display.add_task(text, total=total)
        yield lambda advance=0, text=None: display.update(task, advance=advance, description=text)
