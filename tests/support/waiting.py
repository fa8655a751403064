"""Wait for another thread or process by polling a condition instead of sleeping for a fixed time."""

import time
from collections.abc import Callable

DEADLINE_SECONDS = 120
"""Only a failing test waits this long."""


def wait_until(condition: Callable[[], object]) -> None:
    """Return once the condition is true. Fail if it stays false until the deadline."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"still false after {DEADLINE_SECONDS} s"
        time.sleep(0.005)
