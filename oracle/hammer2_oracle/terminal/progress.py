"""Progress of reading record files."""

import os
import stat
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from hammer2_proofs.support.progress import progress_display


class Silent:
    """A progress display that shows nothing."""

    def advance(self, bytes_read: int, records: int) -> None:
        """Ignore the progress."""


def total_bytes(files: Sequence[str]) -> int | None:
    """Return the total size of the files, or None if it is unknown."""
    try:
        status = [os.fstat(sys.stdin.fileno()) if file == "-" else Path(file).stat() for file in files]
    except OSError, ValueError, AttributeError:
        return None
    return (
        sum(file_status.st_size for file_status in status)
        if all(stat.S_ISREG(file_status.st_mode) for file_status in status)
        else None
    )


@contextmanager
def reading_progress(files: Sequence[str]) -> Iterator[Silent]:
    """Show the number of records checked, their rate and the remaining time."""
    started = time.monotonic()
    with progress_display("reading", total_bytes(files), in_bytes=True) as update:

        class Shown(Silent):
            done = 0

            def advance(self, bytes_read: int, records: int) -> None:
                self.done += records
                rate = self.done / max(time.monotonic() - started, 0.1)
                update(bytes_read, f"{self.done:,} records, {rate:,.0f} records/s")

        yield Shown()
