"""A writer's memory of the contents that it has seen, which are the bases of its writes."""

from collections import ChainMap
from collections.abc import Callable, MutableMapping

from hammer2_cluster.core.errors import NotFoundError
from hammer2_cluster.store.replication.outbox.batches import SoftView, pieces_of
from hammer2_cluster.store.replication.outbox.digests import NO_FILE, Digest

Seen = MutableMapping[bytes, bytes]
"""For each name, the digest of the content that was last read or written."""


class SharedMemory(ChainMap[bytes, bytes]):
    """One writer's memory, above that of all writers of a program. It may take a new handle for every call."""

    def __setitem__(self, name: bytes, digest: bytes) -> None:
        for seen in self.maps:
            seen[name] = digest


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
