"""Check a caller's names and numbers, and refuse input that is too large before any work is done on it."""

from collections.abc import Callable
from typing import SupportsIndex

from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.replication.errors import ClusterError, StoreError
from hammer2_cluster.storage.tree.inode_data import NAME_MAX


def check_name_length(name: object, error: type[ClusterError]) -> None:
    """Raise an error if a name is too long, without encoding, hashing or quoting it."""
    if isinstance(name, str | bytes) and len(name) > NAME_MAX:
        unit = " characters" if isinstance(name, str) and not name.isascii() else ""
        raise error(f"a name has 1 to {NAME_MAX} bytes, this one {len(name)}{unit}")


def check_integer(value: object, what: str) -> None:
    """Raise TypeError unless a value is an integer."""
    if not isinstance(value, SupportsIndex):
        raise TypeError(f"{what} is an int, not {type(value).__name__}")


def within_memory[Result](work: Callable[[], Result], what: str, remedy: str) -> Result:
    """Call a function that changes nothing. Raises StoreError if its result does not fit in memory."""
    try:
        return work()
    except ordinary(MemoryError):
        pass  # the traceback holds the memory until this block ends
    raise StoreError(f"{what} does not fit in memory; {remedy}")
