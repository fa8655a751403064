"""The steps of one call on the tree, made of those in callers.py. Each raises ``callers.Refused`` if the port fails."""

import errno
import os
from typing import Any, NamedTuple

import callers
from callers import EXCLUSIVE, check, copy_of, find, find_room, take_guard

from hammer2_cluster.storage.device.device import MIN_BLOCK_BYTES
from hammer2_plain import accessors, locking, topology, writes
from hammer2_plain.structures import Cluster
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, Lookup
from real_disks.inodes import FIELDS, Inode, Path, keys_of


class Mistake(Exception):
    """A path does not fit its call. The arguments are those of OSError."""

    def __init__(self, number: int, path: Path, cause: str | None = None) -> None:
        super().__init__(number, cause or os.strerror(number), "/".join(path))


class Entry(NamedTuple):
    """An inode, with its kept cluster."""

    cluster: Cluster
    key: int
    inode: Inode


class Entries:
    """The inodes that one call has found. Their clusters are kept until it ends, so none outlives a remount."""

    def __init__(self, kept: callers.Held) -> None:
        below: Any = kept.below
        self.below = below
        self.root = Entry(self.below.root, 0, Inode())
        self._kept = kept
        self._found: dict[tuple[Cluster, int], Entry] = {}
        self.below.places.clear()

    def at(self, directory: Entry, key: int) -> Entry | None:
        """Return the inode at a key, if there is one. The callers need the same cluster for it each time."""
        place = directory.cluster, key
        if place not in self._found:
            with callers.Held(self.below) as held:
                cparent = copy_of(held, take_guard(held, directory.cluster, Lookup.SHARED), Lookup.SHARED)
                found = find(held, cparent, key, Lookup.SHARED | Lookup.ALWAYS)
                if found is None:
                    return None
                self._keep(found, directory, key, Inode.unpack(callers.data_of(found)))
        return self._found[place]

    def _keep(self, found: Cluster, directory: Entry, key: int, inode: Inode) -> Entry:
        entry = Entry(self._kept.add(locking.copy(self.below, found)), key, inode)
        self.below.places[entry.cluster] = directory.cluster, key
        self._found[directory.cluster, key] = entry
        return entry

    def versions(self, directory: Entry, name: str) -> list[Entry]:
        """Return the versions of a name, the newest last. Only a fault in a ``put`` leaves an older one."""
        entries = [entry for key in keys_of(name) if (entry := self.at(directory, key))]
        if any(name not in entry.inode.names for entry in entries):
            raise Mistake(errno.EEXIST, (name,), "Another name in the directory has the same hash")
        return sorted(entries, key=lambda entry: entry.inode.version)

    def existing(self, path: Path) -> Entry:
        """Return the entry of a path."""
        versions = self.named(path)[1] if path else [self.root]
        if not versions:
            raise Mistake(errno.ENOENT, path)
        return versions[-1]

    def named(self, path: Path) -> tuple[Entry, list[Entry]]:
        """Return the directory of a path, and the versions of its last name."""
        if not path:
            raise Mistake(errno.EINVAL, path, "The root cannot be created, moved or removed")
        directory, versions = self.root, [self.root]
        for name in path:
            if not versions:
                raise Mistake(errno.ENOENT, path)
            directory = versions[-1]
            if directory.inode.is_file:
                raise Mistake(errno.ENOTDIR, path)
            versions = self.versions(directory, name)
        return directory, versions

    def create_inode(self, directory: Entry, key: int, inode: Inode) -> Entry:
        """Create an inode at a free key."""
        with callers.Held(self.below) as held:
            created = self._create(held, directory, key, 0, BrefType.INODE, INODE_BYTES)
            self._edit(created, FIELDS, inode.pack())
            return self._keep(created, directory, key, inode)

    def create_block(self, file: Entry, offset: int, block_bytes: int, data: bytes) -> None:
        """Add a block to a file. Its key is its offset."""
        size = max(MIN_BLOCK_BYTES, 1 << (len(data) - 1).bit_length())
        with callers.Held(self.below) as held:
            created = self._create(held, file, offset, block_bytes.bit_length() - 1, BrefType.DATA, size)
            self._edit(created, slice(len(data)), data)

    def _create(self, held: callers.Held, parent: Entry, key: int, keybits: int, type: int, bytes: int) -> Cluster:
        table = find_room(held, take_guard(held, parent.cluster, EXCLUSIVE), key)
        self.below.new_block_bytes = bytes
        error, created = topology.create(self.below, table, None, key, keybits, type, bytes, 0)
        self.below.new_block_bytes = MIN_BLOCK_BYTES
        check(error)
        return held.add(created)

    def _edit(self, cluster: Cluster, part: slice, content: bytes) -> None:
        check(writes.modify(self.below, cluster, 0))
        data: Any = accessors.wdata(cluster)
        data[part] = content
        check(writes.modsync(self.below, cluster))

    def rewrite(self, entry: Entry, inode: Inode) -> None:
        """Give an inode other fields."""
        with callers.Held(self.below) as held:
            self._edit(copy_of(held, take_guard(held, entry.cluster, EXCLUSIVE), EXCLUSIVE), FIELDS, inode.pack())

    def move(self, entry: Entry, directory: Entry, key: int) -> None:
        """Move an inode to a free key."""
        source, old_key = self.below.place_of(entry.cluster)
        del self._found[source, old_key]
        callers.rename(self.below, source, old_key, directory.cluster, key)

    def unlink(self, *entries: Entry | None) -> None:
        """Delete inodes in this order, with all that is below them."""
        for entry in filter(None, entries):
            del self._found[self.below.place_of(entry.cluster)]
            callers.unlink(self.below, entry.cluster)
