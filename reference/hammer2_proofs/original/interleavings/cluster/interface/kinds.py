"""The kinds of lock, and the sizes of the directory."""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from hammer2_cluster.reference import FILE_NAME, MAX_DATA_BYTES, LockedDirectory, LockedFile, ReferenceCluster, SoftLock
from hammer2_spec.vocabulary import SET_COUNT, PfsType

AnyLock = LockedFile | LockedDirectory | SoftLock
OLD: Final = b"old"
NEW: Final = b"new"
SIZES: Final[Mapping[str, Mapping[bytes, bytes]]] = {
    "empty": {},
    "small": {FILE_NAME: OLD},
    "large": {FILE_NAME: OLD, **{b"%d" % number: b"%d" % number * MAX_DATA_BYTES for number in range(SET_COUNT + 2)}},
}
"""The entries of a directory. The large one needs an indirect block."""


class Kind(NamedTuple):
    """A method of the cluster with its options, and the other nodes that give it a choice beside the masters."""

    method: str
    followers: Mapping[str, Any]
    shared: bool = False
    is_soft: bool = False
    """Whether it locks the first follower alone."""

    @property
    def is_exclusive(self) -> bool:
        """Whether the lock allows changes."""
        return self.method != "lock_read_only" and not self.shared

    def take(self, cluster: ReferenceCluster, client: int = 0, *, queue: bool = False) -> AnyLock:
        """Ask for the lock."""
        options: dict[str, object] = {"queue": queue}
        if self.shared:
            options["shared"] = True
        if self.is_soft:
            options["soft"] = sum(node.type is PfsType.MASTER for node in cluster.nodes)
        lock: AnyLock = getattr(cluster, self.method)(client, **options)
        return lock


ON_MASTERS: Final = {
    "exclusive file": Kind("lock", {"slaves": 1}),
    "shared file": Kind("lock", {"slaves": 1}, shared=True),
    "exclusive directory": Kind("lock_directory", {"slaves": 1}),
    "shared directory": Kind("lock_directory", {"slaves": 1}, shared=True),
    "read-only master": Kind("lock_read_only", {}),
}
KINDS: Final = {
    **ON_MASTERS,
    "read-only master and cache": Kind("lock_read_only", {"caches": 1}),
    "read-only slave and caches": Kind("lock_read_only", {"slaves": 1, "caches": 2}),
    "exclusive soft master": Kind("lock", {"soft_masters": 1}, is_soft=True),
    "shared soft master": Kind("lock", {"soft_masters": 1}, shared=True, is_soft=True),
    "shared soft slave": Kind("lock", {"soft_slaves": 1}, shared=True, is_soft=True),
}


def read(lock: AnyLock) -> bytes:
    """Return the file under any lock."""
    return lock.read(FILE_NAME) if isinstance(lock, LockedDirectory) else lock.data


def modify(lock: AnyLock, data: bytes = NEW) -> None:
    """Change the file under any lock."""
    if isinstance(lock, LockedDirectory):
        lock.modify(FILE_NAME, data)
    else:
        lock.modify(data)


def write(cluster: ReferenceCluster, data: bytes = NEW, client: int = 0) -> None:
    """Commit a new content of the file."""
    with cluster.lock(client) as file:
        file.modify(data)
