"""The snapshots in which nodes keep their files when they must take a version with a lost part.

Such a snapshot has no record in the catalog, because no commit makes it. Like one from before the catalog, it exists
until it is deleted.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import cached_property
from hashlib import blake2b
from typing import Final

from hammer2_cluster.core.errors import DamagedError, NotFoundError
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.files.blocks import identity
from hammer2_cluster.storage.files.catalog import GIVEN_UP, Catalog, Snapshot, soft_members
from hammer2_cluster.storage.files.replicas import Copies, Elements, Incomplete, Replicas, at_key, leading
from hammer2_cluster.storage.files.view import Listing, View
from hammer2_cluster.storage.tree.chains import UUID_BYTES
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, PfsSubtype, PfsType

PREFIX: Final = b"recovered-"
"""Followed by the tid of the kept version, this is the snapshot's label."""


def may_have_given_up_entries(files: Elements | Incomplete, tid: int) -> bool:
    """Return whether lost entries may have been removed from a directory after the version with this tid."""
    record = at_key(files, GIVEN_UP)
    return isinstance(record, Unknown) or (record is not None and leading(record).mirror_tid > tid)


def changed_files(old: Mapping[int, Copies], new: Mapping[int, Copies]) -> dict[int, Copies]:
    """Return the entries of an old directory that a new one replaces or lacks."""
    return {
        key: file
        for key, file in old.items()
        if key not in new or identity(leading(new[key])) != identity(leading(file))
    }


def may_have_file(entries: Iterable[Copies]) -> bool:
    """Return whether one of these entries is a file. One that cannot be read now may be readable later."""
    return any(leading(entry).key & DIRHASH_VISIBLE for entry in entries)


async def snapshots_for(node: int, replicas: Replicas, live: Copies, catalog: Catalog) -> list[Snapshot]:
    """Return the snapshots that a node should hold. A kept one that only soft members may hold is theirs."""
    lacking = {key: snapshot for key, snapshot in _kept_in(catalog).items() if node not in snapshot.copies}
    soft_nodes = await soft_members(replicas, live) if lacking else set()
    theirs = {
        key
        for key, snapshot in lacking.items()
        if isinstance(soft_nodes, Unknown) or snapshot.copies.keys() <= soft_nodes
    }
    return [snapshot for key, snapshot in catalog.snapshots.items() if key not in theirs]


def _kept_in(catalog: Catalog) -> dict[int, Snapshot]:
    return {
        key: snapshot
        for key, snapshot in catalog.snapshots.items()
        if key in catalog.uncataloged and snapshot.label.startswith(PREFIX) and snapshot.copies
    }


def as_snapshot(root: bytes, label: bytes) -> bytes:
    """Return the root of a snapshot of a flushed version. All nodes with that version give it the same id."""
    inode = InodeData.read(root)
    inode.name = label
    inode.size = 0  # it needs no record, even if it is a copy of a snapshot that does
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
    def kept_labels(self) -> list[bytes]:
        """The labels of the kept snapshots, the newest first."""
        kept = _kept_in(self.catalog).values()
        return [snapshot.label for snapshot in sorted(kept, key=lambda snapshot: -leading(snapshot.copies).mirror_tid)]

    def find(self, name: bytes, label: bytes | None = None) -> Copies:
        """Return the newest version of a file that can be read, or else the live one. See ``View.find``."""
        if label is None and self.kept_labels:
            for place in (None, *self.kept_labels):
                with suppress(NotFoundError, DamagedError):
                    file = super().find(name, place)
                    if at_once(self.replicas.is_whole(file)):
                        return file
        return super().find(name, label)

    def listing(self, label: bytes | None = None) -> Listing:
        """List the live files together with the kept ones, or those of a snapshot. See ``View.listing``."""
        listing = super().listing(label)
        sizes = dict(listing.sizes)
        for place in self.kept_labels if label is None else ():
            for name in super().listing(place).sizes:
                with suppress(NotFoundError, DamagedError):
                    sizes[name] = self.size(name)
        damaged = [name for name in listing.damaged if name not in sizes]
        return Listing(dict(sorted(sizes.items())), damaged, listing.is_complete)
