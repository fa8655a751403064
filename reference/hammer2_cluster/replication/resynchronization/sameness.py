"""The rule by which a copy takes two blocks for the same element.

**An equal key and tid are evidence only at one place of the live tree. Anywhere else, the content must be equal.**

A tid belongs to one commit, which leaves one element at each key of each place. The places are these:

- The place of an inode is its path. The root is an inode like any other, and a move gives a new tid to each inode
  whose path changes.
- The place of a data block is its file, because it keeps its tid when the file moves. Only the store's filesystem gives
  files ids. Without one, the data below a changed inode has no known place, unless that is the root.
- A snapshot of the store is a version of the live tree, and has the same places. Any other snapshot may come from a
  subdirectory, and a write inside it leaves the tid of its root unchanged. Its elements have no known place.
  The place of its root is its key, and the modify_tid of that root names the last commit that has made or changed it.
"""

from collections.abc import Hashable
from hashlib import blake2b
from typing import Final

from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.original.modifying import TABLE
from hammer2_cluster.storage.files.blocks import file_id, identity
from hammer2_cluster.storage.files.replicas import Copies, Replicas, leading
from hammer2_cluster.storage.tree.blockref import NO_CHECK, Entry
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, FileId, InodeData, is_direct
from hammer2_spec.vocabulary import BrefType


def place_of_data(content: Content, inode: Entry, block: bytes | Unknown) -> FileId | None:
    """Return the place of the data blocks below an inode, or None if it is unknown."""
    if content is Content.ANY_TREE or isinstance(block, Unknown) or InodeData.read(block).type == DIRECTORY:
        return None
    return file_id(inode.key, inode.mirror_tid, block)


def is_same_snapshot(one: Entry, other: Entry) -> bool:
    """Return whether two nodes have the same tree below an element of the super-root, under ``Content.ANY_TREE``."""
    return one._replace(data_off=other.data_off, check=other.check) == other


class Names:
    """Names the elements of snapshots for one pass. Two have one name only if they are equal with all below them."""

    def __init__(self, replicas: Replicas, content: Content) -> None:
        self._replicas: Final = replicas
        self._content: Final = content
        self._digests: Final[dict[tuple[int, Entry], bytes]] = {}

    async def of(self, copies: Copies, file: FileId | None = None) -> Hashable:
        """Return the name of an element. One that cannot be read equals no other.

        file: the place of a data block.
        """
        if self._content is Content.FILES:  # there is one directory, so the key of an inode is its path
            return file, identity(leading(copies))
        digest = await self._digest(copies)
        return object() if isinstance(digest, Unknown) else digest

    async def _digest(self, copies: Copies) -> bytes | Unknown:
        _, entry = place = next(iter(copies.items()))
        if place not in self._digests:
            if isinstance(block := await self._replicas.content(copies), Unknown):
                return block
            data = bytearray(block)
            below = []
            if entry.type == BrefType.INODE and not is_direct(data):
                del data[TABLE]
                if isinstance(children := await self._replicas.children(copies), Unknown):
                    return children
                for child in children.values():
                    if isinstance(digest := await self._digest(child), Unknown):
                        return digest
                    below.append(digest)
            fields = entry._replace(data_off=0, check=NO_CHECK), below
            self._digests[place] = blake2b(repr(fields).encode() + data).digest()
        return self._digests[place]
