"""Read the outbox of a soft member: its own writes, in batches beside the live tree.

A batch is a PFS root in the node's super-root. Its key is its number, so it is never listed, copied or mounted by name.
It holds the last content of each name that it changes. Only the newest batch takes writes, until a merge seals it.

A soft write has the bit SOFT_WRITE in its tid. Releases up to 0.5.0 made such writes in the live tree itself. That tree
then counts as a sealed batch, whose writes have replaced nothing.
"""

from collections.abc import Iterator
from functools import cached_property
from hashlib import blake2b
from typing import Final, NamedTuple

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import DamagedError, NotFoundError, StoreError, UnavailableError
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.store.device.device import DisconnectedError, ReadError
from hammer2_cluster.store.files.blocks import Block, super_root_entry
from hammer2_cluster.store.files.directory import shown, with_name
from hammer2_cluster.store.files.file_data import Hole, hole_of
from hammer2_cluster.store.files.pfs import LABEL
from hammer2_cluster.store.files.replicas import Copies, Replicas, leading
from hammer2_cluster.store.files.view import Listing, View
from hammer2_cluster.store.replication.outbox.marks import Mark, read_mark
from hammer2_cluster.store.tree.blockref import Entry
from hammer2_cluster.store.tree.chains import UUID_BYTES, dirhash
from hammer2_cluster.store.tree.inode_data import WHITEOUT, InodeData
from hammer2_cluster.store.tree.lineage import last_write
from hammer2_cluster.store.tree.promises import SOFT_WRITE
from hammer2_cluster.store.tree.volume import Volume
from hammer2_spec.store.merging import covered
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, PfsSubtype

LAST_KEY: Final = (1 << 32) - 1
NO_FILE: Final = bytes(UUID_BYTES)
"""The stored base of a write that has replaced nothing."""
UNREADABLE: Final = b"unreadable here".ljust(UUID_BYTES)
"""The digest of a file that the soft member cannot read. It equals that of no file of the quorum."""


class MemberError(StoreError, UnavailableError):
    """The disk of a soft member cannot be used."""


class BlankError(MemberError):
    """The disk is new, and has no live tree yet."""


class Batch(NamedTuple):
    """The root of a batch."""

    key: int
    root: Copies
    id: bytes
    """Each write renews it. So no mark covers a write that was made after its merge, even on a restored disk."""
    is_sealed: bool
    space: int
    """The bytes that its files need in the live tree. It is 0 only if the batch has no writes."""
    followed_tid: int = 0
    """For a former live tree, its last write from the quorum. It has removed the older files that it lacks."""


class Summary(NamedTuple):
    """The result of reading a file to its end."""

    digest: bytes
    hole_bytes: int = 0


def reader_of(volume: Volume) -> Replicas:
    """Return a reader of one node. It raises MemberError for a lost connection, which would look like damage."""

    async def read(_node: int, entry: Entry) -> Block:
        check_deadline()
        try:
            data, error = await volume.read(entry)
        except DisconnectedError as failure:
            raise MemberError(with_name(volume.name, failure)) from None
        except ReadError as failure:
            volume.note_unreadable(f"block {entry.offset:#x}", failure)
            return Block(b"", False)
        if error:
            volume.note_unreadable(f"block {entry.offset:#x}")
        return Block(bytes(data), not error)

    return Replicas(read)


async def summary_of(replicas: Replicas, file: Copies) -> Summary:
    """Read a file. A hole and a block of zeros give the same digest, and cost no hashing. Raises DamagedError."""
    digest = blake2b(digest_size=UUID_BYTES)
    hole_bytes = 0
    async for piece in replicas.pieces(file):
        check_deadline()
        is_hole = isinstance(piece, Hole)
        hole_bytes += len(piece) if is_hole else 0
        if is_hole or piece == hole_of(len(piece)):
            digest.update(b"zeros %d;" % len(piece))
        else:
            digest.update(b"bytes %d;" % len(piece))
            digest.update(piece)
    return Summary(digest.digest(), hole_bytes)


def pieces_of(replicas: Replicas, file: Copies) -> Iterator[bytes]:
    """Yield a file's content, from a reader that never waits. Raises DamagedError."""
    pieces = replicas.pieces(file)

    async def next_piece() -> bytes | None:
        return await anext(pieces, None)

    while (piece := at_once(next_piece())) is not None:
        yield piece


async def read_batches(replicas: Replicas, volume: Volume) -> list[Batch]:
    """Return a node's batches, the oldest first. Raises DamagedError."""
    node = volume.hmp
    super_root = super_root_entry(volume)
    roots, gaps = await replicas.children({node: super_root}, 0, LAST_KEY)
    batches = []
    for key, root in roots.items():
        if (content := await replicas.content(root)) is None:
            raise _lost_outbox(volume)
        inode = InodeData.read(content)
        is_sealed = inode.pfs_subtype == PfsSubtype.SNAPSHOT
        batches.append(Batch(key, root, inode.pfs_fsid, is_sealed, inode.size, inode.origin.tid))
    live_roots, live_gaps = await replicas.children({node: super_root}, dirhash(LABEL), dirhash(LABEL))
    if gaps or live_gaps:
        raise _lost_outbox(volume)
    live = live_roots.get(dirhash(LABEL))
    if live is not None and leading(live).mirror_tid & SOFT_WRITE:
        batch_id = blake2b(b"%d" % leading(live).mirror_tid, digest_size=UUID_BYTES).digest()
        if all(batch.id != batch_id for batch in batches):
            followed_tid = last_write(volume.header.lineage)
            batches.append(Batch(dirhash(LABEL), live, batch_id, is_sealed=True, space=1, followed_tid=followed_tid))
    return batches


def _lost_outbox(volume: Volume) -> DamagedError:
    return DamagedError(f"{volume.name}: the list of its soft writes cannot be read: {volume.unreadable}")


class SoftView(View):
    """The files of a soft member: those of its live tree, under its pending writes."""

    def __init__(self, volume: Volume) -> None:
        """Read the roots of a flushed volume. Raises MemberError, DamagedError."""
        replicas = reader_of(volume)
        self._volume: Final = volume
        self.node: Final = volume.hmp
        self.batches: Final = at_once(read_batches(replicas, volume))
        try:
            super().__init__({self.node: volume}, replicas=replicas)
        except DamagedError:
            raise BlankError(f"node {self.node} holds no files yet; run resync") from None

    @cached_property
    def mark(self) -> Mark | None:
        """The mark in the node's own tree."""
        return at_once(read_mark(self.replicas, self.live, self.node))

    @property
    def ids(self) -> list[bytes]:
        """The ids of all batches."""
        return [batch.id for batch in self.batches]

    @cached_property
    def pending(self) -> list[Batch]:
        """The batches that the node's own tree lacks."""
        return self.batches[covered(self.ids, self.mark and self.mark.batch_id) :] if self.batches else []

    @property
    def has_writes(self) -> bool:
        """Whether a merge has writes to commit, or to drop."""
        return any(batch.space for batch in self.batches)

    def write_to(self, name: bytes, batch: Batch) -> Copies | None:
        """Return the inode of a batch's write to a name, if it has one. Raises DamagedError."""
        try:
            file = at_once(self.replicas.find(batch.root, name))
        except NotFoundError:
            return None
        return file if leading(file).mirror_tid & SOFT_WRITE else None

    def writes_in(self, batch: Batch) -> Iterator[tuple[bytes, Copies]]:
        """Yield the name and the inode of each write of a batch. Raises DamagedError."""
        files, gaps = at_once(self.replicas.children(batch.root, DIRHASH_VISIBLE))
        if gaps:
            raise _lost_outbox(self._volume)
        for file in files.values():
            if leading(file).mirror_tid & SOFT_WRITE:
                yield at_once(self.replicas.name(file)), file

    def inode_of(self, file: Copies) -> InodeData | None:
        """Return the fields of an inode, or None if it is damaged."""
        content = at_once(self.replicas.content(file))
        return None if content is None else InodeData.read(content)

    def is_removal(self, file: Copies) -> bool:
        """Return whether a write removes its file."""
        inode = self.inode_of(file)
        return inode is not None and inode.type == WHITEOUT

    def pending_names(self) -> list[bytes]:
        """Return the sorted names that have a pending write or removal. Raises DamagedError."""
        return sorted({name for batch in self.pending for name, _ in self.writes_in(batch)})

    def digest_of(self, name: bytes) -> bytes:
        """Return the digest of the content that the member shows under a name."""
        try:
            return at_once(summary_of(self.replicas, self.find(name))).digest
        except NotFoundError:
            return NO_FILE
        except DamagedError:
            return UNREADABLE

    def find(self, name: bytes, label: bytes | None = None) -> Copies:
        """See ``View.find``. A snapshot has no pending writes."""
        for batch in reversed(self.pending) if label in (None, LABEL) else ():
            if (file := self.write_to(name, batch)) is not None:
                if self.is_removal(file):
                    raise NotFoundError(f"there is no {shown(name)}")
                return file
        return super().find(name, label)

    def listing(self, label: bytes | None = None) -> Listing:
        """See ``View.listing``."""
        sizes, damaged_names, is_complete = super().listing(label)
        damaged = {*damaged_names}
        for batch in self.pending if label in (None, LABEL) else ():
            for name, file in self.writes_in(batch):
                sizes.pop(name, None)
                damaged.discard(name)
                if (inode := self.inode_of(file)) is None:
                    damaged.add(name)
                elif inode.type != WHITEOUT:
                    sizes[name] = inode.size
        return Listing(dict(sorted(sizes.items())), sorted(damaged), is_complete)
