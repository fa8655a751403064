"""hammer2_chain_delete, and the destruction of deleted chains."""

from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.lookup import first_entry
from hammer2_cluster.storage.tree.modification import clear, modify, setflush
from hammer2_spec.vocabulary import BrefType, ChainFlag, Delete


async def delete(parent: StoredChain, chain: StoredChain, flags: int) -> None:
    """Delete a chain, idempotently. Its blocks are freed when the table that referred to them is."""
    if chain.flags & ChainFlag.DELETED:
        return
    if chain.flags & ChainFlag.BMAPPED:
        await modify(parent)
        if parent.error:
            return  # the volume has failed, so nothing will be written
        index = parent.table().find(chain.bref.key) if parent.has_table() else None
        if index is not None:
            parent.table().remove(index)
    volume = chain.volume
    chain.flags |= ChainFlag.DELETED
    chain.flags &= ~(ChainFlag.BMAPPED | ChainFlag.BMAPUPD)
    setflush(parent)
    volume.detached.add(chain)
    volume.take_out(chain)
    clear(chain, ChainFlag.UPDATE)
    if flags & Delete.PERMANENT:
        destroy(chain)


async def delete_table(parent: StoredChain, first: int, last: int) -> bool:
    """Delete the indirect block for exactly these keys below a locked chain. Return whether there was one."""
    if parent.error or (child := first_entry(parent, first, last)) is None:
        return False
    async with parent.volume.locked(child):
        if (child.bref.key, child.last) != (first, last):
            return child.bref.type == BrefType.INDIRECT and await delete_table(child, first, last)
        await delete(parent, child, Delete.PERMANENT)
        return True


def destroy(top: StoredChain) -> None:
    """Discard the unwritten content and unused storage of a detached subtree."""
    volume = top.volume
    volume.detached.discard(top)
    waiting = [top]
    while waiting:
        chain = waiting.pop()
        waiting.extend(chain.children.all())
        volume.ref(chain)
        chain.flags = (chain.flags | ChainFlag.DESTROY) & ~ChainFlag.ONFLUSH
        volume.abandon(chain)
        volume.unpromise(chain)
        chain.bref.data_off = 0
        chain.buffer = None
        chain.written = False
        volume.buffered.pop(chain.id, None)
        clear(chain, ChainFlag.MODIFIED)
        clear(chain, ChainFlag.UPDATE)
        volume.drop(chain)
