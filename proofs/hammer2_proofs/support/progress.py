"""The progress display of every command: one transient line on standard error, if that is a terminal."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Protocol


class Update(Protocol):
    """Callback that reports progress."""

    def __call__(self, advance: int = 0, text: str | None = None) -> None:
        """Count more completed work, and replace the text if one is given."""


@contextmanager
def progress_display(text: str, total: int | None = None, *, in_bytes: bool = False) -> Iterator[Update]:
    """Show the text and the elapsed time, or a bar and the remaining time if the total is known."""
    if sys.stderr is None or not sys.stderr.isatty():
        yield lambda advance=0, text=None: None  # noqa: ARG005 - the names belong to the protocol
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
    ) as it:
        task = it.add_task(text, total=total)
        yield lambda advance=0, text=None: it.update(task, advance=advance, description=text)
