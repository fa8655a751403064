"""Tell the contents of files apart."""

import struct
from collections.abc import Iterable, Iterator
from hashlib import blake2b
from typing import Final, NamedTuple

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.unknown import known
from hammer2_cluster.storage.files.blocks import identity
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES, Hole, hole_of
from hammer2_cluster.storage.files.replicas import Copies, Layout, Replicas, leading
from hammer2_cluster.storage.tree.chains import UUID_BYTES
from hammer2_cluster.storage.tree.inode_data import NO_ORIGIN, InodeData, is_direct

NO_FILE: Final = bytes(UUID_BYTES)
"""The digest of a missing file."""
UNREADABLE: Final = b"unreadable here".ljust(UUID_BYTES)
"""The digest of a file that the soft member cannot read. It equals that of no file of the quorum."""
HASHED_BYTES: Final = 1 << 12
"""An online read hashes a file up to this size, and takes the stamp of a larger one."""


class Digest:
    """The digest of a content in pieces of any length. A hole and a block of zeros are equal, and cost no hashing."""

    def __init__(self) -> None:
        self._hash: Final = blake2b(digest_size=UUID_BYTES)
        self._last_block = b""

    def update(self, piece: bytes) -> None:
        """Add the next piece."""
        start = 0
        while start < len(piece):
            if len(self._last_block) == BLOCK_BYTES:
                self._hash_last_block()
            end = start + BLOCK_BYTES - len(self._last_block)
            self._last_block += piece[start:end]
            start = end

    def passing(self, pieces: Iterable[bytes]) -> Iterator[bytes]:
        """Add the pieces while they are yielded."""
        for piece in pieces:
            self.update(piece)
            yield piece

    def finish(self) -> bytes:
        """Return the digest. Call it once."""
        self._hash_last_block()
        return self._hash.digest()

    def _hash_last_block(self) -> None:
        block, self._last_block = self._last_block, b""
        if block == hole_of(len(block)):
            self._hash.update(b"zeros %d;" % len(block))
        else:
            self._hash.update(b"bytes %d;" % len(block))
            self._hash.update(block)


def stamp_of(layout: Layout) -> bytes:
    """Return a stand-in for the digest of a file with data blocks, without reading those.

    Equal stamps mean equal contents, because a tid writes a block of one file once. A rename keeps the stamp, but
    writing the same content again does not.
    """
    stamp = blake2b(digest_size=UUID_BYTES, person=b"stamp")
    stamp.update(struct.pack("<QQQ", *(layout.owner or NO_ORIGIN), layout.inode.size))
    for block in map(leading, layout.blocks.values()):
        stamp.update(struct.pack("<QQ", block.key, block.mirror_tid) + block.check)
    return stamp.digest()


def base_after_reading(layout: Layout, last_piece: bytes) -> bytes:
    """Return the digest of a small file, or the stamp of one whose hashing would slow its reader down."""
    if layout.inode.size > HASHED_BYTES:
        return stamp_of(layout)
    digest = Digest()
    digest.update(last_piece)
    return digest.finish()


class Summary(NamedTuple):
    """The result of reading a file to its end."""

    digest: bytes
    hole_bytes: int = 0


async def summary_of(replicas: Replicas, file: Copies) -> Summary:
    """Read a file. Raises DamagedError."""
    digest = Digest()
    hole_bytes = 0
    async for piece in replicas.pieces(file):
        check_deadline()
        hole_bytes += len(piece) if isinstance(piece, Hole) else 0
        digest.update(piece)
    return Summary(digest.finish(), hole_bytes)


async def outline_of(replicas: Replicas, file: Copies) -> object:
    """Return all that the copies of a file share, short of reading its data blocks. Raises DamagedError.

    The key and the tid alone are not enough, because releases up to 0.7.0 use tids a second time after a restore.
    """
    inode = await replicas.inode(file)
    found = known(await replicas.children(file), "a block table of the file")
    blocks = [identity(leading(block)) for block in found.values()]
    return identity(leading(file)), inode if is_direct(inode) else InodeData.read(inode), blocks
