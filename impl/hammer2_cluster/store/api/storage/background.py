"""Let a command wait for the images that ``resync --watch`` has open, and let one that writes end that work.

The watcher locks a file in the store's directory while it works, and stops once that file is not empty. The images
have locks of their own, so no data depends on this.
"""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from hammer2_cluster.core import timing
from hammer2_cluster.core.deadline import wait_for
from hammer2_cluster.core.interruptions import tolerate

FILE: Final = "watch.lock"


@contextmanager
def announced(directory: Path) -> Iterator[Callable[[], bool]]:
    """Announce background work, and yield a test of whether it must stop."""
    locked = None
    with ExitStack() as stack:
        with tolerate(OSError):  # another watcher has the file, or the directory is read-only
            file = os.open(directory / FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o666)
            stack.callback(os.close, file)
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            stack.callback((directory / FILE).unlink, missing_ok=True)
            os.ftruncate(file, 0)
            locked = file
        yield lambda: locked is not None and os.fstat(locked).st_size > 0


def await_end(directory: Path, *, is_urgent: bool) -> None:
    """Wait for announced work, if there is any. is_urgent: ask it to stop, unless it ends soon."""
    with tolerate(OSError), ExitStack() as stack:
        file = os.open(directory / FILE, os.O_RDWR | os.O_NOFOLLOW)
        stack.callback(os.close, file)

        def has_ended() -> bool:
            with tolerate(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
                return True
            return False

        if is_urgent and not wait_for(has_ended, seconds=timing.GIVE_WAY_SECONDS):
            os.ftruncate(file, 1)
        wait_for(has_ended, seconds=timing.BUSY_SECONDS)
