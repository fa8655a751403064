"""The directories and files of one PFS.

In a real HAMMER2 image, a directory entry (*dirent*) is keyed by the hash of its name, and holds an inode number. The
inodes are in the *inode index*: the keys below ``NAME_KEYS`` under the PFS root. So each step of a path takes two
lookups. A ``Node`` is a place in the block tree, not a node of a cluster. Listings yield damage as ``Lost`` and
continue, so that one bad block does not hide the readable files.
"""

import posixpath
from collections.abc import Iterator
from itertools import groupby
from typing import NamedTuple

from hammer2_oracle.image.errors import Damage
from hammer2_oracle.image.layout import (
    BLOCK_BYTES,
    HASH_COLLISIONS,
    NAME_KEYS,
    PFS_INUM,
    PFS_TYPES,
    SNAPSHOT_SUBTYPES,
    Inode,
    decode_name,
    name_hash,
)
from hammer2_oracle.image.tree import ALL_KEYS, Node, Tree


class Entry(NamedTuple):
    """A path with its inode. The root has no directory entry."""

    path: str
    dirent: Node | None
    node: Node
    inode: Inode


class Lost(NamedTuple):
    """A path whose inode is unreadable or, without ``dirent``, a directory of which some entries are."""

    path: str
    dirent: Node | None
    damage: Damage


class Pfs:
    """One filesystem in an image. Symbolic links are never followed."""

    def __init__(self, tree: Tree, node: Node) -> None:
        self._tree = tree
        self.root = Entry("/", None, node, tree.inode(node))
        self.name = self.root.inode.name
        self.type = PFS_TYPES.get(self.root.inode.pfs_type, f"{self.root.inode.pfs_type:#x}")
        self.cluster_id = self.root.inode.pfs_clid.hex()
        self.snapshot = self.root.inode.pfs_subtype in SNAPSHOT_SUBTYPES
        self.inode_counter = int.from_bytes(tree.volume.read(node.place, node.ref)[PFS_INUM], "little")
        """``pfs_inum``. A mount numbers new inodes from the next value."""
        self.empty = not tree.children(node)

    def highest_inode(self) -> int:
        """Return the highest number in the readable part of the inode index, or 0 if it is empty."""
        index = self._tree.leaves(self._tree.children(self.root.node), range(NAME_KEYS))
        return max((leaf.ref.key for leaf in index if isinstance(leaf, Node)), default=0)

    def lookup(self, path: str) -> Entry:
        """Find a path. Raise ImageError if it does not exist, and Damage if it is or may be hidden by damage."""
        entry = self.root
        for name in filter(None, posixpath.normpath(f"/{path}").split("/")):
            if entry.inode.kind != "directory":
                raise self._tree.volume.error(f"{entry.path} is a {entry.inode.kind}, not a directory")
            key = name_hash(name.encode(errors="surrogateescape"))
            names, damages = self._names(entry, range(key, key + HASH_COLLISIONS))
            if name not in names:  # an entry under a wrong key is listed, so it must be readable too
                names, damages = self._names(entry)
            if name not in names:
                raise damages[0] if damages else self._tree.volume.error(f"{path} does not exist in PFS {self.name}")
            entry = self._entry(posixpath.join(entry.path, name), names[name])
        return entry

    def listdir(self, directory: Entry, seen: set[int] | None = None) -> Iterator[Entry | Lost]:
        """Yield the entries by name. ``seen`` collects the directories of a walk, so that none is entered twice."""
        seen = set() if seen is None else seen
        seen.add(directory.inode.inum)
        names, damages = self._names(directory)
        yield from (Lost(directory.path, None, damage) for damage in damages)
        found: list[Entry | Lost] = []
        # In inode order, each block of the inode index is read once.
        for name, dirent in sorted(names.items(), key=lambda link: link[1].ref.inum):
            path = posixpath.join(directory.path, name)
            try:
                entry = self._entry(path, dirent)
                if entry.inode.kind == "directory":
                    if entry.inode.inum in seen or self._belongs_elsewhere(entry, directory):
                        raise dirent.damage(f"cycle or second link to directory {entry.inode.inum}")
                    seen.add(entry.inode.inum)
                found.append(entry)
            except Damage as damage:
                found.append(Lost(path, dirent, damage))
        yield from sorted(found, key=lambda entry: entry.path)

    def walk(self, path: str = "/", *, recursive: bool = True) -> Iterator[Entry | Lost]:
        """Yield everything below a directory, depth first, or the path itself if it is not a directory."""
        start = self.lookup(path)
        seen: set[int] = set()
        stack = [self.listdir(start, seen) if start.inode.kind == "directory" else iter([start])]
        while stack:
            if (child := next(stack[-1], None)) is None:
                stack.pop()
                continue
            yield child
            if recursive and isinstance(child, Entry) and child.inode.kind == "directory":
                stack.append(self.listdir(child, seen))

    def read(self, file: str | Entry) -> Iterator[bytes]:
        """Yield the content of a file or link in verified pieces. Raise Damage at the first bad block."""
        entry = self.lookup(file) if isinstance(file, str) else file
        if entry.inode.kind not in {"file", "symlink"}:
            raise self._tree.volume.error(f"{entry.path} is a {entry.inode.kind}; expected a file")
        position = 0
        for offset, data in self._extents(entry):
            yield from _zeros(offset - position)
            yield data
            position = offset + len(data)
        yield from _zeros(entry.inode.size - position)

    def target(self, link: Entry) -> str:
        """Return the target of a symbolic link. Raise Damage."""
        return decode_name(b"".join(self.read(link)))

    def fingerprint(self, entry: Entry) -> str:
        """Hash the type and content, however they are stored, without expanding holes. Raise Damage."""
        import hashlib

        inode = entry.inode
        if inode.kind == "directory":
            return inode.kind
        digest = hashlib.sha256(b"%d %d %d %d;" % (inode.objtype, inode.size, inode.rmajor, inode.rminor))
        for number, extents in groupby(self._extents(entry), key=lambda leaf: leaf[0] // BLOCK_BYTES):
            block = b""
            for offset, data in extents:
                block = block.ljust(offset % BLOCK_BYTES, b"\0") + data
            if block := block.rstrip(b"\0"):
                digest.update(b"%d %d;%b" % (number, len(block), block))
        return digest.hexdigest()

    def _extents(self, entry: Entry) -> Iterator[tuple[int, bytes]]:
        size = entry.inode.size
        if entry.inode.embedded:
            yield 0, entry.inode.body[:size]
            return
        for link in self._tree.leaves(self._tree.children(entry.node), range(size)):
            if isinstance(link, Damage):
                raise link
            yield link.ref.key, self._tree.data(link)[: size - link.ref.key]

    def _dirents(self, directory: Node, keys: range = ALL_KEYS) -> Iterator[Node | Damage]:
        if directory == self.root.node:
            keys = range(max(keys.start, NAME_KEYS), keys.stop)
        return self._tree.leaves(self._tree.children(directory), keys)

    def _names(self, directory: Entry, keys: range = ALL_KEYS) -> tuple[dict[str, Node], list[Damage]]:
        names: dict[str, Node] = {}
        damages = []
        for link in self._dirents(directory.node, keys):
            try:
                if isinstance(link, Damage):
                    damages.append(link)
                elif names.setdefault(name := self._tree.name(link), link) is not link:
                    damages.append(link.damage(f"the name {name} appears twice"))
            except Damage as damage:
                damages.append(damage)
        return names, damages

    def _find_inode(self, inum: int) -> Node | Damage | None:
        if inum == self.root.inode.inum:
            return self.root.node
        found = self._tree.leaves(self._tree.children(self.root.node), range(inum, min(inum + 1, NAME_KEYS)))
        return min(found, key=lambda link: isinstance(link, Damage), default=None)

    def _entry(self, path: str, dirent: Node) -> Entry:
        node = self._find_inode(dirent.ref.inum) or dirent.damage(f"inode {dirent.ref.inum} does not exist")
        if isinstance(node, Damage):
            raise node
        inode = self._tree.inode(node)
        if inode.objtype != dirent.ref.objtype:
            raise dirent.damage(f"the entry has type {dirent.ref.objtype}, but inode {inode.inum} is a {inode.kind}")
        return Entry(path, dirent, node, inode)

    def _belongs_elsewhere(self, entry: Entry, directory: Entry) -> bool:
        """Tell whether a subdirectory's recorded parent links to it too, so that this link is the stray one."""
        if entry.node == self.root.node:
            return True
        parent = None if entry.inode.iparent == directory.inode.inum else self._find_inode(entry.inode.iparent)
        try:
            links = self._dirents(parent) if isinstance(parent, Node) else ()
            return any(isinstance(link, Node) and link.ref.inum == entry.inode.inum for link in links)
        except Damage:
            return False


def _zeros(count: int) -> Iterator[bytes]:
    for done in range(0, count, BLOCK_BYTES):
        yield bytes(min(BLOCK_BYTES, count - done))
