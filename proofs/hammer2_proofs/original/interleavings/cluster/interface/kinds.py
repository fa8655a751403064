"""The kinds of lock, and the clusters on which they are taken."""

from collections.abc import Mapping
from functools import cache
from typing import Any, Final, NamedTuple

from hammer2_cluster.reference import FILE_NAME, MAX_DATA_BYTES, LockedDirectory, LockedFile, ReferenceCluster, SoftLock
from hammer2_cluster.reference.disk import Image
from hammer2_cluster.reference.inspection import ClusterOnImages, StrictCluster, disks_of
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import heal
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_spec.vocabulary import SET_COUNT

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
    """A method of the cluster with its options, and the numbers of nodes that give it a choice."""

    method: str
    options: Mapping[str, object]
    nodes: Mapping[str, int]

    @property
    def is_exclusive(self) -> bool:
        """Whether the lock allows changes."""
        return self.method != "lock_read_only" and "shared" not in self.options

    @property
    def is_soft(self) -> bool:
        """Whether it locks ``SOFT_MEMBER`` alone."""
        return "soft" in self.options

    def take(self, cluster: ReferenceCluster, client: int = 0, *, queue: bool = False) -> AnyLock:
        """Ask for the lock."""
        lock: AnyLock = getattr(cluster, self.method)(client, queue=queue, **self.options)
        return lock


SOFT_MEMBER: Final = 1
_WITH_A_SLAVE: Final = {"masters": 3, "slaves": 1}
ON_MASTERS: Final = {
    "exclusive file": Kind("lock", {}, _WITH_A_SLAVE),
    "shared file": Kind("lock", {"shared": True}, _WITH_A_SLAVE),
    "exclusive directory": Kind("lock_directory", {}, _WITH_A_SLAVE),
    "shared directory": Kind("lock_directory", {"shared": True}, _WITH_A_SLAVE),
    "read-only master": Kind("lock_read_only", {}, {"masters": 3}),
}
KINDS: Final = {
    **ON_MASTERS,
    "read-only master and cache": Kind("lock_read_only", {}, {"masters": 1, "caches": 1}),
    "read-only slave and caches": Kind("lock_read_only", {}, {"masters": 1, "slaves": 1, "caches": 2}),
    "exclusive soft master": Kind("lock", {"soft": SOFT_MEMBER}, {"masters": 1, "soft_masters": 1}),
    "shared soft master": Kind("lock", {"soft": SOFT_MEMBER, "shared": True}, {"masters": 1, "soft_masters": 1}),
    "shared soft slave": Kind("lock", {"soft": SOFT_MEMBER, "shared": True}, {"masters": 1, "soft_slaves": 1}),
}


def cluster_of(links: bool, size: str = "small", /, clients: int = 2, **nodes: int) -> ReferenceCluster:
    """Return a cluster whose nodes are in sync, with the entries on their disks and not in their memory."""
    return ClusterOnImages(_images(size, **nodes), links=links, clients=clients, crash_seed=DEFAULT_SEED, **nodes)


@cache
def _images(size: str, /, **nodes: Any) -> list[Image]:  # noqa: ANN401 - passed on unchanged
    with StrictCluster(**nodes) as cluster:
        with cluster.lock_directory() as directory:
            directory.delete(FILE_NAME)
            for name, data in SIZES[size].items():
                directory.create(name, data)
        heal(cluster)
        return [disk.durable for disk in disks_of(cluster)]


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
