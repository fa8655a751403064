"""File contents: embedded in the inode, or in blocks of 64 KiB, of which the last may be smaller."""

from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import islice
from typing import Final

from hammer2_cluster.core import contracts
from hammer2_cluster.core.errors import NoSpaceError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.accessors import need_resize
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.data import rdata, wdata
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.lookups import lookup, lookup_done
from hammer2_cluster.original.modifying import modify, modsync, resize
from hammer2_cluster.original.objects import Chain, Cluster, ClusterItem
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.topology import create
from hammer2_cluster.original.writes import (
    begin_write,
    end_write,
    write_members,
)
from hammer2_cluster.storage.files.directory import (
    check,
    edit_inode,
    inode_of,
    lock_again,
    must_have_answered,
    next_version_of,
    remove_key,
    trusted,
)
from hammer2_cluster.storage.tree.inode_data import TABLE_AT, InodeData, is_direct
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import EMBEDDED_BYTES, INODE_BYTES, BrefType, Lookup, OpFlag, Resolve

BLOCK_RADIX: Final = 16
BLOCK_BYTES: Final = 1 << BLOCK_RADIX
MIN_BLOCK_RADIX: Final = 10
RUN_BLOCKS: Final = 8
"""The blocks of a new file that one step writes. The queue of a late node keeps them in memory."""
RESERVE_FRACTION: Final = 32
"""One part in this many of a volume is reserved for deletions, which need space before they free any."""
TABLE_RESERVE_BYTES: Final = BLOCK_BYTES
"""The part of that reserve which must be in extents that can hold block tables."""


@contracts.require(lambda length: 0 < length <= BLOCK_BYTES, costly=True)
@contracts.ensure(
    lambda length, result: length <= 2**result <= BLOCK_BYTES, "it fits, and there are such blocks", costly=True
)
@contracts.ensure(
    lambda length, result: result == MIN_BLOCK_RADIX or length > 2 ** (result - 1), "it is the smallest", costly=True
)
def radix_for(length: int) -> int:
    """Return the radix of the smallest block that holds ``length`` bytes."""
    return max(MIN_BLOCK_RADIX, (length - 1).bit_length())


class Hole(bytes):
    """The zeros of one whole block of a file, which is not stored."""

    __slots__ = ()


@lru_cache(maxsize=2)
def hole_of(length: int) -> Hole:
    """Return a block that is a hole. Only a file's last one is shorter than BLOCK_BYTES."""
    return Hole(length)


def blocks_of(content: Iterable[bytes]) -> Iterable[bytes]:
    """Regroup pieces of any length into blocks of BLOCK_BYTES. The last one may be shorter."""
    waiting = bytearray()
    for piece in content:
        if isinstance(piece, Hole) and not waiting:
            yield piece
            continue
        position = -len(waiting) % BLOCK_BYTES  # the bytes that complete the waiting block
        waiting += piece[:position]
        if len(waiting) == BLOCK_BYTES:
            yield bytes(waiting)
            waiting.clear()
        while position + BLOCK_BYTES <= len(piece):
            yield bytes(piece[position : position + BLOCK_BYTES])
            position += BLOCK_BYTES
        waiting += piece[position:]
    if waiting:
        yield bytes(waiting)


# ---- free space


def room_on(volume: Volume) -> int:
    """Return a file size in bytes that is sure to fit, allowing for its inode and block tables."""
    free = volume.freemap.free_bytes - volume.promised
    return free - max(volume.header.size // RESERVE_FRACTION, 2 * BLOCK_BYTES) - free // 16


def room_for_tables(volume: Volume) -> int:
    """Return the free bytes in extents that can hold block tables, beyond those that the next flush needs."""
    return volume.freemap.usable_bytes(volume.header.indirect_radix) - volume.promised


def is_fragmented(volume: Volume) -> bool:
    """Return whether so much free space lies in small gaps that a file within ``room_on`` may not fit."""
    free = volume.freemap.free_bytes
    return free - volume.freemap.usable_bytes(BLOCK_RADIX) > BLOCK_BYTES + free // 16


def space_to_write(offset: int, length: int, size: int) -> int:
    """Return the space needed for the blocks that a write touches. ``size`` is the file's size after the write."""
    first = offset - offset % BLOCK_BYTES
    blocks = range(first, offset + max(length, 1), BLOCK_BYTES)
    return INODE_BYTES + sum(1 << radix_for(min(BLOCK_BYTES, max(1, size - block))) for block in blocks)


def must_fit(volume: Volume, size: int) -> None:
    """Raise NoSpaceError unless a file of ``size`` bytes fits on the volume."""
    room = room_on(volume)
    free = volume.freemap.free_bytes
    radix = radix_for(min(max(size, 1), BLOCK_BYTES))
    if size == 0 and room < 0:
        raise NoSpaceError(f"{volume.name}: no room for another file; remove a file or a snapshot")
    if room < size:
        cause = f"{max(0, room)} of the {free} free bytes can hold files, the rest is kept for tables and for deleting"
        raise NoSpaceError(f"{volume.name}: no room for {size} bytes: {cause}")
    if not volume.freemap.has_extents(radix, -(-size >> radix)):
        raise NoSpaceError(f"{volume.name}: no room for {size} bytes in blocks of {1 << radix}")
    if room_for_tables(volume) - size < TABLE_RESERVE_BYTES:
        raise NoSpaceError(f"{volume.name}: no room for {size} bytes: the free space is in gaps too small for tables")


# ---- writing; ``cluster`` is the locked inode


class WrongSizeError(ValueError):
    """The content of a file is longer or shorter than announced."""


def exactly(size: int, content: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the pieces, and raise WrongSizeError if they do not add up to ``size``, as with an exhausted iterator."""
    left = size
    for piece in content:
        left -= len(piece)
        if left < 0:
            break
        yield piece
    if left:
        raise WrongSizeError(f"the content of a file of {size} bytes is {'shorter' if left > 0 else 'longer'}")


async def fill(on: Runner, cluster: Cluster, inode: InodeData, content: Iterable[bytes]) -> None:
    """Write the ``inode.size`` bytes of a file that has no blocks.

    Raises WrongSizeError, NoSpaceError or UnavailableError.
    """
    content = exactly(inode.size, content)
    if inode.op_flags & OpFlag.DIRECTDATA:
        await edit_inode(on, cluster, inode, b"".join(content))
        return
    blocks = iter(blocks_of(content))
    offset = 0
    while run := tuple(islice(blocks, RUN_BLOCKS)):
        if not all(isinstance(block, Hole) for block in run):
            await _append(on, cluster, offset, run)
        offset += RUN_BLOCKS * BLOCK_BYTES


async def _append(on: Runner, cluster: Cluster, offset: int, run: Sequence[bytes]) -> None:
    """Add blocks behind a file's last one, in one step at each node. Nothing is read, so no vote is needed."""

    async def at_node(slot: int) -> bool:
        return await _append_at(on.chains, deref(cluster.array[slot].chain), offset, run)

    write = await begin_write(on, cluster)
    await write_members(on, write, at_node)
    check(await end_write(on, write), cluster)


async def _append_at(chains: ChainLayer, inode: Chain, offset: int, run: Sequence[bytes]) -> bool:
    """Create blocks below one node's locked inode, and return whether all were created."""
    parent = ClusterItem(inode)
    await chains.lock(inode, Resolve.ALWAYS)
    try:
        for index, block in enumerate(run):
            if isinstance(block, Hole):
                continue
            key = offset + index * BLOCK_BYTES
            await chains.lookup(parent, 0, key, key, Lookup.NODATA)  # moves the slot to the table for this key
            item = ClusterItem()
            size = 1 << radix_for(len(block))
            if await chains.create(parent, item, inode.pmp, key, BLOCK_RADIX, BrefType.DATA, size, 0):
                return False
            chain = deref(item.chain)
            await chains.modify(chain, 0)
            if not (error := chain.error):
                deref(chain.data)[: len(block)] = block
            chains.unlock(chain)
            if error:
                return False
    finally:
        chains.unlock(deref(parent.chain))
    return True


async def overwrite(on: Runner, cluster: Cluster, offset: int, piece: bytes) -> None:
    """Overwrite part of a file, extending it if needed. Raises NoSpaceError or UnavailableError."""
    inode = next_version_of(cluster)
    old = deref(rdata(cluster).data)[TABLE_AT : TABLE_AT + min(inode.size, EMBEDDED_BYTES)]
    direct = bool(inode.op_flags & OpFlag.DIRECTDATA)
    inode.size = max(inode.size, offset + len(piece))
    if direct and inode.size <= EMBEDDED_BYTES:
        old = old.ljust(inode.size, b"\0")
        old[offset : offset + len(piece)] = piece
        await edit_inode(on, cluster, inode, bytes(old))
        return
    if direct:
        await _to_blocks(on, cluster, inode, bytes(old))
    else:
        await edit_inode(on, cluster, inode)
    await _write_pieces(on, cluster, inode.size, offset, piece)


async def _to_blocks(on: Runner, cluster: Cluster, inode: InodeData, embedded: bytes) -> None:
    """Convert an inode from embedded data to a block table."""
    await edit_inode(on, cluster, inode, b"")  # clear it first: modsync does not copy block tables
    inode.op_flags &= ~OpFlag.DIRECTDATA
    await edit_inode(on, cluster, inode)
    if embedded:
        await _write_pieces(on, cluster, len(embedded), 0, embedded)


async def _write_pieces(on: Runner, cluster: Cluster, size: int, offset: int, piece: bytes) -> None:
    """Write bytes at an offset, split at block boundaries."""
    fparent = await lock_again(on, cluster, 0)
    done = 0
    while done < len(piece):
        position = offset + done
        block = position - position % BLOCK_BYTES
        start = position % BLOCK_BYTES
        part = piece[done : done + BLOCK_BYTES - start]
        await _write_block(on, fparent, block, start, part, min(BLOCK_BYTES, size - block))
        done += len(part)
    await lookup_done(on, fparent)


async def _write_block(on: Runner, fparent: Cluster, offset: int, start: int, piece: bytes, length: int) -> None:
    """Write bytes at ``start`` in the file's block at ``offset``, which must hold at least ``length`` bytes."""
    radix = radix_for(length)
    if len(piece) == length:  # nothing of the old block stays, so it is not read, and may be damaged
        await remove_key(on, fparent, offset)
    found, _ = await lookup(on, fparent, 0, offset, offset, Lookup.ALWAYS)
    block = await _create_block(on, fparent, offset, radix) if found is None else trusted(found)
    if need_resize(block, 1 << radix, on.semantics) and rdata(block).bytes < 1 << radix:
        check(await resize(on, None, fparent, block, radix, 0), block)
    else:
        check(await modify(on, block, 0), block)
    data = deref(wdata(trusted(block)).data)
    data[start : start + len(piece)] = piece
    check(await modsync(on, block), block)
    await unlock(on, block)


async def _create_block(on: Runner, fparent: Cluster, offset: int, radix: int) -> Cluster:
    must_have_answered(fparent)
    error, block = await create(on, fparent.pmp, fparent, None, offset, BLOCK_RADIX, BrefType.DATA, 1 << radix, 0)
    check(error, fparent)
    return deref(block)


# ---- reading


async def content_of(on: Runner, cluster: Cluster) -> AsyncIterator[bytes]:
    """Yield a file's content block by block. Raises UnavailableError."""
    inode = inode_of(cluster)
    data = deref(rdata(cluster).data)
    if is_direct(data):
        yield bytes(data[TABLE_AT : TABLE_AT + inode.size])
        return
    fparent = await lock_again(on, cluster, Lookup.SHARED)
    for offset in range(0, inode.size, BLOCK_BYTES):
        yield await _read_block(on, fparent, offset, min(BLOCK_BYTES, inode.size - offset))
    await lookup_done(on, fparent)


async def _read_block(on: Runner, fparent: Cluster, offset: int, length: int) -> bytes:
    block, _ = await lookup(on, fparent, 0, offset, offset, Lookup.ALWAYS | Lookup.SHARED)
    if block is None:
        must_have_answered(fparent)
        return bytes(length)
    data = bytes(deref(rdata(trusted(block)).data)[:length])
    await unlock(on, block)
    return data.ljust(length, b"\0")
