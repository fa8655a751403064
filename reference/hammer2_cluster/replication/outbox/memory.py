"""A writer's memory of the contents that it has seen, which are the bases of its writes."""

from collections import OrderedDict
from collections.abc import Callable, Iterator, Mapping
from typing import Final, Protocol

from hammer2_cluster.core import host
from hammer2_cluster.core.errors import NotFoundError
from hammer2_cluster.replication.outbox.batches import SoftView, pieces_of
from hammer2_cluster.replication.outbox.digests import NO_FILE, UNREADABLE, Digest

MAX_ONLINE_NAMES: Final = 10_000
"""The latest names that only the cluster's own methods have used. Every client of the store pays for these."""
MAX_SOFT_NAMES: Final = 100_000
"""The latest names that a soft member has used."""
_ONLINE: Final = -1
"""Stands for the cluster's own methods, in place of a node."""
_Digests = dict[int, bytes]
"""The content that was last seen under one name, by node. Each online change of the name begins a new one."""


class ClusterMemory:
    """The contents that one open cluster's writers have seen. It stays empty in a store without soft members."""

    def __init__(self, has_soft_members: Callable[[], bool]) -> None:
        self.soft_nodes: Final[set[int]] = set()
        """The nodes that were found to be soft members."""
        self._has_soft_members: Final = has_soft_members
        self._mutex: Final = host.current().lock()
        self._online: Final = OrderedDict[bytes, bytes]()
        self._soft: Final = OrderedDict[bytes, _Digests]()

    @property
    def is_recording(self) -> bool:
        """Whether the program may save offline. Only a mount tells, so ask during or after an operation."""
        return bool(self.soft_nodes) or self._has_soft_members()

    def changed(self, name: bytes, digest: bytes | None) -> None:
        """Let an online change supersede all that was seen under its name. None stands for an unseen result."""
        if self.is_recording:
            with self._mutex:
                self._set_online(name, digest or UNREADABLE)
                self._soft.pop(name, None)

    def read(self, name: bytes, digest: bytes) -> None:
        """Record a read of the quorum's file. The bases that soft reads and writes have set stay."""
        with self._mutex:
            if name in self._soft:
                self._soft[name][_ONLINE] = digest
            else:
                self._set_online(name, digest)

    def _set_online(self, name: bytes, digest: bytes) -> None:
        self._online[name] = digest
        self._online.move_to_end(name)
        if len(self._online) > MAX_ONLINE_NAMES:
            self._online.popitem(last=False)

    def set_soft(self, name: bytes, node: int, digest: bytes) -> _Digests:
        """Record a read or a write of a soft member, and return all that was seen under the name."""
        with self._mutex:
            digests = self._soft[name] = self.digests_of(name)
            digests[node] = digest
            self._soft.move_to_end(name)
            self._online.pop(name, None)
            if len(self._soft) > MAX_SOFT_NAMES:
                self._soft.popitem(last=False)
            return digests

    def digests_of(self, name: bytes) -> _Digests:
        """Return all that was seen under a name."""
        with self._mutex:
            if name in self._soft:
                return self._soft[name]
            digest = self._online.get(name)
            return {} if digest is None else {_ONLINE: digest}

    def names(self) -> set[bytes]:
        """Return the names that are not forgotten."""
        with self._mutex:
            return {*self._online, *self._soft}

    def last_seen(self, name: bytes) -> bytes | None:
        """Return the digest of a content that the program has seen since its last online change of a name, if any."""
        digests = self.digests_of(name).copy().values()
        return next((digest for digest in reversed(digests) if digest != UNREADABLE), None)


class Record(Protocol):
    """The digests that earlier programs have seen on a soft member."""

    def get(self, name: bytes) -> bytes | None:
        """Return the digest for a name, if there is one."""

    def set(self, name: bytes, digest: bytes) -> None:
        """Store the digest for a name."""


class SharedMemory(Mapping[bytes, bytes]):
    """One soft writer's memory, above its cluster's and the record. A program may take a new handle for each call."""

    def __init__(self, cluster: ClusterMemory, node: int, record: Record) -> None:
        cluster.soft_nodes.add(node)
        self._cluster: Final = cluster
        self._node: Final = node
        self._record: Final = record
        self._own: Final = OrderedDict[bytes, tuple[_Digests, bytes]]()

    def __getitem__(self, name: bytes) -> bytes:
        shared = self._cluster.digests_of(name)
        seen_with, digest = self._own.get(name, (None, NO_FILE))
        if seen_with is shared:
            return digest
        if base := shared.get(self._node) or shared.get(_ONLINE) or self._record.get(name):
            return base
        raise KeyError(name)

    def __setitem__(self, name: bytes, digest: bytes) -> None:
        self._own[name] = self._cluster.set_soft(name, self._node, digest), digest
        self._own.move_to_end(name)
        self._record.set(name, digest)
        if len(self._own) > MAX_SOFT_NAMES:
            self._own.popitem(last=False)

    def __iter__(self) -> Iterator[bytes]:
        return (name for name in self._cluster.names() if name in self)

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
