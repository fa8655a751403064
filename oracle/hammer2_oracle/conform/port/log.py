"""Pass a port's standard error on, within a limit. Kernel code may log a line for every test case.

A thread reads the pipe all the time, because a port would block once it is full. The first lines are shown at once. Of
the rest only the latest are kept, since they may explain a crash. One ``PortLog`` spans all restarts of the port, so
the limit applies to the whole test.
"""

import contextlib
import os
from collections import deque
from threading import Lock, Thread
from typing import IO, Final

FIRST_LINES: Final = 20
LAST_LINES: Final = 60
"""They are shown after a crash, and have room for a sanitizer's report."""
LINE_BYTES: Final = 1000
"""A longer line counts as several."""
DRAIN_SECONDS: Final = 2.0
"""The time to wait for the end of the log. A child of the port may keep the pipe open."""


class PortLog:
    """The log of all processes of one test: its first lines, and the last lines before the latest crash."""

    def __init__(self) -> None:
        self._lines = 0
        self._latest: deque[bytes] = deque(maxlen=LAST_LINES)
        self._before_crash: list[bytes] = []
        self._reader: Thread | None = None
        self._lock = Lock()

    def follow(self, pipe: IO[bytes]) -> None:
        """Read the log of a new process in the background."""
        with self._lock:
            self._latest.clear()
        self._reader = Thread(target=self._read, args=(pipe,), daemon=True)
        self._reader.start()

    def _read(self, pipe: IO[bytes]) -> None:
        with pipe, open(pipe.fileno(), "rb", closefd=False) as buffered:
            while line := buffered.readline(LINE_BYTES):
                with self._lock:
                    self._lines += 1
                    if self._lines <= FIRST_LINES:
                        _write(line)
                    else:
                        self._latest.append(line)

    def process_ended(self, *, crashed: bool) -> None:
        """Wait for the rest of the process's log."""
        if self._reader:
            self._reader.join(DRAIN_SECONDS)
        with self._lock:
            if crashed and self._latest:
                self._before_crash = [*self._latest]

    def close(self) -> None:
        """Say how much was left out, and show the lines before the latest crash."""
        with self._lock:
            if omitted := max(self._lines - FIRST_LINES - len(self._before_crash), 0):
                ending = b"; before its latest crash, it wrote:" if self._before_crash else b""
                _write(f"({omitted:,} more lines of the port's log are not shown)".encode() + ending)
            for line in self._before_crash:
                _write(line)
            self._lines = min(self._lines, FIRST_LINES)
            self._before_crash = []


def _write(line: bytes) -> None:
    with contextlib.suppress(OSError):  # a closed standard error must not block the port
        os.write(2, line.removesuffix(b"\n") + b"\n")
