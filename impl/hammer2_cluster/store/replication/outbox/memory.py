"""A writer's memory of the contents that it has seen, which are the bases of its writes."""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from hammer2_cluster.core.errors import NotFoundError
from hammer2_cluster.store.replication.outbox.batches import SoftView, pieces_of
from hammer2_cluster.store.replication.outbox.digests import NO_FILE, Digest

_ONLINE: Final = -1
"""Stands for the cluster's own methods, in place of a node."""
_Digests = dict[int, bytes]
"""The content that was last seen under one name, by node. Each online change of the name begins a new one."""


class ClusterMemory:
    """The contents that the writers of one open cluster have seen. It stays empty until a soft member is used."""

    def __init__(self) -> None:
        self.soft_nodes: Final[set[int]] = set()
        """The nodes that were found to be soft members."""
        self.by_name: Final[dict[bytes, _Digests]] = {}

    def changed(self, name: bytes, digest: bytes | None) -> None:
        """Let an online change supersede all that was seen under its name. None stands for an unknown content."""
        if self.soft_nodes:
            self.by_name[name] = {} if digest is None else {_ONLINE: digest}

    def saved(self, name: bytes) -> bytes | None:
        """Return the digest of the content that the cluster has last written or read, if it has changed the name."""
        return self.by_name.get(name, {}).get(_ONLINE)

    def reread(self, name: bytes, digest: bytes) -> None:
        """Record an online read of a name that was ``saved``. The bases of soft writes since then stay."""
        self.by_name[name][_ONLINE] = digest


class SharedMemory(Mapping[bytes, bytes]):
    """One soft writer's memory, above that of its cluster. A program may take a new handle for every call."""

    def __init__(self, cluster: ClusterMemory, node: int) -> None:
        cluster.soft_nodes.add(node)
        self._by_name: Final = cluster.by_name
        self._node: Final = node
        self._own: Final[dict[bytes, tuple[_Digests, bytes]]] = {}

    def __getitem__(self, name: bytes) -> bytes:
        shared = self._by_name[name]
        seen_with, digest = self._own.get(name, (None, NO_FILE))
        return digest if seen_with is shared else shared.get(self._node) or shared[_ONLINE]

    def __setitem__(self, name: bytes, digest: bytes) -> None:
        shared = self._by_name.setdefault(name, {})
        shared[self._node] = digest
        self._own[name] = shared, digest

    def __iter__(self) -> Iterator[bytes]:
        return (name for name in self._by_name if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)


Seen = dict[bytes, bytes] | SharedMemory
"""For each name, the digest of the content that was last read or written."""


def copy_and_remember(view: SoftView, name: bytes, write: Callable[[bytes], object], seen: Seen) -> None:
    """Pass a file to ``write``. It counts as seen only at its end. Raises NotFoundError, DamagedError."""
    try:
        file = view.find(name)
    except NotFoundError:
        seen[name] = NO_FILE
        raise
    digest = Digest()
    for piece in digest.passing(pieces_of(view.replicas, file)):
        write(piece)
    seen[name] = digest.finish()
