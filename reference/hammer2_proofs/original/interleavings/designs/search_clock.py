"""The progress and the time limit of a search on another implementation."""

import sys
from time import monotonic
from typing import Final

from hammer2_proofs.original.interleavings.raising import TimeIsUp

SECONDS_BETWEEN_LINES: Final = 5
SHARE_BETWEEN_LINES: Final = 0.1
"""The pause between two lines, as a share of the time so far, so that a search of hours does not fill its log."""


class SearchClock:
    """Prints whole lines to standard error, because they mostly go to a log or to the capture of pytest."""

    def __init__(self, seed: int, runs: int, seconds: float | None) -> None:
        self.activity = ""
        self.seed: Final = seed
        self._limit: Final = seconds
        self._started: Final = monotonic()
        self._next_line: float = SECONDS_BETWEEN_LINES
        self._show(f"starting {runs} runs")

    def before_step(self) -> None:
        """Show the progress if that is due. Raises TimeIsUp."""
        elapsed = monotonic() - self._started
        if self._limit is not None and elapsed >= self._limit:
            raise TimeIsUp
        if elapsed >= self._next_line:
            self._next_line = elapsed + max(SECONDS_BETWEEN_LINES, SHARE_BETWEEN_LINES * elapsed)
            self._show(f"{self.activity}, after {elapsed:.0f} s")

    def _show(self, text: str) -> None:
        print(f"check_implementation with seed={self.seed}: {text}", file=sys.stderr, flush=True)
