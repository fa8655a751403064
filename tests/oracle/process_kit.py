"""Wait for other processes without depending on the speed of the machine."""

import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

DEADLINE_SECONDS: Final = 120


def wait_until(condition: Callable[[], object]) -> None:
    """Poll a condition, and fail if it is still false after a generous deadline."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"the condition was not met within {DEADLINE_SECONDS} s"
        time.sleep(0.01)


def is_busy(pid: int) -> bool:
    """Return whether a thread of a process runs or waits for a CPU or a disk. Always false without /proc."""
    with suppress(OSError):
        tasks = Path(f"/proc/{pid}/task").iterdir()
        return any((task / "stat").read_text().rpartition(")")[2].split()[0] in "RD" for task in tasks)
    return False
