"""Let a command wait for the images that ``resync --watch`` has open, and let one that writes end that work.

The watcher locks a file in the store's directory while it works, and stops once that file is not empty. The images
have locks of their own, so no data depends on this.
"""

import fcntl
import math
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import pause, wait_for
from hammer2_cluster.core.interruptions import tolerate
from hammer2_cluster.storage.device.file import open_private, share_like_nodes

FILE: Final = "watch.lock"


def _try_lock(file: int, mode: int) -> bool:
    with tolerate(BlockingIOError):
        fcntl.flock(file, mode | fcntl.LOCK_NB)
        return True
    return False


@contextmanager
def announced(directory: Path) -> Iterator[Callable[[], bool]]:
    """Announce background work, and yield a test of whether it must stop."""
    locked = None
    with ExitStack() as stack:
        with tolerate(OSError):  # the directory may be read-only
            file = open_private(directory / FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW)
            stack.callback(os.close, file)
            # A client that probes the lock holds it only for a moment, unlike another watcher.
            if wait_for(lambda: _try_lock(file, fcntl.LOCK_EX), seconds=timing.GIVE_WAY_SECONDS):
                stack.callback((directory / FILE).unlink, missing_ok=True)
                share_like_nodes(directory, file)
                os.ftruncate(file, 0)
                locked = file
        yield lambda: locked is not None and os.fstat(locked).st_size > 0


def _probe(directory: Path, *, asks_to_stop: bool) -> bool:
    """Return whether work is announced."""
    with tolerate(OSError), ExitStack() as stack:
        file = os.open(directory / FILE, os.O_RDWR | os.O_NOFOLLOW)
        stack.callback(os.close, file)
        if not _try_lock(file, fcntl.LOCK_SH):
            if asks_to_stop:
                os.ftruncate(file, 1)
            return True
    return False


def chances_to_open(directory: Path, *, is_urgent: bool) -> Iterator[None]:
    """Yield for each attempt to open an image, for as long as announced work can be the reason why it is in use.

    The end of one job is not enough. The watcher may begin the next at once, and a job that was stopped closes an image
    only when its last write returns.

    is_urgent: ask the work to stop, unless it ends soon.
    """
    began = host.now()
    last_seen = -math.inf
    yield
    while host.now() < began + timing.BUSY_SECONDS:
        if _probe(directory, asks_to_stop=is_urgent and host.now() >= began + timing.GIVE_WAY_SECONDS):
            last_seen = host.now()
        else:
            yield
            if host.now() > last_seen + timing.ANSWER_SECONDS and not _probe(directory, asks_to_stop=False):
                return
        pause(timing.POLL_SECONDS)
