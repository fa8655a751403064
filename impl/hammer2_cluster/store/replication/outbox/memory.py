"""A writer's memory of the contents that it has seen, which are the bases of its writes."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Final

from hammer2_cluster.core.errors import DamagedError, NotFoundError
from hammer2_cluster.store.replication.outbox.batches import SoftView, pieces_of
from hammer2_cluster.store.replication.outbox.digests import NO_FILE, UNREADABLE, Digest

_ONLINE: Final = -1
"""Stands for the cluster's own methods, in place of a node."""
_Digests = dict[int, bytes]
"""The content that was last seen under one name, by node. Each online change of the name begins a new one."""


class ClusterMemory:
    """The contents that one open cluster's writers have seen. It stays empty in a store without soft members."""

    def __init__(self) -> None:
        self.soft_nodes: Final[set[int]] = set()
        """The nodes that were found to be soft members."""
        self.is_recording = False
        """Set by the first use of a soft member, or by an earlier change whose result the program may not have seen."""
        self.by_name: Final[dict[bytes, _Digests]] = {}

    def changed(self, name: bytes, digest: bytes | None) -> None:
        """Let an online change supersede all that was seen under its name. None stands for an unseen result."""
        if self.is_recording:
            self.by_name[name] = {_ONLINE: digest or UNREADABLE}

    def last_seen(self, name: bytes) -> bytes | None:
        """Return the digest of a content that the program has seen since its last online change of a name, if any."""
        digests = self.by_name.get(name, {}).copy().values()
        return next((digest for digest in reversed(digests) if digest != UNREADABLE), None)

    def read(self, name: bytes, digest: bytes) -> None:
        """Record a read of the quorum's file. The bases that soft reads and writes have set stay."""
        self.by_name.setdefault(name, {})[_ONLINE] = digest

    def is_seen_only_online(self, name: bytes) -> bool:
        """Return whether the cluster has read or changed a name, and no soft member has since."""
        return self.by_name.get(name, {}).keys() == {_ONLINE}

    def forget_if_damaged(self, name: bytes, view: SoftView) -> None:
        """Let the next write take the place and the base of a pending one that nobody can read."""
        try:
            if any(view.writes_to(name)):
                with suppress(NotFoundError):
                    for _ in pieces_of(view.replicas, view.find(name)):
                        pass
        except DamagedError:
            self.by_name.pop(name, None)


class SharedMemory(Mapping[bytes, bytes]):
    """One soft writer's memory, above that of its cluster. A program may take a new handle for every call."""

    def __init__(self, cluster: ClusterMemory, node: int) -> None:
        cluster.soft_nodes.add(node)
        cluster.is_recording = True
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
