"""The repair searches_from_above: a search that must leave its block table starts again at the directory.

The chain layer would ascend on one node while the client holds blocks on the others, which can deadlock.
"""

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.locking import inode_of, resolve
from hammer2_cluster.original.membership import carry, follow, readable, remove
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_spec.vocabulary import BrefType, Lookup, Resolve


async def back_to_the_directory(
    on: Runner, cparent: Cluster, beg: int, end: int, flags: int, found: Cluster | None = None
) -> None:
    """Move all parent slots back to the directory if the search would ascend on any node.

    All nodes unlock before any locks again, which preserves the lock order. ``found`` holds the current elements of a
    scan; they are unlocked first and locked again after the directory.
    """
    if found is not None:
        beg = min((chain.bref.key + 2**chain.bref.keybits for _, chain in found.members()), default=beg)
    if cparent.error or all(_covers(chain, beg, end) for _, chain in cparent.members()):
        return
    shared = Resolve.SHARED if flags & Lookup.SHARED else 0
    focus_slot = cparent.slot_of(cparent.focus)
    asked = [i for i in readable(on, cparent) if found is None or found.array[i].chain is not None]
    locked_element = None if flags & Lookup.NOLOCK else found

    if locked_element is not None:
        await _unlock_element(on, locked_element)
    try:
        unreadable = await _lock_the_directory(on, cparent, shared)
    finally:  # on cancellation the caller unlocks the element, so it must be locked again
        if locked_element is not None:
            await _lock_element(on, locked_element, shared)
    for i in unreadable:
        if i in asked:
            await remove(on, cparent, i)
    resolve(on, cparent)
    follow(on, cparent, focus_slot)


def _covers(parent: Chain, beg: int, end: int) -> bool:
    """Return whether a search of the range stays below ``parent``: a directory, or a block table that covers it."""
    bref = parent.bref
    return bref.type != BrefType.INDIRECT or (bref.key <= beg and end < bref.key + 2**bref.keybits)


async def _unlock_element(on: Runner, found: Cluster) -> None:
    async def unlock_member(i: int) -> None:
        chain = deref(found.array[i].chain)
        on.chains.ref(chain)
        on.chains.unlock(chain)

    await on.tell(found, unlock_member)


async def _lock_element(on: Runner, found: Cluster, shared: int) -> None:
    async def lock_member(i: int) -> None:
        await on.chains.lock(deref(found.array[i].chain), Resolve.NEVER | Resolve.NOREF | shared)

    await on.tell(found, lock_member)


async def _lock_the_directory(on: Runner, cparent: Cluster, shared: int) -> list[int]:
    """Lock the directory in place of each slot's block, and return the slots in which it cannot be read."""
    refs = cparent.refs

    async def leave_block(i: int) -> None:
        item = cparent.array[i]
        previous = deref(item.chain)
        item.chain = inode_of(previous)
        on.chains.ref(item.chain)
        on.chains.unlock(previous)
        carry(on, previous, item.chain, refs)

    async def lock_member(i: int) -> Chain:
        directory = deref(cparent.array[i].chain)
        await on.chains.lock(directory, Resolve.ALWAYS | Resolve.NOREF | shared)
        return directory

    await on.tell(cparent, leave_block, fills=cparent)
    answers = on.ask(cparent, lock_member, until=on.quorum_of(cparent))
    return [i async for i, directory in answers if directory.error]
