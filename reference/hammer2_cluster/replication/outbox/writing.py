"""Change the outbox of a soft master. Each change is atomic, and leaves the node's version and its tid as they are.

Nothing else may use the volume meanwhile, and it must be opened again afterwards.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from hammer2_cluster.core.errors import DamagedError, NoSpaceError, NotFoundError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.objects import Blockref
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.outbox.batches import (
    FIRST_BATCH,
    LOST_ID,
    AfterLoss,
    Batch,
    SoftView,
    lost_outbox,
    read_batches,
    reader_of,
)
from hammer2_cluster.replication.outbox.digests import NO_FILE, UNREADABLE, Digest, stamp_of
from hammer2_cluster.replication.outbox.direct import DirectMount
from hammer2_cluster.replication.outbox.marks import NO_BATCH, Mark
from hammer2_cluster.replication.outbox.memory import Seen
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.files.blocks import Gap
from hammer2_cluster.storage.files.directory import with_name
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES, must_fit, radix_for, room_on
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.replicas import UNNAMED, Copies, leading, readable_part
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.chains import UUID_BYTES, dirhash
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, REGULAR_FILE, SUPERSEDED, WHITEOUT, FileId, InodeData
from hammer2_cluster.storage.tree.lookup import stored
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, SOFT_WRITE
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_models.replication.merging import base_of
from hammer2_spec.vocabulary import (
    DIRHASH_LOMASK,
    EMBEDDED_BYTES,
    INODE_BYTES,
    BrefFlag,
    BrefType,
    OpFlag,
    PfsSubtype,
    PfsType,
)


class NewFile(NamedTuple):
    """The content of a soft write, as for ``Filesystem.put``."""

    pieces: Iterable[bytes]
    size: int
    hole_bytes: int = 0


def _space_for(data_bytes: int) -> int:
    """Return the bytes that a file takes, with its inode and its share of the directory's tables."""
    tail = data_bytes % BLOCK_BYTES
    blocks = data_bytes - tail + (1 << radix_for(tail) if tail else 0)
    return 2 * INODE_BYTES + (blocks if data_bytes > EMBEDDED_BYTES else 0)


def _space_of(view: SoftView, file: Copies) -> int:
    """Return the bytes that a stored write takes at least."""
    blocks = readable_part(at_once(view.replicas.children(file))).values()
    return _space_for(0) + sum(leading(block).length for block in blocks)


def root_of(batch: Batch) -> InodeData:
    """Return the stored form of a batch."""
    return InodeData(
        pfs_subtype=PfsSubtype.SNAPSHOT if batch.is_sealed else PfsSubtype.NONE,
        type=DIRECTORY,
        op_flags=OpFlag.PFSROOT,
        size=batch.space,
        pfs_nmasters=1,
        pfs_type=PfsType.SOFT_MASTER,
        pfs_clid=FIRST_BATCH if batch.parent == NO_BATCH else batch.parent or bytes(UUID_BYTES),
        pfs_fsid=batch.id,
        origin=FileId(batch.began_at, batch.followed_tid),
        name=b"soft writes",
    )


def _next_key(batches: Sequence[Batch]) -> int:
    return 1 + max((batch.key for batch in batches if batch.key != dirhash(LABEL)), default=0)


async def _add_root(volume: Volume, key: int, inode: InodeData, tid: int, block: bytes = bytes(INODE_BYTES)) -> None:
    """Put the root of a batch into the super-root in memory, with the table of ``block``. Raises DeviceError."""
    async with tree_diff.inode_at(deref(volume.super_root), ()) as item:
        if (chain := await tree_diff.below(item, key)) is None:
            chain = await tree_diff.new_element(item, None, Blockref(BrefType.INODE, key=key), INODE_BYTES)
            deref(chain.data)[:] = block
            inode.write(deref(chain.data))
            chain.bref.mirror_tid = tid
            chain.bref.flags |= BrefFlag.PFSROOT
        volume.unlock(chain)


async def detach_live_tree_writes(volume: Volume) -> bool:
    """Give a live tree with soft writes a root of its own in memory, and return whether it needed one.

    Call it before anything replaces that tree. The two roots share all blocks. Raises DeviceError, UnavailableError.
    """
    replicas = reader_of(volume)
    if isinstance(batches := await read_batches(replicas, volume), Unknown):
        raise lost_outbox(volume)
    if not batches or (live := batches[-1]).key != dirhash(LABEL):
        return False
    inode = root_of(live)
    await _add_root(volume, _next_key(batches), inode, leading(live.root).mirror_tid, await replicas.inode(live.root))
    return True


async def rewrite_corrected_roots(volume: Volume, view: SoftView) -> None:
    """Store the roots in which the reader has undone a flipped bit, so that they can change. Raises DeviceError."""
    for batch in view.batches if volume.has_bad_check_code else ():
        content = await view.replicas.content(batch.root)
        if isinstance(content, bytes) and (await volume.read(leading(batch.root)))[1]:
            await volume.device.write(leading(batch.root).offset, content)


async def _sync(volume: Volume) -> None:
    """Make the changes durable. Raises FullError, Unwritten."""
    try:
        await flush.sync_beside(volume)
    except DeviceError as error:
        if error is volume.refused:  # the freemap's refusal comes before the header
            raise
        raise Unwritten(f"unknown outcome, the change may still take effect: {with_name(volume.name, error)}") from None


def _tid_for(volume: Volume) -> int:
    """Return a tid that no other write has, so that no repair takes one file for another."""
    return volume.hmp << EPOCH_BITS | SOFT_WRITE | volume.header.generation


def _new_batch(view: SoftView, batch_id: bytes) -> Batch:
    previous = None
    if view.batches:
        previous = view.ids[-1]
    elif isinstance(view.mark, Mark):
        previous = view.mark.batch_id
    parent = None if previous == LOST_ID else previous
    return Batch(_next_key(view.batches), {}, batch_id, is_sealed=False, space=0, parent=parent, began_at=view.tid)


class _Predecessor(NamedTuple):
    """A pending write that a new one takes the place of."""

    batch: Batch
    file: Copies
    inode: InodeData | None
    """None if the writer has not seen it, so that it passes no base on."""


class _Succession(NamedTuple):
    """How a new write follows what the member has under its name."""

    base: bytes
    replaced: _Predecessor | None = None
    after_loss: int = 0
    follows_a_write: bool = False


def _succession(view: SoftView, name: bytes, base: bytes) -> _Succession:
    """Find the pending write that a new one replaces. Another writer's stays, and so does one that is unknown."""
    if (newest := next(view.writes_to(name), None)) is None:
        shown = view.digest_shown(name)
        # A digest also fits the same content in other blocks, and every release can merge it.
        return _Succession(shown if shown not in (base, UNREADABLE) and _shows_stamp(view, name, base) else base)
    batch, file = newest
    inode = view.inode_of(file)
    if isinstance(file, Unknown) or isinstance(inode, Unknown):
        after_loss = 0 if isinstance(file, Unknown) else AfterLoss.GIVES_IT_UP
        if view.digest_shown(name) == NO_FILE:
            after_loss |= AfterLoss.CREATES
        return _Succession(base, None, after_loss, follows_a_write=True)
    if batch.is_lost:  # its root has become readable since
        return _Succession(base, follows_a_write=True)
    if base == view.digest_of(file, inode) != UNREADABLE:
        return _Succession(base, _Predecessor(batch, file, inode), follows_a_write=True)
    if inode.type == SUPERSEDED:  # its successor was given up, and it has no content
        return _Succession(base, _Predecessor(batch, file, None), follows_a_write=True)
    return _Succession(
        base, None, AfterLoss.GIVES_IT_UP if view.hash_of(file) == UNREADABLE else 0, follows_a_write=True
    )


def _place(view: SoftView, name: bytes, replaced: _Predecessor | None, batch_id: bytes) -> tuple[Batch, int]:
    """Return the batch and the key of a new write, which is behind all others to its name."""
    if (batch := view.open_batch) is not None:
        if replaced is not None and replaced.batch == batch:
            return batch, leading(replaced.file).key
        last = next(view.newest_first(batch, name), None)
        if last is None:
            return batch, dirhash(name)
        if not isinstance(last, Unknown) and last.key < dirhash(name) | DIRHASH_LOMASK:
            return batch, last.key + 1
    return _new_batch(view, batch_id), dirhash(name)


def write(volume: Volume, view: SoftView, name: bytes, file: NewFile | None, batch_id: bytes, seen: Seen) -> int:
    """Store a file in the open batch, or with None its removal. The batch gets a new id. Return the write's tid.

    Raises NoSpaceError, DeviceError, UnavailableError, Unwritten, or an error of the content.
    """
    view.require_no_merged_write()
    base, replaced, after_loss, follows_a_write = _succession(view, name, base_of(name, seen, NO_FILE))
    batch, key = _place(view, name, replaced, batch_id)
    is_in_place = replaced is not None and replaced.batch == batch
    if replaced is not None and replaced.inode is not None and is_in_place:
        base, after_loss = replaced.inode.pfs_clid, replaced.inode.pfs_subtype
    elif file is None and base == NO_FILE:
        base = UNREADABLE  # the writer has not seen the file, so the merge must report that it stays
    content = file or NewFile([], 0)
    space = _space_for(content.size - content.hole_bytes)
    freed = 0 if replaced is None else _space_of(view, replaced.file)
    if file is not None or not follows_a_write:  # a write may block the merge, so it can always be taken back
        _require_space(volume, space, sum(batch.space for batch in view.pending) + space - freed, freed)

    async def store() -> bytes:
        total = space + max(0, batch.space - (freed if is_in_place else 0))
        root = root_of(batch._replace(id=batch_id, space=total))
        await _add_root(volume, batch.key, root, tid=0)
        files = await DirectMount.of(volume, batch.key, root)
        if is_in_place:
            await files.replace_entry(key)
        elif replaced is not None:
            smaller = replaced.batch._replace(space=max(1, replaced.batch.space - freed))
            remains = replaced.inode and _superseded(replaced.inode, base)
            await _replace_entries(volume, smaller, {leading(replaced.file).key: remains})
        digest = Digest()
        files.put_at(key)
        await files.put(name, digest.passing(content.pieces), content.size, content.hole_bytes)
        written = NO_FILE if file is None else digest.finish()
        await files.annotate(name, WHITEOUT if file is None else REGULAR_FILE, base, written, after_loss)
        await files.set_root(root)
        await files.write_blocks(tid)
        await _sync(volume)
        return written

    tid = _tid_for(volume)
    seen[name] = at_once(store())
    return tid


def _shows_stamp(view: SoftView, name: bytes, base: bytes) -> bool:
    """If that is unknown, the stamp stays the base, and the merge compares it."""
    with suppress(NotFoundError, DamagedError):
        return stamp_of(at_once(view.replicas.layout(view.find(name)))) == base
    return False


def _superseded(inode: InodeData, digest: bytes) -> InodeData:
    """Return a sealed write without its content. Its digests stay: only the quorum knows whether it was merged."""
    if inode.type == WHITEOUT:
        return inode
    return replace(inode, type=SUPERSEDED, op_flags=OpFlag.DIRECTDATA, size=0, pfs_fsid=digest)


def free_writes_of_parentless_batches(volume: Volume, view: SoftView) -> None:
    """Free the replaced writes that 0.6.0 has kept, so that the node can follow. Raises DeviceError, Unwritten."""
    next_bases: dict[bytes, bytes] = {}
    for batch in reversed(view.batches) if any(batch.parent is None for batch in view.batches[:-1]) else ():
        entries = {}
        for name, _, file, inode in reversed([*view.writes_in(batch)]):
            if isinstance(file, Unknown) or isinstance(inode, Unknown):
                next_bases.clear()  # it may be a write to any name
            else:
                if inode.size and name in next_bases and next_bases[name] == view.hash_of(file):
                    entries[leading(file).key] = _superseded(inode, next_bases[name])
                next_bases[name] = inode.pfs_clid
        if entries and not batch.is_lost:
            at_once(_replace_entries(volume, batch, entries))
            at_once(_sync(volume))


async def _replace_entries(volume: Volume, batch: Batch, entries: Mapping[int, InodeData | None]) -> None:
    files = await DirectMount.of(volume, batch.key, root_of(batch))
    for key, inode in entries.items():
        await files.replace_entry(key, inode)
    await files.set_root(root_of(batch))
    await files.write_blocks(max(_tid_for(volume), leading(batch.root).mirror_tid))  # a release's may be higher


def give_up(volume: Volume, view: SoftView, name: bytes, new_id: Callable[[], bytes]) -> bool:
    """Remove the lost inode, table or batch that is listed under a made-up name. Return whether there is one.

    Raises DeviceError, Unwritten.
    """

    async def remove(batch: Batch, first: int, last: int) -> None:
        if (
            (first, last) in batch.ranges
            and first != last
            and isinstance(await view.replicas.content(batch.root), Unknown)
        ):
            await _empty(volume, batch._replace(id=new_id()) if batch.id == LOST_ID else batch)
        else:
            async with tree_diff.inode_at(deref(volume.super_root), (batch.key,)) as item:
                await tree_diff.prune(stored(item), [Gap(first, last, view.node, 0)], keeps_unreadable=True)
        await _sync(volume)

    for batch in view.pending if name.startswith(UNNAMED) else ():
        for lost in view.writes_in(batch):
            if lost.name == name and isinstance(lost.inode, Unknown):
                at_once(remove(batch, *lost.keys))
                return True
    return False


def _require_space(volume: Volume, space: int, merged_space: int, freed: int) -> None:
    """Raise NoSpaceError unless a write fits, and the node can then also take the merged copy of all its writes."""
    try:
        must_fit(volume, space + max(0, merged_space - freed))
    except NoSpaceError:
        if space + merged_space - freed <= room_on(volume):
            raise
        left = max(0, room_on(volume) + freed - (merged_space - space)) // 2
        raise NoSpaceError(
            f"{volume.name}: no room for {space} bytes: {left} are left for soft writes, "
            "which need their space a second time when they are merged"
        ) from None


async def seal(volume: Volume, batch: Batch, *, is_sealed: bool = True) -> None:
    """Let later writes begin a new batch, or undo that. Raises DeviceError, Unwritten."""
    await tree_diff.edit_root(volume, batch.key, root_of(batch._replace(is_sealed=is_sealed)))
    await _sync(volume)


async def _empty(volume: Volume, batch: Batch) -> None:
    await tree_diff.remove(deref(volume.super_root), (), batch.key)
    await _add_root(volume, batch.key, root_of(batch._replace(is_sealed=True, space=0, followed_tid=0)), tid=0)


async def drop(volume: Volume, batches: Sequence[Batch], *, leaves_id: bool) -> None:
    """Remove merged batches. Raises DeviceError, Unwritten.

    leaves_id: keep the last one without its writes, so that the mark still covers it. No older mark fits it.
    """
    for batch in batches:
        await tree_diff.remove(deref(volume.super_root), (), batch.key)
    if leaves_id:
        await _empty(volume, batches[-1]._replace(parent=batches[-1].id))
    await _sync(volume)
