"""Making chains writable: hammer2_chain_modify, hammer2_chain_resize, hammer2_chain_setflush."""

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.storage.device.device import DeviceError, ReadError
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, InodeData
from hammer2_spec.vocabulary import OFF_MASK, BrefType, ChainFlag, Error, Modify


def setflush(chain: StoredChain | None) -> None:
    """Mark the path from the root to this chain for the next flush, and reserve space for its copies."""
    while chain is not None:
        chain.volume.promise(chain)
        chain.flags |= ChainFlag.ONFLUSH
        chain = chain.parent


def set_modified(chain: StoredChain) -> None:
    """Set MODIFIED, which holds a reference."""
    if not chain.flags & ChainFlag.MODIFIED:
        chain.flags |= ChainFlag.MODIFIED
        chain.volume.ref(chain)
        chain.volume.unpromise(chain)


def set_update(chain: StoredChain) -> None:
    """Set UPDATE, which holds a reference and means that the parent's table is out of date."""
    if chain.flags & ChainFlag.BMAPPED:
        chain.flags |= ChainFlag.BMAPUPD
    if not chain.flags & ChainFlag.UPDATE and chain.bref.type != BrefType.VOLUME:
        chain.flags |= ChainFlag.UPDATE
        chain.volume.ref(chain)


def clear(chain: StoredChain, flag: ChainFlag) -> None:
    """Clear MODIFIED or UPDATE, and drop its reference."""
    if chain.flags & flag:
        chain.flags &= ~flag
        chain.volume.drop(chain)


async def modify(chain: StoredChain, flags: int = 0, nradix: int | None = None) -> None:
    """Make a chain writable, and resize it if nradix is given. The copy always goes to new storage.

    Data with a wrong check code is not copied, because the copy would get a valid one.
    """
    volume = chain.volume
    was_modified = bool(chain.flags & ChainFlag.MODIFIED)
    size = chain.bytes if nradix is None else 1 << nradix
    if chain.flags & ChainFlag.DESTROY:
        volume.detached.add(chain.top())  # the next sync discards it again
    set_modified(chain)
    set_update(chain)
    setflush(chain.parent)
    try:
        await _bring_content(chain, overwritten=bool(flags & Modify.OPTDATA) and chain.bref.type == BrefType.DATA)
        if not was_modified:
            chain.flushed_off = chain.bref.data_off
        if chain.bref.type != BrefType.VOLUME and (not was_modified or size != chain.bytes):
            _move(chain, size)
    except DeviceError as error:
        chain.error = Error.IO
        chain.data = chain.buffer = None
        chain.written = False
        volume.fail(error)
        return
    chain.error = Error.NONE
    chain.written = False
    chain.flags &= ~ChainFlag.INITIAL


async def renew(chain: StoredChain, content: Content = Content.FILES) -> None:
    """Let the next flush give its tid to a locked chain that has moved, and to each inode that moves with it.

    With its old tid, a moved element would pass for the one that the same commit had put at its new place. The data
    blocks below it keep their tids, and are not copied.
    """
    await modify(chain)
    if chain.error or not chain.has_table():
        return
    if content is Content.FILES and _is_a_file(chain):  # it holds only data
        return
    for child in chain.children.all():
        if not child.flags & ChainFlag.BMAPPED and child.bref.type != BrefType.DATA:
            await _renew_child(child, content)
    for entry in list(chain.table()):
        if entry.type != BrefType.DATA:
            await _renew_child(chain.volume.child_of(chain, entry), content)


def _is_a_file(chain: StoredChain) -> bool:
    return chain.bref.type == BrefType.INODE and InodeData.read(deref(chain.data)).type != DIRECTORY


async def _renew_child(child: StoredChain, content: Content) -> None:
    async with child.volume.locked(child):
        await renew(child, content)


async def _bring_content(chain: StoredChain, overwritten: bool) -> None:
    """Load a chain's content. Raises ReadError if it is unreadable or damaged."""
    if overwritten and chain.content is None:
        chain.data = bytearray(chain.bytes)
        return
    await chain.volume.load(chain)
    if chain.error == Error.CHECK:
        raise ReadError(f"{chain.name}: check code is wrong")
    if chain.data is None:
        raise ReadError(f"{chain.name}: cannot be read")


def _move(chain: StoredChain, size: int) -> None:
    """Move a chain to new storage, truncating or zero-padding it. Raises FullError without changing anything."""
    volume = chain.volume
    data_off = volume.allocate(size.bit_length() - 1)
    if chain.has_table() and chain.data is not None:
        volume.tables[chain.bref.data_off & OFF_MASK] = bytes(chain.data)
    volume.abandon(chain)
    chain.bref.data_off = data_off
    chain.bytes = size
    assert chain.data is not None  # noqa: S101 - _bring_content
    if len(chain.data) != size:
        chain.data = bytearray(chain.data[:size].ljust(size, b"\0"))
