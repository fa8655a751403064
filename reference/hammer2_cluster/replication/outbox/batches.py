"""Read the outbox of a soft member: its own writes, in batches beside the live tree.

A batch is a PFS root in the node's super-root. Its key is its number, so it is never listed, copied or mounted by name.
Only the newest batch takes writes, until a merge seals it. A write takes the place of the one before it if its writer
has seen that. Otherwise it gets the next key of the name's hash, so the keys give the order of the writes to a name.
A write that cannot be read stays pending, and hides the older content of its name, until it is replaced or given up.

A soft write has the bit SOFT_WRITE in its tid. Releases up to 0.5.0 made such writes in the live tree itself. That tree
then counts as a sealed batch, whose writes have replaced nothing.
"""

from collections.abc import AsyncIterator, Iterator
from enum import IntFlag
from functools import cached_property, lru_cache
from hashlib import blake2b
from typing import Final, NamedTuple

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import DamagedError, NotFoundError, StoreError, UnavailableError
from hammer2_cluster.core.unknown import UNKNOWN, Unknown
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.outbox.digests import NO_FILE, UNREADABLE, summary_of
from hammer2_cluster.replication.outbox.marks import NO_BATCH, LostMark, Mark, read_mark
from hammer2_cluster.storage.device.device import DisconnectedError, ReadError
from hammer2_cluster.storage.files.blocks import Block, Gap, Unreadable, block_of, descending, super_root_entry
from hammer2_cluster.storage.files.directory import shown, with_name
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.replicas import (
    UNNAMED,
    Copies,
    Incomplete,
    Range,
    Replicas,
    gaps_in,
    leading,
    readable_part,
)
from hammer2_cluster.storage.files.view import Listing, View, name_of_gap
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chains import UUID_BYTES, dirhash
from hammer2_cluster.storage.tree.check_codes import matches
from hammer2_cluster.storage.tree.inode_data import SUPERSEDED, WHITEOUT, InodeData
from hammer2_cluster.storage.tree.lineage import last_write
from hammer2_cluster.storage.tree.promises import SOFT_WRITE
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_models.replication.merging import covered
from hammer2_spec.vocabulary import DIRHASH_LOMASK, DIRHASH_VISIBLE, KEY_MAX, BrefFlag, PfsSubtype, PfsType

LAST_KEY: Final = (1 << 32) - 1
ALL_FILES: Final = (DIRHASH_VISIBLE, KEY_MAX)
FIRST_BATCH: Final = b"the first batch".ljust(UUID_BYTES)
"""The stored form of the parent NO_BATCH. Zeros mean an unknown parent, as in the batches of 0.6.0."""
LOST_ID: Final = b"its root is lost"


class MemberError(StoreError, UnavailableError):
    """The disk of a soft member cannot be used."""


class BlankError(MemberError):
    """The disk is new, and has no live tree yet."""


class AfterLoss(IntFlag):
    """The ``pfs_subtype`` of a write that could not read the one before it. It counts if the merge cannot either."""

    GIVES_IT_UP = 1
    CREATES = 2
    """No file was there before the lost write."""


class StoredWrite(NamedTuple):
    """A write of a batch, or a table of writes that cannot be read. Its inode is read once, so all fields agree."""

    name: bytes
    """It is made up if it is unknown."""
    keys: Range
    file: Copies | Unknown
    inode: InodeData | Unknown


class Batch(NamedTuple):
    """The root of a batch."""

    key: int
    root: Copies
    id: bytes
    """Each write renews the id, so no mark covers a write that was made after its merge, even on a restored disk."""
    is_sealed: bool
    space: int
    """The bytes that its files need in the live tree. It is 0 only if the batch has no writes."""
    followed_tid: int = 0
    """For a former live tree, its last write from the quorum. It has removed the older files that it lacks."""
    parent: bytes | None = None
    """The id of the batch before it, which may have been dropped. None if that is unknown."""
    began_at: int = 0
    """The node's tid at its first write."""
    ranges: tuple[Range, ...] = (ALL_FILES,)
    """The keys of the writes that count. ``SoftView.unmerged`` narrows them."""
    is_lost: bool = False
    """Whether its root could not be read. Its fields are then made up, and must never replace the stored ones."""

    def has_keys(self, first: int, last: int) -> bool:
        """Return whether some keys of a range count."""
        return any(start <= last and first <= end for start, end in self.ranges)


_UNKNOWN_WRITES: Final = Batch(LAST_KEY, {}, LOST_ID, is_sealed=True, space=1, is_lost=True)
"""Stands for the writes that a lost volume header, or a lost table of the super-root, may have led to."""


@lru_cache(maxsize=8)
def _corrected(entry: Entry, damaged: bytes) -> Block:
    """Undo one flipped bit in the root of a batch. It has no copy, and all writes of the batch depend on it."""
    data = bytearray(damaged)
    for bit in range(8 * len(data)):
        data[bit // 8] ^= 1 << bit % 8
        if matches(entry.methods, entry.check, data):
            return bytes(data)
        data[bit // 8] ^= 1 << bit % 8
    return Unreadable(damaged)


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
            return Unreadable()
        if error:
            volume.note_unreadable(f"block {entry.offset:#x}")
            if entry.flags & BrefFlag.PFSROOT and 0 < entry.key <= LAST_KEY:
                return _corrected(entry, bytes(data))
        return block_of(data, error)

    return Replicas(read).rereading()


def pieces_of(replicas: Replicas, file: Copies) -> Iterator[bytes]:
    """Yield a file's content, from a reader that never waits. Raises DamagedError."""
    return _each_at_once(replicas.pieces(file))


def _each_at_once[Item](items: AsyncIterator[Item]) -> Iterator[Item]:
    async def next_item() -> Item | None:
        return await anext(items, None)

    while (item := at_once(next_item())) is not None:
        yield item


async def read_batches(replicas: Replicas, volume: Volume) -> list[Batch] | Unknown:
    """Return a node's batches, the oldest first."""
    node = volume.hmp
    super_root = super_root_entry(volume)
    roots = await replicas.children({node: super_root}, 0, LAST_KEY)
    live = await replicas.element({node: super_root}, dirhash(LABEL))
    if isinstance(roots, Unknown) or isinstance(live, Unknown):
        return UNKNOWN
    batches: list[Batch] = []
    for key, root in roots.items():
        if isinstance(content := await replicas.content(root), Unreadable):
            batches.append(_UNKNOWN_WRITES._replace(key=key, root=root))
            continue
        inode = InodeData.read(content)
        is_sealed = inode.pfs_subtype == PfsSubtype.SNAPSHOT
        parent = {FIRST_BATCH: NO_BATCH, bytes(UUID_BYTES): None}.get(inode.pfs_clid, inode.pfs_clid)
        if parent is not None and batches and batches[-1].id == LOST_ID and parent != inode.pfs_fsid:
            batches[-1] = batches[-1]._replace(id=parent)
        began_at, followed_tid = inode.origin
        batches.append(Batch(key, root, inode.pfs_fsid, is_sealed, inode.size, followed_tid, parent, began_at))
    if live is not None and leading(live).mirror_tid & SOFT_WRITE:
        batch_id = blake2b(b"%d" % leading(live).mirror_tid, digest_size=UUID_BYTES).digest()
        if all(batch.id != batch_id for batch in batches):
            followed_tid = last_write(volume.header.lineage)
            batches.append(Batch(dirhash(LABEL), live, batch_id, is_sealed=True, space=1, followed_tid=followed_tid))
    return batches


def lost_outbox(volume: Volume) -> DamagedError:
    """Return the error for a node whose batches are unknown."""
    return DamagedError(f"{volume.name}: the list of its soft writes cannot be read: {volume.unreadable}")


class SoftView(View):
    """The files of a soft member: those of its live tree, under its pending writes."""

    def __init__(self, volume: Volume) -> None:
        """Read the roots of a flushed volume. Raises MemberError, DamagedError."""
        replicas = reader_of(volume)
        self.node: Final = volume.hmp
        self._slot: Final = volume.header.slot
        self.batches: Final[list[Batch]] = []
        self.doubt = volume.doubt
        """Why whole batches may be missing; empty if none can be."""
        if isinstance(batches := at_once(read_batches(replicas, volume)), Unknown):
            self.doubt = f"its super-root is damaged: {volume.unreadable}"
        else:
            self.batches.extend(batches)
        try:
            super().__init__({self.node: volume}, replicas=replicas)
        except DamagedError:
            if self.doubt or isinstance(self.roots, Unknown):
                raise lost_outbox(volume) from None
            raise BlankError(f"node {self.node} holds no files yet; run resync") from None
        if self.doubt and (self.batches or isinstance(own := self.pfs_type, Unknown) or own == PfsType.SOFT_MASTER):
            self.batches.append(_UNKNOWN_WRITES)

    @property
    def pfs_type(self) -> int | Unknown:
        """The node's type."""
        root = self.inode_of(self.live)
        return root if isinstance(root, Unknown) else root.pfs_type

    @cached_property
    def mark(self) -> Mark | LostMark | None:
        """The mark in the node's own tree."""
        return at_once(read_mark(self.replicas, self.live, self._slot))

    @property
    def ids(self) -> list[bytes]:
        """The ids of all batches."""
        return [batch.id for batch in self.batches]

    @cached_property
    def pending(self) -> list[Batch]:
        """The batches that the node's own tree is not known to contain."""
        if not self.batches or isinstance(self.mark, LostMark):
            return self.batches
        return self.unmerged(self.mark)

    def require_no_merged_write(self) -> None:
        """Raise DamagedError if ``pending`` may have a write that the node's tree has got, and has since replaced."""
        if not self.batches or not isinstance(self.mark, LostMark):
            return
        entry = self.mark.entry
        sealed = max((batch.key for batch in self.batches if batch.is_sealed), default=0)
        for batch in self.batches:
            if batch.space and batch.key <= sealed and (entry is None or batch.began_at < entry.mirror_tid):
                raise DamagedError(f"node {self.node} cannot read which of its writes are merged; run resync")

    def unmerged(self, mark: Mark | None) -> list[Batch]:
        """Return the batches, and the parts of batches, that a version with this mark lacks."""
        if mark is None:
            return self.batches
        merged = covered(self.ids, mark.batch_id)
        parts = []
        for batch in self.batches[:merged]:
            ranges = tuple((first, last) for key, first, last in mark.unread if key == batch.key)
            if ranges:
                parts.append(batch._replace(ranges=ranges))
        return parts + self.batches[merged:]

    @property
    def open_batch(self) -> Batch | None:
        """The batch that takes writes, if any. On a restored disk, a batch can be merged without being sealed."""
        if not self.batches or self.batches[-1].is_sealed or self.batches[-1] not in self.pending:
            return None
        return self.batches[-1]

    @property
    def has_writes(self) -> bool:
        """Whether a merge has writes to commit, or to drop."""
        return any(batch.space for batch in self.batches)

    def newest_first(self, batch: Batch, name: bytes) -> Iterator[Entry | Unreadable]:
        """Yield the entries of a batch that have the hash of a name, and each lost table that may hold one."""
        first = dirhash(name)
        if not batch.root:
            return iter([Unreadable()])
        return _each_at_once(
            descending(self.replicas.read, self.node, leading(batch.root), first, first | DIRHASH_LOMASK)
        )

    def writes_to(self, name: bytes) -> Iterator[tuple[Batch, Copies | Unknown]]:
        """Yield the pending writes to a name, the newest first. One whose name or table is lost may be among them."""
        key = dirhash(name)
        for batch in reversed(self.pending):
            if not batch.has_keys(key, key | DIRHASH_LOMASK):
                continue
            for entry in self.newest_first(batch, name):
                if isinstance(entry, Unknown):
                    yield batch, entry
                elif entry.mirror_tid & SOFT_WRITE and batch.has_keys(entry.key, entry.key):
                    file = {self.node: entry}
                    if at_once(self.replicas.name(file)) in (name, UNNAMED + b"%x" % entry.key):
                        yield batch, file

    def writes_in(self, batch: Batch) -> Iterator[StoredWrite]:
        """Yield the writes of a batch. Those to one name come in their order."""
        for first, last in sorted(batch.ranges):
            lost_root = Incomplete({}, [Gap(first, last, self.node, 0)])
            files = at_once(self.replicas.children(batch.root, first, last)) if batch.root else lost_root
            for gap in gaps_in(files):
                yield StoredWrite(b"%s-%d" % (name_of_gap(gap), batch.key), (gap.first, gap.last), UNKNOWN, UNKNOWN)
            for key, file in readable_part(files).items():
                if leading(file).mirror_tid & SOFT_WRITE:
                    inode = self.inode_of(file)
                    name = self._lost_name(batch, file) if isinstance(inode, Unknown) else inode.name
                    yield StoredWrite(name, (key, key), file, inode)

    def _lost_name(self, batch: Batch, file: Copies) -> bytes:
        """Return the name of a write whose inode is unknown. A later write that gives this one up has it too."""
        name = at_once(self.replicas.name(file))
        key = leading(file).key
        if name != UNNAMED + b"%x" % key:
            return name
        for later in (later for later in self.batches if later.key >= batch.key and later.root):
            first = key + 1 if later.key == batch.key else key & ~DIRHASH_LOMASK
            for successor in readable_part(
                at_once(self.replicas.children(later.root, first, key | DIRHASH_LOMASK))
            ).values():
                inode = self.inode_of(successor)
                if isinstance(inode, InodeData) and inode.pfs_subtype & AfterLoss.GIVES_IT_UP:
                    return inode.name
        return name

    def inode_of(self, file: Copies | Unknown) -> InodeData | Unknown:
        """Return the fields of an inode."""
        content = file if isinstance(file, Unknown) else at_once(self.replicas.content(file))
        return content if isinstance(content, Unknown) else InodeData.read(content)

    def pending_names(self) -> list[bytes]:
        """Return the sorted names that have a pending write or removal."""
        return sorted({write.name for batch in self.pending for write in self.writes_in(batch)})

    def digest_of(self, file: Copies, inode: InodeData) -> bytes:
        """Return the digest of a write. Those of releases up to 0.6.0 have to be read for that."""
        return inode.pfs_fsid if inode.pfs_fsid != NO_FILE or inode.type == WHITEOUT else self.hash_of(file)

    def digest_shown(self, name: bytes) -> bytes:
        """Return the digest of the content that the member shows under a name, or that a lost write has replaced."""
        visible_tid = self.tid
        for batch, write in self.writes_to(name):
            if isinstance(write, dict) and isinstance(inode := self.inode_of(write), InodeData):
                return self.digest_of(write, inode)
            visible_tid = batch.began_at
        try:
            file = super().find(name)
        except NotFoundError:
            return NO_FILE
        except DamagedError:
            return UNREADABLE
        return self.hash_of(file) if leading(file).mirror_tid <= visible_tid else UNREADABLE

    def hash_of(self, file: Copies) -> bytes:
        """Read a file, and return its digest."""
        try:
            return at_once(summary_of(self.replicas, file)).digest
        except DamagedError:
            return UNREADABLE

    def find(self, name: bytes, label: bytes | None = None) -> Copies:
        """See ``View.find``. A snapshot has no pending writes. The live tree's own label skips the lost ones."""
        if label is None:
            self.require_no_merged_write()
        for _, file in self.writes_to(name) if label in (None, LABEL) else ():
            inode = self.inode_of(file)
            if isinstance(file, dict) and isinstance(inode, InodeData) and inode.type != SUPERSEDED:
                if inode.type == WHITEOUT:
                    raise NotFoundError(f"there is no {shown(name)}")
                return file
            if label is None:
                raise DamagedError(
                    f"{shown(name)} may have a soft write that cannot be read; "
                    f"the snapshot {shown(LABEL)} shows the content before it; {self.remedy}"
                )
        return super().find(name, label)

    @property
    def remedy(self) -> str:
        """The advice about writes that cannot be read."""
        if self.doubt:
            return f"{self.doubt}; use 'store rescue --snapshot ROOT', move the image away, and replace the node"
        return "put the lost file on the soft master again, or remove the entry 'damaged-0x...' there to give it up"

    def listing(self, label: bytes | None = None) -> Listing:
        """See ``View.listing``."""
        if label is None:
            self.require_no_merged_write()
        sizes, damaged_names, is_complete = super().listing(label)
        damaged = {*damaged_names}
        for batch in self.pending if label in (None, LABEL) else ():
            for name, _, file, inode in self.writes_in(batch):
                sizes.pop(name, None)
                damaged.discard(name)
                is_complete &= not isinstance(file, Unknown)
                if isinstance(inode, Unknown) or inode.type == SUPERSEDED:
                    damaged.add(name)
                elif inode.type != WHITEOUT:
                    sizes[name] = inode.size
        return Listing(dict(sorted(sizes.items())), sorted(damaged), is_complete)

    def names(self, label: bytes | None = None) -> list[bytes]:
        """See ``View.names``. A damaged entry may be a pending removal, so its name is unknown too."""
        sizes, damaged, _ = self.listing(label)
        if damaged:
            raise DamagedError(
                f"node {self.node} cannot read its entry {shown(damaged[0])}; run resync, or {self.remedy}"
            )
        return [*sizes]
