"""The rules that take disks back in time while no other node can tell. The store must then refuse.

They work on copies of the disks, because the store that they leave needs its operator, and no program could go on.
"""

import shutil
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from hammer2_cluster.replication.errors import ClusterError
from hammer2_cluster.storage.tree.layout import HEADER_BYTES
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.rules.operations import Operations
from hammer2_proofs.store.stateful.simulator.images import Image

LOST_HEADERS: Final = Promise("a disk that has lost its newest headers gives no answer")
OWN_WRITES: Final = Promise("one restored image rolls back no write that was acknowledged to the reader")


class _Copies(Devices):
    """Disks in memory, with a client's directory."""

    def __init__(self, images: Sequence[Image | None], directory: Path) -> None:
        super().__init__(images)
        self._directory: Final = directory

    def directory(self) -> Path:
        """See ``Media``."""
        return self._directory


class Rollbacks(Operations):
    """Each rule leaves a bare majority of the masters, beginning with ``node``."""

    def _bare_majority(self, node: int) -> list[Image | None]:
        masters = len(self.world.masters)
        present = {(node + step) % masters for step in range(self.world.majority)}
        return [disk.image.copy() if n in present else None for n, disk in enumerate(self.world.disks())]

    def lose_headers(self, node: int) -> None:
        """Erase both copies of a master's newest header, and read as a command and as a program do."""
        n = node % len(self.world.masters)
        images = self._bare_majority(n)
        if (headers := self.world.disk(n).headers) and (image := images[n]):
            for offset in headers.newest.offsets():
                image.put(offset, bytes(HEADER_BYTES))
            for read_only in (True, False):
                with suppress(ClusterError), Cluster(Connection(Devices(images), read_only=read_only)) as cluster:
                    raise LOST_HEADERS.broken(f"without those of node {n}, the store lists {cluster.names()}")

    def restore_unseen(self, node: int, client: int) -> None:
        """Put a file, and go back to the disks from before: one is restored, and the others have missed the put.

        The writer reads the file at once, and again after another client has begun a second history.
        """
        self.world.end_calls()
        images = self._bare_majority(node)
        change = self._new_change("put", "cc", 8)
        if self._request(client, change) != [None] or len(self.world.masters) == self.world.majority > 1:
            return  # both of two masters take every write, so neither can have missed it
        with tempfile.TemporaryDirectory() as directory:
            own = self.site.directory(self._client(client))
            shutil.copytree(own, directory, ignore=shutil.ignore_patterns("*.img*"), dirs_exist_ok=True)
            for _ in range(2):
                with suppress(ClusterError), Cluster(Connection(_Copies(images, Path(directory)))) as writer:
                    names = writer.names()
                    OWN_WRITES.require("cc" in names and writer.get("cc") == change.data, "its last put is gone")
                with suppress(ClusterError), Cluster(Connection(Devices(images))) as other:
                    other.put("fork", b"")
