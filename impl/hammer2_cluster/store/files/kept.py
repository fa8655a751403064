"""The snapshots in which nodes keep their files when they must take a version with a lost part.

Such a snapshot has no record in the catalog, because no commit makes it. Like one from before the catalog, it exists
until it is deleted.
"""

from contextlib import suppress
from functools import cached_property
from hashlib import blake2b
from typing import Final

from hammer2_cluster.store.files.directory import DamagedError, NotFoundError
from hammer2_cluster.store.files.replicas import Copies, leading
from hammer2_cluster.store.files.view import Listing, View
from hammer2_cluster.store.tree.chains import UUID_BYTES, at_once
from hammer2_cluster.store.tree.inode_data import InodeData
from hammer2_spec.vocabulary import PfsSubtype, PfsType

PREFIX: Final = b"recovered-"
"""Followed by the tid of the kept version, this is the snapshot's label."""


def as_snapshot(root: bytes, tid: int) -> bytes:
    """Return the root of a snapshot of a flushed version. All nodes with that version give it one label and one id."""
    inode = InodeData.read(root)
    inode.name = PREFIX + b"%d" % tid
    inode.pfs_type = PfsType.MASTER
    inode.pfs_subtype = PfsSubtype.SNAPSHOT
    inode.pfs_clid = blake2b(inode.pfs_clid + inode.name, digest_size=UUID_BYTES).digest()
    inode.pfs_fsid = blake2b(inode.pfs_fsid + inode.name, digest_size=UUID_BYTES).digest()
    block = bytearray(root)
    inode.write(block)
    return bytes(block)


class RescueView(View):
    """A view that takes a file from the kept snapshots if the live tree lacks it, or cannot read it."""

    @cached_property
    def _kept_labels(self) -> list[bytes]:
        """The newest first."""
        kept = [
            snapshot
            for key, snapshot in self.catalog.snapshots.items()
            if key in self.catalog.uncataloged and snapshot.label.startswith(PREFIX) and snapshot.copies
        ]
        return [snapshot.label for snapshot in sorted(kept, key=lambda snapshot: -leading(snapshot.copies).mirror_tid)]

    def find(self, name: bytes, label: bytes | None = None) -> Copies:
        """Return the newest version of a file that can be read, or else the live one. See ``View.find``."""
        if label is None and self._kept_labels:
            for place in (None, *self._kept_labels):
                with suppress(NotFoundError, DamagedError):
                    file = super().find(name, place)
                    if at_once(self.replicas.is_whole(file)):
                        return file
        return super().find(name, label)

    def listing(self, label: bytes | None = None) -> Listing:
        """List the live files together with the kept ones, or those of a snapshot. See ``View.listing``."""
        listing = super().listing(label)
        sizes = dict(listing.sizes)
        for place in self._kept_labels if label is None else ():
            for name in super().listing(place).sizes:
                with suppress(NotFoundError, DamagedError):
                    sizes[name] = self.size(name)
        damaged = [name for name in listing.damaged if name not in sizes]
        return Listing(dict(sorted(sizes.items())), damaged, listing.is_complete)
