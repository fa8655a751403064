"""Change the outbox of a soft master. Each change is atomic, and leaves the node's version and its tid as they are.

Nothing else may use the volume meanwhile, and it must be opened again afterwards.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from hammer2_cluster.core.errors import NoSpaceError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.objects import Blockref
from hammer2_cluster.store.device.device import DeviceError
from hammer2_cluster.store.files.directory import with_name
from hammer2_cluster.store.files.file_data import BLOCK_BYTES, must_fit, radix_for, room_on
from hammer2_cluster.store.files.pfs import LABEL
from hammer2_cluster.store.files.replicas import Copies, leading
from hammer2_cluster.store.replication.disks import tree_diff
from hammer2_cluster.store.replication.outbox.batches import UNREADABLE, Batch, SoftView, read_batches, reader_of
from hammer2_cluster.store.replication.outbox.direct import DirectMount
from hammer2_cluster.store.replication.session.sessions import Unwritten
from hammer2_cluster.store.tree import flush
from hammer2_cluster.store.tree.chains import dirhash
from hammer2_cluster.store.tree.inode_data import DIRECTORY, REGULAR_FILE, WHITEOUT, FileId, InodeData
from hammer2_cluster.store.tree.promises import EPOCH_BITS, SOFT_WRITE
from hammer2_cluster.store.tree.volume import Volume
from hammer2_spec.vocabulary import EMBEDDED_BYTES, INODE_BYTES, BrefFlag, BrefType, OpFlag, PfsSubtype, PfsType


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
    """Return the bytes that a stored write takes."""
    blocks = at_once(view.replicas.children(file)).found.values()
    return _space_for(0) + sum(leading(block).length for block in blocks)


def _root_of(batch_id: bytes, space: int, *, is_sealed: bool) -> InodeData:
    return InodeData(
        pfs_subtype=PfsSubtype.SNAPSHOT if is_sealed else PfsSubtype.NONE,
        type=DIRECTORY,
        op_flags=OpFlag.PFSROOT,
        size=space,
        pfs_nmasters=1,
        pfs_type=PfsType.SOFT_MASTER,
        pfs_fsid=batch_id,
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


async def keep_released_writes(volume: Volume) -> bool:
    """Give a live tree with soft writes a root of its own in memory, and return whether it needed one.

    Call it before anything replaces that tree. The two roots share all blocks. Raises DeviceError, UnavailableError.
    """
    replicas = reader_of(volume)
    batches = await read_batches(replicas, volume)
    if not batches or (live := batches[-1]).key != dirhash(LABEL):
        return False
    inode = _root_of(live.id, live.space, is_sealed=True)
    inode.origin = FileId(0, live.followed_tid)
    await _add_root(volume, _next_key(batches), inode, leading(live.root).mirror_tid, await replicas.inode(live.root))
    return True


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


def write(volume: Volume, view: SoftView, name: bytes, file: NewFile | None, batch_id: bytes) -> int:
    """Store a file in the open batch, or with None its removal. The batch gets a new id. Return the write's tid.

    Raises NoSpaceError, DeviceError, UnavailableError, Unwritten, or an error of the content.
    """
    is_open = bool(view.batches) and not view.batches[-1].is_sealed
    batch = view.batches[-1] if is_open else None
    earlier = None if batch is None else view.write_to(name, batch)
    freed = 0
    if earlier is None:
        base = view.digest_of(name)
    else:
        inode = view.inode_of(earlier)
        base = UNREADABLE if inode is None else inode.pfs_clid
        freed = _space_of(view, earlier)
    content = file or NewFile([], 0)
    space = _space_for(content.size - content.hole_bytes)
    takes_back = file is None and any(view.write_to(name, pending) for pending in view.pending)
    if not takes_back:  # that must always be possible, because the write may block the merge
        _require_space(volume, space, sum(batch.space for batch in view.pending) + space - freed, freed)

    async def store() -> None:
        key = _next_key(view.batches) if batch is None else batch.key
        total = space if batch is None else max(space, batch.space + space - freed)
        root = _root_of(batch_id, total, is_sealed=False)
        await _add_root(volume, key, root, tid=0)
        files = await DirectMount.of(volume, key, root)
        if earlier is not None:
            await files.replace_entry(leading(earlier).key)  # a put would have to read the inode, which may be damaged
        await files.put(name, content.pieces, content.size, content.hole_bytes)
        await files.annotate(name, WHITEOUT if file is None else REGULAR_FILE, base)
        await files.set_root(root)
        await files.write_blocks(tid)
        await _sync(volume)

    tid = _tid_for(volume)
    at_once(store())
    return tid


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


async def seal(volume: Volume, batch: Batch) -> None:
    """Let later writes begin a new batch. Raises DeviceError, UnavailableError, Unwritten."""
    root = _root_of(batch.id, batch.space, is_sealed=True)
    files = await DirectMount.of(volume, batch.key, root)
    await files.set_root(root)
    await files.write_blocks(_tid_for(volume))
    await _sync(volume)


async def drop_replaced_writes(volume: Volume, view: SoftView, merged: Sequence[Batch]) -> None:
    """Remove the writes of merged batches that a later one of them replaces.

    Neither a read nor a merge uses them again. Raises DeviceError, UnavailableError, Unwritten.
    """
    later_names: set[bytes] = set()
    for batch in reversed(merged):
        writes = dict(view.writes_in(batch))
        replaced = [file for name, file in writes.items() if name in later_names]
        later_names.update(writes)
        if not replaced:
            continue
        root = deref(view.inode_of(batch.root))
        root.size = max(1, batch.space - sum(_space_of(view, file) for file in replaced))
        files = await DirectMount.of(volume, batch.key, root)
        for file in replaced:
            await files.replace_entry(leading(file).key)
        await files.set_root(root)
        await files.write_blocks(max(_tid_for(volume), leading(batch.root).mirror_tid))  # a release's may be higher
    await _sync(volume)


async def drop(volume: Volume, batches: Sequence[Batch], *, leaves_id: bool) -> None:
    """Remove merged batches. Raises DeviceError, Unwritten.

    leaves_id: keep the last one without its writes, as the sign that no caller has been given its conflicts.
    """
    for batch in batches:
        await tree_diff.remove(deref(volume.super_root), (), batch.key)
    if leaves_id:
        await _add_root(volume, batches[-1].key, _root_of(batches[-1].id, 0, is_sealed=True), tid=0)
    await _sync(volume)
